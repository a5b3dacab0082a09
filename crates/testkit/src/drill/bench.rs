//! What all runs share: the two clusters, the client programs, the ports and the directory of results.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime};

use serde::Serialize;

use super::proxy::binary;
use super::security::Access;
use super::{Options, Via, filler};
use crate::clients::{ClientKind, Program, Reset, install};
use crate::kafka::{Cluster, ClusterSpec, Kafka, free_ports};
use crate::pointsman::Place;

#[derive(Debug)]
pub(super) struct Bench {
    pub(super) kafka: Kafka,
    pub(super) primary: Cluster,
    pub(super) secondary: Cluster,
    pub(super) programs: BTreeMap<ClientKind, Program>,
    pub(super) place: Place,
    /// How clients and Pointsman get in, where that is not by plain TCP.
    pub(super) access: Option<Access>,
    results: PathBuf,
    /// Keeps other drills out of the directory.
    _lock: File,
}

impl Bench {
    /// Starts a primary and a secondary of so many brokers. The results go to a file that begins with `name`.
    pub(super) fn start(options: &Options, name: &str, brokers: [usize; 2]) -> Result<Self, String> {
        let binary = binary(options)?;
        let kafka = Kafka::install()?;
        let mut programs = BTreeMap::new();
        for kind in &options.clients {
            programs.insert(*kind, install(*kind).map_err(|e| format!("{}: {e}", kind.name()))?);
        }
        let (dir, lock) = claim(&results_dir()?)?;
        let [ports, admin] = [free_ports(options.ports)?, free_ports(1)?];
        let place = Place { ports, admin_port: admin[0], dir: dir.clone(), binary };
        let access =
            options.security.map(|security| Access::new(security, &place.binary, &dir)).transpose()?;
        let spec = |name, brokers| {
            let spec = spec(options, &place, name, brokers);
            access.as_ref().map_or(spec.clone(), |access| access.guarded(spec))
        };
        let begun = Instant::now();
        let mut primary = Cluster::spawn(&kafka, spec("primary", brokers[0]))?;
        let mut secondary = Cluster::spawn(&kafka, spec("secondary", brokers[1]))?;
        for cluster in [&mut primary, &mut secondary] {
            cluster.wait_ready()?;
            cluster.add_user()?;
        }
        let count: usize = brokers.iter().sum();
        eprintln!("{count} brokers in {:.1} s; results in {}", begun.elapsed().as_secs_f64(), dir.display());
        let results = dir.join(format!("{name}{}.jsonl", now_ns() / 1_000_000_000));
        Ok(Self { kafka, primary, secondary, programs, place, access, results, _lock: lock })
    }

    /// Gives the group of each client a committed offset at the start of a topic, if it could not begin without one.
    pub(super) fn prepare_groups(&self, topic: &str, reset: Reset) -> Result<(), String> {
        if reset != Reset::None {
            return Ok(());
        }
        let mut tool = self.kafka.tool("org.apache.kafka.tools.consumer.group.ConsumerGroupCommand");
        tool.args(["--bootstrap-server", &self.primary.bootstrap(), "--topic", topic, "--timeout", "120000"]);
        tool.args(["--reset-offsets", "--to-earliest", "--execute"]);
        for kind in self.programs.keys() {
            tool.args(["--group", &format!("{topic}-{}", kind.name())]);
        }
        crate::process::run("kafka-consumer-groups", &mut tool).map(drop)
    }

    pub(super) fn write_line(&self, value: &impl Serialize) -> Result<(), String> {
        let file = OpenOptions::new().create(true).append(true).open(&self.results);
        file.map_err(|e| e.to_string())
            .and_then(|f| write_json(f, value))
            .map_err(|e| format!("{}: {e}", self.results.display()))
    }
}

pub(super) fn write_json(mut file: File, value: &impl Serialize) -> Result<(), String> {
    let line = serde_json::to_string(value).map_err(|e| e.to_string())?;
    writeln!(file, "{line}").map_err(|e| e.to_string())
}

fn spec(options: &Options, place: &Place, name: &str, brokers: usize) -> ClusterSpec {
    let behind = if options.via.is_advertised() { place.addresses() } else { Vec::new() };
    let advertised = behind.iter().map(ToString::to_string).collect();
    let mut spec =
        ClusterSpec { advertised, properties: session_timeout(options), ..ClusterSpec::new(name, brokers) };
    if options.partitions.is_some() {
        filler::enlarge(&mut spec);
    }
    spec
}

/// A killed broker may register again only when the controller has given up its former session, 9 s after a new
/// controller was elected. This does not matter for what clients see while there is no quorum, but for the
/// length of a drill; with two dead brokers it does matter, so there Kafka's own value stays. It also stays for
/// brokers with thousands of partitions, whose heartbeats can be late.
fn session_timeout(options: &Options) -> Vec<(String, String)> {
    if options.minority || options.via == Via::Direct || options.partitions.is_some() {
        return Vec::new();
    }
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    vec![pair("broker.session.timeout.ms", "3000"), pair("broker.heartbeat.interval.ms", "500")]
}

/// `target/drill` of the workspace, wherever in it the process was started.
pub(super) fn results_dir() -> Result<PathBuf, String> {
    let here = std::env::current_dir().map_err(|e| format!("no current directory: {e}"))?;
    let workspace = here.ancestors().find(|d| d.join("crates/testkit/Cargo.toml").is_file()).unwrap_or(&here);
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace.join("target"), PathBuf::from);
    let dir = std::path::absolute(target.join("drill")).map_err(|e| format!("target/drill: {e}"))?;
    fs::create_dir_all(&dir).map_err(|e| format!("{}: {e}", Path::new(&dir).display()))?;
    Ok(dir)
}

/// Locks this directory, or else its first subdirectory `2`, `3`, … that no running drill has.
fn claim(base: &Path) -> Result<(PathBuf, File), String> {
    let (mut dir, mut number) = (base.to_owned(), 1);
    loop {
        let opened = fs::create_dir_all(&dir).and_then(|()| File::create(dir.join("drill.lock")));
        let lock = opened.map_err(|e| format!("{}: {e}", dir.display()))?;
        match lock.try_lock() {
            Ok(()) => return Ok((dir, lock)),
            Err(TryLockError::WouldBlock) => number += 1,
            Err(TryLockError::Error(e)) => return Err(format!("{}: {e}", dir.display())),
        }
        dir = base.join(number.to_string());
    }
}

/// The wall clock that the drivers stamp their lines with.
pub(super) fn now_ns() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}
