//! Two clusters, and one Pointsman or a fleet with peers that replicates between them.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use super::jobs::Jobs;
use super::options::Deployment;
use crate::drill::bench::{now_ns, results_dir};
use crate::drill::copies::{Copies, REPORT_AGE};
use crate::etcd::Etcd;
use crate::fleet::{self, Balancer, Instance};
use crate::kafka::{Cluster, ClusterSpec, Kafka, Release, free_ports};
use crate::partitions::check_settled;
use crate::process::{last_lines, wait_for};
use crate::{build, tools};

pub(crate) const NAMES: [&str; 2] = ["primary", "secondary"];
/// Keys of the virtual cluster.
pub(crate) const REPLICATED: &str = "replication: asynchronous, failover: { failback: manual, hold: 1s }";
pub(crate) const SYNCHRONOUS: &str = "replication: synchronous, failover: { failback: manual, hold: 1s }";
const INSTANCES: u8 = 3;
/// A killed broker may register again sooner, and the cleaner and the expiry of producer state run often.
const PROPERTIES: [(&str, &str); 4] = [
    ("broker.session.timeout.ms", "6000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("log.cleaner.backoff.ms", "500"),
    ("producer.id.expiration.check.interval.ms", "200"),
];

pub(crate) struct Stage {
    pub(crate) jobs: Jobs,
    _balancer: Option<Balancer>,
    pub(crate) instances: Vec<Instance>,
    etcd: Vec<Etcd>,
    /// In the order of [`NAMES`].
    pub(crate) clusters: [Cluster; 2],
    /// Where Pointsman reaches each cluster.
    pub(crate) servers: [Vec<SocketAddr>; 2],
    pub(crate) kafka: Kafka,
    /// It outlasts the run, for the logs.
    pub(crate) dir: PathBuf,
    pub(crate) patience: Duration,
    pub(crate) binary: PathBuf,
    ports: Vec<u16>,
    admins: Vec<SocketAddr>,
}

/// What the configurations of all instances have in common.
pub(crate) struct Layout<'a> {
    pub(crate) dir: &'a Path,
    /// Empty: there is one instance, with a state file.
    pub(crate) etcd: &'a [Etcd],
    pub(crate) servers: &'a [Vec<SocketAddr>; 2],
    /// For clients.
    pub(crate) ports: &'a [u16],
}

impl Stage {
    /// Starts all but Pointsman. `release` is that of the primary.
    pub(crate) fn start(
        deployment: &Deployment,
        release: Release,
        edit: impl Fn(&mut ClusterSpec),
    ) -> Result<Self, String> {
        let binary = deployment.binary.clone().map_or_else(build::pointsman, Ok)?;
        let (kafka, dir) = (Kafka::install()?, results_dir()?.join(format!("replication-{}", now_ns())));
        std::fs::create_dir(&dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let spawn = |kafka: &Kafka, name| {
            let properties = PROPERTIES.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
            let mut spec = ClusterSpec { properties, ..ClusterSpec::new(name, deployment.brokers.into()) };
            edit(&mut spec);
            Cluster::spawn(kafka, spec)
        };
        let mut clusters = [spawn(&kafka.release(release)?, NAMES[0])?, spawn(&kafka, NAMES[1])?];
        // The port after the admin API's is for peers.
        let (jobs, ports, admin) = (Jobs::start(&dir)?, free_ports(3)?, free_ports(2)?[0]);
        clusters.iter_mut().try_for_each(Cluster::wait_ready)?;
        let (etcd, hosts) = match deployment.is_fleet {
            true => (Etcd::cluster(&tools::etcd()?, 1)?, (0..INSTANCES).map(fleet::host).collect()),
            false => (Vec::new(), vec![Ipv4Addr::LOCALHOST]),
        };
        Ok(Self {
            jobs,
            _balancer: deployment.is_fleet.then(|| Balancer::start(&ports, INSTANCES)).transpose()?,
            instances: Vec::new(),
            etcd,
            servers: clusters.each_ref().map(Cluster::addresses),
            clusters,
            kafka,
            dir,
            patience: deployment.patience,
            binary,
            ports,
            admins: hosts.into_iter().map(|host| (host, admin).into()).collect(),
        })
    }

    /// As [`Self::start`], for logs that do not fit into memory. Each cluster removes its own when it is dropped.
    #[cfg(feature = "bench")]
    pub(crate) fn on_disk(deployment: &Deployment) -> Result<Self, String> {
        let dir = results_dir()?;
        // A cluster's directory is its name, joined to the run's directory. An absolute name replaces that.
        Self::start(deployment, Release::Current, |spec| {
            spec.name = dir.join(&spec.name).display().to_string();
        })
    }

    /// Runs a part. The logs stay if it fails.
    pub(crate) fn play(mut self, part: impl FnOnce(&mut Self) -> Result<(), String>) -> Result<(), String> {
        let played = part(&mut self).and(self.stop_pointsman());
        played.map_err(|why| format!("{why}; logs in {}", self.dir.display()))?;
        std::fs::remove_dir_all(&self.dir).map_err(|e| format!("{}: {e}", self.dir.display()))
    }

    /// Replaces all instances, with these keys of the virtual cluster. The stored state stays.
    pub(crate) fn start_pointsman(&mut self, keys: &str) -> Result<(), String> {
        self.stop_pointsman()?;
        let layout = Layout { dir: &self.dir, etcd: &self.etcd, servers: &self.servers, ports: &self.ports };
        for (&admin, number) in self.admins.iter().zip(0..) {
            let config = layout.config(number, admin, keys);
            self.instances.push(Instance::start(&self.binary, &self.dir, admin, &config)?);
        }
        self.wait_active(0).and_then(|()| self.wait_quorum()).and_then(|()| self.wait_peers())
    }

    /// Fails for a bad response or a panic in a log.
    pub(crate) fn stop_pointsman(&mut self) -> Result<(), String> {
        let mut lines = Vec::new();
        for mut instance in self.instances.drain(..) {
            instance.process.kill();
            lines.extend(instance.bad_responses.take());
            lines.extend(instance.log().lines().filter(|line| line.contains("panicked")).map(str::to_owned));
        }
        lines.into_iter().next().map_or(Ok(()), Err)
    }

    /// The addresses for clients.
    pub(crate) fn bootstrap(&self) -> String {
        self.ports.iter().map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
    }

    pub(crate) fn brokers(&self) -> Vec<usize> {
        (0..self.clusters[0].size()).collect()
    }

    pub(crate) fn create_topic(
        &self,
        cluster: usize,
        name: &str,
        partitions: usize,
        configs: &[(&str, &str)],
    ) -> Result<(), String> {
        let cluster = &self.clusters[cluster];
        cluster.create_topic(name, partitions, cluster.size(), configs)?;
        cluster.wait_in_sync(name, self.patience)
    }

    /// The sum of a topic's real end offsets.
    pub(crate) fn end(&self, cluster: usize, topic: &str) -> Result<u64, String> {
        Ok(self.kafka.admin()?.end_offsets(&self.clusters[cluster].bootstrap(), topic)?.iter().sum())
    }

    pub(crate) fn wait_end(&self, cluster: usize, topic: &str, least: u64) -> Result<(), String> {
        self.poll(|| match self.end(cluster, topic)? {
            end if end >= least => Ok(()),
            end => Err(format!("{topic} has {end} offsets on the {}, expected {least}", NAMES[cluster])),
        })
    }

    pub(crate) fn wait_active(&self, cluster: usize) -> Result<(), String> {
        let name = NAMES[cluster];
        self.wait_status(&format!("the {name} is not active"), |status| {
            status["virtual_clusters"][0]["active"] == name
        })
    }

    pub(crate) fn wait_quorum(&self) -> Result<(), String> {
        self.wait_status("a cluster has no quorum, or is left out", |status| {
            (0..NAMES.len()).all(|at| status["clusters"][at]["quorum"] == true)
                && status["virtual_clusters"][0]["one_log"]["left_out"].as_array().is_none_or(Vec::is_empty)
        })
    }

    /// Waits until each instance of a fleet has a leader and reaches its peers.
    fn wait_peers(&self) -> Result<(), String> {
        if self.etcd.is_empty() {
            return Ok(());
        }
        self.instances
            .iter()
            .try_for_each(|instance| self.poll(|| check_settled(&instance.get("/v1/status")?)))
    }

    /// Waits until a standby is in sync, or none is.
    pub(crate) fn wait_protected(&self, expected: bool) -> Result<(), String> {
        self.instances.iter().try_for_each(|instance| {
            self.poll(|| {
                let found = &instance.get("/v1/status")?["virtual_clusters"][0]["one_log"]["synchronous"];
                (found["protected"] == expected)
                    .then_some(())
                    .ok_or_else(|| format!("the standbys are {}", found["standbys"]))
            })
        })
    }

    /// Waits for a report from after this call, which names these topics and has no lag at all.
    pub(crate) fn wait_copied(&self, topics: &[&str]) -> Result<(), String> {
        std::thread::sleep(REPORT_AGE);
        self.poll(|| {
            let copies = self.copies()?;
            topics.iter().try_for_each(|name| copies.topic(name).map(drop))?;
            copies.check(|topic| topic.lag_records == 0)
        })
    }

    /// Waits until the commits from before `since` are reported as copied.
    pub(super) fn wait_commits(&self, since: Instant) -> Result<(), String> {
        self.poll(|| self.copies()?.check_commits(since))
    }

    pub(super) fn copies(&self) -> Result<Copies, String> {
        Copies::read(&self.instances[0])
    }

    pub(crate) fn switch(&self, cluster: usize) -> Result<(), String> {
        fleet::switch(&self.binary, &self.admins, NAMES[cluster])?;
        self.wait_active(cluster)
    }

    /// The exit code and the output of `pointsman replication verify`.
    pub(super) fn verify(&self) -> Result<(Option<i32>, String), String> {
        let mut command = Command::new(&self.binary);
        command.args(["replication", "verify", "--admin", &self.admins[0].to_string()]);
        let Output { status, stdout, stderr } = command.output().map_err(|e| format!("verify: {e}"))?;
        Ok((status.code(), String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned()))
    }

    pub(crate) fn poll<T>(&self, mut check: impl FnMut() -> Result<T, String>) -> Result<T, String> {
        wait_for(self.patience, || check().inspect_err(|_| std::thread::sleep(Duration::from_millis(200))))
    }

    fn wait_status(&self, problem: &str, is_good: impl Fn(&serde_json::Value) -> bool) -> Result<(), String> {
        self.instances.iter().try_for_each(|instance| {
            self.poll(|| {
                is_good(&instance.get("/v1/status")?).then_some(()).ok_or_else(|| problem.to_owned())
            })
            .map_err(|why| format!("{why}\n{}", last_lines(&instance.log(), 5)))
        })
    }
}

impl Layout<'_> {
    /// `keys`: those of the virtual cluster.
    pub(crate) fn config(&self, number: u8, admin: SocketAddr, keys: &str) -> String {
        let state = match self.etcd.is_empty() {
            true => format!("{{ file: '{}' }}", self.dir.join("state.json").display()),
            false => {
                let keys = format!("on_state_loss: fence, peer_listen: {}:{}", admin.ip(), admin.port() + 1);
                fleet::state(self.etcd, fleet::host(number), &keys)
            }
        };
        // A busy machine must not count as an outage. Killed brokers refuse connections at once.
        let cluster = |(name, servers)| {
            format!("  {name}: {{ bootstrap_servers: {servers:?}, health: {{ timeout: 20s }} }}\n")
        };
        let clusters: String = NAMES.iter().zip(self.servers).map(cluster).collect();
        let listen = format!("{}:{}-{}", admin.ip(), self.ports[0], self.ports[self.ports.len() - 1]);
        format!(
            "admin: {{ listen: {admin} }}\nstate: {state}\nclusters:\n{clusters}virtual_clusters:\n  \
             main: {{ listen: {listen}, advertise: 127.0.0.1, chain: {NAMES:?}, {keys} }}\n"
        )
    }
}
