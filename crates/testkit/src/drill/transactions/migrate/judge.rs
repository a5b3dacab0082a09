//! What the clients saw, against what both clusters hold as committed.

use std::collections::{HashMap, HashSet};

use crate::clients::{Event, TxnEnd};
use crate::drill::Figure;
use crate::drill::transactions::check::{Attempt, check};
use crate::drill::transactions::report::ProducerReport;
use crate::drill::transactions::run::{Committed, silence};
use crate::history::{Ack, of_events, silences};

/// Longest silence of a producer at a migration, in milliseconds: median and worst.
const GOAL: [u64; 2] = [300, 2_000];
/// The same at a crash.
const CRASH_GOAL: [u64; 2] = [5_000, 5_000];

/// What the clients of one library have printed.
pub(super) struct Seen {
    pub(super) name: &'static str,
    pub(super) transactional: Vec<Event>,
    pub(super) idempotent: Vec<Event>,
    pub(super) consumer: Vec<Event>,
}

pub(super) struct Judge<'a> {
    pub(super) seen: &'a [Seen],
    pub(super) committed: &'a Committed,
    pub(super) partitions: u32,
    /// No crash has lost an answer, so nothing may be aborted or come twice.
    pub(super) is_exact: bool,
}

/// By value: its producer (the library, and whether it is transactional), and a number that grows in the order of sending.
type Ranks = HashMap<String, ((&'static str, bool), u64)>;

/// The partition and the value of each consumed record.
pub(super) fn records(events: &[Event]) -> impl Iterator<Item = (u32, &str)> {
    events
        .iter()
        .filter_map(|event| if let Event::Rec { p, v, .. } = event { Some((*p, v.as_str())) } else { None })
}

impl Judge<'_> {
    /// The transactions of each library. `ended_at`: the end of the last migration.
    pub(super) fn producers(&self, ended_at: u64) -> Vec<ProducerReport> {
        let read: HashSet<String> = self
            .seen
            .iter()
            .flat_map(|of| records(&of.consumer))
            .map(|(_, value)| value.to_owned())
            .collect();
        let report = |of: &Seen| {
            let attempts = Attempt::all(&of.transactional);
            ProducerReport {
                transactions: check(of.name, &attempts, self.partitions, self.committed, &read),
                made_anew: of
                    .transactional
                    .iter()
                    .filter(|e| matches!(e, Event::Err { fatal: true, .. }))
                    .count(),
                silence_ms: silence(&attempts),
                recovered: attempts.iter().any(|a| a.end == TxnEnd::Committed && a.at >= ended_at),
            }
        };
        self.seen.iter().map(report).collect()
    }

    /// The broken promises that [`producers`](Self::producers) does not report.
    pub(super) fn broken(&self) -> Vec<String> {
        let (ranks, mut broken) = (self.ranks(), Vec::new());
        let copies = |ack: &Ack| self.committed.iter().filter_map(|held| held.get(&ack.value)).sum::<usize>();
        for of in self.seen {
            let acks = of_events(of.name, &of.idempotent, &[]).acks;
            let events = of.transactional.iter().chain(&of.idempotent);
            let failed =
                Attempt::all(&of.transactional).iter().filter(|a| a.end != TxnEnd::Committed).count();
            let has_ended = of.idempotent.iter().any(|e| matches!(e, Event::Done { .. }));
            let counts = [
                (true, acks.iter().filter(|ack| copies(ack) == 0).count(), "acknowledged records in no log"),
                (true, usize::from(!has_ended), "idempotent producer did not end"),
                (self.is_exact, acks.iter().filter(|ack| copies(ack) > 1).count(), "records written twice"),
                (self.is_exact, failed, "transactions that were not committed"),
                (self.is_exact, errors(events), "application errors of the producers"),
            ];
            broken.extend(named(of.name, &counts));
            broken.extend(self.broken_for(of.name, &of.consumer, &ranks));
        }
        broken
    }

    /// The broken promises to a further group.
    pub(super) fn broken_for_group(&self, name: &str, consumer: &[Event]) -> Vec<String> {
        self.broken_for(name, consumer, &self.ranks())
    }

    fn broken_for(&self, name: &str, consumer: &[Event], ranks: &Ranks) -> Vec<String> {
        let all: HashSet<&str> = self.committed.iter().flatten().map(|(value, _)| value.as_str()).collect();
        let read: HashSet<&str> = records(consumer).map(|(_, value)| value).collect();
        let counts = [
            (true, all.difference(&read).count(), "committed records not consumed"),
            (true, read.difference(&all).count(), "consumed records that are not committed"),
            (self.is_exact, records(consumer).count() - read.len(), "records consumed again"),
            (self.is_exact, out_of_order(consumer, ranks), "records consumed out of order"),
            (self.is_exact, errors(consumer.iter()), "application errors of the consumer"),
        ];
        named(name, &counts)
    }

    /// The longest silence of each producer at a migration. `begun`: when the migrations began.
    pub(super) fn silences(&self, begun: &[u64]) -> Vec<(String, Figure)> {
        let mut all = Vec::new();
        for of in self.seen {
            let commits = Attempt::all(&of.transactional).into_iter().filter(|a| a.end == TxnEnd::Committed);
            let commits: Vec<Event> =
                commits.map(|a| Event::Ack { t: a.at, p: 0, o: 0, seq: a.n, sent: None }).collect();
            for (kind, events) in [("transactional", &commits), ("idempotent", &of.idempotent)] {
                let silent = silences(&of_events(of.name, events, &[]), begun);
                all.push((format!("{}, {kind}", of.name), Figure::of(silent.into_iter().map(Some))));
            }
        }
        all
    }

    /// The producers that were silent for longer than the goal.
    pub(super) fn long_silences(&self, all: &[(String, Figure)]) -> Vec<String> {
        let [p50, worst] = if self.is_exact { GOAL } else { CRASH_GOAL }.map(Some);
        let goal = Figure { p50, worst };
        let long = all.iter().filter(|(_, silent)| silent.p50 > p50 || silent.worst > worst);
        long.map(|(name, silent)| format!("{name}: silent for {silent} s, the goal is {goal}")).collect()
    }

    /// The records per second that all producers together have written from one moment to another.
    pub(super) fn rate(&self, from: u64, to: u64) -> u64 {
        let records = |event: &Event| match *event {
            Event::Ack { t, .. } if (from..to).contains(&t) => 1,
            Event::Txn { t, end: TxnEnd::Committed, .. } if (from..to).contains(&t) => {
                u64::from(self.partitions)
            }
            _ => 0,
        };
        let events = self.seen.iter().flat_map(|of| of.transactional.iter().chain(&of.idempotent));
        events.map(records).sum::<u64>() * 1_000 / (to.saturating_sub(from) / 1_000_000).max(1)
    }

    fn ranks(&self) -> Ranks {
        let mut ranks = Ranks::new();
        for Seen { name, transactional, idempotent, .. } in self.seen {
            for event in transactional.iter().chain(idempotent) {
                match *event {
                    Event::Ack { seq, .. } => {
                        ranks.extend([(format!("{name}-{seq}"), ((*name, false), seq))]);
                    }
                    Event::Txn { n, a, .. } => {
                        ranks.extend(
                            (0..self.partitions).map(|p| (format!("{name}-{n}-{a}-{p}"), ((*name, true), a))),
                        );
                    }
                    _ => {}
                }
            }
        }
        ranks
    }
}

/// The counts that apply and are not 0, in words.
fn named(client: &str, counts: &[(bool, usize, &str)]) -> Vec<String> {
    let found = counts.iter().filter(|(applies, count, _)| *applies && *count > 0);
    found.map(|(_, count, what)| format!("{client}: {count} {what}")).collect()
}

fn errors<'a>(events: impl Iterator<Item = &'a Event>) -> usize {
    events.filter(|event| matches!(event, Event::Err { .. })).count()
}

/// The records that came after a later one of their producer and partition.
fn out_of_order(consumer: &[Event], ranks: &Ranks) -> usize {
    let (mut newest, mut late) = (HashMap::new(), 0);
    for (partition, value) in records(consumer) {
        if let Some((producer, rank)) = ranks.get(value) {
            let before = newest.insert((*producer, partition), *rank);
            late += usize::from(before.is_some_and(|before| before > *rank));
        }
    }
    late
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITTEN: [&str; 3] = ["c-0", "c-0-1-0", "c-1-2-0"];

    /// One idempotent record and two transactions of one record were acknowledged.
    fn broken(secondary: &[&str], read: &[&str]) -> Vec<String> {
        let record = |value: &&str| Event::Rec { t: 0, p: 0, o: 0, v: (*value).to_owned() };
        let seen = [Seen {
            name: "c",
            transactional: (0..2).map(|n| Event::Txn { t: 0, n, a: n + 1, end: TxnEnd::Committed }).collect(),
            idempotent: vec![Event::Ack { t: 0, p: 0, o: 0, seq: 0, sent: None }, Event::Done { t: 0 }],
            consumer: read.iter().map(record).collect(),
        }];
        let held = |values: &[&str]| values.iter().map(|value| ((*value).to_owned(), 1)).collect();
        let committed: Committed = [held(&WRITTEN), held(secondary)];
        Judge { seen: &seen, committed: &committed, partitions: 1, is_exact: true }.broken()
    }

    #[test]
    fn skipped_repeated_and_reordered_records_are_found() {
        let [plain, first, second] = WRITTEN;
        assert!(broken(&[], &[first, plain, second]).is_empty());
        assert_eq!(broken(&[plain], &WRITTEN), ["c: 1 records written twice"]);
        assert_eq!(broken(&[], &[first, second]), ["c: 1 committed records not consumed"]);
        assert_eq!(broken(&[], &[plain, plain, first, second]), ["c: 1 records consumed again"]);
        assert_eq!(broken(&[], &[plain, second, first]), ["c: 1 records consumed out of order"]);
    }
}
