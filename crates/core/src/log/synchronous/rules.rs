//! The rules that the simulator switches off, to prove that it finds their absence. A release build has no such switch.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// A rule of synchronous replication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// An acknowledgement waits for the copy.
    Acknowledgement,
    /// Consumers get only what is copied.
    Watermark,
    /// An OffsetCommit waits.
    Commit,
    /// The commit of a transaction waits.
    Transaction,
    /// A failover completes the transactions whose copy has begun.
    Completion,
    /// A new topic or partition waits.
    Topic,
    /// No answer leaves without a standby before that is decided.
    Decision,
    /// A standby is in sync only when it has caught up.
    CatchUp,
    /// Only a standby in sync takes over.
    Eligibility,
    /// Offsets continue at a failover, and the tail of the lost cluster is discarded.
    Continuity,
    /// A copied batch is recognised when it is resent.
    Resend,
}

static OFF: AtomicU32 = AtomicU32::new(0);

impl Rule {
    /// All of them with their names.
    pub const ALL: [(&str, Self); 11] = [
        ("acknowledgement", Self::Acknowledgement),
        ("watermark", Self::Watermark),
        ("commit", Self::Commit),
        ("transaction", Self::Transaction),
        ("completion", Self::Completion),
        ("topic", Self::Topic),
        ("decision", Self::Decision),
        ("catch-up", Self::CatchUp),
        ("eligibility", Self::Eligibility),
        ("continuity", Self::Continuity),
        ("resend", Self::Resend),
    ];

    /// Whether it applies. Without debug assertions it always does.
    #[inline]
    pub fn holds(self) -> bool {
        !cfg!(debug_assertions) || OFF.load(Relaxed) & 1 << self as u32 == 0
    }

    /// Switches it off for the rest of the process, if this build allows that.
    pub fn switch_off(self) {
        OFF.fetch_or(1 << self as u32, Relaxed);
    }
}
