//! Rebalances in which a member has lost its membership (see `session/groups/stale_positions.rs`).

use super::{Group, Key, Members};
use crate::{Now, limits};

/// The last such rebalance of a group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Interruption {
    number: u64,
    at: Now,
}

/// An interruption outlasts switches, so its entry belongs to no cluster.
fn key(group: &str) -> Key {
    ("".into(), group.into())
}

impl Members {
    /// Records an interruption.
    pub(crate) fn interrupt(&self, group: &str) {
        let mut table = self.table();
        table.interruptions += 1;
        let interruption = Some(Interruption { number: table.interruptions, at: table.now });
        table.groups.insert(key(group), Group { interruption, ..Group::default() }, group.len());
    }

    /// A number that grows with each interruption; 0: the group has had none recently.
    pub(crate) fn last_interruption(&self, group: &str) -> u64 {
        let table = self.table();
        let last = table.groups.peek(&key(group)).and_then(|group| group.interruption);
        last.filter(|last| table.now < last.at + limits::INTERRUPTED_REBALANCE).map_or(0, |last| last.number)
    }
}
