//! A producer and a consumer group of each library, a table, and the verdict on them.

use std::collections::{HashMap, HashSet};

use serde_json::json;

use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, install};
use crate::drill::bench::now_ns;
use crate::drill::one_log::judge::{errors, missing, out_of_order, repeated};
use crate::drill::replication::{
    jobs::{Job, Record, Writing},
    judge::Expected,
    loss::COMPACTED,
    stage::Stage,
};
use crate::drill::traffic::table::Figure;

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
    /// By partition: the group's commits, each with the time from which on it was known.
    commits: HashMap<u32, Vec<(u64, u64)>>,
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
                commits: HashMap::new(),
            });
        }
        let writing = Writing { pause_ms: 100, deletes: true, ..Writing::plain(u32::MAX) };
        let load = Self {
            name: name.to_owned(),
            applications,
            table: stage.jobs.begin_writer(bootstrap, name, writing, "lz4")?,
        };
        load.wait_progress(stage).map(|()| load)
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

    pub(super) fn note_commits(&mut self, stage: &Stage) -> Result<(), String> {
        let groups = Vec::from_iter(self.applications.iter().map(|of| &of.name));
        let found: Vec<(String, u32, u64)> =
            stage.jobs.run("committed", &stage.bootstrap(), "", json!({ "groups": groups }))?;
        for (group, partition, offset) in found {
            if let Some(of) = self.applications.iter_mut().find(|of| of.name == group) {
                of.commits.entry(partition).or_default().push((now_ns(), offset));
            }
        }
        Ok(())
    }

    /// After a crash of Pointsman only losses and jumps are faults, and the rest is counted.
    pub(super) fn judge(mut self, stage: &Stage, has_crashed: bool) -> Result<Vec<Figure>, String> {
        self.applications.iter_mut().for_each(|of| of.producer.stop());
        stage.jobs.stop(&self.table)?;
        let (written, read) =
            (stage.jobs.written(&[self.table])?, stage.jobs.read(&stage.bootstrap(), &self.name)?);
        let expected = Expected::new(&written, true);
        let faults = match has_crashed {
            true => expected.missing(&read).iter().map(|record| format!("{record:?} is missing")).collect(),
            false => expected.faults(&read),
        };
        let mut figures =
            vec![Figure::none_of(&format!("{}: wrong records in a table", self.name), "java", &faults)];
        for application in self.applications {
            figures.extend(application.judge(stage, &self.name, has_crashed)?);
        }
        Ok(figures)
    }
}

impl Application {
    fn judge(self, stage: &Stage, check: &str, has_crashed: bool) -> Result<Vec<Figure>, String> {
        let Self { name, library, producer, consumer, commits } = self;
        let produced = producer.finish(stage.patience);
        let acknowledged = Vec::from_iter(produced.iter().filter_map(|event| match event {
            Event::Ack { seq, .. } => Some(format!("{name}-{seq}")),
            _ => None,
        }));
        let skipped = |events: &[Event]| {
            missing(&acknowledged, &Vec::from_iter(consumed(events).map(|(.., value)| value)))
        };
        // The verdict names what stays missing.
        let _ = stage.poll(|| consumer.look(skipped).pop().map_or(Ok(()), Err));
        let (seen, log) = (consumer.look(<[Event]>::to_vec), stage.jobs.read(&stage.bootstrap(), &name)?);
        drop(consumer);
        for (side, events) in [("producer", &produced), ("consumer", &seen)] {
            let lines = Vec::from_iter(events.iter().flat_map(serde_json::to_string)).join("\n");
            std::fs::write(stage.dir.join(format!("{name}-{side}.jsonl")), lines)
                .map_err(|e| e.to_string())?;
        }
        let values = Vec::from_iter(log.iter().map(|record| record.value.as_deref().unwrap_or_default()));
        let places: HashMap<_, _> =
            log.iter().map(|of| (of.partition, of.offset)).zip(values.iter().copied()).collect();
        let vanished = consumed(&seen)
            .filter(|(_, at, value)| places.get(at) != Some(value))
            .map(|of| format!("{of:?}"));
        let mut known = HashSet::new();
        let firsts = log
            .iter()
            .zip(&values)
            .filter(|(_, value)| known.insert(**value))
            .map(|(of, value)| (of.partition, (*value).to_owned()));
        let is_idempotent = matches!(library, ClientKind::Java | ClientKind::Franz | ClientKind::KafkaPython);
        let lines = [
            ("acknowledged records lost", true, missing(&acknowledged, &values)),
            ("consumed records that the log lacks", true, vanished.collect()),
            ("records that the group skipped", true, skipped(&seen)),
            ("committed records that it got again", true, reread(&seen, &commits)),
            (
                "records out of order",
                !has_crashed && check != "control",
                out_of_order(&Vec::from_iter(firsts)),
            ),
            ("duplicates", is_idempotent && !has_crashed, repeated(&values)),
            ("jumps of offsets", true, jumps(&log)),
            ("errors of the producer", check == "standby", errors(&produced)),
            ("errors of the consumer", check == "standby", errors(&seen)),
        ];
        let figures = lines.map(|(line, is_promised, faults)| match is_promised {
            true => Figure::none_of(&format!("{check}: {line}"), library.name(), &faults),
            false => {
                let example =
                    faults.first().map(|first| format!(", first: {first:.100}")).unwrap_or_default();
                Figure::without_goal(
                    &format!("{check}: {line}"),
                    library.name(),
                    &format!("{}{example}", faults.len()),
                )
            }
        });
        let count = Figure::without_goal(
            &format!("{check}: records acknowledged"),
            library.name(),
            &acknowledged.len().to_string(),
        );
        Ok([count].into_iter().chain(figures).collect())
    }
}

/// The time, the place and the value of each record.
fn consumed(events: &[Event]) -> impl Iterator<Item = (u64, (u32, u64), &str)> {
    events.iter().filter_map(|event| {
        if let Event::Rec { t, p, o, v } = event { Some((*t, (*p, *o), &**v)) } else { None }
    })
}

fn reread(events: &[Event], commits: &HashMap<u32, Vec<(u64, u64)>>) -> Vec<String> {
    let mut known = HashSet::new();
    let again = consumed(events).filter(|(_, at, _)| !known.insert(*at));
    let committed = again.filter(|(time, (partition, offset), _)| {
        commits.get(partition).into_iter().flatten().any(|(since, commit)| since < time && offset < commit)
    });
    committed.map(|of| format!("{of:?}")).collect()
}

fn jumps(log: &[Record]) -> Vec<String> {
    let mut next = HashMap::new();
    log.iter()
        .filter(|of| next.insert(of.partition, of.offset + 1).unwrap_or(0) != of.offset)
        .map(|of| format!("{of:?}"))
        .collect()
}
