//! Late batches whose acknowledgement may be lost. Their idempotent producer resends them, before or after their delivery.

use super::fetched::FetchedBatch;
use crate::{fleet::facts::CopiedBatch, limits::COPY_WINDOW, log::Rule, support::sequence::precedes};
use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    ops::Range,
};

/// The first timestamp in a header. A broker leaves it as it is, and so does a producer that resends.
const BASE_TIMESTAMP: Range<usize> = 27..35;

type Producers = Box<dyn Fn(i64) -> i64 + Send + Sync>;
/// Producer, epoch, first sequence number and first timestamp.
type Key = (i64, i16, i32, [u8; 8]);

/// The late batches of idempotent producers, each with its number.
#[derive(Default)]
pub(super) struct ResentBatches {
    producers: Option<Producers>,
    late: BTreeMap<Key, i64>,
    /// The last ones of each producer that the log does not show it to have left behind, each with the id that it has there.
    pending: BTreeMap<i64, VecDeque<(i64, CopiedBatch)>>,
}

impl ResentBatches {
    pub(super) fn new(producers: Producers) -> Self {
        Self { producers: Some(producers), ..Self::default() }
    }

    pub(super) fn note(&mut self, late: &FetchedBatch<'_>, number: i64) {
        let Some(key) = self.key(late) else { return };
        self.late.insert(key, number);
        let last = self.pending.entry(key.0).or_default();
        last.push_back((late.header.producer_id, (number, late.identity())));
        last.drain(..last.len().saturating_sub(COPY_WINDOW));
    }

    /// The number of the late batch that a batch of the log repeats.
    pub(super) fn take(&mut self, batch: &FetchedBatch<'_>) -> Option<i64> {
        let key @ (producer, epoch, sequence, _) = self.key(batch)?;
        // A producer that the active cluster has given its id can have the same number, and is another one.
        if let Some(last) = self.pending.get_mut(&producer).filter(|_| producer != batch.header.producer_id) {
            last.retain(|(_, (_, (own, first, _)))| {
                *own > epoch || (*own == epoch && precedes(sequence, *first))
            });
        }
        self.late.remove(&key)
    }

    /// For each producer, in order: the batches that it can still resend, each with its producer id.
    pub(super) fn pending(&self) -> impl Iterator<Item = &VecDeque<(i64, CopiedBatch)>> {
        self.pending.values()
    }

    fn key(&self, batch @ FetchedBatch { header, bytes, .. }: &FetchedBatch<'_>) -> Option<Key> {
        let producers = self.producers.as_ref().filter(|_| batch.is_idempotent() && Rule::Resend.holds());
        let producer = producers?(header.producer_id);
        Some((
            producer,
            header.producer_epoch,
            header.base_sequence,
            bytes.get(BASE_TIMESTAMP)?.try_into().ok()?,
        ))
    }
}

impl fmt::Debug for ResentBatches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.late.fmt(f)
    }
}
