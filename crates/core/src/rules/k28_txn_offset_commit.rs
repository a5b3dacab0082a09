//! TxnOffsetCommit: to the group's coordinator.

use super::{Fail, Partitions, Route, Rule, shape::PartitionIds};
use crate::{cluster::topology::CoordinatorKind::Group, support::error};
use pointsman_wire::tables::txn_offset_commit_request as ids;

/// The newest version that is offered. The next one has topic ids (KIP-1319), and the ACLs, routes and logs of a transaction need names.
pub(super) const NEWEST: i16 = 5;

const IDS: PartitionIds = PartitionIds {
    name: ids::TOPICS_NAME,
    index: ids::TOPICS_PARTITIONS_PARTITION_INDEX,
    ..PartitionIds::NOTHING
};
const PARTITIONS: Partitions = Partitions::alike("Name", "PartitionIndex", IDS);

pub(super) const RULE: Rule =
    Rule::new(28, Route::Coordinator(Group), Fail::Partitions(&PARTITIONS, error::NOT_COORDINATOR));
