//! What a round gets from the reconcile loop, and what it keeps for the next one.

use super::sweep::Sweep;
use crate::{
    access::clusters::LocalPrincipals,
    handle::preview::Difference,
    live::settings::TopicSettings,
    state::rehearsals::{Rehearsed, Shelf},
};
use pointsman_core::{
    Now,
    access::auth::login::Realm,
    cluster::{Cluster, LogOffsets, topology::Topology},
    config::{Address, ClusterConfig, CopyConfig, Positions, ReadinessConfig, Replication},
    log::{ClusterId, Logs, Topics},
    observe::{
        metrics::VirtualClusterMetrics,
        readiness::{Finding, LastRehearsal},
        status::Uncopied,
    },
};
use pointsman_socket::Dialer;
use std::{collections::BTreeSet, path::PathBuf, sync::Arc};
use tokio::sync::{Mutex, watch};

/// A chain at the start of a round.
pub(crate) struct Scope {
    pub(crate) now: Now,
    pub(crate) config: ReadinessConfig,
    pub(crate) active: Member,
    /// Those with quorum.
    pub(crate) standbys: Vec<Member>,
    pub(crate) is_passthrough: bool,
    pub(crate) forwards_logins: bool,
    /// The users file with its present content, if clients can log in in no other way.
    pub(crate) logins: Option<(PathBuf, Arc<Realm>)>,
    pub(crate) replication: Replication,
    /// Whether answers about some topics wait for the copy.
    pub(crate) is_synchronous: bool,
    pub(crate) local_principals: LocalPrincipals,
    pub(crate) positions: Positions,
    pub(crate) copy: Arc<CopyConfig>,
    /// With one log: what is stored of its topics.
    pub(crate) topics: Arc<Topics>,
    pub(crate) logs: Logs,
    /// With MirrorMaker 2: its last measured lags.
    pub(crate) uncopied: Vec<Uncopied>,
    pub(crate) metrics: Option<Arc<VirtualClusterMetrics>>,
    /// Whether clients can use a topic on this chain.
    pub(crate) serves: Box<dyn Fn(&str) -> bool + Send + Sync>,
    pub(crate) differences: Box<Differences>,
}

/// The comparison of a dry run, for the topics of the active cluster and a standby.
type Differences = dyn Fn([&Topology; 2]) -> Vec<Difference> + Send + Sync;

/// A cluster of the chain.
pub(crate) struct Member {
    /// Only with one log.
    pub(crate) id: Option<ClusterId>,
    pub(crate) config: ClusterConfig,
    /// Whether no other chain has it.
    pub(crate) is_exclusive: bool,
    pub(crate) shared: Arc<Cluster>,
    /// Its healthy brokers, as they are probed.
    pub(crate) servers: Vec<Address>,
    pub(crate) dialer: Dialer,
    /// Has the control plane poll its topics soon.
    pub(crate) refresh: Box<dyn Fn() + Send + Sync>,
    pub(crate) memory: Arc<Mutex<Memory>>,
    /// Only of a standby that Pointsman copies to.
    pub(crate) rehearsals: Option<Rehearsals>,
}

/// The result of the last rehearsal on the active cluster and one standby.
pub(crate) struct Rehearsals {
    pub(crate) shelf: Shelf,
    /// Gets what the verdict shows of it.
    pub(crate) shown: watch::Sender<Option<LastRehearsal>>,
}

/// What earlier rounds have learnt of a cluster.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    /// Topics with equal settings share them. `None`: the cluster refuses to show them.
    pub(super) settings: Sweep<Option<Arc<TopicSettings>>>,
    /// Whether Pointsman's user may use each group, and each transactional id.
    pub(super) rights: [Sweep<bool>; 2],
    /// Why the login of each principal in `credentials` fails.
    pub(super) logins: Sweep<Option<String>>,
    /// The last comparison of its ACLs, quotas and users with those of the standbys.
    pub(super) access: Option<ComparedAccess>,
    /// The stored result as it was last read, or why it never was.
    pub(super) rehearsed: Option<Result<Option<Rehearsed>, String>>,
    /// At most two former end offsets, the older first.
    pub(super) ends: Vec<(Now, LogOffsets)>,
}

/// The result of reading the clusters' ACLs, quotas and users.
#[derive(Debug)]
pub(super) struct ComparedAccess {
    pub(super) at: Now,
    pub(super) found: Vec<Finding>,
    /// Those that have ACLs on the active cluster, and so may need a login.
    pub(super) users: BTreeSet<String>,
}

impl Scope {
    /// Whether Pointsman is to copy this topic.
    pub(super) fn copies(&self, topic: &str) -> bool {
        self.replication == Replication::Asynchronous && (self.serves)(topic) && !self.copy.excludes(topic)
    }
}
