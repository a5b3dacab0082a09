//! Completes the [repeats](pointsman_core::log::Repeat) on the target of a switch, from that cluster's own hidden records.

use super::{
    CopiedEnds, driver,
    link::{Fault, RETRY, Side},
};
use crate::{
    kafka::{ACKS_MS, Brokers},
    tasks::spawn_blocking,
};
use pointsman_core::{
    TopicPartition,
    limits::REPEAT_WAIT,
    log::{
        Repair, Repeat,
        copy::{Cursor, Packing},
    },
};
use std::slice::from_ref;
use tokio::time::{sleep, timeout};

/// The default `batch.size` of producers, which any topic takes. A copy has no holes but those of compaction, which may have
/// preferred the hidden record. A filler would hide that loss, so the repeat ends there.
const PACKING: Packing = Packing { batch_bytes: 16 << 10, longest_gap: 0 };

pub(crate) struct Repeats {
    pub(crate) target: Side,
    pub(crate) due: Vec<(TopicPartition, Repeat)>,
    /// The partitions with an intrusion. Their holes are known to be harmless, and get fillers.
    pub(crate) searched: Vec<TopicPartition>,
    pub(crate) has_permit: Box<dyn Fn() -> bool + Send + Sync>,
}

/// The repeat of one partition.
struct Completion<'a> {
    key: &'a TopicPartition,
    repeat: &'a Repeat,
    /// As last read or acknowledged.
    cursor: Option<Cursor>,
    /// How often the broker has refused the producer id.
    refusals: u32,
    is_in_flight: bool,
}

impl Repeats {
    /// The copy must have ended. Moves its `ends` behind what is written here, and adds the places that come of the `repairs`.
    pub(crate) async fn complete(mut self, repairs: Vec<(TopicPartition, Repair)>, ends: &mut CopiedEnds) {
        self.searched.extend(repairs.iter().map(|(key, _)| key.clone()));
        self.due.retain(|(key, _)| !self.searched.contains(key));
        self.due
            .extend(repairs.iter().filter_map(|(key, repair)| Some((key.clone(), repair.repeat.clone()?))));
        self.write_all(ends).await;
        for (key, repair) in repairs {
            let places = repair.places(ends.known.get(&key.0, key.1).unwrap_or(0));
            ends.places.push((key, places));
        }
    }

    async fn write_all(&self, ends: &mut CopiedEnds) {
        let is_due = |((topic, index), repeat): &&(TopicPartition, Repeat)| {
            ends.known.get(topic, *index).is_none_or(|end| repeat.lacking(end).is_some())
        };
        let mut all = Vec::from_iter(self.due.iter().filter(is_due).map(|(key, repeat)| Completion {
            key,
            repeat,
            cursor: None,
            refusals: 0,
            is_in_flight: false,
        }));
        let mut brokers = Brokers::new(&self.target);
        let work = async {
            for completion in &mut all {
                self.finish(&mut brokers, completion).await;
            }
        };
        if timeout(REPEAT_WAIT, work).await.is_err() {
            tracing::warn!(
                cluster = &*self.target.cluster.name,
                "the switch goes on without some records that were being copied a second time; they come late if the former cluster returns"
            );
        }
        for Completion { key: (topic, index), cursor, is_in_flight, .. } in all {
            let Some(Cursor { offset, .. }) = cursor else { continue };
            ends.known.set(topic, *index, offset);
            let settled = ends.settled.get_or_insert_with(|| ends.known.clone());
            if settled.get(topic, *index).is_some() {
                settled.set(topic, *index, if is_in_flight { -1 } else { offset });
            }
        }
    }

    async fn finish(&self, brokers: &mut Brokers, completion: &mut Completion<'_>) {
        let (cluster, (topic, partition)) = (&*self.target.cluster.name, completion.key);
        while let Err(why) = self.attempt(brokers, completion).await {
            if why.is_lasting() {
                return tracing::warn!(cluster, %topic, partition, "the last records of the copy stay hidden: {why}");
            }
            tracing::debug!(cluster, %topic, partition, "the copy is completed later: {why}");
            (self.target.look_up)(from_ref(topic));
            sleep(RETRY).await;
        }
    }

    async fn attempt(&self, brokers: &mut Brokers, completion: &mut Completion<'_>) -> Result<(), Fault> {
        let Completion { key, repeat, .. } = *completion;
        let offset = self.target.part(brokers.offsets(from_ref(key)).await.remove(key).map(Ok))?.end;
        if self.searched.contains(key) && offset != completion.cursor.map_or(repeat.start(), |own| own.offset)
        {
            return Err(Fault::lasting("somebody else is writing there"));
        }
        let mut cursor = Cursor { offset, run: None, shift: repeat.shift() };
        if completion.refusals > 0 {
            cursor = cursor.with_other_id(completion.refusals);
        }
        completion.cursor = Some(cursor);
        while let Some(offsets) = repeat.lacking(cursor.offset) {
            let fetched = brokers.read(key, offsets.start, usize::MAX, true).await?;
            let packing =
                Packing { longest_gap: if self.searched.contains(key) { i64::MAX } else { 0 }, ..PACKING };
            let packed = spawn_blocking(move || packing.pack(&fetched, offsets)).await;
            let packed = packed.map_err(|error| Fault::lasting(error.to_string()))??;
            if packed.batches.is_empty() && packed.jump.is_none() {
                return Err(self.target.transient("its records cannot be read"));
            }
            for batch in packed.batches {
                let offset = cursor.offset;
                let bytes = cursor.append(batch.bytes, batch.count, batch.has_fillers);
                if self.write(brokers, completion, bytes).await? != offset {
                    return Err(Fault::lasting("a batch has got another offset than expected"));
                }
                (completion.cursor, completion.is_in_flight) = (Some(cursor), false);
            }
            if packed.jump.is_some() {
                return Err(Fault::lasting("compaction has removed the next one"));
            }
        }
        Ok(())
    }

    /// Returns the offset that the batch has got.
    async fn write(
        &self,
        brokers: &mut Brokers,
        completion: &mut Completion<'_>,
        batch: bytes::Bytes,
    ) -> Result<i64, Fault> {
        let (side, mut admin) = brokers.leader(completion.key).await?;
        if !(self.has_permit)() {
            return Err(Fault::lasting("this instance has lost its permit"));
        }
        completion.is_in_flight = true;
        let answer = side.ask(admin.produce(&[(completion.key.clone(), batch)], ACKS_MS)).await?;
        match { answer }.remove(completion.key) {
            Some(Err(error)) if driver::ends_run(&error) => {
                completion.refusals += 1;
                Err(side.transient("the broker does not take this producer id"))
            }
            answer => side.part(answer),
        }
    }
}
