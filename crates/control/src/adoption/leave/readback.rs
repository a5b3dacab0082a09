//! The checks that a clean copy is whole. Retention, compaction or an unclean leader election can damage it, also between two attempts.

use super::site::Site;
use crate::{kafka::Log, replication::Fault};
use pointsman_core::log::copy::{BadBatch, Fetched, FetchedBatch};
use std::ops::Range;

/// Finds out whether compaction has reached an abandoned copy. Its records have then replaced their originals.
#[derive(Clone, Copy)]
pub(super) struct Abandoned {
    /// Copies that begin before this offset are finished, or checked.
    pub(super) unchecked: i64,
    pub(super) is_compacted: bool,
}

impl Abandoned {
    /// Takes the batches in order. Compaction always removes the doubled first record.
    pub(super) fn after(mut self, fetched: &Fetched) -> Result<Self, BadBatch> {
        for batch in fetched.batches()? {
            if let Some(base) = batch.clean_base().filter(|base| *base >= self.unchecked) {
                self.is_compacted |= batch.end() - i64::from(batch.header.records_count) != base;
                self.unchecked = base + 1;
            }
        }
        Ok(self)
    }
}

/// Behind the doubled record, if there is any.
pub(super) fn start_of(copy: &Range<i64>) -> i64 {
    (copy.start + 1).min(copy.end)
}

/// Whether the log spans the copy, and has each of its records from offset `first` on.
pub(super) async fn is_whole(
    site: &mut Site<'_>,
    (log, copy): (&Log, &Range<i64>),
    first: i64,
) -> Result<bool, Fault> {
    let present = site.offsets(log).await?;
    if present.start > start_of(copy) || present.end < copy.end {
        return Ok(copy.is_empty());
    }
    let (base, mut unread) = (copy.start, first.max(copy.start).max(present.start)..copy.end);
    let mut missing = unread.end - unread.start;
    while let Some(from) = unread.next() {
        let count = move |fetched: &Fetched| {
            let own = fetched.batches()?.into_iter().filter(|batch| batch.clean_base() == Some(base));
            Ok(own.map(|batch| records_from(&batch, from)).sum::<i64>())
        };
        let (found, next) = site.read((log, from), false, count).await?;
        (missing, unread.start) = (missing - found, next);
    }
    Ok(missing <= 0)
}

/// How many records it has at least from an offset on.
fn records_from(batch: &FetchedBatch<'_>, from: i64) -> i64 {
    (i64::from(batch.header.records_count) - (from - batch.header.base_offset).max(0)).max(0)
}

pub(super) fn loss((_, index): &Log) -> Fault {
    Fault::Lasting(format!(
        "partition {index} has lost records since its copy began, for example by retention or compaction: \
         save what it has, and add --accept-loss to go on without them"
    ))
}
