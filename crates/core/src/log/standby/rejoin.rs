//! A standby with a tail that the log lacks. Its records are delivered, and only then hidden.

use super::{
    facts::{Asked, Facts, Role},
    history::History,
    probe::Content,
    step::{Cause, Halt, Step},
};
use crate::{
    limits::COPY_QUIET,
    log::{
        Places, Span, Stage,
        copy::{Discards, ForeignTail, RESENT_WITHIN},
    },
};
use pointsman_wire::crc::crc32c;
use std::time::Duration;

impl Facts {
    /// `from`: the number at which the tail begins.
    pub(super) fn rejoin(&self, places: &Places, from: i64) -> Asked<Step> {
        let open = self.open_transaction()?;
        let end = places.end(open.unwrap_or(self.target.end));
        let is_late = places.foreign_tail().is_none() && from < self.log.open().first;
        if let Some(offset) = open.filter(|_| end < from || is_late) {
            // An abort would undo records that the log has. And until late records are hidden, a failover back offers them again.
            return Ok(Step::Halt(Halt::OpenTransaction(offset)));
        } else if let Some(step) = self.repair(places, from.min(end))? {
            return Ok(step);
        }
        let due = from.max(self.memory.delivered.end);
        if let Some(place) = self.passed_over(places, due) {
            return Ok(Step::Deliver { place, tail: None, is_table: true });
        }
        let kept = due.max(places.end(self.target.start));
        // After a further switch, late records can precede a foreign tail.
        let limit = places.foreign_tail().map(|(span, _)| span.first).filter(|first| *first > kept);
        let next =
            [limit.unwrap_or(end).min(end), end].map(|limit| places.within(kept..limit).first().copied());
        match next[0].or(next[1]) {
            Some(place) => self.deliver(places, from, place),
            // Its marker would land amid the copy.
            None if let Some(offset) = open => Ok(Step::Halt(Halt::OpenTransaction(offset))),
            None if places.foreign_tail().is_some() && self.now < self.memory.quiet_at() => {
                Ok(Step::Halt(Halt::DirectWriter))
            }
            None => {
                let has_expired = !places.is_void() && !places.within(due..kept).is_empty();
                self.hide(places, from.min(end), has_expired.then_some(Cause::Undelivered))
            }
        }
    }

    /// The standby's last stable offset, if that lies before its end.
    fn open_transaction(&self) -> Asked<Option<i64>> {
        if self.target.is_empty() {
            return Ok(None);
        }
        let last = self.probe(Role::Standby, self.target.end - 1)?;
        Ok((last.content == Content::Undecided).then_some(last.stable))
    }

    fn passed_over(&self, places: &Places, due: i64) -> Option<Span> {
        Some(self.rest(due)).filter(|rest| self.is_table && self.log.is_passed_over(places, rest))
    }

    fn deliver(&self, places: &Places, from: i64, mut place: Span) -> Asked<Step> {
        let (stage, has_writer, limit) =
            (places.stage(), self.memory.passes > 1, self.log.late_limit(places));
        let is_beyond_gap = matches!(stage, Stage::Late(_)) && place.first >= limit;
        match stage {
            // Without a jump, or beyond it, its numbers are those of other records.
            Stage::Late(_) if from >= limit => return Ok(self.set_aside(places, from, place.real)),
            Stage::Late(_) if !has_writer && !is_beyond_gap => place.end = place.offset(limit),
            Stage::Late(_) | Stage::Void(_) if has_writer || is_beyond_gap => {
                let kept = match self.is_spoilt(places, from)? || self.memory.delivered.matched_from.is_some()
                {
                    true => Places::none(self.standby),
                    false => places.owed(),
                };
                return Ok(self.set_aside(&kept, from, place.real));
            }
            _ if has_writer && self.now < self.memory.passed_at + COPY_QUIET => {
                return Ok(Step::Halt(Halt::DirectWriter));
            }
            _ => {}
        }
        let own = places.foreign_tail().filter(|(span, _)| span.first <= place.first);
        let of_void = || {
            let name = [i64::from(self.standby.0), from, places.offset(from)];
            places.is_void().then(|| (from, crc32c(name.map(i64::to_be_bytes).as_flattened())))
        };
        let tail =
            own.map(|(span, tag)| (span.first, tag)).or_else(of_void).map(|(first, tag)| ForeignTail {
                tag,
                first,
                shared: from,
                compared: self.memory.delivered.log_end.unwrap_or(from),
                left_ms: self.left_ms.unwrap_or(i64::MIN),
                follows_switch: self.follows_switch(from),
                discards: match (places.is_void(), self.is_synchronous) {
                    (true, _) => Discards::Everything,
                    (false, true) => Discards::Transactions,
                    (false, false) => Discards::Nothing,
                },
            });
        // The polls of the cleanup policies may not have reached a new topic yet.
        Ok(Step::Deliver {
            place,
            tail,
            is_table: self.current_policy()?.tombstones.is_some() || self.is_table,
        })
    }

    fn follows_switch(&self, from: i64) -> bool {
        let is_near =
            usize::try_from(from - self.log.open().first).ok().is_none_or(|count| count < RESENT_WITHIN);
        is_near && self.left_ms.is_some() && self.memory.passes == 0
    }

    /// Whether compaction may remove a value in favour of a hidden one.
    fn is_spoilt(&self, places: &Places, valid: i64) -> Asked<bool> {
        let has_void_tail = places.is_void() && places.end(self.target.end) > valid;
        Ok(self.memory.delivered.has_unmatched_keys
            || (has_void_tail && self.current_policy()?.tombstones.is_some()))
    }

    /// Whether the active cluster still has each tombstone from this number on. Otherwise a second copy would leave deleted keys.
    fn has_tombstones_from(&self, number: i64) -> Asked<bool> {
        let longest = self.current_policy()?.longest_lag();
        let away = self.left_ms.map(|ms| self.now_ms.abs_diff(ms));
        let is_recent = |away| longest.is_none_or(|longest| Duration::from_millis(away) < longest);
        Ok(number >= self.log.open().first && away.is_some_and(is_recent))
    }

    /// The copy goes on behind the tail.
    fn hide(&self, places: &Places, valid: i64, cause: Option<Cause>) -> Asked<Step> {
        // It has been active with only the last spans of a scattered log.
        let lacks_spans = || places.spans().first().is_some_and(|span| span.first > self.rest(0).first);
        if self.is_spoilt(places, valid)? || (!places.is_whole && (places.is_void() || lacks_spans())) {
            return Ok(self.anew(cause));
        }
        // A table repeats the records that a hidden one could replace. A failover meanwhile takes them from their former place.
        let from = match self.memory.delivered.matched_from {
            None => valid,
            Some(from) if places.is_whole && self.has_tombstones_from(from)? => valid.min(from),
            Some(_) => return Ok(self.anew(cause)),
        };
        Ok(match self.history(places, from)? {
            History::Lost => self.anew(Some(Cause::History)),
            History::Whole | History::Short(_) => self.repeated(places, from, valid, cause),
        })
    }
}
