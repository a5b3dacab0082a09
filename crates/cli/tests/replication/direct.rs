//! Applications that bypass Pointsman.

use super::{client::*, world::*};
use pointsman_sandbox::{Action, Injected, client::batch::Stamp};
use pointsman_testkit::{
    etcd::etcd_or_skip,
    fleet::{host, state},
};
use pointsman_wire::Struct;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const FETCH: i16 = 1;
const LEAVE_GROUP: (i16, i16) = (13, 1);
const MOVED: Partition<'_> = ("moved", 0);

#[test]
#[ignore = "needs etcd"]
fn a_fleet_names_only_the_direct_clients_and_refuses_to_cut_them_off() {
    let Some(etcd) = etcd_or_skip("a_fleet_names_only_the_direct_clients_and_refuses_to_cut_them_off") else {
        return;
    };
    let mut world = World::new(2);
    world.direct[PRIMARY].create(MOVED.0, 1, &[]);
    for host in [0, 1].map(host) {
        let keys = format!("on_state_loss: fence, peer_listen: '{host}:0'");
        world.add_instance(&state(std::slice::from_ref(&etcd), host, &keys));
    }
    let (direct, moved) = (&world.direct[PRIMARY], world.connect());
    let (member, mut offset) = (moved.join("moved"), 0);
    direct.join("billing");

    let found = until(|| {
        offset += 1;
        direct.write(ORDERS, "direct");
        direct.commit("flink", ORDERS, offset);
        moved.write(ORDERS, "beside it");
        moved.write(MOVED, "plain");
        moved.commit("assigned", MOVED, offset);
        moved.heartbeat(&member);
        let found = world.status()["virtual_clusters"][0]["direct"].take();
        let has_all = found["topic_count"] != 0 && found["group_count"].as_u64() >= Some(2);
        if has_all { Ok(found) } else { Err(found.to_string()) }
    });

    assert_eq!((&found["topics"], &found["group_count"]), (&json!(["orders"]), &json!(2)));
    assert_eq!(found["groups"][1]["group"], "flink");
    for command in ["readiness --strict", "switch --to secondary --dry-run", "switch --to secondary"] {
        let refusal = world.command(command).expect_err("direct clients");
        assert!(refusal.contains("group billing at 127.0.0.1"), "{refusal}");
    }
    assert!(world.command("clients").expect("a list").contains("billing"));
    world.switch(SECONDARY);
}

fn chain(world: &World) -> Value {
    world.status()["virtual_clusters"][0].take()
}

#[test]
fn a_failback_waits_until_the_direct_clients_have_left() {
    let mut world = World::new(2);
    world.main = world.main.replace("failback: manual", "failback: automatic");
    let world = world.start();
    world.write_copied(ORDERS, "a");
    world.until_ready(SECONDARY);
    world.fail_over();
    let member = world.direct[SECONDARY].join("billing");
    until_eq(|| chain(&world)["direct"]["group_count"].take(), &1);

    world.revive(PRIMARY);

    world.until_ready(PRIMARY);
    let after_hold = Instant::now() + Duration::from_secs(5);
    until(|| {
        assert_eq!(chain(&world)["active"], "secondary");
        (Instant::now() > after_hold).then_some(()).ok_or_else(String::new)
    });
    let leave = Struct::new().with("GroupId", "billing").with("MemberId", member.str("MemberId"));
    world.direct[SECONDARY].call(LEAVE_GROUP, &leave);
    world.until_active(PRIMARY);
}

#[test]
fn a_direct_writer_whose_batches_are_not_sampled_is_named_by_its_sequence() {
    let mut world = World::new(2);
    world.direct[PRIMARY].create(MOVED.0, 1, &[]);
    world.main += ", copy: { exclude: [orders, moved] }";
    let world = world.start();
    let action = Action::Alter(std::sync::Arc::new(|answer| {
        for partition in answer.structs_mut("Responses").flat_map(|topic| topic.structs_mut("Partitions")) {
            partition.set("Records", bytes::Bytes::new());
        }
    }));
    world.clusters[PRIMARY].inject(Injected { api: FETCH, broker: None, times: usize::MAX, action });
    let writers = [(&world.client, MOVED), (&world.direct[PRIMARY], ORDERS)];
    let (writers, mut sequence) = (writers.map(|(client, to)| (client, to, client.producer(None))), 0);

    let topics = until(|| {
        for (client, to, producer) in &writers {
            client.produce(*to, batch("a", Stamp { sequence, ..*producer }), None);
        }
        sequence += 1;
        let topics = chain(&world)["direct"]["topics"].take();
        if topics[0].is_string() { Ok(topics) } else { Err(topics.to_string()) }
    });

    assert_eq!(topics, json!(["orders"]));
}
