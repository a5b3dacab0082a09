//! The step of a move that reads the ends of a chain's logs, and makes the new ones.
//!
//! Clients wait meanwhile. Each read has a deadline, because traffic is more important than exact numbers: without them a log gets more room.

use super::{
    super::{
        chain::Chain,
        chain_logs::{ChainLogs, SwitchedLogs},
        cluster::ClusterMonitor,
        context::Context,
        effects::{Effect, Effects},
        events::Event,
        publish,
    },
    members::can_switch,
    plan::{Plan, deleted, report_passed_over},
};
use crate::tasks::{catch_panic, spawn_blocking};
use pointsman_core::{
    Now,
    failover::moves::{Kind, Move, Step},
    limits::{ENDS_WAIT, FENCE_WAIT, MANY_PARTITIONS},
    log::{ReplayStage, Rule},
};
use std::{future::Future, time::Duration};
use tokio::time::timeout;

/// The leader of a fleet distrusts the end offsets of a cluster that it has not reached for so long: other instances may have used it since.
const ENDS_TRUSTED: Duration = Duration::from_secs(5);
/// Between two polls of the ends, so that a broker does not work on both at once.
const LIST_AFTER: Duration = Duration::from_millis(500);
const PANICKED: &str = "the task that makes the logs has panicked";

impl Chain {
    /// Lists the topics of a cluster that has become active. A long list follows when clients have gone on, unless a topic with a log is unknown.
    pub(in super::super) fn list_topics(&self, active: &ClusterMonitor) {
        let knows_all = |logs: &ChainLogs| {
            logs.id(&active.config.name).is_some_and(|id| deleted(logs, id, active).is_empty())
        };
        match active.partitions() > MANY_PARTITIONS && self.one_log.as_ref().is_some_and(knows_all) {
            true => active.refresher.refresh_after(LIST_AFTER),
            false => active.refresher.refresh(),
        }
    }

    /// Opens the logs on the cluster that has just become active, if they are open on another one. Until that is stored, no cluster serves.
    pub(in super::super) fn switch_logs(&mut self, cx: &Context<'_>) -> Effects {
        let now = cx.now();
        let Self { machine, one_log: Some(logs), .. } = self else { return Effects::NONE };
        let Some(active) = machine.active().cloned() else { return Effects::NONE };
        logs.begin(&active);
        if logs.is_on(&active) {
            logs.interrupt();
            self.note_term(cx);
        } else if logs.moving.is_some_and(|of| of.kind() == Kind::Switch)
            || can_switch(logs, cx.clusters, &active, now)
        {
            (logs.awaited_until, logs.moved_at) = (now + FENCE_WAIT, Some(now));
            if !self.awaits_recovery(cx) {
                return self.measure(cx, cx.decisions.generation);
            }
        }
        // Otherwise `check_logs` does it as soon as enough is known.
        Effects::NONE
    }

    /// Takes note of the present term of a chain: its connections serve readers also after it.
    pub(in super::super) fn note_term(&mut self, cx: &Context<'_>) {
        let active = self.machine.active();
        let cluster = cx.clusters.iter().find(|c| Some(&c.config.name) == active);
        let term = cluster.map(|cluster| publish::term(self, &cluster.shared));
        if let (Some(logs), Some(term)) = (&mut self.one_log, term) {
            logs.serve(term);
        }
    }

    /// What is known now of a switch to this cluster.
    pub(super) fn plan(&self, cx: &Context<'_>, to: &str, generation: u64) -> Option<Plan> {
        let logs = self.one_log.as_ref()?;
        let mut plan = Plan::new(logs, cx.clusters, self, to, generation)?;
        plan.switch.is_in_fleet = cx.fleet.is_some();
        plan.switch.unprotected = logs.sync.members.unprotected().cloned().collect();
        plan.switch.copied = logs.copiers.wanted(plan.switch.topics.iter().flatten().map(|(topic, _)| topic));
        if plan.switch.from != plan.switch.to {
            let accepted = self.accepted_replay().filter(|replay| replay.to == plan.switch.to);
            // After a failover amid a replay, its transactions still have to be aborted there.
            let begun = logs
                .topics
                .replay(ReplayStage::Begun)
                .filter(|replay| replay.to == plan.switch.to && accepted.is_none());
            plan.topics.set_replay(ReplayStage::Begun, begun.as_ref());
            plan.topics.set_replay(ReplayStage::Accepted, accepted.as_ref());
            (plan.switch.replayed, plan.switch.undecided) =
                accepted.map(|replay| (replay.tails, replay.undecided)).unwrap_or_default();
        }
        Some(plan)
    }

    /// Makes the logs that come of a switch, in a task of its own: there may be many.
    pub(in super::super) fn measure(&self, cx: &Context<'_>, generation: u64) -> Effects {
        let now = cx.now();
        let Some(to) = self.machine.active().cloned() else { return Effects::NONE };
        Effects::of([Effect::ExchangeLogs]).then(move |chain, cx| {
            chain.report_switch(cx, &to);
            Effects::of([Effect::KeepFormerCommits(now)])
                .then(move |chain, cx| chain.make_logs(cx, &to, generation, now))
        })
    }

    fn make_logs(&mut self, cx: &Context<'_>, to: &str, generation: u64, now: Now) {
        let elsewhere = self.in_use_elsewhere(cx, to);
        let Some(logs) = &self.one_log else { return };
        let plan = self.plan(cx, to, generation);
        let Some(Plan { mut switch, clusters, returned, gone, mut topics }) = plan else { return };
        let old = cx.clusters.iter().find(|c| logs.id(&c.config.name) == Some(switch.from));
        let verdict = old.filter(|_| cx.fleet.is_some()).map(|old| old.health.verdict());
        // A new process or leader does not know whether the cluster has settled.
        let mut moving =
            logs.moving.unwrap_or_else(|| Move::new(Kind::Failover, Step::Fence, generation, now));
        moving.enter(Step::Measure, generation, now);
        let is_failover = moving.kind() == Kind::Failover && Rule::Continuity.holds();
        switch.in_sync = self.in_sync_since(to).filter(|_| is_failover).map(|_| self.copy.clone());
        if switch.in_sync.is_some() && !self.copy.synchronous.unclean_failover && Rule::Waiting.holds() {
            switch.unprotected.iter().for_each(|topic| topics.set_waiting(topic, Some(switch.from)));
        }
        if is_failover {
            topics.set_had_unprotected(!switch.unprotected.is_empty());
        }
        let standby = self.sides(cx).find(|side| side.id == switch.to && switch.to != switch.from);
        let stamping = standby.clone().map(|side| crate::replication::restore_append_time(side, &mut topics));
        let standby = standby.filter(|_| self.wants_copies());
        let rescued = old.filter(|old| {
            self.outage.is_rescue && moving.kind() == Kind::Failover && old.health.verdict().quorum()
        });
        let unavailable = rescued.map(|old| old.inspector.found.troubles().clone());
        let has_caught_up = !self.rules.catch_up.is_zero() || self.in_sync_since(to).is_some();
        if moving.kind() == Kind::Switch && self.wants_copies() && has_caught_up {
            topics.note_handover(self.machine.term().saturating_sub(1));
        }
        let loss = self.loss_words(self.machine.active()).filter(|_| is_failover);
        let settled = (moving.kind() != Kind::Failover).then(|| moving.quiet_since().is_some());
        let settled =
            settled.or(rescued.map(|_| true)).or(verdict.is_some_and(|own| own.quorum()).then_some(false));
        let is_blind = verdict.is_some_and(|own| !own.quorum() && now >= own.since + ENDS_TRUSTED);
        let ends = old.zip(settled).map(|(old, is_exact)| {
            (old.poller.asker().final_ends(moving.quiet_since()), old.shared.ends.clone(), is_exact)
        });
        let new = cx.clusters.iter().find(|c| *c.config.name == *to && switch.returns_tables(logs.logs()));
        let new_ends = new.map(|new| new.poller.asker().present_ends());
        let target = cx.clusters.iter().find(|c| *c.config.name == *to && switch.in_sync.is_some());
        let (target, known) = (target.map(|new| new.shared.clone()), logs.topics.clone());
        let (mut before, id) = (logs.logs().clone(), self.id.clone());
        gone.iter().for_each(|topic| before.remove(topic));
        let Some(logs) = &mut self.one_log else { return };
        (logs.moving, logs.sync.loss) = (Some(moving), loss);
        // Another instance confirms the fence after this time, also with copies in flight.
        let has_overdue_copies = switch.is_in_fleet && now >= logs.fenced.0 + ENDS_WAIT;
        let copied = logs.copiers.settle(to, moving.kind() == Kind::InPlace, elsewhere, standby);
        let prepared = logs.preparation.borrow().logs.clone();
        self.spawn_measure(cx, generation, async move {
            let mut copied = std::pin::pin!(copied);
            // Late records in flight belong before the final ends.
            let closed = if switch.to == switch.from { None } else { Some(copied.as_mut().await) };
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
                unavailable.inspect(|unavailable| switch.doubt_ends(unavailable.keys()));
            }
            if is_blind {
                switch.forget_ends();
            }
            if let Some(ends) = new_ends {
                switch.take_table_ends(&timeout(2 * ENDS_WAIT, ends).await.unwrap_or_default());
            }
            // By now records with acks=1 are visible, so late ones can be compared with them.
            let copied = match closed {
                Some(ends) => ends,
                None => copied.await,
            };
            if let Some(stamping) = stamping {
                stamping.await;
            }
            // A new leader may only now have learnt of a topic that the former one has created there.
            if let Some((target, holding)) = target.zip(switch.live.get_mut(&switch.to)) {
                let deleted = known.deleted(switch.to, &target.topology.load());
                holding.deleted.retain(|topic| deleted.contains(topic));
            }
            switch.take_copied_ends(&before, &copied.known);
            (switch.settled, switch.has_overdue_copies) = (copied.settled, has_overdue_copies);
            report_passed_over(&switch, &before, &mut topics);
            let made = spawn_blocking(move || {
                let (logs, taken) = prepared.switched(&before, &switch);
                switch.check(&before, &logs).map(|()| (logs, taken))
            });
            let (logs, taken) = made.await.map_err(|_| PANICKED)?.map_err(|broken| broken.to_string())?;
            if taken > 0 {
                tracing::info!(virtual_cluster = id.name(), "the logs of {taken} idle topics were prepared");
            }
            Ok(SwitchedLogs { generation, clusters, logs, topics: topics.into(), returned })
        });
    }

    /// Reports the outcome of `work`, whatever it is. Logs that must be stored wait until the store has taken their fence, because until then
    /// the switch can still be cancelled.
    fn spawn_measure(
        &self,
        cx: &Context<'_>,
        generation: u64,
        work: impl Future<Output = Result<SwitchedLogs, String>> + Send + 'static,
    ) {
        let (events, work) = (cx.events.clone(), catch_panic(work));
        let fence = self
            .must_store(cx)
            .then(|| self.fence_ticket.clone().unwrap_or_else(|| cx.decisions.writer.ticket()));
        let id = self.id.clone();
        cx.around.tasks.spawn(async move {
            let made = match work.await.unwrap_or_else(|| Err(PANICKED.into())) {
                Ok(made) => made,
                Err(why) => return events.send(Event::LogsFailed(id, generation, why)),
            };
            if let Some(fence) = fence {
                fence.stored().await;
            }
            events.send(Event::LogsMade(id, Box::new(made)));
        });
    }
}
