//! A transactional producer for recorded cases. It uses version 1 of the protocol, and writes to partition 0.

use super::broker::Broker;
use pointsman_sandbox::client::batch::{self, Record, Stamp};
use pointsman_wire::{ApiKey, Struct, Value, batch::TRANSACTIONAL, builder::restamp};
use std::collections::BTreeMap;

const TIMEOUT_MS: i32 = 600_000;

pub(super) struct Producer {
    client: Broker,
    /// Its `transactional.id`.
    pub(super) name: &'static str,
    /// Its id and epoch.
    pub(super) identity: (i64, i16),
    /// The next sequence number in each topic.
    sequences: BTreeMap<&'static str, i32>,
}

impl Producer {
    pub(super) fn new(client: Broker, name: &'static str) -> Result<Self, String> {
        let request = Struct::new().with("TransactionalId", name).with("TransactionTimeoutMs", TIMEOUT_MS);
        let answer = client.ask(ApiKey::INIT_PRODUCER_ID, 1, &request)?;
        let identity = (answer.int("ProducerId"), answer.i16("ProducerEpoch"));
        Ok(Self { client, name, identity, sequences: BTreeMap::new() })
    }

    /// Returns the offset of the record.
    pub(super) fn send(&mut self, topic: &'static str, key: &str, value: &str) -> Result<i64, String> {
        let (id, epoch) = self.identity;
        let partitions = Struct::new().with("Name", topic).with("Partitions", vec![Value::from(0)]);
        let addition = Struct::new()
            .with("V3AndBelowTransactionalId", self.name)
            .with("V3AndBelowProducerId", id)
            .with("V3AndBelowProducerEpoch", epoch)
            .with("V3AndBelowTopics", vec![partitions]);
        self.client.ask(ApiKey::ADD_PARTITIONS_TO_TXN, 3, &addition)?;
        let sequence = self.sequences.entry(topic).or_default();
        let record = Record::now(Some(key.to_owned().into()), Some(value.to_owned().into()));
        let mut bytes = batch::encode(&[record], Stamp { id, epoch, sequence: *sequence }).to_vec();
        restamp(&mut bytes, 0, TRANSACTIONAL);
        *sequence += 1;
        self.client.produce(topic, Value::Bytes(bytes.into()), Some(self.name))
    }

    pub(super) fn send_offset(
        &self,
        (group, topic): (&str, &str),
        offset: i64,
        metadata: &str,
    ) -> Result<(), String> {
        let request = signed(self.name, self.identity).with("GroupId", group);
        self.client.ask(ApiKey::ADD_OFFSETS_TO_TXN, 3, &request)?;
        let partition = Struct::new().with("CommittedOffset", offset).with("CommittedMetadata", metadata);
        let topic = Struct::new().with("Name", topic).with("Partitions", vec![partition]);
        self.client.ask(ApiKey::TXN_OFFSET_COMMIT, 2, &request.with("Topics", vec![topic])).map(drop)
    }

    pub(super) fn commit(&self) -> Result<(), String> {
        commit(&self.client, self.name, self.identity)
    }
}

/// Commits the transaction of any producer.
pub(super) fn commit(broker: &Broker, name: &str, identity: (i64, i16)) -> Result<(), String> {
    broker.ask(ApiKey::END_TXN, 3, &signed(name, identity).with("Committed", true)).map(drop)
}

fn signed(name: &str, (id, epoch): (i64, i16)) -> Struct {
    Struct::new().with("TransactionalId", name).with("ProducerId", id).with("ProducerEpoch", epoch)
}
