//! What the state keeps about the commits on standbys. It lies among the topic ids, so that every release reads it.

use super::Topics;
use crate::{
    fleet::facts::Correction,
    limits::COPY_CORRECTION_BYTES,
    log::{ClusterId, Corrections, Generation, Missed},
};
use std::{collections::BTreeMap, sync::Arc};

/// The [`Corrections`] of each group, as JSON. Its keys are no topics.
pub(super) const CORRECTIONS: ClusterId = ClusterId(0x7ff0);
/// For each topic a term, and the standbys that are settled in it, with commas between all.
const SETTLED: ClusterId = ClusterId(0x7ff1);

impl Topics {
    /// See [`CommitCopy::is_settled`](crate::log::CommitCopy::is_settled).
    pub fn is_settled(&self, topic: &str, standby: ClusterId, term: Generation) -> bool {
        self.settled(topic, term).is_some_and(|all| all.split(',').any(|id| id.parse() == Ok(standby.0)))
    }

    /// Sets that.
    pub fn settle(&mut self, topic: &Arc<str>, standby: ClusterId, term: Generation) {
        let others = self.settled(topic, term).map(|others| format!(",{others}")).unwrap_or_default();
        self.ids.entry(SETTLED).or_default().insert(topic.clone(), format!("{term},{}{others}", standby.0));
    }

    fn settled(&self, topic: &str, term: Generation) -> Option<&str> {
        let (stored, standbys) = self.ids.get(&SETTLED)?.get(topic)?.split_once(',')?;
        (stored.parse() == Ok(term)).then_some(standbys)
    }

    /// What clusters have missed of a group.
    pub fn corrections(&self, group: &str) -> Corrections {
        let text = self.ids.get(&CORRECTIONS).and_then(|groups| groups.get(group));
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// The groups of which a cluster has missed something.
    pub fn uncorrected(&self, cluster: ClusterId) -> impl Iterator<Item = &Arc<str>> {
        let groups = self.ids.get(&CORRECTIONS).into_iter().flat_map(BTreeMap::keys);
        groups.filter(move |group| self.corrections(group).contains_key(&cluster))
    }

    /// Adds corrections, oldest first. Returns the groups for which there was no room.
    pub fn add_corrections(&mut self, new: Vec<Correction>) -> Vec<Arc<str>> {
        let mut changed = BTreeMap::<Arc<str>, Corrections>::new();
        for correction in new {
            let all =
                changed.entry(correction.group.clone()).or_insert_with_key(|group| self.corrections(group));
            all.entry(ClusterId(correction.standby)).or_default().add(correction);
        }
        let (stored, mut refused) = (self.ids.entry(CORRECTIONS).or_default(), Vec::new());
        let mut bytes: usize = stored.iter().map(|(group, text)| group.len() + text.len()).sum();
        for (group, all) in changed {
            let others = bytes - stored.get(&group).map_or(0, |text| group.len() + text.len());
            match serde_json::to_string(&all) {
                Ok(text) if others + group.len() + text.len() <= COPY_CORRECTION_BYTES => {
                    bytes = others + group.len() + text.len();
                    stored.insert(group, text);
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
            self.forget_id(CORRECTIONS, group);
        } else if let Ok(text) = serde_json::to_string(&all) {
            self.ids.entry(CORRECTIONS).or_default().insert(group.clone(), text);
        }
    }

    /// The replication has ended.
    pub fn forget_commits(self: &mut Arc<Self>) {
        for key in [CORRECTIONS, SETTLED] {
            if self.ids.contains_key(&key) {
                Arc::make_mut(self).ids.remove(&key);
            }
        }
    }
}
