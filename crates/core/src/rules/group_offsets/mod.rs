//! The offsets of groups where logs lie on several clusters (`positions: one_log`).
//!
//! What a group has read is one offset for each cluster. So a request of a client becomes [rounds](super::round) of calls to the coordinators
//! of its group on all live clusters, until there is one answer.
//!
//! ```text
//!  OffsetFetch  ─▶ ask every live cluster ─────────▶ write missing entries ──▶ answer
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

mod commit;
mod delete;
mod entries;
mod fetch;
mod last_commit;
mod recover;
mod replicated;
mod settings;
mod transaction;
pub(crate) mod uncommitted;

use super::{
    Context,
    round::{Call, Next, Target, Then},
};
use crate::{
    Now,
    log::{ClusterId, Generation, Log},
    producers::holders::Identity,
    snapshot::OneLog,
    support::error,
};
use commit::Commit;
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
pub(crate) use settings::{alters_sealed, is_alteration};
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

/// The logs that a request about a group's offsets has to look at; `None`: the coordinator alone answers it.
pub(crate) fn logs<'a>(key: ApiKey, cx: &Context<'a>) -> Option<&'a Arc<OneLog>> {
    let one_log = cx.chain.one_log.as_ref().filter(|one_log| !one_log.logs.is_empty())?;
    (concern(key) || is_alteration(key)).then_some(one_log)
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
        key => delete::begin(key, &request.body, &one_log),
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

/// A log that a switch has changed, or that of a migrated topic; `None`: its numbers are the offsets of the active cluster.
fn changed<'a>(one_log: &'a OneLog, topic: &str, partition: i32) -> Option<&'a Log> {
    one_log
        .logs
        .get(topic, partition)
        .filter(|log| !log.is_identity() || one_log.migrated.all.contains(topic))
}

/// The generation in which a member receives a position now.
fn generation(one_log: &OneLog, log: &Log) -> Generation {
    log.spans().iter().map(|span| span.since).fold(one_log.generation(), Generation::max)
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
