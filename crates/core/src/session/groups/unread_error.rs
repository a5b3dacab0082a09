//! aiokafka does not read the error of a whole OffsetFetch response, only those of its partitions. It takes a refusal for "no commit", and
//! follows `auto.offset.reset`. Switches cause such refusals. So the response gets one partition with the error, and aiokafka retries.
//!
//! The partition's name is not looked at. Other libraries read the error of the response first.

use crate::{
    session::pipeline::exchange::{Exchange, State},
    support::error,
};
use pointsman_wire::value::{self, Struct};
use std::ops::RangeInclusive;

/// aiokafka's versions that have an error for the whole response.
const VERSIONS: RangeInclusive<i16> = 2..=3;

/// Takes an OffsetFetch whose answer leaves now.
pub(crate) fn add_partition(done: &mut Exchange) {
    if !VERSIONS.contains(&done.version) {
        return;
    }
    let (State::Ready(frame), key) = (&done.state, done.rule.key.0) else { return };
    let Ok((correlation, body)) = value::decode_response(key, done.version, &frame.slice(4..)) else {
        return;
    };
    let code = match body.i16("ErrorCode") {
        _ if !body.array("Topics").is_empty() => return,
        error::COORDINATOR_LOAD_IN_PROGRESS => error::COORDINATOR_LOAD_IN_PROGRESS,
        error::COORDINATOR_NOT_AVAILABLE | error::NOT_COORDINATOR => error::NOT_COORDINATOR,
        _ => return,
    };
    let partition = Struct::new().with("CommittedOffset", -1).with("Metadata", "").with("ErrorCode", code);
    let body = body.with("Topics", vec![Struct::new().with("Name", "").with("Partitions", vec![partition])]);
    if let Ok(frame) = value::encode_response(key, done.version, correlation, &body) {
        done.state = State::Ready(frame.into());
    }
}
