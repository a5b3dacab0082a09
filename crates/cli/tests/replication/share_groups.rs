//! Share groups on Apache Kafka. The sandbox has none.

use super::{client::*, world::*};
use pointsman_testkit::{
    kafka::{Cluster, ClusterSpec},
    skip::kafka_or_skip,
};
use pointsman_wire::{Struct, Value};

const GROUP: &str = "workers";
const RESET: &str = "share.auto.offset.reset";

fn group() -> Struct {
    Struct::new().with("ResourceType", 32).with("ResourceName", GROUP)
}

/// A group's start offset in the orders; `None`: it does not list them.
fn start_offset(client: &Client, group: &str) -> Option<i64> {
    let asked = Struct::new().with("GroupId", group).with("Topics", Value::Null);
    let answer = client.call((90, 0), &Struct::new().with("Groups", vec![asked]));
    let topics = answer.structs("Groups").flat_map(|group| group.structs("Topics"));
    topics.flat_map(|topic| topic.structs("Partitions")).map(|of| of.int("StartOffset")).next()
}

/// That of the workers, and their reset policy.
fn state(client: &Client) -> (i64, String) {
    let start = start_offset(client, GROUP);
    let asked = group().with("ConfigurationKeys", vec![Value::from(RESET)]);
    let settings = client.call((32, 4), &Struct::new().with("Resources", vec![asked]));
    (start.unwrap_or(-1), first(&settings, ["Results", "Configs"]).str("Value").into())
}

/// Their members outlast any test. The primary has five orders.
fn clusters(test: &str) -> Option<[Cluster; 2]> {
    let kafka = kafka_or_skip(test)?;
    let clusters = ["primary", "secondary"].map(|name| {
        let state = [("replication.factor", "1"), ("min.isr", "1"), ("num.partitions", "2")]
            .map(|(key, value)| (format!("share.coordinator.state.topic.{key}"), value.into()));
        let sessions =
            ["", "max."].map(|part| (format!("group.share.{part}session.timeout.ms"), "3600000".into()));
        let properties = state.into_iter().chain(sessions).collect();
        Cluster::start(&kafka, ClusterSpec { properties, ..ClusterSpec::new(name, 1) }).expect("a cluster")
    });
    clusters[PRIMARY].create_topic(ORDERS.0, 1, 1, &[]).expect("a topic");
    Client::new(clusters[PRIMARY].address(0)).write(ORDERS, "a b c d e");
    Some(clusters)
}

fn set_start(client: &Client, group: &str, offset: i64) {
    let partition = Struct::new().with("StartOffset", offset);
    let topic = Struct::new().with("TopicName", ORDERS.0).with("Partitions", vec![partition]);
    let request = Struct::new().with("GroupId", group).with("Topics", vec![topic]);
    until_eq(
        || (client.call((91, 0), &request).i16("ErrorCode"), start_offset(client, group)),
        &(0, Some(offset)),
    );
}

/// Returns the error code.
fn join(client: &Client, group: &str) -> i16 {
    let member = Struct::new().with("GroupId", group).with("MemberId", "AAAAAAAAAAAAAAAAAAAAAQ");
    client.call((76, 1), &member.with("SubscribedTopicNames", vec![Value::from(ORDERS.0)])).i16("ErrorCode")
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_share_group_repeats_nothing_after_a_switch_and_a_switch_back() {
    let Some(clusters) = clusters("a_share_group_repeats_nothing_after_a_switch_and_a_switch_back") else {
        return;
    };
    let direct = clusters.each_ref().map(|cluster| Client::new(cluster.address(0)));
    let world = World::on(&clusters.each_ref().map(|cluster| cluster.address(0))).start();
    set_start(&world.client, GROUP, 1);
    until_eq(|| start_offset(&direct[SECONDARY], GROUP), &Some(1));
    direct[SECONDARY].until_read(ORDERS, "a b c d e");
    set_start(&world.client, GROUP, 2);
    until_eq(|| join(&world.client, GROUP), &0);
    set_start(&direct[PRIMARY], "direct", 1);
    until_eq(|| join(&direct[PRIMARY], "direct"), &0);

    world.switch(SECONDARY);
    let after_switch = start_offset(&direct[SECONDARY], GROUP);
    [GROUP, "direct"].into_iter().for_each(|group| set_start(&world.client, group, 4));
    until_eq(|| join(&world.client, GROUP), &0);
    world.switch(PRIMARY);

    assert_eq!([after_switch, start_offset(&direct[PRIMARY], GROUP)], [Some(2), Some(4)]);
    assert_eq!(
        start_offset(&direct[PRIMARY], "direct"),
        Some(1),
        "a member that has stayed behind skips nothing"
    );
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_share_group_keeps_its_start_offset_and_its_settings_over_a_failover() {
    let test = "a_share_group_keeps_its_start_offset_and_its_settings_over_a_failover";
    let Some(mut clusters) = clusters(test) else { return };
    let direct = clusters.each_ref().map(|cluster| Client::new(cluster.address(0)));
    // The copy begins at offset 0, so its offsets are lower by 2.
    direct[PRIMARY].delete_before(ORDERS, 2);
    let world = World::on(&clusters.each_ref().map(|cluster| cluster.address(0))).start();
    let policy = Struct::new().with("Name", RESET).with("Value", "earliest");
    let topic = Struct::new().with("TopicName", ORDERS.0);
    let at_three = topic.clone().with("Partitions", vec![Struct::new().with("StartOffset", 3)]);

    world.client.call((44, 1), &Struct::new().with("Resources", vec![group().with("Configs", vec![policy])]));
    let start = Struct::new().with("GroupId", GROUP).with("Topics", vec![at_three]);
    let deletions = [
        ((92, 0), Struct::new().with("GroupId", GROUP).with("Topics", vec![topic])),
        ((42, 1), Struct::new().with("GroupsNames", vec![Value::from(GROUP)])),
    ];
    for (api, deletion) in deletions {
        world.client.call((91, 0), &start);
        until_eq(|| state(&direct[SECONDARY]).0, &1);
        world.client.call(api, &deletion);
        until_eq(|| state(&direct[SECONDARY]).0, &-1);
    }
    world.client.call((91, 0), &start);
    until_eq(|| state(&direct[SECONDARY]), &(1, "earliest".to_owned()));
    // A new group begins at the end, and has finished nothing when further records come.
    until_eq(|| (join(&world.client, "idle"), start_offset(&world.client, "idle")), &(0, Some(-1)));
    world.client.write(ORDERS, "f");
    until_eq(|| start_offset(&direct[SECONDARY], "idle"), &Some(3));
    until_eq(|| direct[SECONDARY].read_from(ORDERS, 3), &"f".to_owned());
    clusters[PRIMARY].kill(&[0]);
    world.until_active(SECONDARY);

    assert_eq!(state(&world.client), (1, "earliest".into()));
    assert_eq!(direct[SECONDARY].read_from(ORDERS, 1), "d e f");
    assert_eq!(start_offset(&world.client, "idle"), Some(3));
}
