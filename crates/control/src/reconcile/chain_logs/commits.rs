//! Stores what sessions and copiers have found out about the commits on standbys.

use super::ChainLogs;
use crate::replication::{Change, CommitNews};
use pointsman_core::{Now, failover::moves::Step, fleet::facts::Fact, log::Places};
use std::{sync::Arc, time::Duration};

/// For so long a standby keeps places that its direct commits may need. A failed coordinator must not stop the copy of records.
const SETTLED_WITHIN: Duration = Duration::from_secs(10);

impl ChainLogs {
    /// Takes the corrections that were seen; a follower passes them on. Returns whether the state has changed.
    pub(in super::super) fn take_corrections(&mut self, follows: bool) -> bool {
        if let Some(journal) = self.journal().filter(|_| follows) {
            drop(self.copiers.missed_elsewhere.take());
            self.copiers.missed.take().into_iter().for_each(|missed| journal.note(Fact::Missed(missed)));
            return false;
        } else if self.has_topics_of_move() {
            return false;
        }
        let new = [self.copiers.missed_elsewhere.take(), self.copiers.missed.take()].concat();
        if new.is_empty() {
            return false;
        }
        let topics = Arc::make_mut(&mut self.topics);
        // No copier would ever end those of a cluster that has left the chain.
        for (_, removed) in self.ids.iter().filter(|(name, _)| !self.chain.contains(name)) {
            for group in Vec::from_iter(topics.uncorrected(*removed).cloned()) {
                topics.end_correction(&group, *removed, &topics.corrections(&group)[removed]);
            }
        }
        let refused = topics.add_corrections(new);
        if let Some(group) = refused.first() {
            tracing::warn!(
                ?group,
                groups = refused.len(),
                "a standby has missed more deletions and resets of offsets than the state takes; check these groups when it is back"
            );
        }
        true
    }

    /// Returns whether they were taken. A copier repeats them until they are.
    pub(in super::super) fn take_commit_news(&mut self, news: &CommitNews) -> bool {
        if self.has_topics_of_move() {
            return false;
        }
        let topics = Arc::make_mut(&mut self.topics);
        for (group, cluster, done) in &news.corrected {
            topics.end_correction(group, *cluster, done);
        }
        for topic in &news.settled {
            if !topics.is_settled(topic, news.standby, news.term) {
                topics.settle(topic, news.standby, news.term);
            }
        }
        true
    }

    /// Leaves out the changes after which a direct commit on their standby could no longer be translated. `up_since`: of that standby.
    pub(in super::super) fn await_commits(&self, changes: &mut Vec<Change>, up_since: Now, now: Now) {
        let is_recent = now < up_since.max(self.started).max(self.fenced.0) + SETTLED_WITHIN;
        let Some(views) = self.copiers.views.as_ref().filter(|_| is_recent) else { return };
        let published = views.borrow().published.clone();
        let first = |places: Option<&Places>| Some(places?.spans().first()?.real);
        changes.retain(|Change { log: (topic, index), clusters: [_, standby], before, after, .. }| {
            let forgets = first(before.places(*standby))
                .is_some_and(|before| first(after.as_ref()).is_none_or(|after| after > before));
            !forgets || published.commit_copy((topic, *index), *standby).is_none_or(|copy| copy.is_settled)
        });
    }

    /// Whether a move has taken the topics, and will replace them.
    pub(super) fn has_topics_of_move(&self) -> bool {
        self.moving.is_some_and(|moving| moving.step() >= Step::Measure)
    }
}
