//! The servers of one scene: two clusters, three members of etcd, and three instances.

use super::mute;
use crate::{
    clients::ClientKind,
    etcd::Etcd,
    fleet::{Instance, host},
    judge::promises::Mode,
    kafka::{Cluster, ClusterSpec, Kafka, free_ports},
    process::{self, last_lines, run_dir, wait_for},
};
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use tokio::{runtime::Runtime, sync::watch};

pub(super) const LIMIT: Duration = Duration::from_secs(120);

#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub(super) brokers: [usize; 2],
    pub(super) is_synchronous: bool,
    /// The primary is reached through [relays](mute).
    pub(super) has_relays: bool,
}

pub(super) struct Site {
    pub(super) instances: Vec<Instance>,
    pub(super) clusters: [Cluster; 2],
    pub(super) etcd: Vec<Etcd>,
    pub(super) kafka: Kafka,
    pub(super) clients: Vec<ClientKind>,
    pub(super) mode: Mode,
    /// For each relay.
    pub(super) mutes: Vec<watch::Sender<bool>>,
    binary: PathBuf,
    /// That of the admin API, and then the slots.
    ports: Vec<u16>,
    _relays: Runtime,
}

impl Site {
    pub(super) fn start(binary: &Path, shape: Shape, clients: &[ClientKind]) -> Result<Self, String> {
        let (kafka, relays) = (Kafka::install()?, Runtime::new().map_err(|error| error.to_string())?);
        let fronts = if shape.has_relays { free_ports(3)? } else { Vec::new() };
        let advertised = Vec::from_iter(fronts.iter().map(|port| format!("127.0.0.1:{port}")));
        let spawn = |name, brokers, advertised| {
            let properties = vec![("group.initial.rebalance.delay.ms".into(), "3000".into())];
            Cluster::spawn(&kafka, ClusterSpec { advertised, properties, ..ClusterSpec::new(name, brokers) })
        };
        let mut clusters = [
            spawn("primary", shape.brokers[0], advertised.clone())?,
            spawn("secondary", shape.brokers[1], Vec::new())?,
        ];
        let mutes = Vec::from_iter(fronts.into_iter().zip(clusters[0].front()).map(|(port, broker)| {
            let (mute, is_mute) = watch::channel(false);
            relays.spawn(mute::serve(port, broker, is_mute));
            mute
        }));
        clusters.iter_mut().try_for_each(Cluster::wait_ready)?;
        let primary = if shape.has_relays { advertised.join(",") } else { clusters[0].bootstrap() };
        let mut site = Self {
            instances: Vec::new(),
            clusters,
            etcd: Etcd::cluster(&crate::tools::etcd()?, 3)?,
            kafka,
            clients: clients.to_vec(),
            mode: if shape.is_synchronous { Mode::Synchronous } else { Mode::Asynchronous },
            mutes,
            binary: binary.into(),
            ports: free_ports(6)?,
            _relays: relays,
        };
        for number in 0..3 {
            let text = site.init(number, &primary, shape)?;
            site.instances.push(Instance::start(
                binary,
                run_dir(),
                (host(number), site.ports[0]).into(),
                &text,
            )?);
        }
        site.instances.iter().try_for_each(|instance| instance.until_serving().map(drop))?;
        Ok(site)
    }

    /// The file of an instance. On one machine it needs a name.
    fn init(&self, number: u8, primary: &str, shape: Shape) -> Result<String, String> {
        let (host, admin, slot) = (host(number), self.ports[0], self.ports[1]);
        let (file, etcd) = (
            run_dir().join(format!("init-{host}-{admin}.yaml")),
            Vec::from_iter(self.etcd.iter().map(Etcd::address)).join(","),
        );
        let line = format!(
            "init {primary} {} --etcd {etcd} --listen {host}:{slot} --admin-listen {host}:{admin} --peer-listen {host}:0 -o",
            self.clusters[1].bootstrap()
        );
        process::run(
            "pointsman init",
            Command::new(&self.binary)
                .args(line.split(' '))
                .arg(&file)
                .args(shape.is_synchronous.then_some("--synchronous")),
        )?;
        let text = fs::read_to_string(&file).map_err(|error| format!("{}: {error}", file.display()))?;
        Ok(text.replace("fleet: {", &format!("fleet: {{ instance: {host},")))
    }

    pub(super) fn bootstrap(&self) -> String {
        Vec::from_iter(self.instances.iter().map(|of| format!("{}:{}", of.admin.ip(), self.ports[1])))
            .join(",")
    }

    /// Runs a command of Pointsman.
    pub(super) fn command(&self, line: &str) -> Result<String, String> {
        let admin = self.instances[0].admin.to_string();
        process::run(line, Command::new(&self.binary).args(line.split(' ')).args(["--admin", &admin]))
    }

    /// Runs a tool of Kafka on the primary.
    pub(super) fn tool(&self, class: &str, line: &str) -> Result<String, String> {
        process::run(
            class,
            self.kafka
                .tool(class)
                .args(["--bootstrap-server", &self.clusters[0].bootstrap()])
                .args(line.split(' ')),
        )
    }

    /// Waits for a status of the virtual cluster on all instances.
    pub(super) fn until(&self, is_good: impl Fn(&Value) -> bool) -> Result<(), String> {
        self.instances
            .iter()
            .try_for_each(|of| of.until(|status| is_good(&status["virtual_clusters"][0])).map(drop))
    }

    pub(super) fn until_ready(&self) -> Result<(), String> {
        self.until(|main| {
            main["one_log"]["standbys"][0]["ready"] == true
                && main["one_log"]["synchronous"]["protected"] != false
        })
    }

    /// Prints the reasons of the moves so far, and checks their number.
    pub(super) fn expect_moves(&self, expected: usize) -> Result<(), String> {
        let status = wait_for(LIMIT, || self.instances[0].get("/v1/status"))?;
        let all = status["virtual_clusters"][0]["switches"].as_array().into_iter().flatten();
        let moves = all
            .filter(|switch| switch["cause"] != "start")
            .inspect(|switch| println!("move: {}", switch["reason"]))
            .count();
        if moves == expected { Ok(()) } else { Err(format!("{moves} moves, expected {expected}")) }
    }

    pub(super) fn logs(&self) -> String {
        Vec::from_iter(
            self.instances.iter().map(|of| format!("{}:\n{}", of.admin, last_lines(&of.log(), 150))),
        )
        .join("\n")
    }
}
