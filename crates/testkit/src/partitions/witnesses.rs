//! Producers that each stay with one address, and never resend a record. A client library would leave an isolated instance, and hide what it does.

use super::judge::{self, Ack};
use crate::judge::{Class, Day, Kind, Outcome, Read, Reader, Topic, Write, Writer};
use pointsman_sandbox::client::{
    Admin, ClientConfig, ClientError, Consumer, ConsumerConfig, Event,
    batch::{Record, Stamp, StoredRecord, encode},
    connection::Connection,
};
use pointsman_wire::Struct;
use std::{
    collections::HashSet,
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
    /// With `synchronous` Pointsman itself resends a record whose cluster fails.
    is_replayed: bool,
    origin: Instant,
    notes: Mutex<Notes>,
    /// Ends their pauses.
    hurry: Notify,
}

#[derive(Debug, Default)]
struct Notes {
    sent: Vec<String>,
    /// Each with the number of its witness, in the order of arrival.
    acks: Vec<(u8, Ack)>,
    has_ended: bool,
}

impl Witnesses {
    /// `pace`: the pause between two records of one witness. `is_replayed`: the chain is synchronous. Times count from now.
    pub fn new(topic: &'static str, pace: Duration, is_replayed: bool) -> Arc<Self> {
        Arc::new(Self {
            topic,
            pace,
            is_replayed,
            origin: Instant::now(),
            notes: Mutex::default(),
            hurry: Notify::new(),
        })
    }

    /// Their clock.
    pub fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    /// Lets all write at once.
    pub fn hurry(&self) {
        self.hurry.notify_waiters();
    }

    /// One witness, until the verdict.
    pub async fn write(self: Arc<Self>, number: u8, address: String) {
        let (config, mut connection, mut last) = (client(vec![address.clone()]), None, self.now());
        while !self.notes().has_ended {
            if !connection.as_ref().is_some_and(Connection::is_open) {
                connection = Connection::open(&address, &config).await.ok();
            }
            if let Some(connection) = &connection
                && let Ok(Some(ack)) = self.produce(number, connection).await
            {
                // The first answer after a gap may be that of a new cluster. No other instance may use the old one now.
                if ack.arrived > std::mem::replace(&mut last, ack.arrived) + self.pace * 2 {
                    self.hurry();
                }
                self.notes().acks.push((number, ack));
            }
            let _ = timeout(self.pace, self.hurry.notified()).await;
        }
    }

    /// Checks that a record was acknowledged that this witness has sent since then.
    pub fn check_served(&self, number: u8, since: Duration) -> Result<(), String> {
        let is_served = self.notes().acks.iter().rev().any(|(of, ack)| *of == number && ack.sent >= since);
        is_served.then_some(()).ok_or_else(|| {
            format!("witness {number} of {} has no acknowledgement since {since:.1?}", self.topic)
        })
    }

    /// The longest time without an acknowledgement for a witness since then.
    pub fn silence(&self, number: u8, since: Duration) -> Duration {
        let mut times = vec![since];
        times.extend(
            self.notes()
                .acks
                .iter()
                .filter(|(of, ack)| *of == number && ack.arrived > since)
                .map(|(_, ack)| ack.arrived),
        );
        times.push(self.now());
        times.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or_default()
    }

    /// Ends the witnesses, and compares their acknowledgements with the logs of the clusters, each given by name and brokers. Returns the numbers of
    /// acknowledgements and of changes of the cluster.
    ///
    /// `prefix`: what `as` adds to the topic. `has_exact_times`: answers arrive in the order in which instances send them.
    pub async fn judge(
        &self,
        clusters: Vec<(String, Vec<String>)>,
        prefix: &str,
        has_exact_times: bool,
    ) -> Result<(usize, usize), String> {
        let mut acks = self.end();
        for (name, brokers) in clusters {
            let log = Admin::new(client(brokers)).read_partition(&format!("{prefix}{}", self.topic), 0).await;
            let log = log.map_err(|error| format!("the log of {name}: {error}"))?;
            // Copies have a producer id.
            let originals: HashSet<String> =
                log.iter().filter(|of| of.producer.id == Stamp::NONE.id).map(id).collect();
            acks.iter_mut()
                .filter(|ack| originals.contains(&ack.id))
                .for_each(|ack| ack.clusters.push(name.clone()));
        }
        // No log says which cluster has acknowledged such a record. The last reader still needs it.
        acks.retain(|ack| !self.is_replayed || ack.clusters.len() < 2);
        // A held acknowledgement leaves after a switch if the new cluster has its record.
        judge::judge(&mut acks, has_exact_times && !self.is_replayed).map(|changes| (acks.len(), changes))
    }

    /// Ends the witnesses, reads the topic as an application, and asks the judge of a day.
    pub async fn read_back(&self, bootstrap: Vec<String>) -> Result<(), String> {
        let (acks, mut reader) = (self.end(), Reader { partitions: 1, ..Reader::default() });
        let mut missing: HashSet<&String> = acks.iter().map(|ack| &ack.id).collect();
        let mut consumer = Consumer::assign(ConsumerConfig::new(client(bootstrap), "", self.topic), &[0]);
        let reading = async {
            while !missing.is_empty() {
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
                    Event::Error(error) => return Err(format!("the reader of {}: {error}", self.topic)),
                    Event::Assigned(_) | Event::Note(_) => {}
                }
            }
            Ok(())
        };
        timeout(LIMIT, reading).await.unwrap_or(Ok(()))?;
        let mut findings = self.day(&acks, reader).judge().into_iter().flat_map(|verdict| verdict.findings);
        // Witnesses write through failovers whose times they do not know, and those give records new offsets.
        let fault = findings.find(|(kind, _)| kind.class() == Class::Fault && *kind != Kind::Duplicate);
        fault.map_or(Ok(()), |(kind, found)| {
            Err(format!("{}: {}: {}; {}", self.topic, kind.title(), found.count, found.first))
        })
    }

    fn day(&self, acks: &[Ack], reader: Reader) -> Day {
        let write = |id: &String| {
            let outcome = acks.iter().find(|ack| ack.id == *id).map(|ack| Outcome::Acknowledged(ack.arrived));
            Write {
                id: id.clone(),
                key: id.clone(),
                outcome: outcome.unwrap_or_default(),
                ..Write::default()
            }
        };
        let writer = Writer { writes: self.notes().sent.iter().map(write).collect(), ..Writer::default() };
        // The acknowledgements count as a reader, so no other record may be read at their offsets.
        let read = |ack: &Ack| Read {
            at: ack.arrived,
            id: ack.id.clone(),
            partition: 0,
            epoch: 0,
            offset: ack.offset.cast_unsigned(),
        };
        let readers = vec![Reader { reads: acks.iter().map(read).collect(), ..Reader::default() }, reader];
        Day { topics: vec![Topic { writers: vec![writer], readers, ..Topic::default() }], ..Day::default() }
    }

    fn end(&self) -> Vec<Ack> {
        let mut notes = self.notes();
        notes.has_ended = true;
        notes.acks.iter().map(|(_, ack)| ack.clone()).collect()
    }

    async fn produce(&self, number: u8, connection: &Connection) -> Result<Option<Ack>, ClientError> {
        let (id, sent) = (format!("{number}#{}", self.notes().sent.len()), self.now());
        self.notes().sent.push(id.clone());
        let batch = encode(&[Record::now(None, Some(id.clone().into()))], Stamp::NONE);
        let partition = Struct::new().with("Index", 0).with("Records", batch);
        let topic = Struct::new().with("Name", self.topic).with("PartitionData", vec![partition]);
        let request = Struct::new().with("Acks", -1).with("TimeoutMs", 30_000).with("TopicData", vec![topic]);
        let answer = connection.call(PRODUCE.0, PRODUCE.1, &request).await?;
        let mut partitions =
            answer.structs("Responses").flat_map(|topic| topic.structs("PartitionResponses"));
        let offset = partitions.find(|of| of.i16("ErrorCode") == 0).map(|of| of.int("BaseOffset"));
        Ok(offset.map(|offset| Ack { id, offset, sent, arrived: self.now(), clusters: Vec::new() }))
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
