//! The applications on one topic, and what they have gone through.

use super::{
    super::bench::now_ns,
    site::{LIMIT, Site},
};
use crate::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, idempotent, install},
    log::LogRecord,
};
use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};

/// Repeated reads of other libraries are only counted.
pub(super) const JUDGED: [ClientKind; 2] = [ClientKind::Java, ClientKind::Librdkafka];
const SECOND: u64 = 1_000_000_000;

pub(super) struct Load {
    pub(super) topic: &'static str,
    partitions: usize,
    bootstrap: String,
    producers: Vec<(ClientKind, Driver)>,
    groups: Vec<(ClientKind, Driver)>,
    /// Pauses and errors count from this time on.
    since: u64,
}

/// What one client has gone through.
#[derive(Default)]
struct Row {
    records: usize,
    /// Acknowledged records that the log lacks, or that a group has not got.
    missing: usize,
    /// In the log, or in what a group has read.
    repeated: usize,
    reordered: usize,
    errors: usize,
    /// The longest one of any partition.
    pause: Duration,
}

/// What a scene allows. Nothing may ever be missing.
#[derive(Clone, Copy)]
pub(super) struct Allowed {
    pub(super) pause: Duration,
    pub(super) errors: bool,
    pub(super) rereads: bool,
    pub(super) log: Disorder,
}

/// What the log may have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Disorder {
    None,
    /// Records that have returned with their brokers.
    Late,
    /// Those of producers without idempotence.
    Retries,
}

impl Load {
    /// Returns when all groups have read, and have committed once.
    pub(super) fn start(
        site: &Site,
        bootstrap: String,
        (topic, partitions): (&'static str, u16),
        is_idempotent: bool,
    ) -> Result<Self, String> {
        let (mut producers, mut groups) = (Vec::new(), Vec::new());
        for &kind in &site.clients {
            let start = |mode, suffix, settings| {
                let usual = DriverSpec::new(mode, &format!("{}{suffix}", kind.name()), &bootstrap, topic);
                Driver::start(
                    &install(kind)?,
                    &DriverSpec { partitions: partitions.into(), settings, ..usual },
                )
                .map(|driver| (kind, driver))
            };
            producers.push(start(
                Mode::Produce,
                "",
                if is_idempotent { idempotent(kind) } else { BTreeMap::new() },
            )?);
            groups.push(start(Mode::Consume, "", BTreeMap::new())?);
            if JUDGED.contains(&kind) {
                groups.push(start(
                    Mode::Consume,
                    "-848",
                    [("group.protocol".into(), "consumer".into())].into(),
                )?);
            }
        }
        let load = Self { topic, partitions: partitions.into(), bootstrap, producers, groups, since: 0 };
        load.work(0).and_then(|()| load.work(7))?;
        Ok(Self { since: now_ns(), ..load })
    }

    /// Waits until each client works on each partition, so many seconds from now or later.
    pub(super) fn work(&self, seconds: u64) -> Result<(), String> {
        let from = now_ns() + seconds * SECOND;
        self.producers.iter().chain(&self.groups).try_for_each(|(_, client)| {
            client.wait(LIMIT, |events| {
                let recent = events.iter().rev().filter_map(progress).take_while(|(at, _)| *at >= from);
                recent.map(|(_, partition)| partition).collect::<HashSet<_>>().len() == self.partitions
            })
        })
    }

    /// The values that are acknowledged so far.
    pub(super) fn acknowledged(&self) -> HashSet<String> {
        self.producers.iter().flat_map(|(_, of)| of.look(|events| values(of.client(), events))).collect()
    }

    pub(super) fn log(&self, site: &Site) -> Result<Vec<LogRecord>, String> {
        site.kafka.admin()?.read_topic(&self.bootstrap, self.topic)
    }

    /// Ends the applications when they all work, and prints their table.
    pub(super) fn judge(mut self, site: &Site, allowed: Allowed) -> Result<(), String> {
        // Members notice a move only at their next heartbeat.
        self.work(0).and_then(|()| self.work(12))?;
        self.producers.iter_mut().for_each(|(_, producer)| producer.stop());
        for (_, producer) in &self.producers {
            producer.wait(LIMIT, |events| matches!(events.last(), Some(Event::Done { .. })))?;
        }
        let (log, owed, mut broken) = (self.log(site)?, self.acknowledged(), Vec::new());
        println!(
            "| {} | records | missing | repeated | reordered | errors | longest pause, ms |\n|{}",
            self.topic,
            " --- |".repeat(7)
        );
        for (kind, client) in self.producers.iter().chain(&self.groups) {
            let (name, writes) = (client.client(), client.mode() == Mode::Produce);
            if !writes {
                drop(client.wait(LIMIT / 4, |events| owed.is_subset(&values(name, events))));
            }
            let Row { records, missing, repeated, reordered, errors, pause } = client.look(|events| {
                if writes { Row::of_producer(name, events, &log) } else { Row::of_group(events, &owed) }
                    .with_times(events, self.since)
            });
            let role = if writes { "producer" } else { "group" };
            println!(
                "| {name} {role} | {records} | {missing} | {repeated} | {reordered} | {errors} | {} |",
                pause.as_millis()
            );
            let may_repeat = if writes {
                allowed.log == Disorder::Retries || (allowed.log == Disorder::Late && repeated == 0)
            } else {
                allowed.rereads || !JUDGED.contains(kind)
            };
            if missing > 0
                || pause > allowed.pause
                || (errors > 0 && !allowed.errors)
                || (repeated + reordered > 0 && !may_repeat)
            {
                client.look(|events| {
                    events
                        .iter()
                        .filter(|event| progress(event).is_none())
                        .take(50)
                        .for_each(|event| eprintln!("{event:?}"));
                });
                eprintln!("{}", client.log_tail(30));
                broken.push(format!("{name} {role}"));
            }
        }
        if broken.is_empty() { Ok(()) } else { Err(format!("see the rows of {}", broken.join(", "))) }
    }
}

impl Row {
    fn of_producer(name: &str, events: &[Event], log: &[LogRecord]) -> Self {
        let (mut row, mut seen, mut last) = (Self::default(), HashSet::new(), BTreeMap::new());
        for record in log {
            let own = record.value.rsplit_once('-').filter(|(client, _)| *client == name);
            let Some(number) = own.and_then(|(_, number)| number.parse::<u64>().ok()) else { continue };
            if !seen.insert(record.value.clone()) {
                eprintln!("in the log again: {record:?}");
                row.repeated += 1;
            } else if last.insert(record.partition, number) > Some(number) {
                row.reordered += 1;
            }
        }
        Self { records: seen.len(), missing: values(name, events).difference(&seen).count(), ..row }
    }

    fn of_group(events: &[Event], owed: &HashSet<String>) -> Self {
        let (mut row, mut seen, mut last) = (Self::default(), HashSet::new(), BTreeMap::new());
        for event in events {
            match event {
                Event::Rec { p, o, .. } if !seen.insert((p, o)) => row.repeated += 1,
                Event::Rec { p, o, .. } if last.insert(p, o) > Some(o) => row.reordered += 1,
                _ => {}
            }
        }
        Self { records: seen.len(), missing: owed.difference(&values("", events)).count(), ..row }
    }

    fn with_times(self, events: &[Event], since: u64) -> Self {
        let (mut last, steps) =
            (BTreeMap::new(), events.iter().filter_map(progress).filter(|(at, _)| *at >= since));
        let pause =
            steps.map(|(at, partition)| at.saturating_sub(last.insert(partition, at).unwrap_or(since))).max();
        let errors = events.iter().filter(|event| matches!(event, Event::Err { t, .. } if *t >= since));
        Self { errors: errors.count(), pause: pause.map_or(Duration::MAX, Duration::from_nanos), ..self }
    }
}

/// The time and the partition of an acknowledgement or a read.
fn progress(event: &Event) -> Option<(u64, u32)> {
    match event {
        Event::Ack { t, p, .. } | Event::Rec { t, p, .. } => Some((*t, *p)),
        _ => None,
    }
}

fn values(client: &str, events: &[Event]) -> HashSet<String> {
    let all = events.iter().filter_map(|event| match event {
        Event::Ack { seq, .. } => Some(format!("{client}-{seq}")),
        Event::Rec { v, .. } => Some(v.clone()),
        _ => None,
    });
    all.collect()
}
