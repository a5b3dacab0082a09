//! What the machine decides.

use crate::log::{
    Places, Span,
    copy::{Cursor, ForeignTail},
};
use std::ops::Range;

/// What follows for a partition. After each of them the machine is asked again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Store other places. Nothing is written to one before that.
    Store {
        /// `None`: the standby gets no copy.
        places: Option<Places>,
        /// The offsets of the standby that its spans keep.
        kept: Range<i64>,
        /// The right copies so far, if the new place may repeat some of them.
        former: Vec<Span>,
        /// What an operator should know.
        cause: Option<Cause>,
    },
    /// Produce the records of a place again on the active cluster.
    Deliver {
        /// Where they are.
        place: Span,
        /// `None`: they are late records, whose numbers nothing else has.
        tail: Option<ForeignTail>,
        /// Whether the topic is compacted.
        is_table: bool,
    },
    /// Compare all records of the copy, because compaction may have made it differ.
    Audit,
    /// The copy is right, and goes on.
    Copy {
        /// Its end.
        cursor: Cursor,
        /// What it lacks of the next span.
        rest: Span,
        /// What compaction among the records that it lacks now would mean.
        holes: Holes,
        /// The numbers that it should have at its start and has not. They are too few to be worth a new first copy.
        lacks: Option<Range<i64>>,
    },
    /// Nothing can be done now.
    Halt(Halt),
}

/// Offsets whose records the source has compacted away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holes {
    /// Newer records have replaced them.
    Harmless,
    /// They may have been tombstones, because the last record of the copy seems older than the source keeps those. The copy stops before them.
    Suspect,
    /// An audit has found them harmless. The copy passes them, and then stops for another one.
    Audited,
}

/// Why a copy gets other places.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// With the first such number.
    #[error(
        "the standby has other records from offset {0} on; those that the active cluster lacks are delivered"
    )]
    Differs(i64),
    /// Retention has been faster.
    #[error("records were deleted before they were copied")]
    Uncopied,
    /// The same on the standby.
    #[error("late records have expired before they could be delivered")]
    Undelivered,
    /// See [`Policy::longest_lag`](super::Policy::longest_lag).
    #[error(
        "the copy begins anew: it was behind for longer than delete.retention.ms, or the standby has compacted too much"
    )]
    Compaction,
    /// The standby has deleted too early.
    #[error("the copy begins anew: the standby lacks records that have not expired")]
    History,
    /// It ends.
    #[error("the copy ends: {0}")]
    Halt(Halt),
}

/// Why a copy does not go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Halt {
    /// By the configuration.
    #[error("the topic is excluded")]
    Excluded,
    /// The text follows the name of the standby.
    #[error(
        "has records of its own, which the active cluster may have lost: save them and delete the topic there, or exclude it"
    )]
    Occupied,
    /// No application has stayed behind on a cluster that was never active. Its writer may be a mirror, whose records would go in a circle.
    #[error("somebody else writes there: save the standby's records, and delete the topic there")]
    Stranger,
    /// So much differs that it may be another log.
    #[error("the active cluster has lost records: save the standby's records, and delete the topic there")]
    Unrelated,
    /// Until the log has [a new span](crate::log::Log::after_cut).
    #[error(
        "the active cluster has lost records from before the last switch: make sure that the state can be stored, so that the log gets a new span"
    )]
    Cut,
    /// With the standby's last stable offset.
    #[error(
        "a transaction is still open at the standby's offset {0}: give Pointsman's user Write on its transactional id, wait for its \
         time-out, or abort it with kafka-transactions.sh"
    )]
    OpenTransaction(i64),
    /// The active cluster has lost the marker of a copied transaction, or has not recovered it yet.
    #[error("a copied record is in an open transaction on the active cluster")]
    Undecided,
    /// Its records are delivered.
    #[error(
        "a producer writes to the standby directly, and the copy waits until it pauses: connect it to Pointsman"
    )]
    DirectWriter,
}
