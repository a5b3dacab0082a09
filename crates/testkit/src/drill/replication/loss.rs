//! The check `loss`: the primary never returns. The standby is frozen just before, so that there is a lag to report.

use std::time::Duration;

use super::jobs::{Record, Writing};
use super::judge::{self, Expected};
use super::stage::Stage;
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::drill::one_log::judge::errors;
use crate::drill::traffic::table::Figure;
use crate::process::wait_for;

const LOG: &str = "log";
const TABLE: &str = "table";
/// A table with tombstones. The drivers print values, so only Java reads it.
const DELETIONS: &str = "deletions";
const TOPICS: [&str; 3] = [LOG, TABLE, DELETIONS];
pub(super) const COMPACTED: &[(&str, &str)] =
    &[("cleanup.policy", "compact"), ("segment.ms", "500"), ("min.cleanable.dirty.ratio", "0.01")];
/// How long the report may take to show the lag. The probes of the frozen standby wait longer.
const REPORT_LIMIT: Duration = Duration::from_secs(8);
const DIFFERENCES: &str = "loss: missing, changed and aborted records, and fillers";

#[derive(Default)]
pub(super) struct History {
    /// For each of [`TOPICS`] the records that must survive.
    written: [Vec<Record>; 3],
    /// What [`LOG`] got while the standby was frozen.
    tail: Vec<Record>,
    reported_lag: u64,
}

impl History {
    /// Runs before Pointsman, so that the copier meets batches that compaction has left with holes.
    pub(super) fn write(stage: &Stage) -> Result<Self, String> {
        eprintln!("loss: the primary gets a history");
        let (mut history, primary) = (Self::default(), stage.clusters[0].bootstrap());
        TOPICS.into_iter().try_for_each(|topic| {
            stage.create_topic(0, topic, 3, if topic == LOG { &[] } else { COMPACTED })
        })?;
        history.extend(stage, &primary, Writing::transactions(6))?;
        for (topic, written) in TOPICS.into_iter().zip(&mut history.written).skip(1) {
            stage.poll(|| {
                // The cleaner leaves the last segment alone, and only a write begins another.
                written.extend(stage.jobs.write(&primary, topic, Writing::plain(1))?);
                let read = stage.jobs.read(&primary, topic)?;
                let is_compacted =
                    read.len() < written.len() && Expected::new(written, true).missing(&read).is_empty();
                is_compacted.then_some(()).ok_or_else(|| format!("the cleaner has not compacted {topic}"))
            })?;
        }
        Ok(history)
    }

    /// Leaves the standby frozen.
    pub(super) fn outrun_standby(&mut self, stage: &mut Stage) -> Result<(), String> {
        let (bootstrap, brokers) = (stage.bootstrap(), stage.brokers());
        self.extend(stage, &bootstrap, Writing::transactions(3))?;
        stage.wait_copied(&TOPICS)?;
        stage.clusters[1].pause(&brokers);
        self.tail = stage.jobs.write(&bootstrap, LOG, Writing { pause_ms: 20, ..Writing::plain(20) })?;
        // A report that stays too low is a result, which the verdict names.
        let _ = wait_for(REPORT_LIMIT, || {
            self.reported_lag = stage.copies()?.topic(LOG)?.lag_records;
            (self.reported_lag >= self.tail.len() as u64).then_some(()).ok_or_else(String::new)
        });
        Ok(())
    }

    pub(super) fn check(
        &mut self,
        stage: &Stage,
        libraries: &[ClientKind],
        figures: &mut Vec<Figure>,
    ) -> Result<(), String> {
        let bootstrap = stage.bootstrap();
        self.extend(stage, &bootstrap, Writing::plain(2))?;
        figures.extend(self.settle_tail(&stage.jobs.read(&bootstrap, LOG)?));
        for (topic, written) in TOPICS.into_iter().zip(&self.written) {
            let expected = Expected::new(written, topic != LOG);
            for isolation in ["read_committed", "read_uncommitted"] {
                let read: Vec<Record> = stage.jobs.run(
                    "read",
                    &bootstrap,
                    topic,
                    serde_json::json!({ "isolation": isolation }),
                )?;
                figures.push(Figure::none_of(
                    &format!("{DIFFERENCES} in {topic}"),
                    &format!("java {isolation}"),
                    &expected.faults(&read),
                ));
            }
            let others =
                libraries.iter().filter(|library| **library != ClientKind::Java && topic != DELETIONS);
            let readers =
                others.map(|library| reader(&bootstrap, topic, *library)).collect::<Result<Vec<_>, _>>()?;
            figures.extend(readers.iter().map(|reader| judge_reader(stage, reader, topic, &expected)));
        }
        Ok(())
    }

    /// Counts the lost records. Every further reader needs the rest of the tail.
    fn settle_tail(&mut self, read: &[Record]) -> [Figure; 2] {
        let reused = judge::reused(&[&self.written[0][..], &self.tail].concat());
        let lost = Expected::new(&self.tail, false).missing(read);
        self.written[0].extend(self.tail.iter().filter(|record| !lost.contains(record)).cloned());
        let goal = format!("at most the reported lag, {}", self.reported_lag);
        [
            Figure::new(
                ("loss: records lost", &goal),
                "",
                &lost.len().to_string(),
                lost.len() as u64 <= self.reported_lag,
            ),
            Figure::none_of("loss: offsets with two records", "", &reused),
        ]
    }

    fn extend(&mut self, stage: &Stage, bootstrap: &str, writing: Writing) -> Result<(), String> {
        let writers = TOPICS.map(|topic| {
            stage.jobs.begin_writers(bootstrap, topic, Writing { deletes: topic == DELETIONS, ..writing })
        });
        for (writers, written) in writers.into_iter().zip(&mut self.written) {
            written.extend(stage.jobs.written(&writers?)?);
        }
        Ok(())
    }
}

/// librdkafka and kafkajs use `read_committed` by default. The copy has no aborted records, so the others must get none either.
fn reader(bootstrap: &str, topic: &str, library: ClientKind) -> Result<Driver, String> {
    let mut spec = DriverSpec::new(Mode::Consume, library.name(), bootstrap, topic);
    let key = match library {
        ClientKind::Franz => Some("isolation.level"),
        ClientKind::KafkaPython | ClientKind::Aiokafka => Some("isolation_level"),
        _ => None,
    };
    spec.settings.extend(key.map(|key| (key.to_owned(), "read_committed".to_owned())));
    Driver::start(&install(library)?, &spec)
}

fn judge_reader(stage: &Stage, reader: &Driver, topic: &str, expected: &Expected) -> Figure {
    let record = |event: &Event| match event {
        Event::Rec { p, o, v, .. } => Some(((*p, *o), v.clone())),
        _ => None,
    };
    let read = || reader.look(|events| expected.complete(events.iter().filter_map(record)));
    let stuck = stage.poll(|| {
        let is_over = expected.missing(&read()).is_empty() || !reader.look(errors).is_empty();
        is_over.then_some(()).ok_or_else(|| reader.log_tail(3))
    });
    let faults = [reader.look(errors), expected.faults(&read()), Vec::from_iter(stuck.err())].concat();
    Figure::none_of(&format!("{DIFFERENCES} in {topic}"), reader.client(), &faults)
}
