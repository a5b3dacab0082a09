//! What a dialect's brokers do with logs and transactions.

use super::Dialect;

/// Apache Kafka has none of these.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LogFacts {
    /// A partition that joins a transaction gets a fence. That takes one offset and holds the stable offset, and no Fetch returns it.
    pub(crate) writes_fences: bool,
    /// Coordinators keep transactions in no visible topic, and do not describe their group offsets. A transaction's start time is that
    /// of its last change, and no producer has a coordinator epoch.
    pub(crate) hides_coordinators: bool,
    /// The leader epoch of a new partition.
    pub(crate) first_epoch: i32,
}

const KAFKA: LogFacts = LogFacts { writes_fences: false, hides_coordinators: false, first_epoch: 0 };
const REDPANDA: LogFacts = LogFacts { writes_fences: true, hides_coordinators: true, first_epoch: 1 };

impl Dialect {
    pub(crate) fn logs(self) -> LogFacts {
        if self == Self::Redpanda { REDPANDA } else { KAFKA }
    }
}
