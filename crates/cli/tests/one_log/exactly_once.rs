//! An application that commits its positions in transactions, as a member of a group. What it has read is done when the transaction is committed.

use super::{Logs, Reader};
use crate::support::ground::{Ground, LIMIT, PARTITIONS, TOPIC};
use bytes::Bytes;
use pointsman_testkit::process::wait_for;
use pointsman_wire::{Struct, Value};
use std::{mem::take, time::Instant};

const OFFSET_FETCH: i16 = 9;
const JOIN_GROUP: i16 = 11;
const HEARTBEAT: i16 = 12;
const SYNC_GROUP: i16 = 14;
const INIT_PRODUCER_ID: i16 = 22;
const ADD_OFFSETS: i16 = 25;
const END_TXN: i16 = 26;
const TXN_OFFSET_COMMIT: i16 = 28;
const MEMBER_ID_REQUIRED: i16 = 79;
/// Errors of a coordinator after which clients ask again, and UNSTABLE_OFFSET_COMMIT.
const AGAIN: [i16; 5] = [14, 15, 16, 51, 88];
/// Version 0, one topic, no user data.
const SUBSCRIPTION: &[u8] = b"\0\0\0\0\0\x01\0\x06orders\xff\xff\xff\xff";

pub(super) struct Application {
    reader: Reader,
    member: String,
    generation: i32,
    /// Its transactional id, producer id and epoch.
    producer: Struct,
    /// Records whose transaction was committed, in order.
    pub(super) done: Vec<String>,
}

impl Application {
    pub(super) fn new(ground: &Ground) -> Self {
        let (reader, producer) = (Reader::new(ground), Struct::new());
        let mut own = Self { reader, member: String::new(), generation: -1, producer, done: Vec::new() };
        own.begin();
        own.join();
        own
    }

    /// Works until everything that is wanted is done.
    pub(super) fn run_until(&mut self, is_enough: impl Fn(&[String]) -> bool) {
        let begun = Instant::now();
        while !is_enough(&self.done) {
            let (done, positions) = (self.done.len(), &self.reader.positions);
            assert!(begun.elapsed() < LIMIT, "{done} records are done, at {positions:?}");
            self.work();
        }
    }

    fn work(&mut self) {
        let member = Struct::new().with("GroupId", "application").with("MemberId", &*self.member);
        if self.ask(HEARTBEAT, 3, &member.with("GenerationId", self.generation)).0 != 0 {
            return self.join();
        }
        self.reader.poll();
        if self.reader.count() == 0 {
            return;
        }
        let group = self.producer.clone().with("GroupId", "application");
        if self.ask(ADD_OFFSETS, 3, &group).0 == 0 && self.send_offsets() == 0 && self.end(true) == 0 {
            let read: Logs = take(&mut self.reader.read);
            self.done.extend(read.into_values().flatten().map(|(_, value)| value));
            return;
        }
        self.end(false);
        self.begin();
        self.rewind();
    }

    /// The answer, and the first error in it.
    fn ask(&mut self, key: i16, version: i16, body: &Struct) -> (i16, Struct) {
        let answer = wait_for(LIMIT, || {
            let answer = self.reader.connection.call(key, version, body)?;
            let code = error_in(&answer);
            if AGAIN.contains(&code) { Err(format!("api {key}: error {code}")) } else { Ok((code, answer)) }
        });
        answer.unwrap_or_else(|error| panic!("{error}"))
    }

    /// Gets an epoch of its own. What was open is aborted.
    fn begin(&mut self) {
        let id = Struct::new().with("TransactionalId", "application");
        let nobody = id.clone().with("ProducerId", -1).with("ProducerEpoch", -1);
        let (code, answer) = self.ask(INIT_PRODUCER_ID, 3, &nobody.with("TransactionTimeoutMs", 60_000));
        assert_eq!(code, 0, "{answer:?}");
        let (producer, epoch) = (answer.int("ProducerId"), answer.i16("ProducerEpoch"));
        self.producer = id.with("ProducerId", producer).with("ProducerEpoch", epoch);
    }

    /// Joins the group, whose only member it is, and goes on where that has committed.
    fn join(&mut self) {
        let joined = wait_for(LIMIT, || self.try_join());
        joined.unwrap_or_else(|error| panic!("{error}"));
        self.rewind();
    }

    fn try_join(&mut self) -> Result<(), String> {
        let protocol = Struct::new().with("Name", "range").with("Metadata", Bytes::from_static(SUBSCRIPTION));
        let body = Struct::new()
            .with("GroupId", "application")
            .with("SessionTimeoutMs", 30_000)
            .with("RebalanceTimeoutMs", 30_000)
            .with("MemberId", &*self.member)
            .with("ProtocolType", "consumer")
            .with("Protocols", vec![protocol]);
        let (code, answer) = self.ask(JOIN_GROUP, 4, &body);
        let id = if matches!(code, 0 | MEMBER_ID_REQUIRED) { answer.str("MemberId") } else { "" };
        (self.member, self.generation) = (id.to_owned(), answer.i32("GenerationId"));
        if code != 0 {
            return Err(format!("JoinGroup: error {code}"));
        }
        let assignment = Struct::new().with("MemberId", id).with("Assignment", Bytes::from_static(b"all"));
        let body = Struct::new()
            .with("GroupId", "application")
            .with("GenerationId", self.generation)
            .with("MemberId", id)
            .with("Assignments", vec![assignment]);
        let code = self.ask(SYNC_GROUP, 3, &body).0;
        if code == 0 { Ok(()) } else { Err(format!("SyncGroup: error {code}")) }
    }

    /// Goes back to what was committed.
    fn rewind(&mut self) {
        let indexes: Vec<Value> = (0_i32..).take(PARTITIONS).map(Value::from).collect();
        let topic = Struct::new().with("Name", TOPIC).with("PartitionIndexes", indexes);
        let body = Struct::new().with("GroupId", "application").with("Topics", vec![topic]);
        let (code, answer) = self.ask(OFFSET_FETCH, 7, &body.with("RequireStable", true));
        assert_eq!(code, 0, "{answer:?}");
        for reported in answer.structs("Topics").flat_map(|topic| topic.structs("Partitions")) {
            let index = usize::try_from(reported.i32("PartitionIndex")).expect("an index");
            self.reader.positions[index] = reported.int("CommittedOffset").max(0);
        }
        self.reader.read.clear();
    }

    /// Returns the error, if there is one.
    fn send_offsets(&mut self) -> i16 {
        let partition = |(index, position): (i32, &i64)| {
            let partition = Struct::new().with("PartitionIndex", index).with("CommittedOffset", *position);
            partition.with("CommittedLeaderEpoch", -1).with("CommittedMetadata", "")
        };
        let partitions: Vec<Struct> = (0..).zip(&self.reader.positions).map(partition).collect();
        let topic = Struct::new().with("Name", TOPIC).with("Partitions", partitions);
        let body = self.producer.clone().with("GroupId", "application").with("Topics", vec![topic]);
        let body = body.with("MemberId", &*self.member).with("GenerationIdOrMemberEpoch", self.generation);
        self.ask(TXN_OFFSET_COMMIT, 3, &body).0
    }

    fn end(&mut self, commit: bool) -> i16 {
        let body = self.producer.clone().with("Committed", commit);
        self.ask(END_TXN, 3, &body).0
    }
}

/// The first error in an answer, or 0.
fn error_in(answer: &Struct) -> i16 {
    let partitions = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
    let codes = std::iter::once(answer).chain(partitions).map(|part| part.i16("ErrorCode"));
    codes.fold(0, |first, code| if first == 0 { code } else { first })
}
