//! The clusters of a chain, and which of them clients may be sent to.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::collections::BTreeMap;

/// A cluster of a chain. The number must stand for the same cluster as long as a span or a commit names it, also when the chain's
/// order in the configuration changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId(pub u16);

impl ClusterId {
    /// Stands for clusters that a migrated topic has left for good. All its records count as deleted.
    pub const RETIRED: Self = Self(u16::MAX);
    /// In the logs that a chain reads, the clusters of other chains have numbers from this one on.
    const FOREIGN: u16 = 0x4000;

    /// Whether it belongs to another chain. Readers wait for such a cluster, and no switch or commit of this chain changes anything there.
    pub fn is_foreign(self) -> bool {
        self.0 >= Self::FOREIGN
    }

    /// The number that a cluster of the placements has for the other chains.
    #[must_use]
    pub fn foreign(self) -> Self {
        Self(self.0.saturating_add(Self::FOREIGN))
    }

    /// The inverse of [`ClusterId::foreign`].
    #[must_use]
    pub fn in_placements(self) -> Self {
        if self == Self::RETIRED { self } else { Self(self.0.saturating_sub(Self::FOREIGN)) }
    }
}

/// Number of a routing decision. It only grows.
pub type Generation = u64;

/// The clusters that readers are sent to and commits are written on, each with the generation that took it in.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "ClustersFormat", into = "ClustersFormat")]
pub struct Clusters {
    /// The active cluster: producers write there, and groups have their coordinators there.
    pub home: ClusterId,
    /// Not all groups have joined again since the switch of this generation took a cluster in. Meanwhile nobody reads on into the records of this
    /// and later returned clusters: a member that does not know yet that one is back would get records that its group has committed there.
    pub joining: Option<Generation>,
    live: SmallVec<[(ClusterId, Generation); 4]>,
}

impl Clusters {
    /// A chain before its first switch.
    pub fn new(home: ClusterId, live: impl IntoIterator<Item = ClusterId>) -> Self {
        Self { home, joining: None, live: live.into_iter().map(|cluster| (cluster, 0)).collect() }
    }

    /// The generation that took a live cluster in. Nobody passes over a foreign one, so it has always been live.
    pub fn since(&self, cluster: ClusterId) -> Option<Generation> {
        let own = self.live.iter().find(|(live, _)| *live == cluster).map(|(_, since)| *since);
        own.or(cluster.is_foreign().then_some(0))
    }

    /// Whether readers are sent there.
    pub fn is_live(&self, cluster: ClusterId) -> bool {
        self.since(cluster).is_some()
    }

    /// Whether readers of other spans have to wait before they go on to this cluster.
    pub(crate) fn waits_for_groups(&self, cluster: ClusterId) -> bool {
        self.joining.is_some_and(|joining| self.since(cluster) >= Some(joining))
    }

    /// The live clusters of the chain itself.
    pub fn live(&self) -> impl Iterator<Item = ClusterId> {
        self.live.iter().map(|(cluster, _)| *cluster)
    }

    /// The generation that took a cluster in last. A standby that has only copies returns without a new one.
    pub fn newest(&self) -> Generation {
        self.live.iter().map(|(_, since)| *since).max().unwrap_or(0)
    }

    /// A cluster is down, or too slow to be waited for. It comes back by [`Clusters::take_in`] alone.
    pub fn leave_out(&mut self, cluster: ClusterId) {
        self.live.retain(|(live, _)| *live != cluster);
    }

    /// Takes a cluster in, with the switch of this generation: what members of earlier generations commit says nothing about it.
    pub fn take_in(&mut self, cluster: ClusterId, generation: Generation) {
        self.leave_out(cluster);
        self.live.push((cluster, generation));
        self.live.sort_unstable();
        self.joining.get_or_insert(generation);
    }
}

/// [`Clusters`] in the state file.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ClustersFormat {
    home: ClusterId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    joining: Option<Generation>,
    /// Each live cluster with the generation that took it in.
    live: BTreeMap<ClusterId, Generation>,
}

impl From<ClustersFormat> for Clusters {
    fn from(ClustersFormat { home, joining, live }: ClustersFormat) -> Self {
        Self { home, joining, live: live.into_iter().collect() }
    }
}

impl From<Clusters> for ClustersFormat {
    fn from(Clusters { home, joining, live }: Clusters) -> Self {
        Self { home, joining, live: live.into_iter().collect() }
    }
}
