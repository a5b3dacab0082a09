//! The applications on one topic, and what they have gone through.

use super::{
    super::{
        bench::now_ns,
        trial::{self, Trial, consumed},
    },
    site::{LIMIT, Site},
};
use crate::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, idempotent, install},
    judge::Kind,
    log::LogRecord,
};
use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};

/// Other libraries may read again whatever the table of promises allows.
pub(super) const JUDGED: [ClientKind; 2] = [ClientKind::Java, ClientKind::Librdkafka];
const SECOND: u64 = 1_000_000_000;

pub(super) struct Load {
    pub(super) topic: &'static str,
    /// The scene notes its events here.
    pub(super) trial: Trial,
    is_idempotent: bool,
    partitions: usize,
    bootstrap: String,
    producers: Vec<(ClientKind, Driver)>,
    groups: Vec<(ClientKind, Driver)>,
    /// Pauses and errors count from this time on.
    since: u64,
}

/// Which effects of the table of promises a scene accepts. Nothing may ever be missing.
#[derive(Clone, Copy)]
pub(super) struct Allowed {
    /// The longest one of any partition.
    pub(super) pause: Duration,
    pub(super) errors: bool,
    pub(super) rereads: bool,
    /// In the log, and so for each group.
    pub(super) log: &'static [Kind],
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
        let trial = Trial::new(site.mode);
        let load = Self {
            topic,
            trial,
            is_idempotent,
            partitions: partitions.into(),
            bootstrap,
            producers,
            groups,
            since: 0,
        };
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
        for (kind, producer) in &self.producers {
            let is_idempotent = self.is_idempotent || trial::is_idempotent(*kind);
            self.trial.add_producer(producer.client(), is_idempotent, &steady(producer, self.since));
        }
        let mut repeating = Vec::new();
        for (kind, group) in &self.groups {
            drop(group.wait(LIMIT / 4, |events| self.trial.check_read(&consumed(events)).is_ok()));
            let reader = self.trial.add_group(group.client(), &steady(group, self.since));
            repeating.extend((allowed.rereads || !JUDGED.contains(kind)).then(|| reader.name.clone()));
        }
        let log = self.log(site)?;
        self.trial.add_log("the log", log);
        let mut judgement = self.trial.judge_each(|client, kind| match kind {
            Kind::ApplicationError => allowed.errors,
            Kind::Repeated if repeating.iter().any(|name| name == client) => true,
            _ => allowed.log.contains(&kind),
        });
        judgement.faults.extend(self.check_pauses(allowed.pause));
        let verdict = judgement.into_result().inspect_err(|_| self.print_logs())?;
        println!("\n{verdict}");
        Ok(())
    }

    /// Prints a row for each client, and returns the pauses above the limit.
    fn check_pauses(&self, limit: Duration) -> Vec<String> {
        println!("| {} | records | longest pause, ms |\n|{}", self.topic, " --- |".repeat(3));
        let mut faults = Vec::new();
        for (_, client) in self.producers.iter().chain(&self.groups) {
            let role = if client.mode() == Mode::Produce { "producer" } else { "group" };
            let steps = client.look(|events| Vec::from_iter(events.iter().filter_map(progress)));
            let (name, pause) = (client.client(), longest_pause(&steps, self.since));
            println!("| {name} {role} | {} | {} |", steps.len(), pause.as_millis());
            faults.extend((pause > limit).then(|| format!("{role} {name}: a pause of {pause:.1?}")));
        }
        faults
    }

    fn print_logs(&self) {
        for (_, client) in self.producers.iter().chain(&self.groups) {
            eprintln!("{} {:?}:", client.client(), client.mode());
            client.look(|events| {
                let others = events.iter().filter(|event| progress(event).is_none());
                others.take(50).for_each(|event| eprintln!("{event:?}"));
            });
            eprintln!("{}", client.log_tail(30));
        }
    }
}

/// The events of a client without the errors of its start, when its topic is still new.
fn steady(client: &Driver, since: u64) -> Vec<Event> {
    client.look(|events| crate::drill::trial::steady(events, since))
}

fn longest_pause(steps: &[(u64, u32)], since: u64) -> Duration {
    let (mut last, steps) = (BTreeMap::new(), steps.iter().filter(|(at, _)| *at >= since));
    let pauses = steps.map(|&(at, partition)| at.saturating_sub(last.insert(partition, at).unwrap_or(since)));
    pauses.max().map_or(Duration::MAX, Duration::from_nanos)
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
        _ => None,
    });
    all.collect()
}
