//! A member of a KIP-848 group or share group in a mesh. It has a [`Membership`] on each chain whose topics it reads, and its client sees
//! their union under one virtual epoch.
//!
//! ```text
//!  not joined ── the coordinator accepts it ─▶ joined ── fenced, switched or timed out ─▶ lost
//!      ▲                                                                                   │
//!      └─────────────────── the client has released this chain's partitions ───────────────┘
//! ```

use super::subscription::Subscription;
use crate::{Now, limits, routes::ChainIndex};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// Virtual topic ids and partition indexes.
pub(crate) type Partitions = BTreeSet<([u8; 16], i32)>;

/// What other members may have to wait for. By chain: the term, the subscribed topics, and the ids of the topics with held partitions.
pub(super) type Claims = Vec<(ChainIndex, u64, BTreeSet<Arc<str>>, BTreeSet<[u8; 16]>)>;

/// What an element of a B-tree of partitions or names takes, in a node that is half empty.
const ELEMENT: usize = 48;

#[derive(Debug, Clone, Default)]
pub(crate) struct Member {
    /// The virtual epoch. It grows by as much as each real epoch does, so with one chain it is the real one.
    pub(crate) epoch: i32,
    /// The epoch of the last heartbeat. The client repeats it if it misses a response.
    pub(crate) confirmed_epoch: i32,
    pub(crate) last_heartbeat: Now,
    pub(crate) subscription: Subscription,
    // Clients send these three once, and each coordinator needs them.
    pub(crate) rack: Option<Box<str>>,
    pub(crate) assignor: Option<Box<str>>,
    pub(crate) rebalance_timeout_ms: Option<i32>,
    /// The assignment in the last response.
    pub(crate) announced: Partitions,
    /// Since when a revocation is put off.
    postponed: Option<Now>,
    pub(crate) chains: BTreeMap<ChainIndex, Membership>,
    /// Its heartbeats pass a peer, so only its [`Claims`] are known.
    pub(super) is_elsewhere: bool,
    /// When peers were last told of them.
    pub(super) shared_at: Now,
}

/// A member on one chain.
#[derive(Debug, Clone, Default)]
pub(crate) struct Membership {
    /// The present epoch, then the one before. `None`: not joined.
    epochs: [Option<Epoch>; 2],
    /// The generation in which consumers came to the cluster that answered last.
    pub(crate) term: u64,
    pub(crate) topics: BTreeSet<Arc<str>>,
    /// The client reads nothing of this chain any more. It stays a member until it has committed and released its partitions.
    pub(crate) unsubscribed: bool,
    pub(crate) assigned: Partitions,
    /// What the client may be reading: all that it was assigned and has not reported as released.
    pub(crate) held: Partitions,
    /// The first of the heartbeats in a row that no coordinator answered.
    unanswered_since: Option<Now>,
    lost_at: Now,
}

#[derive(Debug, Clone, Copy)]
struct Epoch {
    real: i32,
    /// The first virtual epoch that stands for it.
    since: i32,
}

/// How a member commits offsets on a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Committer {
    /// With this real epoch.
    Member(i32),
    /// Without a membership: it subscribes to nothing there.
    Outsider,
    /// Not at all: the membership is lost, and the client is releasing its partitions.
    Releasing,
    /// Not at all: it is fenced, or has not joined yet.
    Unknown,
    /// Not at all: the epoch is outdated.
    Stale,
}

impl Member {
    /// Completes a member whose memberships were [accepted](Self::accepted) from descriptions. Its client has `epoch`.
    ///
    /// The virtual epoch is at least the sum of the real ones. A client with a lower one has missed a response.
    pub(crate) fn resume(&mut self, epoch: i32, now: Now) {
        (self.confirmed_epoch, self.epoch) = (epoch, self.epoch.max(epoch));
        for membership in self.chains.values_mut() {
            membership.epochs.iter_mut().flatten().for_each(|known| known.since = self.epoch);
            membership.lost_at = now;
            self.announced.extend(&membership.held);
        }
    }

    pub(super) fn claims(&self) -> Claims {
        let claim = |(chain, on): (&ChainIndex, &Membership)| {
            let topics = on.topics.iter().filter(|_| !on.unsubscribed).cloned().collect();
            (*chain, on.term, topics, on.held.iter().map(|(topic, _)| *topic).collect())
        };
        self.chains.iter().map(claim).collect()
    }

    /// A member of a peer. One partition stands for all that it holds of a topic.
    pub(super) fn elsewhere(claims: Claims, now: Now) -> Self {
        let chains = claims.into_iter().map(|(chain, term, topics, held)| {
            let held = held.into_iter().map(|topic| (topic, 0)).collect();
            (chain, Membership { term, topics, held, ..Membership::default() })
        });
        Self { is_elsewhere: true, last_heartbeat: now, chains: chains.collect(), ..Self::default() }
    }

    pub(crate) fn accepts(&self, epoch: i32) -> bool {
        (self.confirmed_epoch..=self.epoch).contains(&epoch)
    }

    pub(crate) fn subscribe(&mut self, topics: BTreeMap<ChainIndex, BTreeSet<Arc<str>>>) {
        for (chain, membership) in &mut self.chains {
            membership.unsubscribed = !topics.contains_key(chain);
        }
        for (chain, topics) in topics {
            self.chains.entry(chain).or_default().topics = topics;
        }
    }

    /// The client reports what it owns. It may be about to take the rest of its assignment, so that stays held.
    pub(crate) fn report(&mut self, owned: &Partitions) {
        for membership in self.chains.values_mut() {
            membership
                .held
                .retain(|partition| owned.contains(partition) || self.announced.contains(partition));
        }
    }

    /// A coordinator has accepted a heartbeat. `assigned`: `None` if it is unchanged.
    pub(crate) fn accepted(&mut self, chain: ChainIndex, term: u64, real: i32, assigned: Option<Partitions>) {
        let Some(membership) = self.chains.get_mut(&chain) else { return };
        if real != membership.epoch() {
            self.epoch = self.epoch.saturating_add(real.saturating_sub(membership.epoch()).max(1));
            membership.epochs = [Some(Epoch { real, since: self.epoch }), membership.epochs[0]];
        }
        (membership.term, membership.unanswered_since) = (term, None);
        if let Some(assigned) = assigned {
            membership.assigned = assigned;
        }
    }

    /// Whether the next assignment waits, because it revokes partitions while the client may be validating its positions. Lost ones do not wait.
    pub(crate) fn postpone(&mut self, may_validate: bool, now: Now) -> bool {
        let stays = |partition: &([u8; 16], i32)| {
            self.chains.values().any(|on| !on.unsubscribed && on.assigned.contains(partition))
        };
        let waits = may_validate
            && !self.announced.iter().all(stays)
            && !self.chains.values().any(Membership::is_lost);
        self.postponed = waits.then(|| self.postponed.unwrap_or(now));
        self.postponed.is_some_and(|since| now < since + limits::REVOCATION_DELAY)
    }

    /// Makes the union of all assignments the announced one. Returns whether it has changed.
    pub(crate) fn announce(&mut self) -> bool {
        let mut union = Partitions::new();
        for membership in self.chains.values_mut().filter(|membership| !membership.unsubscribed) {
            membership.held.extend(&membership.assigned);
            union.extend(&membership.assigned);
        }
        self.epoch = self.epoch.max(1);
        std::mem::replace(&mut self.announced, union) != self.announced
    }

    /// Whether another chain than this one has assigned partitions of a topic to it, or may be about to.
    pub(crate) fn reads_elsewhere(&self, chain: ChainIndex, topic: &str, id: [u8; 16]) -> bool {
        self.chains
            .iter()
            .filter(|(other, _)| **other != chain)
            .any(|(_, on)| on.holds(id) || (!on.unsubscribed && on.topics.contains(topic)))
    }

    /// Whether the client holds partitions, and may keep none of them.
    pub(crate) fn has_lost_all(&self) -> bool {
        self.chains.values().any(Membership::is_lost) && self.chains.values().all(|on| on.epoch() == 0)
    }

    /// Whether the client has kept lost partitions for longer than its rebalance timeout.
    pub(crate) fn is_overdue(&self, now: Now) -> bool {
        let timeout = self.rebalance_timeout_ms.and_then(|ms| u64::try_from(ms).ok());
        let Some(timeout) = timeout.map(Duration::from_millis) else { return false };
        self.chains.values().any(|membership| membership.is_lost() && now > membership.lost_at + timeout)
    }

    /// How a commit with this virtual epoch is sent to a chain.
    pub(crate) fn committer(&self, chain: ChainIndex, epoch: i32) -> Committer {
        match self.chains.get(&chain) {
            _ if self.has_lost_all() => Committer::Unknown,
            _ if epoch > self.epoch => Committer::Stale,
            None if self.accepts(epoch) => Committer::Outsider,
            None => Committer::Stale,
            Some(membership) if membership.is_lost() => Committer::Releasing,
            Some(membership) if membership.epoch() == 0 => Committer::Unknown,
            Some(membership) => {
                let known = membership.epochs.iter().flatten().find(|known| known.since <= epoch);
                known.map_or(Committer::Stale, |known| Committer::Member(known.real))
            }
        }
    }

    /// Bytes that it takes.
    pub(super) fn weight(&self) -> usize {
        let membership = |of: &Membership| {
            2 * size_of::<Membership>() + ELEMENT * (of.topics.len() + of.assigned.len() + of.held.len())
        };
        let texts: usize = self.rack.iter().chain(&self.assignor).map(|text| text.len()).sum();
        let chains: usize = self.chains.values().map(membership).sum();
        2 * size_of::<Self>() + texts + chains + self.subscription.heap() + ELEMENT * self.announced.len()
    }
}

impl Membership {
    /// The real epoch; 0: not joined.
    pub(crate) fn epoch(&self) -> i32 {
        self.epochs[0].map_or(0, |epoch| epoch.real)
    }

    /// Whether the client has to release partitions before the member joins again. Its positions may be those of another cluster.
    pub(crate) fn is_lost(&self) -> bool {
        self.epoch() == 0 && !self.held.is_empty()
    }

    pub(crate) fn holds(&self, topic: [u8; 16]) -> bool {
        self.held.range((topic, 0)..=(topic, i32::MAX)).next().is_some()
    }

    pub(crate) fn lose(&mut self, now: Now) {
        (self.epochs, self.unanswered_since, self.lost_at) = ([None; 2], None, now);
        self.assigned.clear();
    }

    /// No coordinator has answered a heartbeat. The assignment stays until the session must have timed out.
    pub(crate) fn unanswered(&mut self, now: Now) {
        if now >= *self.unanswered_since.get_or_insert(now) + limits::MESH_SESSION {
            self.lose(now);
        }
    }
}
