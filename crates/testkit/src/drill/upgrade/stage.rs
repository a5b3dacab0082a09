//! The clusters and instances of an upgrade, and what its operator does.

use super::{LIMIT, PARTITIONS, Setup, TOPICS};
use crate::{
    etcd::Etcd,
    fleet::{self, Balancer, Instance, host},
    kafka::free_ports,
    process::{self, wait_for},
    tools,
};
use pointsman_sandbox::{Cluster, ClusterSpec, client::ClientConfig};
use std::{fs, net::SocketAddr, path::Path, process::Command, time::Duration};

const CLUSTERS: [&str; 4] = ["a1", "a2", "b1", "b2"];

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// To this cluster.
    Switch(&'static str),
    /// To this chain.
    Migrate(&'static str),
    /// The new binary replaces the process of this instance.
    TakeOver(usize),
    /// Each instance reports the usage of the whole fleet.
    Usage,
}

pub(super) struct Stage {
    instances: Vec<Instance>,
    port: u16,
    /// Instances get the commands in turn.
    commands: usize,
    _around: (Balancer, Vec<Etcd>, Vec<Cluster>),
}

impl Stage {
    pub(super) async fn start(setup: &Setup, old: &Path, dir: &Path) -> Result<Self, String> {
        drop(fs::remove_dir_all(dir));
        fs::create_dir_all(dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let (mut clusters, mut servers) = (Vec::new(), String::new());
        for name in CLUSTERS {
            let cluster = Cluster::start(ClusterSpec::new(name, 1)).await.map_err(|e| e.to_string())?;
            for topic in TOPICS.iter().filter(|_| name.starts_with('a')) {
                cluster.create_topic(topic, PARTITIONS, 1, &[]).map_err(|e| e.to_string())?;
            }
            servers += &format!(
                "  {name}: {{ bootstrap_servers: [{}], health: {{ timeout: 30s }} }}\n",
                cluster.bootstrap()
            );
            clusters.push(cluster);
        }
        let etcd = if setup.instances > 1 { Etcd::cluster(&tools::etcd()?, 1)? } else { Vec::new() };
        let (ports, mut instances) = (free_ports(2)?, Vec::new());
        let (port, keys) = (ports[0], setup.keys);
        for host in (0..setup.instances).map(host) {
            let admin = SocketAddr::from((host, ports[1]));
            let state = if etcd.is_empty() {
                "{ file: state.json }".into()
            } else {
                fleet::state(&etcd, host, "on_state_loss: fence")
            };
            let text = format!(
                "admin: {{ listen: {admin} }}\nstate: {state}\nclusters:\n{servers}virtual_clusters:\n  \
                 main: {{ listen: {host}:{port}, advertise: 127.0.0.1, usage: true, failover: {{ failback: manual }}, {keys} }}\n"
            );
            let instance = Instance::start(old, dir, admin, &text)?;
            until_serving(&instance)?;
            instances.push(instance);
        }
        let balancer = Balancer::start(&[port], setup.instances)?;
        Ok(Self { instances, port, commands: 0, _around: (balancer, etcd, clusters) })
    }

    pub(super) fn client(&self) -> ClientConfig {
        ClientConfig { dates_answers: false, ..ClientConfig::new([format!("127.0.0.1:{}", self.port)]) }
    }

    /// Which binary decides, for the line of a step.
    pub(super) fn leader(&self, new: &Path) -> &'static str {
        match self.instances.iter().find(|instance| instance.leads()) {
            Some(leader) if leader.binary == new => " (the new binary decides)",
            Some(_) => " (the old binary decides)",
            None => "",
        }
    }

    pub(super) fn take(&mut self, step: Step, new: &Path) -> Result<(), String> {
        self.commands += 1;
        let asked = &self.instances[self.commands % self.instances.len()];
        match step {
            Step::Switch(to) => fleet::switch(&asked.binary, &[asked.admin], to),
            Step::Migrate(to) => command(asked, &["migrate", TOPICS[0], "--to", to, "--create"]),
            Step::Usage => self.instances.iter().try_for_each(|instance| command(instance, &["usage"])),
            Step::TakeOver(number) => {
                let instance = &mut self.instances[number];
                new.clone_into(&mut instance.binary);
                instance.take_over()?;
                until_serving(instance)
            }
        }
    }
}

fn until_serving(instance: &Instance) -> Result<(), String> {
    instance.until(|status| status["virtual_clusters"][0]["active"].is_string()).map(drop)
}

/// Repeats a command until it succeeds: a migration is refused while groups rejoin.
fn command(instance: &Instance, words: &[&str]) -> Result<(), String> {
    let mut command = Command::new(&instance.binary);
    command.args(words).args(["--admin", &instance.admin.to_string()]);
    wait_for(LIMIT, || {
        process::run(words[0], &mut command).map(drop).inspect_err(|why| {
            eprintln!("  {why}");
            std::thread::sleep(Duration::from_secs(2));
        })
    })
}
