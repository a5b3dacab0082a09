//! A range of a partition's log that lies on one cluster.

use super::{ClusterId, Generation};

/// The end of the span that producers write to.
pub const OPEN: i64 = i64::MAX;

/// Number `first + i` of the partition's log is offset `real + i` of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// Number of its first record.
    pub first: i64,
    /// The cluster that holds its records.
    pub cluster: ClusterId,
    /// Offset of its first record there.
    pub real: i64,
    /// Offset after its last record, or [`OPEN`].
    pub end: i64,
    /// Not 0: here the cluster gives offsets a second time (it lost records, or the topic was made anew). What was committed there in an
    /// earlier generation does not mean these records.
    pub since: Generation,
    /// Its records are all deleted, so no reader needs its cluster. Commits, stray records and a return still refer to its offsets.
    pub is_dropped: bool,
}

impl Span {
    /// A span that producers write to.
    pub(super) fn open(first: i64, cluster: ClusterId, real: i64) -> Self {
        Self { first, cluster, real, end: OPEN, since: 0, is_dropped: false }
    }

    /// The number of an offset. What lies outside of the span gets the nearest number.
    pub fn number(&self, offset: i64) -> i64 {
        self.first.saturating_add(offset.clamp(self.real, self.end) - self.real)
    }

    /// The offset of a number, at most the end.
    pub fn offset(&self, number: i64) -> i64 {
        self.real.saturating_add(number.saturating_sub(self.first).max(0)).min(self.end)
    }

    /// Whether it has no record, nor will get one.
    pub(super) fn is_empty(&self) -> bool {
        self.end <= self.real
    }
}
