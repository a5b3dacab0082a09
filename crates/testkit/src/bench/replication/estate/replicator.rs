//! A running subject: one Pointsman, a fleet with peers, or MirrorMaker 2.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::super::mirrormaker;
use super::clusters::{Clusters, PREFIX};
use super::options::{Mode, Options, Subject};
use crate::drill::replication::stage::{Layout, NAMES, REPLICATED, SYNCHRONOUS};
use crate::etcd::Etcd;
use crate::fleet::{self, Instance};
use crate::kafka::free_ports;
use crate::partitions::check_settled;
use crate::process::{Process, last_lines, run_dir, wait_for};
use crate::{build, tools};

/// No answer can leave without the standby, and flatter a figure.
const REFUSE: &str = "copy: { synchronous: { timeout: 20s, without_standby: refuse } }";
/// A planned switch reads the ends of all partitions within `catch_up`. All processes share the cores, so the default can be too short.
const LONG_CATCH_UP: &str = "failover: { catch_up: 20s,";
/// MirrorMaker gets Pointsman's job: it also copies commits and settings, at its default intervals.
const MIRRORMAKER: &str = "\
replication.factor=1
emit.checkpoints.enabled=true
sync.group.offsets.enabled=true
sync.topic.configs.enabled=true
";
/// A status of many partitions is work for the subject.
const POLL_PAUSE: Duration = Duration::from_millis(400);

pub(super) struct Replicator {
    mode: Mode,
    /// When its first process started.
    pub(super) started: Instant,
    /// Empty with MirrorMaker.
    instances: Vec<Instance>,
    binary: PathBuf,
    mirrormaker: Option<Process>,
    etcd: Vec<Etcd>,
    /// Where each instance serves clients. With MirrorMaker, they use the primary.
    pub(super) entrances: Vec<SocketAddr>,
    dir: PathBuf,
}

impl Replicator {
    /// It has no state of an earlier subject. Does not wait for its start.
    pub(super) fn start(options: &Options, clusters: &Clusters, subject: &Subject) -> Result<Self, String> {
        let ports = free_ports(3)?;
        let dir = run_dir().join(format!("estate-{}", ports[0]));
        std::fs::create_dir_all(&dir).map_err(|e| format!("{}: {e}", dir.display()))?;
        let mut own = Self {
            mode: subject.mode,
            started: Instant::now(),
            instances: Vec::new(),
            binary: PathBuf::new(),
            mirrormaker: None,
            etcd: Vec::new(),
            entrances: Vec::new(),
            dir,
        };
        let keys = match subject.mode {
            Mode::Asynchronous => REPLICATED.to_owned(),
            // After a failover it would refuse the writes whose pause is measured.
            Mode::Synchronous if options.has_outage => SYNCHRONOUS.to_owned(),
            Mode::Synchronous => format!("{SYNCHRONOUS}, {REFUSE}"),
            Mode::MirrorMaker => return own.start_mirrormaker(clusters).map(|()| own),
        };
        let keys = if options.has_outage { keys.replace("failover: {", LONG_CATCH_UP) } else { keys };
        let binary = subject.beside.clone().or_else(|| options.binary.clone());
        own.binary = binary.map_or_else(build::pointsman, Ok)?;
        own.start_instances(options.instances, clusters, &ports, &keys).map(|()| own)
    }

    fn start_mirrormaker(&mut self, clusters: &Clusters) -> Result<(), String> {
        let (kafka, brokers) = clusters.kafka().ok_or("MirrorMaker needs Apache Kafka")?;
        let topics = format!("{PREFIX}.*");
        self.mirrormaker = Some(mirrormaker::start_on(kafka, brokers, &self.dir, &topics, MIRRORMAKER)?);
        self.entrances.push(clusters.addresses()[0]);
        Ok(())
    }

    fn start_instances(
        &mut self,
        count: u8,
        clusters: &Clusters,
        ports: &[u16],
        keys: &str,
    ) -> Result<(), String> {
        if count > 1 {
            self.etcd = Etcd::cluster(&tools::etcd()?, 1)?;
        }
        // The port after the admin API's is for peers.
        let (admin, servers) = (free_ports(2)?[0], clusters.addresses().map(|address| vec![address]));
        let layout = Layout { dir: &self.dir, etcd: &self.etcd, servers: &servers, ports };
        self.started = Instant::now();
        for number in 0..count {
            let host = if count > 1 { fleet::host(number) } else { Ipv4Addr::LOCALHOST };
            let admin = SocketAddr::from((host, admin));
            let config = layout.config(number, admin, keys);
            self.instances.push(Instance::start(&self.binary, &self.dir, admin, &config)?);
            self.entrances.push((host, ports[0]).into());
        }
        Ok(())
    }

    /// Waits until each instance reports a standby that is ready and has the commits, and with `synchronous` is in sync.
    pub(super) fn wait_ready(&self, patience: Duration) -> Result<(), String> {
        self.instances.iter().try_for_each(|instance| {
            wait_for(patience, || self.check_ready(instance).inspect_err(|_| std::thread::sleep(POLL_PAUSE)))
        })
    }

    fn check_ready(&self, instance: &Instance) -> Result<(), String> {
        let status = instance.get("/v1/status")?;
        if !self.etcd.is_empty() {
            check_settled(&status)?;
        }
        let synchronous = &status["virtual_clusters"][0]["one_log"]["synchronous"];
        if self.mode == Mode::Synchronous && synchronous["protected"] != true {
            return Err(format!("the chain is not protected: {:.500}", synchronous.to_string()));
        }
        let report = instance.get("/v1/virtual-clusters/main/replication")?;
        let (ready, age) = (&report["standbys"][0]["ready"], &report["standbys"][0]["commits_age_seconds"]);
        match *ready == true && age.is_u64() {
            true => Ok(()),
            false => Err(format!("the standby has ready: {ready}, and commits_age_seconds: {age}")),
        }
    }

    /// `cluster`: its index in [`NAMES`].
    pub(super) fn wait_active(&self, cluster: usize, patience: Duration) -> Result<(), String> {
        let check = |instance: &Instance| match &instance.get("/v1/status")?["virtual_clusters"][0]["active"]
        {
            active if *active == NAMES[cluster] => Ok(()),
            active => Err(format!("the active cluster is {active}, expected {}", NAMES[cluster])),
        };
        self.instances.iter().try_for_each(|instance| {
            wait_for(patience, || check(instance).inspect_err(|_| std::thread::sleep(POLL_PAUSE)))
        })
    }

    pub(super) fn switch(&self, cluster: usize, patience: Duration) -> Result<(), String> {
        let admins = Vec::from_iter(self.instances.iter().map(|instance| instance.admin));
        fleet::switch(&self.binary, &admins, NAMES[cluster])?;
        self.wait_active(cluster, patience)
    }

    pub(super) fn most_log_lines(&self) -> usize {
        self.instances.iter().map(|instance| instance.log().lines().count()).max().unwrap_or(0)
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        let instances = self.instances.iter().map(|instance| &instance.process);
        instances.chain(&self.mirrormaker).map(Process::id).collect()
    }

    /// Whether the instance at each entrance leads a fleet.
    pub(super) fn leaders(&self) -> Vec<bool> {
        let leads = |at| !self.etcd.is_empty() && self.instances.get(at).is_some_and(Instance::leads);
        (0..self.entrances.len()).map(leads).collect()
    }

    /// Adds the ends of its logs to an error. The files do not outlast the run.
    pub(super) fn explain(&self, why: &str) -> String {
        let mirrormaker = std::fs::read_to_string(self.dir.join(mirrormaker::LOG));
        let logs = self.instances.iter().map(Instance::log).chain(mirrormaker);
        logs.fold(why.to_owned(), |all, log| format!("{all}\n{}", last_lines(&log, 5)))
    }

    /// Fails for a bad response or a panic in a log.
    pub(super) fn stop(mut self) -> Result<(), String> {
        self.mirrormaker.iter_mut().for_each(Process::kill);
        let faults = Vec::from_iter(self.instances.iter_mut().filter_map(fleet::kill_and_check));
        faults.into_iter().next().map_or(Ok(()), Err)
    }
}
