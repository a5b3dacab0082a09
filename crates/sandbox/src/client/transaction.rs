//! One transaction in one partition, through a single address that serves all requests.

use super::{
    ClientConfig,
    batch::{Record, Stamp, encode},
    codes,
    connection::Connection,
};
use bytes::Bytes;
use pointsman_wire::{ApiKey, Struct, Value, batch::TRANSACTIONAL, builder::restamp};
use std::time::Duration;

const CONCURRENT_TRANSACTIONS: i16 = 51;
const TIMEOUT_MS: i32 = 600_000;
const ATTEMPTS: usize = 600;
const BACKOFF: Duration = Duration::from_millis(100);

/// It is open, and its records are acknowledged.
#[derive(Debug)]
pub struct Transaction {
    address: String,
    id: String,
    producer: Stamp,
}

impl Transaction {
    /// Writes records to partition 0 of a topic, whose name is the transactional id too.
    pub async fn flush(address: &str, topic: &str, records: &[Record]) -> Result<Self, String> {
        let named = Struct::new().with("TransactionalId", topic);
        let given = call(
            address,
            (ApiKey::INIT_PRODUCER_ID, 1),
            &named.clone().with("TransactionTimeoutMs", TIMEOUT_MS),
        )
        .await?;
        let producer = Stamp { id: given.int("ProducerId"), epoch: given.i16("ProducerEpoch"), sequence: 0 };
        let entry = Struct::new().with("Name", topic);
        let added = Struct::new()
            .with("V3AndBelowTransactionalId", topic)
            .with("V3AndBelowProducerId", producer.id)
            .with("V3AndBelowProducerEpoch", producer.epoch)
            .with("V3AndBelowTopics", vec![entry.clone().with("Partitions", vec![Value::from(0)])]);
        call(address, (ApiKey::ADD_PARTITIONS_TO_TXN, 3), &added).await?;
        let mut batch = encode(records, producer).to_vec();
        restamp(&mut batch, 0, TRANSACTIONAL);
        let data = entry
            .with("PartitionData", vec![Struct::new().with("Index", 0).with("Records", Bytes::from(batch))]);
        call(
            address,
            (ApiKey::PRODUCE, 9),
            &named.with("Acks", -1).with("TimeoutMs", 30_000).with("TopicData", vec![data]),
        )
        .await?;
        Ok(Self { address: address.into(), id: topic.into(), producer })
    }

    /// Commits it on a new connection.
    pub async fn commit(self) -> Result<(), String> {
        let request = Struct::new()
            .with("TransactionalId", self.id)
            .with("ProducerId", self.producer.id)
            .with("ProducerEpoch", self.producer.epoch)
            .with("Committed", true);
        call(&self.address, (ApiKey::END_TXN, 3), &request).await.map(drop)
    }
}

/// The first one at any depth of an answer.
pub fn error_code(answer: &Struct) -> Option<i16> {
    answer.fields().find_map(|(name, _)| match name.ends_with("ErrorCode") {
        true => Some(answer.i16(name)).filter(|code| *code != 0),
        false => answer.structs(name).find_map(error_code),
    })
}

async fn call(address: &str, (key, version): (ApiKey, i16), request: &Struct) -> Result<Struct, String> {
    for _ in 0..ATTEMPTS {
        if let Ok(connection) = Connection::open(address, &ClientConfig::new([address])).await
            && let Ok(answer) = connection.call_up_to(key.0, version, request).await
        {
            match error_code(&answer) {
                None => return Ok(answer),
                Some(code) if codes::retriable(code) || code == CONCURRENT_TRANSACTIONS => {}
                Some(code) => return Err(format!("a transaction has error {code} at api key {key}")),
            }
        }
        tokio::time::sleep(BACKOFF).await;
    }
    Err(format!("a transaction gets no answer to api key {key}"))
}
