//! A log without state for a producer accepts any sequence, so nothing may overtake the producer's first batch.

use crate::{
    bodies::{errors, good, produce},
    harness::{Rig, Sent, cluster, observation, primary_topics},
    mesh::mesh,
    produce_stream::{feed, frame},
};
use pointsman_wire::value::Struct;

type Send = fn(&mut Rig, i16, &Struct);

/// Collected whole, or cut through.
const FORMS: [Send; 2] = [
    |rig, version, body| _ = rig.ask(0, version, body),
    |rig, version, body| _ = feed(rig, &frame(version, body), []),
];

fn batch(partition: i32, sequence: i32) -> Struct {
    produce(&[("orders", &[partition])], -1, Some((7, 0, sequence)))
}

/// With the topic id that another instance has given out.
fn by_id(topic: &str, sequence: i32) -> Struct {
    let mut body = batch(0, sequence);
    for named in body.structs_mut("TopicData") {
        named.remove("Name");
        named.set("TopicId", Rig::new().virtual_id(topic).into_bytes());
    }
    body
}

fn sent(rig: &mut Rig) -> Vec<Sent> {
    rig.sent_pieces().0
}

/// Answers a Produce, and passes on the rest of one that has waited for that.
pub(crate) fn answer(rig: &mut Rig, request: &Sent, code: i16) {
    let mut response = good(request);
    let topics = response.structs_mut("Responses");
    topics.flat_map(|of| of.structs_mut("PartitionResponses")).for_each(|of| of.set("ErrorCode", code));
    rig.answer(request, &response);
    if rig.session.is_receiving() {
        let mut rest = rig.take_rest();
        assert!(rig.receive(&mut rest));
    }
}

/// Brokers answer all that they get with `code`. Returns the codes that the client gets.
fn codes(rig: &mut Rig, code: i16) -> Vec<i16> {
    sent(rig).iter().for_each(|request| answer(rig, request, code));
    rig.replies().iter().flat_map(|reply| errors(0, &reply.body)).map(|error| error.2).collect()
}

/// Batch 0 was refused, and the client has sent two more before it reads that.
fn assert_order(rig: &mut Rig, send: impl Fn(&mut Rig, i32)) {
    for (sequence, code) in [(1, 6), (2, 6), (0, 0), (1, 0), (2, 0), (3, 0)] {
        send(rig, sequence);
        assert_eq!(codes(rig, 0), [code], "sequence {sequence}");
    }
}

#[test]
fn the_second_batch_waits_for_the_answer_to_the_first() {
    for (send, code) in FORMS.into_iter().flat_map(|send| [(send, 0), (send, 6)]) {
        let mut rig = Rig::new();
        send(&mut rig, 9, &batch(0, 0));
        let first = sent(&mut rig).remove(0);
        send(&mut rig, 9, &batch(0, 1));

        answer(&mut rig, &first, code);

        assert_eq!(codes(&mut rig, 0), [code, code]);
    }
}

#[test]
fn other_partitions_and_later_batches_do_not_wait() {
    let mut rig = Rig::new();

    for (partition, sequence) in [(0, 0), (1, 0), (2, 1), (2, 2)] {
        rig.ask(0, 9, &batch(partition, sequence));
    }

    assert_eq!(rig.sent().len(), 4);
}

#[test]
fn no_batch_overtakes_one_that_was_refused_before_its_topic_was_known() {
    for send in FORMS {
        let mut rig = Rig::with(cluster("primary", None), Some(0));
        rig.secondary.topology.start_over("secondary-id".into());
        rig.no_cluster();
        send(&mut rig, 9, &batch(0, 0));
        assert_eq!(codes(&mut rig, 0), [6]);

        rig.primary.topology.merge(&observation("primary", primary_topics()), rig.now);
        rig.switch_back();

        assert_order(&mut rig, |rig, sequence| send(rig, 9, &batch(0, sequence)));
    }
}

#[test]
fn no_batch_overtakes_one_that_was_refused_before_its_topic_id_was_known() {
    for send in FORMS {
        for (mut rig, topic) in [(Rig::new(), "orders"), (mesh(), "apricots")] {
            send(&mut rig, 13, &by_id(topic, 0));
            assert_eq!(codes(&mut rig, 100), [100]);

            rig.virtual_id(topic);

            assert_order(&mut rig, |rig, sequence| send(rig, 13, &by_id(topic, sequence)));
        }
    }
}

#[test]
fn a_batch_is_refused_only_once_if_the_earlier_one_is_resent_on_another_connection() {
    let mut rig = mesh();
    rig.ask(0, 13, &by_id("apricots", 0));
    rig.virtual_id("apricots");

    for _ in 0..2 {
        rig.ask(0, 13, &by_id("apricots", 1));
    }

    assert_eq!(codes(&mut rig, 0), [100, 6, 0]);
}
