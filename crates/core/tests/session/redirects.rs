//! After a switch idempotent producers are redirected to the slots of their partitions, once and in order.

use crate::{
    bodies::{TopicPartitions, code, errors, good, produce},
    harness::{BASE, MS, Rig, cluster, primary_topics},
    produce_stream::{feed, frame},
};
use pointsman_core::{limits::REDIRECT_DELAY, observe::metrics::VirtualClusterMetrics, session::Session};
use pointsman_wire::value::Struct;
use std::sync::Arc;

/// The client is on slot 0. On the secondary this partition belongs on slot 1.
const MOVED: TopicPartitions<'static> = &[("orders", &[0])];
/// On the secondary it belongs on slot 0, and on the primary on slot 1.
const HERE: TopicPartitions<'static> = &[("orders", &[1])];
pub(crate) const JAVA: (&str, &str) = ("apache-kafka-java", "4.3.1");

fn batch(places: TopicPartitions<'_>, sequence: i32) -> Struct {
    produce(places, -1, Some((7, 0, sequence)))
}

fn introduce(rig: &mut Rig, (name, version): (&str, &str)) {
    rig.ask(18, 3, &Struct::new().with("ClientSoftwareName", name).with("ClientSoftwareVersion", version));
    rig.reply();
}

/// Sends a request, and lets brokers accept what they get. Returns the error code of each partition.
fn codes(rig: &mut Rig, version: i16, body: &Struct) -> Vec<i16> {
    rig.ask(0, version, body);
    for sent in rig.sent() {
        rig.answer(&sent, &good(&sent));
    }
    errors(0, &rig.reply()).iter().map(|error| error.2).collect()
}

/// The client has produced to the active cluster, and the delay is over.
fn produce_and_wait(rig: &mut Rig) {
    assert_eq!(codes(rig, 10, &batch(HERE, 0)), [0]);
    rig.wait(REDIRECT_DELAY);
}

pub(crate) fn switched(mut rig: Rig, software: (&str, &str)) -> Rig {
    introduce(&mut rig, software);
    rig.switch();
    produce_and_wait(&mut rig);
    rig
}

#[test]
fn a_redirect_names_the_slot_and_is_counted() {
    let (mut rig, metrics) = (Rig::new(), Arc::<VirtualClusterMetrics>::default());
    rig.session = Session::new(rig.view.clone(), Some(0), metrics.clone());
    let mut rig = switched(rig, JAVA);
    rig.ask(0, 10, &batch(MOVED, 0));
    assert!(rig.sent().is_empty());
    let reply = rig.reply();
    assert_eq!(errors(0, &reply), [code("orders", 0, 6)]);
    let mut partitions = reply.structs("Responses").flat_map(|topic| topic.structs("PartitionResponses"));
    let leader = partitions.next().and_then(|p| p.nested("CurrentLeader")).expect("a leader");
    assert_eq!((leader.i32("LeaderId"), leader.i32("LeaderEpoch")), (1, BASE + 5));
    assert_eq!(metrics.redirects.value(), 1);
}

#[test]
fn only_partitions_of_other_slots_are_redirected_and_each_once_in_a_term() {
    let mut rig = switched(Rig::new(), JAVA);
    assert_eq!(codes(&mut rig, 10, &batch(&[("orders", &[0, 1, 2])], 1)), [6, 0, 6]);
    assert_eq!(codes(&mut rig, 10, &batch(&[("orders", &[0, 2])], 1)), [0, 0]);
    rig.switch_back();
    assert_eq!(codes(&mut rig, 10, &batch(HERE, 2)), [0], "the delay begins again");
    rig.wait(REDIRECT_DELAY);
    assert_eq!(codes(&mut rig, 10, &batch(HERE, 3)), [6]);
}

#[test]
fn pipelined_batches_do_not_overtake_a_redirected_one() {
    // given a connection on which the order guard no longer tracks every batch
    let mut rig = switched(Rig::new(), JAVA);
    rig.wait(60_000 * MS);
    // when
    let refused = [0, 1, 2].map(|sequence| codes(&mut rig, 10, &batch(MOVED, sequence)));
    // then
    assert_eq!(refused, [[6], [6], [6]]);
    rig.session = Session::new(rig.view.clone(), Some(1), Arc::default());
    let resent = [0, 1, 2].map(|sequence| codes(&mut rig, 10, &batch(MOVED, sequence)));
    assert_eq!(resent, [[0], [0], [0]]);
    assert!(rig.view.home().order_guard.is_open());
}

#[test]
fn a_large_request_is_redirected_too() {
    let mut rig = switched(Rig::new(), JAVA);
    assert!(feed(&mut rig, &frame(10, &batch(MOVED, 0)), []));
    assert!(rig.sent_bytes().is_empty());
    assert_eq!(errors(0, &rig.reply()), [code("orders", 0, 6)]);
    assert_eq!(codes(&mut rig, 10, &batch(MOVED, 1)), [6], "it waits for the redirected batch");
}

#[test]
fn nothing_is_redirected_in_the_first_term_or_right_after_a_switch() {
    let mut rig = Rig::new();
    introduce(&mut rig, JAVA);
    produce_and_wait(&mut rig);
    assert_eq!(codes(&mut rig, 10, &batch(HERE, 1)), [0]);
    rig.switch();
    assert_eq!(codes(&mut rig, 10, &batch(MOVED, 0)), [0]);
    rig.wait(REDIRECT_DELAY - MS);
    assert_eq!(codes(&mut rig, 10, &batch(MOVED, 1)), [0]);
    rig.wait(MS);
    assert_eq!(codes(&mut rig, 10, &batch(MOVED, 2)), [6]);
}

#[test]
fn only_libraries_that_follow_a_hint_are_redirected() {
    for (software, expected) in [
        (JAVA, 6),
        (("librdkafka", "2.16.0"), 6),
        (("confluent-kafka-python", "2.16.0-rdkafka-2.16.0"), 6),
        (("kgo", "v1.21.7"), 6),
        (("kgo", "v1.21.6"), 0),
        (("sarama", "1.61.1"), 0),
        (("kafka-python", "3.0.12"), 0),
        (("", ""), 0),
    ] {
        let mut rig = switched(Rig::new(), software);
        assert_eq!(codes(&mut rig, 10, &batch(MOVED, 0)), [expected], "{software:?}");
    }
}

#[test]
fn a_batch_passes_without_idempotence_or_a_response_that_can_name_the_slot() {
    let mut rig = switched(Rig::new(), JAVA);
    assert_eq!(codes(&mut rig, 10, &produce(MOVED, -1, None)), [0]);
    assert_eq!(codes(&mut rig, 9, &batch(MOVED, 0)), [0]);
    rig.ask(0, 10, &produce(MOVED, 0, Some((7, 0, 1))));
    assert_eq!(rig.sent_one().node, 2);
    assert!(rig.close.is_none());
}

#[test]
fn nothing_is_redirected_on_one_port_for_all_slots_or_in_a_fleet() {
    let (one_port, fleet) = (Rig::with(cluster("primary", Some(primary_topics())), None), Rig::new());
    fleet.view.home().order_guard.share(std::sync::Arc::default());
    for rig in [one_port, fleet] {
        let mut rig = switched(rig, JAVA);
        assert_eq!(codes(&mut rig, 10, &batch(MOVED, 0)), [0]);
    }
}
