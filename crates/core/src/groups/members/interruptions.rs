//! Rebalances in which a member has lost its membership (see `session/groups/stale_positions.rs`).

use super::{Members, without_cluster};
use crate::{Now, limits};

/// The last such rebalance of a group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Interruption {
    number: u64,
    at: Now,
}

impl Members {
    /// Records an interruption.
    pub(crate) fn interrupt(&self, group: &str) {
        let mut table = self.table();
        table.interruptions += 1;
        let interruption = Some(Interruption { number: table.interruptions, at: table.now });
        let mut of_group = table.take(&without_cluster(group));
        of_group.interruption = interruption;
        table.keep(without_cluster(group), of_group);
    }

    /// A number that grows with each interruption; 0: the group has had none recently.
    pub(crate) fn last_interruption(&self, group: &str) -> u64 {
        let table = self.table();
        let last = table.groups.peek(&without_cluster(group)).and_then(|group| group.interruption);
        last.filter(|last| table.now < last.at + limits::INTERRUPTED_REBALANCE).map_or(0, |last| last.number)
    }
}
