//! Offsets in frames: clients see the numbers of [`one_log`](crate::log), brokers know offsets.
//!
//! [`request`] finds out what each partition of a request asks, before it is routed: see [`Asked`]. [`response`] replaces the offsets of an
//! answer, whose identifiers are virtual already. Both keep the length of everything, so that large answers can pass while they arrive. Only
//! [`cut`] shortens an answer: batches behind the end of a closed span belong to other numbers. [`combine`] makes one answer of several
//! clusters' answers about one partition.
//!
//! Chains whose logs no switch has changed are not looked at twice: see [`logs`].

mod asked;
pub(crate) mod combine;
pub(crate) mod cut;
pub(crate) mod epochs;
pub(crate) mod request;
pub(crate) mod response;

use super::Context;
use crate::snapshot::OneLog;
use pointsman_wire::ApiKey;

pub use asked::Asked;

/// The logs that the offsets of an API are numbers of; `None`: they are the offsets of the active cluster.
pub(crate) fn logs<'a>(key: ApiKey, cx: &Context<'a>) -> Option<&'a OneLog> {
    let one_log = cx.chain.logs().filter(|one_log| !one_log.logs.is_empty())?;
    matches!(
        key,
        ApiKey::PRODUCE
            | ApiKey::FETCH
            | ApiKey::LIST_OFFSETS
            | ApiKey::DELETE_RECORDS
            | ApiKey::OFFSET_FOR_LEADER_EPOCH
    )
    .then_some(&**one_log)
}
