//! Group offsets that open transactions will commit (`positions: one_log`). Other clusters get their entries after the transaction has
//! committed.
//!
//! TxnOffsetCommit goes to the coordinator of the group and EndTxn to that of the transaction: over two connections, as a rule.

use super::holders::Identity;
use crate::{
    Now,
    fleet::lockstep::{Outlet, Replica, Scope},
    groups::reported::Reported,
    log::{Commit, Generation},
    support::table::{self, Kind, Usage},
};
use serde::{Deserialize, Serialize};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// The offsets of one group in a transaction.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Pending {
    pub(crate) group: Box<str>,
    /// Who commits, if it says so.
    pub(crate) member: Option<Box<str>>,
    /// The logs are those of this generation.
    pub(crate) generation: Generation,
    pub(crate) offsets: Vec<Offset>,
}

/// The offset of a partition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Offset {
    pub(crate) topic: Arc<str>,
    pub(crate) partition: i32,
    /// The client's own.
    pub(crate) metadata: String,
    pub(crate) commit: Commit,
    /// The position that the group received before.
    pub(crate) reported: Reported,
}

/// By producer, as its client knows it. A commit that is not in here is written with the next one.
#[derive(Debug)]
pub struct PendingOffsets(Mutex<table::Table<(i64, i16), Vec<Pending>>>, OnceLock<Outlet>);

impl Default for PendingOffsets {
    fn default() -> Self {
        Self(Mutex::new(table::Table::new(Usage::of(Kind::PendingOffsets))), OnceLock::new())
    }
}

impl PendingOffsets {
    fn table(&self) -> MutexGuard<'_, table::Table<(i64, i16), Vec<Pending>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How full the table is.
    pub fn usage(&self) -> Arc<Usage> {
        self.table().usage().clone()
    }

    /// The coordinator of a group has taken offsets of a transaction. Later ones count.
    pub(crate) fn add(&self, producer: Identity, more: Pending, now: Now) {
        self.announce(producer, Some(&more));
        self.insert(producer, more, now);
    }

    /// Peers get the offsets, or (`None`) the end of their transaction.
    fn announce(&self, producer: Identity, offsets: Option<&Pending>) {
        if let Some(outlet) = self.1.get() {
            outlet.announce(&(producer, offsets));
        }
    }

    fn insert(&self, producer: Identity, mut more: Pending, now: Now) {
        let mut table = self.table();
        table.at(now);
        let key = (producer.id, producer.epoch);
        let mut all = table.remove(&key).unwrap_or_default();
        if let Some(at) = all.iter().position(|pending| pending.group == more.group) {
            let before = all.remove(at);
            if before.generation == more.generation {
                let is_older = |old: &Offset| {
                    !more.offsets.iter().any(|new| (&new.topic, new.partition) == (&old.topic, old.partition))
                };
                let older: Vec<Offset> = before.offsets.into_iter().filter(is_older).collect();
                more.offsets.extend(older);
            }
        }
        all.push(more);
        let bytes = all.iter().map(Pending::holds).sum();
        table.insert(key, all, bytes);
    }

    /// The transaction of this producer has ended.
    pub(crate) fn take(&self, producer: Identity) -> Vec<Pending> {
        self.announce(producer, None);
        self.table().remove(&(producer.id, producer.epoch)).unwrap_or_default()
    }
}

/// A new instance gets no earlier offsets: it could get them after the abort of their transaction.
impl Replica for PendingOffsets {
    fn connect(&self, outlet: Outlet) {
        self.1.get_or_init(|| outlet);
    }

    fn merge(&self, change: &str, _: u64, now: Now) {
        match serde_json::from_str::<(Identity, Option<Pending>)>(change) {
            Ok((producer, Some(more))) if !self.1.get().is_some_and(Outlet::is_out_of_step) => {
                self.insert(producer, more, now);
            }
            Ok((producer, _)) => drop(self.table().remove(&(producer.id, producer.epoch))),
            Err(_) => {}
        }
    }

    fn forget(&self, _: Scope) {
        self.table().clear();
    }
}

impl Pending {
    /// Bytes that it takes. Names of topics are shared with the topology.
    fn holds(&self) -> usize {
        let offset = |offset: &Offset| size_of::<Offset>() + offset.metadata.len();
        let member = self.member.as_ref().map_or(0, |member| member.len());
        size_of::<Self>() + self.group.len() + member + self.offsets.iter().map(offset).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{ClusterId, Entry, Member};

    const P: Identity = Identity { id: 5, epoch: 3 };

    fn pending(group: &str, generation: Generation, offsets: &[(i32, i64)]) -> Pending {
        let member = Member { generation, home: ClusterId(0), read_at_home: 0, began: 0, entered: None };
        let reported = Reported { member, is_new: false, at: None, written: Now::ZERO };
        let offset = |(partition, offset): &(i32, i64)| {
            let home = Entry { offset: *offset, stamp: None };
            let commit = Commit { home, others: [].into_iter().collect(), entered: None, join_again: false };
            Offset { topic: "t".into(), partition: *partition, metadata: String::new(), commit, reported }
        };
        Pending {
            group: group.into(),
            member: None,
            generation,
            offsets: offsets.iter().map(offset).collect(),
        }
    }

    #[test]
    fn the_last_offsets_of_each_group_count_and_only_for_their_producer() {
        let offsets = PendingOffsets::default();
        offsets.add(P, pending("g", 2, &[(0, 10), (1, 20)]), Now::ZERO);
        offsets.add(P, pending("h", 2, &[(0, 5)]), Now::ZERO);
        offsets.add(P, pending("g", 2, &[(0, 11)]), Now::ZERO);
        assert_eq!(offsets.take(Identity { epoch: 4, ..P }), []);
        assert_eq!(offsets.take(P), [pending("h", 2, &[(0, 5)]), pending("g", 2, &[(0, 11), (1, 20)])]);
        assert_eq!((offsets.take(P), offsets.usage().bytes.value()), (Vec::new(), 0));
    }

    #[test]
    fn offsets_of_before_a_switch_are_left_out() {
        let offsets = PendingOffsets::default();
        offsets.add(P, pending("g", 2, &[(1, 20)]), Now::ZERO);
        offsets.add(P, pending("g", 3, &[(0, 11)]), Now::ZERO);
        assert_eq!(offsets.take(P), [pending("g", 3, &[(0, 11)])]);
    }
}
