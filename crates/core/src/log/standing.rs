//! OffsetFetch: where a group goes on, from what the live clusters have of it.
//!
//! What a group has read is one offset for each cluster. Each entry says something about its own cluster, and through its stamp about
//! others: a reader at that position has read what stands before it, and nothing behind it. The newest word about a cluster counts. A
//! stamp has no say about a cluster that was taken in after its generation, because its member had passed over what was there.

use super::{ClusterId, Clusters, Entry, Generation, Log, Position, Span, Stamp, span::OPEN};
use smallvec::SmallVec;
use std::collections::BTreeSet;

/// What a group has read of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    read: SmallVec<[(ClusterId, i64); 4]>,
    /// The number at which it began.
    pub began: i64,
}

/// Orders what entries say: by generation, then the coordinator's, then that of the cluster itself.
type Weight = (Generation, bool, bool);

impl Log {
    /// What a group has read. `entries` must hold the answer of every live cluster: without one of them the group could be sent past what
    /// it has not read there. `None`: it has no commit there: see [`Log::standing_since`].
    pub fn standing(&self, clusters: &Clusters, entries: &[(ClusterId, Entry)]) -> Option<Standing> {
        if self.is_replicated() {
            // Nobody passes over any record, so the newest commit says everything.
            let newest = self.last_stamp(entries)?;
            return Some(Standing { began: newest.began, ..self.standing_since(clusters, newest.at.number) });
        }
        let stamped: SmallVec<[_; 4]> = entries
            .iter()
            .map(|(cluster, entry)| (*cluster, entry.offset, self.stamp(*cluster, entry)))
            .collect();
        let newest = stamped
            .iter()
            .filter_map(|(.., stamp)| *stamp)
            .max_by_key(|stamp| (stamp.generation, stamp.home));
        let began = newest.map_or(0, |stamp| stamp.began);
        let read_of = |cluster| {
            let since = clusters.since(cluster)?.max(self.anew(cluster));
            let reported = stamped.iter().filter_map(|(on, offset, stamp)| {
                let weight = stamp.map_or((0, false), |s| (s.generation, s.home));
                let offset = if *on == cluster {
                    self.still_meant(cluster, *offset, weight.0)
                } else {
                    stamp
                        .filter(|stamp| since <= stamp.generation)
                        .and_then(|stamp| self.reported(&stamp, cluster))?
                };
                Some(((weight.0, weight.1, *on == cluster), offset))
            });
            let best = reported.max_by_key(|(weight, _): &(Weight, i64)| *weight).map(|(_, offset)| offset);
            // The cluster does not know the group, which has read nothing there since it began.
            let read = best.or_else(|| self.ahead(self.place(began), cluster));
            Some((cluster, read.unwrap_or(0)))
        };
        (!entries.is_empty())
            .then(|| Standing { read: self.readable(clusters).filter_map(read_of).collect(), began })
    }

    /// Whether the entry on the active cluster says all that others could: it was committed in the present `generation`, and on no siding.
    pub fn is_conclusive(entry: &Entry, generation: Generation) -> bool {
        entry.stamp.is_some_and(|stamp| stamp.home && stamp.generation >= generation && !stamp.at.siding)
    }

    /// What a group has read that no live cluster knows, but that began at this number: nothing since. So it is with one that has never
    /// committed and joins again because of a switch.
    pub fn standing_since(&self, clusters: &Clusters, began: i64) -> Standing {
        let place = self.place(began);
        let read = |cluster| (cluster, self.ahead(place, cluster).unwrap_or(0));
        Standing { read: self.readable(clusters).map(read).collect(), began }
    }

    /// The live clusters, and those with a span that readers wait for.
    fn readable(&self, clusters: &Clusters) -> impl Iterator<Item = ClusterId> {
        let is_awaited = |cluster: &ClusterId| {
            cluster.is_foreign() || (self.is_replicated() && !clusters.is_live(*cluster))
        };
        clusters
            .live()
            .chain(self.spans().iter().map(|span| span.cluster).filter(is_awaited).collect::<BTreeSet<_>>())
    }

    /// Before the first switch, offsets of the first cluster are positions.
    fn stamp(&self, cluster: ClusterId, entry: &Entry) -> Option<Stamp> {
        let first = &self.spans()[0];
        let first = self.is_replicated() || (first.cluster == cluster && first.first == first.real);
        let replayed = self.replayed_number(cluster, entry.offset);
        let number = || match self.places(cluster) {
            _ if let Some(number) = replayed => number,
            Some(places) => places.end(entry.offset).max(self.read_at_least(cluster, entry.offset)),
            None if self.is_replicated() => self.read_at_least(cluster, entry.offset),
            None => entry.offset,
        };
        // Once a standby has lost the place of that offset, the number is only a lower bound. It must not outweigh the commit's copy.
        let is_exact = || {
            let has_offset = |span: &Span| span.cluster == cluster && span.real <= entry.offset;
            replayed.is_some()
                || self.places(cluster).is_none_or(|of| of.spans().iter().chain(self.spans()).any(has_offset))
        };
        let implied =
            || Stamp { generation: 0, home: is_exact(), at: Position::main(number()), began: 0, moves: None };
        entry.stamp.or_else(|| first.then(implied))
    }

    /// What a stamp says about a cluster that it was not written on.
    fn reported(&self, stamp: &Stamp, cluster: ClusterId) -> Option<i64> {
        if cluster.is_foreign() {
            // Nobody passes over its records, not even on the way to a siding.
            return self.unread_on(cluster, stamp.at.number);
        }
        let place = self.place_of(stamp.at)?;
        let here = self.spans()[place.span].cluster == cluster;
        if stamp.at.siding && !here { None } else { self.ahead(place, cluster) }
    }

    /// An offset that a cluster has given a second time since it was committed means none of the new records.
    fn still_meant(&self, cluster: ClusterId, offset: i64, generation: Generation) -> i64 {
        let again = |span: &&Span| span.cluster == cluster && span.since > generation;
        self.spans().iter().find(again).map_or(offset, |span| offset.min(span.real))
    }

    /// The first place with a record that the group has not read, and never above `latest` ([`Log::latest`]). `start` is where a cluster's log of
    /// this partition begins, as last polled.
    ///
    /// Behind that place there may be records that the group has read. Then a member gets a siding.
    pub fn resume(&self, standing: &Standing, latest: i64, start: impl Fn(ClusterId) -> i64) -> Position {
        let unread = |span: &Span| {
            let read = standing.on(span.cluster)?;
            let left = read.max(span.real).max(if span.end == OPEN && read > span.real {
                0
            } else {
                start(span.cluster)
            });
            (left < span.end).then_some(left)
        };
        let mut left = self.spans().iter().filter_map(|span| Some((span, unread(span)?)));
        let Some((span, offset)) = left.next() else { return Position::main(latest) };
        let siding = self.allows_siding(span.first)
            && self
                .spans()
                .iter()
                .filter(|later| later.first > span.first)
                .any(|later| standing.on(later.cluster).is_some_and(|read| read > later.real));
        let number = span.number(offset);
        let waits = span.end == OPEN && offset == span.real;
        Position { number: if waits { number.min(latest) } else { number }, siding }
    }

    /// The position of a reader that has not joined the group: what was committed last, whatever has come back since. It cannot be asked
    /// to join again, so it gets no siding.
    pub fn last_commit(&self, entries: &[(ClusterId, Entry)]) -> Option<i64> {
        self.last_stamp(entries).map(|stamp| stamp.at.number)
    }

    /// The stamp of [`Log::last_commit`]. Unless it is the coordinator's, the group may have read on in its span.
    pub fn last_stamp(&self, entries: &[(ClusterId, Entry)]) -> Option<Stamp> {
        let stamps = entries.iter().filter_map(|(cluster, entry)| self.stamp(*cluster, entry));
        stamps.max_by_key(|stamp| {
            (stamp.generation, stamp.home, self.is_replicated().then_some(stamp.at.number))
        })
    }
}

impl Standing {
    /// Passes over offsets that clients get no record for. `skip`: see [`Tails::skip`](super::Tails::skip).
    #[must_use]
    pub fn skipping(mut self, skip: impl Fn(ClusterId, i64) -> i64) -> Self {
        self.read.iter_mut().for_each(|(cluster, offset)| *offset = skip(*cluster, *offset));
        self
    }

    /// The offset up to which the group has read a live cluster.
    pub fn on(&self, cluster: ClusterId) -> Option<i64> {
        self.read.iter().find(|(known, _)| *known == cluster).map(|(_, offset)| *offset)
    }
}
