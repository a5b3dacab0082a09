//! When a chain leaves a cluster that fails in part, and when it may return (`docs/decisions/0055-partial-outages.md`).

use super::super::{chain::Chain, cluster::ClusterMonitor, context::Context, effects::Effects};
use crate::clock::Clock;
use pointsman_core::{
    Now, TopicPartition,
    cluster::{
        availability::{Cause, Trouble},
        complaints::is_coordinator_log,
        topology::is_cluster_local,
    },
    failover::{Input, Reason, Rescue},
    fleet::AvailabilityVote,
    limits::{FLAPPING, KAFKA_HEALS},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

const INTERVAL: Duration = Duration::from_secs(1);
/// How often a wait doubles at most.
pub(super) const DOUBLINGS: usize = 7;

impl Chain {
    /// Whether it is too early for another rescue to a cluster. A fault that follows the clients must not keep them moving.
    fn keeps_failing(&self, cluster: &str) -> bool {
        let failures = self
            .switches
            .iter()
            .filter(|left| left.from.as_deref() == Some(cluster) && left.cause == Some(Reason::QuorumLost));
        let ages = failures.map(|left| Duration::from_millis(Clock::unix_ms().saturating_sub(left.at_ms)));
        let recent = Vec::from_iter(ages.take_while(|age| *age < FLAPPING).take(DOUBLINGS));
        matches!(recent[..], [last, _, ..] if last < self.rules.unavailable_after.unwrap_or_default() * (1 << recent.len()))
    }

    /// Whether a cluster has been healthy for too short a time to fail back to it. Each recent failure after a return doubles that time.
    pub(in super::super) fn distrusts(&self, cluster: &ClusterMonitor, now: Now) -> bool {
        let name = Some(&*cluster.config.name);
        let since = |later_ms: u64, earlier_ms| Duration::from_millis(later_ms.saturating_sub(earlier_ms));
        let moves = || self.switches.iter().filter(|switch| switch.from != switch.to);
        let mut departures = moves().filter(|switch| switch.from.as_deref() == name);
        let flaps = departures.clone().zip(moves().filter(|switch| switch.to.as_deref() == name)).take_while(
            |(left, came)| {
                (came.cause, left.cause) == (Some(Reason::Failback), Some(Reason::QuorumLost))
                    && since(left.at_ms, came.at_ms) < FLAPPING
            },
        );
        let hold = self.rules.hold * (1 << flaps.take(DOUBLINGS).count());
        let healthy_since = self
            .outage
            .vetoed
            .get(&cluster.config.name)
            .copied()
            .unwrap_or_default()
            .max(cluster.health.verdict().since);
        let is_recent = departures.next().is_some_and(|left| since(Clock::unix_ms(), left.at_ms) < hold);
        self.rules.unavailable_after.is_some() && (is_recent || now <= healthy_since + hold)
    }

    /// In each round: votes, and on the leader begins a rescue that is due.
    pub(super) fn check_outage(&mut self, cx: &Context<'_>) -> Effects {
        let now = cx.now();
        if now < self.outage.due {
            return Effects::NONE;
        }
        (self.outage.vote, self.outage.due) = (self.availability_vote(cx), now + INTERVAL);
        self.note_tie(cx);
        let vetoed = Vec::from_iter(
            self.availability_votes(cx).flatten().flat_map(|vote| vote.vetoes.keys().cloned()),
        );
        self.outage.vetoed.extend(vetoed.into_iter().map(|standby| (standby, now + INTERVAL)));
        let choice = self.is_stuck(cx).then(|| self.rescue_target(cx));
        let obstacle = choice
            .clone()
            .and_then(Result::err)
            .map(|why| format!("clients cannot work, and stay because {why}"));
        if let Some(why) = obstacle.as_ref().filter(|_| obstacle != self.outage.obstacle) {
            tracing::warn!(virtual_cluster = self.id.name(), "{why}");
        }
        self.outage.obstacle = obstacle;
        if matches!(choice, Some(Ok(_))) || self.tie_breaker(cx).is_some() {
            return self.step(cx, Input::Timer);
        }
        Effects::NONE
    }

    /// What the machine has to know at its next step.
    pub(in super::super) fn rescue(&self, cx: &Context<'_>) -> Rescue {
        let (now, is_stuck) = (cx.now(), self.is_stuck(cx));
        let due = is_stuck.then(|| self.rescue_target(cx).ok()).flatten().or_else(|| self.tie_breaker(cx));
        let is_impaired = is_stuck
            || due.is_some()
            || self.active_troubles(cx).iter().any(|(_, trouble)| {
                trouble.is_lasting(now) && (trouble.stuck.is_some() || !trouble.cause.is_readable())
            });
        if !is_impaired || !cx.others().all(|(_, report)| report.knows_partial_outages) {
            return Rescue::default();
        }
        let has_copier =
            |name: &Arc<str>| self.one_log.as_ref().is_some_and(|logs| logs.copiers.to(name).is_some());
        let targets = Vec::from_iter(
            self.clusters
                .iter()
                .filter(|name| self.machine.can_fail_over_to(name) && has_copier(name))
                .cloned(),
        );
        Rescue { due: due.filter(|to| targets.contains(to)), targets }
    }

    /// Whether a rescue may soon follow. Answers that wait meanwhile are not the fault of a standby, which has to stay in sync for it.
    pub(in super::super) fn expects_rescue(&self, cx: &Context<'_>) -> bool {
        let Some(after) = self.rules.unavailable_after else { return false };
        let unreadable =
            self.active_troubles(cx).into_iter().filter(|(_, trouble)| !trouble.cause.is_readable());
        unreadable
            .map(|(_, trouble)| trouble.since)
            .max()
            .is_some_and(|since| cx.now() < since + after + 2 * KAFKA_HEALS)
    }

    /// Those of the active cluster that concern a replicated chain.
    fn active_troubles<'a>(&'a self, cx: &'a Context<'_>) -> Vec<(&'a TopicPartition, &'a Trouble)> {
        let active = self.serving().filter(|_| self.wants_copies()).and_then(|name| cx.monitor(name));
        let Some(all) = active.map(|active| active.inspector.found.troubles()).filter(|all| !all.is_empty())
        else {
            return Vec::new();
        };
        let served = self.served_by(cx);
        all.iter()
            .filter(|((topic, _), _)| {
                is_coordinator_log(topic) || (!is_cluster_local(topic) && served.has(topic))
            })
            .collect()
    }

    fn availability_vote(&self, cx: &Context<'_>) -> Option<AvailabilityVote> {
        let troubles = self.active_troubles(cx);
        let (after, active) = (self.rules.unavailable_after?, cx.monitor(self.serving()?)?);
        let overdue = || {
            troubles
                .iter()
                .filter(|(_, trouble)| trouble.stuck >= Some(after))
                .map(|(_, trouble)| trouble.cause)
        };
        let standbys = self
            .clusters
            .iter()
            .filter(|name| **name != active.config.name)
            .filter_map(|name| cx.monitor(name));
        Some(AvailabilityVote {
            term: self.machine.term(),
            is_stuck: overdue().any(|cause| cause != Cause::OutOfReach) || self.has_hidden_writes(cx, after),
            is_cut_off: overdue().any(|cause| cause == Cause::OutOfReach),
            misses_leader: troubles.iter().any(|(_, trouble)| trouble.cause == Cause::OutOfReach),
            vetoes: standbys
                .filter_map(|standby| Some((standby.config.name.clone(), self.veto(cx, active, standby)?)))
                .collect(),
        })
    }

    /// Below its minimum a partition takes records with `acks=1`, and Kafka 4 shows them to no consumer. No client gets an error.
    fn has_hidden_writes(&self, cx: &Context<'_>, after: Duration) -> bool {
        let is_overdue =
            |trouble: &Trouble| trouble.cause == Cause::BelowMinimum && cx.now() >= trouble.since + after;
        let overdue = self.active_troubles(cx).into_iter().filter(|(_, trouble)| is_overdue(trouble));
        let (topics, mut is_written) = (BTreeSet::from_iter(overdue.map(|((topic, _), _)| topic)), false);
        for (_, metrics) in
            cx.around.metrics.iter().filter(|(name, _)| !topics.is_empty() && self.is_of(name))
        {
            metrics.open.visit(&mut |client| {
                is_written |=
                    client.topics.iter().any(|(topic, used)| used.produces && topics.contains(topic));
            });
        }
        is_written
    }

    /// Why a standby could not serve the clients of this instance.
    pub(super) fn veto(
        &self,
        cx: &Context<'_>,
        active: &ClusterMonitor,
        standby: &ClusterMonitor,
    ) -> Option<String> {
        let [originals, copies] = [active, standby].map(|cluster| cluster.shared.topology.load());
        let lasting =
            standby.inspector.found.troubles().iter().filter(|(_, trouble)| trouble.is_lasting(cx.now()));
        let mut lacking = BTreeSet::from_iter(lasting.map(|((topic, _), _)| topic));
        if lacking.iter().any(|topic| is_coordinator_log(topic)) {
            return Some("has unavailable coordinators".into());
        }
        // The copier creates all others, or they stop and must not hold back the rest.
        lacking.extend(
            originals
                .topics
                .keys()
                .filter(|topic| !copies.topics.contains_key(*topic) && self.copy.excludes(topic)),
        );
        lacking.first()?;
        let (served, mut used) = (self.served_by(cx), active.inspector.found.doubted());
        let (_, metrics) = cx.around.metrics.iter().find(|(name, _)| self.is_of(name))?;
        metrics.open.visit(&mut |client| {
            used.extend(client.topics.keys().filter(|topic| lacking.contains(topic)).cloned());
        });
        used.iter()
            .find(|topic| lacking.contains(topic) && served.has(topic))
            .map(|topic| format!("cannot serve topic {topic}"))
    }

    /// One for each instance with the chain; `None`: it has no vote on the present term.
    fn availability_votes<'a>(
        &'a self,
        cx: &'a Context<'_>,
    ) -> impl Iterator<Item = Option<&'a AvailabilityVote>> {
        let others = cx.others().filter(|(_, report)| report.chains.contains_key(self.id.name()));
        let all = others
            .map(|(_, report)| report.availability.get(self.id.name()))
            .chain([self.outage.vote.as_ref()]);
        all.map(|vote| vote.filter(|vote| vote.term == self.machine.term() && self.serving().is_some()))
    }

    pub(super) fn is_stuck(&self, cx: &Context<'_>) -> bool {
        let votes = || self.availability_votes(cx).flatten();
        let is_agreed =
            2 * votes().filter(|vote| vote.misses_leader).count() > self.availability_votes(cx).count();
        votes().any(|vote| vote.is_stuck || (vote.is_cut_off && is_agreed))
    }

    /// The first standby that can serve all that is in use, or why there is none.
    fn rescue_target(&self, cx: &Context<'_>) -> Result<Arc<str>, String> {
        if !self.rules.automatic {
            return Err("failover.automatic is off".into());
        } else if !self.machine.fails_over() {
            return Err("automatic failover is held".into());
        } else if let Some(why) = self.store_fault(cx) {
            return Err(why);
        } else if self.availability_votes(cx).any(|vote| vote.is_none()) {
            return Err("not all instances have failover.unavailable_after".into());
        }
        let standbys = self.clusters.iter().filter(|name| self.machine.active() != Some(name));
        let judged = standbys.map(|name| {
            self.rescue_obstacle(cx, name).map_or(Ok(name.clone()), |why| Err(format!("{name} {why}")))
        });
        judged.min_by_key(Result::is_err).unwrap_or_else(|| Err("the chain has no standby".into()))
    }

    /// Why clients cannot move to a standby.
    pub(super) fn rescue_obstacle(&self, cx: &Context<'_>, name: &Arc<str>) -> Option<String> {
        let copier = self.one_log.as_ref().and_then(|logs| logs.copiers.to(name));
        let Some(copies) =
            copier.filter(|_| self.machine.can_fail_over_to(name)).map(|copier| copier.progress().topics)
        else {
            return Some("has no quorum, or is not in sync".into());
        };
        let troubled = BTreeSet::from_iter(self.active_troubles(cx).into_iter().map(|((topic, _), _)| topic));
        let mut healthy =
            copies.iter().filter(|copy| !troubled.contains(&copy.topic) && copy.stopped_partitions == 0);
        let behind = healthy.find(|copy| {
            self.in_sync_since(name).is_none() && copy.lag_seconds > self.rules.catch_up.as_secs()
        });
        let veto = self.availability_votes(cx).flatten().find_map(|vote| vote.vetoes.get(name).cloned());
        veto.or(behind.map(|copy| format!("is behind with topic {}", copy.topic)))
            .or(self.keeps_failing(name).then(|| "has failed again and again".into()))
    }
}
