//! A copy with an open place: it is checked against both clusters before it goes on.

use super::{
    facts::{Asked, Condition, Facts, Role},
    history::History,
    memory::Finding,
    probe::Origin,
    step::{Cause, Halt, Holes, Step},
};
use crate::log::{Places, copy::Cursor};
use std::time::Duration;

impl Facts {
    pub(super) fn resume(&self, places: &Places) -> Asked<Step> {
        let (end, longest_lag) = (places.end(self.target.end), self.policy()?.longest_lag());
        // New records there get numbers that others have had, or none.
        let is_open_span_cut =
            self.log.open().cluster == self.active && self.source.end < self.log.open().real;
        if is_open_span_cut && self.has_ids {
            return Ok(Step::Halt(Halt::Cut));
        } else if is_open_span_cut {
            return self.confirm(Condition::SameTopic).map(|()| self.give_up(Halt::Unrelated));
        } else if let Some(step) = self.repair(places, end)? {
            return Ok(step);
        } else if self.is_overtaken(places, longest_lag) {
            return Ok(self.anew(Some(Cause::Compaction)));
        } else if self.memory.needs_audit || self.memory.finding == Finding::Hole {
            return Ok(Step::Audit);
        }
        let lacks = match self.history(places, end)? {
            History::Whole => None,
            History::Short(numbers) => Some(numbers),
            History::Lost => return Ok(self.anew(Some(Cause::History))),
        };
        let next = self.memory.gap.filter(|[from, _]| *from == end).map_or(end, |[_, to]| to);
        let rest = self.rest(next);
        if rest.cluster == self.active && rest.real > self.source.end {
            // It has lost offsets of which the standby has no record either.
            Ok(self.continued(places, self.log.written(self.active, self.source.end), None))
        } else if rest.first != end || places.open().is_some_and(|open| self.target.end < open.real) {
            let cause = (rest.first > self.log.rest_from(next, |_| 0).first).then_some(Cause::Uncopied);
            Ok(self.store(places.continued(end, rest.first, &self.target), cause))
        } else if !places.is_whole && self.is_near_end(&rest) {
            Ok(self.end_first_copy(places, longest_lag))
        } else {
            // The history in a first copy is old too.
            let may_be_old =
                places.is_whole && self.memory.rebuilt_at.is_none() && rest.real < self.source.end;
            let holes = match self.memory.finding {
                Finding::HarmlessHole if rest.real < self.source.end => Holes::Audited,
                // Another instance has passed it meanwhile.
                Finding::HarmlessHole => return Ok(Step::Audit),
                _ if may_be_old && self.is_older(longest_lag)? => Holes::Suspect,
                _ => Holes::Harmless,
            };
            Ok(Step::Copy { cursor: self.cursor(places)?, rest, holes, lacks })
        }
    }

    /// Whether a table's copy lacks tombstones that are gone, or is so far behind that further ones can expire before it has caught up.
    fn is_overtaken(&self, places: &Places, longest_lag: Option<Duration>) -> bool {
        match self.memory.finding {
            Finding::Difference => true,
            Finding::Hole if !self.is_near_end(&self.rest(places.end(self.target.end))) => true,
            _ => places.is_whole && self.memory.has_lagged(longest_lag, self.now),
        }
    }

    /// A key is deleted first, and its tombstone `longest_lag` later. So only a first copy that has taken so long can have one without the other.
    fn end_first_copy(&self, places: &Places, longest_lag: Option<Duration>) -> Step {
        let is_too_long = |longest| self.memory.sound_at.is_none_or(|at| self.now - at >= longest);
        match longest_lag.is_some_and(is_too_long) && !self.is_copy_empty() {
            true => Step::Audit,
            false => self.store(Places { is_whole: true, ..places.clone() }, None),
        }
    }

    fn cursor(&self, places: &Places) -> Asked<Cursor> {
        let fresh = Cursor { offset: self.target.end, run: None, shift: places.shift().unwrap_or(0) };
        if let Some(known) = self.cursor.filter(|known| Cursor { run: None, ..*known } == fresh) {
            // The broker may have ended the last run.
            return Ok(if self.target.is_empty() { fresh } else { known });
        } else if self.target.is_empty() || places.open().is_none_or(|open| open.real >= fresh.offset) {
            return Ok(fresh);
        }
        Ok(match self.probe(Role::Standby, fresh.offset - 1)?.origin(Some(fresh.shift)) {
            Some(Origin::Copy(run)) => Cursor { run: Some(run), ..fresh },
            _ => fresh,
        })
    }

    /// Whether the last record of the copy is older than this. Unlike a measured lag, that outlasts a restart.
    fn is_older(&self, age: Option<Duration>) -> Asked<bool> {
        let Some(age) = age.filter(|_| !self.target.is_empty()) else { return Ok(false) };
        let written = self.probe(Role::Standby, self.target.end - 1)?.batch.map(|(_, timestamp)| timestamp);
        let found = written.filter(|at| (0..self.now_ms).contains(at)).map(|at| self.now_ms.abs_diff(at));
        Ok(found.is_some_and(|ms| Duration::from_millis(ms) >= age))
    }
}
