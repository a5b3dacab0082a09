//! Between the fence of a failover and its logs, a standby with a journal replays that.

use super::super::{chain::Chain, context::Context, effects::Effects, events::Event};
use crate::{
    kafka::Side,
    replication::{Copier, Recovered, Recovery},
};
use pointsman_core::{
    failover::moves::{Kind, Move, Step},
    log::{ReplayStage, SyncScope},
    observe::status::{Interrupted, InterruptedTransaction},
};
use std::{sync::Arc, time::Duration};

/// Pause after a failure.
const RETRY: Duration = Duration::from_secs(1);

impl Chain {
    fn needs_recovery(&self) -> bool {
        let Some((logs, active)) = self.one_log.as_ref().zip(self.machine.active()) else { return false };
        let has_manifests = logs.copiers.views.as_ref().is_some_and(|views| views.borrow().has_manifests);
        // The configuration may have changed since, for example by the removal of the lost cluster.
        let (members, scope) = (&logs.sync.members, Some(logs.sync.members.scope()));
        let was_in_sync = logs.id(active).and_then(|id| members.since(id, scope)).is_some();
        let had_journal =
            self.configured_scope().is_none_or(|own| SyncScope::decode(members.scope(), own).has_journal);
        (has_manifests || (self.wants_journal() && was_in_sync && had_journal))
            && !logs.is_on(active)
            && logs.moving.is_none_or(|moving| moving.kind() != Kind::Switch)
            && logs.copiers.unrecovered != Some(self.machine.since())
            && self.accepted_replay().is_none()
    }

    /// Whether a failover has to wait until its recovery succeeds.
    fn requires_recovery(&self) -> bool {
        self.machine.active().is_some_and(|active| self.in_sync_since(active).is_some())
    }

    /// The history says which transactions go on. The copier aborts their other halves by that list.
    fn record_recovery(&mut self, cx: &Context<'_>, Recovered { replay, continued, .. }: &Recovered) {
        let landmark = self.sides(cx).find(|side| side.id == replay.from).and_then(|side| side.landmark());
        let Some((logs, switch)) = self.one_log.as_ref().zip(self.switches.front_mut()) else { return };
        let mut all = switch.interrupted.take().map(|list| list.transactions.to_vec()).unwrap_or_default();
        all.retain(|open| !continued.contains(&open.transactional_id));
        let open = replay.transactions.iter().filter(|open| continued.contains(&open.name));
        all.extend(open.map(|open| InterruptedTransaction::half_of(open, open.source.producer)));
        switch.interrupted = Interrupted::new(&logs.name(replay.from), landmark, all);
        Interrupted::trim(self.switches.iter_mut());
    }

    /// Ends a recovery whose failover is no longer this instance's.
    pub(in super::super) fn check_recovery(&mut self, cx: &Context<'_>) {
        let (is_needed, since) = (!cx.follows() && self.needs_recovery(), self.machine.since());
        if let Some(logs) = &mut self.one_log {
            logs.copiers
                .recovery
                .take_if(|(own, recovery)| !is_needed || *own != since || !recovery.has_permit());
            logs.copiers.recovery_fault.take_if(|_| !is_needed);
        }
    }

    /// Whether the logs have to wait. It begins the recovery if it can.
    pub(in super::super) fn awaits_recovery(&mut self, cx: &Context<'_>) -> bool {
        self.check_recovery(cx);
        let Some((logs, active)) =
            self.one_log.as_ref().zip(self.machine.active()).filter(|_| self.needs_recovery())
        else {
            return false;
        };
        if logs.copiers.recovery.is_some() {
            return true;
        }
        let is_required = self.requires_recovery();
        // A failover without transactions loses no time.
        let is_used = logs.copiers.to(active).is_none_or(Copier::has_transactions)
            || (is_required && self.open_transactions(cx.chains(self), cx.now()) > 0);
        is_used && (self.start_recovery(cx).is_some() || is_required)
    }

    fn start_recovery(&mut self, cx: &Context<'_>) -> Option<()> {
        let now = cx.now();
        let logs = self.one_log.as_ref().filter(|logs| logs.copiers.recovery.is_none())?;
        let (active, since) = (self.machine.active()?, self.machine.since());
        let target = self.sides(cx).find(|side| side.cluster.name == *active)?;
        // Only its id is used, and the chain may no longer have it.
        let source = Side { id: logs.copiers.views.as_ref()?.borrow().clusters.home, ..target.clone() };
        let (around, producers) =
            (self.around_copier(cx)?, self.producers(cx, self.machine.term().saturating_sub(1))?);
        let stopped = logs.copiers.to(active).map(Copier::stop);
        let stopped = async move {
            if let Some(stopped) = stopped {
                stopped.await;
            }
        };
        let (id, events) = (self.id.clone(), cx.events.clone());
        let report = move |outcome| events.send(Event::Recovered(id, since, Box::new(outcome)));
        let logs = self.one_log.as_mut()?;
        logs.copiers.recovery =
            Some((since, Recovery::start(([source, target], around), producers, stopped, report)));
        logs.moving.get_or_insert_with(|| Move::new(Kind::Failover, Step::Fence, since, now));
        Some(())
    }

    pub(in super::super) fn on_recovered(
        &mut self,
        cx: &Context<'_>,
        since: u64,
        outcome: Result<Recovered, String>,
    ) -> Effects {
        self.check_recovery(cx);
        let is_required = self.requires_recovery();
        let covers_all = self.copy.synchronous.topics.is_empty() && self.copy.exclude.is_empty();
        let Self { id, one_log: Some(logs), .. } = self else { return Effects::NONE };
        if logs.copiers.recovery.take_if(|(own, _)| *own == since).is_none() {
            return Effects::NONE;
        }
        let recovered = match outcome {
            Ok(recovered) => recovered,
            Err(why) if !is_required => {
                tracing::warn!(
                    virtual_cluster = id.name(),
                    "the failover goes on without a journal, and can show a part of a transaction: {why}"
                );
                logs.copiers.unrecovered = Some(since);
                return self.switch_logs(cx);
            }
            Err(why) => {
                let why = format!("the journal cannot be replayed: {why}");
                tracing::error!(
                    virtual_cluster = id.name(),
                    "clients wait, because {why}; turning copy.journal off ends the wait, and gives up the acknowledged transactions in it"
                );
                (logs.copiers.recovery_fault, logs.switch_at) = (Some(why.clone()), cx.now() + RETRY);
                return self.revert_switch(cx, why);
            }
        };
        for (name, why) in &recovered.aborted {
            tracing::warn!(virtual_cluster = id.name(), transaction = ?name, "the failover aborts an open transaction: {why}");
        }
        tracing::info!(
            virtual_cluster = id.name(),
            "the journal is replayed, and {} open transactions go on",
            recovered.continued.len()
        );
        let has_all = is_required && covers_all && logs.sync.members.unprotected().next().is_none();
        let topics = Arc::make_mut(&mut logs.topics);
        topics.set_replay(ReplayStage::Accepted, Some(&recovered.replay));
        if has_all && recovered.aborted.is_empty() {
            topics.note_handover(recovered.replay.term);
        }
        self.record_recovery(cx, &recovered);
        self.switch_logs(cx)
    }
}
