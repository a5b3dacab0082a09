//! The drill `peers`: a fleet with `peer_listen`, a real etcd and HAProxy in network namespaces, on embedded brokers.

mod episodes;
mod network;
mod stage;
mod times;

use super::{
    day::{Setup, list},
    options::number,
    traffic::print,
};
use crate::{build, proxies, skip::skipped, tools};
use network::Network;
use stage::Spec;
use std::{net::Ipv4Addr, path::PathBuf, time::Duration};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill peers [options]
  needs root for network namespaces, and is skipped without
  --parts A,B           default both
                          partitions  cuts links between instances, etcd and clusters, pauses and kills instances, and starts
                                      newcomers; no two clusters may acknowledge one partition
                          times       the silence at the loss of etcd, and that of a failover beside one instance's
  --setup A,B           default plain (one log); mesh, copy or copy+mesh, as for the drill day
  --seeds N,M           of the partitions, default 1
  --episodes N          for each seed, default 10
  --runs N              of each measurement, default 5
  --binary PATH         the Pointsman to test, default: build it";

const PARTS: [&str; 2] = ["partitions", "times"];
/// The pause of a witness between two records.
const PACE: Duration = Duration::from_millis(50);
const MEASURING_PACE: Duration = Duration::from_millis(5);

/// The options of the drill. [`USAGE`] explains them.
#[derive(Debug)]
pub struct Options {
    parts: Vec<String>,
    setups: Vec<Setup>,
    seeds: Vec<u64>,
    episodes: usize,
    runs: usize,
    binary: Option<PathBuf>,
}

impl Options {
    /// Reads the arguments after `drill peers`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let (parts, setups) = (PARTS.map(str::to_owned).into(), vec!["plain".parse()?]);
        let mut options = Self { parts, setups, seeds: vec![1], episodes: 10, runs: 5, binary: None };
        for pair in args.chunks(2) {
            let name = pair[0].as_str();
            match (name, pair.get(1)) {
                ("--parts", Some(value)) => options.parts = list(name, value)?,
                ("--setup", Some(value)) => options.setups = list(name, value)?,
                ("--seeds", Some(value)) => options.seeds = list(name, value)?,
                ("--episodes", Some(value)) => options.episodes = number(name, value)?,
                ("--runs", Some(value)) => options.runs = number(name, value)?,
                ("--binary", Some(value)) => options.binary = Some(build::given(value)),
                _ => return Err(format!("{name} is unknown or has no value\n{USAGE}")),
            }
        }
        if let Some(part) = options.parts.iter().find(|part| !PARTS.contains(&part.as_str())) {
            return Err(format!("--parts: expected partitions or times, got {part:?}"));
        }
        match options.setups.iter().find(|setup| setup.is_only_for_days()) {
            Some(setup) => {
                Err(format!("--setup: expected plain, mesh, copy or copy+mesh, got {}", setup.name))
            }
            None => Ok(options),
        }
    }
}

/// Runs the drill and prints its results. An error lists the runs that have failed.
pub fn run(options: &Options) -> Result<(), String> {
    if let Err(why) =
        Network::new([Ipv4Addr::LOCALHOST]).and_then(|_| tools::etcd()).and_then(|_| proxies::haproxy())
    {
        skipped("drill peers", &why);
        return Ok(());
    }
    let (binary, mut failed) = (options.binary.clone().map_or_else(build::pointsman, Ok)?, Vec::new());
    let [has_partitions, has_times] = PARTS.map(|name| options.parts.iter().any(|part| part == name));
    for setup in &options.setups {
        let spec = Spec { binary: &binary, setup, is_fleet: true, pace: PACE };
        for &seed in options.seeds.iter().filter(|_| has_partitions) {
            match stage::with(spec, |stage| episodes::play(stage, seed, options.episodes)) {
                Ok((acks, changes)) => print(&format!(
                    "{}, seed {seed}: passed; acknowledgements: {acks}, changes of the cluster: {changes}",
                    setup.name
                ))?,
                Err(why) => failed.push(format!("{}, seed {seed}: {why}", setup.name)),
            }
        }
        if has_times {
            match times::measure(Spec { pace: MEASURING_PACE, ..spec }, options.runs) {
                Ok(table) => print(&format!("{}, {table}", setup.name))?,
                Err(why) => failed.push(format!("{}, times: {why}", setup.name)),
            }
        }
    }
    if failed.is_empty() { Ok(()) } else { Err(failed.join("\n")) }
}
