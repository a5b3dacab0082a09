//! The wait for the old cluster's answers to produces before a planned switch. The failover machine limits it.

use super::{chain::Chain, chain_logs::ChainLogs, events::Event, reconciler::Reconciler};
use pointsman_core::failover::Input;

impl Chain {
    /// Whether its machine lets a cluster settle. Passthrough sees no requests, and one log per partition settles when it closes its spans,
    /// except in a fleet.
    pub(super) fn settles(&self, in_fleet: bool) -> bool {
        self.passthrough.is_none() && (in_fleet || self.one_log.is_none())
    }
}

impl Reconciler {
    /// Steps the machine when no instance has a produce in flight any more.
    pub(super) fn check_settling(&mut self, at: usize) {
        let chain = &mut self.chains[at];
        // The leader of a fleet publishes only what is stored.
        let published = self.snapshots.borrow().generation;
        let (planned, in_place) =
            (chain.machine.settling(), chain.one_log.as_ref().and_then(ChainLogs::settling_in_fleet));
        let Some(generation) = planned.or(in_place).filter(|generation| *generation <= published) else {
            return;
        };
        if std::mem::replace(&mut chain.settling, generation) != generation {
            let (fence, events, id) = (self.around.fence.clone(), self.events.clone(), chain.id.clone());
            // The fence that follows ends this wait at the latest.
            self.around.tasks.spawn(async move {
                fence.passed(id.virtual_cluster(), generation).await;
                events.send(Event::Answered(id, generation));
            });
        }
        if planned.is_some() && self.has_settled(at, generation) {
            self.step(at, Input::Settled { generation });
        }
    }

    pub(super) fn has_settled(&self, at: usize, generation: u64) -> bool {
        self.chains[at].settled >= generation
            && self.reports_on(at).all(|report| report.settled >= generation)
    }
}
