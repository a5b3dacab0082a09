//! A client with a connection for each request, because a clean copy refuses while a reader is connected.

use crate::{
    applications::{client, error_code},
    machine::Task,
    setup::PARTITIONS,
    stage::Stage,
};
use bytes::Bytes;
use pointsman_core::log::copy::Fetched;
use pointsman_sandbox::client::{
    batch::{Record, Stamp, decode, encode},
    connection::Connection,
};
use pointsman_wire::{ApiKey, Struct, Value, batch::TRANSACTIONAL, builder::restamp};

const PROCESS: &str = "clients";
pub(crate) const GROUP: &str = "billing";
pub(crate) const TRANSACTIONAL_ID: &str = "writer";
const KEYS: usize = 5;
const TOPIC_RESOURCE: i8 = 2;
const TRANSACTION_KEY: i8 = 1;

pub(crate) struct Client<'a> {
    pub(crate) stage: &'a mut Stage,
    pub(crate) servers: Vec<String>,
}

pub(crate) struct Entry {
    pub(crate) offset: i64,
    pub(crate) key: String,
    pub(crate) value: String,
}

impl Client<'_> {
    /// Two records to each partition. Their values count on from `written`, and their timestamps are `age_ms` old.
    pub(crate) fn write(
        &mut self,
        topic: &str,
        is_transaction: bool,
        written: &mut u32,
        age_ms: i64,
    ) -> Result<(), String> {
        let producer = if is_transaction { self.begin(topic)? } else { Stamp::NONE };
        for index in 0..PARTITIONS {
            let records = [(); 2].map(|()| {
                *written += 1;
                let key = format!("key-{}", self.stage.rng.below(KEYS));
                let record = Record::now(Some(key.into()), Some(format!("{written:03}").into()));
                Record { timestamp: record.timestamp - age_ms, ..record }
            });
            let mut batch = encode(&records, producer).to_vec();
            if is_transaction {
                restamp(&mut batch, 0, TRANSACTIONAL);
            }
            let partition = Struct::new().with("Index", i32::from(index)).with("Records", Bytes::from(batch));
            let request = Struct::new()
                .with("TransactionalId", is_transaction.then_some(TRANSACTIONAL_ID))
                .with("Acks", -1)
                .with("TimeoutMs", 10_000)
                .with("TopicData", vec![named(topic).with("PartitionData", vec![partition])]);
            self.call((ApiKey::PRODUCE, 8), &request)?;
        }
        if is_transaction {
            let request = Struct::new()
                .with("TransactionalId", TRANSACTIONAL_ID)
                .with("ProducerId", producer.id)
                .with("ProducerEpoch", producer.epoch);
            self.call((ApiKey::END_TXN, 2), &request.with("Committed", true))?;
        }
        Ok(())
    }

    /// A cluster has no coordinator of transactions until somebody asks for one.
    pub(crate) fn find_coordinator(&mut self) -> Result<(), String> {
        let request = Struct::new().with("Key", TRANSACTIONAL_ID).with("KeyType", TRANSACTION_KEY);
        self.call((ApiKey::FIND_COORDINATOR, 2), &request).map(drop)
    }

    fn begin(&mut self, topic: &str) -> Result<Stamp, String> {
        let request =
            Struct::new().with("TransactionalId", TRANSACTIONAL_ID).with("TransactionTimeoutMs", 60_000);
        let answer = self.call((ApiKey::INIT_PRODUCER_ID, 1), &request)?;
        let producer =
            Stamp { id: answer.int("ProducerId"), epoch: answer.i16("ProducerEpoch"), sequence: 0 };
        let partitions = Vec::from_iter((0..PARTITIONS).map(|index| Value::from(i32::from(index))));
        let request = Struct::new()
            .with("V3AndBelowTransactionalId", TRANSACTIONAL_ID)
            .with("V3AndBelowProducerId", producer.id)
            .with("V3AndBelowProducerEpoch", producer.epoch)
            .with("V3AndBelowTopics", vec![named(topic).with("Partitions", partitions)]);
        self.call((ApiKey::ADD_PARTITIONS_TO_TXN, 2), &request).map(|_| producer)
    }

    /// All committed records.
    pub(crate) fn read(&mut self, topic: &str, index: i32) -> Result<Vec<Entry>, String> {
        let (mut next, end, mut all) =
            (self.offset(topic, index, -2)?, self.offset(topic, index, -1)?, Vec::new());
        while next < end {
            let partition = Struct::new()
                .with("Partition", index)
                .with("FetchOffset", next)
                .with("PartitionMaxBytes", 1 << 20);
            let topics = vec![Struct::new().with("Topic", topic).with("Partitions", vec![partition])];
            let request =
                Struct::new().with("ReplicaId", -1).with("IsolationLevel", 1).with("MaxBytes", 1 << 20);
            let answer = self.call((ApiKey::FETCH, 11), &request.with("Topics", topics))?;
            let (fetched, from) = (Fetched::from(first(&answer, "Responses")?.clone()), next);
            for batch in fetched.batches().expect("sound batches") {
                let stored =
                    decode(&Bytes::copy_from_slice(batch.bytes), from).expect("sound records").records;
                all.extend(stored.into_iter().filter(|_| batch.is_committed).map(|stored| {
                    let text = |bytes: Option<Bytes>| {
                        String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
                    };
                    Entry {
                        offset: stored.offset,
                        key: text(stored.record.key),
                        value: text(stored.record.value),
                    }
                }));
                next = next.max(batch.end());
            }
            // After a jump nothing may precede the end.
            if next == from {
                break;
            }
        }
        Ok(all)
    }

    pub(crate) fn commit(&mut self, topic: &str, index: i32, offset: i64) -> Result<(), String> {
        let partition = Struct::new().with("PartitionIndex", index).with("CommittedOffset", offset);
        let topics = vec![named(topic).with("Partitions", vec![partition])];
        self.call((ApiKey::OFFSET_COMMIT, 5), &Struct::new().with("GroupId", GROUP).with("Topics", topics))
            .map(drop)
    }

    pub(crate) fn committed(&mut self, topic: &str, index: i32) -> Result<i64, String> {
        let topics = vec![named(topic).with("PartitionIndexes", vec![Value::from(index)])];
        let answer = self
            .call((ApiKey::OFFSET_FETCH, 5), &Struct::new().with("GroupId", GROUP).with("Topics", topics))?;
        Ok(first(&answer, "Topics")?.int("CommittedOffset"))
    }

    pub(crate) fn setting(&mut self, topic: &str, name: &str) -> Result<String, String> {
        let resource = Struct::new()
            .with("ResourceType", TOPIC_RESOURCE)
            .with("ResourceName", topic)
            .with("ConfigurationKeys", vec![Value::from(name)]);
        let answer =
            self.call((ApiKey::DESCRIBE_CONFIGS, 2), &Struct::new().with("Resources", vec![resource]))?;
        let mut settings = answer.structs("Results").flat_map(|result| result.structs("Configs"));
        Ok(settings
            .find(|setting| setting.str("Name") == name)
            .ok_or("no such setting")?
            .str("Value")
            .to_owned())
    }

    fn offset(&mut self, topic: &str, index: i32, timestamp: i64) -> Result<i64, String> {
        let partition = Struct::new().with("PartitionIndex", index).with("Timestamp", timestamp);
        let request = Struct::new()
            .with("ReplicaId", -1)
            .with("Topics", vec![named(topic).with("Partitions", vec![partition])]);
        Ok(first(&self.call((ApiKey::LIST_OFFSETS, 2), &request)?, "Topics")?.int("Offset"))
    }

    /// Asks any server, until one answers without an error.
    pub(crate) fn call(&mut self, api: (ApiKey, i16), request: &Struct) -> Result<Struct, String> {
        let servers = &self.servers;
        self.stage.poll(|stage| {
            let mut answer = Client { stage, servers: servers.clone() }.send(api, request);
            let answer = stage.answer(&mut answer)?;
            error_code(&answer).map_or(Ok(answer), |code| Err(format!("API {} has error {code}", api.0.0)))
        })
    }

    /// Asks any server once.
    pub(crate) fn send(
        &mut self,
        (key, version): (ApiKey, i16),
        request: &Struct,
    ) -> Task<Result<Struct, String>> {
        let (server, request) =
            (self.servers[self.stage.rng.below(self.servers.len())].clone(), request.clone());
        self.stage.machine.spawn(PROCESS, async move {
            let config = client(vec![server.clone()], PROCESS);
            let answer = async {
                Connection::open(&server, &config).await?.call_up_to(key.0, version, &request).await
            };
            answer.await.map_err(|error| error.to_string())
        })
    }
}

pub(crate) fn named(topic: &str) -> Struct {
    Struct::new().with("Name", topic)
}

/// The only partition of an answer.
fn first<'a>(answer: &'a Struct, topics: &str) -> Result<&'a Struct, String> {
    let partition = answer.structs(topics).next().and_then(|topic| topic.structs("Partitions").next());
    partition.ok_or_else(|| "an answer has no partition".into())
}
