//! Moves that cannot end: their logs cannot be made, or a single instance cannot store those of a replicated chain.
//!
//! Clients go on with the old logs if their cluster can serve, and otherwise wait. No move is cancelled once the store has been given its
//! logs, because a restart might find them.

use super::super::{chain::Chain, reconciler::Reconciler};
use pointsman_core::cluster::health::Standing;
use std::time::Duration;

/// Pause before the logs of a failover are made again.
const RETRY: Duration = Duration::from_secs(1);

impl Reconciler {
    /// Why switches of a chain wait or are cancelled.
    pub(in super::super) fn switch_fault(&self, chain: &Chain) -> Option<String> {
        self.store_fault(chain).or_else(|| chain.one_log.as_ref()?.fault.clone())
    }

    /// The fault of the store, if switches of this chain depend on it. The leader of a fleet steps down instead.
    pub(in super::super) fn store_fault(&self, chain: &Chain) -> Option<String> {
        let error = self.writer.fault().filter(|_| self.fleet.is_none() && chain.wants_copies())?;
        Some(format!("the state cannot be stored: {error}"))
    }

    /// Whether the present move of a chain waits for the store without a limit. A move in place changes no replicated offset.
    pub(in super::super) fn must_store(&self, at: usize) -> bool {
        let chain = &self.chains[at];
        let both = chain.one_log.as_ref().zip(chain.machine.active());
        self.fleet.is_none() && chain.wants_copies() && both.is_some_and(|(logs, to)| !logs.is_home(to))
    }

    /// Cancels a switch whose logs wait for a store that fails.
    pub(super) fn check_store_fault(&mut self, at: usize) {
        let chain = &self.chains[at];
        if chain.one_log.as_ref().is_some_and(|logs| logs.measuring().is_some())
            && let Some(why) = self.store_fault(chain)
        {
            self.revert_switch(at, why);
        }
    }

    pub(in super::super) fn on_logs_failed(&mut self, at: usize, generation: u64, why: String) {
        let now = self.around.clock.now();
        let Chain { id, one_log, rules, .. } = &mut self.chains[at];
        let Some(logs) = one_log.as_mut().filter(|logs| logs.measuring() == Some(generation)) else { return };
        tracing::error!(
            virtual_cluster = id.name(),
            "a switch has failed, and has changed no offset: {why}; report this"
        );
        logs.interrupt();
        logs.late.cancel();
        // The prepared logs may be the cause.
        logs.preparation = Default::default();
        (logs.fault, logs.switch_at, logs.retry_at) =
            (Some(why.clone()), now + RETRY, now + rules.hold.max(RETRY));
        self.publish_next();
        self.revert_switch(at, why);
    }

    /// Returns to the cluster on which the logs are open, if it can serve.
    pub(super) fn revert_switch(&mut self, at: usize, why: String) {
        let Chain { machine, clusters, one_log: Some(logs), reverted_for, .. } = &mut self.chains[at] else {
            return;
        };
        let Some(home) = clusters.iter().find(|name| logs.is_on(name)).cloned() else { return };
        if machine.standing(&home) == Standing::Quorum && machine.active().is_some_and(|to| *to != home) {
            *reverted_for = Some(why);
            self.step_with(at, |machine, moment| machine.revert(home, moment));
        }
    }
}
