//! The options after `bench --replication`.

use std::fmt;
use std::num::NonZeroU16;

use crate::drill::replication::options::{Deployment, choose};

pub(super) const USAGE: &str = "\
cargo xtask bench --replication [options]
  --parts A,B           default all but first-copy, late, groups and leader
                          cost      CPU time per GB, memory and the target's CPU time, beside MirrorMaker 2
                          delay     from a producer to a consumer of the copy at 2,000 records/s, beside MirrorMaker 2
                          distance  2,000 batches/s on one partition, over a round trip of 50 ms
                          idle      CPU time for idle partitions; the brokers need up to 2 GiB each, and an open file for each partition
                          failover  a producer's pause, beside one log without replication
                          size      a producer's pause with one log and many idle partitions, beside that with 20
                          size-copy the same with replication
                          synchronous  acknowledgements, throughput, other topics and a failover, with round trips of 0, 2 and 50 ms
                          streams   records/s of Streams with exactly_once_v2 and synchronous, at 2 and 50 ms
                          produce   CPU time per GB of a producer through Pointsman: not copied, asynchronous and synchronous
                          partitions  latency of librdkafka at 10 MB/s on 600 partitions, at the start and around two planned switches
                          first-copy  time, CPU time and memory of a first copy, beside a tenth of its size; needs 2.3 times its size in target/drill
                          late      the same for late records; the brokers need 3.4 times their size in memory
                          groups    the same for groups that commit every 5 s
                          leader    with --fleet: what the leader and the followers copy of topics with and without transactions
  --beside PATH         another Pointsman for streams, produce and partitions, without goals; repeatable
  --rounds N            of cost, delay, failover, size, produce, partitions and leader, default 3
  --megabytes N         of records in a round of cost, produce and leader, default 250
  --seconds N           of a measurement of delay, distance, idle, partitions and groups, default 10
  --partitions N        of idle and size, default 20000
  --first-copy-megabytes N  default 20000
  --late-megabytes N    default 2000
  --groups N            default 5000
  --brokers 1|3         in each cluster, default 1
  --fleet               three instances with peer_listen on etcd; their costs are added up
  --patience SECONDS    how long a step may take, default 120
  --binary PATH         the Pointsman to measure, default: build it";

const PARTS: [(&str, Part); 15] = [
    ("cost", Part::Cost),
    ("delay", Part::Delay),
    ("distance", Part::Distance),
    ("idle", Part::Idle),
    ("failover", Part::Failover),
    ("size", Part::Size),
    ("size-copy", Part::SizeCopy),
    ("synchronous", Part::Synchronous),
    ("streams", Part::Streams),
    ("produce", Part::Produce),
    ("partitions", Part::Partitions),
    ("first-copy", Part::FirstCopy),
    ("late", Part::Late),
    ("groups", Part::Groups),
    ("leader", Part::Leader),
];
/// They take long, or need much space.
const ON_REQUEST: [Part; 4] = [Part::FirstCopy, Part::Late, Part::Groups, Part::Leader];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Cost,
    Delay,
    Distance,
    Idle,
    Failover,
    Size,
    SizeCopy,
    Synchronous,
    Streams,
    Produce,
    Partitions,
    FirstCopy,
    Late,
    Groups,
    Leader,
}

pub(super) struct Options {
    parts: Vec<Part>,
    pub(super) rounds: u16,
    pub(super) megabytes: u16,
    pub(super) seconds: u16,
    pub(super) partitions: u16,
    pub(super) first_copy_megabytes: u16,
    pub(super) late_megabytes: u16,
    pub(super) groups: u16,
    pub(super) beside: Vec<std::path::PathBuf>,
    pub(super) deployment: Deployment,
}

impl Options {
    pub(super) fn parse(args: &[String]) -> Result<Self, String> {
        let mut parts = PARTS.map(|(_, part)| part).to_vec();
        parts.retain(|part| !ON_REQUEST.contains(part));
        let (mut rounds, mut megabytes, mut seconds, mut partitions) = (3, 250, 10, 20_000);
        let (mut first_copy_megabytes, mut late_megabytes, mut groups) = (20_000, 2000, 5000);
        let mut beside = Vec::new();
        let deployment = Deployment::parse(args, |name, value| {
            match name {
                "--parts" => parts = choose(name, value?, &PARTS)?,
                "--beside" => beside.push(value?.into()),
                "--rounds" => rounds = number(name, value?)?,
                "--megabytes" => megabytes = number(name, value?)?,
                "--seconds" => seconds = number(name, value?)?,
                "--partitions" => partitions = number(name, value?)?,
                "--first-copy-megabytes" => first_copy_megabytes = number(name, value?)?,
                "--late-megabytes" => late_megabytes = number(name, value?)?,
                "--groups" => groups = number(name, value?)?,
                _ => return Err(format!("unknown option {name}\n{USAGE}")),
            }
            Ok(())
        })?;
        Ok(Self {
            parts,
            rounds,
            megabytes,
            seconds,
            partitions,
            first_copy_megabytes,
            late_megabytes,
            groups,
            beside,
            deployment,
        })
    }

    pub(super) fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }
}

impl fmt::Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rounds, megabytes, seconds, deployment, .. } = self;
        let instances = if deployment.is_fleet { "A fleet" } else { "One instance" };
        write!(
            f,
            "{instances}; brokers per cluster: {}; medians of {rounds} rounds of {megabytes} MB or {seconds} s",
            deployment.brokers
        )
    }
}

fn number(name: &str, value: &str) -> Result<u16, String> {
    value.parse().map(NonZeroU16::get).map_err(|_| format!("{name}: expected 1 to 65535, got {value:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_that_the_documentation_names_exist() {
        let mut found = 0;
        for command in crate::docs::commands().unwrap() {
            if let Some(args) = command.line.strip_prefix("cargo xtask bench --replication") {
                let args: Vec<_> = args.split_whitespace().map(str::to_owned).collect();
                Options::parse(&args).unwrap_or_else(|e| panic!("{}: {e}", command.place));
                found += 1;
            }
        }
        assert!(found > 0);
    }
}
