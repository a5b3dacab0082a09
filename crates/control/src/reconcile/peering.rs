//! What the reconcile loop keeps of its peers. `fleet/failsafe.rs` has what it does with their messages.

use super::beacons::Duty;
use crate::{
    peers::Messenger,
    state::{Batch, Batches, Journals},
};
use pointsman_core::{
    Now,
    fleet::{Failsafe, PeerId, channel::Message},
    limits::PEER_QUEUE,
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::watch;

/// Least time between two pulls of facts.
const PULL_GAP: Duration = Duration::from_millis(50);
/// Least time between two messages about the brokers of one cluster.
const SUSPECT_GAP: Duration = Duration::from_millis(100);
/// Processes whose last batch is remembered. One that has lost its lease may return, and send a batch again.
const CURSORS: usize = 1_024;

pub(super) struct Peering {
    pub(super) messenger: Messenger,
    pub(super) duty: watch::Sender<Duty>,
    batches: Batches,
    /// The number of the next batch of each process, and when its last one came.
    cursors: BTreeMap<PeerId, (u64, Now)>,
    /// The first batch of this instance that each member lacks, as far as it has said.
    pulled: BTreeMap<PeerId, u64>,
    pull_at: Now,
    /// By cluster: its healthy brokers at the last tick, and when peers may next hear of a failure.
    clusters: BTreeMap<Arc<str>, (usize, Now)>,
    /// The clusters without quorum that the peers know of.
    lost: Vec<Arc<str>>,
}

impl Peering {
    pub(super) fn new(messenger: Messenger, batches: Batches) -> Self {
        let (cursors, pulled, pull_at, clusters, duty) = Default::default();
        Self { messenger, duty, batches, cursors, pulled, pull_at, clusters, lost: Vec::new() }
    }

    /// Notes a batch. Returns false if it has come the other way already.
    pub(super) fn is_new(&mut self, batch: &Batch, now: Now) -> bool {
        let Some((id, number)) = batch.origin else { return true };
        if number < self.cursor(id) {
            return false;
        }
        self.cursors.insert(id, (number.saturating_add(1), now));
        if self.cursors.len() > CURSORS
            && let Some((&oldest, _)) = self.cursors.iter().min_by_key(|(_, (_, at))| *at)
        {
            self.cursors.remove(&oldest);
        }
        true
    }

    fn cursor(&self, id: PeerId) -> u64 {
        self.cursors.get(&id).map_or(0, |(next, _)| *next)
    }

    /// Asks for the facts that etcd does not bring.
    pub(super) fn pull(&mut self, failsafe: &Failsafe, now: Now) {
        if now >= self.pull_at {
            self.pull_at = now + PULL_GAP;
            for member in failsafe.others().filter(|member| failsafe.is_apart_from(member.id)) {
                self.messenger.send(member.id, Message::Pull(self.cursor(member.id)));
            }
        }
    }

    pub(super) fn on_pull(&mut self, from: PeerId, number: u64, failsafe: &Failsafe, journals: &Journals) {
        self.pulled.insert(from, number);
        self.pulled.retain(|id, _| failsafe.roster().has(*id));
        let slowest = failsafe.others().map(|member| self.pulled.get(&member.id)).min().flatten();
        // Unless it is armed, there may be instances that are no members.
        if let Some(number) = slowest.filter(|_| failsafe.is_armed()) {
            self.batches.mark_delivered(*number);
        }
        self.send_facts(from, number, journals);
    }

    /// Returns the number after the last batch that it has sent.
    fn send_facts(&self, to: PeerId, number: u64, journals: &Journals) -> Option<u64> {
        let batches = self.batches.since(number, journals);
        let next = batches.last()?.0 + 1;
        self.messenger.send(to, Message::Facts(batches));
        Some(next)
    }

    /// Sends the last facts that etcd cannot pass on, and then the goodbye.
    pub(super) fn leave(&self, failsafe: &Failsafe, journals: &Journals) {
        for member in failsafe.others().filter(|member| failsafe.is_apart_from(member.id)) {
            let first = self.pulled.get(&member.id).copied().unwrap_or(0);
            (0..PEER_QUEUE / 2).try_fold(first, |number, _| self.send_facts(member.id, number, journals));
        }
        self.messenger.broadcast(&Message::Goodbye(failsafe.needed()));
    }

    /// Has the peers probe a cluster now. A failover needs their votes, and they may have no client that notices the failure.
    pub(super) fn suspect(&mut self, cluster: &Arc<str>, now: Now) {
        let (_, next) = self.clusters.entry(cluster.clone()).or_default();
        if now >= *next {
            *next = now + SUSPECT_GAP;
            self.messenger.broadcast(&Message::Suspect(cluster.clone()));
        }
    }

    pub(super) fn note_lost(&mut self, lost: Vec<Arc<str>>) {
        if std::mem::replace(&mut self.lost, lost) != self.lost {
            self.messenger.broadcast(&Message::Lost(self.lost.clone()));
        }
    }

    pub(super) fn note_healthy(&mut self, cluster: &Arc<str>, healthy: usize, now: Now) {
        if std::mem::replace(&mut self.clusters.entry(cluster.clone()).or_default().0, healthy) > healthy {
            self.suspect(cluster, now);
        }
    }
}
