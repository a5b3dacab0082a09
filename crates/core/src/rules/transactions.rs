//! Transactions that began on another cluster: the errors that their clients receive, so that they abort and go on.
//!
//! The active cluster knows nothing of such a transaction, and its own words for that end many clients for good. The answers here
//! are those after which clients abort: where the protocol can give the client a new id with the answer to its abort (EndTxn 5), the
//! abortable error; before that, an error after which clients ask for a new id themselves.

use crate::support::error;
use pointsman_wire::ApiKey;

/// The coordinator has not carried the request out, or is still about it: the client asks again.
const ASK_AGAIN: [i16; 4] = [
    error::COORDINATOR_LOAD_IN_PROGRESS,
    error::COORDINATOR_NOT_AVAILABLE,
    error::NOT_COORDINATOR,
    error::CONCURRENT_TRANSACTIONS,
];

/// Since this version of Produce the first batch of a transaction adds its partition to it (KIP-890).
const PRODUCE_BEGINS: i16 = 12;
/// The first version of TxnOffsetCommit that adds its group to the transaction by itself (KIP-890).
const OFFSETS_BEGIN: i16 = 5;
/// Since this version the answer to EndTxn carries the producer id and epoch to go on with.
pub const END_GIVES_ID: i16 = 5;

/// Whether the requests of an api belong to a transaction.
pub fn belongs(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::ADD_PARTITIONS_TO_TXN
            | ApiKey::ADD_OFFSETS_TO_TXN
            | ApiKey::END_TXN
            | ApiKey::TXN_OFFSET_COMMIT
    )
}

/// Whether a request of this api and version may be the first one of its transaction.
pub fn begins(key: ApiKey, version: i16) -> bool {
    match key {
        ApiKey::PRODUCE => version >= PRODUCE_BEGINS,
        ApiKey::TXN_OFFSET_COMMIT => version >= OFFSETS_BEGIN,
        _ => matches!(key, ApiKey::ADD_PARTITIONS_TO_TXN | ApiKey::ADD_OFFSETS_TO_TXN),
    }
}

/// The error that says in an answer of this api that the transaction cannot begin yet: the client tries again.
pub fn later(key: ApiKey) -> i16 {
    match key {
        ApiKey::PRODUCE | ApiKey::ADD_PARTITIONS_TO_TXN | ApiKey::ADD_OFFSETS_TO_TXN => {
            error::CONCURRENT_TRANSACTIONS
        }
        _ => error::COORDINATOR_LOAD_IN_PROGRESS,
    }
}

/// The error that says in an answer of this api and version that the transaction cannot be completed.
pub fn lost(key: ApiKey, version: i16) -> i16 {
    match (key, version) {
        (ApiKey::PRODUCE, ..11) => error::INVALID_TXN_STATE,
        (ApiKey::TXN_OFFSET_COMMIT, ..4) => error::UNKNOWN_MEMBER_ID,
        // The administrator receives the real cause: the active cluster knows no producer by that id.
        (ApiKey::WRITE_TXN_MARKERS, _) => error::UNKNOWN_PRODUCER_ID,
        // These clients keep their id when they abort: only this error makes them ask for another.
        (ApiKey::ADD_PARTITIONS_TO_TXN | ApiKey::ADD_OFFSETS_TO_TXN, _)
        | (ApiKey::END_TXN, ..END_GIVES_ID) => error::UNKNOWN_PRODUCER_ID,
        _ => error::TRANSACTION_ABORTABLE,
    }
}

/// The error of a commit whose outcome is not known.
pub(crate) fn in_doubt(version: i16) -> i16 {
    if version < 2 { error::INVALID_PRODUCER_EPOCH } else { error::PRODUCER_FENCED }
}

/// Whether the coordinator will not give an id for a transactional id, however often it is asked.
pub(crate) fn is_final(error: i16) -> bool {
    error != 0 && !ASK_AGAIN.contains(&error)
}

/// Whether an answer to EndTxn with this error is the end of it.
pub(crate) fn settles(error: i16) -> bool {
    !ASK_AGAIN.contains(&error)
}
