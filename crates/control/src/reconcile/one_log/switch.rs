//! The step of a move that makes a chain's new logs: it gathers (`situation.rs`), reads (`reads.rs`), and
//! [decides](pointsman_core::log::switchover). `moves/store.rs` stores the result.

use super::{
    super::{
        calls::MeasureCall,
        chain::Chain,
        chain_logs::{ChainLogs, SwitchedLogs},
        cluster::ClusterMonitor,
        context::Context,
        effects::{Effect, Effects},
        events::Event,
        publish,
    },
    members::can_switch,
    plan::deleted,
    reads::Reads,
    situation::Gathered,
};
use crate::{
    kafka::Side,
    replication::{Intrusions, Repeats},
    tasks::{catch_panic, spawn_blocking},
};
use pointsman_core::{
    Now,
    cluster::LogOffsets,
    failover::moves::{Kind, Move, Step},
    limits::{FENCE_WAIT, MANY_PARTITIONS},
    log::{
        Rule,
        switchover::{Outcome, Situation},
    },
};
use std::{future::Future, time::Duration};

/// Between two polls of the ends, so that a broker does not work on both at once.
const LIST_AFTER: Duration = Duration::from_millis(500);
const PANICKED: &str = "the task that makes the logs has panicked";

impl MeasureCall {
    pub(in super::super) fn run(self, chain: &mut Chain, cx: &Context<'_>) -> Effects {
        match self {
            Self::Report { to, generation, now } => {
                chain.report_switch(cx, &to);
                Effects::of([Effect::KeepFormerCommits(now)]).then(Self::MakeLogs { to, generation, now })
            }
            Self::MakeLogs { to, generation, now } => {
                chain.make_logs(cx, &to, generation, now);
                Effects::NONE
            }
        }
    }
}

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
        } else if cx.may_be_cut_off(&active) {
            // Only a leader that reaches the cluster can replay its journal, and read where its copies end.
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

    /// Makes the logs that come of a switch, in a task of its own: there may be many.
    pub(in super::super) fn measure(&self, cx: &Context<'_>, generation: u64) -> Effects {
        let now = cx.now();
        let Some(to) = self.machine.active().cloned() else { return Effects::NONE };
        Effects::of([Effect::ExchangeLogs]).then(MeasureCall::Report { to, generation, now })
    }

    /// Gathers the situation, and starts the task that reads what it asks for and then decides.
    fn make_logs(&mut self, cx: &Context<'_>, to: &str, generation: u64, now: Now) {
        let elsewhere = self.in_use_elsewhere(cx, to);
        let Some(logs) = &self.one_log else { return };
        // A new process or leader does not know whether the cluster has settled.
        let mut moving =
            logs.moving.unwrap_or_else(|| Move::new(Kind::Failover, Step::Fence, generation, now));
        moving.enter(Step::Measure, generation, now);
        let Some(Gathered { situation, clusters, returned }) = self.gather(cx, to, moving, now) else {
            return;
        };
        let is_failover = moving.kind() == Kind::Failover && Rule::Continuity.holds();
        let loss = self.loss_words(self.machine.active()).filter(|_| is_failover);
        let standby = self.standby_of(cx, &situation.planned);
        let reads = Reads::begin(cx, logs, &situation, moving, standby.clone());
        let (id, standby) = (self.id.clone(), standby.filter(|_| self.wants_copies()));
        let repairs = standby.clone().and_then(|target| {
            Some((self.intrusions(cx, &situation, target.clone()), self.repeats(cx, &situation, target)?))
        });

        let Some(logs) = &mut self.one_log else { return };
        (logs.moving, logs.sync.loss) = (Some(moving), loss);
        let copies = logs.copiers.settle(to, moving.kind() == Kind::InPlace, elsewhere, standby);
        let copies = async move {
            let mut ends = copies.await;
            if let Some((intrusions, repeats)) = repairs {
                let repairs = Box::pin(intrusions.repairs(&ends)).await;
                Box::pin(repeats.complete(repairs, &mut ends)).await;
            }
            ends
        };
        let prepared = logs.preparation.borrow().logs.clone();
        self.spawn_measure(cx, generation, async move {
            let readings = reads.finish(id.name(), copies).await;
            let decided = spawn_blocking(move || situation.decide(readings, &prepared)).await;
            let outcome = decided.map_err(|_| PANICKED)?.map_err(|broken| broken.to_string())?;
            log_outcome(id.name(), &outcome);
            Ok(SwitchedLogs {
                generation,
                clusters,
                logs: outcome.logs,
                topics: outcome.topics.into(),
                returned,
            })
        });
    }

    fn intrusions(
        &self,
        cx: &Context<'_>,
        Situation { planned, logs, .. }: &Situation,
        target: Side,
    ) -> Intrusions {
        let mut vouched = LogOffsets::default();
        let reported =
            cx.others().filter_map(|(_, of)| of.copied.get(self.id.name())?.get(&target.cluster.name));
        reported.for_each(|ends| vouched.merge(ends, i64::max));
        let tables = &planned.tables | &planned.maybe_tables;
        Intrusions { target, logs: logs.clone(), tables, vouched, now: cx.now() }
    }

    /// `None`: this instance has no permit.
    fn repeats(
        &self,
        cx: &Context<'_>,
        Situation { logs, topics, .. }: &Situation,
        target: Side,
    ) -> Option<Repeats> {
        let topology = target.cluster.topology.load();
        let due = topics.repeats().filter(|(topic, repeat)| {
            logs.get(topic, repeat.partition()).is_some_and(|log| repeat.is_current(log, target.id))
                && topology.topics.get(*topic).is_some_and(|found| found.id == topics.id(target.id, topic))
        });
        let due =
            Vec::from_iter(due.map(|(topic, repeat)| ((topic.clone(), repeat.partition()), repeat.clone())));
        Some(Repeats { target, due, searched: Vec::new(), has_permit: self.around_copier(cx)?.has_permit })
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

fn log_outcome(virtual_cluster: &str, Outcome { passed_over, prepared: taken, .. }: &Outcome) {
    for (topic, records) in passed_over {
        tracing::warn!(
            "running consumers of the compacted topic {topic} may have passed over up to {records} records; let them read it \
             again from the beginning"
        );
    }
    if *taken > 0 {
        tracing::info!(virtual_cluster, "the logs of {taken} idle topics were prepared");
    }
}
