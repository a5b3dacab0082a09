//! The producers and consumers of a day. They note what they write and read for the judge.

mod transactions;

use crate::{log, machine::Machine, setup::Setup, sys};
use bytes::Bytes;
use pointsman_sandbox::client::{
    ClientConfig, Consumer, ConsumerConfig, Delivery, Event, ProduceError, Producer, ProducerConfig,
    batch::Record,
};
use pointsman_testkit::{
    judge::{self, Day, Outcome, Read, Reader, Write, Writer},
    rng::Rng,
};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};
use tokio_util::task::TaskTracker;

/// The names of their processes.
pub(crate) const WRITERS: &str = "writers";
pub(crate) const READERS: &str = "readers";
const KEYS: usize = 6;
/// A key of the table is written three times, seconds apart, and then never again. So later updates hide no wrong value.
const KEY_LEADS: [usize; 3] = [0, 1, 5];
const LARGE_RECORD: usize = 300_000;
/// Longer than usual, because idle polls only cost CPU time.
const FETCH_WAIT: Duration = Duration::from_secs(2);
/// How many latencies a burst of records lasts.
const BURST: u32 = 60;

pub(crate) struct Applications {
    setup: Setup,
    day: SharedDay,
    pace: watch::Sender<Pace>,
    /// The records in flight.
    deliveries: TaskTracker,
}

/// How fast writers write. Most records are written around events, where they can show a race.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    Stopped,
    /// After this time they write about one record a second.
    BurstUntil(Duration),
}

/// A topic as applications know it.
#[derive(Clone)]
pub(crate) struct Topic {
    pub(crate) name: String,
    pub(crate) partitions: u16,
    pub(crate) is_table: bool,
    /// Its place in the day.
    index: usize,
}

#[derive(Clone)]
struct SharedDay(Arc<Mutex<Day>>);

/// The place of a writer or a reader in the day.
#[derive(Clone)]
struct Notes {
    day: SharedDay,
    topic: usize,
    client: usize,
}

impl Applications {
    pub(crate) fn new(setup: &Setup, delay: Duration) -> Self {
        let day = SharedDay(Arc::new(Mutex::new(Day { delay, ..Day::default() })));
        Self {
            setup: setup.clone(),
            day,
            pace: watch::Sender::new(Pace::BurstUntil(Duration::ZERO)),
            deliveries: TaskTracker::new(),
        }
    }

    pub(crate) fn day(&self) -> MutexGuard<'_, Day> {
        self.day.lock()
    }

    pub(crate) fn add_topic(&self, name: &str, partitions: u16, is_table: bool) -> Topic {
        let topics = &mut self.day().topics;
        topics.push(judge::Topic {
            is_table,
            strands_records: self.setup.strands_records(),
            is_replicated: self.setup.is_replicated || self.setup.turns_replication_on,
            ..judge::Topic::default()
        });
        Topic { name: name.to_owned(), partitions, is_table, index: topics.len() - 1 }
    }

    pub(crate) fn start_writer(&self, machine: &mut Machine, topic: &Topic, mut rng: Rng) {
        let writers = &mut self.day().topics[topic.index].writers;
        let notes = Notes { day: self.day.clone(), topic: topic.index, client: writers.len() };
        let name = format!("{}.writer-{}", topic.name, notes.client);
        let config = ProducerConfig::new(client(self.setup.bootstrap(), &name), &topic.name);
        writers.push(Writer { name: name.clone(), is_idempotent: true, ..Writer::default() });
        let (topic, mut pace, deliveries) = (topic.clone(), self.pace.subscribe(), self.deliveries.clone());
        let latency = self.setup.latency;
        let large_percent = if self.setup.has_large_records && !topic.is_table { 3 } else { 0 };
        machine.spawn(WRITERS, async move {
            let producer = Producer::start(config);
            for number in 0.. {
                let current = *pace.wait_for(|pace| *pace != Pace::Stopped).await.expect("the day goes on");
                let write = topic.write(&name, number);
                let record = record(&write, if rng.chance(large_percent) { LARGE_RECORD } else { 8 });
                let partition = write.partition.cast_signed();
                notes.writer(|writer| writer.writes.push(write));
                let delivery = producer.queue(partition, record).await.expect("the producer runs");
                deliveries.spawn(notes.clone().await_delivery(delivery, number));
                let is_burst = matches!(current, Pace::BurstUntil(end) if sys::now() < end);
                let gap = if is_burst {
                    latency * u32::try_from(rng.below(16)).unwrap_or(0)
                } else {
                    rng.ms(0, 2_000)
                };
                drop(timeout(gap, pace.changed()).await);
            }
        });
    }

    /// Starts a group, or without members a consumer with `assign`. It reads from the beginning.
    pub(crate) fn start_reader(&self, machine: &mut Machine, topic: &Topic, members: usize) {
        let readers = &mut self.day().topics[topic.index].readers;
        let notes = Notes { day: self.day.clone(), topic: topic.index, client: readers.len() };
        let name =
            format!("{}.{}-{}", topic.name, if members == 0 { "assign" } else { "group" }, notes.client);
        let (started, partitions, strands) =
            (sys::now(), topic.partitions.into(), self.setup.strands_records());
        let starts_at_end = strands && notes.client > 0;
        readers.push(Reader {
            name: name.clone(),
            started,
            starts_at_end,
            partitions,
            commits: (members > 0 && !strands).then(Vec::new),
            ..Reader::default()
        });
        let group = if members == 0 { "" } else { &name };
        let defaults = ConsumerConfig::new(client(self.setup.bootstrap(), &name), group, &topic.name);
        let (commits, committed) = mpsc::unbounded_channel();
        machine.spawn(READERS, notes.clone().note_commits(committed));
        let config = ConsumerConfig {
            commits: Some(commits),
            session_timeout: self.setup.scaled(defaults.session_timeout),
            rebalance_timeout: self.setup.scaled(defaults.rebalance_timeout),
            heartbeat_interval: self.setup.scaled(defaults.heartbeat_interval),
            commit_interval: self.setup.scaled(defaults.commit_interval),
            max_wait: if self.setup.is_long { FETCH_WAIT } else { FETCH_WAIT / 2 },
            // Without one log, any other client reads at the offsets of the former cluster until it rejoins.
            validates: strands || (notes.topic + notes.client).is_multiple_of(2),
            ..defaults
        };
        let all = Vec::from_iter(0..i32::from(topic.partitions));
        for _ in 0..members.max(1) {
            let (config, all, notes) = (config.clone(), all.clone(), notes.clone());
            machine.spawn(READERS, async move {
                let consumer =
                    if members == 0 { Consumer::assign(config, &all) } else { Consumer::start(config) };
                notes.consume(consumer, strands).await;
            });
        }
    }

    /// From now on each writer needs another acknowledgement.
    pub(crate) fn expect_progress(&self) {
        let mut day = self.day();
        day.topics
            .iter_mut()
            .flat_map(|topic| &mut topic.writers)
            .for_each(|writer| writer.alive_at = sys::now());
        // This ends their pauses.
        self.pace.send_modify(|_| ());
    }

    /// Lets the writers write, at first fast.
    pub(crate) fn burst(&self) {
        self.pace.send_replace(Pace::BurstUntil(sys::now() + self.setup.latency * BURST));
    }

    pub(crate) fn stop_writers(&self) {
        self.pace.send_replace(Pace::Stopped);
    }

    pub(crate) fn resume_writers(&self) {
        if *self.pace.borrow() == Pace::Stopped {
            self.pace.send_replace(Pace::BurstUntil(Duration::ZERO));
        }
    }

    /// Notes that the first group of a topic has to read it again from now on. Returns the group's name.
    pub(crate) fn mark_rewound(&self, topic: &Topic) -> String {
        let group = &mut self.day().topics[topic.index].readers[0];
        group.rewound = Some(sys::now());
        group.name.clone()
    }

    /// The reset is done. It has undone the commits that the group made while it was retried.
    pub(crate) fn confirm_rewound(&self, topic: &Topic) {
        let Reader { commits, rewound, .. } = &mut self.day().topics[topic.index].readers[0];
        if let Some(commits) = commits {
            commits.retain(|(at, ..)| Some(*at) < *rewound);
        }
    }

    pub(crate) fn has_records_in_flight(&self) -> bool {
        !self.deliveries.is_empty()
    }
}

pub(crate) fn client(bootstrap: Vec<String>, name: &str) -> ClientConfig {
    ClientConfig { dates_answers: false, ..ClientConfig::new(bootstrap).client_id(name) }
}

/// The id is a header, because a tombstone has no value.
fn record(write: &Write, size: usize) -> Record {
    let value = (!write.is_tombstone).then(|| Bytes::from(vec![0; size]));
    let headers = vec![("id".to_owned(), Some(write.id.clone().into()))];
    Record { headers, ..Record::now(Some(write.key.clone().into()), value) }
}

impl Topic {
    fn write(&self, writer: &str, number: usize) -> Write {
        let leads = KEY_LEADS.len();
        let key = if self.is_table { number / leads + KEY_LEADS[number % leads] } else { number % KEYS };
        Write {
            id: format!("{writer}#{number}"),
            key: format!("{writer}/{key}"),
            is_tombstone: self.is_table && number.is_multiple_of(5),
            partition: u32::try_from(key % usize::from(self.partitions)).unwrap_or(0),
            ..Write::default()
        }
    }
}

impl SharedDay {
    fn lock(&self) -> MutexGuard<'_, Day> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Notes {
    fn writer(&self, note: impl FnOnce(&mut Writer)) {
        note(&mut self.day.lock().topics[self.topic].writers[self.client]);
    }

    async fn await_delivery(self, delivery: Delivery, number: usize) {
        let result = delivery.await;
        self.writer(|writer| match result {
            Ok(acked) => {
                tracing::debug!(
                    "{} is written at {}/{}",
                    writer.writes[number].id,
                    acked.partition,
                    acked.offset
                );
                writer.writes[number].outcome = Outcome::Acknowledged(sys::now());
            }
            Err(why) => writer.errors.push(error(&why, matches!(why, ProduceError::Refused(_)))),
        });
    }

    async fn note_commits(self, mut committed: mpsc::UnboundedReceiver<(i32, i64)>) {
        while let Some((partition, offset)) = committed.recv().await {
            let reader = &mut self.day.lock().topics[self.topic].readers[self.client];
            tracing::debug!("{} commits {partition}/{offset}", reader.name);
            if let Some(commits) = &mut reader.commits {
                commits.push((sys::now(), partition.cast_unsigned(), offset.cast_unsigned()));
            }
        }
    }

    /// `has_own_offsets`: each cluster counts alone. The leader epoch then tells them apart.
    async fn consume(self, mut consumer: Consumer, has_own_offsets: bool) {
        loop {
            let event = consumer.next().await;
            let reader = &mut self.day.lock().topics[self.topic].readers[self.client];
            match event {
                Event::Records { partition, records } => reader.reads.extend(records.iter().map(|stored| {
                    let id =
                        stored.record.headers.first().and_then(|(_, id)| id.as_deref()).unwrap_or_default();
                    let id = String::from_utf8_lossy(id).into_owned();
                    tracing::debug!("{} reads {id} at {partition}/{}", reader.name, stored.offset);
                    let epoch = if has_own_offsets { i64::from(stored.leader_epoch) << 32 } else { 0 };
                    let offset = (epoch + stored.offset).cast_unsigned();
                    Read { at: sys::now(), id, partition: partition.cast_unsigned(), offset }
                })),
                Event::Error(why) => reader.errors.push(error(&why, true)),
                Event::Assigned(partitions) => log::note(&format!("{} has {partitions:?}", reader.name)),
                Event::Note(text) => log::note(&format!("{}: {text}", reader.name)),
            }
        }
    }
}

fn error(why: &impl ToString, is_fatal: bool) -> judge::Error {
    judge::Error { at: sys::now(), is_fatal, message: why.to_string() }
}
