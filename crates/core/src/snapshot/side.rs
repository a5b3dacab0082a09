//! The two sides of the protocol. During a consumer drain, different clusters serve them.

/// Which side a request belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// What is written, and everything that is not [`Side::Consume`]: metadata, transactions, administration.
    Produce,
    /// What is read of logs, and everything about groups.
    Consume,
}
