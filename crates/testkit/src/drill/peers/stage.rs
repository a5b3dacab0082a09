//! The servers and witnesses of the drill. Each instance and each member of etcd has a namespace. All the rest is on 127.0.0.1.

use crate::{
    drill::{
        bench::{now_ns, results_dir},
        day::{Setup, chain_status, poll},
        network::Network,
    },
    etcd::Etcd,
    fleet::{self, Instance, host},
    judge::{
        Class, Day, Incident, Loss,
        promises::{Event, Mode},
    },
    partitions::{INSTANCES, MEMBERS, Node, Witnesses, check_settled},
    process::{Process, wait_for},
    proxies, tools,
};
use pointsman_sandbox::{Cluster, ClusterSpec};
use std::{fs, net::Ipv4Addr, ops::Range, path::Path, sync::Arc, time::Duration};
use tokio::runtime::Runtime;

const LIMIT: Duration = Duration::from_secs(120);
/// The number of the only witness of a chain. It writes through HAProxy.
pub(super) const BALANCED: u8 = INSTANCES;
/// Its pause between two records.
const PACE: Duration = Duration::from_millis(5);
/// One for each chain.
const TOPICS: [&str; 2] = ["witness", "b-witness"];
const KAFKA: u16 = 9092;
const ADMIN: u16 = 9901;
const PEERS: u16 = 9902;

#[derive(Clone, Copy)]
pub(super) struct Spec<'a> {
    pub(super) binary: &'a Path,
    pub(super) setup: &'a Setup,
    /// Otherwise it is one instance with a state file.
    pub(super) is_fleet: bool,
}

pub(super) struct Stage<'a> {
    spec: Spec<'a>,
    network: &'a Network,
    dir: &'a Path,
    instances: Vec<Instance>,
    pub(super) etcd: Vec<Etcd>,
    pub(super) clusters: Vec<Cluster>,
    /// By chain.
    pub(super) witnesses: Vec<Arc<Witnesses>>,
    /// The outages of the first chain, by the clock of its witnesses.
    pub(super) outages: Vec<Range<Duration>>,
    _haproxy: Process,
    pub(super) runtime: Runtime,
}

/// Plays on a new stage, and then judges. The logs of a failure stay.
pub(super) fn with(
    spec: Spec<'_>,
    play: impl FnOnce(&mut Stage<'_>) -> Result<(), String> + Send,
) -> Result<(), String> {
    // Nothing can be installed from within a namespace.
    let etcd = proxies::haproxy().and_then(|_| tools::etcd())?;
    let network = Network::new(
        (0..INSTANCES).map(host).chain((0..MEMBERS).map(member_host)).chain([Ipv4Addr::LOCALHOST]),
    )?;
    let dir = results_dir()?.join(format!("peers-{}-{}", spec.setup.name, now_ns()));
    fs::create_dir(&dir).map_err(|e| format!("{}: {e}", dir.display()))?;
    let judged = network.on(Ipv4Addr::LOCALHOST, || {
        let mut stage = Stage::new(spec, &network, &dir, &etcd)?;
        let played = stage.start().and_then(|()| play(&mut stage));
        stage.judge(played)
    });
    judged.map_err(|why| format!("{why}; logs in {}", dir.display()))?;
    fs::remove_dir_all(&dir).map_err(|e| format!("{}: {e}", dir.display()))
}

fn member_host(member: u8) -> Ipv4Addr {
    host(INSTANCES + member)
}

impl<'a> Stage<'a> {
    fn new(spec: Spec<'a>, network: &'a Network, dir: &'a Path, etcd: &Path) -> Result<Self, String> {
        let (runtime, mut clusters) = (Runtime::new().map_err(|e| e.to_string())?, Vec::new());
        for (chain, topic) in spec.setup.chains().iter().zip(TOPICS) {
            for name in *chain {
                let cluster =
                    runtime.block_on(Cluster::start(ClusterSpec::new(name, 1))).map_err(|e| e.to_string())?;
                cluster.create_topic(topic, 1, 1, &[])?;
                clusters.push(cluster);
            }
        }
        Ok(Self {
            spec,
            network,
            dir,
            instances: Vec::new(),
            etcd: Etcd::members(etcd, &Vec::from_iter((0..MEMBERS).map(member_host)))?,
            witnesses: TOPICS[..spec.setup.chains().len()]
                .iter()
                .map(|topic| Witnesses::new(topic, PACE, Duration::ZERO))
                .collect(),
            outages: Vec::new(),
            clusters,
            _haproxy: fleet::haproxy(dir, &[KAFKA], INSTANCES, ADMIN)?,
            runtime,
        })
    }

    fn start(&mut self) -> Result<(), String> {
        if self.spec.is_fleet {
            self.start_etcd()?;
        }
        (0..if self.spec.is_fleet { INSTANCES } else { 1 })
            .try_for_each(|number| self.start_instance(number))?;
        for witnesses in &self.witnesses {
            self.runtime.spawn(witnesses.clone().write(BALANCED, format!("127.0.0.1:{KAFKA}")));
        }
        self.wait_settled()
    }

    /// Starts the members that are down, and waits for a quorum.
    pub(super) fn start_etcd(&mut self) -> Result<(), String> {
        (0..MEMBERS).try_for_each(|member| self.start_member(member))?;
        self.etcd.iter().try_for_each(Etcd::wait_ready)
    }

    fn start_member(&mut self, member: u8) -> Result<(), String> {
        let etcd = &mut self.etcd[usize::from(member)];
        self.network.on(member_host(member), || etcd.start())
    }

    fn start_instance(&mut self, number: u8) -> Result<(), String> {
        let (host, config) = (host(number), self.config(host(number)));
        let (binary, dir) = (self.spec.binary, self.dir);
        let started = self.network.on(host, || Instance::start(binary, dir, (host, ADMIN).into(), &config));
        started.map(|instance| self.instances.push(instance))
    }

    /// Waits until every instance has all clusters, etcd and its peers, and HAProxy leads to one.
    pub(super) fn wait_settled(&self) -> Result<(), String> {
        let check = |instance: &Instance| {
            let status = instance.get("/v1/status")?;
            let is_whole = (0..self.clusters.len()).all(|at| {
                let chain = chain_status(&status, at / 2);
                status["clusters"][at]["quorum"] == true
                    && chain["active"].is_string()
                    && chain["one_log"]["left_out"][0].is_null()
            });
            is_whole.then_some(()).ok_or_else(|| format!("{} lacks a cluster", instance.admin))?;
            if self.spec.is_fleet { check_settled(&status) } else { Ok(()) }
        };
        poll(LIMIT, || self.instances.iter().try_for_each(check))?;
        self.wait_served(BALANCED)
    }

    /// Waits until a witness has written another record on each chain.
    pub(super) fn wait_served(&self, number: u8) -> Result<(), String> {
        self.witnesses.iter().try_for_each(|witnesses| {
            let now = witnesses.now();
            wait_for(LIMIT, || witnesses.check_served(number, now))
        })
    }

    /// The number of a chain's active cluster.
    pub(super) fn active(&self, chain: usize) -> Result<u8, String> {
        poll(LIMIT, || {
            let status = self.instances[0].get("/v1/status")?;
            let is_active =
                |number: &u8| chain_status(&status, chain)["active"] == *Node::Cluster(*number).to_string();
            (0..).take(self.clusters.len()).find(is_active).ok_or_else(|| "no cluster is active".into())
        })
    }

    /// The records are judged also after a failed play, because they may show its cause.
    fn judge(&mut self, played: Result<(), String>) -> Result<(), String> {
        let mut faults = Vec::from_iter(played.err());
        let bootstrap = faults.is_empty().then(|| vec![format!("127.0.0.1:{KAFKA}")]);
        let mut day = Day { delay: Duration::from_secs(1), ..Day::default() };
        for ((witnesses, names), clusters) in
            self.witnesses.iter().zip(self.spec.setup.chains()).zip(self.clusters.chunks(2))
        {
            let clusters =
                names.iter().zip(clusters).map(|(name, of)| ((*name).to_owned(), vec![of.bootstrap()]));
            match self.runtime.block_on(witnesses.finish(clusters.collect(), "", false, bootstrap.clone())) {
                Ok(topic) => day.topics.push(topic),
                Err(why) => faults.push(why),
            }
        }
        if let Some(first) = day.topics.first_mut() {
            let mode = if self.spec.setup.is_replicated { Mode::Asynchronous } else { Mode::OneLog };
            first.incidents.extend(self.outages.iter().map(|time| Incident {
                event: Event::Failover,
                mode,
                time: time.clone(),
                loss: Some(Loss { until: time.end, is_final: false }),
            }));
        }
        faults.extend(day.findings(|kind| kind.class() == Class::Fault));
        faults.extend(self.instances.iter_mut().filter_map(fleet::kill_and_check));
        if faults.is_empty() { Ok(()) } else { Err(faults.join("; ")) }
    }

    fn config(&self, host: Ipv4Addr) -> String {
        let Spec { setup, is_fleet, .. } = self.spec;
        let state = match is_fleet {
            true => {
                fleet::state(&self.etcd, host, &format!("on_state_loss: fence, peer_listen: {host}:{PEERS}"))
            }
            false => "{ file: state.json }".to_owned(),
        };
        let line = |(name, of): (&&str, &Cluster)| {
            format!("  {name}: {{ bootstrap_servers: [{}] }}\n", of.bootstrap())
        };
        let clusters: String =
            setup.chains().iter().copied().flatten().zip(&self.clusters).map(line).collect();
        let mode = if setup.is_replicated { "replication: asynchronous" } else { "positions: one_log" };
        let routes = if setup.is_mesh { ", routes: [{ topics: 'b-*', chain: [b1, b2] }]" } else { "" };
        format!(
            "admin: {{ listen: {host}:{ADMIN} }}\nstate: {state}\nclusters:\n{clusters}virtual_clusters:\n  \
             main: {{ listen: {host}:{KAFKA}, advertise: 127.0.0.1, chain: [a1, a2], failover: {{ failback: manual, hold: 1s }}, {mode}{routes} }}\n"
        )
    }
}
