//! The positions that Pointsman reported to the members of a group (`positions: one_log`).

use crate::{
    Now, TopicPartition,
    log::{Member, Position},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

/// The last position that was reported to a member for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reported {
    /// What its commits need.
    pub(crate) member: Member,
    /// The group had no commit, and begins where its client chooses. `began` is the end of the log at that time.
    pub(crate) is_new: bool,
    /// When the entries on all clusters were written last.
    #[serde(skip)]
    pub(crate) written: Now,
    /// The reported position, or the last commit since. Commits in transactions count when they enter another span or are on a siding.
    /// `None`: no position was reported.
    pub(crate) at: Option<Position>,
}

/// By topic and partition; and the partitions that may be on a siding.
#[derive(Debug, Default)]
pub(super) struct Positions(HashMap<Arc<str>, BTreeMap<i32, Reported>>, BTreeSet<TopicPartition>);

impl Positions {
    pub(super) fn get(&self, topic: &str, partition: i32) -> Option<Reported> {
        self.0.get(topic)?.get(&partition).copied()
    }

    pub(super) fn set(&mut self, topic: &Arc<str>, partition: i32, reported: Reported) {
        self.0.entry(topic.clone()).or_default().insert(partition, reported);
        if reported.at.is_some_and(|at| at.siding) {
            self.1.insert((topic.clone(), partition));
        } else if !self.1.is_empty() {
            self.1.remove(&(topic.clone(), partition));
        }
    }

    /// Takes out the positions on sidings that are finished. Returns whether there were any.
    pub(super) fn take_finished(&mut self, is_finished: impl Fn(&str, i32, Position) -> bool) -> bool {
        let Self(reported, sidings) = self;
        let mut found = false;
        sidings.retain(|(topic, partition)| {
            let at = reported.get(topic).and_then(|of_topic| of_topic.get(partition)?.at);
            let is_over = at.is_some_and(|at| is_finished(topic, *partition, at));
            found |= is_over;
            at.is_some() && !is_over
        });
        found
    }

    pub(super) fn remove(&mut self, topic: &str, partition: i32) {
        let Some(partitions) = self.0.get_mut(topic) else { return };
        partitions.remove(&partition);
        if partitions.is_empty() {
            self.0.remove(topic);
        }
    }

    /// The positions on sidings, with their topics and partitions.
    pub(super) fn sidings(&self) -> impl Iterator<Item = (&str, i32, Reported)> {
        self.1
            .iter()
            .filter_map(|(topic, partition)| Some((&**topic, *partition, self.get(topic, *partition)?)))
    }

    pub(super) fn has_sidings(&self) -> bool {
        !self.1.is_empty()
    }

    pub(super) fn forget_before(&mut self, generation: u64) {
        self.0.retain(|_, partitions| {
            partitions.retain(|_, reported| reported.member.generation >= generation);
            !partitions.is_empty()
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Bytes that they take, with nodes of the trees that may be half empty. Names are shared with the topology.
    pub(super) fn holds(&self) -> usize {
        let partitions: usize = self.0.values().map(BTreeMap::len).sum();
        self.0.len() * 2 * size_of::<(Arc<str>, BTreeMap<i32, Reported>)>()
            + partitions * 2 * size_of::<(i32, Reported)>()
            + self.1.len() * 2 * size_of::<TopicPartition>()
    }
}
