//! The copy of compacted topics to the cluster that they move to. See `docs/decisions/0029-copied-topics.md`.
//!
//! ```text
//!  plan ─▶ resume ─▶ rounds, throttled, until little is left ─▶ (produces are held) ─▶ rounds to the end
//!
//!  a round:  fetch ─▶ repack ─▶ produce ─▶ commit checkpoints
//! ```
//!
//! A [`Copier`] serves one attempt, and may be dropped at any moment. The next one continues at the checkpoints.

mod batches;
pub(super) mod checkpoint;
mod leaders;
mod partition;

use super::{
    Run,
    job::{Stop, refuse},
    preflight::value,
    requests::{Requests, Settings},
};
use crate::{
    clock::Clock,
    kafka::{Log, admin::groups::Commits},
};
use batches::Format;
use checkpoint::{Checkpoint, GROUP};
use leaders::Leaders;
use partition::{Partition, Topic};
use pointsman_core::{
    limits,
    log::migration::{Extent, Placements},
};
use pointsman_socket::Dialer;
use std::{num::NonZeroU64, sync::Arc, time::Duration};
use tokio::time::Instant;

/// If a round has reached the ends in this time, what was produced meanwhile is copied while produces are held.
const SHORT_ROUND: Duration = Duration::from_millis(100);
/// Between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// A topic on the source or on the target.
pub(super) type Side<'a> = (&'a Extent, &'a Settings);

pub(super) struct Copier {
    source: Leaders,
    target: Leaders,
    /// In the order of their topics and indexes.
    partitions: Vec<Partition>,
    rounds: usize,
}

impl Copier {
    pub(super) fn new(source: &Requests, target: &Requests, dialer: &Dialer) -> Self {
        let [source, target] = [source, target].map(|requests| Leaders::new(&requests.cluster, dialer));
        Self { source, target, partitions: Vec::new(), rounds: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Adds a topic, unless its copy can neither begin nor continue. It changes nothing.
    pub(super) async fn plan(
        &mut self,
        target: &mut Requests,
        (name, placements): (&Arc<str>, &Placements),
        (from, ours): Side<'_>,
        (to, theirs): Side<'_>,
    ) -> Result<(), Stop> {
        let starts = placements.copy_starts(name, from, &to.cluster).map_err(Stop::Refused)?;
        let moves = placements.topics.get(name).map_or(0, |placement| placement.moves);
        let ids = [from, to].map(|extent| extent.id.simple().to_string());
        let mut found = checkpoint::load(target, name, moves).await?;
        found.retain(|_, checkpoint| checkpoint.ids == ids);
        let returns = placements.copied(name).map(|copied| copied.until_ms);
        let topic = Arc::new(topic(&to.cluster, theirs, returns.is_some()));
        let begun = found.values().map(|checkpoint| checkpoint.until_ms).min();
        let retention = value(ours, "delete.retention.ms").parse::<u64>().unwrap_or(0);
        let until_ms = returns.or(begun).unwrap_or_else(|| Clock::unix_ms().saturating_add(retention / 2));
        if Clock::unix_ms() >= until_ms {
            return refuse(too_slow(&topic));
        }
        if !target.ends_with(name, to).await? {
            return Err(Stop::Failed(format!("records on {} are not replicated yet", to.cluster)));
        }
        self.partitions.retain(|partition| partition.log.0 != *name);
        for (index, (start, (old, new))) in
            (0..).zip(starts.iter().zip(from.partitions.iter().zip(&to.partitions)))
        {
            let (ids, next, end) = (ids.clone(), start.source, start.target);
            let first = Checkpoint { moves, ids, until_ms, producer: -1, epoch: -1, next, end, repeated: 0 };
            let at = Checkpoint { until_ms, ..found.remove(&index).unwrap_or(first) };
            self.partitions.push(Partition::after((name.clone(), index), topic.clone(), at, old, new)?);
        }
        Ok(())
    }

    /// Copies at the rate of the order, until so little is left that produces can be held for it.
    pub(super) async fn catch_up(&mut self, run: &Run, target: &mut Requests) -> Result<(), Stop> {
        self.resume(target).await?;
        let rate = run.order.rate.map_or(limits::MIGRATION_RATE, NonZeroU64::get);
        let (mut report_at, mut previous) = (Instant::now(), Duration::MAX);
        loop {
            let begun = Instant::now();
            let written = self.round(run, target, rate).await?;
            let time = Duration::from_micros(written.saturating_mul(1_000_000) / rate).max(begun.elapsed());
            let left: i64 = self.partitions.iter().map(|of| (of.stable - of.at.next).max(0)).sum();
            run.edit(|job| job.offsets_left = left.unsigned_abs());
            // Once rounds do not get shorter, the rest does not get smaller.
            if left == 0 && (time < SHORT_ROUND || time >= previous) {
                return Ok(());
            }
            previous = if left == 0 { time } else { Duration::MAX };
            if begun >= report_at {
                run.edit(|job| job.reason = Some(format!("the copy is {left} offsets behind")));
                report_at = begun + REPORT_INTERVAL;
            }
            run.pause(time.saturating_sub(begun.elapsed())).await?;
        }
    }

    /// Copies the rest, without a throttle. `ends`: the topics on the source, to which nobody writes any more.
    pub(super) async fn finish(
        &mut self,
        run: &Run,
        target: &mut Requests,
        ends: &[(&Arc<str>, &Extent)],
    ) -> Result<(), Stop> {
        while ends.iter().any(|(topic, extent)| self.is_behind(topic, extent)) {
            let before: i64 = self.partitions.iter().map(|of| of.at.next).sum();
            self.round(run, target, u64::MAX).await?;
            if self.partitions.iter().map(|of| of.at.next).sum::<i64>() == before {
                return Err(Stop::Failed("the copy does not reach the end: a transaction is open".into()));
            }
        }
        Ok(())
    }

    /// Whether a topic is copied.
    pub(super) fn has(&self, topic: &str) -> bool {
        self.of(topic).next().is_some()
    }

    /// The end of the copy of a partition; 0 if there is none.
    pub(super) fn end(&self, topic: &str, index: i32) -> i64 {
        self.of(topic).find(|partition| partition.log.1 == index).map_or(0, |partition| partition.at.end)
    }

    /// Migrates a topic behind its finished copy, or without one. `to` has the ends of the copy.
    pub(super) fn migrate(
        &self,
        placements: &mut Placements,
        topic: &Arc<str>,
        from: &Extent,
        to: &Extent,
    ) -> Result<(), String> {
        let repeated: Vec<i64> = self.of(topic).map(|partition| partition.at.repeated).collect();
        match self.of(topic).next() {
            Some(first) => placements.migrate_copied(topic, from, to, &repeated, first.at.until_ms),
            None => placements.migrate(topic, from, to),
        }
    }

    /// Deletes the checkpoints after the migration. They count for nothing by then, but tools would show a growing lag.
    pub(super) async fn clean_up(&mut self, target: &mut Requests) {
        for same in self.partitions.chunk_by(is_same_topic) {
            let topic = &*same[0].log.0;
            if let Err(why) = target.delete_commits(GROUP, topic, same.len()).await {
                tracing::warn!(
                    topic,
                    ?why,
                    "the offsets of group {GROUP} were not deleted: you may delete the group"
                );
                return;
            }
        }
    }

    fn of(&self, topic: &str) -> impl Iterator<Item = &Partition> {
        self.partitions.iter().filter(move |partition| *partition.log.0 == *topic)
    }

    fn is_behind(&self, topic: &str, source: &Extent) -> bool {
        self.of(topic).zip(&source.partitions).any(|(partition, offsets)| partition.at.next < offsets.end)
    }

    /// Commits the producer and its new epoch before anything is written with them.
    async fn resume(&mut self, target: &mut Requests) -> Result<(), Stop> {
        let mut new = None;
        for partition in &mut self.partitions {
            while !partition.unchecked.is_empty() {
                let offsets = vec![(partition.log.clone(), partition.unchecked.start)];
                let answers = self.target.fetch(offsets, [limits::MIGRATION_FETCH; 2]).await?;
                partition.check(&answers[&partition.log])?;
            }
            if partition.at.producer < 0 {
                partition.at.producer = match new {
                    Some(producer) => producer,
                    None => *new.insert(self.target.new_producer(&partition.log).await?),
                };
            }
        }
        self.commit(target).await
    }

    /// Returns how many bytes it has written.
    async fn round(&mut self, run: &Run, target: &mut Requests, max_bytes: u64) -> Result<u64, Stop> {
        let mut offsets: Vec<(Log, i64)> =
            self.partitions.iter().map(|of| (of.log.clone(), of.at.next)).collect();
        // A broker exceeds the limits only for the first partition that has records.
        offsets.rotate_left(self.rounds % self.partitions.len().max(1));
        self.rounds += 1;
        let max_bytes =
            [limits::MIGRATION_PARTITION_FETCH, limits::MIGRATION_FETCH].map(|limit| limit.min(max_bytes));
        let answers = self.source.fetch(offsets, max_bytes).await?;
        let (now_ms, mut is_further) = (Clock::unix_ms(), false);
        for partition in &mut self.partitions {
            if now_ms >= partition.at.until_ms {
                return Err(Stop::Refused(too_slow(&partition.topic)).of(&partition.log.0));
            }
            is_further |= partition.take(&answers[&partition.log])?;
        }
        if !is_further && self.partitions.iter().any(|of| of.at.next < of.stable) {
            return Err(Stop::Failed(format!("cluster {} returns no records", self.source.cluster.name)));
        }
        let written = self.write().await?;
        self.commit(target).await?;
        run.edit(|job| job.copied_bytes += written);
        Ok(written)
    }

    /// Writes the fetched batches. A request takes one of each partition.
    async fn write(&mut self) -> Result<u64, Stop> {
        let mut written = 0;
        loop {
            let (mut batches, mut offsets) = (Vec::new(), Vec::new());
            for partition in &mut self.partitions {
                let Some((batch, offset)) = partition.next_batch() else { continue };
                written += u64::try_from(batch.len()).unwrap_or(0);
                batches.push((partition.log.clone(), batch));
                offsets.push((partition.log.clone(), offset));
            }
            if batches.is_empty() {
                return Ok(written);
            }
            let answers = self.target.produce(batches).await?;
            if let Some((log, _)) = offsets.iter().find(|(log, offset)| answers[log] != *offset) {
                return Err(Stop::Failed(format!("partition {} has got other records on the target", log.1))
                    .of(&log.0));
            }
        }
    }

    async fn commit(&mut self, target: &mut Requests) -> Result<(), Stop> {
        for same in self.partitions.chunk_by_mut(is_same_topic) {
            let commits: Commits =
                same.iter().filter(|of| of.has_changed).map(|of| (of.log.clone(), of.at.commit())).collect();
            if !commits.is_empty() {
                target.commit(GROUP, &commits).await?;
            }
            same.iter_mut().for_each(|partition| partition.has_changed = false);
        }
        Ok(())
    }
}

fn is_same_topic(one: &Partition, other: &Partition) -> bool {
    one.log.0 == other.log.0
}

/// `returns`: the target is the former cluster, which readers still need.
fn topic(target: &str, settings: &Settings, returns: bool) -> Topic {
    let retire = if returns { "run `pointsman migrate retire`, " } else { "" };
    let max_bytes = value(settings, "max.message.bytes").parse::<usize>().unwrap_or(0);
    Topic {
        // A batch can grow when the target compresses it.
        format: Format {
            batch_bytes: max_bytes / 2,
            compression: value(settings, "compression.type").into(),
        },
        restart: format!("{retire}delete the topic on {target}, and migrate it again"),
    }
}

fn too_slow(topic: &Topic) -> String {
    let why = "the copy is not complete after half of delete.retention.ms, so it could miss tombstones";
    format!("{why}: raise that setting or --rate, {}", topic.restart)
}
