//! Offsets that a broker takes for itself, and for which no Fetch returns a batch (`docs/decisions/0070-hidden-offsets.md`).
//!
//! A *stand-in* is an empty batch with such offsets, as compaction leaves one. It takes Pointsman's own readers past the end of a log.
//! No client and no topic gets it.

use super::fetched::FetchedBatch;
use bytes::Bytes;
use pointsman_wire::{
    batch::{BASE_TIMESTAMP_AT, LAST_OFFSET_DELTA_AT, MAX_TIMESTAMP_AT},
    builder::{Builder, restamp},
    codec::Codec,
};
use std::ops::Range;

/// No broker's batch has this leader epoch.
pub const STAND_IN_EPOCH: i32 = -1;

/// `None`: there are no such offsets, or too many for one batch.
pub fn stand_in(offsets: &Range<i64>, timestamp: i64) -> Option<Bytes> {
    let last = i32::try_from(offsets.end.checked_sub(offsets.start)? - 1).ok().filter(|last| *last >= 0)?;
    let mut batch = Builder::default().finish(Codec::None).ok()?;
    batch[LAST_OFFSET_DELTA_AT..][..4].copy_from_slice(&last.to_be_bytes());
    for at in [BASE_TIMESTAMP_AT, MAX_TIMESTAMP_AT] {
        batch[at..][..8].copy_from_slice(&timestamp.to_be_bytes());
    }
    restamp(&mut batch, offsets.start, 0);
    Some(batch.into())
}

impl FetchedBatch<'_> {
    /// Whether it was made by [`stand_in`].
    pub fn is_stand_in(&self) -> bool {
        self.header.records_count == 0 && self.header.partition_leader_epoch == STAND_IN_EPOCH
    }
}
