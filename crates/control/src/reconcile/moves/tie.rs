//! When a chain leaves a cluster that exactly half of the instances miss (`docs/decisions/0062-decider.md`).
//!
//! The other half still serve, so the move must lose nothing. It is a rescue that is cancelled unless the copy is complete.

use super::{
    super::{chain::Chain, context::Context},
    rescue::DOUBLINGS,
};
use crate::clock::Clock;
use pointsman_core::{
    failover::Reason,
    limits::{FLAPPING, TIE_WAIT},
};
use std::{sync::Arc, time::Duration};

impl Chain {
    /// With each vote on an outage.
    pub(super) fn note_tie(&mut self, cx: &Context<'_>) {
        let both = cx.reach().zip(self.serving()).filter(|_| self.wants_copies());
        let is_tied = both.is_some_and(|(reach, active)| reach.is_missed_by_half(active));
        self.outage.tied_since = is_tied.then(|| self.outage.tied_since.unwrap_or(cx.now()));
    }

    /// The standby to move to now.
    pub(super) fn tie_breaker(&self, cx: &Context<'_>) -> Option<Arc<str>> {
        let has_lasted = self.outage.tied_since.is_some_and(|since| cx.now() >= since + self.tie_wait());
        let (reach, active) = cx.reach().zip(self.serving()).filter(|_| has_lasted)?;
        if !self.machine.fails_over() || self.store_fault(cx).is_some() {
            return None;
        }
        let is_better =
            |name: &&Arc<str>| reach.breaks_tie([active, name]) && self.can_take_all(cx, [active, name]);
        self.clusters.iter().find(is_better).cloned()
    }

    /// A move that is cancelled has held the clients that are well, so each recent one doubles the wait.
    fn tie_wait(&self) -> Duration {
        let is_recent = |at_ms| Duration::from_millis(Clock::unix_ms().saturating_sub(at_ms)) < FLAPPING;
        let cancelled = self
            .switches
            .iter()
            .take_while(|last| last.cause == Some(Reason::Behind) && is_recent(last.at_ms));
        TIE_WAIT * (1 << cancelled.take(DOUBLINGS).count())
    }

    /// Whether a standby has a running copy of every topic, and could serve it.
    fn can_take_all(&self, cx: &Context<'_>, [active, standby]: [&Arc<str>; 2]) -> bool {
        let copier = self.one_log.as_ref().and_then(|logs| logs.copiers.to(standby));
        let Some(((from, to), copier)) = cx.monitor(active).zip(cx.monitor(standby)).zip(copier) else {
            return false;
        };
        let (served, topology) = (self.served_by(cx), from.shared.topology.load());
        copier.progress().topics.iter().all(|copy| copy.stopped_partitions == 0)
            && !topology.topics.keys().any(|topic| served.has(topic) && self.copy.excludes(topic))
            && self.veto(cx, from, to).is_none()
            && self.rescue_obstacle(cx, standby).is_none()
    }
}
