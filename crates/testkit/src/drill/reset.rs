//! The drill of offset resets: groups of real client libraries are reset while they consume.
//!
//! A topic is filled once, and then stays as it is. Every group has read it to its end before each reset. So the records that a group
//! gets after a reset must be exactly those from the target to the end.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::options::{clients, number};
use crate::build;
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::kafka::{Cluster, ClusterSpec, Kafka};
use crate::pointsman::{Place, Pointsman, Spec};
use crate::process;

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill reset [options]
  --runs N              resets of each group, default 20; after every second one Pointsman is killed and started again
  --clients a,b         default java, librdkafka, franz, sarama, kafka-python, aiokafka, kafkajs
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

const TOPIC: &str = "reset";
const PARTITIONS: u32 = 6;
const RECORDS: usize = 600;
const LIMIT: Duration = Duration::from_secs(90);
/// Further groups of Java and librdkafka: a name and a setting.
const VARIANTS: [(&str, &str, &str); 2] =
    [("kip-848", "group.protocol", "consumer"), ("static", "group.instance.id", "one")];

/// The options of the drill.
#[derive(Debug)]
pub struct Options {
    runs: usize,
    clients: Vec<ClientKind>,
    binary: Option<PathBuf>,
}

impl Options {
    /// Reads the arguments after `drill reset`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let all = [&ClientKind::ALL[..], &[ClientKind::Sarama, ClientKind::Kafkajs]].concat();
        let mut options = Self { runs: 20, clients: all, binary: None };
        for pair in args.chunks(2) {
            match (pair[0].as_str(), pair.get(1)) {
                (name @ "--runs", Some(value)) => options.runs = number(name, value)?,
                ("--clients", Some(value)) => options.clients = clients(value)?,
                ("--binary", Some(value)) => options.binary = Some(build::given(value)),
                (name, _) => return Err(format!("{name} is unknown or has no value\n{USAGE}")),
            }
        }
        Ok(options)
    }
}

/// A group with one member, which has the group's name as its client id.
struct Group {
    member: Driver,
    exact: usize,
    faults: Vec<String>,
}

/// The offsets of each partition, in the order in which they were written or read.
type Offsets = BTreeMap<u32, Vec<u64>>;

/// Runs the drill and prints a table. An error lists the resets that were not exact.
pub fn run(options: &Options) -> Result<(), String> {
    let place = Place::free(&options.binary.clone().map_or_else(build::pointsman, Ok)?, 1)?;
    let cluster = Cluster::start(&Kafka::install()?, ClusterSpec::new("reset", 1))?;
    cluster.create_topic(TOPIC, PARTITIONS as usize, 1, &[])?;
    cluster.wait_in_sync(TOPIC, LIMIT)?;
    let chain = [("only", cluster.bootstrap())];
    let start = || Pointsman::start(&place, &Spec::new(&chain, LIMIT, "log"));
    let mut pointsman = start()?;
    let log = fill(&place)?;
    let mut groups = start_groups(options, &place)?;
    groups.iter().try_for_each(|group| group.member.wait(LIMIT, |events| offsets(events) == log))?;
    for run in 0..options.runs {
        let (to, first) = match run % 5 {
            0 => ("earliest".to_owned(), 0),
            3 => ("-1d".to_owned(), 0),
            _ => (format!("offset {}", run * 37 % 90), run * 37 % 90),
        };
        let expected: Offsets =
            log.iter().map(|(partition, all)| (*partition, all[first..].to_vec())).collect();
        let seen: Vec<usize> = groups.iter().map(|group| group.member.look(<[Event]>::len)).collect();
        groups.iter().try_for_each(|group| reset(&place, group.member.client(), &to))?;
        if run % 2 == 1 {
            // Before most members have noticed anything.
            drop(pointsman);
            pointsman = start()?;
        }
        thread::scope(|scope| {
            for (group, seen) in groups.iter_mut().zip(seen) {
                let expected = &expected;
                scope.spawn(move || group.judge(run, seen, expected));
            }
        });
    }
    report(options, &groups)
}

impl Group {
    fn judge(&mut self, run: usize, seen: usize, expected: &Offsets) {
        if !self.faults.is_empty() {
            return;
        }
        match self.member.wait(LIMIT, |events| offsets(&events[seen..]) == *expected) {
            Ok(()) => self.exact += 1,
            Err(state) => {
                let brief = |of: &Offsets| of.values().map(|all| (all[0], all.len())).collect::<Vec<_>>();
                let (read, expected) =
                    (self.member.look(|events| brief(&offsets(&events[seen..]))), brief(expected));
                self.faults.push(format!(
                    "reset {run}: first offsets and counts {read:?}, expected {expected:?}: {state}"
                ));
            }
        }
    }
}

fn offsets(events: &[Event]) -> Offsets {
    let mut offsets = Offsets::new();
    for event in events {
        if let Event::Ack { p, o, .. } | Event::Rec { p, o, .. } = event {
            offsets.entry(*p).or_default().push(*o);
        }
    }
    offsets
}

fn fill(place: &Place) -> Result<Offsets, String> {
    let spec =
        DriverSpec { rate: 500, ..DriverSpec::new(Mode::Produce, "producer", &place.bootstrap(), TOPIC) };
    let producer = Driver::start(&install(ClientKind::Java)?, &spec)?;
    producer.wait(LIMIT, |events| offsets(events).values().map(Vec::len).sum::<usize>() >= RECORDS)?;
    Ok(offsets(&producer.finish(LIMIT)))
}

fn start_groups(options: &Options, place: &Place) -> Result<Vec<Group>, String> {
    let mut groups = Vec::new();
    for kind in &options.clients {
        let variants = VARIANTS.iter().filter(|_| matches!(kind, ClientKind::Java | ClientKind::Librdkafka));
        for variant in [None].into_iter().chain(variants.map(Some)) {
            let name = variant.map_or(kind.name().to_owned(), |(name, ..)| format!("{}-{name}", kind.name()));
            let mut spec = DriverSpec::new(Mode::Consume, &name, &place.bootstrap(), TOPIC);
            spec.settings.extend(variant.map(|(_, key, value)| ((*key).to_owned(), (*value).to_owned())));
            spec.group = name;
            groups.push(Group {
                member: Driver::start(&install(*kind)?, &spec)?,
                exact: 0,
                faults: Vec::new(),
            });
        }
    }
    Ok(groups)
}

fn reset(place: &Place, group: &str, to: &str) -> Result<(), String> {
    let mut command = Command::new(&place.binary);
    command.args(["reset-offsets", group, "--topic", TOPIC, "--to", to, "--json"]);
    command.args(["--admin", &format!("127.0.0.1:{}", place.admin_port)]);
    let report = process::run("reset-offsets", &mut command)?;
    let is_committed =
        serde_json::from_str::<Value>(&report).is_ok_and(|report| report["outcome"] == "committed");
    if is_committed { Ok(()) } else { Err(format!("{group}: {report}")) }
}

fn report(options: &Options, groups: &[Group]) -> Result<(), String> {
    println!(
        "| group | resets | exact | application errors | first error |\n| --- | --- | --- | --- | --- |"
    );
    for Group { member, exact, .. } in groups {
        let message =
            |event: &Event| if let Event::Err { msg, .. } = event { Some(msg.clone()) } else { None };
        let errors: Vec<String> = member.look(|events| events.iter().filter_map(message).collect());
        let first = errors.first().map_or("", String::as_str);
        println!("| {} | {} | {exact} | {} | {first} |", member.client(), options.runs, errors.len());
    }
    let faults: Vec<&str> = groups.iter().flat_map(|group| &group.faults).map(String::as_str).collect();
    if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
}
