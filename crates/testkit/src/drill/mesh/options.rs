//! The options of the drill.

use std::{path::PathBuf, time::Duration};

use super::super::options::{clients, number, seconds};
use super::groups::{KINDS, Kind};
use crate::clients::ClientKind;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill mesh [options]
  --clients a,b         libraries that produce and consume on every route, or none; default all ten drivers
  --groups a,b          of range, roundrobin, sticky, cooperative-sticky, kip848, kip848-regex, kip848-librdkafka,
                        share, or none; default all, with six members each
  --lasting SECONDS     how long members join and leave, default 300; a chain fails over in the middle
  --fail c1|c2          the cluster that is killed, default c2; c1 is in the home chain
  --rate N              records per second of each producer, default 6
  --gap PERCENT         fail if the longest gap between acknowledgements on the other chains exceeds so much of that
                        without a failover; the goal is 120, on a quiet machine
  --brokers N           of each of the four clusters, default 1
  --ports N             of Pointsman, default 1
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

/// The options of the drill.
#[derive(Clone, Debug)]
pub struct Options {
    pub(super) clients: Vec<ClientKind>,
    pub(super) groups: Vec<&'static Kind>,
    pub(super) lasting: Duration,
    /// Index of the chain that fails over.
    pub(super) failing: usize,
    pub(super) rate: u32,
    /// In per cent.
    pub(super) gap: Option<usize>,
    pub(super) brokers: usize,
    pub(super) ports: u16,
    pub(super) binary: Option<PathBuf>,
}

impl Options {
    /// Reads the arguments after `drill mesh`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self {
            clients: ClientKind::EVERY.to_vec(),
            groups: KINDS.iter().collect(),
            lasting: Duration::from_secs(300),
            failing: 1,
            rate: 6,
            gap: None,
            brokers: 1,
            ports: 1,
            binary: None,
        };
        for pair in args.chunks(2) {
            let [name, value] = pair else {
                return Err(format!("expected an option and its value, found {}\n{USAGE}", pair[0]));
            };
            match (name.as_str(), value.as_str()) {
                ("--clients", "none") => options.clients.clear(),
                ("--clients", _) => options.clients = clients(value)?,
                ("--groups", "none") => options.groups.clear(),
                ("--groups", _) => options.groups = value.split(',').map(kind).collect::<Result<_, _>>()?,
                ("--lasting", _) => options.lasting = seconds(name, value)?,
                ("--fail", "c1") => options.failing = 0,
                ("--fail", "c2") => options.failing = 1,
                ("--rate", _) => {
                    options.rate = number(name, value)?.try_into().map_err(|e| format!("{name}: {e}"))?;
                }
                ("--gap", _) => options.gap = Some(number(name, value)?),
                ("--brokers", _) => options.brokers = number(name, value)?,
                ("--ports", _) => {
                    options.ports = number(name, value)?.try_into().map_err(|e| format!("{name}: {e}"))?;
                }
                ("--binary", _) => options.binary = Some(value.into()),
                _ => return Err(format!("unknown option {name} {value}\n{USAGE}")),
            }
        }
        Ok(options)
    }
}

fn kind(name: &str) -> Result<&'static Kind, String> {
    KINDS.iter().find(|kind| kind.name == name).ok_or_else(|| format!("unknown group {name:?}\n{USAGE}"))
}
