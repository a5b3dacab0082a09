//! Committed offsets of migrated topics. A commit is written on the topic's present chain only. Its [`Stamp`] has the number of migrations, which
//! says whether another chain can have a newer one.
//!
//! | metadata ends with | written by |
//! | --- | --- |
//! | `#log:GENERATION(h or c)NUMBER/BEGAN/MOVES` | a chain with one log |
//! | `\|pointsman-moved:MOVES:NUMBER` | any other chain: the short form, for a stamp without a generation |
//! | the short form, then `#log:…` without `/MOVES` | state formats 3 to 5 with one log. The second part has the numbers of the chain's own log |
//! | `#log:…` without `/MOVES`, or no stamp | the first chain, before the first migration |

use super::Placement;
use crate::{
    access::reserved::MIGRATION_STAMP as SHORT,
    log::{ClusterId, Clusters, Entry, Log, OPEN, Position, Stamp},
};

/// How the offsets of a chain's clusters relate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Offsets {
    /// It has one cluster.
    #[default]
    Single,
    /// A span has the same records on all of them.
    Identical,
    /// Each has its own, and spans of its own.
    Independent,
    /// Only the active one is read. The others have its records and commits at other offsets, from MirrorMaker 2.
    Mirrored,
}

/// The commits of a partition on one of its chains.
#[derive(Debug, Clone, Copy)]
pub struct ChainCommits<'a> {
    /// Where the topic is.
    pub placement: &'a Placement,
    /// The cluster that stands for the chain.
    pub holder: ClusterId,
    /// How its clusters relate.
    pub offsets: Offsets,
    /// The log as the chain reads it; `None`: the partition was added later, and its numbers are offsets.
    pub log: Option<&'a Log>,
}

impl Entry {
    /// The number of its topic's migrations before it was written.
    pub fn moves(&self) -> u32 {
        self.stamp.and_then(|stamp| stamp.moves).unwrap_or(0)
    }
}

impl ChainCommits<'_> {
    /// [`Stamp::moves`] of a new commit. On a former chain it counts as one from before the last migration.
    pub fn moves(&self) -> u32 {
        self.placement.moves.saturating_sub((self.placement.on != self.holder).into())
    }

    /// The entry on a cluster of a group that has read everything before a number, and nothing behind it.
    pub fn exact(&self, cluster: ClusterId, number: i64, moves: u32) -> Entry {
        let at = Position::main(Position::from_client(number).number);
        let log = self.log.filter(|_| number >= 0);
        let offset = log.map_or(number, |log| log.unread_on(cluster, at.number).unwrap_or(0));
        let stamp = Stamp { generation: 0, home: true, at, began: at.number, moves: Some(moves) };
        Entry { offset, stamp: Some(stamp) }
    }

    /// The offset and the metadata of a commit in the short form.
    pub fn short(&self, cluster: ClusterId, number: i64, metadata: &str) -> (i64, String) {
        let moves = self.moves();
        (self.exact(cluster, number, moves).offset, format!("{metadata}{SHORT}{moves}:{number}"))
    }

    /// The entry that a cluster has stored, in any form. Its stamp is taken off `metadata`. `None`: there is none, or it did not pass Pointsman.
    pub fn read(&self, cluster: ClusterId, offset: i64, metadata: &mut String) -> Option<Entry> {
        let long = Stamp::take(metadata);
        let short = if long.is_some_and(|stamp| stamp.moves.is_some()) { None } else { take_short(metadata) };
        let is_original = self.holder == self.placement.origin && offset >= 0;
        if let Some(log) = self.log.filter(|_| self.offsets == Offsets::Mirrored) {
            let short = short.and_then(|(moves, number)| self.exact(cluster, number, moves).stamp);
            let stamp = short.or(long).filter(|stamp| stamp.moves.is_some());
            return self
                .synced(log, cluster, Entry { offset, stamp })
                .filter(|_| is_original || stamp.is_some());
        }
        let stamp = match (long, short) {
            (Some(stamp), Some(short)) => Some(unlayered(stamp, short)),
            (Some(stamp), None) if stamp.moves.is_some() => Some(stamp),
            (Some(stamp), None) => Some(is_original.then(|| self.in_first_stay(stamp))?),
            (None, None) if is_original && self.offsets == Offsets::Independent => None,
            (None, short) => {
                let found = short.or(is_original.then_some((0, offset)));
                let least = self.read_at_least(cluster, offset);
                let (moves, number) = found.or(least.map(|least| (0, least)))?;
                return Some(self.exact(cluster, number.max(least.unwrap_or(number)), moves));
            }
        };
        Some(Entry { offset, stamp })
    }

    /// MirrorMaker translates the offset of a commit, and copies its stamp unchanged. So a stamp from before the switch to this cluster counts
    /// only while its group has records of other chains left. `None`: the cluster is a replica that nobody reads.
    fn synced(&self, log: &Log, cluster: ClusterId, entry: Entry) -> Option<Entry> {
        let Some(first) = log.own_spans().find(|span| span.cluster == cluster) else {
            // The migration of an empty partition leaves no span here.
            return log
                .own_spans()
                .next()
                .is_none()
                .then(|| if entry.stamp.is_some() { entry } else { self.exact(cluster, 0, 0) });
        };
        let stamped = entry.stamp.map_or(0, |stamp| stamp.at.number);
        let is_own = entry.stamp.is_some() && stamped >= first.first;
        let number = if is_own || stamped < log.end_before(first.first) {
            stamped
        } else {
            first.number(entry.offset)
        };
        let exact = self.exact(cluster, number, entry.moves());
        let generation = entry.stamp.map_or(0, |stamp| stamp.generation);
        Some(Entry { stamp: exact.stamp.map(|stamp| Stamp { generation, ..stamp }), ..exact })
    }

    /// With identical offsets, Pointsman supplies commits that are not replicated yet. They come with an older stamp or with none.
    fn read_at_least(&self, cluster: ClusterId, offset: i64) -> Option<i64> {
        let number = self.log.map(|log| log.read_at_least(cluster, offset));
        let number = number.or((self.holder == self.placement.on).then_some(offset));
        number.filter(|_| self.offsets == Offsets::Identical && offset >= 0)
    }

    /// A stamp from before the first migration says nothing of the records after it.
    fn in_first_stay(&self, stamp: Stamp) -> Stamp {
        let mut spans = self.log.iter().flat_map(|log| log.spans());
        let end = spans.find(|span| span.cluster.is_foreign()).map_or(OPEN, |span| span.first);
        let at = if stamp.at.number > end { Position::main(end) } else { stamp.at };
        Stamp { at, began: stamp.began.min(end), ..stamp }
    }

    /// Makes the entries of earlier stays on this chain lose against all others, whatever their generations are.
    pub fn rank(entries: &mut [(ClusterId, Entry)]) {
        let newest = entries.iter().map(|(_, entry)| entry.moves()).max().unwrap_or(0);
        for (_, entry) in entries.iter_mut().filter(|(_, entry)| entry.moves() < newest) {
            let at = entry.stamp.map_or(Position::main(0), |stamp| stamp.at);
            entry.stamp =
                Some(Stamp { generation: 0, home: false, at, began: 0, moves: Some(entry.moves()) });
        }
    }

    /// The moves of the newest of these [ranked](Self::rank) entries, and the number that it has committed.
    pub fn last(&self, entries: &[(ClusterId, Entry)]) -> Option<(u32, i64)> {
        let (cluster, newest) = entries.iter().max_by_key(|(_, entry)| entry.moves())?;
        let number = match self.log {
            Some(log) => {
                log.last_commit(entries).unwrap_or_else(|| {
                    // A commit without a stamp says nothing of other clusters, whose spans may have come to stand before its own.
                    let unread =
                        log.spans().iter().find(|span| span.cluster != *cluster || newest.offset <= span.end);
                    unread.map_or(0, |span| {
                        if span.cluster == *cluster { span.number(newest.offset) } else { span.first }
                    })
                })
            }
            None => newest.offset,
        };
        Some((newest.moves(), number))
    }

    /// The same with the first number that the group has not read. Another chain cannot offer again what the group has passed over here.
    /// `start` is where a cluster's log of this partition begins.
    pub fn first_unread(
        &self,
        entries: &[(ClusterId, Entry)],
        clusters: &Clusters,
        start: impl Fn(ClusterId) -> i64,
    ) -> Option<(u32, i64)> {
        let (moves, last) = self.last(entries)?;
        let log = self.log.filter(|_| self.offsets == Offsets::Independent && last >= 0);
        let unread =
            log.and_then(|log| Some(log.resume(&log.standing(clusters, entries)?, OPEN, start).number));
        Some((moves, unread.map_or(last, |unread| unread.min(last))))
    }
}

fn take_short(metadata: &mut String) -> Option<(u32, i64)> {
    let (text, stamp) = metadata.rsplit_once(SHORT)?;
    let (moves, number) = stamp.split_once(':')?;
    let found = (moves.parse().ok()?, number.parse().ok()?);
    metadata.truncate(text.len());
    Some(found)
}

/// One stamp for a chain's stamp over a short one. Only the short one has the number that clients see.
fn unlayered(inner: Stamp, (moves, number): (u32, i64)) -> Stamp {
    let outer = Position::from_client(number.max(0));
    // After one migration, all numbers of the chain have the same shift.
    let is_shifted = moves == 1 || inner.began == inner.at.number;
    let began =
        if is_shifted && inner.home { outer.number - (inner.at.number - inner.began).max(0) } else { 0 };
    // An entry on a standby may be a repair, which is newer than its number. As a siding it says nothing of the chain's other clusters.
    let at = Position { siding: outer.siding || !inner.home, ..outer };
    Stamp { at, began: began.max(0), moves: Some(moves), ..inner }
}

#[cfg(test)]
mod tests;
