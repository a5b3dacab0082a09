//! kafkajs gives up a JoinGroup or SyncGroup if the coordinator is loading or not available. A consumer that has lost its member id, as at a
//! switch or a reset, then stays outside its group and fetches at its old positions. So it gets NOT_COORDINATOR, which it retries.
//!
//! The error may come from a broker or from Pointsman. Other libraries without a name retry NOT_COORDINATOR too.

use crate::{
    session::pipeline::exchange::{Exchange, State},
    support::error,
};
use pointsman_wire::value;

/// Takes a JoinGroup or SyncGroup whose answer leaves now.
pub(crate) fn replace_error(done: &mut Exchange) {
    let (State::Ready(frame), key) = (&done.state, done.rule.key.0) else { return };
    let Ok((correlation, mut body)) = value::decode_response(key, done.version, &frame.slice(4..)) else {
        return;
    };
    if !matches!(
        body.i16("ErrorCode"),
        error::COORDINATOR_LOAD_IN_PROGRESS | error::COORDINATOR_NOT_AVAILABLE
    ) {
        return;
    }
    body.set("ErrorCode", error::NOT_COORDINATOR);
    if let Ok(frame) = value::encode_response(key, done.version, correlation, &body) {
        done.state = State::Ready(frame.into());
    }
}
