//! Committed offsets of migrated topics. A commit is written on the topic's present cluster only. Its stamp has the offset as the client knows
//! it, and says which of the commits on several clusters is the newest.

use super::Placement;
use crate::one_log::ClusterId;

const STAMP: &str = "|pointsman-moved:";

/// A commit as its client has made it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Committed<'a> {
    /// The number of the topic's migrations before it.
    pub moves: u32,
    /// The offset.
    pub number: i64,
    /// The metadata.
    pub metadata: &'a str,
}

impl Placement {
    /// The metadata that the cluster stores for a commit.
    pub fn stamped(&self, number: i64, metadata: &str) -> String {
        format!("{metadata}{STAMP}{}:{number}", self.moves)
    }

    /// The meaning of what a cluster has stored. `None`: nothing, or a commit that did not pass Pointsman.
    pub fn committed<'a>(&self, cluster: ClusterId, offset: i64, metadata: &'a str) -> Option<Committed<'a>> {
        let stamped = metadata.rsplit_once(STAMP).and_then(|(metadata, stamp)| {
            let (moves, number) = stamp.split_once(':')?;
            Some(Committed { moves: moves.parse().ok()?, number: number.parse().ok()?, metadata })
        });
        stamped.or((cluster == self.origin && offset >= 0).then_some(Committed {
            moves: 0,
            number: offset,
            metadata,
        }))
    }
}
