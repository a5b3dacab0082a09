//! What a copier remembers of a partition between two steps. Without it the machine only repeats work.

use crate::{
    Now,
    limits::{COPY_LONGEST_QUIET, COPY_QUIET},
    log::copy::Writer,
};
use std::time::Duration;

/// See the module.
#[derive(Debug, Clone, Copy, Default)]
pub struct Memory {
    /// The numbers of a long gap at the end of the copy.
    pub gap: Option<[i64; 2]>,
    /// For how long the copy has lacked a record.
    pub lag: Duration,
    /// What a lane or an audit has found in a table.
    pub finding: Finding,
    /// The standby may have compacted what the active cluster keeps.
    pub needs_audit: bool,
    /// The standby's first offset when the copy last went on.
    pub checked_start: i64,
    /// When the copy was last seen as a first copy.
    pub(super) rebuilt_at: Option<Now>,
    /// When it last had no key that its source has deleted.
    pub(super) sound_at: Option<Now>,
    /// The progress in the present tail.
    pub(super) delivered: Delivered,
    /// How often that has reached the standby's end with records that may be direct ones, and when it did so last.
    pub(super) passes: u32,
    pub(super) passed_at: Now,
    /// The tails that have followed each other closely.
    pub(super) tails: u32,
}

/// Whether compaction has removed tombstones before they were copied. A timestamp and a hole only raise that question, and an audit answers it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Finding {
    /// Nothing since the last step.
    #[default]
    None,
    /// The source has compacted records that the copy lacks and that seem old. Nothing behind them was copied.
    Hole,
    /// The last step was decided for that hole.
    HoleInAudit,
    /// The audit has found that no deleted key stays for it.
    HarmlessHole,
    /// An audit has found a difference.
    Difference,
}

/// The outcome of a [delivery](super::Step::Deliver).
#[derive(Debug, Clone, Copy, Default)]
pub struct Delivered {
    /// Nothing before this number is due.
    pub end: i64,
    /// If that was the standby's end: the number at which the log ended then. Further records of the tail are newer.
    pub log_end: Option<i64>,
    /// Whether the copy will not bring a newer record for each key of the tail. Compaction could then prefer a hidden value.
    pub has_unmatched_keys: bool,
    /// For further keys it will only if it repeats the log from this number on.
    pub matched_from: Option<i64>,
}

impl Memory {
    /// Whether a table's copy may have missed tombstones.
    pub fn has_lagged(&self, longest: Option<Duration>, now: Now) -> bool {
        let lag = self.lag.min(now.saturating_sub(self.rebuilt_at.unwrap_or_default()));
        longest.is_some_and(|longest| self.finding == Finding::Difference || lag >= longest)
    }

    /// Whether only an audit or a new copy can show that a table's copy is right.
    pub fn is_in_doubt(&self) -> bool {
        self.needs_audit || self.finding != Finding::None
    }

    /// A step was decided for such a copy.
    pub fn note_step(&mut self, is_whole: bool, is_empty: bool, now: Now) {
        // A further tombstone can expire between the audit and the copy.
        self.needs_audit = (self.needs_audit || self.finding == Finding::HarmlessHole) && !is_empty;
        self.finding = if self.finding == Finding::Hole { Finding::HoleInAudit } else { Finding::None };
        self.rebuilt_at = if is_whole { self.rebuilt_at } else { Some(now) };
        self.sound_at = if is_empty { Some(now) } else { self.sound_at };
    }

    /// The copy gets other places.
    pub fn note_store(&mut self) {
        (self.gap, self.delivered, self.passes) = Default::default();
    }

    /// An [audit](super::Step::Audit) has ended.
    pub fn note_audit(&mut self, is_equal: bool, now: Now) {
        self.sound_at = is_equal.then_some(now);
        self.finding = match self.finding {
            _ if !is_equal => Finding::Difference,
            Finding::HoleInAudit => Finding::HarmlessHole,
            _ => Finding::None,
        };
        self.needs_audit &= !is_equal;
    }

    /// A delivery has ended.
    pub fn note_delivery(&mut self, last: Delivered, writer: Writer, now: Now) {
        self.delivered = Delivered {
            end: last.end,
            log_end: last.log_end.or(self.delivered.log_end),
            has_unmatched_keys: last.has_unmatched_keys || self.delivered.has_unmatched_keys,
            matched_from: last.matched_from.into_iter().chain(self.delivered.matched_from).min(),
        };
        if last.log_end.is_some() && writer != Writer::Pointsman {
            let recent = if now < self.passed_at + 2 * COPY_LONGEST_QUIET { self.tails } else { 0 };
            self.tails = recent.saturating_add((self.passes == 0 && writer == Writer::Direct).into());
            (self.passes, self.passed_at) = (self.passes.saturating_add(1), now);
        }
    }

    /// When the copy may go on behind a direct writer. Each attempt costs a place, so the wait doubles. A single write costs none.
    pub(super) fn quiet_at(&self) -> Now {
        match (self.tails, self.passes) {
            (_, 0) | (..=1, 1) => Now::ZERO,
            (tails, _) => self.passed_at + COPY_LONGEST_QUIET.min(COPY_QUIET * (1 << tails.min(16))),
        }
    }
}
