//! Traffic governance. Tests with [`each_way`] run with and without a mesh, with collected and with streamed frames.

mod advice;
mod breakers;
mod limits;
mod near;
mod policies;
mod usage;

use crate::{
    bodies::{TopicPartitions, batch, errors, good, produce},
    harness::{Rig, Sent, cluster, primary_topics},
    produce_stream::{feed, frame, left},
    stream::passed,
};
use bytes::Bytes;
use pointsman_core::{
    config::{Config, traffic::BreakerRule},
    observe::metrics::VirtualClusterMetrics,
    routes::{ChainIndex, Routes},
    session::Session,
    traffic::{Traffic, usage::Counts},
};
use pointsman_wire::value::{self, Struct};
use std::{path::Path, sync::Arc, time::Duration};

const SECOND: Duration = Duration::from_secs(1);
/// Broker 2 of the primary leads all of these.
const ORDERS: TopicPartitions<'static> = &[("orders", &[1])];
const BOTH: TopicPartitions<'static> = &[("orders", &[1]), ("lines", &[0])];

/// A connection of `User:alice` with the client id `client`.
pub(crate) struct Governed {
    pub(crate) rig: Rig,
    metrics: Arc<VirtualClusterMetrics>,
    streams: bool,
    /// Of Produce.
    version: i16,
}

fn each_way(keys: &str, test: impl Fn(Governed)) {
    for (in_mesh, streams) in [(false, false), (false, true), (true, false), (true, true)] {
        println!("mesh: {in_mesh}, streamed: {streams}");
        let clusters = ["home", "primary"].map(|name| cluster(name, Some(primary_topics())));
        let routes = [("orders", 1), ("*", 0)]
            .map(|(topic, chain)| (topic.parse().expect("valid"), ChainIndex(chain)));
        let rig = if in_mesh { Rig::mesh(&clusters, Routes::new(routes), 6) } else { Rig::new() };
        test(Governed { streams, ..Governed::on(rig, keys) });
    }
}

/// A batch of 10 records; with a sequence, of an idempotent producer.
fn records(bytes: u32, sequence: Option<i32>) -> Bytes {
    let mut records = batch(sequence.map(|sequence| (7, 0, sequence))).to_vec();
    records.resize(bytes as usize, 0);
    records[8..12].copy_from_slice(&(bytes - 12).to_be_bytes());
    records[57..61].copy_from_slice(&10_i32.to_be_bytes());
    records.into()
}

fn batches(places: TopicPartitions<'_>, bytes: u32, sequence: Option<i32>) -> Struct {
    set_each(produce(places, -1, None), ["TopicData", "PartitionData", "Records"], records(bytes, sequence))
}

/// Sets a field of each partition.
fn set_each(
    mut body: Struct,
    [topics, partitions, field]: [&'static str; 3],
    value: impl Into<value::Value>,
) -> Struct {
    let value = value.into();
    for topic in body.structs_mut(topics) {
        topic.structs_mut(partitions).for_each(|partition| partition.set(field, value.clone()));
    }
    body
}

fn codes(key: i16, response: &Struct) -> Vec<i16> {
    errors(key, response).into_iter().map(|(.., code)| code).collect()
}

impl Governed {
    pub(crate) fn new(keys: &str) -> Self {
        Self::on(Rig::new(), keys)
    }

    fn on(rig: Rig, keys: &str) -> Self {
        let mut governed = Self { rig, metrics: Arc::default(), streams: false, version: 9 };
        governed.configure(keys);
        governed.connect("alice");
        governed
    }

    fn configure(&self, keys: &str) {
        let text = format!(
            "clusters: {{ primary: {{ bootstrap_servers: [a:1] }} }}\n\
             virtual_clusters: {{ main: {{ listen: 127.0.0.1:1, chain: [primary], {keys} }} }}"
        );
        let config = Config::parse(&text, "pointsman.yaml", Path::new("")).expect("valid");
        self.traffic()
            .configure(&config.virtual_clusters[0].traffic, [("primary".into(), Some("eu".into()))].into());
    }

    /// Goes on with a new connection, and returns the former one.
    pub(crate) fn connect(&mut self, user: &str) -> Session {
        let session = Session::new(self.rig.view.clone(), Some(0), self.metrics.clone());
        let session =
            session.with_client([10, 0, 0, 1].into(), self.rig.now).with_certified(Some(user.into()));
        self.rig.close = None;
        std::mem::replace(&mut self.rig.session, session)
    }

    fn traffic(&self) -> &Traffic {
        &self.metrics.traffic
    }

    pub(crate) fn open(&self, command: &str) {
        self.traffic().open_breaker(BreakerRule::parse(command, &["primary"]).expect("valid")).expect("room");
    }

    fn wait(&mut self, time: Duration) {
        self.traffic().tick(self.rig.now + time, |_| 0);
        self.rig.wait(time);
        if self.rig.session.is_receiving() {
            let mut rest = self.rig.take_rest();
            self.rig.receive(&mut rest);
        }
    }

    /// Waits until requests are read again.
    fn unmute(&mut self) {
        for _ in 0..60 {
            if self.rig.session.accepts() {
                break;
            }
            self.wait(self.rig.session.deadline().expect("the end of a pause") - self.rig.now);
        }
        assert!(self.rig.session.accepts());
    }

    fn send(&mut self, body: &Struct) {
        if self.streams {
            feed(&mut self.rig, &frame(self.version, body), [30, 70]);
        } else {
            self.rig.ask(0, self.version, body);
        }
    }

    /// Brokers answer the batches that they have got with this code. Returns the client's response.
    fn acknowledge(&mut self, code: i16) -> Struct {
        for sent in left(&mut self.rig) {
            self.rig.answer(
                &sent,
                &set_each(good(&sent), ["Responses", "PartitionResponses", "ErrorCode"], code),
            );
        }
        self.rig.reply()
    }

    fn produce(&mut self, places: TopicPartitions<'_>, bytes: u32, sequence: Option<i32>) -> Struct {
        self.send(&batches(places, bytes, sequence));
        self.acknowledge(0)
    }

    /// Brokers have a batch for each partition. Returns what they were asked, and the client's response.
    fn fetch(&mut self, request: &Struct, bytes: u32) -> (Vec<Sent>, Struct) {
        self.fetch_with(request, bytes, ("HighWatermark", 100))
    }

    /// Like [`Self::fetch`], with a number in a field of each partition.
    fn fetch_with(
        &mut self,
        request: &Struct,
        bytes: u32,
        (field, number): (&'static str, i32),
    ) -> (Vec<Sent>, Struct) {
        self.rig.ask(1, 12, request);
        let asked = self.rig.sent();
        for sent in &asked {
            let body = set_each(good(sent), ["Responses", "Partitions", "Records"], records(bytes, None));
            let body = set_each(body, ["Responses", "Partitions", field], number);
            let body = body.with("SessionId", if sent.body.i32("SessionEpoch") < 0 { 0 } else { 77 });
            let intake = self.rig.session.intake(sent.to, 1 << 20);
            if self.streams && intake == pointsman_core::session::stream::Intake::Stream {
                let frame = value::encode_response(1, 12, sent.correlation, &body).expect("encodes");
                let frame = Bytes::from(passed(&mut self.rig, sent.to, &frame, &[70, 90], true).0);
                return (asked, value::decode_response(1, 12, &frame.slice(4..)).expect("decodes").1);
            }
            self.rig.answer(sent, &body);
        }
        (asked, self.rig.reply())
    }

    /// The usage of the keys that contain this text when they are joined with commas.
    fn used(&self, part: &str) -> Counts {
        let mut sum = Counts::default();
        for row in self.traffic().usage.peek(0).iter().filter(|row| row.key.names().join(",").contains(part))
        {
            pointsman_core::traffic::usage::add(&mut sum, &row.counts);
        }
        sum
    }
}
