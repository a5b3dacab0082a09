//! The copy of one partition: where it begins, and whether it can continue.

use super::{
    batches::{self, Aborted, Batch, Format},
    checkpoint::Checkpoint,
};
use crate::{
    jobs::migration::job::{Stop, refuse},
    kafka::Log,
};
use bytes::Bytes;
use pointsman_wire::{Struct, batch::patch_producer};
use std::{collections::VecDeque, ops::Range, sync::Arc};

/// What the partitions of a topic share.
#[derive(Debug)]
pub(super) struct Topic {
    pub(super) format: Format,
    /// How to begin again if the copy cannot continue.
    pub(super) restart: String,
}

#[derive(Debug)]
pub(super) struct Partition {
    pub(super) log: Log,
    pub(super) topic: Arc<Topic>,
    /// Ahead of the committed one during a round.
    pub(super) at: Checkpoint,
    /// The offsets behind the checkpoint that the target had when this attempt began, as far as they are not checked yet.
    pub(super) unchecked: Range<i64>,
    /// The last stable offset of the source, as last seen.
    pub(super) stable: i64,
    /// Whether `at` has to be committed.
    pub(super) has_changed: bool,
    /// Fetched, and not written yet.
    pending: VecDeque<Batch>,
    sequence: i32,
}

impl Partition {
    /// The next attempt after a checkpoint. `source` and `target` are the offsets that the clusters have.
    pub(super) fn after(
        log: Log,
        topic: Arc<Topic>,
        mut at: Checkpoint,
        source: &Range<i64>,
        target: &Range<i64>,
    ) -> Result<Self, Stop> {
        if target.end == 0 {
            at.next = at.next.max(source.start);
        }
        let faults = [
            (target.end < at.end || source.end < at.next, "a cluster has lost records"),
            // They may be tombstones of values that the target has.
            (source.start > at.next, "the source has deleted records that were not copied yet"),
            (at.producer < 0 && target.end > at.end, "the target has other records"),
            (at.epoch == i16::MAX, "the copy was resumed too often"),
        ];
        if let Some((_, why)) = faults.into_iter().find(|(is_fault, _)| *is_fault) {
            return refuse(format!("partition {}: {why}: {}", log.1, topic.restart));
        }
        let unchecked = at.end.max(target.start)..target.end;
        at.repeated += target.end - at.end;
        (at.end, at.epoch) = (target.end, at.epoch + 1);
        let pending = VecDeque::new();
        Ok(Self { log, topic, at, unchecked, stable: source.end, has_changed: true, pending, sequence: 0 })
    }

    /// Takes a fetch of the unchecked offsets. Only earlier attempts may have written them.
    pub(super) fn check(&mut self, fetched: &Struct) -> Result<(), Stop> {
        let found = batches::complete(records(fetched)).map_err(|why| self.refusal(&why))?;
        if found.iter().any(|(header, _)| header.producer_id != self.at.producer) {
            return Err(self.refusal(&format!("the target has other records: {}", self.topic.restart)));
        }
        let Some((last, _)) = found.last() else {
            return Err(Stop::Failed("the end of the copy cannot be read".into()).of(&self.log.0));
        };
        self.unchecked.start = last.last_offset().saturating_add(1);
        Ok(())
    }

    /// Takes a fetch of the source. Returns whether it has got further.
    pub(super) fn take(&mut self, fetched: &Struct) -> Result<bool, Stop> {
        let aborted = |of: &Struct| Aborted { producer: of.int("ProducerId"), first: of.int("FirstOffset") };
        let aborted = fetched.structs("AbortedTransactions").map(aborted).collect();
        let repacked = batches::repack(records(fetched), self.at.next, aborted, &self.topic.format);
        let repacked = repacked.map_err(|why| self.refusal(&why))?;
        let is_further = repacked.next > self.at.next;
        self.has_changed |= is_further;
        (self.at.next, self.pending) = (repacked.next, repacked.batches);
        self.stable = fetched.int("LastStableOffset");
        Ok(is_further)
    }

    /// The next batch to write, and the offset that the target has to give it.
    pub(super) fn next_batch(&mut self) -> Option<(Bytes, i64)> {
        let (Batch { mut bytes, count }, offset) = (self.pending.pop_front()?, self.at.end);
        let patched = patch_producer(&mut bytes, self.at.producer, self.at.epoch, self.sequence);
        debug_assert!(patched, "a batch has a header");
        self.sequence = self.sequence.wrapping_add(count) & i32::MAX;
        self.at.end += i64::from(count);
        Some((bytes.into(), offset))
    }

    pub(super) fn refusal(&self, why: &str) -> Stop {
        Stop::Refused(format!("partition {}: {why}", self.log.1)).of(&self.log.0)
    }
}

fn records(fetched: &Struct) -> &[u8] {
    fetched.bytes("Records").map(|records| &records[..]).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first 10 offsets of the source are the first 4 of the target.
    fn resumed(producer: i64, source: &Range<i64>, target: &Range<i64>) -> Result<Partition, Stop> {
        let format = Format { batch_bytes: 1, compression: String::new() };
        let topic = Arc::new(Topic { format, restart: String::new() });
        let ids = Default::default();
        let at = Checkpoint { moves: 0, ids, until_ms: 0, producer, epoch: 2, next: 10, end: 4, repeated: 1 };
        Partition::after(("table".into(), 0), topic, at, source, target)
    }

    #[test]
    fn an_attempt_has_a_new_epoch_and_counts_what_lies_behind_the_checkpoint() {
        let Partition { at, unchecked, .. } = resumed(7, &(0..20), &(0..7)).unwrap();
        assert_eq!((at.epoch, at.next, at.end, at.repeated, unchecked), (3, 10, 7, 4, 4..7));
    }

    #[test]
    fn a_copy_does_not_continue_over_records_that_are_lost_or_not_its_own() {
        for (producer, source, target, expected) in [
            (7, 0..9, 0..4, "has lost records"),
            (7, 0..20, 0..3, "has lost records"),
            (7, 11..20, 0..4, "were not copied yet"),
            (-1, 0..20, 0..5, "has other records"),
        ] {
            let found = resumed(producer, &source, &target);
            assert!(matches!(&found, Err(Stop::Refused(why)) if why.contains(expected)), "{found:?}");
        }
    }
}
