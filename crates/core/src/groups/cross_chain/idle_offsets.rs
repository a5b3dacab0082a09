//! Offsets of classic groups that have not changed for a while, on chains where the group has no members. Kafka deletes such an offset
//! `offsets.retention.minutes` after its commit, so `rules/mesh/renewal.rs` commits it again.
//!
//! A renewal must not overwrite a newer commit. So a partition counts as idle only if two checks found the same offset and no commit passed
//! in between, and its commits wait while it is renewed.

use crate::{
    Now, TopicPartition, limits,
    support::table::{Kind, Table, Usage},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

#[derive(Debug)]
pub(crate) struct IdleOffsets(Mutex<Table<Box<str>, Group>>);

#[derive(Debug, Default)]
struct Group {
    last_heartbeat: Now,
    next_check: Now,
    /// What the last check found, without partitions that were committed since.
    found: Offsets,
    /// What is being renewed, and until when at most.
    renewing: (Offsets, Now),
}

impl Default for IdleOffsets {
    fn default() -> Self {
        Self(Mutex::new(Table::new(Usage::of(Kind::IdleOffsets))))
    }
}

impl IdleOffsets {
    fn table(&self) -> MutexGuard<'_, Table<Box<str>, Group>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn usage(&self) -> Arc<Usage> {
        self.table().usage().clone()
    }

    /// Notes a heartbeat. Returns whether [`begin_check`](Self::begin_check) has something to do.
    pub(crate) fn note_heartbeat(&self, group: &str, now: Now) -> bool {
        self.table().peek_mut(group).is_none_or(|group| {
            group.last_heartbeat = now;
            now >= group.next_check
        })
    }

    pub(crate) fn has_live_member(&self, group: &str, now: Now) -> bool {
        self.table().peek(group).is_some_and(|group| now < group.last_heartbeat + limits::LIVE_MEMBERS.unused)
    }

    /// The group has a live member. Returns true to one caller per interval.
    pub(crate) fn begin_check(&self, name: &str, now: Now) -> bool {
        let (mut table, next_check) = (self.table(), now + limits::OFFSET_RENEWAL);
        table.at(now);
        let Some(group) = table.get(name) else {
            table.insert(
                name.into(),
                Group { last_heartbeat: now, next_check, ..Group::default() },
                name.len(),
            );
            return false;
        };
        let is_due = now >= group.next_check;
        if is_due {
            group.next_check = next_check;
        }
        is_due
    }

    /// Takes what a check has found, and returns the idle part of it.
    pub(crate) fn begin_renewal(&self, name: &str, found: Offsets, now: Now) -> Offsets {
        let mut table = self.table();
        let Some(group) = table.get(name) else { return Offsets::new() };
        let mut idle = std::mem::replace(&mut group.found, found);
        idle.retain(|partition, offset| group.found.get(partition) == Some(offset));
        group.renewing = (idle.clone(), now + limits::MESH_SESSION);
        let entry = |(topic, _): &TopicPartition| 4 * size_of::<(TopicPartition, i64)>() + topic.len();
        let bytes = name.len() + group.found.keys().map(entry).sum::<usize>();
        table.weigh(name, bytes);
        idle
    }

    pub(crate) fn end_renewal(&self, group: &str) {
        if let Some(group) = self.table().peek_mut(group) {
            group.renewing.0.clear();
        }
    }

    /// Notes a commit. Returns false if it has to be retried, because one of its partitions is being renewed.
    pub(crate) fn admit_commit(&self, group: &str, partitions: &[TopicPartition], now: Now) -> bool {
        let mut table = self.table();
        let Some(Group { found, renewing: (renewing, until), .. }) = table.peek_mut(group) else {
            return true;
        };
        for partition in partitions {
            found.remove(partition);
        }
        now >= *until || !partitions.iter().any(|partition| renewing.contains_key(partition))
    }
}
