//! Transactions in a mesh with migrated topics: none touches a topic during its cut.

use super::{as_error_of_offsets, partitions_answer, refuse_offsets};
use crate::rules::{
    mesh::{Asked, Next},
    transactions,
};
use pointsman_wire::{ApiKey, value::Struct};

/// `None`: the request is served as in any mesh.
pub(super) fn begin(asked: &Asked, request: &Struct) -> Option<Next> {
    let migrated = asked.virtual_cluster.migrated()?;
    let is_held = |topics: &str| request.structs(topics).any(|topic| migrated.holds(topic.str("Name")));
    let later = transactions::later(ApiKey::ADD_PARTITIONS_TO_TXN);
    match asked.key {
        ApiKey::ADD_PARTITIONS_TO_TXN if is_held("V3AndBelowTopics") => {
            Some(Next::Answer(partitions_answer(std::iter::repeat(later), request)))
        }
        ApiKey::TXN_OFFSET_COMMIT if is_held("Topics") => {
            Some(refuse_offsets(as_error_of_offsets(later, asked.version), request))
        }
        _ => None,
    }
}
