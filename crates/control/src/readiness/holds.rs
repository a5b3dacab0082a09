//! The findings about what holds a chain, and about unfinished clean copies.

use super::kinds::{CLEAN_COPY, HALF_COPY, HELD_FOR_ADOPTING, HELD_FOR_LEAVING, HELD_FOR_MAINTENANCE};
use pointsman_core::{
    failover::{Holds, Purpose},
    observe::readiness::Finding,
};
use std::{collections::BTreeSet, sync::Arc};

/// `unfinished`: the topics that have a checkpoint on the cluster, and had no job when that was read.
pub(super) fn findings(holds: &Holds, unfinished: &BTreeSet<Arc<str>>, now_ms: u64) -> Vec<Finding> {
    let operator = holds.operator.as_ref().map(|hold| {
        let kind = match hold.purpose {
            Purpose::Adopting => HELD_FOR_ADOPTING,
            Purpose::Leaving => HELD_FOR_LEAVING,
            Purpose::Maintenance => HELD_FOR_MAINTENANCE,
        };
        let hours = now_ms.saturating_sub(hold.since_ms) / 3_600_000;
        let age = if hours == 0 { String::new() } else { format!(" since {hours} h ago") };
        let reason = hold.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        kind.found(None, &format!("automatic failover is held for {}{age}{reason}", hold.purpose))
    });
    let closed = CLEAN_COPY.naming(None, "topics are closed for a clean copy", holds.clean_copies.keys());
    let open = unfinished.iter().filter(|topic| !holds.clean_copies.contains_key(*topic));
    let open = HALF_COPY.naming(None, "topics have an unfinished clean copy", open);
    [open, closed, operator].into_iter().flatten().collect()
}
