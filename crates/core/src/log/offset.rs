//! The two kinds of offset that a switch has to tell apart.

/// An offset that clients see: a position in a partition's [`Log`](super::Log), which continues over clusters. Also called a *number*.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct VirtualOffset(pub i64);

/// An offset in the log of one cluster. It means nothing on another, and only a [`Span`](super::Span) relates it to a [`VirtualOffset`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BrokerOffset(pub i64);

impl VirtualOffset {
    /// The offset so many records later.
    #[must_use]
    pub fn saturating_add(self, records: i64) -> Self {
        Self(self.0.saturating_add(records))
    }
}
