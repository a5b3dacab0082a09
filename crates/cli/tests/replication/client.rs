//! A blocking client with one connection: to Pointsman, or to the only broker of a cluster. It retries every error until a deadline.

use crate::support::{ground::LIMIT, raw::Raw};
use bytes::Bytes;
use pointsman_core::log::copy::{Fetched, FetchedBatch};
use pointsman_sandbox::client::batch::{Record, Stamp, StoredRecord, decode, encode};
use pointsman_testkit::process::wait_for;
use pointsman_wire::{
    Struct, Value,
    batch::TRANSACTIONAL,
    builder::{Builder, restamp},
    codec::Codec,
};
use std::{cell::RefCell, fmt::Debug, net::SocketAddr};

/// An API's key and version.
type Api = (i16, i16);
/// A topic and an index.
pub(crate) type Partition<'a> = (&'a str, i32);

pub(super) const PRODUCE: Api = (0, 7);
const FIND_COORDINATOR: Api = (10, 2);
const FETCH: Api = (1, 11);
pub(super) const LIST_OFFSETS: Api = (2, 4);
const METADATA: Api = (3, 12);
const OFFSET_COMMIT: Api = (8, 6);
const OFFSET_FETCH: Api = (9, 5);
const JOIN_GROUP: Api = (11, 3);
const HEARTBEAT: Api = (12, 2);
const SYNC_GROUP: Api = (14, 2);
const DESCRIBE_GROUPS: Api = (15, 2);
const CREATE_TOPICS: Api = (19, 4);
const DELETE_TOPICS: Api = (20, 3);
const DELETE_RECORDS: Api = (21, 1);
const INIT_PRODUCER_ID: Api = (22, 1);
pub(super) const ADD_PARTITIONS: Api = (24, 3);
pub(super) const ADD_OFFSETS: Api = (25, 3);
pub(super) const END_TXN: Api = (26, 3);
pub(super) const TXN_OFFSET_COMMIT: Api = (28, 2);
const DESCRIBE_CONFIGS: Api = (32, 2);
const CREATE_PARTITIONS: Api = (37, 1);
const DELETE_GROUPS: Api = (42, 1);
pub(super) const ALTER_CONFIGS: Api = (44, 1);
const OFFSET_DELETE: Api = (47, 0);

pub(crate) struct Client(RefCell<Raw>);

/// An open transaction, with a producer epoch of its own.
pub(super) struct Transaction<'a> {
    client: &'a Client,
    producer: Stamp,
}

impl Client {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self(Raw::new(address, None).into())
    }

    pub(super) fn with_id(mut self, client_id: &'static str) -> Self {
        self.0.get_mut().client_id = client_id;
        self
    }

    /// Writes one [`batch`], and returns its offset.
    pub(crate) fn write(&self, to: Partition<'_>, words: &str) -> i64 {
        self.produce(to, batch(words, Stamp::NONE), None)
    }

    pub(super) fn produce(&self, to: Partition<'_>, batch: Bytes, transaction: Option<&str>) -> i64 {
        self.produce_in(PRODUCE, to, batch, transaction)
    }

    pub(super) fn produce_in(
        &self,
        api: Api,
        (topic, index): Partition<'_>,
        batch: Bytes,
        transaction: Option<&str>,
    ) -> i64 {
        let topic = named(topic)
            .with("PartitionData", vec![Struct::new().with("Index", index).with("Records", batch)]);
        let request =
            patient().with("Acks", -1).with("TransactionalId", transaction).with("TopicData", vec![topic]);
        first(&self.call(api, &request), ["Responses", "PartitionResponses"]).int("BaseOffset")
    }

    /// Sends one batch once, and returns its error code.
    pub(crate) fn try_write(&self, (topic, index): Partition<'_>, words: &str) -> i16 {
        let partition = Struct::new().with("Index", index).with("Records", batch(words, Stamp::NONE));
        let request = patient()
            .with("Acks", -1)
            .with("TopicData", vec![named(topic).with("PartitionData", vec![partition])]);
        let answer = self.0.borrow_mut().call_up_to(PRODUCE.0, PRODUCE.1, &request).expect("an answer");
        first(&answer, ["Responses", "PartitionResponses"]).i16("ErrorCode")
    }

    /// What a new `read_committed` consumer gets. It has to reach the high watermark.
    pub(crate) fn records(&self, of: Partition<'_>) -> Vec<StoredRecord> {
        until(|| {
            let (mut next, end, mut all) = (self.offset(of, -2)?, self.offset(of, -1)?, Vec::new());
            while next < end {
                let fetched = self.fetch(of, next)?;
                let batches = fetched.batches().expect("batches");
                for batch in batches.iter().filter(|batch| batch.is_committed) {
                    all.extend(decode(&recoded(batch, Codec::None), next).expect("records").records);
                }
                next = batches
                    .last()
                    .map(FetchedBatch::end)
                    .filter(|after| *after > next)
                    .ok_or_else(|| format!("nothing at {next} of {end}"))?;
            }
            Ok(all)
        })
    }

    /// Those records as words.
    pub(super) fn read(&self, of: Partition<'_>) -> String {
        Vec::from_iter(self.records(of).iter().map(|stored| word(&stored.record))).join(" ")
    }

    /// Those that a consumer at this offset has yet to get.
    pub(super) fn read_from(&self, of: Partition<'_>, offset: i64) -> String {
        let unread = self.records(of).into_iter().filter(|stored| stored.offset >= offset);
        Vec::from_iter(unread.map(|stored| word(&stored.record))).join(" ")
    }

    /// The highest timestamp in each of the first batches.
    pub(super) fn timestamps(&self, of: Partition<'_>) -> Vec<i64> {
        until(|| self.fetch(of, 0)).batches().expect("batches").iter().map(FetchedBatch::timestamp).collect()
    }

    /// Those records as `offset:word`.
    pub(super) fn numbered(&self, of: Partition<'_>) -> String {
        Vec::from_iter(
            self.records(of).iter().map(|stored| format!("{}:{}", stored.offset, word(&stored.record))),
        )
        .join(" ")
    }

    #[track_caller]
    pub(super) fn until_read(&self, of: Partition<'_>, words: &str) {
        until_eq(|| self.read(of), &words);
    }

    pub(super) fn fetch(&self, (topic, index): Partition<'_>, offset: i64) -> Result<Fetched, String> {
        let partition = Struct::new()
            .with("Partition", index)
            .with("FetchOffset", offset)
            .with("PartitionMaxBytes", 1 << 20);
        let topic = Struct::new().with("Topic", topic).with("Partitions", vec![partition]);
        let request =
            Struct::new().with("ReplicaId", -1).with("IsolationLevel", 1).with("Topics", vec![topic]);
        Ok(first(&self.try_call(FETCH, &request)?, ["Responses", "Partitions"]).into())
    }

    pub(super) fn offset(&self, of: Partition<'_>, time: i64) -> Result<i64, String> {
        let request = Struct::new().with("ReplicaId", -1).with("Topics", topics(of, "Timestamp", time));
        Ok(first(&self.try_call(LIST_OFFSETS, &request)?, ["Topics", "Partitions"]).int("Offset"))
    }

    pub(crate) fn topic_id(&self, topic: &str) -> [u8; 16] {
        let answer = self.call(METADATA, &Struct::new().with("Topics", vec![named(topic)]));
        answer.structs("Topics").next().expect("the topic").uuid("TopicId")
    }

    pub(super) fn leader_epoch(&self, (topic, index): Partition<'_>) -> i32 {
        let answer = self.call(METADATA, &Struct::new().with("Topics", vec![named(topic)]));
        let mut all = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        all.find(|partition| partition.i32("PartitionIndex") == index)
            .expect("the partition")
            .i32("LeaderEpoch")
    }

    /// Commits without joining the group.
    pub(super) fn commit(&self, group: &str, of: Partition<'_>, offset: i64) {
        self.call(
            OFFSET_COMMIT,
            &Struct::new().with("GroupId", group).with("Topics", topics(of, "CommittedOffset", offset)),
        );
    }

    /// The same with metadata.
    pub(super) fn commit_with(&self, group: &str, of: Partition<'_>, offset: i64, metadata: &str) {
        self.commit_field(group, of, offset, ("CommittedMetadata", &metadata.into()));
    }

    /// The same with a leader epoch.
    pub(super) fn commit_in(&self, group: &str, of: Partition<'_>, offset: i64, epoch: i32) {
        self.commit_field(group, of, offset, ("CommittedLeaderEpoch", &epoch.into()));
    }

    fn commit_field(
        &self,
        group: &str,
        of: Partition<'_>,
        offset: i64,
        (field, value): (&'static str, &Value),
    ) {
        let mut topics = topics(of, "CommittedOffset", offset);
        for partition in topics[0].structs_mut("Partitions") {
            partition.set(field, value.clone());
        }
        self.call(OFFSET_COMMIT, &Struct::new().with("GroupId", group).with("Topics", topics));
    }

    pub(super) fn delete_group(&self, group: &str) {
        self.call(DELETE_GROUPS, &Struct::new().with("GroupsNames", vec![Value::from(group)]));
    }

    pub(super) fn delete_commit(&self, group: &str, of: Partition<'_>) {
        let topic = named(of.0).with("Partitions", vec![Struct::new().with("PartitionIndex", of.1)]);
        self.call(OFFSET_DELETE, &Struct::new().with("GroupId", group).with("Topics", vec![topic]));
    }

    /// Becomes a member of a group, with a session that outlasts any test. Returns the fields that name it.
    pub(super) fn join(&self, group: &str) -> Struct {
        self.join_with(group, "range")
    }

    pub(super) fn join_with(&self, group: &str, assignor: &str) -> Struct {
        let protocol = Struct::new().with("Name", assignor).with("Metadata", Bytes::from_static(&[0; 10]));
        let named = Struct::new().with("GroupId", group);
        let join = named.clone().with("ProtocolType", "consumer").with("Protocols", vec![protocol]);
        let joined = self
            .call(JOIN_GROUP, &join.with("SessionTimeoutMs", 1_800_000).with("RebalanceTimeoutMs", 60_000));
        let member =
            named.with("MemberId", joined.str("MemberId")).with("GenerationId", joined.i32("GenerationId"));
        self.call(SYNC_GROUP, &member);
        member
    }

    /// The state of a group, and the number of its members.
    pub(super) fn members(&self, group: &str) -> (String, usize) {
        self.call(FIND_COORDINATOR, &Struct::new().with("Key", group));
        let answer = self.call(DESCRIBE_GROUPS, &Struct::new().with("Groups", vec![Value::from(group)]));
        let found = answer.structs("Groups").next().expect("the group");
        (found.str("GroupState").to_owned(), found.structs("Members").count())
    }

    /// The error code of one heartbeat.
    pub(super) fn heartbeat(&self, member: &Struct) -> i16 {
        self.0.borrow_mut().call(HEARTBEAT.0, HEARTBEAT.1, member).expect("an answer").i16("ErrorCode")
    }

    pub(super) fn commit_as(&self, member: &Struct, of: Partition<'_>, offset: i64) {
        let request =
            Struct::new().with("GroupId", member.str("GroupId")).with("MemberId", member.str("MemberId"));
        let request = request.with("GenerationIdOrMemberEpoch", member.i32("GenerationId"));
        self.call(OFFSET_COMMIT, &request.with("Topics", topics(of, "CommittedOffset", offset)));
    }

    pub(crate) fn committed(&self, group: &str, of: Partition<'_>) -> i64 {
        self.commit_of(group, of).int("CommittedOffset")
    }

    pub(crate) fn metadata(&self, group: &str, of: Partition<'_>) -> String {
        self.commit_of(group, of).str("Metadata").to_owned()
    }

    pub(super) fn committed_epoch(&self, group: &str, of: Partition<'_>) -> i32 {
        self.commit_of(group, of).i32("CommittedLeaderEpoch")
    }

    fn commit_of(&self, group: &str, (topic, index): Partition<'_>) -> Struct {
        let topic = named(topic).with("PartitionIndexes", vec![Value::from(index)]);
        let answer =
            self.call(OFFSET_FETCH, &Struct::new().with("GroupId", group).with("Topics", vec![topic]));
        first(&answer, ["Topics", "Partitions"])
    }

    pub(super) fn create(&self, topic: &str, partitions: i32, settings: &[(&str, &str)]) {
        let topic = named(topic)
            .with("NumPartitions", partitions)
            .with("ReplicationFactor", -1)
            .with("Configs", configs(settings));
        self.call(CREATE_TOPICS, &Struct::new().with("Topics", vec![topic]));
    }

    pub(super) fn grow(&self, topic: &str, partitions: i32) {
        let topic = named(topic).with("Count", partitions).with("Assignments", Value::Null);
        self.call(CREATE_PARTITIONS, &patient().with("Topics", vec![topic]));
    }

    pub(super) fn delete(&self, topic: &str) {
        self.call(DELETE_TOPICS, &patient().with("TopicNames", vec![Value::from(topic)]));
    }

    pub(super) fn delete_before(&self, of: Partition<'_>, offset: i64) {
        self.call(DELETE_RECORDS, &patient().with("Topics", topics(of, "Offset", offset)));
    }

    pub(crate) fn set(&self, topic: &str, name: &str, value: &str) {
        self.call(ALTER_CONFIGS, &resource(topic, "Configs", configs(&[(name, value)]).into()));
    }

    pub(super) fn unset(&self, topic: &str, name: &str) {
        let removal = named(name).with("ConfigOperation", 1).with("Value", Value::Null);
        self.call(ALTER_CONFIGS, &resource(topic, "Configs", vec![removal].into()));
    }

    /// Changes a setting of all brokers.
    pub(super) fn set_default(&self, name: &str, value: &str) {
        let brokers = Struct::new().with("ResourceType", 4).with("ResourceName", "");
        self.call(
            ALTER_CONFIGS,
            &Struct::new().with("Resources", vec![brokers.with("Configs", configs(&[(name, value)]))]),
        );
    }

    /// The settings that a topic has itself, as sorted words `name=value`.
    pub(crate) fn overrides(&self, topic: &str) -> String {
        let answer = self.call(DESCRIBE_CONFIGS, &resource(topic, "ConfigurationKeys", Value::Null));
        let all = answer.structs("Results").flat_map(|topic| topic.structs("Configs"));
        let own = all.filter(|setting| setting.int("ConfigSource") == 1);
        let mut words =
            Vec::from_iter(own.map(|setting| format!("{}={}", setting.str("Name"), setting.str("Value"))));
        words.sort();
        words.join(" ")
    }

    pub(super) fn setting(&self, topic: &str, name: &str) -> String {
        let answer = self
            .call(DESCRIBE_CONFIGS, &resource(topic, "ConfigurationKeys", vec![Value::from(name)].into()));
        first(&answer, ["Results", "Configs"]).str("Value").into()
    }

    pub(super) fn producer(&self, transaction: Option<&str>) -> Stamp {
        let answer = self.call(
            INIT_PRODUCER_ID,
            &Struct::new().with("TransactionalId", transaction).with("TransactionTimeoutMs", 600_000),
        );
        Stamp { id: answer.int("ProducerId"), epoch: answer.i16("ProducerEpoch"), sequence: 0 }
    }

    /// Begins a transaction with one batch.
    pub(super) fn begin(&self, to: Partition<'_>, words: &str) -> Transaction<'_> {
        let producer = self.producer(Some(Transaction::ID));
        let request = Struct::new()
            .with("V3AndBelowTransactionalId", Transaction::ID)
            .with("V3AndBelowProducerId", producer.id)
            .with("V3AndBelowProducerEpoch", producer.epoch)
            .with("V3AndBelowTopics", vec![named(to.0).with("Partitions", vec![Value::from(to.1)])]);
        self.call(ADD_PARTITIONS, &request);
        let mut batch = batch(words, producer).to_vec();
        restamp(&mut batch, 0, TRANSACTIONAL);
        self.produce(to, batch.into(), Some(Transaction::ID));
        Transaction { client: self, producer }
    }

    /// The same in version 2 of the protocol, under a transactional id of its own.
    pub(super) fn begin_with_batch(&self, id: &str, to: Partition<'_>, words: &str) {
        let mut batch = batch(words, self.producer(Some(id))).to_vec();
        restamp(&mut batch, 0, TRANSACTIONAL);
        self.produce_in((PRODUCE.0, 12), to, batch.into(), Some(id));
    }

    pub(super) fn call(&self, api: Api, request: &Struct) -> Struct {
        // A cluster has no coordinator before somebody has asked for one.
        let keys = [request.str("GroupId"), request.str("TransactionalId")];
        for (kind, key) in (0..).zip(keys).filter(|(_, key)| !key.is_empty()) {
            until(|| self.try_call(FIND_COORDINATOR, &Struct::new().with("Key", key).with("KeyType", kind)));
        }
        until(|| self.try_call(api, request))
    }

    pub(super) fn try_call(&self, (key, version): Api, request: &Struct) -> Result<Struct, String> {
        let answer = self.0.borrow_mut().call_up_to(key, version, request)?;
        if has_error(&answer) { Err(format!("api {key}: {answer:?}")) } else { Ok(answer) }
    }
}

impl Transaction<'_> {
    const ID: &'static str = "application";

    pub(super) fn with_offset(self, group: &str, of: Partition<'_>, offset: i64) -> Self {
        let request = self.request().with("GroupId", group);
        self.client.call(ADD_OFFSETS, &request);
        self.client.call(TXN_OFFSET_COMMIT, &request.with("Topics", topics(of, "CommittedOffset", offset)));
        self
    }

    /// The same transaction on another connection.
    pub(super) fn through(self, client: &Client) -> Transaction<'_> {
        Transaction { client, producer: self.producer }
    }

    /// A further batch.
    pub(super) fn write(&self, to: Partition<'_>, words: &str, sequence: i32) {
        let mut batch = batch(words, Stamp { sequence, ..self.producer }).to_vec();
        restamp(&mut batch, 0, TRANSACTIONAL);
        self.client.produce(to, batch.into(), Some(Self::ID));
    }

    pub(super) fn commit(self) {
        self.client.call(END_TXN, &self.request().with("Committed", true));
    }

    pub(super) fn abort(self) {
        self.client.call(END_TXN, &self.request().with("Committed", false));
    }

    fn request(&self) -> Struct {
        Struct::new()
            .with("TransactionalId", Self::ID)
            .with("ProducerId", self.producer.id)
            .with("ProducerEpoch", self.producer.epoch)
    }
}

#[track_caller]
pub(super) fn until<T>(check: impl FnMut() -> Result<T, String>) -> T {
    wait_for(LIMIT, check).expect("a condition")
}

#[track_caller]
pub(super) fn until_eq<T: PartialEq<U> + Debug, U: Debug>(look: impl Fn() -> T, expected: &U) {
    until(|| match look() {
        found if found == *expected => Ok(()),
        found => Err(format!("found {found:?}, expected {expected:?}")),
    });
}

/// A record for each word: `value`, `key=value`, or `key=` for a tombstone.
pub(super) fn batch(words: &str, producer: Stamp) -> Bytes {
    let bytes = |text: &str| (!text.is_empty()).then(|| Bytes::from(text.to_owned()));
    let pairs = words.split(' ').map(|word| word.split_once('=').unwrap_or(("", word)));
    encode(&Vec::from_iter(pairs.map(|(key, value)| Record::now(bytes(key), bytes(value)))), producer)
}

pub(super) fn recoded(batch: &FetchedBatch<'_>, codec: Codec) -> Bytes {
    let mut builder = Builder::default();
    let read = batch.each(|record| {
        builder.push(record);
        Ok(())
    });
    read.expect("a sound batch");
    builder.finish(codec).expect("a batch").into()
}

/// A filler is `_`.
fn word(record: &Record) -> String {
    let [key, value] = [&record.key, &record.value]
        .map(|bytes| String::from_utf8_lossy(bytes.as_deref().unwrap_or_default()));
    match &*key {
        "" => value.into(),
        "__pointsman_filler" => "_".into(),
        key => format!("{key}={value}"),
    }
}

fn named(name: &str) -> Struct {
    Struct::new().with("Name", name)
}

fn patient() -> Struct {
    Struct::new().with("TimeoutMs", 60_000)
}

pub(super) fn topics((topic, index): Partition<'_>, field: &'static str, value: i64) -> Vec<Struct> {
    vec![
        named(topic).with("Partitions", vec![Struct::new().with("PartitionIndex", index).with(field, value)]),
    ]
}

fn configs(settings: &[(&str, &str)]) -> Vec<Struct> {
    settings.iter().map(|(name, value)| named(name).with("Value", *value)).collect()
}

fn resource(topic: &str, field: &'static str, value: Value) -> Struct {
    Struct::new().with(
        "Resources",
        vec![Struct::new().with("ResourceType", 2).with("ResourceName", topic).with(field, value)],
    )
}

pub(super) fn first(answer: &Struct, [outer, inner]: [&str; 2]) -> Struct {
    answer
        .structs(outer)
        .flat_map(|of| of.structs(inner))
        .next()
        .unwrap_or_else(|| panic!("no {inner}: {answer:?}"))
        .clone()
}

fn has_error(answer: &Struct) -> bool {
    answer.fields().any(|(name, _)| {
        (name.ends_with("ErrorCode") && answer.int(name) != 0) || answer.structs(name).any(has_error)
    })
}
