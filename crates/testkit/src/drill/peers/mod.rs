//! The drill `peers`: how long a fleet with `peer_listen` is silent. It has a real etcd and HAProxy in network namespaces, and embedded brokers.

mod stage;
mod times;

use super::{
    day::{Setup, list},
    network::Network,
    options::number,
    traffic::print,
};
use crate::{build, proxies, skip::skipped, tools};
use stage::Spec;
use std::{net::Ipv4Addr, path::PathBuf};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill peers [options]
  measures the silence at the loss of etcd, and that of a failover beside one instance's
  needs root for network namespaces, and is skipped without
  --setup A,B           default plain (one log); mesh, copy or copy+mesh, as for the drill day
  --runs N              of each measurement, default 5
  --binary PATH         the Pointsman to test, default: build it";

/// The options of the drill. [`USAGE`] explains them.
#[derive(Debug)]
pub struct Options {
    setups: Vec<Setup>,
    runs: usize,
    binary: Option<PathBuf>,
}

impl Options {
    /// Reads the arguments after `drill peers`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self { setups: vec!["plain".parse()?], runs: 5, binary: None };
        for pair in args.chunks(2) {
            let name = pair[0].as_str();
            match (name, pair.get(1)) {
                ("--setup", Some(value)) => options.setups = list(name, value)?,
                ("--runs", Some(value)) => options.runs = number(name, value)?,
                ("--binary", Some(value)) => options.binary = Some(build::given(value)),
                _ => return Err(format!("{name} is unknown or has no value\n{USAGE}")),
            }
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
    for setup in &options.setups {
        match times::measure(Spec { binary: &binary, setup, is_fleet: true }, options.runs) {
            Ok(table) => print(&format!("{}, {table}", setup.name))?,
            Err(why) => failed.push(format!("{}: {why}", setup.name)),
        }
    }
    if failed.is_empty() { Ok(()) } else { Err(failed.join("\n")) }
}
