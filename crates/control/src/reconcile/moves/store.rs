//! The last step of a move: its logs are stored and copied to the clusters before any client sees them.

use super::super::{
    chain::Chain,
    chain_logs::{ChainLogs, SwitchedLogs},
    events::Event,
    reconciler::Reconciler,
};
use pointsman_core::{failover::moves::Step, limits::LOGS_WAIT};
use tokio::time::timeout;

impl Reconciler {
    pub(in super::super) fn on_logs_made(&mut self, at: usize, made: SwitchedLogs) {
        let (chain, generation) = (&mut self.chains[at], made.generation);
        let Some(logs) = chain.one_log.as_mut().filter(|logs| logs.measuring() == Some(generation)) else {
            return;
        };
        let takes_in = !made.returned.is_empty();
        logs.prepare(made);
        if takes_in {
            // That cluster lacks the commits of its outage. They must survive a crash and the loss of the cluster that has them.
            chain.refresh_state(self.around.clock.now());
        }
        self.complete_step(at, Step::Measure, generation);
    }

    pub(super) fn store_logs(&mut self, at: usize, generation: u64) {
        if self.fleet.is_some() {
            // The leader of a fleet publishes nothing before it is stored.
            return self.complete_step(at, Step::Store, generation);
        }
        let (ticket, events) = (self.save(), self.events.clone());
        let must_store = self.must_store(at);
        let Chain { id, one_log, .. } = &self.chains[at];
        let (id, copies) = (id.clone(), one_log.iter().map(ChainLogs::copied).collect());
        self.around.tasks.spawn(async move {
            let (stored, ()) = tokio::join!(timeout(LOGS_WAIT, ticket.clone().stored()), await_copies(id.name(), copies));
            if stored.is_err() && must_store {
                tracing::warn!(virtual_cluster = id.name(), "clients wait until the logs of the switch are stored");
                ticket.stored().await;
            } else if stored.is_err() {
                tracing::error!(
                    virtual_cluster = id.name(),
                    "the logs of the switch could not be stored within {LOGS_WAIT:?}; the switch goes on. If Pointsman crashes before \
                     they are, consumers may skip records"
                );
            }
            events.send(Event::LogsStored(id, generation));
        });
    }

    pub(super) fn release_logs(&mut self, at: usize, generation: u64) {
        let now = self.around.clock.now();
        let chain = &mut self.chains[at];
        if !chain.one_log.as_mut().is_some_and(|logs| logs.adopt(generation, now)) {
            return;
        }
        self.amending.hurry(now);
        self.note_term(at);
        self.exchange_logs();
        // Each proposal of a fleet has a new generation. If one were left out, instances would conclude that they have missed the fence.
        if self.fleet.is_none() {
            self.publish_next();
        }
        // With a higher generation than every state that lacks these logs.
        self.save();
        if let Some(logs) = self.chains[at].one_log.as_mut().filter(|logs| logs.awaits_topics) {
            (logs.awaits_topics, logs.moved_at) = (false, Some(now));
            self.list_topics(at);
        }
        let Chain { id, machine, one_log: Some(logs), .. } = &self.chains[at] else { return };
        tracing::info!(
            virtual_cluster = id.name(),
            generation,
            topics = logs.logs().iter().count(),
            "the logs go on on {}",
            machine.active().map_or("no cluster", |active| &**active)
        );
    }
}

/// Waits for a limited time until the clusters have their copies of the state. A start may restore it from there.
pub(super) async fn await_copies(name: &str, copies: Vec<impl Future<Output = ()>>) {
    let copied = async move {
        for copy in copies {
            copy.await;
        }
    };
    if timeout(LOGS_WAIT, copied).await.is_err() {
        tracing::warn!(
            virtual_cluster = name,
            "the new logs were not copied to all clusters within {LOGS_WAIT:?}; clients go on"
        );
    }
}
