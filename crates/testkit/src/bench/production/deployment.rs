//! The production set-up: a fleet with peers, TLS, logins, ACLs, usage and limits, on two chains that have both switched.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};

use crate::bench::client::Client;
use crate::bench::load::{self, Measured, Target};
use crate::bench::one_log::fetched_offset;
use crate::bench::options::{Options, Workload};
use crate::bench::proc;
use crate::bench::sink::{FETCH_TOPIC, Sink};
use crate::bench::tls::Tls;
use crate::etcd::Etcd;
use crate::fleet::{self, Instance};
use crate::kafka::free_ports;
use crate::pointsman::Place;
use crate::process::{last_lines, wait_for};
use crate::security::USER;
use crate::{cache, tools};

/// Two chains. The topics are on the second, which costs more than the home chain.
pub(super) const CLUSTERS: [&str; 4] = ["a1", "a2", "b1", "b2"];
const ACLS: usize = 1000;
const LIMIT: Duration = Duration::from_secs(60);

pub(super) struct Deployment {
    instances: Vec<Instance>,
    _etcd: Vec<Etcd>,
    /// The first instance, which gets all clients.
    pub(super) target: Target,
}

impl Deployment {
    /// Starts it with one log. Sinks store nothing that could be copied.
    pub(super) fn on_sinks(options: &Options, binary: &Path, tls: &Tls) -> Result<Self, String> {
        let sink = |name| Sink::listen(name, Some(&tls.server), Some(0)).map(|sink| sink.address);
        let brokers: Vec<_> =
            CLUSTERS.into_iter().map(sink).collect::<Result<_, _>>().map_err(|e| format!("sink: {e}"))?;
        let deployment = Self::start(options, binary, tls, &brokers, "positions: one_log")?;
        deployment.check_translation().map(|()| deployment)
    }

    /// `brokers` has one for each of [`CLUSTERS`], and `key` goes to the virtual cluster.
    pub(super) fn start(
        options: &Options,
        binary: &Path,
        tls: &Tls,
        brokers: &[SocketAddr],
        key: &str,
    ) -> Result<Self, String> {
        let (place, peer_port) = (Place::free(binary, 2)?, free_ports(1)?[0]);
        let etcd = Etcd::cluster(&tools::etcd()?, 1)?;
        cache::write(&place.dir.join("acls.yaml"), &acls())?;
        let mut instances = Vec::new();
        for host in [Ipv4Addr::LOCALHOST, fleet::host(0), fleet::host(1)] {
            let state =
                fleet::state(&etcd, host, &format!("on_state_loss: fence, peer_listen: {host}:{peer_port}"));
            let text = format!("state: {state}\n{}    {key}\n", config(&place, host, tls, brokers));
            instances.push(Instance::start(binary, &place.dir, (host, place.admin_port).into(), &text)?);
        }
        let target = Target {
            address: place.addresses()[0],
            tls: Some(Tls { logs_in: true, ..tls.clone() }),
            pid: Some(instances[0].process.id()),
            length: options.seconds,
            rate: 0,
            idempotent: true,
            connections: options.connections,
        };
        let deployment = Self { instances, _etcd: etcd, target };
        deployment.switch(binary).map(|()| deployment)
    }

    fn switch(&self, binary: &Path) -> Result<(), String> {
        // A switch gives spans to the topics that are known.
        self.wait(|| Client::small(&self.target)?.greet(FETCH_TOPIC.0))?;
        self.instances.iter().try_for_each(|instance| instance.until_serving().map(drop))?;
        for standby in [CLUSTERS[1], CLUSTERS[3]] {
            fleet::switch(binary, &[self.instances[0].admin], standby).map_err(|e| self.explain(&e))?;
        }
        Ok(())
    }

    /// Fails unless offsets are translated: the first term would be cheaper.
    pub(super) fn check_translation(&self) -> Result<(), String> {
        self.wait(|| match fetched_offset(&self.target)? {
            0 => Err("offsets are those of the sink".to_owned()),
            _ => Ok(()),
        })
    }

    /// Runs a workload. Its CPU time includes that of the instances without clients.
    pub(super) fn measure(&self, workload: Workload) -> Result<Measured, String> {
        let (before, begun) = (cpu(&self.instances[1..])?, Instant::now());
        let mut measured = load::run(workload, &self.target).map_err(|e| self.explain(&e))?;
        let cores = (cpu(&self.instances[1..])? - before).max(0.0) / begun.elapsed().as_secs_f64();
        if let Some(usage) = &mut measured.usage {
            usage.cpu += cores * measured.seconds;
        }
        Ok(measured)
    }

    /// The CPU seconds of all instances so far.
    pub(super) fn cpu(&self) -> Result<f64, String> {
        cpu(&self.instances)
    }

    pub(super) fn wait<T>(&self, attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
        wait_for(LIMIT, attempt).map_err(|e| self.explain(&e))
    }

    fn explain(&self, error: &str) -> String {
        format!("{error}\nlast lines of the log:\n{}", last_lines(&self.instances[0].log(), 20))
    }
}

fn cpu(instances: &[Instance]) -> Result<f64, String> {
    instances.iter().map(|instance| proc::usage(instance.process.id()).map(|usage| usage.cpu)).sum()
}

/// A tenth of them name the generator's user, and only the last one matches its topics.
fn acls() -> String {
    let acl = |number| {
        let user = if number % 10 == 0 { USER.to_owned() } else { format!("team-{number}") };
        let topic = if number == ACLS { "bench-".to_owned() } else { format!("team-{number}-") };
        format!("- {{ allow: User:{user}, operations: ALL, topic: {topic}, pattern: prefixed }}\n")
    };
    (1..=ACLS).map(acl).collect()
}

/// The limits are checked, but never reached.
fn config(place: &Place, host: Ipv4Addr, tls: &Tls, brokers: &[SocketAddr]) -> String {
    let [ca, cert, key, users, dir] =
        [&tls.ca, &tls.cert, &tls.key, &tls.users, &place.dir].map(|path| path.display());
    let cluster = |(name, broker)| {
        format!(
            "  {name}: {{ bootstrap_servers: [{broker}], health: {{ timeout: 20s }}, tls: {{ ca_file: '{ca}' }} }}\n"
        )
    };
    let clusters: String = CLUSTERS.iter().zip(brokers).map(cluster).collect();
    let (home, second) = CLUSTERS.split_at(2);
    format!(
        "admin: {{ listen: {host}:{} }}
clusters:
{clusters}virtual_clusters:
  main:
    listen: {host}:{}-{}
    advertise: 127.0.0.1
    chain: {home:?}
    routes: [{{ topics: 'bench-*', chain: {second:?} }}]
    failover: {{ failback: manual, hold: 1s }}
    tls: {{ cert_file: '{cert}', key_file: '{key}' }}
    sasl: {{ mechanisms: [SCRAM-SHA-512], users_file: '{users}' }}
    authorization: {{ acls_file: '{dir}/acls.yaml' }}
    usage: {{ directory: '{dir}/usage-{host}' }}
    limits:
      - {{ client_id: '*', produce: 100GB/s, fetch: 100GB/s, requests: 10000000/s }}
      - {{ topic: '*', produce: 100GB/s, fetch: 100GB/s }}
",
        place.admin_port, place.ports[0], place.ports[1],
    )
}
