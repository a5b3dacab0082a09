//! Finds the first offset at which a standby has something else than the active cluster.
//!
//! A log only loses its tail, so two logs that agree in one record agree before it. The exception is a transaction whose marker was in that tail.

use super::{
    facts::{Asked, Condition, Facts, Role},
    probe::{Content, Origin},
    step::{Cause, Halt, Step},
};
use crate::{
    limits::{COPY_MISPLACED, COPY_PROBES, COPY_SHORT_HISTORY},
    log::{Places, Rule, Span},
};

/// How the clusters compare at the last record up to an offset of the standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Match {
    /// With the offsets of that record on the standby and on the active cluster.
    Same(i64, i64),
    /// One of them has deleted it.
    Unknown,
    /// See [`Halt::Undecided`].
    Undecided,
    Differs,
    /// Something else than its copy has taken an offset of the open place.
    Intruded,
}

/// The part of a standby that counts as a copy.
struct Comparison<'a> {
    facts: &'a Facts,
    places: &'a Places,
    shown: Vec<Span>,
}

impl Facts {
    /// The step that repairs the copy before the number `end`; `None`: it is right.
    pub(super) fn repair(&self, places: &Places, end: i64) -> Asked<Option<Step>> {
        let shown = places.within(places.end(self.target.start)..end);
        let Some(last) = shown.last().map(|span| span.end - 1) else { return Ok(None) };
        let comparison = Comparison { facts: self, places, shown };
        let first = comparison.first_wrong(last)?;
        // Compaction may hide that the records right before it differ too.
        let may_be_earlier = self.is_table && first <= last && comparison.compare(first)? == Match::Differs;
        let (first, is_related) = match comparison.compare(first - 1)? {
            Match::Undecided => return Ok(Some(Step::Halt(Halt::Undecided))),
            Match::Same(copy, original) => {
                let first = if may_be_earlier { comparison.shown_from(copy + 1) } else { first };
                (comparison.first_undone(copy, original)?.unwrap_or(first), true)
            }
            Match::Unknown if may_be_earlier => {
                (comparison.shown_from(first.saturating_sub_unsigned(COPY_PROBES as u64)), false)
            }
            _ => (first, false),
        };
        if first > last {
            return Ok(None);
        }
        let is_intruded = comparison.compare(first)? == Match::Intruded;
        let first = if is_intruded { first } else { comparison.start_of_abort(first)? };
        if let Some(step) = comparison.hide_if_worthless(first)? {
            return Ok(Some(step));
        }
        self.confirm(Condition::SameTopic)?;
        let is_young = self.has_ids && last - first < COPY_SHORT_HISTORY;
        Ok(Some(match is_intruded {
            true if self.left_ms.is_none() => self.give_up(Halt::Stranger),
            false if !is_related && !is_young => self.give_up(Halt::Unrelated),
            // These records were acknowledged.
            _ => self.set_aside(&places.owed(), places.end(first), first),
        }))
    }

    /// The copy is right before the number `valid`, and the standby's records from `offset` on become a foreign tail.
    pub(super) fn set_aside(&self, places: &Places, valid: i64, offset: i64) -> Step {
        if !Rule::Direct.holds() {
            return self.continued(places, valid, None);
        }
        self.store(places.with_foreign_tail(valid, offset, self.now_ms), Some(Cause::Differs(valid)))
    }

    /// The offset of a number on the active cluster, unless that has deleted it. Only the open span can reach beyond its end.
    pub(super) fn original(&self, number: i64) -> Option<i64> {
        let rest = self.rest(number);
        let is_there = rest.real < self.source.end || number >= self.log.open().first;
        (rest.cluster == self.active && rest.first == number && is_there).then_some(rest.real)
    }
}

impl Match {
    fn is_wrong(self) -> bool {
        matches!(self, Self::Differs | Self::Intruded)
    }
}

impl Comparison<'_> {
    /// The offset behind `last` if there is none.
    fn first_wrong(&self, last: i64) -> Asked<i64> {
        if !self.compare(last)?.is_wrong() {
            return Ok(last + 1);
        }
        let (mut low, mut high) = (self.shown.first().map_or(last, |span| span.real), last);
        while low < high {
            let middle = low.midpoint(high);
            if self.compare(middle)?.is_wrong() { high = middle } else { low = middle + 1 }
        }
        Ok(high)
    }

    /// The first offset of a transaction that was open at an equal record, and that only one cluster has aborted.
    fn first_undone(&self, copy: i64, original: i64) -> Asked<Option<i64>> {
        let Self { facts, places, .. } = self;
        let originals = facts.probe(Role::Active, original)?.aborted.iter();
        let mut all =
            Vec::from_iter(originals.map(|first| places.offset(facts.log.written(facts.active, *first))));
        all.extend(&facts.probe(Role::Standby, copy)?.aborted);
        all.retain(|first| self.shows(*first));
        all.sort_unstable();
        for first in all {
            if self.compare(first)?.is_wrong() {
                return Ok(Some(first));
            }
        }
        Ok(None)
    }

    /// Where an aborted transaction at this offset may begin. Compaction can keep its earlier records from being compared.
    fn start_of_abort(&self, offset: i64) -> Asked<i64> {
        let probe = self.facts.probe(Role::Standby, offset)?;
        let starts = probe
            .aborted
            .iter()
            .copied()
            .filter(|first| probe.content == Content::Skipped && self.shows(*first));
        Ok(starts.fold(offset, i64::min))
    }

    /// The first offset of the copy at this one or behind it.
    fn shown_from(&self, offset: i64) -> i64 {
        self.shown.iter().find(|span| span.end > offset).map_or(offset, |span| span.real.max(offset))
    }

    fn shows(&self, offset: i64) -> bool {
        self.shown.iter().any(|span| (span.real..span.end).contains(&offset))
    }

    fn compare(&self, mut offset: i64) -> Asked<Match> {
        let facts = self.facts;
        for _ in 0..COPY_PROBES {
            let Some(span) = self.shown.iter().rfind(|span| span.real <= offset) else { break };
            offset = offset.min(span.end - 1);
            let copy = facts.probe(Role::Standby, offset)?;
            let origin = self.shift_of_copies(offset).and_then(|shift| copy.origin(Some(shift)));
            if matches!(origin, Some(Origin::Misplaced(_) | Origin::Client)) {
                return Ok(Match::Intruded);
            }
            let is_compared = Rule::Comparison.holds() && Rule::Placement.holds();
            let Some(at) = facts.original(span.number(offset)).filter(|_| is_compared) else { break };
            if at >= facts.source.end {
                return Ok(Match::Differs);
            }
            let original = facts.probe(Role::Active, at)?;
            match (copy.content, original.content) {
                (Content::Record(a, a_time), Content::Record(b, b_time)) => {
                    let is_same = a == b && a_time.zip(b_time).is_none_or(|(a, b)| a == b);
                    return Ok(if is_same { Match::Same(offset, at) } else { Match::Differs });
                }
                (_, Content::Undecided) => return Ok(Match::Undecided),
                (Content::Unknown, _) | (_, Content::Unknown) => {}
                (Content::Record(..), Content::Filler) if facts.is_table => {}
                (Content::Record(..) | Content::Undecided, _) | (_, Content::Record(..)) => {
                    return Ok(Match::Differs);
                }
                _ => {}
            }
            offset = copy.from.max(offset - (at - original.from)) - 1;
        }
        Ok(Match::Unknown)
    }

    /// The shift of the open place, if it has this offset and only the copier should have written there.
    fn shift_of_copies(&self, offset: i64) -> Option<i64> {
        self.places.open().filter(|open| open.real <= offset && self.places.diverged().is_none())?;
        self.places.shift()
    }

    /// Goes on behind a tail of misplaced copies, markers and aborted records; `None`: it may have a record that somebody is owed.
    fn hide_if_worthless(&self, first: i64) -> Asked<Option<Step>> {
        let (Self { facts, places, .. }, mut next, mut valid) = (self, first, first);
        for _ in 0..COPY_MISPLACED {
            let probe = facts.probe(Role::Standby, next)?;
            match probe.origin(self.shift_of_copies(next)) {
                // Compaction may prefer the hidden batch, so its records are copied again.
                Some(Origin::Misplaced(meant)) => valid = valid.min(meant),
                _ if probe.content == Content::Skipped => {}
                _ => break,
            }
            next = probe.batch.map_or(next, |(header, _)| header.last_offset()) + 1;
            if next >= facts.target.end {
                return Ok(Some(facts.repeated(places, places.end(valid), places.end(first), None)));
            }
        }
        Ok(None)
    }
}
