//! What goes into a step of the machine, and what comes out.

use super::{Drained, Switch};
use crate::{Now, cluster::health::Standing};
use std::sync::Arc;

/// An input to the machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// A cluster's standing changed.
    Standing {
        /// The cluster.
        cluster: Arc<str>,
        /// Its standing now.
        standing: Standing,
        /// The first sign of the trouble that led to it.
        trouble: Option<Now>,
    },
    /// The cluster that the fence of this generation was meant for lacks records of the one that was left: that one goes on.
    Behind {
        /// As in [`Action::Fence`].
        generation: u64,
    },
    /// Nothing uses a snapshot older than this generation any more.
    Fenced {
        /// Generation of the snapshot without active cluster, or of the one in which consumers wait.
        generation: u64,
    },
    /// The end of the step for which [`Machine::is_forming`](super::Machine::is_forming) holds.
    GroupsFormed,
    /// The end of all transactions that [`Machine::parting`](super::Machine::parting) waits for, with no new one begun.
    TransactionsEnded,
    /// No produce is in flight any more.
    Settled {
        /// As [`Machine::settling`](super::Machine::settling).
        generation: u64,
    },
    /// Everything on the cluster that is drained has been fetched.
    Read {
        /// Generation of the switch that the drain belongs to.
        switch: u64,
    },
    /// Everything on it has been fetched, its groups have committed, and their members wait to join again.
    Committed {
        /// Generation of the switch that the drain belongs to.
        switch: u64,
    },
    /// Time has come to [`Machine::deadline`](super::Machine::deadline).
    Timer,
}

/// What the caller must do, in this order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Publish a snapshot of this generation in which the chain has no active cluster, and answer
    /// [`Input::Fenced`] when [`Machine::saved`](super::Machine::saved) is stored and nothing uses an older snapshot.
    Fence {
        /// Generation to publish.
        generation: u64,
    },
    /// Publish a snapshot of this generation in which this cluster is active, and store [`Machine::saved`](super::Machine::saved).
    Activate {
        /// Generation to publish.
        generation: u64,
        /// The cluster.
        cluster: Arc<str>,
        /// Added to its real leader epochs.
        epoch_base: i32,
    },
    /// Publish a snapshot of this generation that says that nothing will be active for now: the cluster that the fence
    /// was meant for lost quorum in the meantime.
    Close {
        /// Generation to publish.
        generation: u64,
    },
    /// Remember and log a finished change.
    Report(Switch),
    /// Publish a snapshot of this generation: what [`Machine::consumers`](super::Machine::consumers) or [`Machine::settling`](super::Machine::settling) says has changed.
    Announce {
        /// Generation to publish.
        generation: u64,
    },
    /// Publish a snapshot of this generation in which no cluster serves consumers, and answer [`Input::Fenced`] when nothing
    /// uses an older one.
    FenceConsumers {
        /// Generation to publish.
        generation: u64,
    },
    /// Publish a snapshot of this generation in which consumers are where produces are, and store [`Machine::saved`](super::Machine::saved).
    MoveConsumers {
        /// Generation to publish.
        generation: u64,
        /// Added to the real leader epochs of the active cluster from now on.
        epoch_base: i32,
    },
    /// Remember and log the end of a drain.
    Drained(Drained),
}
