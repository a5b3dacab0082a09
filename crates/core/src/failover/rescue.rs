//! A *rescue* leaves a cluster that has quorum and unavailable partitions. It begins as a planned switch, and ends as a failover.
//!
//! So available partitions settle and are copied to their ends, and nothing waits for the others. An automatic one is stored with
//! [`Reason::QuorumLost`], which every release reads.

use super::{Machine, Phase, Reason};
use crate::cluster::health::Standing;
use std::sync::Arc;

/// What follows from the unavailable partitions of the active cluster. Without any it is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rescue {
    /// The standbys to which a move is a rescue. A failover may go to each of them.
    pub targets: Vec<Arc<str>>,
    /// The one that clients should move to now.
    pub due: Option<Arc<str>>,
}

impl Machine {
    /// Sets that, before each step.
    pub fn set_rescue(&mut self, rescue: Rescue) {
        self.rescue = rescue;
    }

    /// Whether a failover may go to this standby.
    pub fn can_fail_over_to(&self, cluster: &Arc<str>) -> bool {
        self.active() != Some(cluster)
            && self.standing(cluster) == Standing::Quorum
            && !self.out_of_sync.contains(cluster)
    }

    /// During the fence of a rescue: its target, and whether it goes on even if the copy does not catch up.
    pub fn rescuing(&self) -> Option<(&Arc<str>, bool)> {
        let Phase::Closing(left, _) = &self.phase else { return None };
        left.wanted.as_ref().filter(|_| left.is_rescue).map(|to| (to, left.reason == Reason::QuorumLost))
    }

    /// A failback is not urgent enough to leave a partition behind.
    pub(super) fn is_rescue(&self, to: &Arc<str>, reason: Reason) -> bool {
        reason != Reason::Failback && self.rescue.targets.contains(to)
    }

    pub(super) fn due_rescue(&self) -> Option<Arc<str>> {
        self.rescue
            .due
            .clone()
            .filter(|to| self.fails_over() && self.parting.is_none() && self.can_fail_over_to(to))
    }
}
