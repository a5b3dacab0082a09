//! Gathers the [`Situation`] of a switch. It changes nothing.

use super::{
    super::{chain::Chain, cluster::ClusterMonitor, context::Context},
    plan::Plan,
};
use crate::{clock::Clock, kafka::Side, replication::lacking_append_time};
use pointsman_core::{
    Now,
    failover::moves::{Kind, Move},
    limits::ENDS_WAIT,
    log::{
        ChainSwitch, ClusterId, Clusters, ReplayStage,
        switchover::{Departure, Former, Situation},
    },
};
use std::time::Duration;

/// The leader of a fleet distrusts the end offsets of a cluster that it has not reached for so long: other instances may have used it since.
const ENDS_TRUSTED: Duration = Duration::from_secs(5);

/// The input of a switch, and the parts of its result that no reading changes.
pub(super) struct Gathered {
    pub(super) situation: Situation,
    /// Which clusters are live afterwards.
    pub(super) clusters: Clusters,
    /// Those that it takes in.
    pub(super) returned: Vec<ClusterId>,
}

impl Chain {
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

    pub(super) fn gather(&self, cx: &Context<'_>, to: &str, moving: Move, now: Now) -> Option<Gathered> {
        let logs = self.one_log.as_ref()?;
        let Plan { mut switch, clusters, returned, gone, topics } = self.plan(cx, to, moving.generation())?;
        let former = cx.monitor(&logs.name(switch.from));
        let left = former.filter(|_| self.wants_copies() && switch.from != switch.to);
        let reported = left.and_then(|left| self.reported_growth(cx, left));
        let needs_ceilings =
            moving.kind() == Kind::Failover && self.in_sync_since(to).is_none() && reported.is_none();
        match left.map(|left| self.ceilings(cx, left)) {
            Some(Ok(ceilings)) => switch.ceilings = ceilings,
            Some(Err(why)) if needs_ceilings => {
                tracing::warn!(
                    virtual_cluster = self.id.name(),
                    "offsets jump by a million or more, because nobody knows which ones clients have seen: {why}; restart a job that limits \
                 its steps by offsets once without that limit"
                );
            }
            _ => {}
        }
        let mut before = logs.logs().clone();
        gone.iter().for_each(|topic| before.remove(topic));
        let standby = self.standby_of(cx, &switch);
        // Another instance confirms the fence after this time, also with copies in flight.
        let has_overdue_copies =
            switch.is_in_fleet && now >= logs.fenced.0 + ENDS_WAIT && !self.has_no_copies_in_flight(cx);
        let situation = Situation {
            logs: before,
            departure: self.departure(to, moving, former),
            former: former
                .filter(|_| switch.is_in_fleet || reported.is_some())
                .map_or(Former::Polled, |former| seen(former, now)),
            reported,
            append_time: standby.map(|standby| lacking_append_time(&standby, &topics)).unwrap_or_default(),
            has_overdue_copies,
            now: Clock::unix_ms() / 1000,
            planned: switch,
            topics,
        };
        Some(Gathered { situation, clusters, returned })
    }

    /// The target of a switch, unless that is one in place.
    pub(super) fn standby_of(&self, cx: &Context<'_>, switch: &ChainSwitch) -> Option<Side> {
        self.sides(cx).find(|side| side.id == switch.to && switch.to != switch.from)
    }

    fn departure(&self, to: &str, moving: Move, former: Option<&ClusterMonitor>) -> Departure {
        let is_in_sync = self.in_sync_since(to).is_some();
        if moving.kind() == Kind::Failover {
            let rescued = former.filter(|former| self.outage.is_rescue && former.health.verdict().quorum());
            return Departure::Failover {
                in_sync: is_in_sync.then(|| self.copy.clone()),
                unavailable: rescued
                    .map(|former| former.inspector.found.troubles().keys().cloned().collect()),
            };
        }
        let has_caught_up = is_in_sync || !self.rules.catch_up.is_zero();
        let hands_over = moving.kind() == Kind::Switch && self.wants_copies() && has_caught_up;
        Departure::Orderly {
            is_settled: moving.quiet_since().is_some(),
            handed_over: hands_over.then(|| self.machine.term().saturating_sub(1)),
        }
    }
}

fn seen(former: &ClusterMonitor, now: Now) -> Former {
    let own = former.health.verdict();
    if own.quorum() {
        Former::Reached
    } else if now >= own.since + ENDS_TRUSTED {
        Former::Unseen
    } else {
        Former::Polled
    }
}
