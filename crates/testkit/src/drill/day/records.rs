//! The drivers' lines in the judge's terms. A record's number determines its key and its transaction, here as in the drivers.

use std::collections::BTreeMap;
use std::time::Duration;

use super::journal::Clock;
use crate::clients::{DriverSpec, Event, TxnEnd};
use crate::judge::{Error, Outcome, Read, Write};

/// A key of the table is written three times, seconds apart, and then never again. So later updates hide no wrong value.
const KEY_LEADS: [u64; 3] = [0, 7, 40];
const TOMBSTONE_EVERY: u64 = 5;
const TRANSACTION_RECORDS: u64 = 4;
/// How far a producer may be ahead of its last acknowledgement.
const UNACKNOWLEDGED: Duration = Duration::from_secs(30);

/// What the producers of a topic write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::drill) enum Content {
    Keyed,
    Transactions,
    Table,
    /// Transactions of the drivers: a record for each partition, and another attempt after an abort.
    Attempts,
}

pub(in crate::drill) fn writes(
    spec: &DriverSpec,
    content: Content,
    events: &[Event],
    clock: Clock,
) -> Vec<Write> {
    if content == Content::Attempts {
        return attempts(spec, events, clock);
    }
    let known = outcomes(events, clock);
    let end = known.keys().next_back().unwrap_or(&0) + u64::from(spec.rate) * UNACKNOWLEDGED.as_secs();
    let is_table = content == Content::Table;
    let write = |(seq, lead): (u64, &u64)| {
        let key = if is_table { seq / KEY_LEADS.len() as u64 + lead } else { seq % u64::from(spec.keys) };
        let (partition, outcome, _) = known.get(&seq).copied().unwrap_or_default();
        // A record without an outcome was sent after the one before it.
        let sent = known.range(..=seq).next_back().map_or(Duration::ZERO, |(_, (.., sent))| *sent);
        Write {
            id: format!("{}-{seq}", spec.client),
            key: format!("{}-{key}", spec.client),
            is_tombstone: is_table && seq.is_multiple_of(TOMBSTONE_EVERY),
            partition,
            transaction: (content == Content::Transactions).then_some(seq / TRANSACTION_RECORDS),
            offset: None,
            sent,
            commit_sent: None,
            outcome,
        }
    };
    (0..end).zip(KEY_LEADS.iter().cycle()).map(write).collect()
}

fn attempts(spec: &DriverSpec, events: &[Event], clock: Clock) -> Vec<Write> {
    let (mut writes, mut sent) = (Vec::new(), Duration::ZERO);
    for event in events {
        let Event::Txn { t, n, a, end } = *event else { continue };
        writes.extend((0..spec.partitions).map(|partition| Write {
            id: format!("{}-{n}-{a}-{partition}", spec.client),
            key: format!("{}-{partition}", spec.client),
            partition,
            transaction: Some(a),
            sent,
            outcome: outcome(end, clock.at(t)),
            ..Write::default()
        }));
        sent = clock.at(t);
    }
    writes
}

fn outcome(end: TxnEnd, at: Duration) -> Outcome {
    match end {
        TxnEnd::Committed => Outcome::Acknowledged(at),
        TxnEnd::Aborted => Outcome::Aborted,
        TxnEnd::Unknown => Outcome::Unknown,
    }
}

/// The partition, the outcome and the time of sending of records, by their numbers. Transactions count for partition 0, which every reader has.
fn outcomes(events: &[Event], clock: Clock) -> BTreeMap<u64, (u32, Outcome, Duration)> {
    let (mut known, mut last_end) = (BTreeMap::new(), Duration::ZERO);
    for event in events {
        match *event {
            Event::Ack { t, p, seq, sent, .. } => {
                known.insert(seq, (p, Outcome::Acknowledged(clock.at(t)), clock.at(sent.unwrap_or(t))));
            }
            Event::Txn { t, n, end, .. } => {
                let outcome = outcome(end, clock.at(t));
                known.extend(
                    (0..TRANSACTION_RECORDS).map(|i| (n * TRANSACTION_RECORDS + i, (0, outcome, last_end))),
                );
                last_end = clock.at(t);
            }
            _ => {}
        }
    }
    known
}

pub(in crate::drill) fn reads(events: &[Event], clock: Clock) -> Vec<Read> {
    let read = |event: &Event| match event {
        Event::Rec { t, p, o, v } => {
            Some(Read { at: clock.at(*t), id: v.clone(), partition: *p, offset: *o, epoch: 0 })
        }
        _ => None,
    };
    events.iter().filter_map(read).collect()
}

pub(in crate::drill) fn errors(content: Content, events: &[Event], clock: Clock) -> Vec<Error> {
    let error = |event: &Event| match event {
        Event::Err { t, fatal, msg } => {
            Some(Error { at: clock.at(*t), is_fatal: *fatal, message: msg.clone() })
        }
        // These drivers never abort by choice.
        Event::Txn { t, a, end: TxnEnd::Aborted, .. } if content == Content::Attempts => {
            Some(Error { at: clock.at(*t), is_fatal: false, message: format!("attempt {a} was aborted") })
        }
        _ => None,
    };
    events.iter().filter_map(error).collect()
}

/// When a client last wrote or read a record.
pub(super) fn last_progress(events: &[Event], clock: Clock) -> Option<Duration> {
    events.iter().rev().find_map(|event| match event {
        Event::Ack { t, .. } | Event::Rec { t, .. } | Event::Txn { t, end: TxnEnd::Committed, .. } => {
            Some(clock.at(*t))
        }
        _ => None,
    })
}
