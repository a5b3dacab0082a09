//! Who has written the batches of a copy (`docs/decisions/0064-origins.md`). A copy has the copier's producer id, so this record goes with it.
//!
//! ```text
//!  record     format (u8), term (u32), partitions
//!  partition  length of the topic's name (u16), name, index (i32), count (u16), batches
//!  batch      producer id (i64), number (i64), producer epoch (i16), first sequence (i32), records (i32)
//! ```

use super::fetched::Fetched;
use crate::{
    TopicPartition,
    fleet::facts::CopiedBatch,
    limits::{COPY_WINDOW, ORIGINS_RECORD},
    log::Span,
};
use bytes::{Buf, BufMut};
use std::collections::BTreeMap;

const FORMAT: u8 = 1;
const HEAD: usize = 5;
const PARTITION: usize = 8;
const BATCH: usize = 26;

/// The record for one round of a lane.
#[derive(Debug)]
pub struct Origins(Vec<u8>);

/// One batch of such a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// Where it was written.
    pub partition: TopicPartition,
    /// Its producer id on the cluster of that term.
    pub producer: i64,
    /// Its number, and what tells it from the producer's other batches.
    pub batch: CopiedBatch,
}

impl Origins {
    /// None yet, of batches from this term.
    pub fn new(term: u32) -> Self {
        let mut bytes = vec![FORMAT];
        bytes.put_u32(term);
        Self(bytes)
    }

    /// Adds the batches of a fetch that their producers can still resend.
    pub fn add(&mut self, partition: &TopicPartition, span: &Span, fetched: &Fetched) {
        let (mut batches, mut counts) = (fetched.idempotent_batches(span), BTreeMap::new());
        batches.reverse();
        batches.retain(|(producer, _)| {
            let newer: &mut usize = counts.entry(*producer).or_default();
            *newer += 1;
            *newer <= COPY_WINDOW
        });
        self.push(partition, batches);
    }

    /// Adds batches, each with its producer id, if all of them fit.
    pub(crate) fn push(&mut self, (topic, index): &TopicPartition, batches: Vec<(i64, CopiedBatch)>) {
        let size = self.0.len() + PARTITION + topic.len() + batches.len() * BATCH;
        let (Ok(length), Ok(count)) = (u16::try_from(topic.len()), u16::try_from(batches.len())) else {
            return;
        };
        if count == 0 || size > ORIGINS_RECORD {
            return;
        }
        self.0.put_u16(length);
        self.0.put_slice(topic.as_bytes());
        self.0.put_i32(*index);
        self.0.put_u16(count);
        for (producer, (number, (epoch, sequence, records))) in batches {
            self.0.put_i64(producer);
            self.0.put_i64(number);
            self.0.put_i16(epoch);
            self.0.put_i32(sequence);
            self.0.put_i32(records);
        }
    }

    /// The value of the record; `None`: it has no batch.
    pub fn finish(self) -> Option<Vec<u8>> {
        Some(self.0).filter(|bytes| bytes.len() > HEAD)
    }

    /// The batches of a record; `None`: it is damaged, or of another term or format.
    pub fn read(mut value: &[u8], term: u32) -> Option<Vec<Origin>> {
        if (value.try_get_u8().ok()?, value.try_get_u32().ok()?) != (FORMAT, term) {
            return None;
        }
        let mut origins = Vec::new();
        while !value.is_empty() {
            let length = value.try_get_u16().ok()?;
            let name = str::from_utf8(value.split_off(..usize::from(length))?).ok()?;
            let partition: TopicPartition = (name.into(), value.try_get_i32().ok()?);
            for _ in 0..value.try_get_u16().ok()? {
                let mut entry = value.split_off(..BATCH)?;
                let (producer, number) = (entry.get_i64(), entry.get_i64());
                let batch = (number, (entry.get_i16(), entry.get_i32(), entry.get_i32()));
                origins.push(Origin { partition: partition.clone(), producer, batch });
            }
        }
        Some(origins)
    }
}
