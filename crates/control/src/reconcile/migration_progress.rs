//! What the reconcile loop knows of the migration in progress.

use crate::handle::StepError;
use pointsman_core::failover::moves::Move;
use std::{collections::BTreeSet, sync::Arc};
use tokio::sync::oneshot;

pub(super) type Reply = oneshot::Sender<Result<(), StepError>>;

/// The default is that of an instance without a job.
#[derive(Default)]
pub(crate) struct Progress {
    /// A job has made its first step since this instance began to decide. No other job gets further steps.
    pub(super) has_begun: bool,
    pub(super) step: Option<PendingStep>,
    /// The stored generation at which this instance began to lead, until it has ended the barriers of former leaders.
    pub(super) inherited: Option<u64>,
    /// The last generation whose barriers all connections of this instance have passed.
    pub(super) passed: u64,
    /// The last of those at which its clients allowed the cut.
    pub(super) agreed: u64,
}

/// A step that waits for all instances.
pub(super) struct PendingStep {
    pub(super) virtual_cluster: Arc<str>,
    pub(super) moving: Move,
    /// The chains whose clusters need a copy of what is stored.
    pub(super) chains: BTreeSet<usize>,
    pub(super) reply: Reply,
}

impl Progress {
    /// This instance begins to lead a fleet whose stored state has this generation.
    pub(crate) fn lead(&mut self, stored: u64) {
        self.inherited = Some(stored);
    }

    /// This instance no longer leads. Its job ends, because it gets no reply.
    pub(crate) fn abandon(&mut self) {
        (self.has_begun, self.step, self.inherited) = (false, None, None);
    }

    /// For the report of this instance.
    pub(crate) fn agreed(&self) -> u64 {
        self.agreed
    }
}
