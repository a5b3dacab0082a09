//! Batches that somebody else has written among the last copies on the target of a switch (`docs/decisions/0048-the-copy-is-checked.md`).
//!
//! They have taken offsets that the places give to other records. Copies keep their numbers, what the log has already is hidden, and the
//! rest gets new numbers behind them.

use super::{
    OPEN, Places, Repeat, Span, Stage,
    copy::{BadBatch, FetchedBatch, RESENT_WITHIN, Run},
};
use crate::limits::COPY_SHORT_HISTORY;
use pointsman_wire::crc::crc32c;
use std::{collections::BTreeMap, ops::Range};

/// The tail of a standby, from the first batch on that is no copy in its place.
#[derive(Debug)]
pub struct Intrusion {
    places: Places,
    /// Its first offset.
    first: i64,
    batches: Vec<Intruder>,
    /// The batches with records that were not found in the copy yet, by timestamp and checksum.
    unseen: BTreeMap<(i64, u32), Vec<usize>>,
    /// The records of the tail, each with its number if it is a copy. A leader that has died amid a repair has written some a second time.
    added: BTreeMap<(i64, u32), Option<i64>>,
    /// The copies among them, each with its number and its batch.
    copies: Vec<((i64, u32), i64, usize)>,
}

#[derive(Debug)]
struct Intruder {
    offsets: Range<i64>,
    content: Content,
    is_transactional: bool,
}

/// What a switch does about an intrusion.
#[derive(Debug)]
pub struct Repair {
    /// What has to be written at the end of the standby first.
    pub repeat: Option<Repeat>,
    /// The places for the switch, each with the offset up to which the repeat has to be written for them. The first needs nothing.
    outcomes: Vec<(i64, Places)>,
}

impl Repair {
    /// The places for the switch, if the repeat is acknowledged up to this offset.
    pub fn places(mut self, written: i64) -> Places {
        let reached = self.outcomes.iter().rposition(|(offset, _)| *offset <= written);
        self.outcomes.swap_remove(reached.unwrap_or(0)).1
    }

    fn without_writes(places: Places) -> Self {
        Self { repeat: None, outcomes: vec![(0, places)] }
    }
}

#[derive(Debug, Clone, Copy)]
enum Content {
    /// A copy for this place, with its first number.
    Copy(i64),
    /// A copy in its place, of a record that the active cluster has lost since. Others have its numbers.
    Lost,
    /// How many of its records the copy is not known to have, and the number of the first that it has. A marker has none.
    Other { lacking: usize, original: Option<i64> },
}

impl Intruder {
    /// The copy has one more of its records. `earlier`: with this number, if it has it before this batch.
    fn note_copy(&mut self, earlier: Option<i64>) {
        if let Content::Other { lacking, original } = &mut self.content {
            *lacking -= 1;
            *original = original.iter().copied().chain(earlier).min();
        }
    }
}

/// The numbers that the retry of a delayed write can have. It was resent right after the switch that began the term.
fn resent(term_start: i64) -> Range<i64> {
    term_start..term_start.saturating_add_unsigned(RESENT_WITHIN as u64)
}

impl Intrusion {
    /// The copy in the open place ends at the offset `first`.
    pub fn new(places: &Places, first: i64) -> Self {
        let (batches, unseen, added, copies) = Default::default();
        Self { places: places.clone(), first, batches, unseen, added, copies }
    }

    /// One that the copier has found, and has not delivered yet.
    pub fn stored(places: &Places) -> Option<Self> {
        let open = places.open().filter(|open| places.stage() == Stage::Foreign(open.first))?;
        (!places.is_void()).then(|| Self::new(places, open.real))
    }

    /// The offsets to [add](Self::add) if the standby ends at `end`. Delayed writes are few.
    pub fn tail(&self, end: i64) -> Range<i64> {
        self.first..end.min(self.first + COPY_SHORT_HISTORY)
    }

    /// Takes the next batch of the tail.
    pub fn add(&mut self, batch: &FetchedBatch<'_>) -> Result<(), BadBatch> {
        let (header, at, mut lacking, mut original) = (&batch.header, self.batches.len(), 0, None);
        let shift = self.places.shift().filter(|shift| Run::has_shift(header, *shift));
        let number = Run::of(header).zip(shift).map(|((_, meant), shift)| meant + shift);
        if batch.is_committed {
            batch.each(|record| {
                let identity = (record.timestamp, crc32c(record.content));
                match (number, self.added.get(&identity).filter(|_| Run::of(header).is_some())) {
                    (Some(_), _) => {}
                    (None, Some(earlier)) => original = original.or(*earlier),
                    (None, None) => {
                        self.unseen.entry(identity).or_default().push(at);
                        lacking += 1;
                    }
                }
                let number = number.map(|first| first + record.offset - header.base_offset);
                self.added.entry(identity).or_insert(number);
                self.copies.extend(number.map(|number| (identity, number, at)));
                Ok(())
            })?;
        }
        let content = match number.zip(shift) {
            Some((number, shift)) if number - shift == header.base_offset => Content::Lost,
            Some((number, _)) => Content::Copy(number),
            None => Content::Other { lacking, original },
        };
        let (offsets, is_transactional) = (header.base_offset..batch.end(), header.is_transactional());
        self.batches.push(Intruder { offsets, content, is_transactional });
        Ok(())
    }

    /// Compares the tail with its own copies: a delayed write can arrive before the copy of its retry, and push that from its place.
    /// `term_start`: as for [`searched`](Self::searched).
    pub fn compare_tail(&mut self, term_start: i64) {
        let all = std::mem::take(&mut self.copies).into_iter();
        for (identity, number, batch) in all.filter(|(_, number, _)| resent(term_start).contains(number)) {
            let Some(at) = self.unseen.get_mut(&identity).and_then(Vec::pop) else { continue };
            // Compaction prefers a copy that follows the write, so that needs no repeat.
            self.batches[at].note_copy((batch < at).then_some(number));
        }
    }

    /// The copies to [compare](Self::compare), for the term that began at this number.
    pub fn searched(&self, term_start: i64) -> Vec<Span> {
        let end = self.places.end(self.first).min(resent(term_start).end);
        if self.unseen.is_empty() { Vec::new() } else { self.places.within(term_start..end) }
    }

    /// Takes a batch of such a span.
    pub fn compare(&mut self, batch: &FetchedBatch<'_>, span: &Span) -> Result<(), BadBatch> {
        batch.each(|record| {
            let equal = self.unseen.get_mut(&(record.timestamp, crc32c(record.content)));
            let at = equal.filter(|_| (span.real..span.end).contains(&record.offset)).and_then(Vec::pop);
            if let Some(at) = at {
                self.batches[at].note_copy(Some(span.number(record.offset)));
            }
            Ok(())
        })
    }

    /// For a standby that ends at `end`. Compaction prefers a hidden record to its original, so a table repeats its copy from there on.
    pub fn repair(self, (partition, is_table): (i32, bool), end: i64, now_ms: i64) -> Repair {
        let (mut places, mut next) = (self.places.clone().without_tail(), self.places.end(self.first));
        let unrepaired = self.places.with_foreign_tail(next, self.first, now_ms);
        let (mut repeated, mut lacking) = (OPEN, Vec::new());
        for batch @ Intruder { offsets, content, .. } in &self.batches {
            match *content {
                Content::Copy(number) if number <= next => {
                    let known = next - number;
                    repeated = if known > 0 { repeated.min(number) } else { repeated };
                    if offsets.start + known < offsets.end {
                        places = places.continued(next, next, &(0..offsets.start + known));
                        next = number + offsets.end - offsets.start;
                    }
                }
                Content::Other { lacking: 0, original } => repeated = repeated.min(original.unwrap_or(OPEN)),
                Content::Lost => return Repair::without_writes(unrepaired),
                _ => lacking.push(batch),
            }
        }
        let from = if is_table { repeated.min(next) } else { next };
        let last = &self.batches[self.batches.len() - lacking.len()..];
        let is_in_order =
            from == next && last.iter().zip(&lacking).all(|(one, other)| one.offsets == other.offsets);
        if let Some(first) = lacking.first().filter(|_| is_in_order) {
            return Repair::without_writes(places.with_foreign_tail(next, first.offsets.start, now_ms));
        }
        // Only its coordinator can decide a transaction, so that has to stay where it is.
        let is_movable = !lacking.iter().any(|batch| batch.is_transactional);
        if !is_movable || self.tail(end).end < end || next - from > COPY_SHORT_HISTORY {
            return Repair::without_writes(unrepaired);
        }
        let (after, mut former) = (places.continued(from, from, &(0..end)), places.within(from..next));
        for Intruder { offsets, .. } in &lacking {
            let first = former.last().map_or(from, |last| last.number(last.end));
            former.push(Span { end: offsets.end, ..Span::open(first, after.cluster, offsets.start) });
        }
        let Some(repeat) = Repeat::new(partition, &after, &former) else {
            return Repair::without_writes(after);
        };
        let (behind_copy, all) =
            (end + next - from, former.iter().map(|span| span.end - span.real).sum::<i64>());
        let mut outcomes = vec![(0, unrepaired)];
        // Old values must not get new numbers, so a table that has begun to repeat them cannot go back.
        outcomes.extend((from < next).then(|| (end + 1, after.clone())));
        if !lacking.is_empty() {
            let needed = if from < next { behind_copy + 1 } else { end + all };
            outcomes.push((needed, after.with_foreign_tail(next, behind_copy, now_ms)));
        }
        Repair { repeat: Some(repeat), outcomes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{
        ClusterId, Log,
        copy::{Cursor, Fetched},
    };
    use pointsman_wire::{batch::patch_base_offset, record::single};

    /// In a tail: a client's record with this value, the copy that was meant for this offset, or that copy for a place that was never stored.
    #[derive(Clone, Copy)]
    enum Written {
        Client(u8),
        Copy(u8),
        Repeated(u8),
    }

    type Outcome = (Stage, Vec<(i64, i64)>, Option<Range<i64>>);

    fn fetched(first: i64, written: &[Written]) -> Fetched {
        let batches = (first..).zip(written).flat_map(|(offset, written)| {
            let mut batch = match *written {
                Written::Client(value) => single(&[value], 1),
                Written::Copy(meant) => {
                    let mut cursor = Cursor { offset: meant.into(), run: None, shift: 0 };
                    cursor.append(single(&[meant], 1), 1, false).to_vec()
                }
                Written::Repeated(number) => {
                    let mut cursor = Cursor { offset, run: None, shift: i64::from(number) - offset };
                    cursor.append(single(&[number], 1), 1, false).to_vec()
                }
            };
            assert!(patch_base_offset(&mut batch, offset));
            batch
        });
        Fetched { records: Vec::from_iter(batches).into(), ..Fetched::default() }
    }

    /// The standby has the copies of the values 0 to 2, and then this tail. Returns its stage, where its places begin, and what it has to repeat.
    fn settled(tail: &[Written], is_table: bool) -> Outcome {
        settled_at(tail, is_table, 99)
    }

    fn settled_at(tail: &[Written], is_table: bool, written: i64) -> Outcome {
        let log: Log = "0:0:0:|1/1//0:1:0:".parse().unwrap();
        let mut intrusion = Intrusion::new(log.places(ClusterId(1)).unwrap(), 3);
        fetched(3, tail).batches().unwrap().iter().try_for_each(|batch| intrusion.add(batch)).unwrap();
        intrusion.compare_tail(0);
        let copy = fetched(0, &[0, 1, 2].map(Written::Copy));
        for span in intrusion.searched(0) {
            copy.batches().unwrap().iter().try_for_each(|batch| intrusion.compare(batch, &span)).unwrap();
        }
        let end = 3 + i64::try_from(tail.len()).unwrap();
        let repair = intrusion.repair((0, is_table), end, 0);
        let (repeat, places) = (repair.repeat.clone(), repair.places(written));
        let spans = places.spans().iter().map(|span| (span.first, span.real)).collect();
        (places.stage(), spans, repeat.and_then(|repeat| repeat.lacking(end)))
    }

    #[test]
    fn what_the_copy_has_already_is_hidden() {
        for tail in [Written::Client(1), Written::Copy(1)] {
            assert_eq!(settled(&[tail], false), (Stage::Following, vec![(0, 0), (3, 4)], None));
            assert_eq!(settled(&[tail], true), (Stage::Following, vec![(0, 0), (1, 4)], Some(1..3)));
        }
    }

    #[test]
    fn a_copy_that_was_pushed_from_its_place_keeps_its_number() {
        let tail = [Written::Client(1), Written::Copy(3)];
        assert_eq!(settled(&tail, false), (Stage::Following, vec![(0, 0), (3, 4), (4, 5)], None));
        assert_eq!(settled(&tail, true), (Stage::Following, vec![(0, 0), (1, 5)], Some(1..3)));
    }

    #[test]
    fn a_write_whose_retry_is_among_the_pushed_copies_is_hidden() {
        let before = [Written::Client(3), Written::Copy(3)];
        for is_table in [false, true] {
            assert_eq!(settled(&before, is_table), (Stage::Following, vec![(0, 0), (3, 4), (4, 5)], None));
        }

        let behind = [Written::Client(4), Written::Copy(3), Written::Copy(4), Written::Client(3)];
        assert_eq!(settled(&behind, false), (Stage::Following, vec![(0, 0), (3, 4), (5, 7)], None));
        assert_eq!(settled(&behind, true), (Stage::Following, vec![(0, 0), (3, 7)], Some(4..6)));
    }

    #[test]
    fn a_repair_that_was_never_stored_gives_no_old_value_a_new_number() {
        let tail = [Written::Client(2), Written::Copy(3), Written::Repeated(2), Written::Repeated(3)];
        assert_eq!(settled(&tail, true), (Stage::Following, vec![(0, 0), (2, 7)], Some(2..3)));
    }

    #[test]
    fn a_direct_write_gets_a_new_number_behind_all_copies() {
        let [direct, pushed] = [Written::Client(9), Written::Copy(3)];
        assert_eq!(settled(&[direct], false), (Stage::Foreign(3), vec![(0, 0), (3, 3)], None));
        assert_eq!(
            settled(&[direct, pushed], false),
            (Stage::Foreign(4), vec![(0, 0), (3, 4), (4, 5)], Some(3..4))
        );
    }

    #[test]
    fn copies_of_records_that_the_active_cluster_has_lost_get_new_numbers() {
        assert_eq!(settled(&[Written::Copy(3)], false), (Stage::Foreign(3), vec![(0, 0), (3, 3)], None));
    }

    #[test]
    fn an_unfinished_repeat_hides_no_direct_write_and_renumbers_no_old_value() {
        let places = |first, is_table, written| {
            let (stage, spans, _) =
                settled_at(&[Written::Client(first), Written::Copy(3)], is_table, written);
            (stage, spans)
        };
        let untouched = (Stage::Foreign(3), vec![(0, 0), (3, 3)]);
        assert_eq!([places(9, false, 5), places(1, true, 5)], [untouched.clone(), untouched]);
        assert_eq!(places(1, true, 6), (Stage::Following, vec![(0, 0), (1, 5)]));
    }
}
