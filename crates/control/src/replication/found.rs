//! Notes what the copy finds on a returning cluster, for the report of its failover.

use super::{link::Link, partition::Order};
use crate::state::reports::facts::{Found, Records, Remains};
use pointsman_core::{
    TopicPartition,
    limits::REPORT_BACKLOG,
    log::{
        Span, Stage,
        copy::{FetchedBatch, Owed, Run, is_filler},
        standby::Facts,
    },
};
use std::ops::Range;

/// The committed records of one pass.
#[derive(Default)]
pub(super) struct Read(Vec<Entry>);

struct Entry {
    offset: i64,
    timestamp: i64,
    producer_id: i64,
}

impl Read {
    pub(super) fn add(&mut self, batch: &FetchedBatch<'_>) {
        let id = batch.header.producer_id;
        let producer_id = if Run::is_of_copier(id) { -1 } else { id };
        if batch.is_committed {
            // The delivery reports a batch that cannot be read.
            let _ = batch.each(|record| {
                let entry = Entry { offset: record.offset, timestamp: record.timestamp, producer_id };
                self.0.extend((!is_filler(record)).then_some(entry));
                Ok(())
            });
        }
    }

    /// After a pass has written the records that were due, at the numbers `delivered`.
    pub(super) fn report(
        &self,
        link: &Link,
        (partition, order): (&TopicPartition, &Order),
        owed: &dyn Owed,
        delivered: &[Range<i64>],
    ) {
        let (place, discarded) = (&order.place, owed.discarded());
        let records = match discarded.first().zip(discarded.last()) {
            Some((first, last)) => {
                self.records(place, *first..last + 1, |offset| discarded.binary_search(&offset).is_ok())
            }
            // Clients were never given the offsets of a foreign tail.
            None if order.tail.is_some() || place.cluster != link.target.id => return,
            None => Records {
                delivered_at: delivered.first().map(|numbers| numbers.start),
                ..self.records(place, place.real..place.offset(owed.end()), |_| true)
            },
        };
        let remains = if discarded.is_empty() { Remains::Late(records) } else { Remains::Discarded(records) };
        note(link, partition, remains, REPORT_BACKLOG);
    }

    fn records(&self, place: &Span, offsets: Range<i64>, counts: impl Fn(i64) -> bool) -> Records {
        let (first, end) = (place.number(offsets.start), place.number(offsets.end));
        let mut records = Records { first, cluster_first: offsets.start, end, ..Records::default() };
        for entry in self.0.iter().filter(|entry| offsets.contains(&entry.offset) && counts(entry.offset)) {
            records.add(entry.timestamp, entry.producer_id);
        }
        records
    }
}

/// Notes a standby that has come back without its records. Once the copy has filled it again, nothing shows that.
pub(super) fn note_short_log(link: &Link, partition: &TopicPartition, facts: &Facts) {
    let Some(places) = facts.log.places(facts.standby) else { return };
    if let Stage::Late(from) | Stage::Void(from) = places.stage()
        && (facts.target.end == 0 || facts.target.end < places.offset(from))
    {
        // Partitions that were always empty must leave room for deliveries.
        note(link, partition, Remains::Short(facts.target.end), REPORT_BACKLOG / 2);
    }
}

/// It is dropped if `most` notes are waiting.
fn note(link: &Link, partition: &TopicPartition, remains: Remains, most: usize) {
    let left_ms = link.view().left_ms.iter().find(|(id, _)| *id == link.target.id).map(|(_, ms)| *ms);
    let found = Found { partition: partition.clone(), left_ms, remains };
    link.around.found.send_modify(|all| all.extend((all.len() < most).then_some(found)));
}
