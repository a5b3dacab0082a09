//! The options of the drill, and those that it shares with the benchmark.

use std::path::PathBuf;
use std::time::Duration;

use crate::build;
use crate::clients::ClientKind::{self, Aiokafka, Franz, Java, KafkaPython, Kafkajs, Librdkafka, Sarama};
use crate::drill::options::{clients, number, seconds};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill replication [options]
  --checks A,B          default all
                          kills     Pointsman is killed and leaders change during a copy; verify finds only a planted difference
                          loss      the primary is lost for good; all records that the standby had keep their offsets
                          restore   Streams and Connect start with empty disks while the primary is down
                          versions  from Kafka 2.8 to 4.3 and back
  --kills N             default 100
  --clients A,B         the readers of loss, default java,librdkafka,franz,sarama,kafka-python,aiokafka,kafkajs. Java always runs
  --brokers 1|3         in each cluster, default 1. A single broker restarts instead of a leader change
  --fleet               three instances with peer_listen on etcd, behind a load balancer
  --patience SECONDS    how long a step may take, default 120
  --binary PATH         the Pointsman to test, default: build it";

const CHECKS: [(&str, Check); 4] = [
    ("kills", Check::Kills),
    ("loss", Check::Loss),
    ("restore", Check::Restore),
    ("versions", Check::Versions),
];

/// The options of the drill. [`USAGE`] explains them.
#[derive(Debug)]
pub struct Options {
    checks: Vec<Check>,
    pub(super) kills: usize,
    pub(super) libraries: Vec<ClientKind>,
    pub(super) deployment: Deployment,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    Kills,
    Loss,
    Restore,
    Versions,
}

/// The servers under test.
#[derive(Debug)]
pub(crate) struct Deployment {
    pub(crate) brokers: u16,
    pub(crate) is_fleet: bool,
    pub(super) patience: Duration,
    pub(super) binary: Option<PathBuf>,
}

impl Options {
    /// Reads the arguments after `drill replication`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let (mut checks, mut kills) = (CHECKS.map(|(_, check)| check).to_vec(), 100);
        let mut libraries = vec![Java, Librdkafka, Franz, Sarama, KafkaPython, Aiokafka, Kafkajs];
        let deployment = Deployment::parse(args, |name, value| {
            match name {
                "--checks" => checks = choose(name, value?, &CHECKS)?,
                "--kills" => kills = number(name, value?)?,
                "--clients" => libraries = clients(value?)?,
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
            Ok(())
        })?;
        Ok(Self { checks, kills, libraries, deployment })
    }

    pub(super) fn has(&self, check: Check) -> bool {
        self.checks.contains(&check)
    }
}

impl Deployment {
    /// `other` gets each further option with its value.
    pub(crate) fn parse(
        args: &[String],
        mut other: impl FnMut(&str, Result<&str, String>) -> Result<(), String>,
    ) -> Result<Self, String> {
        let mut own = Self { brokers: 1, is_fleet: false, patience: Duration::from_secs(120), binary: None };
        let mut args = args.iter().map(String::as_str);
        while let Some(name) = args.next() {
            let mut value = || args.next().ok_or_else(|| format!("{name} needs a value"));
            match name {
                "--brokers" => own.brokers = choose_one(name, value()?, &[("1", 1), ("3", 3)])?,
                "--fleet" => own.is_fleet = true,
                "--patience" => own.patience = seconds(name, value()?)?,
                "--binary" => own.binary = Some(build::given(value()?)),
                _ => other(name, value())?,
            }
        }
        Ok(own)
    }
}

/// Reads a list of names with commas.
pub(crate) fn choose<T: Copy>(option: &str, list: &str, known: &[(&str, T)]) -> Result<Vec<T>, String> {
    list.split(',').map(|word| choose_one(option, word, known)).collect()
}

pub(crate) fn choose_one<T: Copy>(option: &str, word: &str, known: &[(&str, T)]) -> Result<T, String> {
    known.iter().find(|(name, _)| *name == word).map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        format!("{option}: expected one of {}, got {word:?}", names.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_options_are_refused_with_their_cause() {
        for (args, cause) in [
            ("--checks loss,nap", "expected one of kills"),
            ("--brokers 2", "expected one of 1, 3"),
            ("--kills 0", "positive number"),
            ("--fleet --kills", "needs a value"),
            ("--nap", "unknown option"),
        ] {
            let error = Options::parse(&args.split(' ').map(str::to_owned).collect::<Vec<_>>()).unwrap_err();
            assert!(error.contains(cause), "{args}: {error}");
        }
    }
}
