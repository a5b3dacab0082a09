//! The clusters and instances of an upgrade, and what its operator does.

use super::{LIMIT, PARTITIONS, Setup, TOPICS, broker::Broker};
use crate::{
    drill::copies::Copies,
    etcd::Etcd,
    fleet::{self, Balancer, Instance, host},
    kafka::free_ports,
    process::{self, wait_for},
    tools,
};
use pointsman_sandbox::{Cluster, ClusterSpec};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};
use tokio::runtime::Handle;

const CLUSTERS: [&str; 4] = ["a1", "a2", "b1", "b2"];

/// One instance with a state file, or three with this behaviour without etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fleet {
    None,
    Fence,
    Serve,
    Peers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// To this cluster.
    Switch(&'static str),
    /// To this chain.
    Migrate(&'static str),
    /// The new binary replaces the process of this instance.
    TakeOver(usize),
    /// Each instance reports the usage of the whole fleet.
    Usage,
    /// The standby of the first chain gets what the active cluster has now, and `replication verify` finds no difference.
    Verify,
    /// This cluster is killed.
    Lose(&'static str),
    /// It starts again, with its data.
    Return(&'static str),
}

pub(super) struct Stage {
    pub(super) instances: Vec<Instance>,
    port: u16,
    /// Instances get the commands in turn.
    commands: usize,
    _balancer: Balancer,
    pub(super) etcd: Vec<Etcd>,
    pub(super) clusters: BTreeMap<&'static str, Cluster>,
}

impl Stage {
    pub(super) async fn start(setup: &Setup, old: &Path) -> Result<Self, String> {
        let dir = &setup.logs();
        drop(fs::remove_dir_all(dir));
        fs::create_dir_all(dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let (clusters, mut servers) = (start_clusters(setup).await?, String::new());
        for (name, cluster) in &clusters {
            servers += &format!(
                "  {name}: {{ bootstrap_servers: [{}], health: {{ timeout: 30s }} }}\n",
                cluster.bootstrap()
            );
        }
        let (count, etcd) = if setup.fleet == Fleet::None {
            (1, Vec::new())
        } else {
            (3, Etcd::cluster(&tools::etcd()?, 1)?)
        };
        let (ports, mut instances) = (free_ports(3)?, Vec::new());
        let (port, keys) = (ports[0], setup.keys);
        let readiness = if setup.is_replicated() { "readiness: { canary: true }\n" } else { "" };
        for host in (0..count).map(host) {
            let admin = SocketAddr::from((host, ports[1]));
            let state = match setup.fleet {
                Fleet::None => "{ file: state.json }".into(),
                Fleet::Fence => fleet::state(&etcd, host, "on_state_loss: fence"),
                Fleet::Serve => fleet::state(&etcd, host, "on_state_loss: serve"),
                Fleet::Peers => fleet::state(
                    &etcd,
                    host,
                    &format!("on_state_loss: fence, peer_listen: {host}:{}", ports[2]),
                ),
            };
            let text = format!(
                "admin: {{ listen: {admin} }}\nstate: {state}\n{readiness}clusters:\n{servers}virtual_clusters:\n  \
                 main: {{ listen: {host}:{port}, advertise: 127.0.0.1, usage: true, failover: {{ failback: manual }}, {keys} }}\n"
            );
            let instance = Instance::start(old, dir, admin, &text)?;
            until_serving(&instance)?;
            instances.push(instance);
        }
        Ok(Self { instances, port, commands: 0, _balancer: Balancer::start(&[port], count)?, etcd, clusters })
    }

    pub(super) fn client(&self) -> Broker {
        Broker(format!("127.0.0.1:{}", self.port))
    }

    /// A client that bypasses Pointsman.
    pub(super) fn direct(&self, cluster: &str) -> Broker {
        Broker(self.clusters[cluster].bootstrap())
    }

    /// The active cluster of the first chain, and its standby.
    pub(super) fn roles(&self) -> Result<[&'static str; 2], String> {
        let status = until_serving(&self.instances[0])?;
        Ok(if status["virtual_clusters"][0]["active"] == "a1" { ["a1", "a2"] } else { ["a2", "a1"] })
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
                until_serving(instance).map(drop)
            }
            Step::Verify => self.verify(asked, new),
            Step::Lose(cluster) => {
                self.clusters[cluster].kill(0);
                Ok(())
            }
            Step::Return(cluster) => {
                Handle::current().block_on(self.clusters[cluster].restart(0)).map_err(|e| e.to_string())
            }
        }
    }

    /// The command alone would pass a copy that has stalled, so the brokers are asked first.
    fn verify(&self, asked: &Instance, new: &Path) -> Result<(), String> {
        let [active, standby] = self.roles()?.map(|cluster| self.direct(cluster));
        for (topic, partition) in
            TOPICS.iter().flat_map(|topic| (0..).take(PARTITIONS).map(move |index| (topic, index)))
        {
            let Some(last) = active.records(topic, partition)?.pop() else { continue };
            wait_for(LIMIT, || {
                let is_copied = standby
                    .records(topic, partition)?
                    .iter()
                    .any(|copy| copy.record.value == last.record.value);
                is_copied.then_some(()).ok_or_else(|| format!("the standby lacks {last:?} of {topic}"))
            })?;
        }
        command(asked, &["replication", "verify"])?;
        // After the last instance, the standby joins again with a journal, which covers more.
        let gaps = if self.instances.iter().all(|instance| instance.binary == new) { 1 } else { 2 };
        let is_protected = |main: &Value| {
            let protection = &main["one_log"]["synchronous"];
            main["replication"] != "synchronous"
                || (protection["protected"] == true && protection["not_covered"][gaps].is_null())
        };
        asked.until(|status| is_protected(&status["virtual_clusters"][0])).map(drop)
    }

    /// An asynchronous failover may undo the commits of the last 2 s, so this waits until all so far are reported as copied.
    pub(super) fn await_commits(&self) -> Result<(), String> {
        let (since, first) = (Instant::now(), &self.instances[0]);
        if until_serving(first)?["virtual_clusters"][0]["replication"] == "synchronous" {
            return Ok(());
        }
        wait_for(LIMIT, || Copies::read(first)?.check_commits(since))
    }

    /// Ends all instances with SIGTERM.
    pub(super) fn stop(&mut self) -> Result<(), String> {
        self.instances.iter_mut().for_each(|instance| instance.process.terminate());
        self.instances.iter_mut().try_for_each(|instance| instance.process.wait_exit(LIMIT).map(drop))
    }
}

/// The clusters that a set-up names. With replication Pointsman creates the topics of the standby.
async fn start_clusters(setup: &Setup) -> Result<BTreeMap<&'static str, Cluster>, String> {
    let mut clusters = BTreeMap::new();
    for name in CLUSTERS
        .into_iter()
        .filter(|&name| setup.keys.contains(name) || setup.steps.contains(&Step::Migrate(name)))
    {
        let cluster = Cluster::start(ClusterSpec::new(name, 1)).await.map_err(|e| e.to_string())?;
        if name == "a1" || (name == "a2" && !setup.is_replicated()) {
            TOPICS.iter().try_for_each(|topic| cluster.create_topic(topic, PARTITIONS, 1, &[]))?;
        }
        clusters.insert(name, cluster);
    }
    Ok(clusters)
}

/// An instance with peers must also be ready to serve without etcd, whichever releases they have.
fn until_serving(instance: &Instance) -> Result<Value, String> {
    instance.until(|status| {
        status["virtual_clusters"][0]["active"].is_string() && status["fleet"]["failsafe"]["armed"] != false
    })
}

/// Repeats a command until it succeeds: a migration is refused while groups rejoin.
fn command(instance: &Instance, words: &[&str]) -> Result<(), String> {
    wait_for(LIMIT, || {
        ask(instance, words).map(drop).inspect_err(|why| {
            eprintln!("  {why}");
            std::thread::sleep(Duration::from_secs(2));
        })
    })
}

/// What a command prints.
pub(super) fn ask(instance: &Instance, words: &[&str]) -> Result<String, String> {
    process::run(
        words[0],
        Command::new(&instance.binary).args(words).args(["--admin", &instance.admin.to_string()]),
    )
}
