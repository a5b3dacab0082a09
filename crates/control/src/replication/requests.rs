//! What a copier asks of the reconcile loop.

use pointsman_core::{
    TopicPartition,
    log::{self, ClusterId, Places, Span, settings::Ledger},
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::oneshot;

/// What a copier needs of the reconcile loop. A dropped reply means no.
#[derive(Debug)]
pub(crate) enum Request {
    /// The reply follows when the changes are stored.
    Change(Vec<Change>, oneshot::Sender<()>),
    /// The same, with the replay that is about to begin.
    Replay(log::Replay, Vec<Change>, oneshot::Sender<()>),
    /// The copier repeats them until the logs have changed.
    Cuts(Vec<Cut>),
    /// Decided while this cluster was active. The reply follows when all of them are stored.
    Ledgers(ClusterId, Vec<LedgerChange>, oneshot::Sender<()>),
    /// The reply follows when no Produce is in flight.
    Hold(oneshot::Sender<Hold>),
    /// A standby has followed the deletions of these topics and generations.
    Deleted(ClusterId, BTreeMap<Arc<str>, u64>),
    Commits(CommitNews),
    /// In this term, about this standby.
    Vote(u32, ClusterId, Vote),
}

/// What a round over the commits has completed.
#[derive(Debug)]
pub(crate) struct CommitNews {
    pub(crate) standby: ClusterId,
    /// The generation in which the active cluster took over.
    pub(crate) term: u64,
    /// The topics for which the standby is settled.
    pub(crate) settled: Vec<Arc<str>>,
    /// Groups, each with a cluster and what that no longer misses.
    pub(crate) corrected: Vec<(Arc<str>, ClusterId, log::Missed)>,
}

/// What a copier says about whether its standby is in sync. A reply has the generation of the decision, once all instances follow it.
#[derive(Debug)]
pub(crate) enum Vote {
    /// Answers are to wait for it.
    Await(oneshot::Sender<u64>),
    /// It has all that was answered before this generation.
    InSync(u64, oneshot::Sender<u64>),
    /// Answers have waited for the timeout. The cause may lie elsewhere, so it leaves only if the leader finds none. The copier repeats this.
    Overdue(Overdue),
    /// Answers are not to wait for it, for this reason.
    Behind(String),
    /// The same for the answers about these topics. If they are too many, the whole standby leaves.
    TopicsBehind(BTreeMap<Arc<str>, String>),
    /// A step of these topics back into sync.
    Topics(Vec<Arc<str>>, log::synchronous::TopicInput, oneshot::Sender<u64>),
}

/// What has waited too long for a standby, with the reason.
#[derive(Debug)]
pub(crate) enum Overdue {
    Standby(String),
    Topics(BTreeMap<Arc<str>, String>),
}

/// Produces are held until this is dropped. A write in flight is waited for, or a client's newer value could precede it.
#[derive(Debug)]
pub(crate) struct Hold {
    pub(crate) release: oneshot::Sender<()>,
    /// No work may begin after this time.
    pub(crate) until: tokio::time::Instant,
}

impl Hold {
    pub(super) fn is_closed(&self) -> bool {
        self.release.is_closed() || tokio::time::Instant::now() >= self.until
    }
}

/// New places of a partition on a standby.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) log: TopicPartition,
    /// The active cluster and the standby.
    pub(crate) clusters: [ClusterId; 2],
    /// The change is void if the log has other spans or places by now.
    pub(crate) before: log::Log,
    /// The offsets of the standby that its spans keep.
    pub(crate) kept: std::ops::Range<i64>,
    pub(crate) after: Option<Places>,
    /// It is stored with them.
    pub(crate) repeat: Option<log::Repeat>,
}

/// See [`log::Log::after_cut`].
#[derive(Debug)]
pub(crate) struct Cut {
    pub(crate) log: TopicPartition,
    /// The cut is void if the log has another open span by now.
    pub(crate) open: Span,
    pub(crate) copied: i64,
    pub(crate) kept: std::ops::Range<i64>,
}

/// A new ledger of a topic's settings.
#[derive(Debug)]
pub(crate) struct LedgerChange {
    pub(crate) topic: Arc<str>,
    /// The change is void if the topic has another ledger by now.
    pub(crate) before: Option<Ledger>,
    pub(crate) after: Ledger,
}
