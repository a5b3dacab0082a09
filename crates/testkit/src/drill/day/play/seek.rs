//! The event `seek`: running consumers of each library are reset backwards, by time and forwards.
//!
//! They skip and repeat records on purpose, so the event checks them itself. The judge excuses nothing for the other clients.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use super::{ClientKind, DriverSpec, Java, Librdkafka, Mode, ORDERS, PARTITIONS, Play, Process, Reset, poll};
use crate::clients::{Driver, Event, install};
use crate::log::TimedRecord;

/// How many records each partition gets before a reset.
const GROWTH: usize = 5;

/// The records of each partition.
type Log = Vec<Vec<TimedRecord>>;

struct Consumer {
    driver: Driver,
    has_group: bool,
    /// The number of its events that have been checked.
    checked: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Offset,
    Time,
    /// Consumers are frozen while the topic grows. They continue after the reset, with their old positions.
    Forwards,
}

impl Play<'_> {
    pub(super) fn seek(&self) -> Result<(), String> {
        let mut consumers = self.start_consumers()?;
        self.follow(&mut consumers, None)?;
        for target in [Target::Offset, Target::Time, Target::Forwards] {
            if target == Target::Forwards {
                consumers.iter_mut().for_each(|consumer| consumer.driver.pause());
            }
            let (to, places) =
                target.choose(&self.grown_log()?).ok_or("a partition has no record at the target")?;
            self.journal.note(&format!("{} consumers go to {to}", consumers.len()));
            consumers.iter_mut().try_for_each(|consumer| self.reset(consumer, &to))?;
            self.follow(&mut consumers, Some((target, &places))).map_err(|why| format!("to {to}: {why}"))?;
        }
        consumers.iter_mut().for_each(|consumer| consumer.driver.stop());
        for consumer in consumers {
            consumer.driver.finish(self.options.patience);
        }
        Ok(())
    }

    fn start_consumers(&self) -> Result<Vec<Consumer>, String> {
        let mut consumers = Vec::new();
        for &library in &self.options.libraries {
            let (has_variants, assigns) =
                (matches!(library, Java | Librdkafka), ClientKind::GROUPLESS.contains(&library));
            let setting = |key: &str, value: &str| [(key.to_owned(), value.to_owned())].into();
            let roles = [
                (true, "group", Reset::Earliest.settings(library)),
                (has_variants && !self.setup.is_old, "kip-848", setting("group.protocol", "consumer")),
                (has_variants, "static", setting("group.instance.id", "one")),
                // Libraries take different paths for these policies.
                (assigns, "assign", Reset::Earliest.settings(library)),
                (assigns, "assign-latest", Reset::Latest.settings(library)),
            ];
            for (_, role, settings) in roles.into_iter().filter(|(applies, ..)| *applies) {
                let client = format!("seek-{}.{role}.{}_{}", library.name(), self.step, self.round);
                let has_group = !role.starts_with("assign");
                let group = if has_group { client.clone() } else { String::new() };
                let spec =
                    DriverSpec { client, group, settings, ..self.spec(library, Mode::Consume, ORDERS) };
                consumers.push(Consumer {
                    driver: Driver::start(&install(library)?, &spec)?,
                    has_group,
                    checked: 0,
                });
            }
        }
        Ok(consumers)
    }

    /// Also lets a frozen consumer continue. The command for a client id ends only when it has seen the consumer at its targets.
    fn reset(&self, consumer: &mut Consumer, to: &str) -> Result<(), String> {
        let flag = if consumer.has_group { "--json" } else { "--client-id" };
        let line = format!("reset-offsets {flag} {} --topic {ORDERS} --to {to}", consumer.driver.client());
        let mut command = self.stage.command_at(self.stage.chosen, &line);
        let mut process = Process::spawn(&line, command.stdout(Stdio::piped()))?;
        let output = BufReader::new(process.take_stdout().ok_or("reset-offsets has no output")?);
        for printed in output.lines().map_while(Result::ok) {
            if printed.starts_with("waiting for the consumer") {
                consumer.driver.resume();
            }
        }
        consumer.driver.resume();
        let exit = process.wait_exit(self.options.patience)?;
        if exit.success() { Ok(()) } else { Err(format!("{line}: {exit}")) }
    }

    /// Waits until each consumer has followed a reset, and has read on to the present end.
    fn follow(&self, consumers: &mut [Consumer], reset: Option<(Target, &[usize])>) -> Result<(), String> {
        let ends = Vec::from_iter(self.log()?.iter().map(Vec::len));
        let seen = poll(self.options.patience, || {
            let seen =
                Vec::from_iter(consumers.iter().map(|consumer| consumer.driver.look(<[Event]>::to_vec)));
            // It is read afterwards, so it has all their records.
            let log = self.log()?;
            for (consumer, events) in consumers.iter().zip(&seen) {
                let checked = consumer.unchecked(events, &log).and_then(|read| check(&read, &ends, reset));
                checked.map_err(|why| format!("{}: {why}", consumer.driver.client()))?;
            }
            Ok(seen)
        })?;
        consumers.iter_mut().zip(seen).for_each(|(consumer, events)| consumer.checked = events.len());
        Ok(())
    }

    fn grown_log(&self) -> Result<Log, String> {
        let before = self.log()?;
        poll(self.options.patience, || {
            let log = self.log()?;
            let has_grown = log.iter().zip(&before).all(|(now, then)| now.len() >= then.len() + GROWTH);
            has_grown.then_some(log).ok_or_else(|| format!("{ORDERS} does not grow"))
        })
    }

    fn log(&self) -> Result<Log, String> {
        let mut log: Log = (0..PARTITIONS).map(|_| Vec::new()).collect();
        for record in self.stage.kafka.admin()?.read_timed(&self.stage.bootstrap(), ORDERS)? {
            log[record.partition].push(record);
        }
        Ok(log)
    }
}

impl Consumer {
    /// The [`places`] in each partition, from the last one that has been checked.
    fn unchecked(&self, events: &[Event], log: &[Vec<TimedRecord>]) -> Result<Vec<Vec<usize>>, String> {
        if let Some(fatal) = events.iter().find(|event| matches!(event, Event::Err { fatal: true, .. })) {
            return Err(format!("{fatal:?}"));
        }
        let mut read = Vec::new();
        for (partition, records) in (0..).zip(log) {
            let before = places(&events[..self.checked], partition, records)?.len();
            read.push(places(events, partition, records)?.split_off(before.saturating_sub(1)));
        }
        Ok(read)
    }
}

impl Target {
    /// The value of `--to`, and the place of its record in each partition.
    fn choose(self, log: &[Vec<TimedRecord>]) -> Option<(String, Vec<usize>)> {
        let first = |is_at: &dyn Fn(&TimedRecord) -> bool| {
            log.iter().map(|records| records.iter().position(is_at)).collect::<Option<_>>()
        };
        let time = match self {
            Self::Offset => {
                let offset = log.iter().map(|records| records[1].offset).max()?;
                return Some((format!("offset {offset}"), first(&|record| record.offset >= offset)?));
            }
            Self::Time => log[0][log[0].len() / 2].timestamp,
            Self::Forwards => log.iter().map(|records| records[records.len() - 1].timestamp).min()?,
        };
        Some((format!("time {}", utc(time)), first(&|record| record.timestamp >= time)?))
    }
}

/// The index in `records` of each record that a consumer got from a partition. Unlike offsets, these have no gaps.
fn places(events: &[Event], partition: u32, records: &[TimedRecord]) -> Result<Vec<usize>, String> {
    let place = |event: &Event| match event {
        Event::Rec { p, o, .. } if *p == partition => {
            let found = records.binary_search_by_key(o, |record| record.offset.unsigned_abs());
            Some(found.map_err(|_| format!("partition {p} has no offset {o}")))
        }
        _ => None,
    };
    events.iter().filter_map(place).collect()
}

/// A consumer may read on until it notices a reset. It must then jump once, exactly to the target, and read to the end.
fn check(read: &[Vec<usize>], ends: &[usize], reset: Option<(Target, &[usize])>) -> Result<(), String> {
    let mut has_jumped = false;
    for (partition, (read, end)) in read.iter().zip(ends).enumerate() {
        let jumps = Vec::from_iter(read.windows(2).filter(|pair| pair[0] + 1 != pair[1]).map(|pair| pair[1]));
        let expected = Vec::from_iter(reset.map(|(_, places)| places[partition]));
        // It may notice a reset forwards exactly at the target. Another partition then shows that it has moved.
        let is_seamless = jumps.is_empty() && matches!(reset, Some((Target::Forwards, _)));
        if jumps != expected && !is_seamless {
            return Err(format!(
                "partition {partition}: jumps to the records {jumps:?}, expected {expected:?}"
            ));
        }
        if read.last().is_none_or(|last| last + 1 < *end) {
            return Err(format!("partition {partition}: stands at record {:?} of {end}", read.last()));
        }
        has_jumped |= !jumps.is_empty();
    }
    if has_jumped || reset.is_none() { Ok(()) } else { Err("it has kept its positions".to_owned()) }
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
    use super::*;

    #[test]
    fn a_consumer_jumps_once_to_the_target_and_reads_to_the_end() {
        let is_exact = |read: &[usize]| check(&[read.to_vec()], &[6], Some((Target::Forwards, &[3]))).is_ok();
        assert!(is_exact(&[0, 3, 4, 5]) && is_exact(&[1, 2, 3, 4, 3, 4, 5]));
        for wrong in
            [vec![], vec![0, 4, 5], vec![0, 3, 5], vec![0, 3, 4], vec![2, 3, 4, 5], vec![0, 3, 3, 4, 5]]
        {
            assert!(!is_exact(&wrong), "{wrong:?}");
        }
    }

    #[test]
    fn times_are_written_as_the_command_reads_them() {
        assert_eq!(utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(utc(1_709_210_096_007), "2024-02-29T12:34:56.007Z");
    }
}
