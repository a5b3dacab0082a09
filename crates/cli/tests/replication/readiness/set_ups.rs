//! Chains, meshes, passthrough, fleets, and the clients in front of them.

use super::*;
use crate::support::raw::Raw;
use pointsman_sandbox::ClusterSpec;
use pointsman_testkit::{
    etcd::{Etcd, etcd_or_skip},
    fleet::{host, state},
    kafka::free_ports,
};
use std::slice::from_ref;

#[test]
fn a_chain_that_cannot_fail_over_says_why() {
    let mut world = World::with(2, |spec| ClusterSpec { cluster_id: Some("same".into()), ..spec });
    world.main = "chain: [primary, secondary], failover: { automatic: false }".into();

    let world = world.watched("");

    world.until_found("blocker", "standby", "are one cluster");
    world.until_found("blocker", "standby", "automatic failover is off");
    world.reload("[primary, secondary]", "[primary]");
    world.until_found("blocker", "standby", "only one cluster");
}

#[test]
fn only_the_standby_that_would_take_over_can_block() {
    let world = World::new(3).green("");

    world.kill(SECONDARY);

    assert_eq!(world.until_found("warning", "quorum", "secondary has 0")["standby"], "tertiary");
}

#[test]
fn each_chain_of_a_mesh_is_judged_by_its_own_topics_under_the_names_of_clients() {
    let mut world = World::new(4).in_mode("");
    world.main = "chain: [primary, secondary], routes: [{ topics: 'pay*', as: 'eu.pay*', chain: [tertiary, quaternary] }]".into();
    for topic in ["eu.payments", "elsewhere"] {
        world.direct[TERTIARY].create(topic, 1, &[]);
        world.direct[TERTIARY].write((topic, 0), "a");
    }
    ["eu.one", "eu.two"].iter().for_each(|group| world.direct[TERTIARY].commit(group, ("eu.payments", 0), 1));

    let world = world.watched("canary: true");

    assert!(world.until_found("blocker", "topics", ": payments: missing")["chain"].is_string());
    world.until_exit("--cluster primary", 0);
    world.until_exit("--virtual-cluster other", 2);
    world.direct[QUATERNARY].create("eu.payments", 1, &[]);
    world.until_green();
}

#[test]
fn passthrough_compares_topics_if_it_can_and_says_what_it_cannot_see() {
    let world = World::new(2).in_mode("mode: passthrough").watched("");
    world.until_found("warning", "coverage", "of clients are not visible");

    world.direct[SECONDARY].delete(ORDERS.0);

    world.until_found("blocker", "topics", "orders: missing");
    world.reload("interval: 100ms", "interval: 100ms, probe: tcp");
    world.until_found("warning", "coverage", "the topics of secondary are not compared");
}

#[test]
fn connected_clients_are_named_while_they_would_skip_or_fail() {
    let world = World::new(2).in_mode("advice: true").green("");
    let status = world.instances[0].get("/v1/status").expect("a status");
    let address = status["virtual_clusters"][0]["listen"]
        .as_str()
        .and_then(|text| text.parse().ok())
        .expect("an address");
    let [mut producer, mut consumer] = ["sarama", "kafka-python"].map(|name| {
        let mut client = Raw::new(address, None);
        client
            .call(18, 3, &Struct::new().with("ClientSoftwareName", name).with("ClientSoftwareVersion", "1"))
            .expect("versions");
        client
    });

    until(|| producer.produce_numbered(ORDERS, 0, 1));
    until(|| consumer.poll_position(ORDERS.0, &mut Some(0)));
    world.client.write(ORDERS, "a");

    for words in ["sarama or kafkajs: raw", "auto.offset.reset: raw", "not idempotent: raw"] {
        world.until_found("warning", "clients", words);
    }
    drop(alter(&world.clusters[SECONDARY], ApiKey::API_VERSIONS, |answer| {
        answer
            .structs_mut("ApiKeys")
            .filter(|of| of.i16("ApiKey") == 1)
            .for_each(|fetch| fetch.set("MaxVersion", 10));
    }));
    world.until_found("blocker", "clients", "versions that secondary lacks: raw");
    drop(consumer);
    world.until_green();
}

/// Two instances, of which the follower is green.
fn fleet(etcd: &Etcd) -> World {
    let mut world = World::new(2);
    for number in 0..2 {
        let state = state(from_ref(etcd), host(number), "on_state_loss: fence");
        world.add_instance(&format!("{state}\nreadiness: {{ interval: 1s, canary: true }}"));
    }
    world.until_green();
    world
}

#[test]
#[ignore = "needs etcd"]
fn a_follower_is_green_until_its_fleet_loses_etcd() {
    let Some(mut etcd) = etcd_or_skip("a_follower_is_green_until_its_fleet_loses_etcd") else { return };
    let world = fleet(&etcd);

    etcd.kill();

    world.until_found("blocker", "etcd", "0 of 1 endpoints");
    world.until_found("blocker", "etcd", "knows no leader");
    etcd.restart().expect("it starts");
    world.until_green();
}

#[test]
#[ignore = "needs etcd"]
fn another_instance_that_cannot_reach_the_standby_is_a_blocker() {
    let Some(etcd) = etcd_or_skip("another_instance_that_cannot_reach_the_standby_is_a_blocker") else {
        return;
    };
    let mut world = fleet(&etcd);
    let nowhere = format!("127.0.0.1:{}", free_ports(1).expect("a port")[0]);

    world.reload(&world.clusters[SECONDARY].bootstrap(), &nowhere);

    let cut_off = world.instances.pop();
    world.until_found("blocker", "fleet", &format!("no quorum of secondary: {}", host(1)));
    drop(cut_off);
    world.until_green();
}
