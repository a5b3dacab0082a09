//! The stored state on each instance of a fleet: its decisions and identifiers are copied, published and confirmed.

use super::super::{
    Surroundings,
    chain::Chain,
    cluster::ClusterMonitor,
    context::Local,
    membership::{Fleet, FleetEffect},
    virtual_cluster::VirtualCluster,
};
use crate::state::{ChainState, State};
use pointsman_core::{
    Now,
    failover::{Consumers, Saved},
    fleet::{Lease, Progress},
    rules::Side,
    snapshot::{self, ChainIndex, Snapshot},
};
use std::sync::Arc;

impl Fleet {
    /// Takes a state that another instance has stored, and passes its identifiers and groups on.
    pub(in super::super) fn replace_state(
        &mut self,
        state: Arc<State>,
        clusters: &mut [ClusterMonitor],
        virtual_clusters: &[VirtualCluster],
        chains: &[Chain],
    ) {
        let (before, state) = (std::mem::replace(&mut self.state, state), &self.state);
        for cluster in clusters {
            state.clusters.get(&cluster.config.name).into_iter().for_each(|stored| cluster.adopt(stored));
        }
        for of in virtual_clusters {
            let [old, new] = [&before, state].map(|state| state.virtual_clusters.get(&of.config.name));
            if let Some(new) = new.filter(|_| old != new) {
                of.topic_ids.adopt(&new.incarnations, &new.topic_ids);
            }
        }
        for chain in chains {
            let [old, new] = [&before, state].map(|state| state.chains.get(&chain.id).map(|c| &c.groups));
            if let Some(new) = new.filter(|_| old != new) {
                chain.handover.groups.merge(new);
            }
        }
    }

    /// Gives each chain its part of the stored state.
    pub(in super::super) fn adopt_chains(
        &self,
        chains: &mut [Chain],
        clusters: &[ClusterMonitor],
        around: &Surroundings,
    ) {
        let (now, nothing) = (around.clock.now(), ChainState::default());
        for (chain, notes) in chains.iter_mut().zip(&self.chains) {
            let name = chain.name.clone();
            let stored = self.state.chain(&chain.id, &name, &chain.clusters).unwrap_or(&nothing);
            let saved = &stored.failover;
            if let Some(passthrough) = &mut chain.passthrough {
                passthrough.adopt(saved, self.member.lease() == Lease::ServingWithout, now);
            }
            // Without etcd a drain lasts until `end_drains` ends it.
            let is_alone = match saved.trailing {
                true => notes.ended_alone == saved.since,
                false => {
                    self.member.lease() == Lease::ServingWithout
                        && (saved.active.is_some() || notes.may_resume)
                }
            };
            let suspended = saved.without_parting().filter(|_| self.is_suspended);
            let saved =
                if is_alone { saved.without_etcd() } else { suspended.unwrap_or_else(|| saved.clone()) };
            let point = chain.handover.point.generation;
            chain.adopt(&saved, stored, clusters, now);
            if chain.handover.point.generation > point && !chain.replication.keeps_offsets() {
                let (groups, point) = (chain.handover.groups.clone(), chain.handover.point.clone());
                around.tasks.spawn_blocking(move || groups.keep(&point));
            }
        }
    }

    /// Without etcd: ends the drains that instances with etcd have ended by now.
    #[must_use]
    pub(in super::super) fn end_drains(&mut self, local: &Local<'_>) -> Option<FleetEffect> {
        if self.member.lease() != Lease::ServingWithout {
            return None;
        }
        let (alone, mut has_ended) = (local.now().saturating_sub(self.held_at), false);
        for (Chain { machine, rules, .. }, notes) in local.chains.iter().zip(&mut self.chains) {
            if machine.trailing() && (machine.fence().is_some() || alone >= rules.consumer_drain) {
                notes.ended_alone = machine.since();
                notes.drain = Some((machine.since(), Progress::Committed));
                has_ended = true;
            }
        }
        if has_ended {
            tracing::warn!(
                "consumers leave the old cluster without etcd; records that they have not read stay there"
            );
            return Some(FleetEffect::Adopt);
        }
        None
    }

    /// Gives all topics of the active clusters their virtual ids: a client may have got one from another instance.
    pub(super) fn learn_topics(&mut self, local: &Local<'_>) {
        for (at, (chain, notes)) in local.chains.iter().zip(&mut self.chains).enumerate() {
            let active = local.clusters.iter().find(|c| Some(&c.config.name) == chain.machine.active());
            let of = local.virtual_clusters.iter().find(|v| chain.is_of(&v.config.name));
            let (Some(active), Some(of)) = (active, of) else { continue };
            let topology = active.shared.topology.load();
            let known = (chain.machine.since(), topology.revision);
            if std::mem::replace(&mut notes.topics, known) != known {
                let place =
                    ChainIndex(local.chains[..at].iter().filter(|c| c.is_of(&of.config.name)).count());
                let is_own =
                    |topic: &str| of.routes.as_ref().is_none_or(|routes| routes.leads_to(topic, place));
                for topic in topology.topics.values().filter(|topic| is_own(&topic.name)) {
                    of.topic_ids.to_virtual(&active.config.name, &topic.name, topic.id);
                }
            }
        }
    }
}

/// Prepares the shared tables for a snapshot that is about to be published.
pub(in super::super) fn prepare_snapshot(before: &Snapshot, snapshot: &Snapshot, now: Now) {
    for new in &snapshot.virtual_clusters {
        let old = before.virtual_cluster(&new.name).into_iter().flat_map(|old| &old.chains);
        old.zip(&new.chains).for_each(|(old, new)| prepare_tables(old, new, now));
        before.virtual_cluster(&new.name).into_iter().for_each(|old| new.prepare_arrivals(old, now));
    }
}

/// Prepares the tables of a chain for a switch before any session sees it.
fn prepare_tables(old: &snapshot::Chain, new: &snapshot::Chain, now: Now) {
    let since = |chain: &snapshot::Chain| chain.active.as_ref().map(|term| term.since);
    if let Some(left) = old.last.as_ref().filter(|_| since(old) != since(new)) {
        new.order_guard.keep_slots(left.cluster.topology.load(), now);
    }
    if let Some(term) = new.serving(Side::Consume).filter(|term| term.epoch_base > 0) {
        new.members.moved(new.clusters.iter().map(|cluster| &cluster.name), term.switch_point.generation);
    }
}

impl Chain {
    /// The cluster that serves consumers, or did last.
    fn consumed(&self) -> Option<Arc<str>> {
        match self.machine.consumers() {
            Consumers::Stay { on, .. } => Some(on.cluster.clone()),
            Consumers::Together | Consumers::Wait => self.machine.last().cloned(),
        }
    }

    fn adopt(&mut self, saved: &Saved, stored: &ChainState, clusters: &[ClusterMonitor], now: Now) {
        let find = |name: &Arc<str>| clusters.iter().find(|c| c.config.name == *name);
        let (since, was_fenced, consumed) = (self.machine.since(), self.machine.switching(), self.consumed());
        self.machine.adopt(saved, now);
        (self.waits_since, self.waited) = (None, None);
        if let Some(left) = consumed.as_ref().filter(|_| consumed != self.consumed()).and_then(find) {
            self.handover.expect_groups(now);
            if !self.replication.keeps_offsets() {
                self.handover.left(&left.shared);
            }
        }
        let draining = match self.machine.consumers() {
            Consumers::Stay { on, .. } => find(&on.cluster).map(|cluster| (on, cluster)),
            Consumers::Together | Consumers::Wait => None,
        };
        self.handover.adopt(stored.switch_point.as_ref(), draining.map(|(on, c)| (on, &c.shared)));
        if saved.trailing && !self.machine.trailing() {
            self.handover.consumers_moved(saved.epoch_base);
        }
        if let Some((_, old)) = draining.filter(|_| self.machine.trailing() && !self.handover.is_draining()) {
            self.handover.begin_drain(now);
            drop(old.poller.asker().poll());
        }
        if self.machine.since() != since {
            self.machine.active().and_then(find).into_iter().for_each(|active| self.list_topics(active));
            let ends_fence = was_fenced && self.machine.active().is_some();
            if let Some(passthrough) = self.passthrough.as_mut().filter(|_| !ends_fence) {
                passthrough.planned = self.machine.planned().is_some();
            }
        }
        self.follow_logs(stored, clusters, now);
        self.adopt_history(stored);
    }

    fn adopt_history(&mut self, stored: &ChainState) {
        let known = self.switches.front().map_or(0, |newest| newest.generation);
        stored
            .switches
            .iter()
            .filter(|entry| entry.generation > known)
            .for_each(|entry| self.log_switch(entry));
        self.switches = stored.switches.iter().rev().cloned().collect();
        self.switches_total = stored.switches_total;
        for (cause, count) in &mut self.switches_by_cause {
            *count = stored.switches_by_cause.get(cause).copied().unwrap_or(0);
        }
    }
}
