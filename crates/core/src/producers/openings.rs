//! Opening batches: the first batch of a producer in a log that never held a record (docs/decisions/0006-producer-ids.md).
//!
//! From Kafka 4.5 on, such a log accepts only sequence 0. So this one batch is written with sequence 0, under a producer id of its own. The
//! id follows from the batch alone: every instance and every release must compute the same one, or a resent batch is written twice.

use super::order_guard::Producer;
use crate::{
    Now,
    support::table::{Kind, Table, Usage},
};
use pointsman_wire::batch::{BatchHeader, patch_producer};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use uuid::Uuid;

/// The highest bit of an opening id. Real ids are lower; virtual and upstream ids are higher.
const OPENING: i64 = 1 << 60;

/// The opening ids that this instance has used on a chain. Leaders know them too, but tell only users who may read the topic.
#[derive(Debug)]
pub struct Openings(Mutex<Table<i64, ()>>);

impl Default for Openings {
    fn default() -> Self {
        Self(Mutex::new(Table::new(Usage::of(Kind::OpeningBatches))))
    }
}

impl Openings {
    /// How full its table is.
    pub fn usage(&self) -> Arc<Usage> {
        self.table(Now::ZERO).usage().clone()
    }

    pub(crate) fn insert(&self, id: i64, now: Now) {
        self.table(now).insert(id, (), 0);
    }

    pub(crate) fn contains(&self, id: i64, now: Now) -> bool {
        self.table(now).peek(&id).is_some()
    }

    fn table(&self, now: Now) -> MutexGuard<'_, Table<i64, ()>> {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        table.at(now);
        table
    }
}

/// The id under which a batch opens a log. `upstream`: the id of its producer's other batches.
pub(crate) fn opening_id(upstream: i64, batch: Producer, topic: &str, partition: i32) -> i64 {
    let name = format!("pointsman:opening:{upstream}:{}:{}:{topic}:{partition}", batch.epoch, batch.sequence);
    let (_, hash) = Uuid::new_v5(&Uuid::NAMESPACE_URL, name.as_bytes()).as_u64_pair();
    OPENING | hash.cast_signed() & (OPENING - 1)
}

/// Makes an opening batch of the one whose header is at the start of `records`.
pub(crate) fn patch_batch(records: &mut [u8], id: i64) {
    if let Some(header) = BatchHeader::parse(records) {
        // A batch with an impossible length stays as it is: the broker will refuse it.
        let _ = patch_producer(records, id, header.producer_epoch, 0);
    }
}
