//! The content of the state file. It keeps a virtual cluster and its home chain in one object.
//!
//! Format 2 also has further chains, format 3 migrated topics, format 4 stale members, format 5 chains without a route, format 6
//! flat logs of migrated topics with one log, and format 7 replicated logs, copied topics and shared clusters. A state without these is
//! written in format 1, which every release reads.
//!
//! An instance of a fleet ends when it reads a newer format. So whatever leads to format 5 or 6 first checks `Report::serves_all_migrations`
//! of all instances: a further chain, a migration, and a start that turns one log on. For format 7 it checks `Report::copies`.
//!
//! Format 8 has the content of format 7, and says that the stored routing must not be ignored. It needs `Report::routing`.
//! It can also have standbys in sync and void tails, which need `Report::synchronous`.
//!
//! Only an [amendment](super::amendment) has format 9. It needs `Report::reads_amendments`.
//!
//! Format 10 has standbys that are in sync except for some topics, or topics that wait. It needs `Report::knows_partial_outages`.
//!
//! Format 11 has a chain with holds. It needs `Report::knows_holds`.

use super::{ChainState, ClusterState, State, VirtualClusterState};
use crate::state::chain_id::ChainId;
use pointsman_core::{
    failover::{Reason, Saved, SwitchPoint},
    groups::{SavedGroups, members::inherited::SavedMembers},
    log::{
        SavedLogs,
        migration::{Placement, Placements},
    },
    observe::status::SwitchStatus,
    snapshot::{Barrier, topic_ids::RealIds},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// The newest format that this release reads.
pub(super) const NEWEST: u64 = 11;

/// No whole state has this format.
pub(super) const AMENDMENT: u64 = 9;

/// Every release that reads this format obeys the roster. etcd has at least this one while the roster has members.
pub(super) const GUARDED: u64 = 8;

/// The content of the file.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Content {
    generation: u64,
    clusters: BTreeMap<Arc<str>, ClusterState>,
    virtual_clusters: BTreeMap<Arc<str>, Entry>,
}

/// A virtual cluster with its home chain, or one of its further chains, which then has no topics of its own.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    failover: Saved,
    switches_total: u64,
    #[serde(default)]
    switches_by_cause: BTreeMap<Reason, u64>,
    switches: Vec<SwitchStatus>,
    #[serde(default)]
    incarnations: BTreeMap<Arc<str>, u32>,
    #[serde(default, skip_serializing_if = "RealIds::is_empty")]
    topic_ids: Arc<RealIds>,
    #[serde(default)]
    switch_point: Option<SwitchPoint>,
    #[serde(default, skip_serializing_if = "is_empty")]
    groups: Arc<SavedGroups>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    commits_in_doubt: Vec<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    one_log: Option<Arc<SavedLogs>>,
    #[serde(default, skip_serializing_if = "SavedMembers::is_empty")]
    stale_members: Arc<SavedMembers>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    home: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unrouted: Vec<Arc<str>>,
    #[serde(default, skip_serializing_if = "Placements::is_unused")]
    migrated: Arc<Placements>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    barrier: Option<Barrier>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    further_chains: BTreeMap<Arc<str>, Entry>,
}

fn is_empty(groups: &SavedGroups) -> bool {
    groups.is_empty()
}

impl State {
    /// The oldest format that has everything of it.
    pub(super) fn format(&self) -> u64 {
        if self.chains.values().any(|chain| !chain.failover.holds.is_empty()) {
            return 11;
        }
        if self
            .chains
            .values()
            .flat_map(|chain| &chain.one_log)
            .any(|saved| !saved.in_sync.except.is_empty() || saved.topics.waiting().next().is_some())
        {
            return 10;
        }
        if self.virtual_clusters.values().flat_map(|of| &of.routing).any(|stored| stored.is_binding)
            || self
                .chains
                .values()
                .flat_map(|chain| &chain.one_log)
                .any(|saved| !saved.in_sync.is_empty() || saved.logs.has_void_tails())
            || self.virtual_clusters.values().any(|of| of.migrated.logs.has_void_tails())
        {
            return 8;
        }
        if self
            .chains
            .values()
            .flat_map(|chain| &chain.one_log)
            .any(|saved| saved.logs.has_places() || !saved.topics.deletions.is_empty())
            || self.virtual_clusters.values().any(|of| {
                of.migrated.logs.has_places()
                    || of.migrated.has_fillers()
                    || of.migrated.topics.values().any(Placement::shares_clusters)
            })
        {
            return 7;
        }
        if self.virtual_clusters.values().any(|of| of.migrated.has_one_log) {
            return 6;
        }
        if self.unrouted().next().is_some() {
            return 5;
        }
        if self.chains.values().any(|chain| !chain.stale_members.is_empty()) {
            return 4;
        }
        if self.virtual_clusters.values().any(|of| !of.migrated.is_unused() || of.barrier.is_some()) {
            return 3;
        }
        if self.chains.keys().any(|id| id.own_name().is_some()) { 2 } else { 1 }
    }
}

impl From<Entry> for ChainState {
    fn from(entry: Entry) -> Self {
        Self {
            failover: entry.failover,
            switches_total: entry.switches_total,
            switches_by_cause: entry.switches_by_cause,
            switches: entry.switches,
            switch_point: entry.switch_point,
            groups: entry.groups,
            commits_in_doubt: entry.commits_in_doubt,
            one_log: entry.one_log,
            stale_members: entry.stale_members,
        }
    }
}

impl From<ChainState> for Entry {
    fn from(chain: ChainState) -> Self {
        Self {
            failover: chain.failover,
            switches_total: chain.switches_total,
            switches_by_cause: chain.switches_by_cause,
            switches: chain.switches,
            switch_point: chain.switch_point,
            groups: chain.groups,
            commits_in_doubt: chain.commits_in_doubt,
            one_log: chain.one_log,
            stale_members: chain.stale_members,
            ..Self::default()
        }
    }
}

impl From<Content> for State {
    fn from(Content { generation, clusters, virtual_clusters: entries }: Content) -> Self {
        let (mut virtual_clusters, mut chains) = (BTreeMap::new(), BTreeMap::new());
        for (name, mut entry) in entries {
            for (chain, entry) in std::mem::take(&mut entry.further_chains) {
                chains.insert(ChainId::further(&name, &chain), entry.into());
            }
            let virtual_cluster = VirtualClusterState {
                incarnations: std::mem::take(&mut entry.incarnations),
                topic_ids: entry.topic_ids.clone(),
                home: entry.home.take(),
                unrouted: std::mem::take(&mut entry.unrouted),
                migrated: entry.migrated.clone(),
                barrier: entry.barrier.take(),
                routing: None,
            };
            chains.insert(ChainId::home(&name), entry.into());
            virtual_clusters.insert(name, virtual_cluster);
        }
        Self { generation, clusters, virtual_clusters, chains, ..Self::default() }
    }
}

impl From<State> for Content {
    fn from(State { generation, clusters, virtual_clusters, chains, .. }: State) -> Self {
        let mut entries: BTreeMap<Arc<str>, Entry> = BTreeMap::new();
        for (name, VirtualClusterState { incarnations, topic_ids, home, unrouted, migrated, barrier, .. }) in
            virtual_clusters
        {
            entries.insert(
                name,
                Entry { incarnations, topic_ids, home, unrouted, migrated, barrier, ..Entry::default() },
            );
        }
        // The home chain comes before the others of its virtual cluster.
        for (id, chain) in chains {
            let Some(entry) = entries.get_mut(id.virtual_cluster()) else { continue };
            let chain = Entry::from(chain);
            match id.own_name() {
                Some(name) => drop(entry.further_chains.insert(name.into(), chain)),
                None => {
                    let Entry { incarnations, topic_ids, home, unrouted, migrated, barrier, .. } =
                        std::mem::take(entry);
                    *entry = Entry { incarnations, topic_ids, home, unrouted, migrated, barrier, ..chain };
                }
            }
        }
        Self { generation, clusters, virtual_clusters: entries }
    }
}
