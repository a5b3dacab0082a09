//! Whether a standby has deleted records that its topic's owner wants to keep.
//!
//! Each cluster deletes whole segments of its own, so the active one often begins earlier. That only matters while those records have not expired.

use super::{
    facts::{Asked, Facts, Policy, Role},
    probe::Content,
};
use crate::{
    limits::{COPY_PROBES, COPY_SHORT_HISTORY},
    log::{Places, Rule},
};
use std::ops::Range;

/// What a copy has at its start.
pub(super) enum History {
    Whole,
    /// It lacks these numbers. A new first copy would leave far more without protection, so an operator decides.
    Short(Range<i64>),
    /// It has to begin anew.
    Lost,
}

impl Facts {
    /// `end`: the number at which the copy ends.
    pub(super) fn history(&self, places: &Places, end: i64) -> Asked<History> {
        let first_kept = places.spans().iter().find(|span| span.end > self.target.start);
        let missing =
            self.rest(0).first..first_kept.map_or(end, |span| span.number(self.target.start).min(end));
        let is_checked = self.is_wanted && !self.log.is_scattered() && Rule::History.holds();
        if missing.is_empty() || self.target.start == 0 || !is_checked {
            return Ok(History::Whole);
        }
        let [lacked, held] = [missing.clone(), missing.end..end]
            .map(|numbers| self.log.records(numbers, |cluster| self.start(cluster)));
        // No request tells the size of a log. A cluster that comes back with less than half has had a lower limit.
        let is_too_small = places.diverged().is_some() && lacked > held;
        let Some(timestamp) = self.newest(&missing)? else { return Ok(History::Whole) };
        let is_owed = |Policy { retention, .. }: Policy| {
            retention.keeps(timestamp, self.now_ms) && (!retention.is_size_limited || is_too_small)
        };
        // The retention may have been raised just before the standby deleted by the former one.
        let is_known = self.memory.checked_start == self.target.start;
        if (is_known && !is_owed(self.policy()?)) || !is_owed(self.current_policy()?) {
            return Ok(History::Whole);
        }
        // A raised retention can make a whole segment count as missing. That must not cost a copy which protects its topic now.
        let is_worth = held
            <= COPY_SHORT_HISTORY.max(lacked.saturating_mul(if places.diverged().is_some() { 4 } else { 1 }));
        Ok(if is_worth && self.policy()?.unapplied.is_none() {
            History::Lost
        } else {
            History::Short(missing)
        })
    }

    /// The timestamp of the last record with one of these numbers on the active cluster. In a sparse table it is that of the first batch.
    fn newest(&self, numbers: &Range<i64>) -> Asked<Option<i64>> {
        let shown = |before: i64| {
            let ends = self.log.own_spans().map(|span| (span, span.offset(numbers.end).min(before)));
            let ends = ends.filter(|(span, end)| *end > span.real.max(self.source.start));
            ends.map(|(_, end)| end - 1).last()
        };
        let mut before = self.source.end;
        for _ in 0..COPY_PROBES {
            let Some(offset) = shown(before) else { return Ok(None) };
            let probe = self.probe(Role::Active, offset)?;
            if let (Content::Record(_, own), Some((_, of_batch))) = (probe.content, probe.batch) {
                return Ok(Some(own.unwrap_or(of_batch)));
            }
            before = probe.from;
        }
        let first = self.probe(Role::Active, self.rest(numbers.start).real)?;
        let is_kept = !matches!(first.content, Content::Skipped | Content::Filler);
        let batch = first.batch.filter(|(header, _)| is_kept && header.last_offset() < before);
        Ok(batch.filter(|(header, _)| header.records_count > 0).map(|(_, timestamp)| timestamp))
    }
}
