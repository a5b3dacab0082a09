//! A cluster: the logs of a topic's partitions, with transactions, and the offsets and members of groups.

use pointsman_core::log::Entry;
use std::collections::BTreeMap;

/// Steps after which an offset that was committed without a member expires.
pub(super) const RETENTION: usize = 90;

/// A record or a marker of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Written {
    /// Number of the write, over all clusters: it tells records apart.
    pub(super) serial: u32,
    /// The transaction that it belongs to.
    pub(super) transaction: Option<u32>,
    /// It ends the transaction.
    pub(super) marker: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub(super) log: Vec<Written>,
    pub(super) start: i64,
    /// Open transactions, with their first offset.
    pub(super) open: BTreeMap<u32, i64>,
    pub(super) aborted: BTreeMap<u32, i64>,
}

impl Partition {
    pub(super) fn end(&self) -> i64 {
        offset(self.log.len())
    }

    /// The last stable offset.
    pub(super) fn stable(&self) -> i64 {
        self.open.values().min().copied().unwrap_or_else(|| self.end())
    }

    pub(super) fn at(&self, at: i64) -> Option<Written> {
        self.log.get(usize::try_from(at).ok()?).copied()
    }

    /// Ends a transaction; returns its records.
    pub(super) fn end_transaction(&mut self, transaction: u32, commit: bool, serial: u32) -> Vec<u32> {
        let Some(first) = self.open.remove(&transaction) else { return Vec::new() };
        if !commit {
            self.aborted.insert(transaction, first);
        }
        self.log.push(Written { serial, transaction: Some(transaction), marker: true });
        let its = |written: &&Written| written.transaction == Some(transaction) && !written.marker;
        self.log.iter().filter(its).map(|written| written.serial).collect()
    }

    /// Loses what lies at and after an offset; returns it.
    pub(super) fn truncate(&mut self, end: i64) -> Vec<u32> {
        let lost = self.log.split_off(usize::try_from(end).unwrap_or(0).min(self.log.len()));
        self.start = self.start.min(end);
        self.open.retain(|_, first| *first < end);
        lost.iter().map(|written| written.serial).collect()
    }
}

/// An offset of a group, and when it was committed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kept {
    pub(super) entry: Entry,
    pub(super) at: usize,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Cluster {
    pub(super) up: bool,
    pub(super) partitions: Vec<Partition>,
    /// By reader, which stands for a group at a partition.
    pub(super) commits: BTreeMap<usize, Kept>,
    /// The current member of each group that has its coordinator here.
    pub(super) members: BTreeMap<usize, u32>,
}

impl Cluster {
    /// A group that has no member here loses its offsets some time after the commit.
    pub(super) fn expire(&mut self, now: usize, home: bool) {
        let old = |kept: &Kept| kept.at + RETENTION < now;
        let members = &self.members;
        let gone =
            self.commits.iter().filter(|(group, kept)| old(kept) && !(home && members.contains_key(group)));
        let gone: Vec<usize> = gone.map(|(group, _)| *group).collect();
        for group in gone {
            self.commits.remove(&group);
        }
    }
}

pub(super) fn offset(len: usize) -> i64 {
    i64::try_from(len).unwrap_or(i64::MAX)
}
