//! The stored scope of a synchronous replication.

/// What the standbys of a chain are in sync for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SyncScope {
    /// The [checksum](crate::config::CopyConfig::synchronous_scope) of the configuration.
    pub configured: u32,
    /// Whether a standby may have acknowledged records only in the journal.
    pub has_journal: bool,
}

impl SyncScope {
    /// The stored value. With a journal all bits are inverted, so a release without journals sees another scope and trusts no standby.
    pub fn encode(self) -> u32 {
        if self.has_journal { !self.configured } else { self.configured }
    }

    /// Reads a stored value. One of another configuration cannot be decoded, and counts as having a journal.
    pub fn decode(stored: u32, configured: u32) -> Self {
        Self { configured, has_journal: stored != configured }
    }
}
