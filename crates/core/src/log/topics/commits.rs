//! What the state keeps about the commits on standbys.

use super::{
    Topics,
    values::{ByName, Json, Settled},
};
use crate::{
    fleet::facts::Correction,
    limits::COPY_CORRECTION_BYTES,
    log::{ClusterId, Corrections, Generation, Missed},
};
use std::{collections::BTreeMap, sync::Arc};

impl Topics {
    /// See [`CommitCopy::is_settled`](crate::log::CommitCopy::is_settled).
    pub fn is_settled(&self, topic: &str, standby: ClusterId, term: Generation) -> bool {
        self.settled_standbys(topic, term).contains(&standby)
    }

    /// Sets that.
    pub fn settle(&mut self, topic: &Arc<str>, standby: ClusterId, term: Generation) {
        let others = self.settled_standbys(topic, term).iter().copied();
        let standbys = [standby].into_iter().chain(others).collect();
        self.settled.insert(topic, Settled { term, standbys });
    }

    fn settled_standbys(&self, topic: &str, term: Generation) -> &[ClusterId] {
        match self.settled.get(topic) {
            Some(settled) if settled.term == term => settled.standbys.as_slice(),
            _ => &[],
        }
    }

    /// What clusters have missed of a group.
    pub fn corrections(&self, group: &str) -> Corrections {
        self.corrections.get(group).map(Json::value).cloned().unwrap_or_default()
    }

    /// The groups of which a cluster has missed something.
    pub fn uncorrected(&self, cluster: ClusterId) -> impl Iterator<Item = &Arc<str>> {
        let groups = self.corrections.iter().filter(move |(_, all)| all.value().contains_key(&cluster));
        groups.map(|(group, _)| group)
    }

    /// Adds corrections, oldest first. Returns the groups for which there was no room.
    pub fn add_corrections(&mut self, new: Vec<Correction>) -> Vec<Arc<str>> {
        let mut changed = BTreeMap::<Arc<str>, Corrections>::new();
        for correction in new {
            let all =
                changed.entry(correction.group.clone()).or_insert_with_key(|group| self.corrections(group));
            all.entry(ClusterId(correction.standby)).or_default().add(correction);
        }
        let (stored, mut refused) = (self.corrections.edit(), Vec::new());
        let mut bytes: usize = stored.iter().map(|(group, all)| stored_bytes(group, all)).sum();
        for (group, all) in changed {
            let others = bytes - stored.get(&group).map_or(0, |before| stored_bytes(&group, before));
            match Json::new(all) {
                Ok(all) if others + stored_bytes(&group, &all) <= COPY_CORRECTION_BYTES => {
                    bytes = others + stored_bytes(&group, &all);
                    stored.insert(group, all);
                }
                _ => refused.push(group),
            }
        }
        refused
    }

    /// Forgets what a cluster had missed of a group, unless it has missed more than is `done`.
    pub fn end_correction(&mut self, group: &Arc<str>, cluster: ClusterId, done: &Missed) {
        let mut all = self.corrections(group);
        all.retain(|on, missed| *on != cluster || *missed != *done);
        if all.is_empty() {
            self.corrections.remove(group);
        } else if let Ok(all) = Json::new(all) {
            self.corrections.insert(group, all);
        }
    }

    /// The replication has ended.
    pub fn forget_commits(self: &mut Arc<Self>) {
        if self.corrections.0.is_some() || self.settled.0.is_some() {
            let topics = Arc::make_mut(self);
            (topics.corrections, topics.settled) = (ByName::default(), ByName::default());
        }
    }
}

/// What the corrections of a group count against [`COPY_CORRECTION_BYTES`].
fn stored_bytes(group: &str, corrections: &Json<Corrections>) -> usize {
    group.len() + corrections.text().len()
}
