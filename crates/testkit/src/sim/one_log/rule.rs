//! The rules of the log, each of which can be switched off: a simulator that does not notice would notice nothing.

/// A rule that does not hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Without {
    /// All hold.
    Nothing,
    /// A planned switch takes the end of the old log after everything in flight was answered.
    Hold,
    /// After a failover it begins well above the last known end.
    Room,
    /// What a live cluster has behind its last span gets one at the next switch.
    Rest,
    /// What readers left behind on a dead cluster is offered once more when it is back.
    Passed,
    /// A member that was told its position before a cluster was taken in says nothing about that cluster.
    Generations,
    /// A commit does not mean records that got its offset later.
    Anew,
    /// A commit is written on every live cluster.
    Everywhere,
    /// Entries of live clusters are written again before they expire.
    Refresh,
    /// Those that expired while their cluster was down are written again when it is back.
    Restore,
    /// The end of the log stays the old one until the new span has a record.
    Mark,
    /// OffsetFetch waits for every live cluster.
    All,
    /// The spans are also kept on every live cluster.
    Copies,
    /// A start at which a cluster cannot be asked opens a span above all numbers.
    Doubt,
    /// A member with records behind it that it has read gets a siding.
    Sidings,
    /// A transaction writes the position itself beside the offset.
    Stamps,
    /// A group that no live cluster knows goes on where it began.
    Memory,
    /// Nobody reads on into the records of a returned cluster until the groups have joined again.
    Waiting,
    /// A member commits nothing after its group was told positions in a newer generation.
    Fence,
    /// A reader that starts in lost history waits.
    Starters,
    /// The records of a compacted topic keep their place.
    InPlace,
    /// In a compacted topic no group goes back for what it has passed over.
    Forward,
}

impl Without {
    /// All rules.
    pub const RULES: [Self; 21] = [
        Self::Hold,
        Self::Room,
        Self::Rest,
        Self::Passed,
        Self::Generations,
        Self::Anew,
        Self::Everywhere,
        Self::Refresh,
        Self::Restore,
        Self::Mark,
        Self::All,
        Self::Copies,
        Self::Doubt,
        Self::Sidings,
        Self::Stamps,
        Self::Memory,
        Self::Waiting,
        Self::Fence,
        Self::Starters,
        Self::InPlace,
        Self::Forward,
    ];
}
