//! The producers and consumers of a day. They note what they write and read for the judge.

mod direct;
mod ends;
mod idle;
mod members;
mod shifts;
mod transactions;

pub(crate) use idle::IDLE_TOPIC;
pub(crate) use transactions::error_code;

use crate::{log, machine::Machine, setup::Setup, sys};
use bytes::Bytes;
use pointsman_sandbox::client::{
    ClientConfig, Consumer, ConsumerConfig, Delivery, Event, ProduceError, ProducerConfig, batch::Record,
};
use pointsman_testkit::{
    judge::{self, Day, Group, Outcome, Read, Reader, Write, Writer},
    rng::Rng,
};
use std::{
    collections::HashSet,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize},
    },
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
/// The name of the header with a record's id.
pub(crate) const ID: &str = "@id";

pub(crate) struct Applications {
    setup: Setup,
    day: SharedDay,
    /// Those of the day's topics.
    names: Vec<String>,
    /// The records of the table whose keys its writer writes next.
    rewrites: Arc<Mutex<Vec<Write>>>,
    /// The transactional producer ignores the answer to its next commit.
    loses_answer: Arc<AtomicBool>,
    /// It pauses so long after the first batch of its next transaction.
    next_pause: Arc<Mutex<Option<Duration>>>,
    /// Whether it commits its next transaction, if that is not left to chance.
    next_outcome: Arc<Mutex<Option<bool>>>,
    /// What a further member of each group needs.
    groups: Mutex<Vec<(ConsumerConfig, Notes)>>,
    pace: watch::Sender<Pace>,
    /// The records in flight.
    deliveries: TaskTracker,
    skew: shifts::Skew,
    /// Engines have no limit, because an asynchronous failover may have left a gap.
    has_gap: Arc<AtomicBool>,
    started_members: AtomicUsize,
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
    pub(crate) index: usize,
}

#[derive(Clone)]
pub(crate) struct SharedDay(Arc<Mutex<Day>>);

/// The place of a writer or a reader in the day.
#[derive(Clone)]
struct Notes {
    day: SharedDay,
    topic: usize,
    client: usize,
}

impl Applications {
    pub(crate) fn new(setup: &Setup, delay: Duration) -> Self {
        // A member learns of an event with its next heartbeat or Fetch, and then joins its group.
        let settling = delay + setup.scaled(Duration::from_secs(6)) + setup.rebalance_delay * 2;
        let day =
            SharedDay(Arc::new(Mutex::new(Day { delay, settling, is_virtual: true, ..Day::default() })));
        Self {
            setup: setup.clone(),
            day,
            names: Vec::new(),
            rewrites: Arc::default(),
            loses_answer: Arc::default(),
            next_pause: Arc::default(),
            next_outcome: Arc::default(),
            groups: Mutex::default(),
            pace: watch::Sender::new(Pace::BurstUntil(Duration::ZERO)),
            deliveries: TaskTracker::new(),
            skew: Arc::default(),
            has_gap: Arc::default(),
            started_members: AtomicUsize::new(0),
        }
    }

    pub(crate) fn day(&self) -> MutexGuard<'_, Day> {
        self.day.lock()
    }

    pub(crate) fn shared_day(&self) -> SharedDay {
        self.day.clone()
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    /// Its clients can feel the recent events of the topic before it.
    pub(crate) fn add_topic(&mut self, name: &str, partitions: u16, is_table: bool) -> Topic {
        self.names.push(name.to_owned());
        let topics = &mut self.day().topics;
        let incidents = topics.last().map(|last| last.incidents.clone()).unwrap_or_default();
        topics.push(judge::Topic { is_table, incidents, ..judge::Topic::default() });
        Topic { name: name.to_owned(), partitions, is_table, index: topics.len() - 1 }
    }

    pub(crate) fn start_writer(&self, machine: &mut Machine, topic: &Topic, mut rng: Rng) {
        let writers = &mut self.day().topics[topic.index].writers;
        let notes = Notes { day: self.day.clone(), topic: topic.index, client: writers.len() };
        let name = format!("{}.writer-{}", topic.name, notes.client);
        let config = ProducerConfig::new(client(self.setup.bootstrap(), &name), &topic.name);
        writers.push(Writer { name: name.clone(), is_idempotent: true, ..Writer::default() });
        let (topic, mut pace, deliveries) = (topic.clone(), self.pace.subscribe(), self.deliveries.clone());
        let (latency, rewrites) = (self.setup.latency, topic.is_table.then(|| self.rewrites.clone()));
        let large_percent = if self.setup.has_large_records && !topic.is_table { 3 } else { 0 };
        let mut producer = self.shifts(config, &topic);
        machine.spawn(WRITERS, async move {
            for number in 0..usize::MAX {
                let current = *pace.wait_for(|pace| *pace != Pace::Stopped).await.expect("the day goes on");
                let former = rewrites.as_ref().and_then(|rewrites| lock(rewrites).pop());
                let (mut write, is_rewrite) = (topic.write(&name, number), former.is_some());
                if let Some(former) = former {
                    (write.key, write.partition) = (former.key, former.partition);
                }
                write.is_tombstone &= !producer.is_behind();
                let record = record(&write, if rng.chance(large_percent) { LARGE_RECORD } else { 8 });
                let partition = write.partition.cast_signed();
                let index = notes.add(write);
                let delivery = producer.queue(partition, record).await.expect("the producer runs");
                deliveries.spawn(notes.clone().await_delivery(delivery, index));
                let is_burst = matches!(current, Pace::BurstUntil(end) if sys::now() < end);
                let gap = if is_rewrite {
                    latency * 2
                } else if is_burst {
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
        let name = topic.reader(if members == 0 { "assign" } else { "group" }, notes.client);
        let (started, partitions, strands) =
            (sys::now(), topic.partitions.into(), self.setup.strands_records());
        let starts_at_end = strands && notes.client > 0;
        let group = if members == 0 { "" } else { &name };
        let defaults = ConsumerConfig::new(client(self.setup.bootstrap(), &name), group, &topic.name);
        let [commit_interval, session_timeout] =
            [defaults.commit_interval, defaults.session_timeout].map(|time| self.setup.scaled(time));
        readers.push(Reader {
            group: (members > 0).then_some(Group { commit_interval, session_timeout }),
            name: name.clone(),
            started,
            starts_at_end,
            partitions,
            commits: (members > 0 && !strands).then(Vec::new),
            ..Reader::default()
        });
        let (commits, committed) = mpsc::unbounded_channel();
        machine.spawn(READERS, notes.clone().note_commits(committed));
        let config = ConsumerConfig {
            commits: Some(commits),
            session_timeout,
            rebalance_timeout: self.setup.scaled(defaults.rebalance_timeout),
            heartbeat_interval: self.setup.scaled(defaults.heartbeat_interval),
            commit_interval,
            max_wait: if self.setup.is_long { FETCH_WAIT } else { FETCH_WAIT / 2 },
            // Without one log, any other client reads at the offsets of the former cluster until it rejoins.
            validates: strands || (notes.topic + notes.client).is_multiple_of(2),
            ..defaults
        };
        lock(&self.groups).extend((members > 0).then(|| (config.clone(), notes.clone())));
        let all = Vec::from_iter(0..i32::from(topic.partitions));
        for _ in 0..members.max(1) {
            let (config, all, notes) = (self.member(&config), all.clone(), notes.clone());
            machine.spawn(READERS, async move {
                let consumer =
                    if members == 0 { Consumer::assign(config, &all) } else { Consumer::start(config) };
                notes.consume(consumer, strands).await;
            });
        }
    }

    /// Starts a further member of each group.
    pub(crate) fn add_members(&self, machine: &mut Machine) {
        let strands = self.setup.strands_records();
        for (config, notes) in lock(&self.groups).clone() {
            let config = self.member(&config);
            machine.spawn(READERS, async move { notes.consume(Consumer::start(config), strands).await });
        }
    }

    /// Lets the writer of the table give new values to the keys whose last one had no copy at the last loss.
    pub(crate) fn rewrite_uncopied(&self, table: &Topic) {
        let judge::Topic { writers, copies, .. } = &self.day().topics[table.index];
        let Some((writer, copied)) = writers.first().zip(copies.last()) else { return };
        let mut keys = HashSet::new();
        let last = writer.writes.iter().rev().filter(|write| keys.insert(&write.key));
        let uncopied = last.filter(|write| write.sent < copied.at && !copied.ids.contains(&write.id));
        *lock(&self.rewrites) = uncopied.cloned().collect();
        self.pace.send_modify(|_| ());
    }

    /// A record of now with a key of its own, which may be in partition 0 or not.
    pub(crate) fn unanswered_record(&self, topic: &Topic) -> Record {
        let id = format!("unanswered#{}", sys::now().as_micros());
        let write = Write { key: id.clone(), id, sent: sys::now(), ..Write::default() };
        let record = record(&write, 8);
        self.day().topics[topic.index].writers[0].writes.push(write);
        record
    }

    /// The first record of a topic once more.
    pub(crate) fn first_record(&self, topic: &Topic) -> Record {
        record(&self.day().topics[topic.index].writers[0].writes[0], 8)
    }

    /// From now on each writer needs another acknowledgement.
    pub(crate) fn expect_progress(&self) {
        let mut day = self.day();
        day.topics
            .iter_mut()
            .flat_map(|topic| &mut topic.writers)
            .filter(|writer| !writer.is_direct && !writer.name.starts_with(IDLE_TOPIC))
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
    ///
    /// `over`: see [`Reader::rewound_over`].
    pub(crate) fn mark_rewound(&self, topic: &Topic, over: Option<HashSet<String>>) -> String {
        let group = &mut self.day().topics[topic.index].readers[0];
        (group.rewound, group.rewound_over) = (Some(sys::now()), over);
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
pub(crate) fn record(write: &Write, size: usize) -> Record {
    let value = (!write.is_tombstone).then(|| Bytes::from(vec![0; size]));
    let headers = vec![(ID.to_owned(), Some(write.id.clone().into()))];
    Record { headers, ..Record::now(Some(write.key.clone().into()), value) }
}

/// The id in the key, value and headers of a record. It is the value of the last header, behind one byte with its length.
pub(crate) fn id_in(content: &[u8]) -> Option<String> {
    let name = content.windows(ID.len()).rposition(|bytes| bytes == ID.as_bytes())?;
    Some(String::from_utf8_lossy(content.get(name + ID.len() + 1..)?).into_owned())
}

pub(crate) fn id_of(record: &Record) -> String {
    let id = record.headers.first().and_then(|(_, id)| id.as_deref());
    if let (None, None, Some(key)) = (id, &record.value, &record.key) {
        return format!("{}{}", pointsman_testkit::judge::Read::DELETION, String::from_utf8_lossy(key));
    }
    String::from_utf8_lossy(id.unwrap_or_default()).into_owned()
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Topic {
    /// The name of a reader, which is also the id of its group.
    fn reader(&self, kind: &str, number: usize) -> String {
        format!("{}.{kind}-{number}", self.name)
    }

    fn write(&self, writer: &str, number: usize) -> Write {
        let leads = KEY_LEADS.len();
        let key = if self.is_table { number / leads + KEY_LEADS[number % leads] } else { number % KEYS };
        // In a wide topic the keys lie far apart, and one of them gives way to records that wake idle partitions.
        let key = match usize::from(self.partitions) / KEYS {
            stride if self.is_table || stride < 2 => key,
            stride if key == 0 => number * (stride + 1),
            stride => key * stride,
        };
        Write {
            id: format!("{writer}#{number}"),
            key: format!("{writer}/{key}"),
            is_tombstone: self.is_table && number.is_multiple_of(5),
            partition: u32::try_from(key % usize::from(self.partitions)).unwrap_or(0),
            sent: sys::now(),
            ..Write::default()
        }
    }
}

impl SharedDay {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Day> {
        lock(&self.0)
    }
}

impl Notes {
    fn writer(&self, note: impl FnOnce(&mut Writer)) {
        note(&mut self.day.lock().topics[self.topic].writers[self.client]);
    }

    /// Returns its index.
    fn add(&self, write: Write) -> usize {
        let writes = &mut self.day.lock().topics[self.topic].writers[self.client].writes;
        writes.push(write);
        writes.len() - 1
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
                writer.writes[number].offset = acked.offset.try_into().ok();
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
            self.note_event(consumer.next().await, has_own_offsets);
        }
    }

    fn note_event(&self, event: Event, has_own_offsets: bool) {
        let reader = &mut self.day.lock().topics[self.topic].readers[self.client];
        match event {
            Event::Records { partition, records } => reader.reads.extend(records.iter().map(|stored| {
                let id = id_of(&stored.record);
                tracing::debug!("{} reads {id} at {partition}/{}", reader.name, stored.offset);
                let (epoch, offset) =
                    (if has_own_offsets { stored.leader_epoch } else { 0 }, stored.offset.cast_unsigned());
                Read { at: sys::now(), id, partition: partition.cast_unsigned(), offset, epoch }
            })),
            Event::Error(why) => reader.errors.push(error(&why, true)),
            Event::Assigned(partitions) => log::note(&format!("{} has {partitions:?}", reader.name)),
            Event::Note(text) => log::note(&format!("{}: {text}", reader.name)),
        }
    }
}

fn error(why: &impl ToString, is_fatal: bool) -> judge::Error {
    judge::Error { at: sys::now(), is_fatal, message: why.to_string() }
}
