//! What is counted, and under which key.

use super::*;
use crate::{
    bodies::{fetch, with_data},
    one_log::{SPANS, after_switch},
    produce_stream::by_id,
};

fn from(offset: i64) -> Struct {
    set_each(fetch(ORDERS), ["Topics", "Partitions", "FetchOffset"], offset)
}

#[test]
fn batches_count_when_they_are_acknowledged() {
    each_way("usage: true, zones: { wide: [10.0.0.0/8], near: [10.0.0.0/24] }", |mut client| {
        client.send(&batches(BOTH, 500, None));
        assert_eq!(client.used("orders"), [0; 6]);
        client.acknowledge(0);
        client.send(&batches(BOTH, 300, None));
        client.acknowledge(19);
        client.send(&batches(ORDERS, 100, None).with("Acks", 0));
        assert_eq!(client.used("User:alice,client,,orders,primary,near,eu"), [600, 0, 20, 0, 0, 0]);
        assert_eq!(client.used(""), [1_100, 0, 30, 0, 3, 1]);
    });
}

#[test]
fn a_partition_with_an_error_does_not_count_and_its_neighbours_do() {
    let mut client = Governed::new("usage: true");
    let mut request = batches(&[("orders", &[0, 2])], 100, None);
    let topic = request.structs_mut("TopicData").next().expect("a topic");
    topic.structs_mut("PartitionData").next().expect("a partition").set("Records", records(300, None));
    for (failing, expected) in [(0, 100), (2, 400), (-1, 800)] {
        client.send(&request);
        let sent = client.rig.sent_one();
        let mut answer = good(&sent);
        for topic in answer.structs_mut("Responses") {
            let partitions = topic.structs_mut("PartitionResponses");
            partitions.filter(|p| p.i32("Index") == failing).for_each(|p| p.set("ErrorCode", 10_i16));
        }
        client.rig.answer(&sent, &answer);
        client.rig.reply();
        assert_eq!(client.used("orders")[0], expected);
    }
}

#[test]
fn usage_goes_on_over_a_switch_under_the_cluster_that_served() {
    let mut client = Governed::new("usage: true");
    client.produce(ORDERS, 100, None);
    client.send(&batches(ORDERS, 200, None));
    client.rig.sent();
    client.rig.switch();
    assert_eq!(codes(0, &client.rig.reply()), [6]);
    client.produce(ORDERS, 200, None);
    client.fetch(&from(0), 400);
    assert_eq!(
        [client.used("primary"), client.used("secondary")],
        [[100, 0, 10, 0, 0, 0], [200, 400, 10, 10, 0, 0]]
    );
}

#[test]
fn with_one_log_a_consumer_counts_under_the_cluster_that_it_reads() {
    let mut client = Governed::on(after_switch(SPANS), "usage: true");
    for offset in [0, 201, 0] {
        client.fetch(&from(offset), 100);
    }
    assert_eq!([client.used("primary")[1], client.used("secondary")[1]], [200, 100]);
}

#[test]
fn fetched_records_count_by_headers_or_by_the_next_offset() {
    each_way("usage: true", |mut client| {
        client.fetch(&from(7).with("RackId", "rack"), 500);
        assert_eq!(
            client.used("orders,primary,rack,eu"),
            [0, 500, 0, if client.streams { 0 } else { 10 }, 0, 0]
        );
        client.rig.ask(1, 12, &from(17));
        assert_eq!(client.used("orders"), [0, 500, 0, 10, 0, 0]);
    });
    each_way("usage: { records_out: exact }", |mut client| {
        client.fetch(&from(7), 500);
        client.fetch(&from(90), 500);
        assert_eq!(client.used("orders"), [0, 1_000, 0, 20, 0, 0]);
    });
}

#[test]
fn only_what_reaches_the_client_counts_of_a_split_fetch() {
    each_way("usage: true", |mut client| {
        let (asked, _) = client.fetch(&fetch(&[("orders", &[0]), ("lines", &[0])]), 500);
        assert_eq!((asked.len(), client.used("")[1]), (2, 500));
    });
}

#[test]
fn topics_are_also_found_by_their_ids() {
    let mut client = Governed::new("usage: true");
    for code in [0, 19] {
        client.rig.ask(0, 13, &by_id(&client.rig, batches(ORDERS, 100, None)));
        client.acknowledge(code);
    }
    let (mut request, id) = (from(0), client.rig.virtual_id("orders").into_bytes());
    request.structs_mut("Topics").for_each(|topic| {
        *topic = Struct::new().with("TopicId", id).with("Partitions", topic.get("Partitions").clone());
    });
    client.rig.ask(1, 17, &request);
    let sent = client.rig.sent_one();
    client.rig.answer(&sent, &with_data(&sent, 3));
    assert_eq!(client.used("orders"), [100, 70, 10, 1, 0, 0]);
}

#[test]
fn a_fetch_counts_for_the_group_that_another_connection_of_the_client_has_named() {
    let mut client = Governed::new("usage: true");
    let mut coordinators = Vec::new();
    for (group, expected) in [("billing", "billing"), ("audit", "(several)")] {
        let topics = vec![Struct::new().with("Name", "orders")];
        client.rig.ask(9, 7, &Struct::new().with("GroupId", group).with("Topics", topics));
        client.rig.sent();
        coordinators.push(client.connect("alice"));
        client.fetch(&from(0), 100);
        assert_eq!(client.used(&format!("client,{expected},orders"))[1], 100);
    }
    client.connect("bob");
    client.fetch(&from(0), 100);
    assert_eq!(client.used("User:bob,client,,orders")[1], 100);
}
