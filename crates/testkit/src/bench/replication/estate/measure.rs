//! The measurements of one subject, and the same ones without it.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::clusters::{Clusters, PREFIX};
use super::options::{Options, Subject};
use super::outage::{Outage, Pauses};
use super::replicator::Replicator;
use super::requests::{Requests, Topic, Transactor};
use super::sockets::Connections;
use crate::bench::proc::{self, Usage};
use crate::bench::stats::median;
use crate::process::wait_for;

const PRODUCERS: u32 = 8;
/// Quiet partitions that get a write through each instance. In a fleet, others copy about half of them or more.
const FIRST_WRITES: usize = 20;
/// Writes to such a partition with which its first one is compared.
const LATER_WRITES: usize = 3;

pub(super) struct Measured {
    /// From the start of the process until the standby has all records.
    pub(super) first_copy: Duration,
    /// For each entrance.
    pub(super) first_writes: Vec<FirstWrites>,
    pub(super) with: Costs,
    pub(super) without: Costs,
    /// With `--outage`.
    pub(super) pauses: Option<Pauses>,
}

pub(super) struct FirstWrites {
    pub(super) is_through_leader: bool,
    /// For each quiet partition: how many ms longer its first write took than the next ones. Sorted, and not empty.
    pub(super) extra_ms: Vec<f64>,
}

pub(super) struct Costs {
    pub(super) rest: Rest,
    pub(super) small_write_ms: f64,
    pub(super) transactions_per_second: f64,
}

pub(super) struct Rest {
    pub(super) own_cores: f64,
    pub(super) broker_cores: f64,
    /// On the loopback interface.
    pub(super) kilobytes_per_second: f64,
    /// On the brokers' connections that outlast the measurement; `None`: that cannot be read.
    pub(super) broker_kilobytes_per_second: Option<f64>,
    pub(super) own_mib: f64,
}

struct Run<'a> {
    options: &'a Options,
    clusters: &'a Clusters,
    /// The topics of the loads. They are deleted afterwards.
    small: &'a Topic,
    transactional: &'a Topic,
    numbers: &'a Topic,
}

/// `number` differs for all subjects on these clusters.
pub(super) fn run(
    options: &Options,
    clusters: &Clusters,
    subject: &Subject,
    number: usize,
) -> Result<Measured, String> {
    let topics = [("small", 1), ("transactions", PRODUCERS), ("numbers", 1)]
        .map(|(name, partitions)| Topic { name: format!("{PREFIX}{name}-{number}"), partitions });
    clusters.connect(0)?.create(&topics)?;
    let [small, transactional, numbers] = &topics;
    let measured = Run { options, clusters, small, transactional, numbers }.measure(subject);
    // The next Pointsman would restore this one's state from its copy on the primary.
    let deleted = clusters.connect(0).and_then(|mut primary| primary.delete_others(&clusters.topics));
    measured.and_then(|measured| deleted.map(|()| measured))
}

impl Run<'_> {
    fn measure(&self, subject: &Subject) -> Result<Measured, String> {
        let ends = self.ends(&self.clusters.topics)?;
        let replicator = Replicator::start(self.options, self.clusters, subject)?;
        let outcome = self.with(&replicator, &ends).and_then(|with| Ok((with, self.outage(&replicator)?)));
        let outcome = outcome.map_err(|why| replicator.explain(&why));
        let ((first_copy, first_writes, with), pauses) = replicator.stop().and(outcome)?;
        let without = self.loads(self.rest(&[])?, self.clusters.addresses()[0])?;
        Ok(Measured { first_copy, first_writes, with, without, pauses })
    }

    fn outage(&self, subject: &Replicator) -> Result<Option<Pauses>, String> {
        let Self { options, clusters, numbers: topic, .. } = *self;
        let play = || Outage { options, clusters, subject, topic }.play(&self.ends(&clusters.topics)?);
        options.has_outage.then(play).transpose()
    }

    fn with(
        &self,
        subject: &Replicator,
        ends: &[i64],
    ) -> Result<(Duration, Vec<FirstWrites>, Costs), String> {
        self.wait_copied(&self.clusters.topics, ends)?;
        let first_copy = subject.started.elapsed();
        subject.wait_ready(self.options.patience)?;
        std::thread::sleep(self.options.quiet);
        let rest = self.rest(&subject.pids())?;
        let first_writes = self.first_writes(subject)?;
        let costs = self.loads(rest, subject.entrances[0])?;
        // A subject that has stopped copying would have good figures. MirrorMaker copies no markers, so transactions have other ends.
        for topics in [std::slice::from_ref(self.small), &self.clusters.topics] {
            self.wait_copied(topics, &self.ends(topics)?)?;
        }
        Ok((first_copy, first_writes, costs))
    }

    fn loads(&self, rest: Rest, entrance: SocketAddr) -> Result<Costs, String> {
        let small_write_ms = self.small_write_ms(entrance)?;
        Ok(Costs { rest, small_write_ms, transactions_per_second: self.transactions_per_second(entrance)? })
    }

    /// Those on the primary.
    fn ends(&self, topics: &[Topic]) -> Result<Vec<i64>, String> {
        let mut primary = self.clusters.connect(0)?;
        topics.iter().map(|topic| primary.end(topic)).collect()
    }

    fn wait_copied(&self, topics: &[Topic], ends: &[i64]) -> Result<(), String> {
        let mut standby = self.clusters.connect(1)?;
        topics.iter().zip(ends).try_for_each(|(topic, expected)| {
            wait_for(self.options.patience, || match standby.end(topic) {
                Ok(end) if end < *expected => Err(format!("it has {end} records, expected {expected}")),
                outcome => Ok(outcome.map(drop)),
            })
            .and_then(|outcome| outcome)
            .map_err(|why| format!("{} on the standby: {why}", topic.name))
        })
    }

    fn rest(&self, own: &[u32]) -> Result<Rest, String> {
        let connections_before = Connections::read(&self.clusters.addresses());
        let (brokers, start) = (self.clusters.pids(), Instant::now());
        let (own_before, brokers_before, bytes_before) =
            (usage(own)?, usage(&brokers)?, proc::loopback_bytes()?);
        std::thread::sleep(self.options.rest);
        let (own, brokers, bytes) = (usage(own)?, usage(&brokers)?, proc::loopback_bytes()?);
        let seconds = start.elapsed().as_secs_f64();
        let connections = Connections::read(&self.clusters.addresses()).zip(connections_before);
        let per_second = |bytes: u64| bytes as f64 / 1e3 / seconds;
        let cores = |now: &[Usage], before: &[Usage]| {
            now.iter().zip(before).map(|(now, before)| now.since(before).cpu).sum::<f64>() / seconds
        };
        Ok(Rest {
            own_cores: cores(&own, &own_before),
            broker_cores: cores(&brokers, &brokers_before),
            kilobytes_per_second: per_second(bytes - bytes_before),
            broker_kilobytes_per_second: connections
                .map(|(now, before)| per_second(now.bytes_since(&before))),
            own_mib: own.iter().map(|used| used.rss_kib).sum::<u64>() as f64 / 1024.0,
        })
    }

    /// The partitions are spread evenly over the estate, and each gets its writes through one entrance.
    fn first_writes(&self, subject: &Replicator) -> Result<Vec<FirstWrites>, String> {
        let (total, entrances) = (self.clusters.partitions().count(), subject.entrances.len());
        let chosen = self.clusters.partitions().step_by((total / (entrances * FIRST_WRITES)).max(1));
        let mut all = Vec::new();
        for (number, is_through_leader) in subject.leaders().into_iter().enumerate() {
            let mut client = self.connect_warm(subject.entrances[number])?;
            let own = chosen.clone().skip(number).step_by(entrances).take(FIRST_WRITES);
            let extra_ms = own.map(|(topic, index)| first_write_extra_ms(&mut client, topic, index));
            let mut extra_ms = extra_ms.collect::<Result<Vec<_>, _>>()?;
            extra_ms.sort_by(f64::total_cmp);
            all.push(FirstWrites { is_through_leader, extra_ms });
        }
        Ok(all)
    }

    /// The median of writes that follow each other.
    fn small_write_ms(&self, entrance: SocketAddr) -> Result<f64, String> {
        let (mut client, mut times) = (self.connect_warm(entrance)?, Vec::new());
        let start = Instant::now();
        while times.is_empty() || start.elapsed() < self.options.load {
            times.push(write_ms(&mut client, &self.small.name, 0)?);
        }
        Ok(median(&times).unwrap_or(f64::NAN))
    }

    /// The load runs twice, and the second time counts: the first one lets the brokers compile their code.
    fn transactions_per_second(&self, entrance: SocketAddr) -> Result<f64, String> {
        let begin = |index| {
            let requests = Requests::connect(entrance, self.options.patience)?;
            let mut producer = Transactor::new(requests, &self.transactional.name, index)?;
            // That creates logs and connections.
            producer.transact().map(|()| producer)
        };
        let producers = (0..PRODUCERS).map(begin).collect::<Result<Vec<_>, String>>()?;
        let length = self.options.load;
        std::thread::scope(|scope| {
            let spawn = |mut producer| {
                scope.spawn(move || {
                    transaction_rate(&mut producer, length)?;
                    transaction_rate(&mut producer, length)
                })
            };
            let threads = Vec::from_iter(producers.into_iter().map(spawn));
            let rates =
                threads.into_iter().map(|thread| thread.join().map_err(|_| "a producer has panicked")?);
            rates.sum()
        })
    }

    /// A proxy connects to the broker at the first write.
    fn connect_warm(&self, entrance: SocketAddr) -> Result<Requests, String> {
        let mut client = Requests::connect(entrance, self.options.patience)?;
        client.write(&self.small.name, 0..1).map(|()| client)
    }
}

fn usage(pids: &[u32]) -> Result<Vec<Usage>, String> {
    pids.iter().map(|pid| proc::of_one(*pid)).collect()
}

fn write_ms(client: &mut Requests, topic: &str, index: u32) -> Result<f64, String> {
    let start = Instant::now();
    client.write(topic, index..index + 1).map(|()| start.elapsed().as_secs_f64() * 1e3)
}

fn first_write_extra_ms(client: &mut Requests, topic: &str, index: u32) -> Result<f64, String> {
    let first = write_ms(client, topic, index)?;
    let later = (0..LATER_WRITES).map(|_| write_ms(client, topic, index)).collect::<Result<Vec<_>, _>>()?;
    Ok(first - median(&later).unwrap_or(f64::NAN))
}

fn transaction_rate(producer: &mut Transactor, length: Duration) -> Result<f64, String> {
    let (start, mut count) = (Instant::now(), 0_u32);
    while count == 0 || start.elapsed() < length {
        producer.transact()?;
        count += 1;
    }
    Ok(f64::from(count) / start.elapsed().as_secs_f64())
}
