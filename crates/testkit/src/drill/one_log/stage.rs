//! What the parts share: the two clusters, the way to start Pointsman and the producer, and what an application must do.

use std::time::Duration;

use super::Options;
use crate::clients::{Driver, DriverSpec, Event, Mode, Program};
use crate::drill::bench::Bench;
use crate::drill::traffic::table::Figure;
use crate::drill::trial::{Trial, consumed, errors};
use crate::kafka::Cluster;
use crate::pointsman::{Pointsman, Spec};
use crate::process::wait_for;

/// The topic that all applications read.
pub(super) const INPUT: &str = "events";
pub(super) const PARTITIONS: u32 = 3;
/// Records per second of the producer.
pub(super) const RATE: u32 = 50;
/// Longest wait for a step that is not under test.
pub(super) const LIMIT: Duration = Duration::from_secs(120);
/// How long a cluster must be back before consumers read it again.
const HOLD: Duration = Duration::from_secs(5);

pub(super) struct Stage {
    pub(super) options: Options,
    pub(super) bench: Bench,
}

/// An application that reads [`INPUT`] during the moves. Dropping it ends it.
pub(super) trait Application {
    /// Tells it from others of its part; empty if there are none.
    fn name(&self) -> &'static str {
        ""
    }

    /// How many records it has handled. An error says why it will not continue.
    fn progress(&self) -> Result<usize, String>;

    /// Freezes it or lets it continue, if it is to have unread records on a cluster that fails.
    fn set_frozen(&mut self, _is_frozen: bool) {}

    /// Whether it has consumed this value. Only applications that go through the failover are asked.
    fn has_consumed(&self, _value: &str) -> bool {
        false
    }

    /// Lets it catch up, ends it and judges it. `trial` has the moves and the producers.
    fn finish(self: Box<Self>, stage: &Stage, trial: Trial) -> Result<Vec<Figure>, String>;
}

/// How many records a driver has consumed, or its first error.
pub(super) fn progress(events: &[Event]) -> Result<usize, String> {
    errors(events).into_iter().next().map_or(Ok(consumed(events).len()), Err)
}

impl Stage {
    pub(super) fn start(options: &Options) -> Result<Self, String> {
        let base = crate::drill::Options {
            clients: Vec::new(),
            binary: options.binary.clone(),
            ..Default::default()
        };
        Ok(Self { options: options.clone(), bench: Bench::start(&base, "one-log-", [1, 1])? })
    }

    pub(super) fn clusters(&self) -> [&Cluster; 2] {
        [&self.bench.primary, &self.bench.secondary]
    }

    /// `patient`: probes wait so long that a busy machine causes no failover.
    pub(super) fn pointsman(&self, log: &str, patient: bool) -> Result<Pointsman, String> {
        let chain = self.clusters().map(|cluster| (cluster.name(), cluster.bootstrap()));
        let spec = Spec { patient, positions: Some("one_log"), ..Spec::new(&chain, HOLD, log) };
        let pointsman = Pointsman::start(&self.bench.place, &spec)?;
        wait_for(LIMIT, || self.bench.place.run_switch(self.bench.secondary.name(), &["--dry-run"]))?;
        Ok(pointsman)
    }

    /// The even moves go to the secondary, the odd ones back.
    pub(super) fn switch(&self, number: usize) -> Result<(), String> {
        let to = self.clusters()[(number + 1) % 2].name();
        eprintln!("move {number} to the {to}");
        self.bench.place.switch(to).map_err(|why| format!("move {number} to the {to}: {why}"))
    }

    /// On both clusters.
    pub(super) fn create_topic(
        &self,
        name: &str,
        partitions: u32,
        configs: &[(&str, &str)],
    ) -> Result<(), String> {
        self.clusters().into_iter().try_for_each(|cluster| {
            // A broker that was paused is fenced for a moment.
            wait_for(LIMIT, || cluster.create_topic(name, partitions as usize, 1, configs))?;
            cluster.wait_in_sync(name, LIMIT)
        })
    }

    /// A consumer of [`INPUT`], in the group of its name.
    pub(super) fn spec(&self, client: &str) -> DriverSpec {
        let spec = DriverSpec::new(Mode::Consume, client, &self.bench.place.bootstrap(), INPUT);
        DriverSpec { partitions: PARTITIONS, rate: RATE, group: client.to_owned(), flush_ms: 60_000, ..spec }
    }

    pub(super) fn java(&self, spec: &DriverSpec) -> Result<Driver, String> {
        Driver::start(&Program::Java(self.bench.kafka.clone()), spec)
    }

    /// Returns when it has written some records.
    pub(super) fn producer(&self, client: &str, topic: &str) -> Result<Driver, String> {
        let producer =
            self.java(&DriverSpec { mode: Mode::Produce, topic: topic.to_owned(), ..self.spec(client) })?;
        self.wait_written(&producer).map(|()| producer)
    }

    /// Waits for as many more acknowledgements as two seconds bring.
    pub(super) fn wait_written(&self, producer: &Driver) -> Result<(), String> {
        let count =
            |events: &[Event]| events.iter().filter(|event| matches!(event, Event::Ack { .. })).count();
        let wanted = producer.look(count) + 2 * RATE as usize;
        producer.wait(self.options.observe, |events| count(events) >= wanted)
    }

    /// The committed values of a topic, read directly from both clusters.
    pub(super) fn committed(&self, topic: &str) -> Result<Vec<String>, String> {
        let mut values = Vec::new();
        for cluster in self.clusters() {
            let records = self.bench.kafka.admin()?.read_committed(&cluster.bootstrap(), topic)?;
            values.extend(records.into_iter().map(|record| record.value));
        }
        Ok(values)
    }
}
