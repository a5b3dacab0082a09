//! The stored state on each instance of a fleet: its decisions and identifiers are copied, published and confirmed.

use super::super::{chain::Chain, cluster::ClusterMonitor, events::Event, reconciler::Reconciler};
use crate::state::{ChainState, State};
use pointsman_core::{
    Now,
    failover::{Consumers, Saved},
    fleet::{Lease, Progress},
    limits::{FENCE_WAIT, SETTLE_WAIT},
    rules::Side,
    snapshot::{self, ChainIndex, Snapshot},
};
use std::sync::Arc;
use tokio::time::timeout;

impl Reconciler {
    /// Adopts a state that another instance has stored.
    pub(super) fn adopt(&mut self, state: Arc<State>) {
        let Some(fleet) = &mut self.fleet else { return };
        let (before, state) = (std::mem::replace(&mut fleet.state, state), &fleet.state);
        for cluster in &mut self.clusters {
            state.clusters.get(&cluster.config.name).into_iter().for_each(|stored| cluster.adopt(stored));
        }
        for of in &self.virtual_clusters {
            let [old, new] = [&before, state].map(|state| state.virtual_clusters.get(&of.config.name));
            if let Some(new) = new.filter(|_| old != new) {
                of.topic_ids.adopt(&new.incarnations, &new.topic_ids);
            }
        }
        for chain in &self.chains {
            let [old, new] = [&before, state].map(|state| state.chains.get(&chain.id).map(|c| &c.groups));
            if let Some(new) = new.filter(|_| old != new) {
                chain.handover.groups.merge(new);
            }
        }
        self.adopt_decisions();
    }

    /// Sets all machines to the stored state, and publishes that.
    pub(in super::super) fn adopt_decisions(&mut self) {
        self.virtual_clusters.iter_mut().for_each(|of| of.proposed_chain = None);
        self.adopt_routing();
        self.start_unrouted();
        let Some(fleet) = &mut self.fleet else { return };
        let (now, nothing) = (self.around.clock.now(), ChainState::default());
        for (chain, notes) in self.chains.iter_mut().zip(&fleet.chains) {
            let name = chain.name.clone();
            let stored = fleet.state.chain(&chain.id, &name, &chain.clusters).unwrap_or(&nothing);
            let saved = &stored.failover;
            if let Some(passthrough) = &mut chain.passthrough {
                passthrough.adopt(saved, fleet.member.lease() == Lease::ServingWithout, now);
            }
            // Without etcd a drain lasts until `end_drains` ends it.
            let is_alone = match saved.trailing {
                true => notes.ended_alone == saved.since,
                false => {
                    fleet.member.lease() == Lease::ServingWithout
                        && (saved.active.is_some() || notes.may_resume)
                }
            };
            let suspended = saved.without_parting().filter(|_| fleet.is_suspended);
            let saved =
                if is_alone { saved.without_etcd() } else { suspended.unwrap_or_else(|| saved.clone()) };
            let point = chain.handover.point.generation;
            chain.adopt(&saved, stored, &self.clusters, now);
            if chain.handover.point.generation > point && !chain.replication.keeps_offsets() {
                let (groups, point) = (chain.handover.groups.clone(), chain.handover.point.clone());
                self.around.tasks.tracker.spawn_blocking(move || groups.keep(&point));
            }
        }
        self.generation = fleet.state.generation;
        self.adopt_placements();
        let snapshot = self.snapshot();
        self.install(snapshot);
    }

    /// Without etcd: ends the drains that instances with etcd have ended by now.
    pub(super) fn end_drains(&mut self) {
        let Some(fleet) = self.fleet.as_mut().filter(|fleet| fleet.member.lease() == Lease::ServingWithout)
        else {
            return;
        };
        let (alone, mut has_ended) = (self.around.clock.now().saturating_sub(fleet.held_at), false);
        for (Chain { machine, rules, .. }, notes) in self.chains.iter().zip(&mut fleet.chains) {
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
            self.adopt_decisions();
        }
    }

    /// Publishes the snapshot of a stored state, and confirms it when all connections have left older ones.
    pub(super) fn install(&mut self, snapshot: Snapshot) {
        let (before, now) = (self.snapshots.borrow().clone(), self.around.clock.now());
        for new in &snapshot.virtual_clusters {
            let old = before.virtual_cluster(&new.name).into_iter().flat_map(|old| &old.chains);
            old.zip(&new.chains).for_each(|(old, new)| prepare_tables(old, new, now));
            before.virtual_cluster(&new.name).into_iter().for_each(|old| new.prepare_arrivals(old, now));
        }
        let names: Vec<_> = snapshot.virtual_clusters.iter().map(|v| v.name.clone()).collect();
        let (fence, events, generation) =
            (self.around.fence.clone(), self.events.clone(), snapshot.generation);
        self.send_snapshot(snapshot);
        let awaits_routing = self.virtual_clusters.iter().any(|of| of.awaits_routing);
        let wait = if awaits_routing { SETTLE_WAIT } else { FENCE_WAIT };
        let copies = self.end_fenced_copies();
        self.around.tasks.spawn(async move {
            let all = async {
                for name in &names {
                    fence.passed(name, generation).await;
                }
            };
            // A connection that takes longer adopts the snapshot before it moves another byte.
            drop(timeout(wait, all).await);
            copies.await;
            events.send(Event::Passed(generation));
        });
    }

    /// Gives all topics of the active clusters their virtual ids: a client may have got one from another instance.
    pub(super) fn learn_topics(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        for (at, (chain, notes)) in self.chains.iter().zip(&mut fleet.chains).enumerate() {
            let active = self.clusters.iter().find(|c| Some(&c.config.name) == chain.machine.active());
            let of = self.virtual_clusters.iter().find(|v| chain.is_of(&v.config.name));
            let (Some(active), Some(of)) = (active, of) else { continue };
            let topology = active.shared.topology.load();
            let known = (chain.machine.since(), topology.revision);
            if std::mem::replace(&mut notes.topics, known) != known {
                let place = ChainIndex(self.chains[..at].iter().filter(|c| c.is_of(&of.config.name)).count());
                let is_own =
                    |topic: &str| of.routes.as_ref().is_none_or(|routes| routes.leads_to(topic, place));
                for topic in topology.topics.values().filter(|topic| is_own(&topic.name)) {
                    of.topic_ids.to_virtual(&active.config.name, &topic.name, topic.id);
                }
            }
        }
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
