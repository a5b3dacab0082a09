//! Moves that cannot end: their logs cannot be made, or a single instance cannot store those of a replicated chain.
//!
//! Clients go on with the old logs if their cluster can serve, and otherwise wait. No move is cancelled once the store has been given its
//! logs, because a restart might find them.

use super::super::{
    calls::MoveCall,
    chain::Chain,
    context::Context,
    effects::{Effect, Effects},
};
use pointsman_core::cluster::health::Standing;
use std::time::Duration;

/// Pause before the logs of a failover are made again.
const RETRY: Duration = Duration::from_secs(1);

impl Chain {
    /// Why switches of a chain wait or are cancelled.
    pub(in super::super) fn switch_fault(&self, cx: &Context<'_>) -> Option<String> {
        self.store_fault(cx).or_else(|| self.logs_fault().cloned())
    }

    /// Why the logs of a switch could not be made. In a fleet only the leader knows that.
    pub(in super::super) fn logs_fault(&self) -> Option<&String> {
        let logs = self.one_log.as_ref()?;
        logs.copiers.recovery_fault.as_ref().or(logs.fault.as_ref())
    }

    /// The fault of the store, if switches of this chain depend on it. The leader of a fleet steps down instead.
    pub(in super::super) fn store_fault(&self, cx: &Context<'_>) -> Option<String> {
        let error = cx.decisions.writer.fault().filter(|_| cx.fleet.is_none() && self.wants_copies())?;
        Some(format!("the state cannot be stored: {error}"))
    }

    /// Whether the present move of a chain waits for the store without a limit. A move in place changes no replicated offset.
    pub(in super::super) fn must_store(&self, cx: &Context<'_>) -> bool {
        let both = self.one_log.as_ref().zip(self.machine.active());
        cx.fleet.is_none() && self.wants_copies() && both.is_some_and(|(logs, to)| !logs.is_home(to))
    }

    /// Cancels a switch whose logs wait for a store that fails.
    pub(super) fn check_store_fault(&mut self, cx: &Context<'_>) -> Effects {
        if self.one_log.as_ref().is_some_and(|logs| logs.measuring().is_some())
            && let Some(why) = self.store_fault(cx)
        {
            return self.revert_switch(cx, why);
        }
        Effects::NONE
    }

    pub(in super::super) fn on_logs_failed(
        &mut self,
        cx: &Context<'_>,
        generation: u64,
        why: String,
    ) -> Effects {
        let now = cx.now();
        let Self { id, one_log, rules, .. } = self;
        let Some(logs) = one_log.as_mut().filter(|logs| logs.measuring() == Some(generation)) else {
            return Effects::NONE;
        };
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
        Effects::of([Effect::PublishNext]).then(MoveCall::Revert(why))
    }

    /// Returns to the cluster on which the logs are open, if it can serve.
    pub(super) fn revert_switch(&mut self, cx: &Context<'_>, why: String) -> Effects {
        let Self { machine, clusters, one_log: Some(logs), reverted_for, .. } = self else {
            return Effects::NONE;
        };
        let Some(home) = clusters.iter().find(|name| logs.is_on(name)).cloned() else { return Effects::NONE };
        if machine.standing(&home) == Standing::Quorum && machine.active().is_some_and(|to| *to != home) {
            *reverted_for = Some(why);
            return self.step_with(cx, |machine, moment| machine.revert(home, moment));
        }
        Effects::NONE
    }
}
