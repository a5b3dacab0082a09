//! The drill of an upgrade: a cluster of Kafka 3.9 is evacuated to one of the newest release, under load.
//!
//! Each client library has a topic with an idempotent producer. A group of the next library reads it. Judged by the logs of both clusters.

use std::collections::HashSet;
use std::process::Command;
use std::time::Duration;

use super::bench::{Bench, now_ns};
use super::clients::partitions_since;
use super::options::{clients, number};
use super::pingpong::{idempotent, migrate};
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode};
use crate::history::{Ack, ClientHistory, missing, of_events, out_of_order, silences};
use crate::kafka::Release;
use crate::log::ClusterLog;
use crate::{build, process};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill evacuate [options]
  --clients a,b         each has a topic of 6 partitions; default java, librdkafka, franz, kafka-python, aiokafka
  --rate N              records per second and producer, default 200
  --brokers N           of each cluster, default 3
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

const PARTITIONS: usize = 6;
const LIMIT: Duration = Duration::from_secs(180);
const CATCH_UP: Duration = Duration::from_secs(30);
/// The load lasts for so many seconds before the evacuation and after it. Groups commit every 5 s.
const LOAD_S: usize = 6;
/// What must be 0 for each topic.
const FAULTS: [&str; 6] =
    ["lost", "duplicated", "skipped", "read again", "out of order", "application errors"];

/// The options of the drill.
#[derive(Debug)]
pub struct Options {
    base: super::Options,
    rate: usize,
    brokers: usize,
}

/// A topic with its clients.
struct Load {
    topic: String,
    producer: Driver,
    consumer: Driver,
}

impl Options {
    /// Reads the arguments after `drill evacuate`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let base = super::Options { primary_release: Release::V39, ..Default::default() };
        let mut options = Self { base, rate: 200, brokers: 3 };
        for pair in args.chunks(2) {
            match (pair[0].as_str(), pair.get(1)) {
                ("--clients", Some(value)) => options.base.clients = clients(value)?,
                (name @ "--rate", Some(value)) => options.rate = number(name, value)?,
                (name @ "--brokers", Some(value)) => options.brokers = number(name, value)?,
                ("--binary", Some(value)) => options.base.binary = Some(build::given(value)),
                (name, _) => return Err(format!("{name} is unknown or has no value\n{USAGE}")),
            }
        }
        Ok(options)
    }
}

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let bench = Bench::start(&options.base, "evacuate-", [options.brokers; 2])?;
    let kinds: Vec<ClientKind> = bench.programs.keys().copied().collect();
    for kind in &kinds {
        bench.primary.create_topic(&topic_of(*kind), PARTITIONS, options.brokers.min(3), &[])?;
        bench.primary.wait_in_sync(&topic_of(*kind), LIMIT)?;
    }
    let _pointsman = migrate::start_with(&bench, "evacuated-*")?;
    let pairs = kinds.iter().zip(kinds.iter().cycle().skip(1));
    let loads = pairs.map(|(writes, reads)| Load::start(&bench, [*writes, *reads], options.rate));
    let mut loads = loads.collect::<Result<Vec<Load>, String>>()?;
    for load in &loads {
        load.consumer.wait(LIMIT, |events| partitions_since(events, 0).len() == PARTITIONS)?;
    }
    let steady = now_ns();
    loads.iter().try_for_each(|load| load.wait_acks(steady, LOAD_S * options.rate))?;
    let begun = now_ns();
    let mut command = Command::new(&bench.place.binary);
    command.args(["evacuate", "primary", "--to", "secondary", "--create", "--admin"]);
    command.arg(format!("127.0.0.1:{}", bench.place.admin_port));
    let output = process::run("pointsman evacuate", &mut command)?;
    let ended = now_ns();
    loads.iter().try_for_each(|load| load.wait_acks(ended, LOAD_S * options.rate))?;
    loads.iter_mut().for_each(|load| load.producer.stop());
    let (old, new) = (options.base.primary_release.version(), Release::Current.version());
    println!("{output}\nKafka {old} to {new} in {} ms\n", ended.saturating_sub(begun) / 1_000_000);
    println!("| producer | consumer | on {old} | on {new} | {} | producer silent, ms |", FAULTS.join(" | "));
    println!("|{}", " --- |".repeat(FAULTS.len() + 5));
    let mut broken = Vec::new();
    for load in loads {
        broken.extend(load.judge(&bench, begun)?);
    }
    if broken.is_empty() { Ok(()) } else { Err(broken.join("; ")) }
}

fn topic_of(producer: ClientKind) -> String {
    format!("evacuated-{}", producer.name())
}

impl Load {
    fn start(bench: &Bench, [writes, reads]: [ClientKind; 2], rate: usize) -> Result<Self, String> {
        let (topic, bootstrap) = (topic_of(writes), bench.place.bootstrap());
        let producing = DriverSpec {
            rate: u32::try_from(rate).map_err(|_| format!("--rate: {rate} is too much"))?,
            settings: idempotent(writes),
            flush_ms: 15_000,
            ..DriverSpec::new(Mode::Produce, writes.name(), &bootstrap, &topic)
        };
        let consuming = DriverSpec::new(Mode::Consume, reads.name(), &bootstrap, &topic);
        let producer = Driver::start(&bench.programs[&writes], &producing)?;
        Ok(Self { topic, producer, consumer: Driver::start(&bench.programs[&reads], &consuming)? })
    }

    fn wait_acks(&self, since: u64, count: usize) -> Result<(), String> {
        let is_new = |event: &&Event| matches!(event, Event::Ack { t, .. } if *t >= since);
        self.producer.wait(LIMIT, |events| events.iter().filter(is_new).count() >= count)
    }

    /// Ends the clients, prints the topic's row, and returns the broken promises. `begun`: when the evacuation began.
    fn judge(self, bench: &Bench, begun: u64) -> Result<Vec<String>, String> {
        let Self { topic, producer, consumer } = self;
        let (writes, reads) = (producer.client().to_owned(), consumer.client().to_owned());
        let written = of_events(&writes, &producer.finish(LIMIT), &[]);
        // A consumer that does not catch up is a result, which the row shows.
        let _ = consumer.wait(CATCH_UP, |events| {
            events.iter().filter(|event| matches!(event, Event::Rec { .. })).count() >= written.acks.len()
        });
        let read = of_events(&reads, &[], &consumer.finish(LIMIT));
        let old = ClusterLog::read(&bench.kafka, &bench.primary, &topic)?;
        let new = ClusterLog::read(&bench.kafka, &bench.secondary, &topic)?;
        let counts = faults(&written, &read, [&old, &new]);
        let (cells, silence) =
            (counts.map(|count| count.to_string()).join(" | "), silences(&written, &[begun])[0]);
        println!("| {writes} | {reads} | {} | {} | {cells} | {silence} |", old.len(), new.len());
        let found = counts.into_iter().zip(FAULTS).filter(|(count, _)| *count > 0);
        let mut broken: Vec<String> = found.map(|(count, what)| format!("{topic}: {count} {what}")).collect();
        broken.extend(
            written
                .errors
                .iter()
                .chain(&read.errors)
                .take(1)
                .map(|error| format!("the first: {}", error.message)),
        );
        broken.extend(new.is_empty().then(|| format!("{topic} has not moved")));
        Ok(broken)
    }
}

/// The count of each of [`FAULTS`].
fn faults(written: &ClientHistory, read: &ClientHistory, [old, new]: [&ClusterLog; 2]) -> [usize; 6] {
    let copies = |ack: &Ack| old.copies(&ack.value) + new.copies(&ack.value);
    let distinct: HashSet<&str> = read.consumed.iter().map(|record| record.value.as_str()).collect();
    [
        written.acks.iter().filter(|ack| copies(ack) == 0).count(),
        written.acks.iter().filter(|ack| copies(ack) > 1).count(),
        missing(read, std::slice::from_ref(written), 0),
        read.consumed.len() - distinct.len(),
        out_of_order(read),
        written.errors.len() + read.errors.len(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::log_of;

    #[test]
    fn each_fault_is_counted_in_its_column() {
        let count = |new: &[&str], read: &[&str]| {
            let acks = [0, 1].map(|seq| Event::Ack { t: 0, p: 0, o: seq, seq, sent: None });
            let record = |value: &&str| Event::Rec { t: 0, p: 0, o: 0, v: (*value).to_owned() };
            let read = of_events("c", &[], &read.iter().map(record).collect::<Vec<_>>());
            faults(&of_events("p", &acks, &[]), &read, [&log_of(&["p-0"]), &log_of(new)])
        };
        assert_eq!(count(&["p-1"], &["p-0", "p-1"]), [0; 6]);
        assert_eq!(count(&[], &["p-0"]), [1, 0, 1, 0, 0, 0]);
        assert_eq!(count(&["p-0", "p-1"], &["p-1", "p-0", "p-0"]), [0, 1, 0, 1, 1, 0]);
    }
}
