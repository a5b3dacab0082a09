//! A producer and a consumer group of each library, a table, and the verdict on them.

use std::collections::HashMap;
use std::time::Duration;

use serde_json::json;

use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::drill::bench::now_ns;
use crate::drill::replication::{
    jobs::{Job, Record, Writing},
    loss::COMPACTED,
    records::{add_read, add_written, content},
    stage::Stage,
};
use crate::drill::traffic::table::Figure;
use crate::drill::trial::{Trial, consumed, is_idempotent};
use crate::judge::Kind;
use crate::log::LogRecord;

/// All that the rows of these checks allow.
const ACCEPTED: &[Kind] = &[Kind::Repeated, Kind::RetryOutOfOrder, Kind::ApplicationError];
const PARTITIONS: u32 = 3;
/// Records per second of each producer. Each is a request of its own, and a higher rate starves the broker that starts.
pub(super) const RATE: u32 = 15;

pub(super) struct Load {
    name: String,
    applications: Vec<Application>,
    table: Job,
}

/// It has a topic and a group of this name.
struct Application {
    name: String,
    library: ClientKind,
    producer: Driver,
    consumer: Driver,
    /// The group's commits: the time from which on each was known, its partition and its offset.
    commits: Vec<(Duration, u32, u64)>,
}

impl Load {
    pub(super) fn start(
        stage: &Stage,
        (active, bootstrap): (usize, &str),
        name: &str,
        libraries: &[ClientKind],
    ) -> Result<Self, String> {
        let mut applications = Vec::new();
        stage.create_topic(active, name, PARTITIONS as usize, COMPACTED)?;
        for &library in libraries {
            let name = format!("{name}-{}", library.name());
            stage.create_topic(active, &name, PARTITIONS as usize, &[])?;
            let [producer, consumer] = [Mode::Produce, Mode::Consume].map(|mode| {
                let spec = DriverSpec::new(mode, &name, bootstrap, &name);
                Driver::start(
                    &install(library)?,
                    &DriverSpec { partitions: PARTITIONS, rate: RATE, group: name.clone(), ..spec },
                )
            });
            applications.push(Application {
                name,
                library,
                producer: producer?,
                consumer: consumer?,
                commits: Vec::new(),
            });
        }
        let writing = Writing { pause_ms: 100, deletes: true, ..Writing::plain(u32::MAX) };
        let load = Self {
            name: name.to_owned(),
            applications,
            table: stage.jobs.begin_writer(bootstrap, name, writing, "lz4")?,
        };
        load.wait_progress(stage)?;
        Ok(load)
    }

    /// Waits until every client has written or read a further record.
    pub(super) fn wait_progress(&self, stage: &Stage) -> Result<(), String> {
        let since = now_ns();
        let is_new =
            |event: &Event| matches!(event, Event::Ack { t, .. } | Event::Rec { t, .. } if *t > since);
        let mut drivers = self.applications.iter().flat_map(|of| [&of.producer, &of.consumer]);
        drivers.try_for_each(|driver| {
            driver.wait(stage.patience, |events| events.iter().rev().take(100).any(is_new))
        })
    }

    pub(super) fn note_commits(&mut self, stage: &Stage, events: &Trial) -> Result<(), String> {
        let groups = Vec::from_iter(self.applications.iter().map(|of| &of.name));
        let found: Vec<(String, u32, u64)> =
            stage.jobs.run("committed", &stage.bootstrap(), "", json!({ "groups": groups }))?;
        for (group, partition, offset) in found {
            if let Some(of) = self.applications.iter_mut().find(|of| of.name == group) {
                of.commits.push((events.now(), partition, offset));
            }
        }
        Ok(())
    }

    pub(super) fn judge(mut self, stage: &Stage, events: &Trial) -> Result<Vec<Figure>, String> {
        self.applications.iter_mut().for_each(|of| of.producer.stop());
        stage.jobs.stop(&self.table)?;
        let mut trial = events.clone();
        trial.topic.is_table = true;
        add_written(&mut trial, &stage.jobs.written(&[self.table])?, content);
        add_read(&mut trial, "the log", &stage.jobs.read(&stage.bootstrap(), &self.name)?, content);
        let mut figures = trial.judge(ACCEPTED).figures(&self.name, "table");
        for application in self.applications {
            figures.extend(application.judge(stage, &self.name, events.clone())?);
        }
        Ok(figures)
    }
}

impl Application {
    fn judge(self, stage: &Stage, check: &str, mut trial: Trial) -> Result<Vec<Figure>, String> {
        let Self { name, library, producer, consumer, commits } = self;
        let produced = producer.finish(stage.patience);
        trial.add_producer(&name, is_idempotent(library), &produced);
        // The verdict names what stays missing.
        let _ = stage.poll(|| consumer.look(|events| trial.check_read(&consumed(events))));
        let (seen, log) = (consumer.look(<[Event]>::to_vec), stage.jobs.read(&stage.bootstrap(), &name)?);
        drop(consumer);
        for (side, events) in [("producer", &produced), ("consumer", &seen)] {
            let lines = Vec::from_iter(events.iter().flat_map(serde_json::to_string)).join("\n");
            std::fs::write(stage.dir.join(format!("{name}-{side}.jsonl")), lines)
                .map_err(|e| e.to_string())?;
        }
        trial.add_group(&name, &seen).commits = Some(commits);
        let record = |of: &Record| LogRecord {
            partition: of.partition,
            offset: of.offset,
            value: of.value.clone().unwrap_or_default(),
        };
        trial.add_log("the log", log.iter().map(record));
        let mut judgement = trial.judge(ACCEPTED);
        judgement.faults.extend(trial.displaced());
        let (client, count) = (library.name(), trial.acknowledged().to_string());
        let mut figures =
            vec![Figure::without_goal(&format!("{check}: records acknowledged"), client, &count)];
        figures.extend(judgement.figures(check, client));
        figures.push(Figure::none_of(&format!("{check}: jumps of offsets"), client, &jumps(&log)));
        Ok(figures)
    }
}

fn jumps(log: &[Record]) -> Vec<String> {
    let mut next = HashMap::new();
    log.iter()
        .filter(|of| next.insert(of.partition, of.offset + 1).unwrap_or(0) != of.offset)
        .map(|of| format!("{of:?}"))
        .collect()
}
