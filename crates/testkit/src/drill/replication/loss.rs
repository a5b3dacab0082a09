//! The check `loss`: the primary never returns. The standby is frozen just before, so that there is a lag to report.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use super::jobs::{Record, Writing};
use super::records::{add_read, add_written, placed, reused};
use super::stage::Stage;
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::drill::traffic::table::Figure;
use crate::drill::trial::{EXACT, Trial, errors};
use crate::judge::{Kind, promises};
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

#[derive(Default)]
pub(super) struct History {
    /// For each of [`TOPICS`] the acknowledged records.
    written: [Vec<Record>; 3],
    /// Those that [`LOG`] got while the standby was frozen.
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
                let mut trial = with_written(&Trial::new(promises::Mode::Asynchronous), topic, written);
                add_read(&mut trial, "the primary", &read, placed);
                let is_compacted = read.len() < written.len() && trial.judge(EXACT).faults.is_empty();
                is_compacted.then_some(()).ok_or_else(|| format!("the cleaner has not compacted {topic}"))
            })?;
        }
        Ok(history)
    }

    /// Leaves the standby frozen.
    pub(super) fn outrun_standby(&mut self, stage: &mut Stage, trial: &mut Trial) -> Result<(), String> {
        let (bootstrap, brokers) = (stage.bootstrap(), stage.brokers());
        self.extend(stage, &bootstrap, Writing::transactions(3))?;
        stage.wait_copied(&TOPICS)?;
        let frozen = trial.now();
        stage.clusters[1].pause(&brokers);
        self.tail = stage.jobs.write(&bootstrap, LOG, Writing { pause_ms: 20, ..Writing::plain(20) })?;
        // A report that stays too low is a result, which the verdict names.
        let _ = wait_for(REPORT_LIMIT, || {
            self.reported_lag = stage.copies()?.topic(LOG)?.lag_records;
            (self.reported_lag >= self.tail.len() as u64).then_some(()).ok_or_else(String::new)
        });
        self.written[0].extend(self.tail.clone());
        trial.note(promises::Event::Standby, frozen);
        Ok(())
    }

    /// `lost`: when the primary was killed.
    pub(super) fn check(
        &mut self,
        stage: &Stage,
        (events, lost): (&Trial, Duration),
        libraries: &[ClientKind],
        figures: &mut Vec<Figure>,
    ) -> Result<(), String> {
        let bootstrap = stage.bootstrap();
        self.extend(stage, &bootstrap, Writing::plain(2))?;
        for (topic, written) in TOPICS.into_iter().zip(&self.written) {
            let mut trial = with_written(events, topic, written);
            // No write was in flight at the loss, so the primary can have acknowledged nothing after it.
            trial.delay = Duration::ZERO;
            trial.note_copies(lost, copied(stage, topic, written)?);
            read_with_all(stage, (topic, written), libraries, &mut trial)?;
            let judgement = trial.judge(if topic == LOG { &[Kind::Lost] } else { EXACT });
            figures.extend(judgement.figures("loss", topic));
            if topic == LOG {
                figures.extend(self.check_report(judgement.most(Kind::Lost), &trial));
            }
        }
        figures.push(Figure::none_of("loss: offsets with two records", "", &reused(&self.written[0])));
        Ok(())
    }

    /// Pointsman has reported no lag before the standby froze, and some after that. Both must have been true.
    fn check_report(&self, lost: usize, trial: &Trial) -> [Figure; 2] {
        let tail: HashSet<String> = self.tail.iter().map(placed).collect();
        let is_copied = |id: &String| trial.topic.copies.iter().any(|copied| copied.ids.contains(id));
        let older = self.written[0].iter().map(placed).filter(|id| !tail.contains(id) && !is_copied(id));
        let (goal, is_true) = (format!("at least the loss, {lost}"), self.reported_lag >= lost as u64);
        [
            Figure::new(("loss: reported lag", &goal), "", &self.reported_lag.to_string(), is_true),
            Figure::none_of(
                "loss: records without a copy at a reported lag of 0",
                "",
                &Vec::from_iter(older),
            ),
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

fn with_written(events: &Trial, topic: &str, written: &[Record]) -> Trial {
    let mut trial = events.clone();
    trial.topic.is_table = topic != LOG;
    add_written(&mut trial, written, placed);
    trial
}

/// The written records that the standby has, read past Pointsman. It has offsets of its own.
fn copied(stage: &Stage, topic: &str, written: &[Record]) -> Result<HashSet<String>, String> {
    let held = stage.jobs.read(&stage.clusters[1].bootstrap(), topic)?;
    let headers: HashSet<_> = held.into_iter().map(|record| record.header).collect();
    Ok(written.iter().filter(|record| headers.contains(&record.header)).map(placed).collect())
}

/// Java reads with both isolation levels. The other libraries read until they have what it has got.
fn read_with_all(
    stage: &Stage,
    (topic, written): (&str, &[Record]),
    libraries: &[ClientKind],
    trial: &mut Trial,
) -> Result<(), String> {
    let (bootstrap, mut ends) = (stage.bootstrap(), HashMap::new());
    for isolation in ["read_uncommitted", "read_committed"] {
        let read: Vec<Record> =
            stage.jobs.run("read", &bootstrap, topic, serde_json::json!({ "isolation": isolation }))?;
        add_read(trial, &format!("java {isolation}"), &read, placed);
        ends = read.iter().map(|record| (record.partition, record.offset)).collect();
    }
    let has_all = |events: &[Event]| {
        let has = |end| events.iter().any(|event| matches!(event, Event::Rec { p, o, .. } if (p, o) == end));
        ends.iter().all(has) || !errors(events).is_empty()
    };
    // Drivers print only the value.
    let ids: HashMap<_, _> =
        written.iter().map(|of| ((of.partition, of.offset, of.value.clone()), of)).collect();
    let others = libraries.iter().filter(|library| **library != ClientKind::Java && topic != DELETIONS);
    for reader in others.map(|library| reader(&bootstrap, topic, *library)).collect::<Result<Vec<_>, _>>()? {
        // The verdict names what stays missing.
        reader.wait(stage.patience, has_all).unwrap_or_else(|why| eprintln!("{why}"));
        for read in &mut reader.look(|events| trial.add_group(reader.client(), events)).reads {
            if let Some(record) = ids.get(&(read.partition, read.offset, Some(read.id.clone()))) {
                read.id = placed(record);
            }
        }
    }
    Ok(())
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
