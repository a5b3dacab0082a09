//! A failover and a failback of the whole estate, under one producer. Afterwards every record and every commit has to be there.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::clusters::Clusters;
use super::options::Options;
use super::replicator::Replicator;
use super::requests::{Requests, Topic};
use crate::process::wait_for;

const WRITE_PAUSE: Duration = Duration::from_millis(20);
/// A line for each topic or group would be thousands.
const MOST_LOG_LINES: usize = 300;

/// The longest times without an acknowledgement.
pub(super) struct Pauses {
    pub(super) failover: Duration,
    pub(super) failback: Duration,
    /// Of the instance with the most.
    pub(super) log_lines: usize,
}

pub(super) struct Outage<'a> {
    pub(super) options: &'a Options,
    pub(super) clusters: &'a Clusters,
    pub(super) subject: &'a Replicator,
    /// It has one partition, and no record yet.
    pub(super) topic: &'a Topic,
}

/// Writes numbers, each until it is acknowledged.
struct Writer {
    entrance: SocketAddr,
    patience: Duration,
    client: Option<Requests>,
    acknowledged: u32,
}

impl Outage<'_> {
    /// `ends`: for each quiet topic, the sum of its end offsets.
    pub(super) fn play(&self, ends: &[i64]) -> Result<Pauses, String> {
        let (entrance, patience) = (self.subject.entrances[0], self.options.patience);
        let mut writer = Writer { entrance, patience, client: None, acknowledged: 0 };
        let failover = writer.pause_during(self.topic, || {
            self.clusters.kill_primary();
            self.subject.wait_active(1, patience)
        })?;
        self.check_quiet(ends).map_err(|why| format!("after the failover: {why}"))?;

        self.clusters.restart_primary()?;
        self.subject.wait_ready(patience)?;
        let failback = writer.pause_during(self.topic, || self.subject.switch(0, patience))?;
        self.check_quiet(ends).map_err(|why| format!("after the failback: {why}"))?;
        wait_for(patience, || self.check_written(writer.acknowledged))?;

        match self.subject.most_log_lines() {
            log_lines if log_lines <= MOST_LOG_LINES => Ok(Pauses { failover, failback, log_lines }),
            lines => Err(format!("an instance has logged {lines} lines, expected at most {MOST_LOG_LINES}")),
        }
    }

    /// Each record is at its offset, and each group has its commit.
    fn check_quiet(&self, ends: &[i64]) -> Result<(), String> {
        let mut client = Requests::connect(self.subject.entrances[0], self.options.patience)?;
        let mut read_to_end = BTreeSet::new();
        for (topic, expected) in self.clusters.topics.iter().zip(ends) {
            let partitions = client.read(topic)?;
            let single = (0_u32..).zip(&partitions).filter(|(_, records)| records.len() == 1);
            read_to_end.extend(single.map(|(index, _)| (&*topic.name, index)));
            let in_place = partitions.iter().flat_map(|records| (0..).zip(records));
            let count = in_place.filter(|(offset, record)| record.offset == *offset).count();
            if i64::try_from(count) != Ok(*expected)
                || partitions.iter().map(Vec::len).sum::<usize>() != count
            {
                return Err(format!(
                    "{} has {count} records at their offsets, expected {expected}",
                    topic.name
                ));
            }
        }
        for (group, topic, index) in self.clusters.groups(self.options) {
            match client.committed(&group, topic, index)? {
                1 => {}
                // A group that has read everything stands at the end, also behind a gap.
                offset
                    if read_to_end.contains(&(topic, index))
                        && offset == client.end_of(topic, index..index + 1)? => {}
                offset => return Err(format!("group {group} has the commit {offset}, expected 1")),
            }
        }
        Ok(())
    }

    /// The writer is not idempotent, so a number may be there twice.
    fn check_written(&self, acknowledged: u32) -> Result<(), String> {
        let records =
            Requests::connect(self.subject.entrances[0], self.options.patience)?.read(self.topic)?;
        let found = BTreeSet::from_iter(records.into_iter().flatten().filter_map(|of| of.record.value));
        let missing = (0..acknowledged).find(|number| !found.contains(number.to_string().as_bytes()));
        missing.map_or(Ok(()), |number| Err(format!("the acknowledged record {number} is missing")))
    }
}

impl Writer {
    /// The longest time for one write, from the start of the event to a write that begins after its end.
    fn pause_during(
        &mut self,
        topic: &Topic,
        event: impl FnOnce() -> Result<(), String>,
    ) -> Result<Duration, String> {
        self.write(topic)?;
        let has_ended = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let writing = scope.spawn(|| {
                let mut longest = Duration::ZERO;
                loop {
                    let is_last = has_ended.load(Relaxed);
                    longest = longest.max(self.write(topic)?);
                    if is_last {
                        return Ok(longest);
                    }
                    std::thread::sleep(WRITE_PAUSE);
                }
            });
            let outcome = event();
            has_ended.store(true, Relaxed);
            outcome.and(writing.join().map_err(|_| "the writer has panicked".to_owned())?)
        })
    }

    fn write(&mut self, topic: &Topic) -> Result<Duration, String> {
        let (start, value) = (Instant::now(), self.acknowledged.to_string());
        wait_for(self.patience, || {
            let mut client =
                self.client.take().map_or_else(|| Requests::connect(self.entrance, self.patience), Ok)?;
            client.write_value(&topic.name, &value)?;
            self.client = Some(client);
            Ok(())
        })?;
        self.acknowledged += 1;
        Ok(start.elapsed())
    }
}
