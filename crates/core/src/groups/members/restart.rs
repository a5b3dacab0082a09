//! Without one log: a restart close to a switch.
//!
//! In a mesh the coordinator of a classic group knows nothing of other chains. It would accept a member that still has offsets of their former
//! clusters. Nothing of this happens in a fleet, where an unknown member may have just joined through another instance.

use super::{Join, Members, Place};
use std::sync::Arc;

/// What a former process has left.
#[derive(Debug)]
pub(super) struct Restart {
    /// The cluster that was active last.
    pub(super) cluster: Arc<str>,
    /// The generation of a switch that sessions have not seen, and that members may have missed; 0: there is none.
    pub(super) switch: u64,
}

impl Members {
    /// A former process has served `cluster` last. `switch`: the generation in which it moved there, if members may have yet to rejoin.
    pub fn note_restart(&self, cluster: &str, switch: Option<u64>) {
        self.table().restart = Some(Restart { cluster: cluster.into(), switch: switch.unwrap_or(0) });
    }

    /// After a restart, notes an unknown member as older than every switch.
    pub(super) fn adopt_unknown(&self, cluster: &Arc<str>, group: &str, id: &str) {
        let has_restarted = self.table().restart.is_some();
        if has_restarted
            && !id.is_empty()
            && !self.is_shared()
            && self.place(cluster, group, id) == Place::Unknown
        {
            self.joined(cluster, group, id, 0, Join::WithId);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_on_another_cluster_is_a_switch() {
        for (first, switch) in [("a", 0), ("b", 7)] {
            let members = Members::default();
            members.note_restart("a", None);
            members.activated(&first.into(), 7);
            assert_eq!(members.last_switch(), switch);
        }
    }
}
