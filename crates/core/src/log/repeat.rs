//! Records that a standby gets a second time, behind a hidden record that compaction would otherwise prefer.
//!
//! Their former place is hidden from then on, but it still has them. So a failover completes the new place from the former one.

use super::{ClusterId, Log, Places, Span, Stage};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The former place of such records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeat {
    standby: ClusterId,
    partition: i32,
    /// The first number and the first offset of the new place. Any other open place ends the repeat.
    place: (i64, i64),
    /// The offsets that have had the numbers from there on, without a gap in those numbers.
    former: Vec<Range<i64>>,
}

impl Repeat {
    /// `former`: the right copies before the standby got these `places`. `None`: the open one repeats none of them.
    pub fn new(partition: i32, places: &Places, former: &[Span]) -> Option<Self> {
        let open = places.open()?;
        let (mut next, mut offsets) = (open.first, Vec::new());
        for span in former.iter().filter(|span| span.number(span.end) > open.first) {
            if span.first > next {
                break;
            }
            offsets.push(span.offset(next)..span.end);
            next = span.number(span.end);
        }
        let place = (open.first, open.real);
        (!offsets.is_empty()).then_some(Self { standby: places.cluster, partition, place, former: offsets })
    }

    /// The index of its partition.
    pub fn partition(&self) -> i32 {
        self.partition
    }

    pub(super) fn concerns(&self, other: &Self) -> bool {
        (self.standby, self.partition) == (other.standby, other.partition)
    }

    /// Whether this standby still fills the new place.
    pub fn is_current(&self, log: &Log, standby: ClusterId) -> bool {
        let places = log.places(standby).filter(|of| of.stage() == Stage::Following);
        standby == self.standby
            && places.and_then(Places::open).map(|of| (of.first, of.real)) == Some(self.place)
    }

    /// The first offset of the new place.
    pub fn start(&self) -> i64 {
        self.place.1
    }

    /// That of the new place.
    pub fn shift(&self) -> i64 {
        self.place.0 - self.place.1
    }

    /// The former offsets of the next records that the new place lacks, if the standby's log ends at `end`.
    pub fn lacking(&self, end: i64) -> Option<Range<i64>> {
        let mut copied = Some(end - self.place.1).filter(|count| *count >= 0)?;
        self.former.iter().find_map(|offsets| {
            let start = offsets.start + copied;
            copied -= offsets.end - offsets.start;
            (start < offsets.end).then_some(start..offsets.end)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STANDBY: ClusterId = ClusterId(1);

    /// The numbers 10 to 13 at offset 0, 14 and 15 at offset 7, and 30 at offset 9.
    fn former() -> [Span; 3] {
        [(10, 0, 4), (14, 7, 9), (30, 9, 10)]
            .map(|(first, real, end)| Span { end, ..Span::open(first, STANDBY, real) })
    }

    fn from(number: i64) -> Option<Repeat> {
        Repeat::new(0, &Places::none(STANDBY).continued(0, number, &(0..20)), &former())
    }

    #[test]
    fn each_end_of_the_new_place_leads_to_the_former_offset_of_its_next_number() {
        let repeat = from(12).expect("four records are repeated");

        let lacking = [19, 20, 21, 22, 23, 24].map(|end| repeat.lacking(end));

        assert_eq!(lacking, [None, Some(2..4), Some(3..4), Some(7..9), Some(8..9), None]);
    }

    #[test]
    fn a_place_that_begins_outside_of_the_former_ones_repeats_nothing() {
        assert_eq!([9, 16, 31].map(from), [None, None, None]);
    }
}
