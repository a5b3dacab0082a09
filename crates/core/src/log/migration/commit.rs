//! Committed offsets of migrated topics. A commit is written on the topic's present cluster only. Its stamp has the offset as the client knows
//! it, and says which of the commits on several clusters is the newest.

use super::Placement;
use crate::{access::reserved::MIGRATION_STAMP as STAMP, log::ClusterId};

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

#[cfg(test)]
mod tests {
    use crate::{
        access::reserved,
        limits,
        log::{
            Generation, Position, Stamp,
            migration::{Extent, Placement, Placements},
        },
    };

    #[test]
    fn both_stamps_and_the_escape_fit_in_the_stated_room() {
        let [from, to] = ["a", "b"].map(|name| Extent { cluster: name.into(), ..Extent::default() });
        let mut placements = Placements::default();
        placements.migrate(&"t".into(), &from, &to).unwrap();
        let placement = Placement { moves: u32::MAX, ..placements.topics["t"].clone() };

        let mut stored = placement.stamped(i64::MIN, &reserved::escaped("#log:").unwrap());
        let at = Position::from_client(i64::MAX);
        Stamp { generation: Generation::MAX, home: true, at, began: i64::MAX }.write(&mut stored);

        assert!(stored.len() - "#log:".len() <= limits::STAMPS, "{stored}");
    }
}
