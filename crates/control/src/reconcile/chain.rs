//! A chain of clusters: its failover machine, its history, and what outlives its switches.

use super::{
    chain_logs::ChainLogs, cluster::ClusterMonitor, comparison::Differences, handover::Handover,
    passthrough::Passthrough,
};
use crate::{
    clock::Clock,
    handle::Order,
    state::{ChainState, Ticket, chain_id::ChainId},
};
use pointsman_core::{
    Now,
    cluster::health::{Standing, Verdict},
    config::{CopyConfig, FailoverConfig, Positions, Replication, VirtualClusterConfig, duration_text},
    failover::{Drained, Ended, Machine, Reason, Switch},
    groups::members::Members,
    limits::{INHERITED_MEMBERS, SWITCH_HISTORY},
    observe::{
        direct::DirectClients,
        status::{DrainStatus, Interrupted, Stranded, SwitchStatus, WaitStatus},
    },
    snapshot::passthrough::View,
};
use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

/// Least time between two writes of the state because stale members have changed.
const MEMBERS_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Chain {
    pub(crate) id: ChainId,
    /// What the configuration calls it. Unlike its id, that also names a home chain.
    pub(crate) name: Arc<str>,
    /// In order of preference.
    pub(crate) clusters: Vec<Arc<str>>,
    pub(crate) rules: FailoverConfig,
    pub(crate) replication: Replication,
    pub(crate) copy: Arc<CopyConfig>,
    /// Without a copier: when its logs are next searched for places that are left.
    pub(super) places_due: Now,
    pub(crate) positions: Positions,
    pub(crate) machine: Machine,
    pub(crate) handover: Handover,
    pub(super) outage: PartialOutage,
    pub(super) direct: crate::handle::served::DirectCell,
    pub(super) unfinished_copies: crate::handle::served::UnfinishedCopies,
    /// Only in passthrough mode.
    pub(crate) passthrough: Option<Passthrough>,
    /// Only with [`Positions::OneLog`].
    pub(crate) one_log: Option<ChainLogs>,
    /// When the planned switch that waits for transactions began to wait.
    pub(super) waits_since: Option<Now>,
    /// How long the present switch has waited for transactions.
    pub(super) waited: Option<WaitStatus>,
    /// The last generation for which the wait for this instance's produces has begun, and the last for which it has ended.
    pub(super) settling: u64,
    pub(super) settled: u64,
    /// The command that caused the present switch.
    pub(crate) order: Option<Order>,
    /// Why the last switch is being reverted, until the history has that.
    pub(super) reverted_for: Option<String>,
    /// The write of the last fence.
    pub(super) fence_ticket: Option<Ticket>,
    pub(super) replies: super::calls::Replies,
    /// The standing of each cluster that the machine knows.
    standings: HashMap<Arc<str>, Standing>,
    /// Newest first.
    pub(crate) switches: VecDeque<SwitchStatus>,
    pub(crate) switches_total: u64,
    /// Has every cause.
    pub(crate) switches_by_cause: BTreeMap<Reason, u64>,
    /// Number of consumer drains by how they ended. Has every end.
    pub(crate) drains: BTreeMap<Ended, u64>,
    pub(super) differences: Differences,
    /// The last call of [`Chain::refresh_state`].
    refreshed: Now,
}

/// What follows from the unavailable partitions of a chain's clusters.
#[derive(Default)]
pub(super) struct PartialOutage {
    /// Only with `failover.unavailable_after`.
    pub(super) vote: Option<pointsman_core::fleet::AvailabilityVote>,
    /// When the vote is made next.
    pub(super) due: Now,
    /// Why the chain stays although clients are stuck.
    pub(super) obstacle: Option<String>,
    /// When an instance last had a veto against each standby.
    pub(super) vetoed: BTreeMap<Arc<str>, Now>,
    /// Whether the present move is a rescue.
    pub(super) is_rescue: bool,
    /// Whether it is one because half of the instances miss the active cluster.
    pub(super) is_tied: bool,
    /// Since when that has been so, or since the last attempt to move.
    pub(super) tied_since: Option<Now>,
}

impl Chain {
    /// A chain of these clusters. `config`: that of its virtual cluster.
    pub(crate) fn new(
        config: &VirtualClusterConfig,
        clusters: Vec<Arc<str>>,
        state: Option<&ChainState>,
        id: ChainId,
        now: Now,
    ) -> Self {
        let (rules, replication) = (config.failover_of(&clusters), config.replication_of(&clusters));
        let machine = match state {
            Some(state) => Machine::restore(&state.failover, clusters.clone(), rules.clone(), now),
            None => Machine::new(clusters.clone(), rules.clone()),
        };
        let mut by_cause: BTreeMap<Reason, u64> = Reason::ALL.map(|reason| (reason, 0)).into();
        by_cause.extend(state.iter().flat_map(|s| &s.switches_by_cause));
        let one_log = (config.positions == Positions::OneLog).then(|| {
            let saved = state.and_then(|state| state.one_log.as_deref());
            let mut logs = ChainLogs::new(saved, machine.active(), &clusters, now);
            let home = saved.and_then(|saved| Some(saved.clusters.as_ref()?.home));
            let fenced = state.map(|state| &state.failover).filter(|failover| failover.active.is_none());
            logs.sync.served_before = home.zip(fenced.map(|failover| failover.term));
            logs
        });
        let mut handover = Handover::new(state);
        state.inspect(|state| handover.commits.holders.restore_renewals(&state.failover.renewals));
        if let Some(state) = state.filter(|_| one_log.is_some()) {
            handover.members = Arc::new(Members::restore(&state.stale_members, now));
            handover.members.note_former_term(state.failover.since, failback_age(state));
            handover.members.restore_placeholders(&state.failover.placeholders);
        } else if let Some(state) = state {
            handover.members = Arc::new(Members::restore_listed(&state.stale_members, now));
        }
        if let Some(cluster) = state.filter(|state| !state.failover.trailing).and_then(last_active) {
            handover.members.note_former_cluster(cluster);
        }
        if let Some(state) = state.filter(|_| one_log.is_none() && !replication.keeps_offsets()) {
            note_restart(&handover.members, state);
            if let Some(age) = failback_age(state) {
                handover.members.note_failback(age, now);
            }
        }
        Self {
            name: id.own_name().map_or_else(|| config.home().name, Into::into),
            id,
            clusters,
            rules,
            replication,
            copy: config.copy.clone().into(),
            places_due: Now::ZERO,
            positions: config.positions,
            machine,
            handover,
            outage: PartialOutage::default(),
            direct: Default::default(),
            unfinished_copies: Default::default(),
            passthrough: Passthrough::new(config),
            one_log,
            waits_since: None,
            waited: None,
            settling: 0,
            settled: 0,
            order: None,
            reverted_for: None,
            fence_ticket: None,
            replies: Default::default(),
            standings: HashMap::new(),
            switches: state.map(|s| s.switches.iter().rev().cloned().collect()).unwrap_or_default(),
            switches_total: state.map_or(0, |s| s.switches_total),
            switches_by_cause: by_cause,
            drains: Ended::ALL.map(|ended| (ended, 0)).into(),
            differences: Differences::default(),
            refreshed: now,
        }
    }

    /// With `scope: broker`: the machines of the slots.
    pub(crate) fn slot_machines(&self) -> impl Iterator<Item = &Machine> {
        self.passthrough.iter().flat_map(|passthrough| &passthrough.slots).map(|slot| &slot.machine)
    }

    /// In passthrough mode: where each slot leads.
    pub(crate) fn passthrough_view(&self, slots: u16, clusters: &[ClusterMonitor]) -> Option<View> {
        Some(self.passthrough.as_ref()?.view(&self.machine, slots, clusters))
    }

    /// The clients that bypass Pointsman; `None`: they are unknown.
    pub(super) fn direct_clients(&self, now: Now) -> Option<Arc<DirectClients>> {
        self.direct.get(self.machine.term(), now)
    }

    /// Whether it is a chain of this virtual cluster.
    pub(crate) fn is_of(&self, virtual_cluster: &str) -> bool {
        self.id.virtual_cluster() == virtual_cluster
    }

    /// Whether another chain has one of its clusters.
    pub(super) fn shares_cluster(&self, other: &Self) -> bool {
        self.id != other.id && self.clusters.iter().any(|cluster| other.clusters.contains(cluster))
    }

    /// Adopts a new configuration. Returns whether the machine has to adopt it too.
    pub(crate) fn configure(
        &mut self,
        config: &VirtualClusterConfig,
        clusters: Vec<Arc<str>>,
        now: Now,
    ) -> bool {
        let (rules, replication) = (config.failover_of(&clusters), config.replication_of(&clusters));
        let changed = self.clusters != clusters || self.rules != rules;
        if let (Some(passthrough), Some(rules)) = (&mut self.passthrough, config.mode.passthrough()) {
            passthrough.rules = rules.clone().into();
        }
        self.name = self.id.own_name().map_or_else(|| config.home().name, Into::into);
        self.clusters = clusters;
        self.rules = rules;
        (self.copy, self.places_due) = (config.copy.clone().into(), Now::ZERO);
        (self.replication, self.positions) = (replication, config.positions);
        self.configure_logs(now);
        self.standings.retain(|name, _| self.clusters.contains(name));
        changed
    }

    /// The active cluster. With one log per partition none is before the logs are open there.
    pub(super) fn serving(&self) -> Option<&Arc<str>> {
        let logs = self.one_log.as_ref();
        self.machine
            .active()
            .filter(|active| logs.is_none_or(|logs| logs.is_on(active) && logs.fence().is_none()))
    }

    fn configure_logs(&mut self, now: Now) {
        match &mut self.one_log {
            _ if self.positions != Positions::OneLog => self.one_log = None,
            Some(logs) => logs.set_chain(&self.clusters),
            None => {
                self.one_log = Some(ChainLogs::new(None, self.machine.active(), &self.clusters, now));
            }
        }
    }

    /// The verdict on a cluster, if its standing has changed since the last call.
    pub(crate) fn new_standing(&mut self, cluster: &ClusterMonitor) -> Option<Verdict> {
        let verdict = cluster.health.verdict();
        let before = self.standings.insert(cluster.config.name.clone(), verdict.standing);
        (before.unwrap_or(Standing::Unknown) != verdict.standing).then_some(verdict)
    }

    /// Logs a switch and adds it to the history.
    pub(crate) fn record_switch(
        &mut self,
        switch: &Switch,
        interrupted: Option<Interrupted>,
        clusters: &[ClusterMonitor],
        now: Now,
    ) {
        let decided = switch.trouble.map(|at| now.saturating_sub(at).as_secs_f64() * 1e3);
        let left = switch.from.as_ref().filter(|from| switch.to.as_ref() != Some(from));
        // During a drain consumers still read the cluster: its stranded records are counted at the end.
        let left = left
            .filter(|_| !self.machine.trailing())
            .and_then(|from| clusters.iter().find(|c| c.config.name == *from));
        // `Behind` ends a switch by command too.
        let unread = left
            .filter(|_| self.replication == Replication::None)
            .map(|cluster| (self.handover.left(&cluster.shared), self.is_read_on(cluster)));
        let by_command = matches!(switch.reason, Reason::Command | Reason::Behind);
        let order = self.order.take().filter(|_| by_command);
        let mut reason = self.explain(switch, clusters, now);
        if let Some(why) = self.reverted_for.take().filter(|_| switch.reason == Reason::Behind) {
            reason = format!("{reason}: {why}");
        }
        if let Some(why) = order.as_ref().and_then(|order| order.reason.as_ref()) {
            reason = format!("{reason}: {why}");
        }
        let loss = self.one_log.as_mut().and_then(|logs| logs.sync.loss.take());
        let loss = loss.or_else(|| self.unprotected_words().filter(|_| switch.reason == Reason::QuorumLost));
        if let Some(loss) = if switch.to.is_some() { loss } else { self.loss_words(None) } {
            reason = format!("{reason}; {loss}");
        }
        let entry = SwitchStatus {
            caller: order.and_then(|order| order.caller).map(|caller| caller.to_string()),
            generation: switch.generation,
            at_ms: Clock::unix_ms(),
            from: switch.from.as_deref().map(Into::into),
            to: switch.to.as_deref().map(Into::into),
            cause: Some(switch.reason),
            reason,
            decided_in_ms: decided.map(|ms| (ms * 10.0).round() / 10.0),
            stranded: unread.as_ref().filter(|(_, is_read_on)| !is_read_on).map(|(unread, _)| unread.clone()),
            drain: None,
            transactions: self.waited.take(),
            interrupted,
        };
        self.record(entry, switch.reason);
        if let Some((unread, true)) = unread.filter(|(unread, _)| unread.records > 0) {
            tracing::info!(
                virtual_cluster = self.id.name(),
                cluster = unread.cluster,
                topics = unread.topics_total,
                "about {} records are unread; consumers go on reading them on this cluster",
                unread.records
            );
        }
    }

    /// Whether consumers still read a cluster that producers have left.
    fn is_read_on(&self, left: &ClusterMonitor) -> bool {
        let is_up = left.health.verdict().standing == Standing::Quorum;
        self.one_log.is_some() && is_up && self.clusters.contains(&left.config.name)
    }

    /// Every switch is a warning, except a start on the first cluster of the chain.
    pub(super) fn log_switch(&self, entry: &SwitchStatus) {
        let or_none = |name: &Option<String>| name.clone().unwrap_or_else(|| "none".into());
        let is_preferred = entry.to.as_deref() == self.clusters.first().map(|name| &**name);
        if entry.cause == Some(Reason::Start) && is_preferred {
            tracing::info!(
                virtual_cluster = self.id.name(),
                generation = entry.generation,
                from = or_none(&entry.from),
                to = or_none(&entry.to),
                "switch: {}",
                entry.reason
            );
            return;
        }
        tracing::warn!(
            virtual_cluster = self.id.name(),
            generation = entry.generation,
            from = or_none(&entry.from),
            to = or_none(&entry.to),
            decided_in_ms = entry.decided_in_ms,
            caller = entry.caller,
            interrupted_transactions = entry.interrupted.as_ref().map(|list| list.total),
            "switch: {}",
            entry.reason
        );
    }

    /// Logs an entry and adds it to the history.
    pub(crate) fn record(&mut self, entry: SwitchStatus, cause: Reason) {
        self.log_switch(&entry);
        self.log_stranded(entry.stranded.as_ref());
        self.switches.push_front(entry);
        self.switches.truncate(SWITCH_HISTORY);
        Interrupted::trim(self.switches.iter_mut());
        self.switches_total += 1;
        *self.switches_by_cause.entry(cause).or_default() += 1;
    }

    fn log_stranded(&self, stranded: Option<&Stranded>) {
        let until =
            if self.one_log.is_some() { "this cluster is back" } else { "traffic returns to this cluster" };
        if let Some(stranded) = stranded.filter(|s| s.records > 0) {
            tracing::warn!(
                virtual_cluster = self.id.name(),
                cluster = stranded.cluster,
                topics = stranded.topics_total,
                "about {} records are unread; consumers read them when {until}",
                stranded.records
            );
        }
    }

    /// Logs the end of a drain, and adds it to its switch in the history.
    pub(crate) fn record_drain(&mut self, drained: &Drained) {
        let (stranded, took_ms) = (self.handover.drained(), drained.took.as_secs_f64() * 1e3);
        let left = stranded.as_ref().is_some_and(|s| s.records > 0);
        // The drain waits only for groups with members. Unread records then belong to absent groups.
        let ended = if left && drained.ended == Ended::Complete { Ended::Absent } else { drained.ended };
        tracing::info!(
            virtual_cluster = self.id.name(),
            cluster = &*drained.cluster,
            took_ms = took_ms.round(),
            ended = ended.word(),
            "consumers leave the old cluster"
        );
        self.log_stranded(stranded.as_ref());
        *self.drains.entry(ended).or_default() += 1;
        if let Some(entry) = self.switches.iter_mut().find(|s| s.generation == drained.switch) {
            entry.stranded = stranded;
            entry.drain = Some(DrainStatus { took_ms: took_ms.round(), ended });
        }
    }

    /// The reason of a switch, with the health of the clusters that it concerns.
    fn explain(&self, switch: &Switch, clusters: &[ClusterMonitor], now: Now) -> String {
        let name = |cluster: &Option<Arc<str>>| cluster.as_deref().unwrap_or("no cluster").to_owned();
        let health = |name: &str| {
            let cluster = clusters.iter().find(|c| *c.config.name == *name);
            cluster.map(health_text).unwrap_or_default()
        };
        let (from, to) = (name(&switch.from), name(&switch.to));
        match switch.reason {
            Reason::Start => format!("start: {to} is the first with quorum: {}", health(&to)),
            Reason::QuorumLost if self.outage.is_rescue && self.outage.is_tied => {
                format!("half of the instances do not reach {from}, and most reach {to}")
            }
            Reason::QuorumLost if self.outage.is_rescue => {
                let left = clusters.iter().find(|cluster| *cluster.config.name == *from);
                let worst = left
                    .and_then(|left| left.inspector.list(now).into_iter().max_by_key(|found| found.in_use));
                format!(
                    "clients could not work on {from}{}",
                    worst.map(|found| format!(": {found}")).unwrap_or_default()
                )
            }
            Reason::QuorumLost if self.is_outvoted(&from, clusters) => {
                format!("{from} lost quorum for most instances, although the leader reaches it")
            }
            Reason::QuorumLost => format!("{from} lost quorum: {}", health(&from)),
            Reason::QuorumBack => format!("{to} has quorum: {}", health(&to)),
            Reason::Failback => {
                let hold = duration_text(self.rules.hold);
                format!("failback: {to} has had quorum for {hold}: {}", health(&to))
            }
            Reason::Command => "an operator's command".into(),
            Reason::Reconfigured => format!("the chain no longer has {from}"),
            Reason::Behind if from != to => format!("the switch was cancelled, and {to} serves"),
            Reason::Behind if self.replication == Replication::None => {
                format!("{to} stays active: it did not report all end offsets")
            }
            Reason::Behind => format!("{to} stays active: the other cluster lacked records of it"),
        }
    }

    /// Whether the fleet has given up a cluster that has quorum by this instance's probes.
    fn is_outvoted(&self, cluster: &str, clusters: &[ClusterMonitor]) -> bool {
        let own = clusters.iter().find(|own| *own.config.name == *cluster);
        self.machine.standing(cluster) == Standing::Lost
            && own.is_some_and(|own| own.health.verdict().quorum())
    }

    /// Copies the positions of groups for the state that is stored next. With identical offsets nothing depends on them.
    pub(crate) fn refresh_state(&mut self, now: Now) {
        self.refreshed = now;
        if self.stores_groups() {
            self.handover.refresh_groups(now);
        }
        if let Some(logs) = &mut self.one_log {
            logs.refresh_state(now);
        }
    }

    /// Tells the tables of groups and members the time, by which their entries expire.
    pub(crate) fn set_time(&self, now: Now) {
        if self.one_log.as_ref().is_some_and(|logs| !self.clusters.iter().all(|name| logs.is_live(name))) {
            self.handover.members.note_outage();
        }
        self.handover.groups.set_time(now);
        self.handover.members.set_time(now);
    }

    fn stores_groups(&self) -> bool {
        self.clusters.len() > 1 && !self.replication.keeps_offsets()
    }

    /// Whether there are groups that the stored state lacks, and it is time to store them.
    pub(crate) fn has_news(&self, now: Now) -> bool {
        let new_groups = self.stores_groups() && self.handover.has_new_groups(now);
        let new_members = now >= self.refreshed + MEMBERS_INTERVAL && self.handover.members.has_news();
        new_groups
            || new_members
            || self.handover.commits.holders.has_unsaved_renewals()
            || self.one_log.as_ref().is_some_and(|logs| logs.has_news(now))
    }

    pub(crate) fn state(&self) -> ChainState {
        let one_log = self.one_log.as_ref().map(|logs| Arc::new(logs.saved()));
        let stale_members = self.handover.members.saved(match &one_log {
            Some(logs) => logs.home(),
            None => self.machine.last().filter(|_| self.clusters.len() > 1).map(|cluster| (cluster, 0)),
        });
        let mut failover = self.machine.saved();
        failover.placeholders = self.handover.members.saved_placeholders();
        failover.renewals = self.handover.commits.holders.saved_renewals();
        ChainState {
            failover,
            switches_total: self.switches_total,
            switches_by_cause: self.switches_by_cause.clone(),
            switches: self.switches.iter().rev().cloned().collect(),
            switch_point: self.handover.saved(),
            groups: self.handover.saved_groups(),
            commits_in_doubt: self.handover.commits.all(),
            one_log,
            stale_members: Arc::new(stale_members),
        }
    }
}

/// Notes where a former process has left consumers, and whether it has just moved them there.
fn note_restart(members: &Members, state: &ChainState) {
    let terms = state.switches.iter().rev().filter_map(|switch| Some((switch.to.as_deref()?, switch)));
    let mut pairs = terms.clone().zip(terms.skip(1));
    let moved = pairs.find_map(|((to, switch), (before, _))| (to != before).then_some(switch));
    let recent = moved.filter(|switch| age(switch) < INHERITED_MEMBERS);
    if let Some(cluster) = last_active(state) {
        members.note_restart(cluster, recent.map(|switch| switch.generation));
    }
}

/// The cluster that is active in a state, or was before its fence.
fn last_active(state: &ChainState) -> Option<&str> {
    state.switches.iter().rev().find_map(|switch| switch.to.as_deref()).or(state.failover.active.as_deref())
}

fn age(switch: &SwitchStatus) -> Duration {
    Duration::from_millis(Clock::unix_ms().saturating_sub(switch.at_ms))
}

/// The time since the last switch, if its cluster had been left for another one before.
fn failback_age(state: &ChainState) -> Option<Duration> {
    let last = state.switches.last()?;
    let was_left = state.switches.iter().any(|switch| switch.from == last.to && switch.to != last.to);
    was_left.then(|| age(last))
}

/// `2 of 3 brokers are healthy, 2 needed`, and what else keeps brokers from counting.
fn health_text(cluster: &ClusterMonitor) -> String {
    let Verdict { healthy, total, needed, .. } = cluster.health.verdict();
    let mut text = format!("{healthy} of {total} brokers are healthy, {needed} needed");
    if let n @ 1.. = cluster.health.in_recovery() {
        text += &format!(", {n} in recovery mode");
    }
    if let n @ 1.. = cluster.health.denied() {
        text += &format!(", {n} refuse Pointsman's credentials");
    }
    text
}
