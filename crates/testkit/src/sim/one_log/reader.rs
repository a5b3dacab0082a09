//! Consumers, and what the checker knows of each.

use pointsman_core::log::Member;
use std::collections::HashSet;

/// `auto.offset.reset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reset {
    Earliest,
    Latest,
    None,
}

/// The member of a group that owns a partition, or a consumer without a group.
#[derive(Debug, Clone)]
pub(super) struct Reader {
    pub(super) name: String,
    pub(super) partition: usize,
    pub(super) grouped: bool,
    /// It commits in transactions, and reads committed records only.
    pub(super) exactly_once: bool,
    pub(super) reset: Reset,
    /// Records that it takes at once, at most.
    pub(super) speed: usize,
    /// The probability of a commit, in percent.
    pub(super) commits: usize,

    /// Its position, as a client holds it.
    pub(super) at: i64,
    pub(super) member: Option<Member>,
    /// Number of the member, for its coordinator.
    pub(super) epoch: u32,
    /// It has joined its group at least once.
    pub(super) joined: bool,
    /// It did not join again for so long that the others no longer waited: it may get records again.
    pub(super) straggler: bool,
    /// It was asked to join again.
    pub(super) called: bool,
    pub(super) has_committed: bool,

    /// Read since the last commit.
    pub(super) fresh: Vec<u32>,
    /// Committed, and acknowledged to the client.
    pub(super) done: HashSet<u32>,
    /// Committed, perhaps: the client was told to retry.
    pub(super) tried: HashSet<u32>,
    /// Committed in a transaction, and not yet written on the other clusters.
    pub(super) pending: Vec<u32>,
    /// Read by a consumer without a group.
    pub(super) seen: HashSet<u32>,
    /// Not owed to it.
    pub(super) excused: HashSet<u32>,
    /// Calm histories: the last record read, and committed.
    pub(super) last: Option<u32>,
    pub(super) base: Option<u32>,
}

/// What a consumer without a group has stored in a place of its own.
#[derive(Debug, Clone)]
pub(super) struct Checkpoint {
    pub(super) reader: usize,
    pub(super) at: i64,
    pub(super) seen: HashSet<u32>,
    pub(super) excused: HashSet<u32>,
    pub(super) last: Option<u32>,
}

impl Reader {
    /// A cluster dies. What it alone knew of a transaction's offsets is not known for now: the group may get those records again.
    pub(super) fn forget_pending(&mut self) {
        for serial in std::mem::take(&mut self.pending) {
            self.done.remove(&serial);
            self.tried.insert(serial);
        }
    }

    pub(super) fn new(number: usize, partition: usize, grouped: bool) -> Self {
        Self {
            name: format!("{}{number}", if grouped { "group" } else { "lone" }),
            partition,
            grouped,
            exactly_once: false,
            reset: Reset::Earliest,
            speed: 30,
            commits: 80,
            at: 0,
            member: None,
            epoch: 0,
            joined: false,
            straggler: false,
            called: false,
            has_committed: false,
            fresh: Vec::new(),
            done: HashSet::new(),
            tried: HashSet::new(),
            pending: Vec::new(),
            seen: HashSet::new(),
            excused: HashSet::new(),
            last: None,
            base: None,
        }
    }
}
