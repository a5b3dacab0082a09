//! A frame that passes takes no memory: everything that it needs is there from the frames before.

use crate::{
    bodies::{fetch, good, produce},
    counting::calls,
    harness::{Rig, SLOTS, Sent, cluster, primary_topics, secondary_topics},
    mesh::routes,
    one_log::{SPANS, after_switch},
};
use bytes::BytesMut;
use pointsman_core::{limits::LOOKUP_WAIT, session::Output};
use pointsman_wire::value::{self, Struct};

/// Requests that are in flight together, as producers have them.
const PIPELINE: usize = 5;
/// Frames before the memory that stays has been made.
const FIRST: usize = 3;

/// One end of a socket: frames are parts of a buffer that is used again when nobody holds a part of it.
struct Socket {
    buffer: BytesMut,
    frame: Vec<u8>,
}

impl Socket {
    fn new(frame: Vec<u8>) -> Self {
        Self { buffer: BytesMut::with_capacity(2 * PIPELINE * frame.len()), frame }
    }

    /// As many frames as are in flight come at once, the numbered ones.
    fn read(&mut self, correlations: impl Iterator<Item = [u8; 4]>) {
        self.buffer.reserve(PIPELINE * self.frame.len());
        for correlation in correlations {
            self.frame[4..8].copy_from_slice(&correlation);
            self.buffer.extend_from_slice(&self.frame);
        }
    }

    fn next(&mut self) -> BytesMut {
        self.buffer.split_to(self.frame.len())
    }
}

/// A request and its answer, which pass again and again.
struct Traffic {
    rig: Rig,
    client: Socket,
    broker: Socket,
    out: [Output; 2],
}

impl Traffic {
    fn new(mut rig: Rig, key: i16, version: i16, body: &Struct, answer: impl Fn(&Sent) -> Struct) -> Self {
        // Clients were shown it.
        rig.virtual_id("orders");
        rig.ask(key, version, body);
        let sent = rig.sent_one();
        rig.answer(&sent, &answer(&sent));
        rig.reply();
        let request = value::encode_request(key, version, 1, Some("client"), body).expect("encodes");
        let response = value::encode_response(key, version, 1, &answer(&sent)).expect("encodes");
        let (client, broker) = (Socket::new(request), Socket::new(response));
        Self { rig, client, broker, out: Default::default() }
    }

    /// Lets [`PIPELINE`] requests and their answers pass, and returns how often memory was asked for.
    fn pass(&mut self) -> usize {
        let Self { rig, client, broker, out: [out, answers] } = self;
        let before = calls();
        let begin: [u8; 4] = client.frame[4..8].try_into().expect("four bytes");
        client.read([begin; PIPELINE].into_iter());
        for _ in 0..PIPELINE {
            rig.session.request(client.next(), rig.now, out);
        }
        assert_eq!(out.sends.len(), PIPELINE);
        broker.read(out.sends.iter().map(|sent| sent.frame[8..12].try_into().expect("four bytes")));
        for sent in out.sends.drain(..) {
            rig.session.response(sent.to, broker.next(), rig.now, answers);
        }
        assert_eq!(answers.replies.drain(..).count(), PIPELINE);
        calls() - before
    }
}

fn allocations(key: i16, version: i16, body: &Struct, answer: impl Fn(&Sent) -> Struct) -> Vec<usize> {
    allocations_of(Rig::new(), key, version, body, answer)
}

fn allocations_of(
    rig: Rig,
    key: i16,
    version: i16,
    body: &Struct,
    answer: impl Fn(&Sent) -> Struct,
) -> Vec<usize> {
    let mut traffic = Traffic::new(rig, key, version, body, answer);
    (0..10).map(|_| traffic.pass()).skip(FIRST).collect()
}

/// The request with topics by their virtual ids.
fn by_id(mut body: Struct, topics: &'static str, name: &'static str) -> Struct {
    let id = *Rig::new().virtual_id("orders").as_bytes();
    body.structs_mut(topics).for_each(|topic| {
        topic.remove(name);
        topic.set("TopicId", id);
    });
    body
}

#[test]
fn produce_takes_no_memory() {
    let body = produce(&[("orders", &[0, 2])], -1, Some((7, 0, 3)));
    assert_eq!(allocations(0, 9, &body, good), [0; 7]);
    let body = by_id(body, "TopicData", "Name");
    assert_eq!(allocations(0, 13, &body, good), [0; 7]);
}

#[test]
fn produce_to_a_log_over_several_clusters_takes_no_memory() {
    let body = produce(&[("orders", &[0, 2])], -1, Some((7, 0, 3)));
    assert_eq!(allocations_of(after_switch(SPANS), 0, 9, &body, good), [0; 7]);
}

#[test]
fn fetch_takes_no_memory() {
    let body = fetch(&[("orders", &[0, 2])]);
    assert_eq!(allocations(1, 12, &body, good), [0; 7]);
    let body = by_id(body, "Topics", "Topic");
    assert_eq!(allocations(1, 17, &body, good), [0; 7]);
}

#[test]
fn an_answer_that_was_held_leaves_its_memory_to_the_next() {
    let body = by_id(fetch(&[("orders", &[0, 2])]), "Topics", "Topic");
    let mut traffic = Traffic::new(Rig::new(), 1, 17, &body, good);
    (0..FIRST).for_each(|_| _ = traffic.pass());
    let rig = &mut traffic.rig;
    rig.ask(1, 17, &body);
    let sent = rig.sent_one();
    let mut answer = good(&sent);
    answer.structs_mut("Responses").for_each(|topic| topic.set("TopicId", [7; 16]));
    rig.answer(&sent, &answer);
    assert!(rig.replies().is_empty(), "nobody knows its topic");
    rig.wait(LOOKUP_WAIT);
    rig.reply();
    assert_eq!(traffic.pass(), 0);
}

/// Rights are worked out once; to ask them takes no memory either.
#[test]
fn what_acls_allow_takes_no_memory() {
    let ruled =
        || Rig::ruled("- { allow: User:*, operations: [READ, WRITE], topic: ord, pattern: prefixed }");
    let places: &[(&str, &[i32])] = &[("orders", &[0, 2])];
    let body = produce(places, -1, Some((7, 0, 3)));
    assert_eq!(allocations_of(ruled(), 0, 9, &body, good), [0; 7]);
    assert_eq!(allocations_of(ruled(), 1, 12, &fetch(places), good), [0; 7]);
}

#[test]
fn governed_traffic_takes_no_memory() {
    let keys = "usage: true, advice: true, limits: [{ produce: 1GB/s }, { topic: '*', fetch: 1GB/s }], \
                breakers: [{ topic: '*', when: { errors: 5% } }]";
    let governed = || crate::traffic::Governed::new(keys).rig;
    let places: &[(&str, &[i32])] = &[("orders", &[0, 2])];
    assert_eq!(allocations_of(governed(), 0, 9, &produce(places, -1, Some((7, 0, 3))), good), [0; 7]);
    assert_eq!(
        allocations_of(governed(), 1, 12, &fetch(places), |sent| crate::bodies::with_data(sent, 3)),
        [0; 7]
    );
}

/// Two chains. `orders` is on the one with this index.
fn mesh(chain: usize) -> Rig {
    let mut clusters =
        [cluster("primary", Some(primary_topics())), cluster("secondary", Some(secondary_topics()))];
    clusters.swap(0, chain);
    Rig::mesh(&clusters, routes(&[("orders", chain), ("lines", 1 - chain)]), 2 * SLOTS)
}

#[test]
fn a_produce_for_one_chain_of_a_mesh_takes_no_memory() {
    let body = produce(&[("orders", &[0, 2])], -1, Some((7, 0, 3)));
    let with_ids = by_id(body.clone(), "TopicData", "Name");
    for chain in [0, 1] {
        assert_eq!(allocations_of(mesh(chain), 0, 9, &body, good), [0; 7], "chain {chain}");
        assert_eq!(allocations_of(mesh(chain), 0, 13, &with_ids, good), [0; 7], "chain {chain}");
    }
}

#[test]
fn a_produce_behind_many_patterns_takes_no_memory() {
    let clusters =
        [cluster("primary", Some(primary_topics())), cluster("secondary", Some(secondary_topics()))];
    let others: Vec<String> = (0..100).map(|team| format!("*-team-{team}")).collect();
    let patterns: Vec<_> = others.iter().map(|other| (other.as_str(), 1)).chain([("*ers", 0)]).collect();
    let rig = Rig::mesh(&clusters, routes(&patterns), 2 * SLOTS);
    let body = produce(&[("orders", &[0, 2])], -1, Some((7, 0, 3)));
    assert_eq!(allocations_of(rig, 0, 9, &body, good), [0; 7]);
}

#[test]
fn a_fetch_for_one_chain_of_a_mesh_takes_no_memory() {
    let body = fetch(&[("orders", &[0, 2])]);
    let with_ids = by_id(body.clone(), "Topics", "Topic");
    for chain in [0, 1] {
        assert_eq!(allocations_of(mesh(chain), 1, 12, &body, good), [0; 7], "chain {chain}");
        assert_eq!(allocations_of(mesh(chain), 1, 17, &with_ids, good), [0; 7], "chain {chain}");
    }
}
