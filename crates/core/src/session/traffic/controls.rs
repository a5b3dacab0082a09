//! The limit and the breakers of a topic, for one client and one direction.

use crate::{
    Now, limits,
    traffic::{
        breaker::{Breaker, State},
        bucket::Bucket,
        quotas::Quota,
    },
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

#[derive(Debug)]
pub(super) struct Controls {
    /// The budget of the limit.
    bucket: Option<Arc<Bucket>>,
    pub(super) shared: Arc<Shared>,
}

/// What the topics under the same rules have in common.
#[derive(Debug)]
pub(super) struct Shared {
    /// The rate of the limit, and how often it was exceeded.
    limit: Option<(u64, Arc<AtomicU64>)>,
    pub(super) breakers: Vec<Arc<Breaker>>,
}

impl Shared {
    fn is_same(&self, other: &Self) -> bool {
        let limit = |of: &Self| of.limit.as_ref().map(|(rate, throttled)| (*rate, Arc::as_ptr(throttled)));
        limit(self) == limit(other)
            && self.breakers.iter().map(Arc::as_ptr).eq(other.breakers.iter().map(Arc::as_ptr))
    }
}

impl Controls {
    /// Shares memory with the first of `others` that has the same rules. `None`: no rule applies.
    pub(super) fn new<'a>(
        quota: Option<Quota>,
        breakers: Vec<Arc<Breaker>>,
        mut others: impl Iterator<Item = &'a Self>,
    ) -> Option<Self> {
        if quota.is_none() && breakers.is_empty() {
            return None;
        }
        let (bucket, limit) = quota.map(|quota| (quota.bucket, (quota.value, quota.throttled))).unzip();
        let own = Shared { limit, breakers };
        let same = others.find(|other| other.shared.is_same(&own));
        Some(Self { bucket, shared: same.map_or_else(|| Arc::new(own), |other| other.shared.clone()) })
    }

    pub(super) fn refusing(&self) -> Option<&Arc<Breaker>> {
        self.shared.breakers.iter().find(|breaker| breaker.state() == State::Refuse)
    }

    pub(super) fn holds(&self, now: Now) -> bool {
        self.shared.breakers.iter().any(|breaker| breaker.holds(now))
    }

    /// Whether so many bytes pass without any wait.
    pub(super) fn has_room(&self, bytes: u64, now: Now) -> bool {
        self.shared.breakers.iter().all(|breaker| breaker.state() == State::Closed)
            && self.bucket.as_ref().is_none_or(|bucket| bucket.debt_with(bytes, now).is_zero())
    }

    pub(super) fn debt(&self, now: Now) -> Duration {
        let debts = self.shared.breakers.iter().filter_map(|breaker| Some(breaker.bucket()?.debt(now)));
        debts.chain(self.bucket.as_ref().map(|bucket| bucket.debt(now))).max().unwrap_or_default()
    }

    /// How long a client has to wait that has waited `since`. It may overdraw by a tenth of that time, so that clients that retry seldom
    /// get their turn.
    pub(super) fn wait(&self, since: Option<Now>, now: Now) -> Duration {
        let waited = now.saturating_sub(since.unwrap_or(now));
        // Connections that pause instead of retrying can keep the debt high.
        self.debt(now).saturating_sub(waited / 10 + waited.saturating_sub(limits::PRODUCE_MUTE / 2))
    }

    /// The lowest rate in force.
    pub(super) fn rate(&self) -> Option<u64> {
        let rates = self.shared.breakers.iter().filter_map(|breaker| Some(breaker.bucket()?.rate));
        rates.chain(self.shared.limit.as_ref().map(|(rate, _)| *rate)).min()
    }

    pub(super) fn charge(&self, bytes: u64, now: Now) {
        self.shared.breakers.iter().for_each(|breaker| breaker.note_bytes(bytes, now));
        if let Some((bucket, (_, throttled))) = self.bucket.as_ref().zip(self.shared.limit.as_ref()) {
            bucket.take(bytes, now);
            if !bucket.debt(now).is_zero() {
                throttled.fetch_add(1, Relaxed);
            }
        }
    }
}
