//! The check `restore`: Streams and Connect work exactly once, and stop. New processes with empty disks continue on the standby.

use std::time::Instant;

use serde_json::json;

use super::jobs::Writing;
use super::stage::Stage;
use crate::clients::connect::{Worker, create_internal_topics};
use crate::clients::{Driver, DriverSpec, Event, Mode};
use crate::drill::one_log::streams;
use crate::drill::outputs;
use crate::drill::traffic::table::Figure;
use crate::drill::trial::Trial;

const APPLICATION: &str = "tally";
pub(super) const INPUT: &str = "tally-in";
pub(super) const OUTPUT: &str = "tally-out";
const CHANGELOG: &str = "tally-counts-changelog";
/// The workers' group.
const CONNECT: &str = "connect";
const NUMBERS: &str = "numbers";
/// The records that the connector has to add in each run.
const FURTHER_NUMBERS: usize = 20;

/// What the applications have done when they stop.
#[derive(Default)]
pub(super) struct Stopped {
    inputs: Vec<String>,
    numbers: Vec<String>,
    /// Of Streams.
    events: Vec<Event>,
}

impl Stopped {
    /// Runs both on the primary, and waits for the copy. Streams creates its internal topics through Pointsman.
    pub(super) fn after_work(stage: &Stage) -> Result<Self, String> {
        eprintln!("restore: Streams and Connect build their state");
        [INPUT, OUTPUT, NUMBERS].into_iter().try_for_each(|topic| stage.create_topic(0, topic, 2, &[]))?;
        create_internal_topics(&stage.clusters[0], CONNECT)?;
        let (stopped, since) = (Self::default().resume(stage)?, Instant::now());
        stage.wait_copied(&[CHANGELOG, OUTPUT, NUMBERS])?;
        stage.wait_commits(since).map(|()| stopped)
    }

    pub(super) fn restore(
        &self,
        stage: &Stage,
        trial: &Trial,
        figures: &mut Vec<Figure>,
    ) -> Result<(), String> {
        eprintln!("restore: Streams and Connect start with empty disks");
        let (Self { inputs, numbers, events }, mut streams) = (self.resume(stage)?, trial.clone());
        streams.add_input(&inputs);
        figures.extend(
            outputs::of_tally(streams, &values(stage, OUTPUT)?, &events).figures("restore", "Streams"),
        );
        figures.extend(outputs::of_counter(trial.clone(), &numbers).figures("restore", "Connect"));
        Ok(())
    }

    /// Only the first run adds the connector. A later worker has to find it in its topics.
    fn resume(&self, stage: &Stage) -> Result<Self, String> {
        let (bootstrap, mut inputs) = (stage.bootstrap(), self.inputs.clone());
        let mut worker = Worker::start(&stage.kafka, &bootstrap, &stage.dir, CONNECT, true)?;
        let tally = start_tally(&bootstrap)?;
        inputs.extend(
            stage
                .jobs
                .write(&bootstrap, INPUT, Writing::plain(3))?
                .into_iter()
                .filter_map(|record| record.value),
        );
        if self.numbers.is_empty() {
            worker.add(
                "counter",
                &json!({ "connector.class": "Counter", "tasks.max": "1", "topic": NUMBERS }),
            )?;
        }
        stage.poll(|| {
            worker.check_task("counter")?;
            let (found, least) = (values(stage, NUMBERS)?.len(), self.numbers.len() + FURTHER_NUMBERS);
            (found >= least)
                .then_some(())
                .ok_or_else(|| format!("Connect has written {found} records, expected {least}"))
        })?;
        worker.stop()?;
        stage
            .poll(|| outputs::check_processed(&inputs, &values(stage, OUTPUT)?))
            .map_err(|why| format!("Streams: {why}\n{}", tally.log_tail(10)))?;
        let events = [self.events.clone(), tally.finish(stage.patience)].concat();
        Ok(Self { inputs, numbers: values(stage, NUMBERS)?, events })
    }
}

/// Each process has a new state directory.
pub(super) fn start_tally(bootstrap: &str) -> Result<Driver, String> {
    let settings = [("processing.guarantee".to_owned(), "exactly_once_v2".to_owned())].into();
    let spec = DriverSpec::new(Mode::Consume, APPLICATION, bootstrap, INPUT);
    Driver::start(&streams::install()?, &DriverSpec { group: APPLICATION.to_owned(), settings, ..spec })
}

pub(super) fn values(stage: &Stage, topic: &str) -> Result<Vec<String>, String> {
    let records = stage.jobs.read(&stage.bootstrap(), topic)?.into_iter();
    records
        .map(|record| {
            record.value.ok_or_else(|| format!("{topic} has a tombstone at offset {}", record.offset))
        })
        .collect()
}
