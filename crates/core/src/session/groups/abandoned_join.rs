//! kafkajs gives up a JoinGroup or SyncGroup if the coordinator is loading or not available. A consumer that has lost its member id, as at a
//! switch or a reset, then stays outside its group and fetches at its old positions. So it gets NOT_COORDINATOR, which it retries.
//!
//! The error may come from a broker or from Pointsman. Other libraries without a name retry NOT_COORDINATOR too.

use crate::{session::pipeline::exchange::Exchange, support::error};

/// Takes a JoinGroup or SyncGroup whose answer leaves now.
pub(crate) fn replace_error(done: &mut Exchange) {
    let abandoned = [error::COORDINATOR_LOAD_IN_PROGRESS, error::COORDINATOR_NOT_AVAILABLE];
    done.replace_error(&abandoned, error::NOT_COORDINATOR);
}
