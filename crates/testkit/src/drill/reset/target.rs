//! The topic of the drill, and the target of each reset. All offsets come from the broker, not from Pointsman.

use std::time::Duration;

use super::judge::Expected;
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, Program, install};
use crate::kafka::{Admin, Cluster};
use crate::rng::Rng;

pub(super) const TOPIC: &str = "reset";
const PARTITIONS: u32 = 6;
/// Records of each partition before the first reset.
const FIRST_RECORDS: u64 = 100;
/// Records that are added behind the end of the longest partition for a reset forwards.
const FURTHER_RECORDS: u64 = 10;
const LIMIT: Duration = Duration::from_secs(90);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Forwards,
    Backwards,
    ByTime,
}

/// One reset of all groups.
pub(super) struct Reset {
    pub(super) id: String,
    pub(super) direction: Direction,
    /// The value of `--to`.
    pub(super) to: String,
    /// Whether Pointsman is killed meanwhile.
    pub(super) kills: bool,
    pub(super) partitions: Vec<Expected>,
}

pub(super) struct Topic<'a> {
    admin: &'a Admin,
    broker: String,
    producer: Program,
    /// The timestamps of the first half of the first records.
    times: Vec<i64>,
}

impl Direction {
    pub(super) const ALL: [Self; 3] = [Self::Forwards, Self::Backwards, Self::ByTime];
}

impl<'a> Topic<'a> {
    /// Creates the topic, and writes its first records.
    pub(super) fn create(admin: &'a Admin, cluster: &Cluster) -> Result<Self, String> {
        cluster.create_topic(TOPIC, PARTITIONS as usize, 1, &[])?;
        cluster.wait_in_sync(TOPIC, LIMIT)?;
        let producer = install(ClientKind::Librdkafka)?;
        let topic = Self { admin, broker: cluster.bootstrap(), producer, times: Vec::new() };
        topic.fill(FIRST_RECORDS)?;
        let records = admin.read_timed(&topic.broker, TOPIC)?;
        let early = records.iter().filter(|record| record.offset.unsigned_abs() < FIRST_RECORDS / 2);
        Ok(Self { times: early.map(|record| record.timestamp).collect(), ..topic })
    }

    pub(super) fn ends(&self) -> Result<Vec<u64>, String> {
        self.admin.end_offsets(&self.broker, TOPIC)
    }

    /// The committed offset of each partition, or 0.
    pub(super) fn committed(&self, group: &str) -> Result<Vec<u64>, String> {
        let offsets = self.admin.committed(&self.broker, TOPIC, group)?;
        Ok((0..PARTITIONS).map(|partition| offsets.get(&partition).copied().unwrap_or(0)).collect())
    }

    /// Chooses a target that has a record in every partition. For a reset forwards it writes these records.
    pub(super) fn prepare(&self, direction: Direction, run: usize, rng: &mut Rng) -> Result<Reset, String> {
        let before = self.ends()?;
        let (shortest, longest) =
            before.iter().min().zip(before.iter().max()).ok_or("the topic has no partitions")?;
        let at = |offset: u64| (format!("offset {offset}"), vec![offset; before.len()]);
        let (to, targets) = match direction {
            Direction::Forwards => {
                self.fill(longest + FURTHER_RECORDS)?;
                at(longest + 1 + rng.below(5) as u64)
            }
            Direction::Backwards if run.is_multiple_of(5) => ("earliest".to_owned(), vec![0; before.len()]),
            Direction::Backwards => at(shortest - 1 - rng.below(90) as u64),
            Direction::ByTime => {
                let time = *self.times.get(rng.below(self.times.len())).ok_or("the topic has no records")?;
                let offsets = self.admin.offsets_at(&self.broker, TOPIC, time)?;
                (format!("time {}", utc(time)), offsets.into_iter().map(i64::unsigned_abs).collect())
            }
        };
        let all = before.iter().zip(targets).zip(self.ends()?);
        let partitions =
            all.map(|((before, target), end)| Expected { before: *before, target, end }).collect();
        Ok(Reset { id: format!("{direction:?}-{run}"), direction, to, kills: run % 2 == 1, partitions })
    }

    /// Writes until no partition ends before this offset.
    fn fill(&self, end: u64) -> Result<(), String> {
        let spec =
            DriverSpec { rate: 500, ..DriverSpec::new(Mode::Produce, "producer", &self.broker, TOPIC) };
        let producer = Driver::start(&self.producer, &spec)?;
        let is_long = |events: &[Event], partition: u32| {
            events
                .iter()
                .any(|event| matches!(event, Event::Ack { p, o, .. } if *p == partition && *o >= end - 1))
        };
        producer.wait(LIMIT, |events| (0..PARTITIONS).all(|partition| is_long(events, partition)))?;
        producer.finish(LIMIT);
        Ok(())
    }
}

/// Milliseconds since 1970 as in RFC 3339, up to the year 2099.
fn utc(unix_ms: i64) -> String {
    let (mut day, ms) = (unix_ms / 86_400_000, unix_ms % 86_400_000);
    let (mut year, mut month) = (1970, 1);
    loop {
        let length = match month {
            2 => 28 + i64::from(year % 4 == 0),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
        if day < length {
            break;
        }
        day -= length;
        (year, month) = (year + month / 12, month % 12 + 1);
    }
    let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1_000 % 60);
    format!("{year}-{month:02}-{:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", day + 1, ms % 1_000)
}

#[cfg(test)]
mod tests {
    #[test]
    fn times_are_written_as_the_command_reads_them() {
        assert_eq!(super::utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(super::utc(1_709_210_096_007), "2024-02-29T12:34:56.007Z");
    }
}
