//! Producers that each stay with one address, and never resend a record. A client library would leave an isolated instance, and hide what it does.

use crate::judge::{Error, Extent, Origins, Outcome, Read, Reader, Topic, Write, Writer};
use pointsman_sandbox::client::{
    Admin, ClientConfig, ClientError, Consumer, ConsumerConfig, Event,
    batch::{Record, Stamp, StoredRecord, encode},
    connection::Connection,
};
use pointsman_wire::Struct;
use std::{
    collections::{BTreeMap, HashSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

const PRODUCE: (i16, i16) = (0, 9);
/// How long the last reader may take.
const LIMIT: Duration = Duration::from_secs(100);

/// The witnesses of partition 0 of a topic.
#[derive(Debug)]
pub struct Witnesses {
    topic: &'static str,
    pace: Duration,
    /// A moment, and what their clock showed then.
    origin: (Instant, Duration),
    notes: Mutex<Notes>,
    /// Ends their pauses.
    hurry: Notify,
}

#[derive(Debug, Default)]
struct Notes {
    /// By the number of the witness.
    writes: BTreeMap<u8, Vec<Write>>,
    has_ended: bool,
}

impl Witnesses {
    /// `pace`: the pause between two records of one witness. `now`: what their clock shows.
    pub fn new(topic: &'static str, pace: Duration, now: Duration) -> Arc<Self> {
        Arc::new(Self {
            topic,
            pace,
            origin: (Instant::now(), now),
            notes: Mutex::default(),
            hurry: Notify::new(),
        })
    }

    /// Their clock.
    pub fn now(&self) -> Duration {
        self.origin.0.elapsed() + self.origin.1
    }

    /// Lets all write at once.
    pub fn hurry(&self) {
        self.hurry.notify_waiters();
    }

    /// One witness, until they [finish](Self::finish).
    pub async fn write(self: Arc<Self>, number: u8, address: String) {
        let (config, mut connection, mut last) = (client(vec![address.clone()]), None, self.now());
        self.notes().writes.entry(number).or_default();
        while !self.notes().has_ended {
            if !connection.as_ref().is_some_and(Connection::is_open) {
                connection = Connection::open(&address, &config).await.ok();
            }
            if let Some(connection) = &connection
                && let Ok(true) = self.produce(number, connection).await
            {
                // The first answer after a gap may be that of a new cluster. No other instance may use the old one now.
                if self.now() > last + self.pace * 2 {
                    self.hurry();
                }
                last = self.now();
            }
            let _ = timeout(self.pace, self.hurry.notified()).await;
        }
    }

    /// Checks that a record was acknowledged that this witness has sent since then.
    pub fn check_served(&self, number: u8, since: Duration) -> Result<(), String> {
        let is_served = self.flights(number).iter().any(|(sent, _)| *sent >= since);
        is_served.then_some(()).ok_or_else(|| {
            format!("witness {number} of {} has no acknowledgement since {since:.1?}", self.topic)
        })
    }

    /// The longest time without an acknowledgement for a witness since then.
    pub fn silence(&self, number: u8, since: Duration) -> Duration {
        let mut times = vec![since];
        times.extend(self.flights(number).into_iter().map(|(_, at)| at).filter(|at| *at > since));
        times.push(self.now());
        times.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or_default()
    }

    /// Ends the witnesses, and returns their topic for the judge. It lacks only its incidents. The writers are in the order of their numbers.
    ///
    /// `clusters`: the name and the brokers of each. `prefix`: what `as` adds to the topic. `has_exact_times`: see [`Origins`].
    /// With `bootstrap` an application reads the topic there.
    pub async fn finish(
        &self,
        clusters: Vec<(String, Vec<String>)>,
        prefix: &str,
        has_exact_times: bool,
        bootstrap: Option<Vec<String>>,
    ) -> Result<Topic, String> {
        self.notes().has_ended = true;
        // A record that is acknowledged from here on may be missing from the logs that are read.
        let mut writers = self.writers();
        let mut origins = Origins { name: self.topic.to_owned(), has_exact_times, ..Origins::default() };
        for (name, brokers) in clusters {
            let log = Admin::new(client(brokers)).read_partition(&format!("{prefix}{}", self.topic), 0).await;
            let log = log.map_err(|error| format!("the log of {name}: {error}"))?;
            // Copies have a producer id.
            let originals: HashSet<String> =
                log.iter().filter(|stored| stored.producer.id == Stamp::NONE.id).map(id).collect();
            for original in originals {
                origins.clusters.entry(original).or_default().push(name.clone());
            }
        }
        let mut readers = Vec::new();
        if let Some(bootstrap) = bootstrap {
            readers.push(self.read_back(bootstrap, &writers).await);
        }
        // A witness that was still connecting may have sent one more record.
        for (writer, later) in writers.iter_mut().zip(self.writers()) {
            let further = later.writes.into_iter().skip(writer.writes.len());
            writer.writes.extend(further.map(|write| Write {
                outcome: Outcome::Unknown,
                offset: None,
                ..write
            }));
        }
        Ok(Topic { writers, readers, origins: Some(origins), ..Topic::default() })
    }

    /// Reads until it has all acknowledged records.
    async fn read_back(&self, bootstrap: Vec<String>, writers: &[Writer]) -> Reader {
        let (name, started) = (format!("{}.reader", self.topic), self.now());
        let mut reader =
            Reader { name, started, extent: Extent::Snapshot, partitions: 1, ..Reader::default() };
        let acknowledged =
            writers.iter().flat_map(|writer| &writer.writes).filter(|write| write.offset.is_some());
        let mut missing: HashSet<&String> = acknowledged.map(|write| &write.id).collect();
        let mut consumer = Consumer::assign(ConsumerConfig::new(client(bootstrap), "", self.topic), &[0]);
        let reading = async {
            while !missing.is_empty() && reader.errors.is_empty() {
                match consumer.next().await {
                    Event::Records { records, .. } => reader.reads.extend(records.iter().map(|stored| {
                        missing.remove(&id(stored));
                        Read {
                            at: self.now(),
                            id: id(stored),
                            partition: 0,
                            epoch: 0,
                            offset: stored.offset.cast_unsigned(),
                        }
                    })),
                    Event::Error(error) => {
                        reader.errors.push(Error {
                            at: self.now(),
                            is_fatal: true,
                            message: error.to_string(),
                        });
                    }
                    Event::Assigned(_) | Event::Note(_) => {}
                }
            }
        };
        // The judge names what is still missing then.
        let _ = timeout(LIMIT, reading).await;
        reader
    }

    /// Returns whether the record was acknowledged.
    async fn produce(&self, number: u8, connection: &Connection) -> Result<bool, ClientError> {
        let batch = encode(&[Record::now(None, Some(self.note_sent(number).into()))], Stamp::NONE);
        let partition = Struct::new().with("Index", 0).with("Records", batch);
        let topic = Struct::new().with("Name", self.topic).with("PartitionData", vec![partition]);
        let request = Struct::new().with("Acks", -1).with("TimeoutMs", 30_000).with("TopicData", vec![topic]);
        let answer = connection.call_up_to(PRODUCE.0, PRODUCE.1, &request).await?;
        let mut partitions =
            answer.structs("Responses").flat_map(|topic| topic.structs("PartitionResponses"));
        let Some(written) = partitions.find(|partition| partition.i16("ErrorCode") == 0) else {
            return Ok(false);
        };
        if let Some(write) = self.notes().writes.entry(number).or_default().last_mut() {
            write.offset = Some(written.int("BaseOffset").cast_unsigned());
            write.outcome = Outcome::Acknowledged(self.now());
        }
        Ok(true)
    }

    /// Returns the id of a new record. It is also its key, because a record that was given up can arrive at any time.
    fn note_sent(&self, number: u8) -> String {
        let mut notes = self.notes();
        let writes = notes.writes.entry(number).or_default();
        let id = format!("{}.{number}#{}", self.topic, writes.len());
        writes.push(Write { id: id.clone(), key: id.clone(), sent: self.now(), ..Write::default() });
        id
    }

    /// When each acknowledged record of a witness was sent and acknowledged.
    fn flights(&self, number: u8) -> Vec<(Duration, Duration)> {
        let flight = |write: &Write| match write.outcome {
            Outcome::Acknowledged(at) => Some((write.sent, at)),
            Outcome::Aborted | Outcome::Unknown => None,
        };
        self.notes().writes.get(&number).into_iter().flatten().filter_map(flight).collect()
    }

    /// The instance of a witness may never run.
    fn writers(&self) -> Vec<Writer> {
        let writer = |(number, writes): (&u8, &Vec<Write>)| Writer {
            name: format!("{}.{number}", self.topic),
            is_optional: true,
            writes: writes.clone(),
            ..Writer::default()
        };
        self.notes().writes.iter().map(writer).collect()
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn client(bootstrap: Vec<String>) -> ClientConfig {
    ClientConfig { dates_answers: false, ..ClientConfig::new(bootstrap).client_id("witness") }
}

fn id(stored: &StoredRecord) -> String {
    String::from_utf8_lossy(stored.record.value.as_deref().unwrap_or_default()).into_owned()
}
