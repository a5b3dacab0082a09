//! Applications that bypass Pointsman.

use super::{client::*, world::*};
use pointsman_testkit::{
    etcd::etcd_or_skip,
    fleet::{host, state},
};
use serde_json::json;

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
