//! A topic that was deleted and created again, while logs or clients still know the former one.

use super::{FETCH, LIST_OFFSETS, ONE, SECONDARY, SPANS, after_switch, change, fetch_at};
use crate::{
    bodies::{code, errors, list_offsets, produce},
    harness::{Rig, observation, topic},
};
use pointsman_core::{limits, observe::signal::Signal};
use std::sync::Arc;
use uuid::Uuid;

const PRODUCE: i16 = 0;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;

#[test]
fn clients_retry_until_the_spans_of_the_former_topic_are_dropped() {
    let requests = [
        (LIST_OFFSETS, 7, list_offsets(ONE)),
        (FETCH, 12, fetch_at(ONE, 0)),
        (PRODUCE, 9, produce(ONE, -1, None)),
    ];
    for (key, version, body) in requests {
        let mut rig = after_switch(SPANS);
        let before = rig.secondary.topology.load();
        change(&mut rig, |of| assert!(of.topics.learn(SECONDARY, &before, &of.logs)));
        let again = vec![topic("orders", 0xc1, &[2, 1, 2], 5)];
        rig.secondary.topology.merge(&observation("secondary", again), rig.now);

        rig.ask(key, version, &body);

        assert!(rig.sent().is_empty(), "API {key}");
        assert_eq!(errors(key, &rig.reply()), [code("orders", 0, NOT_LEADER_OR_FOLLOWER)]);
        let stale = Signal::TopologyStale { cluster: "secondary".into(), topics: vec!["orders".into()] };
        assert!(rig.signals.contains(&stale));

        change(&mut rig, |of| {
            Arc::make_mut(&mut of.topics).restart(&"orders".into(), SECONDARY, 3);
            of.logs.remove("orders");
        });
        rig.ask(key, version, &body);
        assert_eq!(rig.sent_one().key, key);
    }
}

#[test]
fn a_batch_with_the_former_id_is_not_written_to_the_new_topic() {
    let mut rig = Rig::new();
    let former = rig.topic_ids.to_virtual(&rig.primary.name, "orders", Uuid::from_u128(0xa1)).into_bytes();
    let again = vec![topic("orders", 0xc1, &[2, 1, 2], 5)];
    rig.primary.topology.merge(&observation("primary", again), rig.now);
    rig.tick();
    let mut body = produce(ONE, -1, None);
    body.structs_mut("TopicData").for_each(|topic| topic.set("TopicId", former));

    rig.ask(PRODUCE, 13, &body);
    rig.wait(limits::LOOKUP_WAIT);

    // The broker or Pointsman refuses it under the id that the client knows.
    let ids: Vec<_> = match rig.sent().iter().find(|sent| sent.key == PRODUCE) {
        Some(sent) => sent.body.structs("TopicData").map(|topic| topic.uuid("TopicId")).collect(),
        None => rig.reply().structs("Responses").map(|topic| topic.uuid("TopicId")).collect(),
    };
    assert_eq!(ids, [former]);
}
