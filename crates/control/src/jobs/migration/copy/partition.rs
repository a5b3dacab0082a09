//! The copy of one partition: where it continues, and which batches come next.

use super::{checkpoint::Checkpoint, source::Original};
use crate::{
    jobs::migration::job::{Stop, refuse},
    kafka::admin::groups::Commit,
    replication::driver::{self, Unpacked, Window},
};
use pointsman_core::{
    TopicPartition,
    log::{
        OPEN, Span,
        copy::{BadBatch, Cursor, Fetched, Packed, Packing, Run},
    },
};
use std::{ops::Range, sync::Arc};

/// What the partitions of a topic share.
#[derive(Debug, Default)]
pub(super) struct Topic {
    /// `max.message.bytes` on the target.
    pub(super) batch_bytes: usize,
    /// How long a copy may take without missing a tombstone.
    pub(super) allowed_ms: u64,
    /// How to begin again if the copy cannot continue.
    pub(super) restart: String,
}

#[derive(Debug)]
pub(super) struct Partition {
    pub(super) log: TopicPartition,
    pub(super) topic: Arc<Topic>,
    pub(super) original: Original,
    /// Ahead of the committed one during a round.
    pub(super) at: Checkpoint,
    /// The offsets from the checkpoint on that the target had when this attempt began, as far as they are not checked yet.
    pub(super) unchecked: Range<i64>,
    /// The first number that has to be copied again, because a batch has got a wrong offset.
    misplaced: i64,
    /// The number of the source's last stable offset, as last seen.
    stable: i64,
    committed: Option<Checkpoint>,
    run: Option<Run>,
    /// Fetched, and not written yet. Its jump is a number.
    pending: Packed,
}

impl Partition {
    /// The next attempt after a checkpoint. `target`: the offsets that the target has.
    pub(super) fn after(
        log: TopicPartition,
        topic: Arc<Topic>,
        mut at: Checkpoint,
        original: Original,
        target: &Range<i64>,
    ) -> Result<Self, Stop> {
        let stable = original.end();
        if target.end < at.end || stable < at.places.end(at.end) {
            return refuse(format!("partition {}: a cluster has lost records: {}", log.1, topic.restart));
        }
        // The last batch says which run continues. Its sequence makes the broker refuse late batches of an earlier attempt.
        let last = at.places.open().map_or(at.end, |open| open.real.max(at.end - 1));
        let (unchecked, pending) = (last.max(target.start)..target.end, Packed::default());
        at.end = target.end;
        Ok(Self {
            log,
            topic,
            original,
            at,
            unchecked,
            misplaced: OPEN,
            stable,
            committed: None,
            run: None,
            pending,
        })
    }

    /// Takes a fetch of the unchecked offsets. Only earlier attempts may have written them.
    pub(super) fn check(&mut self, fetched: &Fetched) -> Result<(), Stop> {
        let batches = fetched.batches().map_err(|why| self.refusal(&why.to_string()))?;
        for header in batches.iter().map(|batch| &batch.header) {
            let (run, meant) = Run::of(header).ok_or_else(|| self.foreign_records())?;
            self.run = Some(run);
            if meant != header.base_offset || !Run::has_shift(header, self.cursor().shift) {
                // Compaction may prefer that batch, so all records from its first one on are copied again.
                let number = self.at.places.end(meant.min(header.base_offset));
                self.misplaced = self.misplaced.min(number.max(self.at.start));
            }
        }
        let Some(last) = batches.last() else {
            return Err(Stop::Failed("the end of the copy cannot be read".into()).of(&self.log.0));
        };
        self.unchecked.start = last.end();
        Ok(())
    }

    /// Goes to the first record that the target lacks. All offsets must have been checked.
    pub(super) fn resume(&mut self, begins_run: bool) -> Result<(), Stop> {
        self.run = self.run.filter(|_| !begins_run);
        let valid = self.next().min(self.misplaced);
        // They may be tombstones of values that the target has.
        if self.at.end > 0
            && self.original.rest(valid).first > self.original.log.first_records(valid, |_| 0).first
        {
            let why = "the source has deleted records that were not copied yet";
            return Err(self.refusal(&format!("{why}: {}", self.topic.restart)));
        }
        self.continue_at(valid);
        Ok(())
    }

    /// The first number that is not copied.
    pub(super) fn next(&self) -> i64 {
        self.at.places.end(self.at.end)
    }

    /// What is left of the span that is being copied.
    pub(super) fn rest(&self) -> Span {
        self.original.rest(self.next())
    }

    /// The offsets by which it is behind.
    pub(super) fn left(&self) -> i64 {
        self.original.count(self.next().min(self.stable)..self.stable)
    }

    /// Takes a fetch of [`Partition::rest`], and says how to pack it.
    pub(super) fn take_fetch(&mut self, fetched: Fetched) -> Unpacked {
        let rest = self.rest();
        if rest.end == OPEN {
            self.stable = rest.number(fetched.stable);
        }
        let packing =
            Packing { batch_bytes: self.topic.batch_bytes, longest_gap: self.at.places.longest_gap() };
        Unpacked { log: self.log.clone(), fetched, rest, packing, keeps_batches: false }
    }

    /// Takes the batches of that fetch.
    pub(super) fn take_packed(&mut self, packed: Result<Packed, BadBatch>) -> Result<(), Stop> {
        self.pending = packed.map_err(|why| self.refusal(&why.to_string()))?;
        self.pending.jump = self.pending.jump.map(|offset| self.rest().number(offset));
        Ok(())
    }

    /// The next batches to write together.
    pub(super) fn window(&mut self) -> Window {
        let window = driver::window(&self.log, self.cursor(), &mut self.pending.batches);
        if let Some(last) = window.last() {
            (self.run, self.at.end) = (last.after.run, last.after.offset);
        }
        window
    }

    /// Passes the gap behind the written batches, if there is one.
    pub(super) fn pass_gap(&mut self) {
        let next = self.pending.jump.take().unwrap_or_else(|| self.next());
        self.continue_at(next);
    }

    /// The checkpoint, if it has changed since the last call.
    pub(super) fn commit(&mut self) -> Option<(TopicPartition, Commit)> {
        let before = self.committed.replace(self.at.clone());
        (before != self.committed).then(|| (self.log.clone(), self.at.commit()))
    }

    fn foreign_records(&self) -> Stop {
        self.refusal(&format!("the target has other records: {}", self.topic.restart))
    }

    /// Begins a place, unless the record with this number comes next anyway.
    fn continue_at(&mut self, number: i64) {
        let first = self.original.rest(number).first;
        if [number, first] != [self.next(); 2] {
            (self.at.places, self.run) = (self.at.places.continued(number, first, &(0..self.at.end)), None);
        }
    }

    fn cursor(&self) -> Cursor {
        Cursor { offset: self.at.end, run: self.run, shift: self.next() - self.at.end }
    }

    fn refusal(&self, why: &str) -> Stop {
        Stop::Refused(format!("partition {}: {why}", self.log.1)).of(&self.log.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::log::{self, ClusterId, Places};
    use pointsman_wire::{batch::patch_base_offset, builder::Builder, codec::Codec, record::Record};

    /// The checkpoint has numbers 6 to 9 at offsets 0 to 3. `meant`: for each later offset, the one to which its batch was addressed.
    fn resumed(source: Range<i64>, target_end: i64, meant: &[Option<i64>]) -> Result<String, Stop> {
        let (ids, places) = (Default::default(), Places::parse("6:0:0:").unwrap());
        let at = Checkpoint { moves: 0, ids, until_ms: 0, start: 6, places, end: 4 };
        let original =
            Original { log: log::Log::new(ClusterId(0)), offsets: [(ClusterId(0), source)].into() };
        let mut partition =
            Partition::after(("table".into(), 0), Arc::default(), at, original, &(0..target_end))?;
        for (offset, meant) in (4..).zip(meant) {
            let mut builder = Builder::default();
            builder.push(&Record { offset, timestamp: 0, content: b"\x01\x01\0" });
            let mut batch = builder.finish(Codec::None).unwrap();
            if let Some(offset) = *meant {
                batch = Cursor { offset, run: None, shift: 6 }.append(batch, 1, false).to_vec();
            }
            assert!(patch_base_offset(&mut batch, offset));
            partition.check(&Fetched { records: batch.into(), ..Fetched::default() })?;
        }
        partition.resume(false).map(|()| partition.at.places.text())
    }

    #[test]
    fn batches_behind_the_checkpoint_count_unless_one_is_misplaced() {
        assert_eq!(resumed(0..20, 6, &[Some(4), Some(5)]).unwrap(), "6:0:0:");
        assert_eq!(resumed(0..20, 7, &[Some(4), Some(2), Some(5)]).unwrap(), "6:0:0:2;8:0:7:");
    }

    #[test]
    fn a_copy_does_not_continue_over_records_that_are_lost_or_not_its_own() {
        for (found, expected) in [
            (resumed(0..9, 4, &[]), "has lost records"),
            (resumed(0..20, 3, &[]), "has lost records"),
            (resumed(11..20, 4, &[]), "were not copied yet"),
            (resumed(0..20, 5, &[None]), "has other records"),
        ] {
            assert!(matches!(&found, Err(Stop::Refused(why)) if why.contains(expected)), "{found:?}");
        }
    }
}
