//! The comparison of two logs whose clusters delete and compact independently.
//!
//! A record that only one cluster has is no difference if
//! - the other log begins behind it,
//! - the topic is compacted, and its key has a newer record, or
//! - it is an expired tombstone, and the other cluster has no value for its key.

use super::super::link::Fault;
use pointsman_core::{log::OPEN, observe::replication::FindingKind};
use pointsman_wire::record::Record;
use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    ops::Range,
    sync::LazyLock,
};

/// Indexes of the two clusters.
const ACTIVE: usize = 0;
const STANDBY: usize = 1;

/// Keyed, so that nobody can make two records with the same digest.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// What is compared of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Digest {
    pub(super) number: i64,
    pub(super) timestamp: i64,
    key: Option<u64>,
    /// Of key, value and headers.
    content: u64,
    is_tombstone: bool,
}

/// A partition on one cluster.
pub(super) trait Records {
    /// Continues with these numbers. Up to [`OPEN`] means as far as records are committed.
    fn seek(&mut self, numbers: Range<i64>);
    async fn next(&mut self) -> Result<Option<Digest>, Fault>;
    /// The number at which the log begins.
    fn start(&self) -> i64;
    /// Reads again where the log begins and ends.
    async fn refresh(&mut self) -> Result<(), Fault>;
}

pub(super) struct Rules {
    /// The numbers at which the copy and the active cluster's log end.
    pub(super) copied: i64,
    pub(super) end: i64,
    /// Only for a compacted topic: tombstones up to this timestamp may be gone.
    pub(super) expired: Option<i64>,
    /// The most keys in memory. Each time that it is reached, the logs are read once more.
    pub(super) pending_keys: usize,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Equal(Counts),
    /// With the number of a record, and the difference in words.
    Different(i64, FindingKind, &'static str),
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) records: u64,
    pub(super) lag: u64,
    pub(super) trimmed: u64,
}

/// The newest record of a key so far, which only one cluster has.
struct Unmatched {
    number: i64,
    side: usize,
    is_expired: bool,
    /// Whether the other cluster's last record of the key is a value.
    has_older_value: bool,
}

type Pending = HashMap<u64, Unmatched>;

/// Compares the active cluster with the standby, and ends at a difference.
pub(super) async fn compare(sides: &mut [impl Records; 2], rules: &Rules) -> Result<Outcome, Fault> {
    let (mut counts, mut pending) = (Counts::default(), Pending::new());
    let mut heads = resume(sides, 0..rules.copied).await?;
    while let Some((side, record)) =
        (0..2).filter_map(|side| Some((side, heads[side]?))).min_by_key(|(_, of)| of.number)
    {
        let (number, other) = (record.number, 1 - side);
        match (heads[other].filter(|of| of.number == number), record.key.zip(rules.expired)) {
            (Some(copy), _) if copy != record => return Ok(record.changed(&copy)),
            (Some(_), key) => {
                counts.records += 1;
                key.and_then(|(key, _)| pending.remove(&key));
                heads[other] = sides[other].next().await?;
            }
            (None, _) if number < sides[other].start() => {}
            (None, Some((key, expired))) if number < rules.end => {
                let is_expired = record.is_tombstone && record.timestamp <= expired;
                pending.insert(key, Unmatched { number, side, is_expired, has_older_value: false });
            }
            (None, _) => return Ok(only_on(side, number)),
        }
        heads[side] = sides[side].next().await?;
        if pending.len() >= rules.pending_keys {
            if let Some(difference) = settle(sides, &mut pending, number + 1).await? {
                return Ok(difference);
            }
            heads = resume(sides, number + 1..rules.copied).await?;
        }
    }
    Ok(settle(sides, &mut pending, rules.copied).await?.unwrap_or(Outcome::Equal(counts)))
}

/// The first record of each cluster among those of these numbers that both should have.
async fn resume(sides: &mut [impl Records; 2], numbers: Range<i64>) -> Result<[Option<Digest>; 2], Fault> {
    let start = sides.iter().map(Records::start).fold(numbers.start, i64::max);
    sides.iter_mut().for_each(|side| side.seek(start..numbers.end));
    Ok([sides[ACTIVE].next().await?, sides[STANDBY].next().await?])
}

/// Searches both logs for what explains the pending records, and returns the first one that stays unexplained. A newer record lies at
/// `next` or later, and may not be copied yet.
async fn settle(
    sides: &mut [impl Records; 2],
    pending: &mut Pending,
    next: i64,
) -> Result<Option<Outcome>, Fault> {
    for (side, records) in sides.iter_mut().enumerate() {
        if pending.is_empty() {
            break;
        }
        records.refresh().await?;
        let lacks_tombstone = pending.values().any(|of| of.is_expired && of.side != side);
        records.seek(if lacks_tombstone { 0 } else { next }..OPEN);
        while !pending.is_empty()
            && let Some(record) = records.next().await?
        {
            let Some((key, known)) = record.key.and_then(|key| Some((key, pending.get_mut(&key)?))) else {
                continue;
            };
            if record.number > known.number {
                pending.remove(&key);
            } else if known.side != side {
                known.has_older_value = !record.is_tombstone;
            }
        }
    }
    let differs =
        |of: &Unmatched| (!of.is_expired || of.has_older_value) && of.number >= sides[1 - of.side].start();
    let first = pending.drain().map(|(_, of)| of).filter(differs).min_by_key(|of| of.number);
    Ok(first.map(|of| only_on(of.side, of.number)))
}

fn only_on(side: usize, number: i64) -> Outcome {
    match side {
        ACTIVE => Outcome::Different(number, FindingKind::Missing, "the standby lacks the record"),
        _ => Outcome::Different(number, FindingKind::Extra, "only the standby has the record"),
    }
}

impl Digest {
    pub(super) fn of(number: i64, record: &Record<'_>) -> Self {
        Self {
            number,
            timestamp: record.timestamp,
            key: record.key().map(|key| HASHER.hash_one(key)),
            content: HASHER.hash_one(record.content),
            is_tombstone: record.is_tombstone(),
        }
    }

    fn changed(&self, copy: &Self) -> Outcome {
        let why = match () {
            () if self.key != copy.key => "the keys differ",
            () if self.content != copy.content => "the values or headers differ",
            () => "the timestamps differ",
        };
        Outcome::Different(self.number, FindingKind::Changed, why)
    }
}
