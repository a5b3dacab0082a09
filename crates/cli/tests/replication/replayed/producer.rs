//! A transactional producer of either protocol. It can use any connection, as Flink's does after a restore.

use super::super::client::*;
use pointsman_sandbox::client::batch::Stamp;
use pointsman_wire::{Struct, Value, batch::TRANSACTIONAL, builder::restamp};
use std::collections::BTreeMap;

#[derive(Clone)]
pub(super) struct Producer {
    pub(super) name: &'static str,
    /// Of the transaction protocol.
    version: i16,
    stamp: Stamp,
    sequences: BTreeMap<Partition<'static>, i32>,
}

impl Producer {
    pub(super) fn new(client: &Client, name: &'static str, version: i16) -> Self {
        Self { name, version, stamp: client.producer(Some(name)), sequences: BTreeMap::new() }
    }

    /// Version 1 of the protocol adds a partition before its first record.
    pub(super) fn add(&self, client: &Client, to: Partition<'_>) {
        if self.version == 1 {
            let topic = Struct::new().with("Name", to.0).with("Partitions", vec![Value::from(to.1)]);
            let request = Struct::new()
                .with("V3AndBelowTransactionalId", self.name)
                .with("V3AndBelowProducerId", self.stamp.id)
                .with("V3AndBelowProducerEpoch", self.stamp.epoch)
                .with("V3AndBelowTopics", vec![topic]);
            client.call(ADD_PARTITIONS, &request);
        }
    }

    /// Writes one record, and returns its offset.
    pub(super) fn send(&mut self, client: &Client, to: Partition<'static>, word: &str) -> i64 {
        self.add(client, to);
        let sequence = self.sequences.entry(to).or_default();
        let mut batch = batch(word, Stamp { sequence: *sequence, ..self.stamp }).to_vec();
        restamp(&mut batch, 0, TRANSACTIONAL);
        *sequence += 1;
        client.produce_in((PRODUCE.0, 10 + self.version), to, batch.into(), Some(self.name))
    }

    /// For the group with its own name.
    pub(super) fn send_offset(&self, client: &Client, of: Partition<'_>, offset: i64) {
        let request = self.signed().with("GroupId", self.name);
        if self.version == 1 {
            client.call(ADD_OFFSETS, &request);
        }
        client.call(
            (TXN_OFFSET_COMMIT.0, 3 * self.version - 1),
            &request.with("Topics", topics(of, "CommittedOffset", offset)),
        );
    }

    /// One attempt to send an offset of `orders` as a member, with version 2 of the protocol.
    pub(super) fn send_as(&self, client: &Client, member: &Struct, offset: i64) -> Result<Struct, String> {
        let request =
            self.signed().with("GroupId", member.str("GroupId")).with("MemberId", member.str("MemberId"));
        let request = request.with("GenerationIdOrMemberEpoch", member.i32("GenerationId"));
        client.try_call(
            (TXN_OFFSET_COMMIT.0, 5),
            &request.with("Topics", topics(("orders", 0), "CommittedOffset", offset)),
        )
    }

    pub(super) fn commit(&mut self, client: &Client) {
        self.end(client, true);
    }

    pub(super) fn abort(&mut self, client: &Client) {
        self.end(client, false);
    }

    /// The answer to one commit, if that is an error.
    pub(super) fn refusal(&self, client: &Client) -> Option<String> {
        client.try_call((END_TXN.0, 3 + self.version), &self.ending(true)).err()
    }

    fn end(&mut self, client: &Client, commits: bool) {
        let answer = client.call((END_TXN.0, 3 + self.version), &self.ending(commits));
        if self.version == 2 {
            (self.stamp.id, self.stamp.epoch) = (answer.int("ProducerId"), answer.i16("ProducerEpoch"));
            self.sequences.clear();
        }
    }

    fn ending(&self, commits: bool) -> Struct {
        self.signed().with("Committed", commits)
    }

    fn signed(&self) -> Struct {
        Struct::new()
            .with("TransactionalId", self.name)
            .with("ProducerId", self.stamp.id)
            .with("ProducerEpoch", self.stamp.epoch)
    }
}
