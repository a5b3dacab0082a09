//! The part `partitions`: the latency of librdkafka's idempotent producer with small batches on many partitions.
//!
//! The producer's first note says that it has started. Each further note has the number of a second and the latencies of the records
//! that were due in it, from then on. It comes when all of them are acknowledged.

use std::ops::Range;
use std::time::Instant;

use super::idle;
use super::measure::{column, in_turns, millis, ratio, start_protected};
use super::options::Options;
use crate::clients::{Driver, DriverSpec, Event, Mode, latency_producer};
use crate::drill::replication::Report;
use crate::drill::replication::stage::{REPLICATED, Stage};
use crate::kafka::Release;

const PARTITIONS: usize = 600;
/// Records per second: 10 MB/s.
const RATE: u32 = 10_000;
const PHASES: [&str; 3] = ["start", "switch", "switch back"];
/// Each with the goal for the ratio of synchronous to asynchronous.
const LINES: [(&str, Option<f64>); 2] = [("p50", None), ("worst latency", Some(2.0))];

/// The values of [`LINES`] in milliseconds.
type Latencies = [f64; 2];

struct Round {
    direct: Latencies,
    /// For each of [`PHASES`].
    asynchronous: [Latencies; 3],
    synchronous: [Latencies; 3],
}

struct Producer {
    driver: Driver,
    start: Instant,
}

pub(super) fn run(options: &Options, report: &mut Report) {
    report.add(Stage::start(&options.deployment, Release::Current, idle::configure), |stage, figures| {
        // Each run has a new topic, so that its start includes the first write to each partition.
        let (seconds, mut runs) = (u64::from(options.seconds), 0);
        let mut topic = || {
            runs += 1;
            format!("spread-{runs}")
        };
        eprintln!("partitions: warm-up");
        (0..2).try_for_each(|cluster| direct(stage, cluster, &topic(), seconds).map(drop))?;
        let subjects = in_turns(stage, options, |stage| {
            Ok(Round {
                direct: direct(stage, 0, &topic(), seconds)?,
                asynchronous: proxied(stage, false, &topic(), seconds)?,
                synchronous: proxied(stage, true, &topic(), seconds)?,
            })
        })?;
        for subject in subjects {
            for (at, (what, most)) in LINES.into_iter().enumerate() {
                let line = |phase, mode| {
                    subject.line(&format!("{PARTITIONS} partitions, {phase}, {mode}: {what}, ms"))
                };
                let without = |phase: usize| column(&subject.rounds, |round| round.asynchronous[phase][at]);
                let direct = column(&subject.rounds, |round| round.direct[at]);
                figures.push(ratio(&line(PHASES[0], "asynchronous"), None, &without(0), ("direct", &direct)));
                figures.extend(PHASES.into_iter().enumerate().map(|(phase, name)| {
                    let with = column(&subject.rounds, |round| round.synchronous[phase][at]);
                    let line = line(name, "synchronous");
                    ratio(&line, subject.goal(most), &with, ("asynchronous", &without(phase)))
                }));
            }
        }
        Ok(())
    });
}

fn direct(stage: &Stage, cluster: usize, topic: &str, seconds: u64) -> Result<Latencies, String> {
    let bootstrap = stage.clusters[cluster].bootstrap();
    stage.create_topic(cluster, topic, PARTITIONS, &[])?;
    let producer = Producer::start(stage, &bootstrap, topic)?;
    let latencies = producer.latencies(stage, 0..seconds)?;
    eprintln!("partitions, direct: p50 and worst in ms {latencies:.0?}");
    producer.driver.finish(stage.patience);
    stage.kafka.admin()?.delete_topic(&bootstrap, topic).map(|()| latencies)
}

fn proxied(
    stage: &mut Stage,
    is_synchronous: bool,
    topic: &str,
    seconds: u64,
) -> Result<[Latencies; 3], String> {
    stage.create_topic(0, topic, PARTITIONS, &[])?;
    if is_synchronous { start_protected(stage, &[]) } else { stage.start_pointsman(REPLICATED) }?;
    stage.wait_copied(&[topic])?;
    let producer = Producer::start(stage, &stage.bootstrap(), topic)?;
    let switch = |cluster| {
        if is_synchronous {
            stage.wait_protected(true)?;
        }
        producer.wait_caught_up(stage)?;
        // The switch also holds records that were sent just before it.
        let (first, begun) = (producer.second().saturating_sub(1), Instant::now());
        stage.switch(cluster)?;
        eprintln!("partitions: the switch took {:.1?}", begun.elapsed());
        producer.latencies(stage, first..producer.second() + seconds)
    };
    let phases = [producer.latencies(stage, 0..seconds)?, switch(1)?, switch(0)?];
    let mode = if is_synchronous { "synchronous" } else { "asynchronous" };
    eprintln!("partitions, {mode}: p50 and worst in ms of {PHASES:?} {phases:.0?}");
    producer.driver.finish(stage.patience);
    delete(stage, topic)?;
    stage.stop_pointsman().map(|()| phases)
}

/// Deletes a topic and its copy.
fn delete(stage: &Stage, topic: &str) -> Result<(), String> {
    let admin = stage.kafka.admin()?;
    admin.delete_topic(&stage.bootstrap(), topic)?;
    stage.poll(|| {
        let is_left = admin.list_topics(&stage.clusters[1].bootstrap())?.iter().any(|name| name == topic);
        if is_left { Err(format!("the standby still has {topic}")) } else { Ok(()) }
    })
}

impl Producer {
    fn start(stage: &Stage, bootstrap: &str, topic: &str) -> Result<Self, String> {
        let spec = DriverSpec { rate: RATE, ..DriverSpec::new(Mode::Produce, "latency", bootstrap, topic) };
        let driver = Driver::start(&latency_producer()?, &spec)?;
        driver.wait(stage.patience, |events| !events.is_empty())?;
        Ok(Self { driver, start: Instant::now() })
    }

    fn second(&self) -> u64 {
        self.start.elapsed().as_secs()
    }

    /// Waits until no earlier phase has a backlog.
    fn wait_caught_up(&self, stage: &Stage) -> Result<(), String> {
        stage.poll(|| {
            let second = self.second();
            self.latencies(stage, second..second + 1)?;
            let behind = self.second().saturating_sub(second + 1);
            if behind == 0 { Ok(()) } else { Err(format!("the producer is {behind} s behind")) }
        })
    }

    /// Waits until all records of these seconds are acknowledged.
    fn latencies(&self, stage: &Stage, seconds: Range<u64>) -> Result<Latencies, String> {
        let mut micros = Vec::new();
        for second in seconds {
            let prefix = format!("[{second},");
            let note = stage.poll(|| {
                let found = self.driver.look(|events| {
                    events.iter().find_map(|event| match event {
                        Event::Note { msg, .. } if msg.starts_with(&prefix) => Some(Ok(msg.clone())),
                        Event::Err { msg, .. } => Some(Err(format!("librdkafka has failed: {msg}"))),
                        _ => None,
                    })
                });
                found.ok_or_else(|| {
                    format!("second {second} is not acknowledged: {}", self.driver.log_tail(3))
                })
            })??;
            let (_, own): (u64, Vec<u64>) =
                serde_json::from_str(&note).map_err(|e| format!("the note of second {second}: {e}"))?;
            micros.extend(own);
        }
        micros.sort_unstable();
        Ok([500, 1000].map(|per_mille| millis(&micros, per_mille)))
    }
}
