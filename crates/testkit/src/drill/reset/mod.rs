//! The drill of offset resets: groups of real client libraries are reset while they consume, all at the same time.
//!
//! Before each reset every group has read and committed the whole topic. For a reset forwards the members are frozen while the topic grows,
//! like consumers that are stuck. They continue after the reset, with their old positions and commits.

mod assigned;
mod group;
mod judge;
mod target;

use std::path::PathBuf;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use super::options::{clients, number};
use crate::build;
use crate::clients::ClientKind;
use crate::kafka::{Cluster, ClusterSpec, Kafka};
use crate::pointsman::{Place, Pointsman, Spec};
use crate::rng::Rng;
use group::{COMMIT_MS, Group, HEARTBEAT_MS};
use target::{Direction, Reset, Topic};

/// How to call it.
pub const USAGE: &str = "\
cargo xtask drill reset [options]
  --runs N              resets of each group forwards, backwards and by time, default 20 of each. During every second one Pointsman
                        is killed at a random moment, and commands that fail are repeated with their ids
  --seed N              of the targets and of these moments, default 1
  --clients a,b         default java, librdkafka, franz, sarama, kafka-python, aiokafka, kafkajs
  --assign              reset consumers without a group by their client ids instead, without kills. Clients: java, librdkafka,
                        franz, kafka-python
  --binary FILE         the pointsman to test, default: cargo build --profile dist";

/// The options of the drill.
#[derive(Debug)]
pub struct Options {
    runs: usize,
    seed: u64,
    clients: Vec<ClientKind>,
    binary: Option<PathBuf>,
    assigns: bool,
}

struct Stage<'a> {
    topic: Topic<'a>,
    pointsman: Pointsman,
    groups: Vec<Group>,
    rng: Rng,
    /// How long the commands of all groups took in the last run without a kill.
    duration: Duration,
}

impl Options {
    /// Reads the arguments after `drill reset`.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let all = [&ClientKind::ALL[..], &[ClientKind::Sarama, ClientKind::Kafkajs]].concat();
        let assigns = args.iter().any(|arg| arg == "--assign");
        let all = if assigns { assigned::CLIENTS.to_vec() } else { all };
        let mut options = Self { runs: 20, seed: 1, clients: all, binary: None, assigns };
        let pairs: Vec<String> = args.iter().filter(|arg| *arg != "--assign").cloned().collect();
        for pair in pairs.chunks(2) {
            match (pair[0].as_str(), pair.get(1)) {
                (name @ "--runs", Some(value)) => options.runs = number(name, value)?,
                (name @ "--seed", Some(value)) => options.seed = number(name, value)? as u64,
                ("--clients", Some(value)) => options.clients = clients(value)?,
                ("--binary", Some(value)) => options.binary = Some(build::given(value)),
                (name, _) => return Err(format!("{name} is unknown or has no value\n{USAGE}")),
            }
        }
        if let Some(kind) = options.clients.iter().find(|kind| assigns && !assigned::CLIENTS.contains(*kind))
        {
            return Err(format!("--assign does not support {}\n{USAGE}", kind.name()));
        }
        Ok(options)
    }
}

/// Runs the drill and prints a table. An error lists the resets that were not exact.
pub fn run(options: &Options) -> Result<(), String> {
    let place = Place::free(&options.binary.clone().map_or_else(build::pointsman, Ok)?, 1)?;
    let kafka = Kafka::install()?;
    // With KIP-848 the broker chooses the interval.
    let heartbeats = ["group.consumer.min.heartbeat.interval.ms", "group.consumer.heartbeat.interval.ms"];
    let properties = heartbeats.map(|key| (key.to_owned(), HEARTBEAT_MS.to_owned())).to_vec();
    let cluster = Cluster::start(&kafka, ClusterSpec { properties, ..ClusterSpec::new("reset", 1) })?;
    let topic = Topic::create(kafka.admin()?, &cluster)?;
    let chain = [("only", cluster.bootstrap())];
    let spec = Spec { patient: true, ..Spec::new(&chain, Duration::from_secs(90), "log") };
    let pointsman = Pointsman::start(&place, &spec)?;
    if options.assigns {
        return assigned::run(&options.clients, &place, &topic, options.runs, &mut Rng::new(options.seed));
    }
    let groups = group::start_all(&options.clients, &place, &topic)?;
    let mut stage = Stage { topic, pointsman, groups, rng: Rng::new(options.seed), duration: Duration::ZERO };
    for run in 0..options.runs {
        for direction in Direction::ALL {
            stage.play(&place, run, direction)?;
        }
    }
    report(options, &stage.groups)
}

impl Stage<'_> {
    /// Resets every group that has no fault yet.
    fn play(&mut self, place: &Place, run: usize, direction: Direction) -> Result<(), String> {
        let (begun, freezes) = (Instant::now(), direction == Direction::Forwards);
        self.groups.iter_mut().for_each(|group| group.begin(freezes));
        let reset = self.topic.prepare(direction, run, &mut self.rng)?;
        let results = self.command_all(place, &reset)?;
        for (group, result) in self.groups.iter_mut().zip(results) {
            group.complete(place, &self.topic, &reset, result);
        }
        self.groups.iter_mut().for_each(|group| group.judge(&self.topic, &reset));
        eprintln!("{} to {}: {} ms", reset.id, reset.to, begun.elapsed().as_millis());
        Ok(())
    }

    /// The result of the command of each group.
    fn command_all(&mut self, place: &Place, reset: &Reset) -> Result<Vec<Result<(), String>>, String> {
        let begun = Instant::now();
        let delay = self.rng.ms(0, usize::try_from(self.duration.as_millis()).unwrap_or(0));
        let (groups, pointsman) = (&self.groups, &mut self.pointsman);
        let results = scope(|threads| -> Result<Vec<Result<(), String>>, String> {
            let commands: Vec<_> =
                groups.iter().map(|group| threads.spawn(move || group.command(place, reset))).collect();
            if reset.kills {
                sleep(delay.saturating_sub(begun.elapsed()));
                pointsman.crash(place, |_| Ok(()))?;
            }
            commands
                .into_iter()
                .map(|command| command.join().map_err(|_| "a thread has panicked".to_owned()))
                .collect()
        })?;
        if !reset.kills {
            self.duration = begun.elapsed();
        }
        Ok(results)
    }
}

fn report(options: &Options, groups: &[Group]) -> Result<(), String> {
    println!(
        "{} resets of each kind, seed {}; kill -9 during every second one.\n\
         Members send heartbeats every {HEARTBEAT_MS} ms and commit every {COMMIT_MS} ms (kafkajs: after each batch), more often than by default.\n",
        options.runs, options.seed
    );
    println!(
        "| group | exact forwards | backwards | by time | killed in flight | application errors | first error |"
    );
    println!("| --- | --- | --- | --- | --- | --- | --- |");
    for group in groups {
        println!("{}", group.row());
    }
    let faults: Vec<&str> = groups.iter().filter_map(Group::fault).collect();
    if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
}
