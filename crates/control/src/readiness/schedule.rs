//! The rounds of each chain and of etcd: one at a time, with the result of the last.

use super::{
    kinds::{FAILED, PENDING},
    scope::Memory,
};
use crate::{
    state::chain_id::ChainId,
    tasks::{Tasks, catch_panic},
};
use pointsman_core::{
    Now,
    limits::READINESS_GRACE,
    observe::readiness::{Finding, LastRehearsal},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::{Mutex, watch};
use tokio_util::sync::DropGuard;

/// The rounds under the present configuration.
#[derive(Default)]
pub(crate) struct Checks {
    pub(crate) due: Now,
    pub(crate) etcd: Rounds,
    pub(crate) chains: BTreeMap<ChainId, Watched>,
}

/// The rounds of a chain. They count only while its line-up stays the same.
pub(crate) struct Watched {
    /// The active cluster, and then the standbys with quorum.
    pub(crate) line_up: Vec<Arc<str>>,
    pub(crate) since: Now,
    pub(crate) memories: Vec<Arc<Mutex<Memory>>>,
    /// For each standby of the line-up.
    pub(crate) rehearsals: Vec<(Arc<str>, watch::Sender<Option<LastRehearsal>>)>,
    pub(crate) rounds: Rounds,
    /// The time between them: the configured one, or more for a very large cluster.
    pub(crate) interval: Duration,
}

/// Dropping it ends the running round.
#[derive(Default)]
pub(crate) struct Rounds {
    started: Option<(Now, DropGuard)>,
    last: watch::Sender<Option<Round>>,
}

/// A round that has ended.
#[derive(Debug, Clone)]
pub(crate) struct Round {
    pub(super) begun: Now,
    pub(super) findings: Arc<[Finding]>,
}

impl Rounds {
    pub(crate) fn is_due(&self, now: Now, interval: Duration) -> bool {
        self.started.as_ref().is_none_or(|(begun, _)| {
            now >= *begun + interval && self.last().is_some_and(|last| last.begun == *begun)
        })
    }

    pub(crate) fn start(
        &mut self,
        begun: Now,
        tasks: &Tasks,
        round: impl Future<Output = Vec<Finding>> + Send + 'static,
    ) {
        let (tasks, last, round) = (tasks.child(), self.last.clone(), catch_panic(round));
        tasks.spawn(async move {
            let findings = round.await.unwrap_or_else(|| vec![FAILED.found(None, "a check has panicked")]);
            last.send_replace(Some(Round { begun, findings: findings.into() }));
        });
        self.started = Some((begun, tasks.stop.drop_guard()));
    }

    pub(crate) fn last(&self) -> Option<Round> {
        self.last.borrow().clone()
    }
}

/// The findings of a round, with one more if it is missing or stale.
pub(super) fn findings(round: Option<&Round>, subject: &str, now: Now, interval: Duration) -> Vec<Finding> {
    let Some(round) = round else {
        return vec![PENDING.found(None, &format!("no check of {subject} has ended since the last change"))];
    };
    let age = now.saturating_sub(round.begun);
    let stale = (age > interval + READINESS_GRACE)
        .then(|| PENDING.found(None, &format!("the last check of {subject} is {} s old", age.as_secs())));
    round.findings.iter().cloned().chain(stale).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::observe::readiness::Severity;

    #[test]
    fn a_missing_or_stale_round_is_never_green() {
        let clean = Round { begun: Now::ZERO, findings: [].into() };

        let found = [(None, 0), (Some(&clean), 30), (Some(&clean), 31)].map(|(round, now)| {
            findings(round, "x", Now::from_secs(now), Duration::from_secs(10)).first().map(|of| of.severity)
        });

        assert_eq!(found, [Some(Severity::Unknown), None, Some(Severity::Unknown)]);
    }
}
