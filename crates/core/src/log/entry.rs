//! Committed offsets as the clusters keep them.

use super::{Generation, Position};
use crate::access::reserved::LOG_STAMP as MARK;
use serde::{Deserialize, Serialize};

/// What a group has committed for a partition on one cluster: that cluster's own offset, which means the same to whoever asks the cluster
/// directly, and in the metadata what Pointsman needs to compare the entries of several clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The group has read what lies before this offset of the cluster.
    pub offset: i64,
    /// `None`: written before the first switch, or not through Pointsman.
    pub stamp: Option<Stamp>,
}

/// The position that a commit was about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// When the member that committed received its position: it has read on from there, on the clusters that were live then.
    pub generation: Generation,
    /// Whether this is the entry on the group's own coordinator. It is written with each commit, and within a transaction, so within one
    /// generation it is the newest.
    pub home: bool,
    /// Where the member was.
    pub at: Position,
    /// The number at which the group began. On a cluster that does not know it, it has read what stands before this.
    pub began: i64,
    /// For a migrated topic: the number of its migrations before the commit. It orders the commits of several chains.
    pub moves: Option<u32>,
}

impl Stamp {
    /// Appends the stamp to a client's metadata.
    pub fn write(&self, metadata: &mut String) {
        let kind = if self.home { 'h' } else { 'c' };
        *metadata += &format!("{MARK}{}{kind}{}/{}", self.generation, self.at.to_client(), self.began);
        metadata.extend(self.moves.map(|moves| format!("/{moves}")));
    }

    /// Takes the stamp off the metadata of a committed offset.
    pub fn take(metadata: &mut String) -> Option<Self> {
        let begin = metadata.rfind(MARK)?;
        let text = &metadata[begin + MARK.len()..];
        let (generation, at) = text.split_once(['h', 'c'])?;
        let home = text.as_bytes()[generation.len()] == b'h';
        let (at, rest) = at.split_once('/')?;
        let (began, moves) = match rest.split_once('/') {
            Some((began, moves)) => (began, Some(moves.parse().ok()?)),
            None => (rest, None),
        };
        let number = |text: &str| text.parse::<i64>().ok().filter(|number| *number >= 0);
        let (at, began) = (Position::from_client(number(at)?), number(began)?);
        let stamp = Self { generation: generation.parse().ok()?, home, at, began, moves };
        metadata.truncate(begin);
        Some(stamp)
    }
}
