//! Switches of a chain with `positions: one_log`.
//!
//! ```text
//!  planned: settle ─▶ fence ─▶ make logs ─▶ store them ─▶ publish the new cluster
//!  failover:          fence ─▶ make logs ─▶ store them ─▶ publish the new cluster
//!  in place: settle ─▶ make logs ─▶ store them ─▶ publish the same cluster
//! ```
//!
//! To *settle* is to let the active cluster answer the produces in flight while no other request begins. Only then are the final end offsets
//! of its logs known. Clients wait until the end. Each step has a deadline, because traffic is more important than exact numbers: without them a
//! log gets more room.

use super::{
    super::{chain::Chain, events::Event, publish, reconciler::Reconciler},
    members::can_switch,
    plan::{Plan, report_passed_over},
};
use crate::reconcile::chain_logs::SwitchedLogs;
use pointsman_core::{
    limits::{ENDS_WAIT, FENCE_WAIT, LOGS_WAIT, SETTLE_WAIT},
    log::Logs,
};
use std::time::Duration;
use tokio::time::timeout;

/// The leader of a fleet distrusts the end offsets of a cluster that it has not reached for so long: other instances may have used it since.
const ENDS_TRUSTED: Duration = Duration::from_secs(5);

impl Reconciler {
    /// Begins a switch. Before the fence of a planned one the old cluster answers what is in flight. Returns whether it does so now.
    pub(in super::super) fn settle(&mut self, at: usize, generation: u64) -> bool {
        let (now, answered) = (self.around.clock.now(), self.has_settled(at, self.chains[at].settling));
        let Chain { machine, one_log, .. } = &mut self.chains[at];
        let Some(logs) = one_log else { return false };
        logs.interrupt();
        if !machine.planned().is_some_and(|[from, _]| logs.is_on(from)) {
            return false;
        }
        if self.fleet.is_some() {
            // The machine has let all instances settle.
            (logs.settled, logs.quiet_since) = (Some(answered), answered.then_some(now));
            return false;
        }
        machine.extend_fence(now + SETTLE_WAIT + FENCE_WAIT);
        self.await_answers(at, generation);
        self.save();
        true
    }

    pub(super) fn await_answers(&mut self, at: usize, generation: u64) {
        let chain = &mut self.chains[at];
        let id = chain.id.clone();
        if let Some(logs) = &mut chain.one_log {
            logs.settling = Some(generation);
        }
        self.publish(generation);
        if let Some(fleet) = &mut self.fleet {
            // `advance_in_place` goes on.
            fleet.chains[at].settles_by = self.around.clock.now() + SETTLE_WAIT;
            return;
        }
        let (fence, events) = (self.around.fence.clone(), self.events.clone());
        self.around.tasks.spawn(async move {
            let answered = timeout(SETTLE_WAIT, fence.passed(id.virtual_cluster(), generation)).await.is_ok();
            if !answered {
                tracing::warn!(
                    virtual_cluster = id.name(),
                    "produces are still in flight after {SETTLE_WAIT:?}; clients will retry them"
                );
            }
            events.send(Event::Settled(id, generation, answered));
        });
    }

    pub(in super::super) fn on_settled(&mut self, at: usize, generation: u64, answered: bool) {
        let now = self.around.clock.now();
        let chain = &mut self.chains[at];
        let hold = chain.rules.hold;
        let Some(logs) = chain.one_log.as_mut().filter(|logs| logs.settling == Some(generation)) else {
            return;
        };
        (logs.settled, logs.quiet_since) = (Some(answered), answered.then_some(now));
        if let (Some(active), true) = (chain.machine.active().cloned(), answered) {
            return self.make_logs(at, &active, generation);
        }
        logs.settling = None;
        let catch_up = chain.rules.catch_up;
        chain
            .machine
            .extend_fence(now + if catch_up.is_zero() { FENCE_WAIT } else { 4 * FENCE_WAIT + catch_up });
        if chain.machine.active().is_some() {
            // Another time: nothing urges.
            logs.retry_at = now + hold;
            logs.late.cancel();
            return self.publish_next();
        }
        self.publish_next();
        let ticket = self.save();
        self.await_fence(at, generation, ticket);
    }

    /// Opens the logs on the cluster that has just become active, if they are open on another one. Until that is stored, no cluster serves.
    pub(in super::super) fn switch_logs(&mut self, at: usize) {
        let now = self.around.clock.now();
        let Chain { machine, one_log: Some(logs), .. } = &mut self.chains[at] else { return };
        let Some(active) = machine.active().cloned() else { return };
        logs.settling = None;
        logs.begin(&active);
        if logs.is_on(&active) {
            self.note_term(at);
        } else if logs.settled.is_some() || can_switch(logs, &self.clusters, &active, now) {
            (logs.awaited_until, logs.moved_at) = (now + FENCE_WAIT, Some(now));
            self.make_logs(at, &active, self.generation);
        }
        // Otherwise `check_logs` does it as soon as enough is known.
    }

    /// Takes note of the present term of a chain: its connections serve readers also after it.
    pub(in super::super) fn note_term(&mut self, at: usize) {
        let chain = &mut self.chains[at];
        let active = chain.machine.active();
        let cluster = self.clusters.iter().find(|c| Some(&c.config.name) == active);
        let term = cluster.map(|cluster| publish::term(chain, &cluster.shared));
        if let (Some(logs), Some(term)) = (&mut chain.one_log, term) {
            logs.serve(term);
        }
    }

    /// Makes the logs that come of a switch, in a task of its own: there may be many.
    pub(super) fn make_logs(&mut self, at: usize, to: &str, generation: u64) {
        self.exchange_logs();
        self.report_switch(at, to);
        let chain = &self.chains[at];
        let Some(logs) = &chain.one_log else { return };
        let plan = Plan::new(logs, &self.clusters, chain, to, generation);
        let Some(Plan { mut switch, clusters, returned, gone, mut topics }) = plan else { return };
        let old = self.clusters.iter().find(|c| logs.id(&c.config.name) == Some(switch.from));
        let verdict = old.filter(|_| self.fleet.is_some()).map(|old| old.health.verdict());
        // A new leader does not know whether the cluster has settled.
        let settled = logs.settled.or(verdict.is_some_and(|own| own.quorum()).then_some(false));
        let is_blind =
            verdict.is_some_and(|own| !own.quorum() && self.around.clock.now() >= own.since + ENDS_TRUSTED);
        let ends = old.zip(settled).map(|(old, is_exact)| {
            (old.poller.asker().final_ends(logs.quiet_since), old.shared.ends.clone(), is_exact)
        });
        let new = self.clusters.iter().find(|c| *c.config.name == *to && switch.returns_tables(logs.logs()));
        let new_ends = new.map(|new| new.poller.asker().present_ends());
        let (mut before, id, events) = (logs.logs().clone(), chain.id.clone(), self.events.clone());
        gone.iter().for_each(|topic| before.remove(topic));
        self.around.tasks.spawn(async move {
            if let Some((ends, polled, is_exact)) = ends {
                // The poller may have to end another poll first.
                let limit = 2 * ENDS_WAIT;
                let ends = timeout(limit, ends).await;
                if ends.is_err() {
                    tracing::warn!(
                        virtual_cluster = id.name(),
                        "the final end offsets were not read within {limit:?}; the switch goes on, and offsets jump as at a failover"
                    );
                }
                switch.exact = ends.ok().filter(|_| is_exact).unwrap_or_default();
                switch.polled = polled.all();
            }
            if is_blind {
                switch.forget_ends();
            }
            if let Some(ends) = new_ends {
                switch.take_table_ends(&timeout(2 * ENDS_WAIT, ends).await.unwrap_or_default());
            }
            report_passed_over(&switch, &before, &mut topics);
            let logs = tokio::task::spawn_blocking(move || before.switched(&switch)).await;
            let logs = logs.unwrap_or_else(|error| {
                // Clients would wait for ever.
                tracing::error!(
                    virtual_cluster = id.name(),
                    "the logs could not be made: {error}; consumers go on at the offsets of the active cluster"
                );
                Logs::default()
            });
            let made = SwitchedLogs { generation, clusters, logs, topics: topics.into(), returned };
            events.send(Event::LogsMade(id, Box::new(made)));
        });
        if let Some(logs) = &mut self.chains[at].one_log {
            logs.pending = Some(generation);
        }
    }

    pub(in super::super) fn on_logs_made(&mut self, at: usize, made: SwitchedLogs) {
        let (chain, generation) = (&mut self.chains[at], made.generation);
        let id = chain.id.clone();
        let Some(logs) = chain.one_log.as_mut().filter(|logs| logs.pending == Some(generation)) else {
            return;
        };
        let takes_in = !made.returned.is_empty();
        logs.prepare(made);
        if takes_in {
            // That cluster lacks the commits of its outage. They must survive a crash and the loss of the cluster that has them.
            chain.refresh_state(self.around.clock.now());
        }
        if self.fleet.is_some() {
            // The leader of a fleet publishes nothing before it is stored.
            return self.on_logs_stored(at, generation);
        }
        let (ticket, events) = (self.save(), self.events.clone());
        let copied = self.chains[at].one_log.as_ref().map(|logs| logs.copies.written());
        let copied = async move {
            if let Some(copied) = copied {
                copied.await;
            }
        };
        self.around.tasks.spawn(async move {
            let (stored, copied) = tokio::join!(timeout(LOGS_WAIT, ticket.stored()), timeout(LOGS_WAIT, copied));
            if copied.is_err() {
                tracing::warn!(
                    virtual_cluster = id.name(),
                    "the logs of the switch were not copied to all clusters within {LOGS_WAIT:?}; the switch goes on"
                );
            }
            if stored.is_err() {
                tracing::error!(
                    virtual_cluster = id.name(),
                    "the logs of the switch could not be stored within {LOGS_WAIT:?}; the switch goes on. If Pointsman crashes before \
                     they are, consumers may skip records"
                );
            }
            events.send(Event::LogsStored(id, generation));
        });
    }

    pub(in super::super) fn on_logs_stored(&mut self, at: usize, generation: u64) {
        let now = self.around.clock.now();
        let chain = &mut self.chains[at];
        if !chain.one_log.as_mut().is_some_and(|logs| logs.adopt(generation, now)) {
            return;
        }
        self.note_term(at);
        self.exchange_logs();
        // Each proposal of a fleet has a new generation. If one were left out, instances would conclude that they have missed the fence.
        if self.fleet.is_none() {
            self.publish_next();
        }
        // With a higher generation than every state that lacks these logs.
        self.save();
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
