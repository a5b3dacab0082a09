//! The topics whose history a standby has refused. This is not stored: a new copier meets the same refusal, or no longer needs it.

use pointsman_core::{
    Now,
    limits::COPY_READY_LAG,
    log::settings::Refused,
    observe::replication::{CopyState, TopicCopy},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// A batch that is still refused after this time needs an operator.
const ADAPTED_WITHIN: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Refusals {
    batches: Mutex<BTreeMap<Arc<str>, Refusal>>,
    unrestrained: Mutex<BTreeSet<Arc<str>>>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Refusal {
    pub(super) refused: Refused,
    /// When that last grew.
    pub(super) at: Now,
}

impl Refusals {
    pub(super) fn of(&self, topic: &str) -> Refusal {
        self.all().get(topic).copied().unwrap_or_default()
    }

    /// Notes the error code of a batch of so many bytes. Returns whether other settings may yet help; `None`: no setting causes it.
    pub(super) fn note(&self, topic: &Arc<str>, code: i16, bytes: usize, now: Now) -> Option<bool> {
        self.add(topic, |refused| refused.with(code, bytes), now)
    }

    pub(super) fn add(
        &self,
        topic: &Arc<str>,
        with: impl FnOnce(Refused) -> Option<Refused>,
        now: Now,
    ) -> Option<bool> {
        let mut all = self.all();
        let before = all.get(topic).copied().unwrap_or_default();
        let refused = with(before.refused)?;
        let at = if refused == before.refused { before.at } else { now };
        all.insert(topic.clone(), Refusal { refused, at });
        Some(now < at + ADAPTED_WITHIN)
    }

    /// Forgets the topics whose copy has caught up. `copies`: ordered by name.
    pub(super) fn expire(&self, copies: &[TopicCopy], now: Now) {
        let is_behind = |copy: &TopicCopy| {
            copy.state != CopyState::Following || copy.lag_seconds >= COPY_READY_LAG.as_secs()
        };
        self.unrestrained().retain(|topic| {
            copies.is_empty() || copies.binary_search_by(|copy| copy.topic.cmp(topic)).is_ok()
        });
        self.all().retain(|topic, refusal| {
            now < refusal.at + ADAPTED_WITHIN + COPY_READY_LAG
                || copies
                    .binary_search_by(|copy| copy.topic.cmp(topic))
                    .is_ok_and(|at| is_behind(&copies[at]))
        });
    }

    /// The tables whose compaction the standby refuses to delay.
    pub(super) fn unrestrained(&self) -> MutexGuard<'_, BTreeSet<Arc<str>>> {
        self.unrestrained.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, Refusal>> {
        self.batches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
