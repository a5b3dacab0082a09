//! Requests about partitions: split by the chains of their topics, and merged.

use super::{clusters, mesh, places, routes};
use crate::{
    bodies::{
        at, batch, code, each, errors, fetch, good, list_offsets, of, offset_for_leader_epoch,
        places as named, produce, with_data,
    },
    harness::{MS, Rig},
    producer_ids::{id_of, produce_records, records, sound},
};
use pointsman_core::{limits, observe::metrics::CloseReason, producers::producer_ids::ProducerIds};
use pointsman_wire::value::{Struct, Value};

#[test]
fn a_request_for_one_chain_passes_as_it_is() {
    let mut rig = mesh();
    let body = produce(&[("apricots", &[0])], -1, None);
    rig.ask(0, 9, &body);
    let sent = rig.sent_one();
    assert_eq!((sent.to.chain, sent.node), (1, 1));
    assert_eq!(sent.body, body);
    rig.answer(&sent, &good(&sent));
    assert_eq!(each(0, &rig.reply(), "BaseOffset"), [of("apricots", 0, 1000)]);
}

#[test]
fn a_produce_finds_the_same_chains_with_and_without_the_schema_tables() {
    let topics = ["apples", "apricots", "bananas", "cherries"];
    for (first, second) in topics.into_iter().flat_map(|first| topics.map(|second| (first, second))) {
        for acks in [-1, 0] {
            // Only the later version has the short way.
            let [general, short] = [8, 9].map(|version| {
                let mut rig = mesh();
                rig.ask(0, version, &produce(&[(first, &[0]), (second, &[1])], acks, None));
                let sent = rig.sent();
                sent.iter().filter(|_| acks != 0).for_each(|sent| rig.answer(sent, &good(sent)));
                // Its answer would wait behind one that is still expected.
                rig.ask(18, 0, &Struct::new());
                (
                    places(&sent),
                    Vec::from_iter(sent.iter().map(named)),
                    rig.replies().len(),
                    rig.close.is_some(),
                )
            });
            assert_eq!(general, short, "{first} and {second} with acks={acks}");
        }
    }
}

#[test]
fn a_request_over_several_chains_is_split_and_merged_in_its_own_order() {
    const PLACES: &[(&str, &[i32])] = &[("bananas", &[0]), ("apples", &[0, 1]), ("apricots", &[0])];
    for (key, version, field, body) in [
        (0, 9, "BaseOffset", produce(PLACES, -1, None)),
        (2, 6, "Offset", list_offsets(PLACES)),
        (23, 4, "EndOffset", offset_for_leader_epoch(PLACES, -1, 3)),
    ] {
        let mut rig = mesh();
        rig.ask(key, version, &body);
        let sent = rig.sent();
        assert_eq!(places(&sent), [(0, 1), (0, 2), (1, 1), (2, 1)], "api key {key}");
        assert_eq!(named(&sent[0]), [at("apples", 0)]);
        for sent in sent.iter().rev() {
            assert!(rig.replies().is_empty(), "one answer, when all parts are there");
            rig.answer(sent, &good(sent));
        }
        let reply = rig.reply();
        let topics: Vec<_> =
            each(key, &reply, field).into_iter().map(|(topic, index, _)| (topic, index)).collect();
        assert_eq!(topics, [at("bananas", 0), at("apples", 0), at("apples", 1), at("apricots", 0)]);
    }
}

#[test]
fn topics_without_a_route_do_not_exist_although_a_cluster_has_them() {
    for (key, version, body) in [
        (0, 9, produce(&[("cherries", &[0]), ("apricots", &[1])], -1, None)),
        (1, 11, fetch(&[("cherries", &[0]), ("apricots", &[1])])),
        (2, 6, list_offsets(&[("cherries", &[0]), ("apricots", &[1])])),
        (23, 4, offset_for_leader_epoch(&[("cherries", &[0]), ("apricots", &[1])], -1, 3)),
    ] {
        let mut rig = mesh();
        rig.ask(key, version, &body);
        let sent = rig.sent_one();
        assert_eq!((sent.to.chain, named(&sent)), (1, vec![at("apricots", 1)]), "api key {key}");
        if key != 1 {
            rig.answer(&sent, &good(&sent));
        }
        assert_eq!(errors(key, &rig.reply()), [code("cherries", 0, 3), code("apricots", 1, 0)]);
    }
}

#[test]
fn a_request_that_names_too_many_things_over_several_chains_reaches_none() {
    let partitions: Vec<i32> = (0..).take(limits::REQUEST_ENTRIES / 2).collect();
    let mut rig = mesh();
    rig.ask(2, 6, &list_offsets(&[("apples", &partitions), ("apricots", &partitions)]));
    assert!(rig.sent().is_empty());
    let close = rig.close.take().expect("closed");
    assert_eq!(close.reason, CloseReason::TooLarge, "{}", close.detail);
}

#[test]
fn a_request_for_nothing_but_unknown_topics_reaches_no_cluster() {
    let mut rig = mesh();
    rig.ask(0, 9, &produce(&[("cherries", &[0, 1])], 1, None));
    assert!(rig.sent().is_empty());
    assert_eq!(errors(0, &rig.reply()), [code("cherries", 0, 3), code("cherries", 1, 3)]);
    // As Kafka does: nothing else would tell the producer.
    rig.ask(0, 9, &produce(&[("cherries", &[0])], 0, None));
    assert!(rig.sent().is_empty() && rig.close.is_some());
}

#[test]
fn without_acks_a_topic_without_a_route_costs_only_its_own_records() {
    let mut rig = mesh();
    rig.ask(0, 9, &produce(&[("cherries", &[0]), ("apricots", &[1])], 0, None));
    let sent = rig.sent_one();
    assert_eq!((sent.to.chain, named(&sent)), (1, vec![at("apricots", 1)]));
    assert!(rig.close.is_none());
}

#[test]
fn topics_by_id_go_to_the_chain_that_has_their_name() {
    let mut rig = mesh();
    let by_id = |rig: &Rig, body: Struct| {
        let mut body = body;
        for topic in body.structs_mut("Topics") {
            let name = topic.str("Topic").to_owned();
            let id = rig.topic_ids.to_virtual(&"c2".into(), &name, uuid::Uuid::nil());
            topic.remove("Topic");
            topic.set("TopicId", id.into_bytes());
        }
        body
    };
    let body = by_id(&rig, fetch(&[("apricots", &[0]), ("bananas", &[0])]));
    rig.ask(1, 13, &body);
    let sent = rig.sent();
    assert_eq!(places(&sent), [(1, 1), (2, 1)]);
    let ids: Vec<_> = sent.iter().flat_map(|s| s.body.structs("Topics")).map(|t| t.uuid("TopicId")).collect();
    assert_eq!(ids, [0xb1_u128.to_be_bytes(), 0xc1_u128.to_be_bytes()], "each cluster's own");
    rig.answer(&sent[0], &with_data(&sent[0], 5));
    let reply = rig.reply();
    let reported: Vec<_> = reply.structs("Responses").map(|t| t.uuid("TopicId")).collect();
    let asked: Vec<_> = body.structs("Topics").map(|t| t.uuid("TopicId")).collect();
    assert_eq!(reported, asked);
}

#[test]
fn a_produce_without_acks_goes_to_all_its_chains() {
    let mut rig = mesh();
    rig.ask(0, 9, &produce(&[("apples", &[0]), ("bananas", &[0])], 0, None));
    let sent = rig.sent();
    assert_eq!(places(&sent), [(0, 1), (2, 1)]);
    assert!(sent.iter().all(|sent| !sent.answered) && rig.close.is_none());
    rig.ask(2, 6, &list_offsets(&[("apples", &[0])]));
    let next = rig.sent_one();
    rig.answer(&next, &good(&next));
    assert_eq!(each(2, &rig.reply(), "Offset").len(), 1, "no answer to the other one comes first");
}

#[test]
fn a_fetch_over_chains_is_answered_by_the_first_and_takes_the_others_over() {
    let mut rig = mesh();
    let body = fetch(&[("apricots", &[0]), ("bananas", &[0])]);
    rig.ask(1, 11, &body);
    let sent = rig.sent();
    assert_eq!(places(&sent), [(1, 1), (2, 1)]);
    rig.answer(&sent[0], &with_data(&sent[0], 5));
    assert_eq!(errors(1, &rig.reply()), [code("apricots", 0, 0), code("bananas", 0, 0)]);
    rig.ask(1, 11, &body);
    assert_eq!(places(&rig.sent()), [(1, 1)], "the other poll is still open");
    rig.answer(&sent[1], &with_data(&sent[1], 7));
    assert_eq!(rig.reply().structs("Responses").count(), 2);
}

#[test]
fn a_fetch_session_is_one_chains() {
    let mut rig = mesh();
    let begin = |places| fetch(places).with("SessionEpoch", 0);
    rig.ask(1, 11, &begin(&[("apricots", &[0])]));
    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent).with("SessionId", 77));
    assert_eq!(rig.reply().i32("SessionId"), 77);
    rig.ask(1, 11, &fetch(&[]).with("SessionId", 77).with("SessionEpoch", 1));
    let sent = rig.sent_one();
    assert_eq!((sent.to.chain, sent.body.i32("SessionId")), (1, 77));
    rig.answer(&sent, &Struct::new().with("SessionId", 77).with("Responses", Vec::<Value>::new()));
    rig.reply();
    rig.ask(1, 11, &fetch(&[("bananas", &[0])]).with("SessionId", 77).with("SessionEpoch", 2));
    assert!(rig.sent().is_empty());
    assert_eq!(rig.reply().i16("ErrorCode"), 70, "the client names everything anew");
    rig.ask(1, 11, &begin(&[("apricots", &[0]), ("bananas", &[0])]));
    let sent = rig.sent();
    assert!(sent.len() == 2 && sent.iter().all(|sent| sent.body.i32("SessionEpoch") == -1));
    rig.wait(MS * 700);
    assert_eq!(rig.reply().i32("SessionId"), 0);
}

#[test]
fn producers_of_the_home_chain_are_others_on_other_clusters() {
    let mut rig = mesh();
    rig.ask(22, 4, &Struct::new().with("TransactionalId", Value::Null).with("ProducerId", -1));
    let sent = rig.sent_one();
    assert_eq!(sent.to.chain, 0);
    rig.answer(&sent, &Struct::new().with("ProducerId", 5));
    let id = rig.reply().int("ProducerId");
    assert_eq!(id, 5, "the real one");
    rig.ask(0, 9, &produce(&[("apples", &[0]), ("apricots", &[0]), ("bananas", &[0])], -1, Some((id, 0, 0))));
    let ids: Vec<i64> = rig
        .sent()
        .iter()
        .map(|sent| {
            let topic = sent.body.structs("TopicData").next().expect("a topic");
            let partition = topic.structs("PartitionData").next().expect("a partition");
            let batch = partition.bytes("Records").expect("records");
            i64::from_be_bytes(batch[43..51].try_into().expect("eight bytes"))
        })
        .collect();
    assert_eq!(ids[0], 5);
    assert!(ids[1] > 1 << 61 && ids[2] > 1 << 61 && ids[1] != ids[2], "{ids:?}: ids that no cluster gives");
}

#[test]
fn a_batch_arrives_byte_for_byte_but_for_the_producer_and_its_checksum() {
    let mut rig = mesh();
    rig.ask(0, 9, &produce(&[("apples", &[0]), ("apricots", &[0])], -1, None));
    let sent = rig.sent();
    assert_eq!(places(&sent), [(0, 1), (1, 1)]);
    assert_eq!(sent.iter().flat_map(records).collect::<Vec<_>>(), [batch(None), batch(None)]);

    let original = sound(5, 9, 0, 700);
    rig.ask(0, 9, &produce_records(&[("apricots", &[0])], &original));
    let arrived = records(&rig.sent_one()).remove(0);
    // `id_of` verifies the CRC.
    let id = id_of(&arrived);
    assert_ne!(id, 5, "the id of the home chain");
    assert_eq!(id, ProducerIds::new("main", 0).on_chain(1).upstream(5));
    assert_eq!(
        (&arrived[..17], &arrived[21..43], &arrived[51..]),
        (&original[..17], &original[21..43], &original[51..])
    );
}

#[test]
fn one_route_alone_hides_what_it_does_not_name() {
    let [c1, ..] = clusters();
    let mut rig = Rig::mesh(&[c1], routes(&[("app*", 0)]), 3);
    rig.ask(2, 6, &list_offsets(&[("apples", &[0]), ("bananas", &[0])]));
    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent));
    assert_eq!(errors(2, &rig.reply()), [code("apples", 0, 0), code("bananas", 0, 3)]);
}
