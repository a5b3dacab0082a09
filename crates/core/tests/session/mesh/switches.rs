//! A switch or an outage of one chain is not felt on the others.

use super::{mesh, places};
use crate::{
    bodies::{batch, code, errors, fetch, good, list_offsets, produce},
    harness::{cluster, topic},
};
use bytes::BytesMut;
use pointsman_core::limits;
use pointsman_wire::value::{self, Struct, Value};

#[test]
fn while_a_chain_switches_only_its_own_requests_wait() {
    let mut rig = mesh();
    rig.fence_chain(1);
    assert!(rig.session.accepts());
    rig.ask(0, 9, &produce(&[("apples", &[0])], -1, None));
    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent));
    assert_eq!(errors(0, &rig.reply()), [code("apples", 0, 0)]);
    rig.ask(0, 9, &produce(&[("apricots", &[0])], -1, None));
    assert!(rig.sent().is_empty() && rig.replies().is_empty());
    let standby = cluster("c2b", Some(vec![topic("apricots", 0xd1, &[3, 3], 1)]));
    rig.switch_chain(1, &standby);
    let sent = rig.sent_one();
    assert_eq!((sent.to.chain, sent.to.since, sent.node), (1, 2, 3), "it goes to the cluster that follows");
    rig.answer(&sent, &good(&sent));
    assert_eq!(errors(0, &rig.reply()), [code("apricots", 0, 0)]);
}

#[test]
fn the_parts_of_other_chains_do_not_wait_for_a_switch() {
    let mut rig = mesh();
    rig.fence_chain(1);
    rig.ask(0, 9, &produce(&[("apples", &[0]), ("apricots", &[0])], -1, Some((5, 0, 0))));
    let sent = rig.sent_one();
    assert_eq!(sent.to.chain, 0);
    rig.answer(&sent, &good(&sent));
    assert_eq!(errors(0, &rig.reply()), [code("apples", 0, 0), code("apricots", 0, 6)], "it is sent again");
}

#[test]
fn a_switch_ends_what_is_in_flight_on_its_own_chain_only() {
    let mut rig = mesh();
    rig.ask(0, 9, &produce(&[("apples", &[0])], -1, Some((5, 0, 0))));
    rig.ask(0, 9, &produce(&[("apricots", &[0])], -1, Some((5, 0, 0))));
    let sent = rig.sent();
    assert_eq!(places(&sent), [(0, 1), (1, 1)]);
    rig.fence_chain(1);
    let ended: Vec<_> = rig.ended.iter().map(|peer| (peer.chain, peer.node)).collect();
    assert_eq!(ended, [(1, 1)]);
    rig.switch_chain(1, &cluster("c2b", Some(vec![topic("apricots", 0xd1, &[3, 3], 1)])));
    assert!(rig.replies().is_empty(), "answers keep their order");
    rig.answer(&sent[0], &good(&sent[0]));
    let replies = rig.replies();
    assert_eq!(errors(0, &replies[0].body), [code("apples", 0, 0)]);
    assert_eq!(errors(0, &replies[1].body), [code("apricots", 0, 6)]);
}

#[test]
fn a_chain_without_a_cluster_fails_for_its_partitions_alone() {
    let mut rig = mesh();
    rig.change_chain(2, |chain| chain.active = None);
    for (key, version, body) in [
        (0, 9, produce(&[("apples", &[0]), ("bananas", &[0])], -1, Some((5, 0, 0)))),
        (2, 6, list_offsets(&[("apples", &[0]), ("bananas", &[0])])),
        (1, 11, fetch(&[("apples", &[0]), ("bananas", &[0])])),
    ] {
        rig.ask(key, version, &body);
        let sent = rig.sent_one();
        if key != 1 {
            rig.answer(&sent, &good(&sent));
        }
        let codes = errors(key, &rig.reply());
        assert_eq!(codes, [code("apples", 0, 0), code("bananas", 0, 6)], "api key {key}");
    }
    assert!(rig.close.is_none());
}

#[test]
fn brokers_that_two_chains_call_alike_are_told_apart() {
    let mut rig = mesh();
    rig.ask(2, 6, &list_offsets(&[("apples", &[0])]));
    rig.ask(2, 6, &list_offsets(&[("apricots", &[0])]));
    let sent = rig.sent();
    assert_eq!((sent[0].to.since, sent[0].node), (sent[1].to.since, sent[1].node));
    let host = |n: usize| rig.session.address(sent[n].to).expect("an address").host;
    assert_eq!([&*host(0), &*host(1)], ["c1-1.internal", "c2-1.internal"]);
    assert_eq!(rig.session.cluster(sent[1].to).map(|name| &**name), Some("c2"));
    rig.fail_at(sent[1].to, 0);
    assert!(rig.replies().is_empty(), "the other one is still there, and answers first");
    rig.answer(&sent[0], &good(&sent[0]));
    let replies = rig.replies();
    assert_eq!(errors(2, &replies[0].body), [code("apples", 0, 0)]);
    assert_eq!(errors(2, &replies[1].body), [code("apricots", 0, 6)]);
}

#[test]
fn another_home_chain_ends_the_connection() {
    let mut rig = mesh();
    rig.change_chain(0, |chain| chain.groups = Default::default());
    assert!(rig.close.is_some(), "what it remembers of the former chain would be taken for the new one's");
}

/// Two partitions with large batches, of which one chain each has one.
#[test]
fn a_large_produce_goes_to_its_chains_while_it_arrives() {
    // The short pieces end within every batch header.
    for (version, piece_len) in [(8, 100_000), (9, 100_000), (8, 37), (9, 37)] {
        let mut rig = mesh();
        let records = large(2 * limits::COLLECT_REQUEST);
        let partition = Struct::new().with("Index", 0).with("Records", records.clone());
        let topic =
            |name: &str| Struct::new().with("Name", name).with("PartitionData", vec![partition.clone()]);
        let body =
            Struct::new().with("TransactionalId", Value::Null).with("Acks", -1).with("TimeoutMs", 1000);
        let body = body.with("TopicData", vec![topic("bananas"), topic("cherries"), topic("apples")]);
        let frame = value::encode_request(0, version, 7, Some("client"), &body).expect("encodes");
        rig.begin(7, (0, version), frame.len() - 4);
        let mut input = BytesMut::new();
        for piece in frame.chunks(piece_len) {
            assert!(rig.session.reads(), "only the client can complete what has come");
            input.extend_from_slice(piece);
            rig.receive(&mut input);
        }
        assert!(!rig.session.is_receiving() && input.is_empty());
        let (sent, rest) = rig.sent_pieces();
        assert_eq!((places(&sent), rest.len()), (vec![(2, 1), (0, 1)], 0));
        for sent in &sent {
            let topic = sent.body.structs("TopicData").next().expect("a topic");
            let partition = topic.structs("PartitionData").next().expect("a partition");
            assert_eq!(partition.bytes("Records"), Some(&records), "byte for byte");
            rig.answer(sent, &good(sent));
        }
        assert_eq!(
            errors(0, &rig.reply()),
            [code("bananas", 0, 0), code("cherries", 0, 3), code("apples", 0, 0)]
        );
    }
}

/// One batch with so many bytes of records.
fn large(size: usize) -> bytes::Bytes {
    let mut batch = batch(None).to_vec();
    batch.resize(61 + size, 7);
    let length = i32::try_from(batch.len() - 12).expect("small");
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch.into()
}
