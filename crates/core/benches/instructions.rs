//! The workloads whose instructions `cargo xtask instructions` counts: requests and their answers through a session, without sockets.
//!
//! With the name of a case it runs that, and prints the number of counted requests. Otherwise it lists the names.

#![allow(dead_code, unused_imports, reason = "of what the tests share only a part is used")]

#[path = "../tests/session/bodies.rs"]
mod bodies;
#[path = "../tests/session/harness.rs"]
mod harness;

use bytes::{Bytes, BytesMut};
use harness::{Rig, Sent, cluster, topic};
use pointsman_core::{
    config::Config,
    log::{ClusterId, Clusters, Logs},
    observe::metrics::VirtualClusterMetrics,
    routes::{ChainIndex, Routes},
    session::{Output, Peer, Session, stream::Intake},
    snapshot::{OneLog, VirtualCluster},
};
use pointsman_wire::{
    batch::{BATCH_LENGTH_AT, LOG_OVERHEAD},
    sample::record_batch,
    value::{self, Struct},
};
use std::{hint::black_box, io::Write, path::Path, sync::Arc, time::Duration};

const WARM_UP: usize = 5;
const REQUESTS: usize = 20;
const PRODUCE: (i16, i16) = (0, 13);
const FETCH: (i16, i16) = (1, 17);
const PARTITIONS: usize = 16;
const BATCH: usize = 16 << 10;
/// After a switch every batch is followed for less than this.
const SETTLED: Duration = Duration::from_secs(60);
const GOVERNED: &str = "
clusters: { primary: { bootstrap_servers: [a:1] } }
virtual_clusters:
  main:
    listen: 127.0.0.1:1
    chain: [primary]
    usage: true
    limits:
      - { client_id: '*', produce: 100GB/s, fetch: 100GB/s, requests: 10000000/s }
      - { topic: '*', produce: 100GB/s, fetch: 100GB/s }
";

/// Those of `cargo xtask bench`.
const WORKLOADS: [(&str, Workload); 4] = [
    ("small", Workload { api: PRODUCE, topics: &["orders"], partitions: 1, bytes: 170 }),
    ("produce", Workload { api: PRODUCE, topics: &["orders"], partitions: 16, bytes: BATCH }),
    ("fetch-small", Workload { api: FETCH, topics: &["orders"], partitions: 1, bytes: 64 << 10 }),
    ("fetch", Workload { api: FETCH, topics: &["orders"], partitions: 4, bytes: 1 << 20 }),
];
/// `produce`, with half of the partitions on each of [`two_clusters`].
const SPLIT: Workload = Workload { api: PRODUCE, topics: &["orders", "bills"], partitions: 8, bytes: BATCH };
const SETUPS: [(&str, Setup); 3] =
    [("first-term", first_term), ("switched", switched), ("production", production)];

type Setup = fn() -> Rig;

#[derive(Clone, Copy)]
struct Workload {
    api: (i16, i16),
    topics: &'static [&'static str],
    /// Of each topic.
    partitions: i32,
    /// Of each partition.
    bytes: usize,
}

fn main() -> std::io::Result<()> {
    let (mut out, chosen) = (std::io::stdout(), std::env::args().skip(1).find(|arg| !arg.starts_with('-')));
    let cases = WORKLOADS.into_iter().flat_map(|workload| SETUPS.map(|setup| (workload, setup)));
    let split = (("produce", SPLIT), ("two-clusters", two_clusters as Setup));
    for ((workload_name, workload), (setup_name, setup)) in cases.chain([split]) {
        let name = format!("{workload_name}/{setup_name}");
        match &chosen {
            None => writeln!(out, "{name}")?,
            Some(chosen) if *chosen == name => {
                workload.run(setup());
                writeln!(out, "{REQUESTS}")?;
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Callgrind counts only inside this function, and finds it by its name.
#[inline(never)]
fn counted_by_callgrind(work: &mut dyn FnMut()) {
    black_box(work)();
    // A tail call would leave the function too early.
    black_box(());
}

fn first_term() -> Rig {
    let with_orders = |name, id| cluster(name, Some(vec![topic("orders", id, &[1; PARTITIONS], 3)]));
    let mut rig = Rig::with(with_orders("primary", 0xa1), Some(0));
    rig.secondary = with_orders("secondary", 0xb1);
    rig
}

/// One log, after a switch.
fn switched() -> Rig {
    let (mut rig, mut logs) = (first_term(), Logs::default());
    let [old, new] = [ClusterId(0), ClusterId(1)];
    logs.set("orders".into(), (0..PARTITIONS).map(|_| "0:0:0:2;3:1:0:".parse().expect("spans")).collect());
    let (clusters, terms) =
        (Clusters::new(new, [old, new]), [old, new].into_iter().zip(rig.terms()).collect());
    rig.one_log = Some(Arc::new(OneLog { clusters, logs, terms, ..OneLog::default() }));
    rig.switch();
    rig.wait(SETTLED);
    rig
}

/// The same as the second chain of a mesh, with 1,000 ACLs, usage and limits.
fn production() -> Rig {
    let mut rig = switched();
    let routes = [("orders", 1), ("*", 0)].map(|(name, at)| (name.parse().expect("valid"), ChainIndex(at)));
    let mesh = Rig::mesh(&[cluster("home", Some(Vec::new()))], Routes::new(routes), 6).view;
    let topics = (1..1000).map(|team| format!("team-{team}-")).chain(["orders".to_owned()]);
    let acl =
        |topic| format!("- {{ allow: User:billing, operations: ALL, topic: {topic}, pattern: prefixed }}\n");
    rig.view = Arc::new(VirtualCluster {
        chains: vec![mesh.home().clone(), rig.view.home().clone()],
        routes: mesh.routes.clone(),
        slots: mesh.slots.clone(),
        acls: Rig::ruled(&topics.map(acl).collect::<String>()).view.acls.clone(),
        ..rig.seen(None, false)
    });
    let config = Config::parse(GOVERNED, "pointsman.yaml", Path::new("")).expect("valid");
    let metrics = Arc::<VirtualClusterMetrics>::default();
    metrics.traffic.configure(&config.virtual_clusters[0].traffic, Default::default());
    let session = Session::new(rig.view.clone(), Some(0), metrics);
    rig.session = session.with_client([127, 0, 0, 1].into(), rig.now).with_certified(Some("billing".into()));
    rig
}

/// A mesh on one port.
fn two_clusters() -> Rig {
    let with = |name, topic_name, id| cluster(name, Some(vec![topic(topic_name, id, &[1; PARTITIONS], 3)]));
    let routes = [("bills", 1), ("*", 0)].map(|(name, at)| (name.parse().expect("valid"), ChainIndex(at)));
    Rig::mesh(&[with("primary", "orders", 0xa1), with("other", "bills", 0xb1)], Routes::new(routes), 1)
}

impl Workload {
    fn run(self, mut rig: Rig) {
        let (request, responses) = self.frames(&mut rig);
        rig.wait(SETTLED);
        let (mut out, mut is_streamed) = (Output::default(), false);
        for number in 0..WARM_UP + REQUESTS {
            let step =
                |work: &mut dyn FnMut()| if number < WARM_UP { work() } else { counted_by_callgrind(work) };
            // A frame is a part of a socket's buffer, which the session neither allocates nor frees.
            let mut buffer = BytesMut::with_capacity(request.len() + responses.concat().len());
            buffer.extend_from_slice(&request);
            let mut frame = buffer.split();
            step(&mut || rig.session.request(std::mem::take(&mut frame), rig.now, &mut out));
            assert_eq!(out.sends.len(), responses.len(), "the request is forwarded");
            for response in &responses {
                let sent = out.sends.remove(0);
                buffer.extend_from_slice(response);
                buffer[4..8].copy_from_slice(&sent.frame[8..12]);
                step(&mut || is_streamed = respond(&mut rig, sent.to, buffer.split(), &mut out));
            }
            assert!(is_streamed || !out.replies.is_empty(), "the response is held");
            assert!(out.sends.is_empty() && out.close.is_none(), "{:?}", out.close);
            out.replies.clear();
        }
    }

    /// A request and the response of each broker, after they have passed once without an error.
    fn frames(self, rig: &mut Rig) -> (Vec<u8>, Vec<Vec<u8>>) {
        let ((key, version), request) = (self.api, self.request(rig));
        rig.ask(key, version, &request);
        let responses = Vec::from_iter(rig.sent().iter().map(|sent| self.answer(rig, sent)));
        let codes = Vec::from_iter(bodies::errors(key, &rig.reply()).into_iter().map(|(.., code)| code));
        assert_eq!(codes, Vec::from_iter((0..self.partitions).map(|_| 0)).repeat(self.topics.len()));
        (value::encode_request(key, version, 1, Some("client"), &request).expect("encodes"), responses)
    }

    /// Answers as a broker, and returns that frame.
    fn answer(self, rig: &mut Rig, sent: &Sent) -> Vec<u8> {
        let mut response = bodies::good(sent);
        let batches = (7..).take(self.bytes / BATCH).map(|offset| padded(&record_batch(offset, 3), BATCH));
        let records = Bytes::from(Vec::from_iter(batches).concat());
        for partition in response.structs_mut("Responses").flat_map(|topic| topic.structs_mut("Partitions")) {
            partition.set("Records", records.clone());
            partition.set("HighWatermark", 1000);
        }
        rig.answer(sent, &response);
        value::encode_response(self.api.0, self.api.1, 1, &response).expect("encodes")
    }

    fn request(self, rig: &Rig) -> Struct {
        let (partitions, producer) = (Vec::from_iter(0..self.partitions), Some((7, 0, 3)));
        let places = Vec::from_iter(self.topics.iter().map(|topic| (*topic, &partitions[..])));
        let (mut body, topics, field) = match self.api {
            PRODUCE => (bodies::produce(&places, -1, producer), "TopicData", "Name"),
            _ => (bodies::fetch(&places), "Topics", "Topic"),
        };
        for (topic, name) in body.structs_mut(topics).zip(self.topics) {
            topic.remove(field);
            topic.set("TopicId", *rig.virtual_id(name).as_bytes());
            for partition in topic.structs_mut("PartitionData") {
                partition.set("Records", padded(&bodies::batch(producer), self.bytes));
            }
        }
        body
    }
}

/// Passes a response whole or as a stream, as the session asks. Returns whether it was a stream.
fn respond(rig: &mut Rig, peer: Peer, mut frame: BytesMut, out: &mut Output) -> bool {
    if !matches!(rig.session.intake(peer, frame.len() - 4), Intake::Stream) {
        rig.session.response(peer, frame, rig.now, out);
        return false;
    }
    let mut stream = rig.session.begin_stream(peer, &mut frame).expect("begins");
    stream.advance(&mut frame[stream.body_at..]).expect("passes");
    assert!(stream.is_done());
    rig.session.count_stream(&stream, rig.now);
    rig.session.end_stream(peer, rig.now, out);
    true
}

fn padded(batch: &[u8], size: usize) -> Bytes {
    let mut padded = vec![0; size];
    padded[..batch.len()].copy_from_slice(batch);
    let length = u32::try_from(size - LOG_OVERHEAD).expect("small");
    padded[BATCH_LENGTH_AT..][..4].copy_from_slice(&length.to_be_bytes());
    padded.into()
}
