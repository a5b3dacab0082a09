//! The offsets of groups where logs lie on several clusters (`positions: one_log`, and migrated topics).
//!
//! What a group has read is one offset for each cluster. So a request of a client becomes [rounds](super::round) of calls to the coordinators
//! of its group on all live clusters, until there is one answer.
//!
//! ```text
//!  OffsetFetch  ─▶ ask every live cluster ─────────▶ write missing entries ──▶ answer
//!                  and former chains, if needed
//!  OffsetCommit ─▶ write on the cluster that the ──▶ write on the others ────▶ answer
//!                  member has joined
//!  TxnOffset-   ─▶ write on the active cluster ───▶ answer
//!  Commit
//!  EndTxn, when  ─▶ write on the others ────────────▶ answer
//!  it is answered
//!  DeleteGroups, ─▶ delete on the active cluster ──▶ delete on the others ───▶ answer
//!  OffsetDelete
//! ```
//!
//! The rules are in [`one_log`](crate::log). Here they meet the messages, and what is remembered of members
//! ([`Members`](crate::groups::members::Members)).

mod claim;
mod commit;
mod delete;
mod entries;
mod fetch;
mod former;
mod last_commit;
mod orphan;
mod recover;
mod remembered;
mod replicated;
mod settings;
mod standbys;
mod transaction;
pub(crate) mod uncommitted;

use super::{
    Context, commits,
    round::{Call, Next, Target, Then},
};
use crate::{
    Now,
    config::Replication,
    log::{ClusterId, Generation, Log},
    producers::holders::Identity,
    snapshot::{Chain, OneLog},
    support::error,
};
use commit::Commit;
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
pub(crate) use settings::alters_former;
use settings::is_alteration;
use std::{sync::Arc, time::Duration};
pub(crate) use transaction::committed;
use uuid::Uuid;

/// From this version on requests name topics by ids, which are others on each cluster. Calls use the version before it.
const IDS_SINCE: i16 = 10;

/// Whether an API is about the offsets of groups: its answers say where a group is.
pub(crate) fn concern(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::OFFSET_COMMIT
            | ApiKey::OFFSET_FETCH
            | ApiKey::TXN_OFFSET_COMMIT
            | ApiKey::DELETE_GROUPS
            | ApiKey::OFFSET_DELETE
    )
}

/// The clusters whose coordinators may be called for a request about groups; `None`: that of the active cluster alone answers it.
pub(crate) fn clusters(
    key: ApiKey,
    request: impl FnOnce() -> Option<Struct>,
    cx: &Context<'_>,
) -> Option<Vec<ClusterId>> {
    let logs = cx.chain.logs().filter(|_| concern(key))?;
    let is_spread = cx.chain.one_log.is_some() && !logs.logs.is_empty();
    let is_commit = matches!(key, ApiKey::OFFSET_COMMIT | ApiKey::TXN_OFFSET_COMMIT);
    let matters = key == ApiKey::OFFSET_FETCH || (is_commit && !is_spread);
    let request = (matters && logs.migrated.topics().next().is_some()).then(request).flatten();
    let topics: Vec<_> =
        request.iter().flat_map(commits::groups).flat_map(|of| former::topics(of, logs, cx)).collect();
    let foreign = former::clusters(topics.iter().filter(|_| !is_commit), logs);
    (is_spread || !topics.is_empty()).then(|| logs.clusters.live().chain(foreign).collect())
}

/// A translated request of a client.
pub(crate) struct Request {
    pub(crate) key: ApiKey,
    pub(crate) version: i16,
    pub(crate) body: Struct,
    /// Of a request of a transaction, as its client knows it.
    pub(crate) producer: Option<Identity>,
    /// Without sidings a member reads again what its group has committed later in the log.
    pub(crate) takes_sidings: bool,
    /// The commit has a [signature](crate::groups::signature). No copier can write on that cluster.
    pub(crate) is_signed: bool,
}

/// Says what is asked first.
pub(crate) fn begin(request: Request, one_log: Arc<OneLog>, cx: &Context<'_>, now: Now) -> Next {
    match request.key {
        ApiKey::OFFSET_FETCH => fetch::begin(&request, one_log, cx),
        ApiKey::OFFSET_COMMIT | ApiKey::TXN_OFFSET_COMMIT => match recover::call(&request.body, &one_log, cx)
        {
            None => Commit::begin(request, one_log, cx, now),
            Some(call) => {
                let then = Then::in_chain(move |answers, cx, now| {
                    recover::remember(request.body.str("GroupId"), answers, &one_log, cx, now);
                    Commit::begin(request, one_log, cx, now)
                });
                Next::Ask(vec![call], then)
            }
        },
        key if is_alteration(key) => settings::begin(key, &request.body, &one_log),
        key => delete::begin(key, &request.body, one_log, cx),
    }
}

/// A call to the coordinator of a group on one cluster. A standby has `wait` for its answer.
fn call(cluster: ClusterId, group: &str, key: ApiKey, body: Struct, wait: Duration) -> Call {
    Call {
        to: Target::Coordinator(cluster, group.into()),
        key,
        version: IDS_SINCE - 1,
        body,
        wait: Some(wait),
    }
}

/// Whether an error says that a group has no coordinator at the moment.
fn is_unavailable(code: i16) -> bool {
    matches!(
        code,
        error::NOT_COORDINATOR | error::COORDINATOR_NOT_AVAILABLE | error::COORDINATOR_LOAD_IN_PROGRESS
    )
}

/// Whether a cluster is a standby with nothing but copies of these logs. Tools are answered without it, as they are while it is down.
fn has_only_copies<'a>(chain: &Chain, cluster: ClusterId, mut logs: impl Iterator<Item = &'a Log>) -> bool {
    chain.replication == Replication::Asynchronous
        && chain.logs().is_some_and(|of| cluster != of.clusters.home)
        && logs.all(|log| log.end_on(cluster).is_none())
}

/// A log for which a group has an entry on each cluster. `None`: the entry on the active cluster says everything.
fn changed<'a>(one_log: &'a OneLog, topic: &str, partition: i32) -> Option<&'a Log> {
    let log = one_log.logs.get(topic, partition)?;
    match one_log.migrated.get(topic) {
        // When a copy begins to serve, the offset of an entry no longer says how far its group has read.
        Some(placement) => (one_log.migrated.has_one_log() && placement.copied.is_none()).then_some(log),
        None => (!log.is_identity() || log.is_replicated()).then_some(log),
    }
}

/// The generation in which a member receives a position now.
fn generation(one_log: &OneLog, log: &Log) -> Generation {
    let own = log.spans().iter().filter(|span| !span.cluster.is_foreign());
    own.map(|span| span.since).fold(one_log.generation(), Generation::max)
}

/// The name of a topic in a translated request; `None`: its id is not known.
fn name_of(topic: &Struct, cx: &Context<'_>) -> Option<Arc<str>> {
    match topic.get("TopicId") {
        Value::Uuid(id) => cx.topology.topic_names.get(&Uuid::from_bytes(*id)).cloned(),
        _ => topic.opt_str("Name").map(Into::into),
    }
}

/// A topic of an answer, without partitions.
fn answered(name: &str, version: i16, cx: &Context<'_>) -> Struct {
    let topic = Struct::new().with("Name", name);
    if version < IDS_SINCE {
        return topic;
    }
    let real = cx.topology.topics.get(name).map(|topic| topic.id).unwrap_or_default();
    let id = cx.virtual_cluster.topic_ids.to_virtual(&cx.active.cluster.name, name, real);
    topic.with("TopicId", id.into_bytes())
}
