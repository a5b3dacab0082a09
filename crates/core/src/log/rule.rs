//! The rules that the simulator switches off, to prove that it finds their absence. A release build has no such switch.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A rule of replication. Those up to [`Self::Resend`] are the synchronous ones.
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
    /// A failover writes the offsets of the commits in the journal.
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
    /// With a journal, the acknowledgement of a transaction's batch waits too.
    Flush,
    /// The journal has the group offsets of open transactions.
    Pending,
    /// A copied batch is recognised when it is resent.
    Resend,
    /// An asynchronous journal withholds a commit until it has all markers of its manifest.
    Manifest,
    /// The copy of a transaction's records waits for that.
    WholeRecords,
    /// So does the copy of its offsets.
    WholeOffsets,
    /// An open transaction goes on only if the journal has all of its manifest.
    Continuation,
    /// A record that the journal has kept is not delivered late.
    Kept,
    /// The copier follows its source, and reports what it lacks.
    Progress,
    /// A place is stored before its first batch is written.
    StoredPlace,
    /// The producer id and the sequence of a copy say where it belongs.
    Address,
    /// The offset of each copy is checked, and a misplaced one is hidden.
    Placement,
    /// The first batch of a producer id goes alone.
    FirstBatch,
    /// A client's batch that arrives amid a copy is not delivered if the client has resent it.
    Stray,
    /// Records that are written to a standby directly are delivered.
    Direct,
    /// The end of a copy is compared with the active cluster before it goes on.
    Comparison,
    /// A log that the active cluster has cut before its open span gets a new one.
    Cut,
    /// A standby gets records again that it has deleted too early.
    History,
    /// Aborted records are not copied.
    Committed,
    /// Fillers take the offsets of gaps.
    Gap,
    /// Clients get no fillers.
    Filler,
    /// Committed offsets are copied.
    Offsets,
    /// A commit that goes back is written on all clusters at once.
    Rewind,
    /// A table whose copy may have missed tombstones is copied anew.
    Tombstone,
    /// A planned switch waits for the copy.
    Handover,
    /// Offsets jump at a failover.
    Jump,
    /// Late records are delivered.
    Late,
    /// A batch of late records has its former number, so it is delivered once.
    Once,
    /// A late record does not replace a newer value.
    Newest,
    /// Produces are held while late records of a table are written.
    Hold,
    /// A copier writes only while its instance has a permit.
    Permit,
    /// A migration waits for the copy.
    Migration,
    /// The copy of a scattered log waits for the groups that have to go back.
    ScatteredGroups,
    /// Readers wait for a standby with a span.
    ScatteredReaders,
    /// A table first delivers the spans of a standby.
    ScatteredTable,
    /// The places of a standby stay as long as it has a span.
    ScatteredPlaces,
    /// The copier does not remove a consumer that reads a standby directly.
    DirectReader,
    /// What clients delete through Pointsman is deleted on standbys.
    Deletion,
    /// A standby keeps the records that clients have not deleted.
    Undeleted,
    /// A rescue copies the available partitions to their ends.
    Rescue,
    /// After a failover an unprotected topic waits for its cluster.
    Waiting,
}

static OFF: AtomicU64 = AtomicU64::new(0);

impl Rule {
    /// All of them with their names.
    pub const ALL: [(&str, Self); 51] = [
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
        ("flush", Self::Flush),
        ("pending", Self::Pending),
        ("resend", Self::Resend),
        ("manifest", Self::Manifest),
        ("whole-records", Self::WholeRecords),
        ("whole-offsets", Self::WholeOffsets),
        ("continuation", Self::Continuation),
        ("kept", Self::Kept),
        ("progress", Self::Progress),
        ("stored-place", Self::StoredPlace),
        ("address", Self::Address),
        ("placement", Self::Placement),
        ("first-batch", Self::FirstBatch),
        ("stray", Self::Stray),
        ("direct", Self::Direct),
        ("comparison", Self::Comparison),
        ("cut", Self::Cut),
        ("history", Self::History),
        ("committed", Self::Committed),
        ("gap", Self::Gap),
        ("filler", Self::Filler),
        ("offsets", Self::Offsets),
        ("rewind", Self::Rewind),
        ("tombstone", Self::Tombstone),
        ("handover", Self::Handover),
        ("jump", Self::Jump),
        ("late", Self::Late),
        ("once", Self::Once),
        ("newest", Self::Newest),
        ("hold", Self::Hold),
        ("permit", Self::Permit),
        ("migration", Self::Migration),
        ("scattered-groups", Self::ScatteredGroups),
        ("scattered-readers", Self::ScatteredReaders),
        ("scattered-table", Self::ScatteredTable),
        ("scattered-places", Self::ScatteredPlaces),
        ("direct-reader", Self::DirectReader),
        ("deletion", Self::Deletion),
        ("undeleted", Self::Undeleted),
        ("rescue", Self::Rescue),
        ("waiting", Self::Waiting),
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
