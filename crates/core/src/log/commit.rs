//! OffsetCommit and TxnOffsetCommit: what is written on which cluster.

use super::{ClusterId, Clusters, Entry, Generation, Log, Position, Stamp, Standing, partition::Place};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

/// What Pointsman remembers of a member at a partition since the member received a position.
///
/// After a restart, the group's entry on the coordinator says it. If not all groups had joined again since the last cluster was taken in, the
/// member has to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The generation in which it received the position.
    pub generation: Generation,
    /// The cluster whose coordinator it joined.
    pub home: ClusterId,
    /// What the group had read there. A commit on a siding does not change it.
    pub read_at_home: i64,
    /// [`Stamp::began`].
    pub began: i64,
    /// First number of the span for which all clusters have an entry. `None` at first, and once in a while to keep entries from expiring.
    pub entered: Option<i64>,
}

/// The writes of one commit. It leaves no record behind: if its position cannot be read now, the stamp keeps that position.
///
/// `home` goes first, in the member's own request, so that its coordinator checks the member; in a transaction it is all that
/// TxnOffsetCommit writes. `others` follow as commits without a member, after the transaction if there is one; the client is answered when
/// they are done. `home` says the same as they do, so a cluster that does not answer fails no commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// The entry on the member's coordinator.
    pub home: Entry,
    /// Entries on other clusters.
    #[serde(serialize_with = "<[_]>::serialize", deserialize_with = "small")]
    pub others: SmallVec<[(ClusterId, Entry); 3]>,
    /// For [`Member::entered`], when everything is written.
    pub entered: Option<i64>,
    /// The member has finished a siding: make it join again.
    pub join_again: bool,
}

/// The member must join again before it commits (25 for classic groups, 110 for KIP-848): it stands on records of a cluster that was taken in
/// after it had received its position, or of one that has gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JoinAgain;

fn small<'de, D: serde::Deserializer<'de>>(from: D) -> Result<SmallVec<[(ClusterId, Entry); 3]>, D::Error> {
    Vec::deserialize(from).map(SmallVec::from_vec)
}

impl Member {
    fn stamp(&self, home: bool, at: Position) -> Stamp {
        Stamp { generation: self.generation, home, at, began: self.began, moves: None }
    }
}

impl Log {
    /// The writes for a position. Only the entries of its own cluster and of the coordinator change each time. The others change when the
    /// member enters another span.
    pub fn commit(&self, at: Position, member: &Member, clusters: &Clusters) -> Result<Commit, JoinAgain> {
        let place = self.live_place(at, clusters).ok_or(JoinAgain)?;
        let cluster = self.spans()[place.span].cluster;
        let speaks_of = |c| {
            clusters
                .since(c)
                .is_some_and(|since| self.is_replicated() || since.max(self.anew(c)) <= member.generation)
        };
        if !speaks_of(cluster) || !speaks_of(member.home) {
            return Err(JoinAgain);
        }
        let span = &self.spans()[place.span];
        let is_unmeasured = || self.unseen(at.number..span.first).next().is_some();
        let is_blocked =
            span.first > at.number && (is_unmeasured() || !self.read(at, clusters, |_| 0).passed.is_empty());
        let at = if is_blocked { at } else { Position { number: span.number(place.offset), ..at } };
        // A position on a foreign cluster is only in the stamp, which has to outlast a failover.
        let all = !at.siding && (is_blocked || cluster.is_foreign() || member.entered != Some(span.first));
        let ahead = |c| self.ahead(place, c).or_else(|| self.copied_offset(c, at.number)).unwrap_or(0);
        let entry = |offset, home| Entry { offset, stamp: Some(member.stamp(home, at)) };
        let at_home =
            if at.siding && cluster != member.home { member.read_at_home } else { ahead(member.home) };
        let others = clusters.live().filter(|c| *c != member.home && speaks_of(*c));
        let others = others.filter(|c| *c == cluster || all);
        Ok(Commit {
            home: entry(at_home, true),
            others: others.map(|c| (c, entry(ahead(c), false))).collect(),
            entered: if at.siding { member.entered } else { Some(span.first) },
            join_again: at.siding && place.offset >= span.end,
        })
    }

    /// Whether a member may have read records between two positions on a cluster that has gone since, be it back or not: the group gets them again
    /// then, so a transaction with their output is refused. Returns the number from which on there are none: the next transaction begins there.
    pub fn doubtful(&self, from: i64, to: Position, member: &Member, clusters: &Clusters) -> Option<i64> {
        let begins = self.place(from).span;
        let lost = self.spans().iter().enumerate().filter(|(_, span)| {
            let since = clusters.since(span.cluster).map(|since| since.max(self.anew(span.cluster)));
            since.is_none_or(|since| since > member.generation)
        });
        let read = lost.filter(|(index, span)| {
            // What a cluster brings when it is back has other numbers than before.
            let is_back = clusters.is_live(span.cluster) && *index == begins;
            is_back || span.first.max(from) < span.number(span.end).min(to.number)
        });
        read.map(|(_, span)| span.number(span.end).max(to.number)).max()
    }

    /// The place of a position, or the start of the next live span if its cluster is gone. What was left behind there stays recorded there.
    fn live_place(&self, at: Position, clusters: &Clusters) -> Option<Place> {
        let place = self.place_of(at)?;
        if clusters.is_live(self.spans()[place.span].cluster) {
            return Some(place);
        }
        let next =
            (place.span + 1..self.spans().len()).find(|span| clusters.is_live(self.spans()[*span].cluster));
        let place = |span: usize| Place { span, offset: self.spans()[span].real };
        next.filter(|_| !at.siding).map(place)
    }

    /// Entries to write before a member receives its position: where a cluster does not know the group, its entry has expired, or a
    /// transaction's `others` were not written. That on the coordinator is written as the member.
    pub fn repairs(
        &self,
        standing: &Standing,
        reported: Position,
        member: &Member,
        entries: &[(ClusterId, Entry)],
        clusters: &Clusters,
    ) -> Vec<(ClusterId, Entry)> {
        let wrong = |cluster: ClusterId| {
            let found = entries.iter().find(|(on, _)| *on == cluster).map(|(_, entry)| entry.offset);
            let has_span = self.spans().iter().any(|span| span.cluster == cluster);
            let right = standing.on(cluster).filter(|_| has_span).or(found).unwrap_or(0);
            let stamp = Some(member.stamp(cluster == member.home, reported));
            (found != Some(right)).then_some((cluster, Entry { offset: right, stamp }))
        };
        clusters.live().filter_map(wrong).collect()
    }
}
