//! Late batches whose acknowledgement was lost. Their idempotent producer has written them to the active cluster itself.

use super::fetched::FetchedBatch;
use crate::log::Rule;
use std::{collections::BTreeMap, fmt, ops::Range};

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
}

impl ResentBatches {
    pub(super) fn new(producers: Producers) -> Self {
        Self { producers: Some(producers), late: BTreeMap::new() }
    }

    pub(super) fn note(&mut self, late: &FetchedBatch<'_>, number: i64) {
        self.late.extend(self.key(late).map(|key| (key, number)));
    }

    /// The number of the late batch that a batch of the log repeats.
    pub(super) fn take(&mut self, batch: &FetchedBatch<'_>) -> Option<i64> {
        self.late.remove(&self.key(batch)?)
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
