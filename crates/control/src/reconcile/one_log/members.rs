//! Which clusters of a chain with `positions: one_log` are live.

use super::{
    super::{
        calls::{CopierCall, LogsCall, MoveCall, SyncCall},
        chain::Chain,
        chain_logs::ChainLogs,
        cluster::ClusterMonitor,
        context::Context,
        effects::{Effect, Effects},
    },
    plan::{deleted, topics},
};
use crate::{replication::Copier, state::State};
use pointsman_core::{
    Now,
    cluster::health::Standing,
    failover::Unready,
    limits::{GROUPS_BLOCKED, LEAVE_OUT_AFTER, RETURN_WAIT},
};
use std::{sync::Arc, time::Duration};

/// After a start, how long the end offsets of both clusters are waited for if the logs have to be opened on another one.
const START_WAIT: Duration = Duration::from_secs(10);

/// What follows for a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Nothing,
    /// It is live or left out from now on.
    Published,
    /// A switch in place takes it in, or corrects its spans.
    Returned,
}

impl LogsCall {
    pub(in super::super) fn run(self, chain: &mut Chain, cx: &Context<'_>) -> Effects {
        match self {
            Self::Check(now) => return chain.check_logs(cx, now),
            Self::NoteLive => chain.one_log.iter_mut().for_each(ChainLogs::note_live),
            Self::NoteTerm => chain.note_term(cx),
            Self::Lead(now) => return chain.lead_logs(cx, now),
            Self::PrepareFailover(now) => {
                let can_store = chain.store_fault(cx).is_none();
                chain.note_unready(cx.clusters, can_store, now);
                chain.prepare_failover(cx, now);
            }
            Self::DropOutdated => {
                chain.one_log.iter_mut().for_each(ChainLogs::end_departed_copies);
                chain.limit_recall();
            }
        }
        Effects::NONE
    }
}

impl Chain {
    /// Tells the machine which clusters were left out and have not reported their end offsets yet. It must know that before each step,
    /// because the step that reports a return can already fail back.
    pub(in super::super) fn note_unready(&mut self, clusters: &[ClusterMonitor], can_store: bool, now: Now) {
        let is_replicated = self.is_replicated();
        // A failback would cut them off.
        let has_direct = self.direct_clients(now).is_some_and(|direct| !direct.is_empty());
        let distrusted = Vec::from_iter(
            clusters
                .iter()
                .filter(|cluster| has_direct || self.distrusts(cluster, now))
                .map(|cluster| &cluster.config.name),
        );
        let mut logs = self.one_log.as_mut().filter(|_| !is_replicated);
        let members = clusters.iter().filter(|cluster| self.clusters.contains(&cluster.config.name));
        let unready = members.filter_map(|of| {
            let (logs, name) = (logs.as_mut()?, &of.config.name);
            if !can_store {
                return Some((name.clone(), Unready::State));
            }
            let is_behind = distrusted.contains(&name)
                || (logs.copiers.views.is_some() && !logs.copiers.to(name).is_some_and(Copier::is_ready));
            let why = logs.unready(of).filter(|why| !is_behind || *why == Unready::TableEnds);
            Some((name.clone(), why.or(is_behind.then_some(Unready::Copy))?))
        });
        self.machine.set_unready(unready.collect());
        let logs = self.one_log.as_ref().filter(|_| self.wants_copies());
        self.machine
            .set_source(logs.and_then(|logs| self.clusters.iter().find(|name| logs.is_home(name))).cloned());
        self.note_out_of_sync();
    }

    fn limit_recall(&self) {
        if let Some((active, clusters)) =
            self.machine.active().zip(self.one_log.as_ref().and_then(ChainLogs::clusters))
        {
            self.handover.members.limit_recall(active, clusters.newest().max(self.machine.since()));
        }
    }

    /// The cluster that a replicated chain must begin on. The first active one is the source of all copies, and standbys begin empty.
    pub(in super::super) fn awaited_source(&self) -> Option<&Arc<str>> {
        let is_new = self.machine.last().is_none() && !self.one_log.as_ref()?.has_begun();
        self.clusters.first().filter(|_| is_new && self.wants_copies())
    }

    /// Copies this chain's part of a state to the clusters that are live in it. While clients wait for a switch, its steps are not copied
    /// unless they have news: that would delay the switch, and the copy of its logs.
    pub(in super::super) fn write_copies(&mut self, cx: &Context<'_>, state: &State, migrates: bool) {
        let is_replicated = self.is_replicated();
        let Some(logs) = &mut self.one_log else { return };
        let saved = state.chains.get(&self.id).and_then(|chain| chain.one_log.as_ref());
        let version = saved.and_then(|saved| saved.fleet).map(|fleet| fleet.version);
        let is_planned = self.machine.settling().is_some() || self.machine.planned().is_some();
        // Without new logs, clients get the next epochs before any further copy is written.
        let moves_logs = self.machine.heading().is_some_and(|to| !logs.is_on(to));
        let is_fenced = (self.machine.switching() || self.machine.settling().is_some()) && moves_logs;
        let is_step = logs.measuring().is_some() || if cx.fleet.is_some() { is_planned } else { is_fenced };
        if !logs.copies.is_due(version, self.handover.saved_beginnings, is_step && !migrates) {
            return;
        }
        let is_urgent = cx.fleet.is_some() || migrates || logs.is_switching();
        logs.copies.after = (!is_urgent).then(|| cx.decisions.writer.next_ticket());
        let live = saved.and_then(|saved| saved.clusters.as_ref());
        let gets_copy = |cluster: &ClusterMonitor| {
            let is_replica = is_replicated && cluster.health.verdict().standing != Standing::Lost;
            live.zip(logs.id(&cluster.config.name)).is_some_and(|(live, id)| is_replica || live.is_live(id))
        };
        let members = cx.clusters.iter().filter(|cluster| self.clusters.contains(&cluster.config.name));
        let members: Vec<_> = members.map(|cluster| (&*cluster.shared, gets_copy(cluster))).collect();
        logs.copies.write(state, &self.id, &members, (&cx.around.dialer, &cx.around.tasks));
    }

    /// A group could not get its offsets on a standby.
    pub(in super::super) fn on_group_blocked(&mut self, cluster: &str, now: Now) {
        if let Some(logs) = &mut self.one_log
            && let Some(id) = logs.id(cluster)
        {
            logs.note_blocked(id, now);
            logs.share_blocked(cluster);
        }
    }

    /// Leaves out clusters that are down, and takes them in again when they have been back for `hold`. Producers stay where they are.
    pub(in super::super) fn check_logs(&mut self, cx: &Context<'_>, now: Now) -> Effects {
        self.check_shared_logs(cx, now);
        self.watch_copies(cx, now)
            .then(LogsCall::NoteLive)
            .then(LogsCall::Lead(now))
            .then(LogsCall::DropOutdated)
            .then(SyncCall::Check)
            .then(CopierCall::Run)
    }

    /// On a single instance or a leader: changes the logs, and prepares the next failover.
    fn lead_logs(&mut self, cx: &Context<'_>, now: Now) -> Effects {
        if cx.follows() || self.one_log.is_none() {
            return Effects::NONE;
        }
        self.decide_logs(cx, self.have_others_rejoined(cx), now).then(LogsCall::PrepareFailover(now))
    }

    /// `elsewhere`: the members on all other instances have joined again.
    fn decide_logs(&mut self, cx: &Context<'_>, elsewhere: bool, now: Now) -> Effects {
        let is_replicated = self.is_replicated();
        let has_room = cx.span_limit.allows_switch_in_place(self.id.virtual_cluster());
        let Self { handover, machine, one_log: Some(logs), clusters, rules, .. } = self else {
            return Effects::NONE;
        };
        let Some(active) = machine.active().cloned() else { return Effects::NONE };
        if logs.is_switching() {
            return Effects::NONE;
        }
        if !logs.is_on(&active) {
            // The former process ended in the middle of a switch, or the cluster that was active has not answered since.
            if now >= logs.switch_at && can_switch(logs, cx.clusters, &active, now) {
                return self.switch_logs(cx);
            }
            return Effects::NONE;
        }
        let (next, is_parting) = (cx.decisions.generation + 1, machine.parting().is_some());
        let mut changes =
            Vec::from_iter(logs.end_joining(&handover.members, elsewhere, now).then_some(Change::Published));
        if !is_replicated && logs.compare_policies(cx.clusters) {
            changes.push(Change::Published);
        }
        changes.extend(logs.release_waiting_topics().then_some(Change::Published));
        changes.extend(logs.measure_spans(next).then_some(Change::Published));
        changes.extend((logs.copiers.hold.is_some() && now >= logs.retry_at).then_some(Change::Returned));
        let checks_ends = !is_parting && now >= logs.retry_at && logs.late.is_due(now);
        for cluster in cx.clusters.iter().filter(|cluster| clusters.contains(&cluster.config.name)) {
            let name = &cluster.config.name;
            if cluster.has_topics && logs.compare_topics(&cluster.shared, next, now) {
                changes.push(Change::Published);
            }
            if *name == active {
                logs.moved_at.take_if(|at| *at <= cluster.listed_at);
                changes.extend(logs.has_awaited_end(cluster).then_some(Change::Returned));
            }
            if checks_ends && logs.compare_starts(cluster) {
                changes.push(Change::Published);
            }
            if is_replicated && *name != active {
                changes.extend(logs.id(name).filter(|id| logs.leave_out(*id)).map(|_| Change::Published));
                continue;
            }
            if !logs.is_live(name) {
                collect_ends(logs, cluster, rules.hold, now);
            }
            // A failback takes it in.
            let fails_back = !logs.is_live(name) && machine.failback().is_some_and(|(_, to)| to == *name);
            let is_outvoted = cx.fleet.is_some() && is_outvoted(logs, cluster, machine.standing(name));
            if *name == active || fails_back || is_outvoted {
                continue;
            }
            changes.push(check(logs, cluster, rules.hold, [machine.since(), next], now));
            if checks_ends && has_room && has_changed(logs, cluster) {
                changes.push(Change::Returned);
            }
        }
        let is_paused = logs.fault.is_some() && now < logs.retry_at;
        let effects =
            Effects::when(changes.contains(&Change::Published), [Effect::PublishNext, Effect::Save]);
        if changes.contains(&Change::Returned) && has_room && !is_parting && !is_paused {
            return effects.then(MoveCall::BeginInPlace(now));
        }
        effects
    }
}

/// Whether enough is known of the cluster that the logs are open on, and of the active one.
pub(super) fn can_switch(logs: &ChainLogs, clusters: &[ClusterMonitor], active: &str, now: Now) -> bool {
    let is_polled = |c: &ClusterMonitor| c.shared.ends.polled().is_some() || is_empty(c);
    let is_lost = |c: &ClusterMonitor| c.health.verdict().standing == Standing::Lost;
    let are_known = clusters.iter().all(|cluster| {
        let name = &*cluster.config.name;
        (!logs.is_home(name) || is_polled(cluster) || is_lost(cluster))
            && (name != active || is_polled(cluster))
    });
    are_known || now >= logs.started + START_WAIT
}

/// Whether a cluster is known to have no topic. Its ends are never polled then.
fn is_empty(cluster: &ClusterMonitor) -> bool {
    cluster.has_topics && topics(cluster).is_empty()
}

/// Whether only the probes of a fleet's leader ask for leaving a standby out or taking it in. `agreed`: its standing for the fleet.
fn is_outvoted(logs: &ChainLogs, standby: &ClusterMonitor, agreed: Standing) -> bool {
    let stays = if logs.is_live(&standby.config.name) { Standing::Quorum } else { Standing::Lost };
    agreed == stays && standby.health.verdict().standing != agreed
}

/// Whether a live standby has other records than its spans say.
fn has_changed(logs: &mut ChainLogs, standby: &ClusterMonitor) -> bool {
    let name = &standby.config.name;
    let is_up = standby.health.verdict().standing == Standing::Quorum && logs.is_live(name);
    let Some(id) = logs.id(name).filter(|_| is_up) else { return false };
    let mut spans = logs.logs().clone();
    // No switch gives them spans, or no client of this chain reads them.
    logs.logs()
        .iter()
        .filter(|(topic, _)| logs.logs().has_left(topic) || logs.is_of_neighbour(topic))
        .for_each(|(topic, _)| spans.remove(topic));
    logs.late.found(&spans, id, &standby.shared) || !deleted(logs, id, standby).is_empty()
}

/// Collects the end offsets of a cluster that is back.
fn collect_ends(logs: &mut ChainLogs, cluster: &ClusterMonitor, hold: Duration, now: Now) {
    let verdict = cluster.health.verdict();
    let id = logs.id(&cluster.config.name).filter(|_| verdict.standing == Standing::Quorum);
    let Some(id) = id else { return };
    let kept = logs.note_return(id, verdict.since, &cluster.shared);
    let missing = if cluster.has_topics { kept.collect(&cluster.shared, now) } else { Vec::new() };
    if !missing.is_empty() && now < verdict.since + hold + RETURN_WAIT {
        // Leaders change while further brokers return, and no client asks for them.
        cluster.refresher.look_up(&missing);
    }
}

/// Checks a cluster that is not active. `generations`: that of the present term, and the next one.
fn check(
    logs: &mut ChainLogs,
    cluster: &ClusterMonitor,
    hold: Duration,
    generations: [u64; 2],
    now: Now,
) -> Change {
    let verdict = cluster.health.verdict();
    let Some(id) = logs.id(&cluster.config.name) else { return Change::Nothing };
    let is_live = logs.clusters().is_some_and(|clusters| clusters.is_live(id));
    let lacks_coordinators = logs.copiers.views.is_some() && cluster.inspector.found.lacks_coordinators(now);
    if is_live {
        let (is_lost, blocked) = (verdict.standing == Standing::Lost, logs.blocked_for(id, now));
        let why = if is_lost && (blocked.is_some() || now >= verdict.since + LEAVE_OUT_AFTER) {
            "it has no quorum"
        } else if blocked.is_some_and(|time| time >= GROUPS_BLOCKED || lacks_coordinators) {
            logs.retry_at = now + hold.max(GROUPS_BLOCKED);
            "its group coordinators do not answer"
        } else {
            return Change::Nothing;
        };
        tracing::warn!(
            cluster = &*cluster.config.name,
            "consumers pass over this standby until it is back: {why}"
        );
        return if logs.leave_out(id) { Change::Published } else { Change::Nothing };
    }
    let is_polled = cluster.shared.ends.polled().is_some_and(|at| at >= verdict.since) || is_empty(cluster);
    let wait = if logs.knows_ends(&cluster.config.name, verdict.since) { hold } else { hold + RETURN_WAIT };
    let earliest = logs.retry_at.max(verdict.since + wait);
    if verdict.standing != Standing::Quorum || !is_polled || now < earliest || lacks_coordinators {
        return Change::Nothing;
    }
    if logs.take_in_empty(id, generations) { Change::Published } else { Change::Returned }
}
