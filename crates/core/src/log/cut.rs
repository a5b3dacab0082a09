//! A log whose active cluster has lost offsets from before the open span, as in an unclean election.
//!
//! That cluster gives those offsets to new records, which would lie behind running readers or in no span. So the log goes on as after a
//! failover: a new span opens at the cut, and what the standbys have behind it is late.

use super::{Log, Places, Span};
use crate::limits::COPY_SHORT_HISTORY;
use std::ops::Range;

/// Numbers left free by a cut. Nobody knows where the log had ended, so this is more than any copy lacks.
const CUT_ROOM: i64 = 1_000_000_000_000;

impl Log {
    /// Whether a cut could reach before its open span.
    pub fn can_be_cut(&self) -> bool {
        self.is_replicated() && self.open().real > 0 && !self.open().cluster.is_foreign()
    }

    /// Whether a reader can have this number only from a cut that this log lacks.
    pub(crate) fn is_beyond_cut(&self, number: i64) -> bool {
        (CUT_ROOM..3 * CUT_ROOM).contains(&number.saturating_sub(self.open().first)) && self.can_be_cut()
    }

    /// The log after a cut. `kept`: the offsets of the active cluster that still have their records. `None`: the cut is in the open span.
    ///
    /// The longest copy ends at the number `copied`. A crash before the store must not change the new numbers, so they depend on no clock.
    pub fn after_cut(&self, kept: &Range<i64>, copied: i64) -> Option<Self> {
        let open = self.open();
        if !self.can_be_cut() || !(0..open.real).contains(&kept.end) {
            return None;
        }
        let is_own = |span: &Span| span.cluster == open.cluster;
        let shared = self.spans().iter().find(|span| is_own(span) && span.end > kept.end)?.number(kept.end);
        let rest = |span: &Span| match is_own(span) {
            true => Some(Span { end: span.end.min(kept.end), ..*span }).filter(|span| !span.is_empty()),
            false => Some(*span),
        };
        let mut spans = Vec::from_iter(self.spans().iter().filter_map(rest));
        // Consumers get a whole log again only by an operator's decision.
        let is_emptied =
            !self.is_scattered() && !spans.iter().any(|span| is_own(span) && span.end > kept.start);
        let is_short = self.records(shared..copied.max(open.first), |_| 0) <= COPY_SHORT_HISTORY;
        let places = self.all_places().iter().map(|places| match places.cluster {
            standby if standby.is_foreign() || places.spans.is_empty() => places.clone(),
            standby if is_emptied && !is_short => Places::none(standby),
            _ => places.clone().diverging(shared, false),
        });
        let first = (copied.max(open.first) / CUT_ROOM + 2).saturating_mul(CUT_ROOM);
        spans.push(Span::open(first, open.cluster, kept.end));
        Self::of(spans)?.placed(places.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_cut(log: &str, kept: Range<i64>) -> Option<String> {
        log.parse::<Log>().unwrap().after_cut(&kept, 0).map(|log| log.to_string())
    }

    #[test]
    fn a_span_opens_at_the_cut_and_the_records_behind_it_are_late() {
        // The offsets 3 and 4 are hidden.
        let log = "0:0:0:3;100:0:5:7;102:0:7:|1/1//0:1:0:3;100:1:3:";
        for (end, spans, late) in [
            (6, "0:0:0:3;100:0:5:6;2000000000000:0:6:", 101),
            (4, "0:0:0:3;2000000000000:0:4:", 100),
            (2, "0:0:0:2;2000000000000:0:2:", 2),
            (0, "2000000000000:0:0:", 0),
        ] {
            assert_eq!(after_cut(log, 0..end), Some(format!("{spans}|1/1/{late}/0:1:0:3;100:1:3:")));
        }
        assert_eq!(after_cut(log, 0..7), None);
    }

    #[test]
    fn a_long_log_that_is_lost_whole_stays_on_its_standby() {
        let log = "0:0:0:20000;20000:0:20000:|1/1//0:1:0:";
        assert_eq!(after_cut(log, 0..0).as_deref(), Some("2000000000000:0:0:|1/0//"));
    }
}
