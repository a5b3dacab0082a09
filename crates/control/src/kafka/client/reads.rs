//! Reads of offsets and records from the leaders of partitions.

use super::{
    brokers::Brokers,
    fault::{Cause, Fault},
};
use crate::kafka::admin::offsets::{END, START};
use pointsman_core::{
    TopicPartition,
    limits::COPY_PARTITION_BYTES,
    log::copy::{BadBatch, Fetched, FetchedBatch},
};
use std::{collections::BTreeMap, ops::Range, slice::from_ref};

const THROTTLED_ATTEMPTS: usize = 20;

impl Brokers {
    /// The leader epoch of a partition, as its leader says now. Fails if that has another topic than the topology.
    pub(crate) async fn present_epoch(
        &mut self,
        log @ (topic, index): &TopicPartition,
    ) -> Result<i32, Fault> {
        let (side, mut admin) = self.leader(log).await?;
        let found = side.ask(admin.metadata(4, Some(from_ref(topic)))).await?.observation(false).topics;
        let same = found.first().filter(|found| Some(found.id) == side.topic_id(topic));
        let partition = same.and_then(|topic| topic.partitions.get(usize::try_from(*index).ok()?));
        partition
            .map(|partition| partition.epoch)
            .ok_or_else(|| side.transient("the topic was created again").at(log))
    }

    /// The offsets of these logs. Those with an error are left out.
    pub(crate) async fn offsets(&mut self, logs: &[TopicPartition]) -> BTreeMap<TopicPartition, Range<i64>> {
        let (mut led, mut found) = (BTreeMap::<i32, Vec<TopicPartition>>::new(), BTreeMap::new());
        for log in logs {
            if let Ok(leader) = self.side.leader(log) {
                led.entry(leader).or_default().push(log.clone());
            }
        }
        for (node, logs) in led {
            let Ok((side, mut admin)) = self.admin(node).await else { continue };
            let both =
                side.ask(async { Ok((admin.poll(&logs, START).await?, admin.poll(&logs, END).await?)) });
            let Ok((starts, ends)) = both.await else { continue };
            let starts = BTreeMap::from_iter(starts.found);
            found.extend(
                ends.found
                    .into_iter()
                    .filter_map(|(at, end)| Some((logs[at].clone(), *starts.get(&at)?..end))),
            );
        }
        found
    }

    /// The batches with these offsets, with one request for each leader. Large batches and errors are left out.
    pub(crate) async fn batches_at(
        &mut self,
        wanted: &[(TopicPartition, i64)],
        only_committed: bool,
    ) -> BTreeMap<TopicPartition, Fetched> {
        const BYTES: [i32; 2] = [32 << 10, 8 << 20];
        let mut found = BTreeMap::new();
        for node in self.side.nodes() {
            let led: Vec<_> =
                wanted.iter().filter(|(log, _)| self.side.leader(log) == Ok(node)).cloned().collect();
            if led.is_empty() {
                continue;
            }
            let Ok((side, mut admin)) = self.admin(node).await else { continue };
            let answers = side.ask(admin.fetch(&led, BYTES, only_committed)).await.unwrap_or_default();
            found.extend(answers.into_iter().filter_map(|(log, of)| Some((log, Fetched::from(of.ok()?)))));
        }
        found.retain(|_, fetched| fetched.batches().is_ok_and(|batches| !batches.is_empty()));
        found
    }

    /// For a long read, which a used-up quota must only delay.
    pub(crate) async fn read_on(
        &mut self,
        log: &TopicPartition,
        offset: i64,
        only_committed: bool,
    ) -> Result<Fetched, Fault> {
        for _ in 0..THROTTLED_ATTEMPTS {
            match self.read(log, offset, usize::MAX, only_committed).await {
                Err(fault) if *fault.cause() == Cause::Throttled => {}
                outcome => return outcome,
            }
        }
        Err(self.side.fault(Cause::Throttled).at(log))
    }

    /// Visits the batches with these offsets.
    pub(crate) async fn scan(
        &mut self,
        log: &TopicPartition,
        mut offsets: Range<i64>,
        only_committed: bool,
        mut visit: impl FnMut(&FetchedBatch<'_>) -> Result<(), BadBatch>,
    ) -> Result<(), Fault> {
        while !offsets.is_empty() {
            let fetched = self.read_on(log, offsets.start, only_committed).await?;
            let batches = fetched.batches()?;
            let next = batches.last().map(FetchedBatch::end).filter(|next| *next > offsets.start);
            offsets.start = next.ok_or_else(|| self.side.transient("its records cannot be read").at(log))?;
            batches.iter().filter(|batch| batch.header.base_offset < offsets.end).try_for_each(&mut visit)?;
        }
        Ok(())
    }

    /// Reads one partition without waiting. It returns at least one batch, if there is any, or else a stand-in for hidden offsets.
    pub(crate) async fn read(
        &mut self,
        log: &TopicPartition,
        offset: i64,
        bytes: usize,
        only_committed: bool,
    ) -> Result<Fetched, Fault> {
        let (side, mut admin) = self.leader(log).await?;
        let (wanted, bytes) =
            ([(log.clone(), offset)], i32::try_from(bytes.min(COPY_PARTITION_BYTES)).unwrap_or(0));
        let answer = side.ask(admin.fetch(&wanted, [bytes; 2], only_committed)).await?.remove(log);
        let answer = answer.ok_or_else(|| side.fault(Cause::Throttled).at(log))?;
        let mut fetched = Fetched::from(answer.map_err(|error| side.fault(&error).at(log))?);
        let readable = offset..if only_committed { fetched.stable } else { fetched.end };
        if fetched.records.is_empty() && !readable.is_empty() {
            fetched.records = Box::pin(self.pass_hidden(log, readable)).await?;
        }
        Ok(fetched)
    }
}
