//! The offsets of groups where logs lie on several clusters (`positions: one_log`).
//!
//! What a group has read is one offset for each cluster. So a request of a client becomes [`Work`]: calls to the coordinators of its group on
//! all live clusters, in rounds, until there is one answer.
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
//! The rules are in [`one_log`](crate::one_log). Here they meet the messages, and what is remembered of members
//! ([`Members`](crate::chain::members::Members)). Nothing here sends a request: see `session/groups/one_log.rs`.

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

use super::{Context, error};
use crate::{
    Now,
    chain::{holders::Identity, pending::Pending},
    limits::{STANDBY_TIMEOUT, STANDBY_WAIT},
    one_log::{ClusterId, Generation, Log},
    snapshot::OneLog,
};
use bytes::Bytes;
use commit::Commit;
use delete::Delete;
use fetch::Fetch;
use pointsman_wire::{
    ApiKey,
    value::{Struct, Value},
};
use recover::Recover;
use settings::Settings;
pub(crate) use settings::{alters_sealed, is_alteration};
use std::{sync::Arc, time::Duration};
use transaction::Committed;
use uuid::Uuid;

/// From this version on requests name topics by ids, which are others on each cluster. Calls use the version before it.
pub(crate) const IDS_SINCE: i16 = 10;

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

/// A request to the coordinator of a group on one cluster. For a change of settings `group` is a topic, and its first leader is asked.
#[derive(Debug, PartialEq)]
pub(crate) struct Call {
    pub(crate) cluster: ClusterId,
    pub(crate) group: Box<str>,
    pub(crate) key: ApiKey,
    pub(crate) body: Struct,
}

/// What follows a round.
#[derive(Debug, PartialEq)]
pub(crate) enum Next {
    Ask(Vec<Call>),
    /// For the client. Fields that its version does not have are to be left out.
    Answer(Struct),
    /// A frame for the client.
    Reply(Bytes),
}

/// A client's request that is being carried out.
#[derive(Debug)]
pub(crate) enum Work {
    Fetch(Fetch),
    Recover(Recover),
    Commit(Commit),
    Delete(Delete),
    Committed(Committed),
    Settings(Settings),
}

impl Work {
    /// Takes a translated request, and says what is asked first. `producer`: of a request of a transaction, as its client knows it.
    pub(crate) fn begin(
        (key, version): (ApiKey, i16),
        request: Struct,
        producer: Option<Identity>,
        one_log: &Arc<OneLog>,
        cx: &Context<'_>,
        now: Now,
    ) -> (Self, Next) {
        match key {
            ApiKey::OFFSET_FETCH => {
                let fetch = Fetch::new(&request, version, one_log, cx);
                let calls = fetch.calls();
                (Self::Fetch(fetch), Next::Ask(calls))
            }
            ApiKey::OFFSET_COMMIT | ApiKey::TXN_OFFSET_COMMIT => {
                let mut recover = Recover { request, version, producer, one_log: one_log.clone() };
                if let Some(call) = recover.call(cx) {
                    return (Self::Recover(recover), Next::Ask(vec![call]));
                }
                let (commit, next) = recover.commit(None, cx, now);
                (Self::Commit(commit), next)
            }
            _ if is_alteration(key) => {
                let (settings, next) = Settings::begin(key, &request, one_log);
                (Self::Settings(settings), next)
            }
            _ => {
                let (delete, next) = Delete::begin(key, &request, one_log);
                (Self::Delete(delete), next)
            }
        }
    }

    /// A transaction was committed, and these offsets with it. `reply`: the answer for its client.
    pub(crate) fn committed(
        pending: Vec<Pending>,
        one_log: &Arc<OneLog>,
        reply: Bytes,
        cx: &Context<'_>,
    ) -> (Self, Next) {
        let (committed, next) = Committed::begin(pending, one_log, reply, cx);
        (Self::Committed(committed), next)
    }

    /// The answer for the client, where it does not depend on the calls.
    pub(crate) fn reply(&self) -> Option<&Bytes> {
        if let Self::Committed(committed) = self { Some(committed.reply()) } else { None }
    }

    /// How long the calls of this round wait for standby clusters.
    pub(crate) fn standby_wait(&self) -> Duration {
        match self {
            Self::Commit(commit) if commit.calls() == 0 => STANDBY_TIMEOUT,
            Self::Delete(_) | Self::Settings(_) => STANDBY_TIMEOUT,
            _ => STANDBY_WAIT,
        }
    }

    /// The standby cluster without which a group could not get its offsets.
    pub(crate) fn blocked_by(&self) -> Option<ClusterId> {
        if let Self::Fetch(fetch) = self { fetch.blocked_by } else { None }
    }

    /// Takes the answers to all calls of a round, in their order; `None`: there was none.
    pub(crate) fn next(&mut self, answers: &[Option<Struct>], cx: &Context<'_>, now: Now) -> Next {
        match self {
            Self::Fetch(fetch) => fetch.next(answers, cx, now),
            Self::Recover(recover) => {
                let (commit, next) = recover.commit(answers.first().and_then(Option::as_ref), cx, now);
                *self = Self::Commit(commit);
                next
            }
            Self::Commit(commit) => commit.next(answers, cx, now),
            Self::Delete(delete) => delete.next(answers, cx),
            Self::Committed(committed) => committed.next(answers, cx, now),
            Self::Settings(settings) => settings.next(answers),
        }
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
