//! The position of a group as one number: for tools, for consumers that never join, and for all readers of compacted topics.
//!
//! If the next record is on a lost cluster, a group that was running at the loss gets a position behind it, unless it has read nothing.
//! Any other group gets its commit, and its Fetch decides.

use crate::{
    groups::{Groups, Place},
    log::{ClusterId, Depth, Entry, Log, Position, Reading, Span, Stamp},
    snapshot::OneLog,
};

/// A group at a partition.
pub(super) struct LastCommit<'a> {
    pub(super) one_log: &'a OneLog,
    pub(super) groups: &'a Groups,
    pub(super) pair: (&'a str, &'a str, i32),
    pub(super) log: &'a Log,
    /// Whether the group has members on another chain of a mesh.
    pub(super) runs_elsewhere: bool,
}

impl LastCommit<'_> {
    /// Where the group continues, and what it passes over on the way there. `began`: where it began, if it has no commit.
    /// `None`: no stamp says it, and no lost cluster is in the way.
    pub(super) fn position(
        &self,
        entries: &[(ClusterId, Entry)],
        began: Option<i64>,
    ) -> Option<(i64, Option<Reading>)> {
        let ((group, topic, index), one_log) = (self.pair, self.one_log);
        let (number, is_exact) = self.number(entries, began)?;
        if self.log.is_foreign_at(number) {
            // An empty span may lie behind the end of the log.
            let is_closed = number < self.log.open().first;
            return Some((
                if is_closed { number.min(one_log.latest(self.log, topic, index)) } else { number },
                None,
            ));
        }
        let reading = self.read(number);
        // Members can have read far without a commit.
        let passes_all = self.runs_elsewhere && !one_log.topics.is_table(topic);
        let passes = |record: &(ClusterId, i64)| {
            !is_exact
                && !self.log.is_replicated()
                && one_log.lets_group_pass(group, record.0)
                && (passes_all || !self.starts_at(*record))
        };
        if self.skips_unseen(number) || !reading.passed.iter().all(passes) {
            return Some((number, None));
        }
        // Between two spans lie numbers without records. Who has finished the first one is shown at the start of the next: that is no lag.
        let next = reading.section.map_or(number, |section| section.number(section.offset));
        Some((next.min(one_log.latest(self.log, topic, index)).max(number), Some(reading)))
    }

    /// Notes what a running group has not committed on clusters that are down, so that it moves to the end of the log when they are back.
    /// Without a siding the group would go back for it, and from there read again all that it has committed since.
    pub(super) fn leave_uncommitted(&self) {
        let ((group, topic, index), one_log) = (self.pair, self.one_log);
        for span in self.log.spans().iter().filter(|span| !one_log.clusters.is_live(span.cluster)) {
            let Some(term) = one_log.term(span.cluster) else { continue };
            let place = self.groups.place(group, topic, index, &term.cluster.name, u64::MAX);
            if let Place::Here(offset) = place
                && (offset < span.end || self.log.is_watched(span))
                && self.may_have_run((span.cluster, offset))
            {
                one_log.passed.lower(&topic.into(), index, span.cluster, offset.max(span.real));
            }
        }
    }

    /// The number in lost history at which a member without sidings stays, because its group may leave nothing behind.
    pub(super) fn held(&self, entries: &[(ClusterId, Entry)], began: Option<i64>) -> Option<i64> {
        let (number, _) = self.number(entries, began)?;
        let reading = self.read(number);
        let is_unnoted = |(span, offset): (&Span, i64)| {
            self.log.is_watched(span)
                && !self.one_log.passed.has(self.pair.1, self.pair.2, (span.cluster, offset))
        };
        let is_held = reading.passed.iter().any(|record| !self.may_have_run(*record))
            || self.one_log.unseen(self.log, reading.skipped(number)).any(is_unnoted);
        is_held.then_some(number)
    }

    /// The number at which any member stays: its group began in the outage, and has committed the start of the log while it waits there.
    pub(super) fn held_at_start(&self, entries: &[(ClusterId, Entry)]) -> Option<i64> {
        let (number, is_exact) = self.number(entries, None)?;
        let next = *self.read(number).passed.first()?;
        (is_exact && self.starts_at(next) && !self.may_have_run(next)).then_some(number)
    }

    /// Whether the group has committed records of a lost cluster behind the live span with this number.
    pub(super) fn has_read_lost_after(&self, number: i64) -> bool {
        let one_log = self.one_log;
        let is_lost = |span: &&Span| span.has_records() && !one_log.clusters.is_live(span.cluster);
        let is_read = |span: &Span| {
            let commit = one_log
                .term(span.cluster)
                .and_then(|term| self.groups.committed_on(self.pair, &term.cluster.name));
            commit.is_some_and(|(offset, _)| offset > span.real)
        };
        self.log.allows_siding(number)
            && self.log.spans().iter().filter(is_lost).any(|span| span.first > number && is_read(span))
    }

    /// Whether a group with members, whose next record this is, may have been running at the loss of its cluster.
    fn may_have_run(&self, record: (ClusterId, i64)) -> bool {
        let is_unknown = self.one_log.outages.get(&record.0).is_some_and(|outage| outage.precedes_process());
        self.one_log.lets_group_pass(self.pair.0, record.0) || (is_unknown && !self.starts_at(record))
    }

    /// Whether the log starts with this record, on a cluster that can come back.
    fn starts_at(&self, record: (ClusterId, i64)) -> bool {
        let ((_, topic, index), one_log) = (self.pair, self.one_log);
        let first = &self.log.spans()[0];
        one_log.outages.get(&record.0).is_some_and(|outage| {
            let start = |on| outage.start(on, (topic, index), one_log.start(on, topic, index));
            record == (first.cluster, first.real) || self.log.depth(record, start) == Depth::LogStart
        })
    }

    /// What the group has committed last, and whether that is exact.
    fn number(&self, entries: &[(ClusterId, Entry)], began: Option<i64>) -> Option<(i64, bool)> {
        let stamp = self.log.last_stamp(entries).map(|stamp| self.advanced(stamp)).or_else(|| {
            let start = Stamp { generation: 0, home: false, at: Position::main(0), began: 0, moves: None };
            Some(self.advanced(start)).filter(|advanced| entries.is_empty() && *advanced != start)
        });
        // The coordinator's stamp is exact. It may be that of a reset into lost history.
        let is_exact = stamp.is_some_and(|stamp| stamp.home);
        let number = match stamp {
            Some(stamp) if is_exact => stamp.at.number,
            Some(stamp) => self.remembered(stamp.at.number).unwrap_or(stamp.at.number),
            None if !entries.is_empty() => return None,
            // A commit of before the first switch is on one cluster only, and that may be down.
            None => {
                let first = self.groups.has_committed(self.pair).then_some(0).or(began);
                let blocked = first
                    .filter(|number| !self.read(*number).passed.is_empty() || self.skips_unseen(*number))?;
                self.remembered(blocked).unwrap_or(blocked)
            }
        };
        Some((number, is_exact))
    }

    /// A cluster that was down lacks the commits of that time, and those that have them may be down in turn. In a compacted topic the group
    /// must not go back for that.
    fn advanced(&self, stamp: Stamp) -> Stamp {
        let one_log = self.one_log;
        let lost = one_log.terms.iter().filter(|(id, _)| !one_log.clusters.is_live(*id));
        let commits = lost
            .filter_map(|(id, term)| Some((*id, self.groups.committed_on(self.pair, &term.cluster.name)?)));
        // After a restart `since` can be 0, so a cluster's return counts too.
        let is_newer = |since: u64| since.max(one_log.clusters.newest()) > stamp.generation;
        if !one_log.topics.is_table(self.pair.1) || !commits.clone().any(|(_, (_, since))| is_newer(since)) {
            return stamp;
        }
        let read = commits.map(|(id, (offset, _))| self.log.read_at_least(id, offset));
        Stamp { at: Position::main(read.fold(stamp.at.number, i64::max)), home: false, ..stamp }
    }

    /// How far the group had committed the lost span that follows this number.
    fn remembered(&self, number: i64) -> Option<i64> {
        let (cluster, next) = *self.read(number).passed.first()?;
        let (offset, _) = self.groups.committed_on(self.pair, &self.one_log.term(cluster)?.cluster.name)?;
        let span = self.log.spans().iter().find(|span| span.cluster == cluster && next < span.end)?;
        Some(span.number(offset).max(number))
    }

    /// Whether a lost span of unknown length follows this number. Only a Fetch passes over that.
    fn skips_unseen(&self, number: i64) -> bool {
        self.one_log.unseen(self.log, self.read(number).skipped(number)).next().is_some()
    }

    fn read(&self, number: i64) -> Reading {
        let ((_, topic, index), one_log) = (self.pair, self.one_log);
        self.log.read(Position::main(number), &one_log.clusters, |on| one_log.start(on, topic, index))
    }
}
