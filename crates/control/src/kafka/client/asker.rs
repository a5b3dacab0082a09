//! The handle of the task that polls a cluster's end offsets (`watch/offsets.rs`).

use pointsman_core::{Now, cluster::LogOffsets, limits::ENDS_WAIT};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::sync::{mpsc, oneshot, watch};

/// Requests additional polls.
#[derive(Debug, Clone)]
pub(crate) struct Asker {
    wanted: watch::Sender<u64>,
    done: watch::Receiver<u64>,
    finals: mpsc::UnboundedSender<FinalEnds>,
}

/// A request for the end offsets of all partitions, and who gets them.
pub(crate) type FinalEnds = (Wanted, oneshot::Sender<LogOffsets>);

/// Which ends a switch needs.
#[derive(Debug, Clone)]
pub(crate) enum Wanted {
    /// Those of one poll.
    Present,
    /// See [`Asker::appended_ends`].
    Appended,
    /// See [`Asker::fenced_ends`].
    Fenced { idle: BTreeSet<Arc<str>>, reads: i64 },
    /// See [`Asker::extents`].
    Extents { idle: BTreeSet<Arc<str>>, reads: i64 },
    /// See [`Asker::ends_beside`].
    Beside { idle: BTreeSet<Arc<str>>, since: Now },
    /// Those that two polls agree on. `quiet_since`: since when no produce has been in flight.
    Settled { quiet_since: Option<Now> },
}

impl Asker {
    /// How long a switch waits for ends. The poller gives a silent broker [`ENDS_WAIT`], and only then has the answers of the others.
    pub(crate) const PATIENCE: Duration = ENDS_WAIT.saturating_mul(2);

    /// `wanted` and `done` count the polls that were requested and completed.
    pub(crate) fn new(
        wanted: watch::Sender<u64>,
        done: watch::Receiver<u64>,
        finals: mpsc::UnboundedSender<FinalEnds>,
    ) -> Self {
        Self { wanted, done, finals }
    }

    /// One without a poller. Its requests end at once, without offsets.
    pub(super) fn detached() -> Self {
        let (wanted, done) = (watch::channel(0).0, watch::channel(0).1);
        Self { wanted, done, finals: mpsc::unbounded_channel().0 }
    }

    /// Polls at once, and waits until every broker has been asked. The caller limits the wait.
    pub(crate) fn poll(&self) -> impl Future<Output = ()> + use<> {
        self.wanted.send_modify(|wanted| *wanted += 1);
        self.polled()
    }

    /// Waits for the polls that were requested so far, and requests none. The caller limits the wait.
    pub(crate) fn polled(&self) -> impl Future<Output = ()> + use<> {
        let number = *self.wanted.borrow();
        let mut done = self.done.clone();
        async move {
            // If the task has ended, there are no newer offsets.
            let _ = done.wait_for(|done| *done >= number).await;
        }
    }

    /// Polls the end offsets of all partitions, however many there are. Partitions whose leader does not answer in time are left out.
    /// `quiet_since`: since when no produce has been in flight, if that is known.
    pub(crate) fn final_ends(&self, quiet_since: Option<Now>) -> impl Future<Output = LogOffsets> + use<> {
        self.ends(Wanted::Settled { quiet_since })
    }

    /// The same with one poll, for a cluster that the chain's producers do not write to.
    pub(crate) fn present_ends(&self) -> impl Future<Output = LogOffsets> + use<> {
        self.ends(Wanted::Present)
    }

    /// As [`Self::present_ends`], with the records that are not replicated yet. The table of polled ends does not get them.
    pub(crate) fn appended_ends(&self) -> impl Future<Output = LogOffsets> + use<> {
        self.ends(Wanted::Appended)
    }

    /// As [`Self::present_ends`], for a planned switch. A broker with many partitions gets the time that it needs, as long as it answers.
    /// After [`Self::PATIENCE`] another request goes first, and this one begins anew. Ends of `idle` topics are not read again if a poll after these `reads` has had them.
    pub(crate) fn fenced_ends(
        &self,
        idle: BTreeSet<Arc<str>>,
        reads: i64,
    ) -> impl Future<Output = LogOffsets> + use<> {
        self.ends(Wanted::Fenced { idle, reads })
    }

    /// As [`Self::fenced_ends`], and then polls the first offsets of the same logs. A log ends at 0 if its leader answers, but names none.
    pub(crate) fn extents(
        &self,
        idle: BTreeSet<Arc<str>>,
        reads: i64,
    ) -> impl Future<Output = LogOffsets> + use<> {
        self.ends(Wanted::Extents { idle, reads })
    }

    /// As [`Self::present_ends`], but ends of `idle` topics that were polled `since` then are not read again, unless a broker may have
    /// lost records afterwards.
    pub(crate) fn ends_beside(
        &self,
        idle: BTreeSet<Arc<str>>,
        since: Now,
    ) -> impl Future<Output = LogOffsets> + use<> {
        self.ends(Wanted::Beside { idle, since })
    }

    fn ends(&self, wanted: Wanted) -> impl Future<Output = LogOffsets> + use<> {
        let (reply, ends) = oneshot::channel();
        // If the task has ended, nothing is known.
        let _ = self.finals.send((wanted, reply));
        async move { ends.await.unwrap_or_default() }
    }
}
