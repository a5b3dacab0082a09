//! One log per partition: the primary holds its first 200 records, the secondary those since the switch.
//!
//! The clusters have logs of batches, and answer from them. A consumer reads on where it is, and knows of no cluster.

mod acknowledgements;
mod created_again;
mod origins;
mod outage;
pub(crate) mod synchronous;
mod waits;

use crate::{
    bodies::{TopicPartitions, code, each, errors, fetch, good, list_offsets, of, offset_for_leader_epoch},
    harness::{BASE, MS, Rig, Sent, address},
};
use bytes::Bytes;
use pointsman_core::{
    log::{ClusterId, Clusters, Logs},
    snapshot::OneLog,
};
use pointsman_wire::{
    batch::{BASE_TIMESTAMP_AT, BatchEvent, BatchHeader, Batches, LAST_OFFSET_DELTA_AT},
    sample::record_batch,
    value::Struct,
};
use std::{ops::Range, sync::Arc};
use uuid::Uuid;

pub(crate) const FETCH: i16 = 1;
const LIST_OFFSETS: i16 = 2;
const DELETE_RECORDS: i16 = 21;
const OFFSET_FOR_LEADER_EPOCH: i16 = 23;

pub(crate) const PRIMARY: ClusterId = ClusterId(0);
pub(crate) const SECONDARY: ClusterId = ClusterId(1);
/// The secondary had 70 records of its own before it took over.
pub(crate) const SPANS: &str = "0:0:0:200;201:1:70:";
pub(crate) const ONE: TopicPartitions<'static> = &[("orders", &[0])];
/// Records of a batch.
const BATCH: i64 = 10;

/// Logs of both clusters for each partition of `orders` and `lines`.
fn logs(spans: &str) -> Logs {
    let mut logs = Logs::default();
    for topic in ["orders", "lines"] {
        logs.set(topic.into(), (0..3).map(|_| spans.parse().expect("spans")).collect());
    }
    logs
}

/// What the control plane says after the switch to the secondary.
pub(crate) fn one_log(rig: &Rig, spans: &str) -> OneLog {
    let [primary, secondary] = rig.terms();
    OneLog {
        clusters: Clusters::new(SECONDARY, [PRIMARY, SECONDARY]),
        logs: logs(spans),
        terms: vec![(PRIMARY, primary), (SECONDARY, secondary)],
        ..OneLog::default()
    }
}

/// A connection after the switch.
pub(crate) fn after_switch(spans: &str) -> Rig {
    let mut rig = Rig::new();
    rig.one_log = Some(Arc::new(one_log(&rig, spans)));
    rig.switch();
    rig
}

/// Changes what the control plane says.
pub(crate) fn change(rig: &mut Rig, change: impl FnOnce(&mut OneLog)) {
    let mut one_log = rig.one_log.as_deref().cloned().expect("there is one");
    change(&mut one_log);
    rig.one_log = Some(Arc::new(one_log));
    rig.publish();
}

pub(crate) fn cluster_of(rig: &Rig, sent: &Sent) -> ClusterId {
    let is_primary = rig.session.address(sent.to) == Some(address("primary", sent.node));
    if is_primary { PRIMARY } else { SECONDARY }
}

/// What a cluster has of each partition.
#[derive(Clone)]
struct Stored {
    /// Offsets, in steps of [`BATCH`].
    batches: Vec<i64>,
    end: i64,
    epoch: i32,
}

impl Stored {
    fn new(offsets: Range<i64>, epoch: i32) -> Self {
        let end = offsets.end;
        Self { batches: offsets.step_by(usize::try_from(BATCH).expect("small")).collect(), end, epoch }
    }

    /// The broker's answer: at most `most` batches, from the one with the offset on.
    fn answer(&self, sent: &Sent, cluster: ClusterId, most: usize) -> Struct {
        let mut offsets = asked(sent, "FetchOffset").into_iter();
        let mut body = good(sent);
        for partition in body.structs_mut("Responses").flat_map(|topic| topic.structs_mut("Partitions")) {
            let from = offsets.next().expect("one for each");
            let found = self.batches.iter().filter(|batch| *batch + BATCH > from).take(most);
            let records: Vec<u8> = found.flat_map(|offset| self.batch(*offset, cluster)).collect();
            partition.set("Records", Bytes::from(records));
            partition.set("HighWatermark", self.end);
            partition.set("LastStableOffset", self.end);
            partition.set("LogStartOffset", self.batches.first().copied().unwrap_or(self.end));
        }
        body
    }

    /// Its time says which records it has.
    fn batch(&self, offset: i64, cluster: ClusterId) -> Vec<u8> {
        let mut batch = record_batch(offset, self.epoch).to_vec();
        batch[LAST_OFFSET_DELTA_AT..][..4].copy_from_slice(&9_i32.to_be_bytes());
        batch[BASE_TIMESTAMP_AT..][..8].copy_from_slice(&mark(cluster, offset).to_be_bytes());
        batch
    }
}

fn mark(cluster: ClusterId, offset: i64) -> i64 {
    i64::from(cluster.0) * 1_000_000 + offset
}

/// A field of each partition of a request that left.
fn asked(sent: &Sent, field: &str) -> Vec<i64> {
    let partitions = sent.body.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
    partitions.map(|partition| partition.int(field)).collect()
}

pub(crate) fn fetch_at(places: TopicPartitions<'_>, offset: i64) -> Struct {
    let mut body = fetch(places);
    let partitions = body.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions"));
    partitions.for_each(|partition| partition.set("FetchOffset", offset));
    body
}

/// A consumer of one partition.
struct Consumer {
    position: i64,
    /// The marks of the batches that it got, and the leader epochs of these.
    read: Vec<(i64, i32)>,
}

impl Consumer {
    fn at(position: i64) -> Self {
        Self { position, read: Vec::new() }
    }

    /// Fetches once. Returns the high watermark that it is shown.
    fn poll(&mut self, rig: &mut Rig, clusters: [&Stored; 2], most: usize) -> i64 {
        rig.ask(FETCH, 12, &fetch_at(ONE, self.position));
        for sent in rig.sent() {
            let cluster = cluster_of(rig, &sent);
            rig.answer(&sent, &clusters[usize::from(cluster.0)].answer(&sent, cluster, most));
        }
        let reply = rig.reply();
        assert_eq!(errors(FETCH, &reply), [code("orders", 0, 0)]);
        let partition = reply.structs("Responses").flat_map(|t| t.structs("Partitions")).next().expect("one");
        self.take(partition.bytes("Records").expect("records"));
        partition.int("HighWatermark")
    }

    fn take(&mut self, records: &[u8]) {
        let mut batches = Batches::new(records.len());
        while let BatchEvent::Header { at, header, .. } = next(&mut batches, records) {
            let header: BatchHeader = header.expect("format 2");
            assert!(header.last_offset() >= self.position, "{header:?} lies before {}", self.position);
            self.position = header.last_offset() + 1;
            let time = records[at + BASE_TIMESTAMP_AT..][..8].try_into().map(i64::from_be_bytes);
            self.read.push((time.expect("eight bytes"), header.partition_leader_epoch));
        }
    }
}

/// The next header, or the end.
fn next(batches: &mut Batches, records: &[u8]) -> BatchEvent {
    loop {
        match batches.next(&records[batches.position()..]).expect("batches").expect("all of them") {
            BatchEvent::Body { .. } => {}
            event => return event,
        }
    }
}

#[test]
fn a_consumer_reads_one_span_to_its_end_and_goes_on_in_the_next() {
    for most in [1, 3, 100] {
        let mut rig = after_switch(SPANS);
        // Records that an instance wrote late on the primary stand in no span.
        let (primary, secondary) = (Stored::new(0..230, 3), Stored::new(0..130, 5));
        let mut consumer = Consumer::at(0);
        let marks = watermarks(&mut consumer, &mut rig, [&primary, &secondary], most);
        let old = (0..200).step_by(10).map(|offset| (mark(PRIMARY, offset), -1));
        let new = (70..130).step_by(10).map(|offset| (mark(SECONDARY, offset), BASE + 5));
        assert_eq!(consumer.read, old.chain(new).collect::<Vec<_>>(), "{most} batches at once");
        assert_eq!((consumer.position, marks.last()), (261, Some(&261)));
    }
}

/// Polls until the consumer has read everything.
fn watermarks(consumer: &mut Consumer, rig: &mut Rig, clusters: [&Stored; 2], most: usize) -> Vec<i64> {
    let mut marks = Vec::new();
    while consumer.position < 261 {
        let mark = consumer.poll(rig, clusters, most);
        assert!(mark >= consumer.position, "{mark} is below {}", consumer.position);
        assert!(marks.len() < 100, "it stands still at {}", consumer.position);
        marks.push(mark);
    }
    marks
}

#[test]
fn on_a_siding_reading_ends_with_the_span() {
    const SIDING: i64 = 1 << 52;
    let mut rig = after_switch(SPANS);
    let (primary, secondary) = (Stored::new(0..230, 3), Stored::new(0..130, 5));
    let mut consumer = Consumer::at(SIDING + 180);
    let mark = consumer.poll(&mut rig, [&primary, &secondary], 100);
    assert_eq!((consumer.read.len(), consumer.position, mark), (2, SIDING + 200, SIDING + 200));
    rig.ask(FETCH, 12, &fetch_at(ONE, SIDING + 200));
    assert!(rig.sent().is_empty() && rig.replies().is_empty(), "the member waits until it has joined again");
}

#[test]
fn a_fetch_under_way_at_the_switch_does_not_hold_up_the_next_one() {
    let mut rig = Rig::new();
    rig.ask(FETCH, 12, &fetch_at(ONE, 120));
    assert_eq!(rig.sent().len(), 1);
    rig.one_log = Some(Arc::new(one_log(&rig, SPANS)));
    rig.switch();
    assert_eq!((errors(FETCH, &rig.reply()), rig.ended.len()), (vec![code("orders", 0, 6)], 1));
    let mut consumer = Consumer::at(120);
    consumer.poll(&mut rig, [&Stored::new(0..200, 3), &Stored::new(0..130, 5)], 1);
    assert_eq!(consumer.read, [(mark(PRIMARY, 120), -1)]);
}

#[test]
fn nobody_reads_what_they_have_no_right_to() {
    let mut rig = Rig::ruled("- { allow: User:*, operations: [READ], topic: orders }");
    rig.one_log = Some(Arc::new(one_log(&rig, SPANS)));
    rig.switch();
    rig.ask(FETCH, 12, &fetch_at(&[("orders", &[0]), ("lines", &[0])], 120));
    let sent = rig.sent_one();
    assert_eq!(asked(&sent, "FetchOffset"), [120]);
    rig.answer(&sent, &Stored::new(0..200, 3).answer(&sent, PRIMARY, 1));
    assert_eq!(errors(FETCH, &rig.reply()), [code("orders", 0, 0), code("lines", 0, 29)]);
    for (key, version, body) in
        [(LIST_OFFSETS, 7, list_offsets(&[("lines", &[0])])), (DELETE_RECORDS, 2, delete(150))]
    {
        rig.ask(key, version, &body);
        assert_eq!((errors(LIST_OFFSETS, &rig.reply())[0].2, rig.sent().len()), (29, 0));
    }
}

#[test]
fn partitions_on_both_clusters_are_read_with_one_fetch() {
    let mut rig = after_switch(SPANS);
    let mut body = fetch_at(&[("orders", &[0]), ("lines", &[0])], 150);
    body.structs_mut("Topics").skip(1).flat_map(|t| t.structs_mut("Partitions")).for_each(|partition| {
        partition.set("FetchOffset", 211);
        partition.set("CurrentLeaderEpoch", BASE + 5);
    });
    rig.ask(FETCH, 12, &body);
    let sent = rig.sent();
    let went: Vec<_> = sent.iter().map(|s| (cluster_of(&rig, s), asked(s, "FetchOffset"))).collect();
    assert_eq!(went, [(PRIMARY, vec![150]), (SECONDARY, vec![80])]);
    assert_eq!(asked(&sent[1], "CurrentLeaderEpoch"), [5]);
    rig.answer(&sent[1], &Stored::new(0..90, 5).answer(&sent[1], SECONDARY, 1));
    let reported = each(FETCH, &rig.reply(), "HighWatermark");
    assert_eq!(reported, [of("orders", 0, -1), of("lines", 0, 221)], "as soon as one cluster has records");
}

#[test]
fn each_cluster_is_asked_for_its_own_topic_id() {
    for (offset, id) in [(150, 0xa1), (211, 0xb1)] {
        let mut rig = after_switch(SPANS);
        let known = rig.virtual_id("orders").into_bytes();
        let mut body = fetch_at(ONE, offset);
        for topic in body.structs_mut("Topics") {
            topic.remove("Topic");
            topic.set("TopicId", known);
        }
        rig.ask(FETCH, 13, &body);
        let asked = rig.sent_one().body.structs("Topics").next().map(|topic| topic.uuid("TopicId"));
        assert_eq!(asked, Some(Uuid::from_u128(id).into_bytes()));
    }
}

#[test]
fn what_the_client_believes_of_the_new_leader_is_not_told_to_the_old_cluster() {
    let mut rig = after_switch(SPANS);
    for epoch in [3, BASE + 5] {
        let mut body = fetch_at(ONE, 100);
        for partition in body.structs_mut("Topics").flat_map(|t| t.structs_mut("Partitions")) {
            partition.set("CurrentLeaderEpoch", epoch);
            partition.set("LastFetchedEpoch", epoch);
        }
        rig.ask(FETCH, 12, &body);
        let sent = rig.sent_one();
        assert_eq!(
            (asked(&sent, "CurrentLeaderEpoch"), asked(&sent, "LastFetchedEpoch")),
            (vec![-1], vec![-1])
        );
        rig.answer(&sent, &Stored::new(0..200, 3).answer(&sent, PRIMARY, 1));
        rig.reply();
    }
}

#[test]
fn a_span_whose_last_records_are_gone_leads_on() {
    let mut rig = after_switch(SPANS);
    let (mut primary, secondary) = (Stored::new(0..230, 3), Stored::new(0..130, 5));
    primary.batches.retain(|batch| !(180..200).contains(batch));
    let mut consumer = Consumer::at(170);
    consumer.poll(&mut rig, [&primary, &secondary], 1);
    assert_eq!((consumer.position, consumer.read.len()), (180, 1));
    consumer.poll(&mut rig, [&primary, &secondary], 1);
    assert_eq!((consumer.position, consumer.read.len()), (180, 1), "there is nothing to show");
    consumer.poll(&mut rig, [&primary, &secondary], 1);
    assert_eq!((consumer.position, consumer.read.len()), (211, 2));
}

#[test]
fn records_of_a_cluster_that_is_down_are_passed_over_and_noted() {
    let mut rig = after_switch(SPANS);
    change(&mut rig, |one_log| one_log.clusters.leave_out(PRIMARY));
    let mut consumer = Consumer::at(120);
    consumer.poll(&mut rig, [&Stored::new(0..0, 3), &Stored::new(0..130, 5)], 1);
    assert_eq!(consumer.read, [(mark(SECONDARY, 70), BASE + 5)]);
    let passed = rig.one_log.as_ref().expect("there is one").passed.take(PRIMARY);
    assert_eq!(passed.get("orders", 0), Some(120));
}

#[test]
fn a_fetch_at_a_cluster_that_goes_down_is_answered_and_the_next_one_goes_on() {
    let mut rig = after_switch(SPANS);
    rig.ask(FETCH, 12, &fetch_at(ONE, 120));
    assert_eq!(rig.sent().len(), 1);
    change(&mut rig, |one_log| one_log.clusters.leave_out(PRIMARY));
    assert_eq!((errors(FETCH, &rig.reply()), rig.ended.len()), (vec![code("orders", 0, 6)], 1));
    rig.ask(FETCH, 12, &fetch_at(ONE, 120));
    let sent = rig.sent_one();
    assert_eq!((cluster_of(&rig, &sent), asked(&sent, "FetchOffset")), (SECONDARY, vec![70]));
}

#[test]
fn a_fetch_does_not_get_records_that_have_another_number_since() {
    let mut rig = after_switch(SPANS);
    // Given a consumer that waits for offset 130 of the secondary.
    rig.ask(FETCH, 12, &fetch_at(ONE, 261));
    let poll = rig.sent_one();
    assert_eq!(asked(&poll, "FetchOffset"), [130]);
    change(&mut rig, |one_log| one_log.clusters.joining = None);
    assert!(rig.replies().is_empty(), "its log is the same");
    // When a cluster is taken in, and producers stay where they are.
    change(&mut rig, |one_log| one_log.logs = logs("0:0:0:200;201:1:70:130;262:0:200:230;293:1:130:"));
    // Then it asks again, and reads the late records before the new ones.
    assert_eq!((errors(FETCH, &rig.reply()), rig.ended.clone()), (vec![code("orders", 0, 6)], vec![poll.to]));
    let mut consumer = Consumer::at(261);
    for _ in 0..2 {
        consumer.poll(&mut rig, [&Stored::new(0..230, 3), &Stored::new(0..140, 5)], 100);
    }
    let late = (200..230).step_by(10).map(|offset| (mark(PRIMARY, offset), -1));
    assert_eq!(consumer.read, late.chain([(mark(SECONDARY, 130), BASE + 5)]).collect::<Vec<_>>());
}

#[test]
fn deleted_records_of_an_old_span_are_no_error() {
    let mut rig = after_switch(SPANS);
    rig.ask(FETCH, 12, &fetch_at(ONE, 20));
    let sent = rig.sent_one();
    let mut answer = good(&sent);
    let partitions = answer.structs_mut("Responses").flat_map(|topic| topic.structs_mut("Partitions"));
    partitions.for_each(|partition| partition.set("ErrorCode", 1));
    rig.answer(&sent, &answer);
    assert!(rig.replies().is_empty(), "the client does not ask at once again");
    rig.wait(600 * MS);
    assert_eq!(errors(FETCH, &rig.reply()), [code("orders", 0, 0)]);
    // With the next poll it is known where the log begins.
    rig.primary.ends.take_starts([(&"orders".into(), 0, 60)].into_iter());
    rig.ask(FETCH, 12, &fetch_at(ONE, 20));
    assert_eq!(asked(&rig.sent_one(), "FetchOffset"), [60]);
}

#[test]
fn a_reader_that_has_to_wait_is_answered_like_one_without_new_records() {
    // The secondary was taken in again, and groups have not joined since.
    let mut rig = after_switch(SPANS);
    change(&mut rig, |one_log| one_log.clusters.take_in(SECONDARY, 9));
    rig.ask(FETCH, 12, &fetch_at(ONE, 200));
    assert!(rig.sent().is_empty() && rig.replies().is_empty());
    assert!(rig.session.deadline().is_some_and(|deadline| deadline >= 500 * MS));
    rig.wait(600 * MS);
    let reply = rig.reply();
    assert_eq!(
        (errors(FETCH, &reply), each(FETCH, &reply, "HighWatermark")[0].2),
        (vec![code("orders", 0, 0)], -1)
    );
    // Whoever wants no wait is answered at once.
    rig.ask(FETCH, 12, &fetch_at(ONE, 200).with("MinBytes", 0));
    rig.reply();
}

#[test]
fn fetches_have_no_session_in_a_log_over_several_clusters() {
    let mut rig = after_switch(SPANS);
    rig.ask(FETCH, 12, &fetch_at(ONE, 211).with("SessionEpoch", 0));
    let sent = rig.sent_one();
    assert_eq!((sent.body.i32("SessionId"), sent.body.i32("SessionEpoch")), (0, -1));
    rig.answer(&sent, &good(&sent));
    rig.reply();
    rig.ask(FETCH, 12, &fetch_at(ONE, 211).with("SessionId", 5).with("SessionEpoch", 1));
    assert_eq!((rig.reply().i16("ErrorCode"), rig.sent().len()), (70, 0));
}

/// Asks for a time, or for a place that a number below 0 stands for.
fn at_time(time: i64) -> Struct {
    let mut body = list_offsets(ONE);
    let partitions = body.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions"));
    partitions.for_each(|partition| partition.set("Timestamp", time));
    body
}

/// What a client is told when each cluster answers with this offset and time.
fn listed(rig: &mut Rig, time: i64, found: [(i64, i64); 2]) -> (i64, i64) {
    rig.ask(LIST_OFFSETS, 7, &at_time(time));
    for sent in rig.sent() {
        let (offset, time) = found[usize::from(cluster_of(rig, &sent).0)];
        let mut answer = good(&sent);
        for partition in answer.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions")) {
            partition.set("Offset", offset);
            partition.set("Timestamp", time);
        }
        rig.answer(&sent, &answer);
    }
    let reply = rig.reply();
    (each(LIST_OFFSETS, &reply, "Offset")[0].2, each(LIST_OFFSETS, &reply, "Timestamp")[0].2)
}

#[test]
fn the_log_begins_on_one_cluster_and_ends_on_the_other() {
    let mut rig = after_switch(SPANS);
    let unreported = [(-9, -9), (-9, -9)];
    assert_eq!(listed(&mut rig, -2, unreported), (0, -1), "known here");
    assert_eq!(listed(&mut rig, -1, [(-9, -9), (131, -1)]), (262, -1));
    assert_eq!(listed(&mut rig, -1, [(-9, -9), (70, -1)]), (200, -1), "no record of the new span yet");
    // All records of the primary are deleted.
    rig.primary.ends.take_starts([(&"orders".into(), 0, 200)].into_iter());
    assert_eq!(listed(&mut rig, -2, [(-9, -9), (75, -1)]), (206, -1));
}

#[test]
fn a_time_is_looked_for_on_all_clusters() {
    let mut rig = after_switch(SPANS);
    let (old, new, none) = ((150, 1_000), (90, 2_000), (-1, -1));
    assert_eq!(listed(&mut rig, 900, [old, new]), (150, 1_000));
    assert_eq!(listed(&mut rig, 1_500, [none, new]), (221, 2_000));
    assert_eq!(listed(&mut rig, 1_500, [(205, 1_600), new]), (221, 2_000), "a late record is in no span");
    assert_eq!(listed(&mut rig, 3_000, [none, none]), none);
    assert_eq!(listed(&mut rig, -3, [old, new]), (221, 2_000), "the latest time");
    // Without one of the clusters nobody knows.
    rig.ask(LIST_OFFSETS, 7, &at_time(900));
    let sent = rig.sent();
    let mut answer = good(&sent[0]);
    let partitions = answer.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions"));
    partitions.for_each(|partition| partition.set("ErrorCode", 6));
    rig.answer(&sent[0], &answer);
    rig.answer(&sent[1], &good(&sent[1]));
    assert_eq!(errors(LIST_OFFSETS, &rig.reply()), [code("orders", 0, 6)]);
}

#[test]
fn no_epoch_of_before_the_switch_ends_below_a_position() {
    let mut rig = after_switch(SPANS);
    rig.ask(OFFSET_FOR_LEADER_EPOCH, 4, &offset_for_leader_epoch(ONE, BASE + 5, 3));
    assert_eq!(each(OFFSET_FOR_LEADER_EPOCH, &rig.reply(), "EndOffset"), [of("orders", 0, i64::MAX)]);
    rig.ask(OFFSET_FOR_LEADER_EPOCH, 4, &offset_for_leader_epoch(ONE, BASE + 5, BASE + 5));
    let sent = rig.sent_one();
    let mut answer = good(&sent);
    let partitions = answer.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions"));
    partitions.for_each(|partition| partition.set("EndOffset", 99));
    rig.answer(&sent, &answer);
    assert_eq!(each(OFFSET_FOR_LEADER_EPOCH, &rig.reply(), "EndOffset"), [of("orders", 0, 230)]);
}

fn delete(before: i64) -> Struct {
    let partition = Struct::new().with("PartitionIndex", 0).with("Offset", before);
    let topic = Struct::new().with("Name", "orders").with("Partitions", vec![partition]);
    Struct::new().with("Topics", vec![topic]).with("TimeoutMs", 30_000)
}

/// Deletes the records before a number. Returns what each cluster was asked, and what the client is told.
fn deleted(rig: &mut Rig, before: i64) -> (Vec<(ClusterId, i64)>, i64) {
    rig.ask(DELETE_RECORDS, 2, &delete(before));
    let mut went = Vec::new();
    for sent in rig.sent() {
        let offset = asked(&sent, "Offset")[0];
        went.push((cluster_of(rig, &sent), offset));
        // A cluster deletes everything before the offset. −1 stands for the end, which is 130 here.
        let left = if offset < 0 { 130 } else { offset };
        let partition = Struct::new().with("PartitionIndex", 0).with("LowWatermark", left);
        let topic = Struct::new().with("Name", "orders").with("Partitions", vec![partition]);
        rig.answer(&sent, &Struct::new().with("Topics", vec![topic]));
    }
    (went, each(LIST_OFFSETS, &rig.reply(), "LowWatermark")[0].2)
}

#[test]
fn records_are_deleted_on_each_cluster_that_has_some() {
    let mut rig = after_switch(SPANS);
    assert_eq!(deleted(&mut rig, 150), (vec![(PRIMARY, 150)], 150));
    assert_eq!(deleted(&mut rig, 201), (vec![(PRIMARY, 200)], 201), "the secondary keeps its own 70 records");
    assert_eq!(deleted(&mut rig, 211), (vec![(PRIMARY, 200), (SECONDARY, 80)], 211));
    assert_eq!(deleted(&mut rig, -1), (vec![(PRIMARY, 200), (SECONDARY, -1)], 261));
    change(&mut rig, |one_log| one_log.clusters.leave_out(PRIMARY));
    rig.ask(DELETE_RECORDS, 2, &delete(150));
    assert_eq!(errors(LIST_OFFSETS, &rig.reply()), [code("orders", 0, 6)], "the records are still there");
}

#[test]
fn in_the_first_term_nothing_is_read_twice() {
    let mut rig = Rig::new();
    let [primary, _] = rig.terms();
    let clusters = Clusters::new(PRIMARY, [PRIMARY, SECONDARY]);
    rig.one_log = Some(Arc::new(OneLog { clusters, terms: vec![(PRIMARY, primary)], ..OneLog::default() }));
    rig.publish();
    rig.ask(FETCH, 12, &fetch(ONE).with("SessionEpoch", 0));
    let sent = rig.sent_one();
    assert_eq!(
        (asked(&sent, "FetchOffset"), sent.body.i32("SessionEpoch")),
        (vec![7], 0),
        "as the client sent it"
    );
}
