//! The last step of a move: its logs are stored and copied to the clusters before any client sees them.

use super::super::{
    calls::{LogsCall, MoveCall},
    chain::Chain,
    chain_logs::{ChainLogs, SwitchedLogs},
    context::Context,
    effects::{Effect, Effects},
    events::Event,
};
use pointsman_core::{Now, failover::moves::Step, limits::LOGS_WAIT};
use std::future::Future;
use tokio::time::timeout;

impl Chain {
    pub(in super::super) fn on_logs_made(&mut self, cx: &Context<'_>, made: SwitchedLogs) -> Effects {
        let generation = made.generation;
        let Some(logs) = self.one_log.as_mut().filter(|logs| logs.measuring() == Some(generation)) else {
            return Effects::NONE;
        };
        let takes_in = !made.returned.is_empty();
        logs.prepare(made);
        if takes_in {
            // That cluster lacks the commits of its outage. They must survive a crash and the loss of the cluster that has them.
            self.refresh_state(cx.now());
        }
        self.complete_step(cx, Step::Measure, generation)
    }

    pub(super) fn store_logs(&mut self, cx: &Context<'_>, generation: u64) -> Effects {
        if cx.fleet.is_some() {
            // The leader of a fleet publishes nothing before it is stored.
            return self.complete_step(cx, Step::Store, generation);
        }
        Effects::of([Effect::Save]).then(MoveCall::AwaitStore(generation))
    }

    /// Reports when the store and the clusters have the newest state.
    pub(super) fn await_store(&self, cx: &Context<'_>, generation: u64) {
        let (ticket, events) = (cx.decisions.writer.ticket(), cx.events.clone());
        let must_store = self.must_store(cx);
        let Self { id, one_log, .. } = self;
        let (id, copies) = (id.clone(), one_log.iter().map(ChainLogs::copied).collect());
        cx.around.tasks.spawn(async move {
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

    pub(super) fn release_logs(&mut self, cx: &Context<'_>, generation: u64) -> Effects {
        let now = cx.now();
        if !self.one_log.as_mut().is_some_and(|logs| logs.adopt(generation, now)) {
            return Effects::NONE;
        }
        Effects::of([Effect::Hurry(now)])
            .then(LogsCall::NoteTerm)
            .and([Effect::ExchangeLogs])
            // Each proposal of a fleet has a new generation. If one were left out, instances would conclude that they have missed the fence.
            .and(cx.fleet.is_none().then_some(Effect::PublishNext))
            // With a higher generation than every state that lacks these logs.
            .and([Effect::Save])
            .then(MoveCall::End(generation, now))
    }

    pub(super) fn end_move(&mut self, cx: &Context<'_>, generation: u64, now: Now) {
        if let Some(logs) = self.one_log.as_mut().filter(|logs| logs.awaits_topics) {
            (logs.awaits_topics, logs.moved_at) = (false, Some(now));
            self.list_active_topics(cx);
        }
        let Self { id, machine, one_log: Some(logs), .. } = self else { return };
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
