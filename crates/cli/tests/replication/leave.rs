//! `pointsman leave`.

use super::{client::*, world::*};
use pointsman_sandbox::{Action, Injected};
use serde_json::{Value, json};

const DELETE_RECORDS: i16 = 21;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const CLEAN: &str = "leave --clean --topic orders";

fn without_failover(world: &mut World, active: usize) {
    world.reconfigure("failback: manual", "automatic: false");
    world.until_active(active);
    world.until_ready(1 - active);
}

/// The secondary is active. Its copy has fillers, and groups stand before, amid and behind its records.
fn with_fillers() -> World {
    let mut world = World::new(2).start();
    world.client.begin(ORDERS, "a b").commit();
    world.client.begin(ORDERS, "aborted").abort();
    world.client.write(ORDERS, "c");
    world.until_ready(SECONDARY);
    world.switch(SECONDARY);
    let end = world.client.write(ORDERS, "d") + 1;
    for (group, offset) in [("before", 0), ("amid", 2), ("behind", end)] {
        world.client.commit_with(group, ORDERS, offset, "mine");
    }
    without_failover(&mut world, SECONDARY);
    world
}

fn dry_run(world: &World) -> Value {
    serde_json::from_slice(&world.program("leave --dry-run --json").output().expect("the binary").stdout)
        .expect("a report")
}

/// What a group gets next.
fn unread(client: &Client, group: &str) -> String {
    let committed = client.committed(group, ORDERS);
    let skipped = client.records(ORDERS).iter().filter(|record| record.offset < committed).count();
    Vec::from_iter(client.read(ORDERS).split(' ').skip(skipped)).join(" ")
}

fn assert_clean(world: &World) {
    for client in [&world.direct[SECONDARY], &world.client] {
        assert_eq!(client.read(ORDERS), "a b c d");
        assert_eq!(["before", "amid", "behind"].map(|group| unread(client, group)), ["a b c d", "c d", ""]);
        assert_eq!(client.metadata("amid", ORDERS), "mine");
    }
    assert_eq!(world.direct[SECONDARY].overrides(ORDERS.0), "");
}

#[test]
fn a_clean_copy_has_no_filler_and_each_group_continues_where_it_was() {
    let world = with_fillers();
    let report = dry_run(&world);
    let orders = element(&report["topics"], "topic", ORDERS.0);
    assert_eq!(
        ["state", "fillers", "same_offsets"].map(|key| orders[key].clone()),
        [json!("needs_copy"), json!(3), json!(true)]
    );
    assert_eq!(
        ["amid", "behind"].map(|group| element(&report["groups"], "group", group)["state"].take()),
        ["blocked", "unprepared"]
    );

    for _ in 0..2 {
        world.command(CLEAN).expect("a clean copy");
        assert_clean(&world);
    }

    world.switch(PRIMARY);
    assert_eq!([world.client.read(ORDERS), unread(&world.client, "amid")], ["a b c d", "c d"]);
}

#[test]
fn an_interrupted_clean_copy_goes_on_after_a_restart() {
    let mut world = with_fillers();
    let action = Action::Alter(std::sync::Arc::new(|answer| {
        for partition in answer.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions")) {
            partition.set("ErrorCode", TOPIC_AUTHORIZATION_FAILED);
        }
    }));
    world.clusters[SECONDARY].inject(Injected { api: DELETE_RECORDS, broker: None, times: 1, action });
    assert!(world.command(CLEAN).expect_err("a refusal").contains("unfinished"));
    without_failover(&mut world, SECONDARY);
    assert_eq!(dry_run(&world)["state"], "not_ready");

    world.command(CLEAN).expect("a clean copy");

    assert_clean(&world);
}

#[test]
fn late_records_block_until_they_are_delivered_and_are_then_there_once() {
    let mut world = World::copied(2, "a");
    world.stall(SECONDARY, ORDERS);
    world.client.write(ORDERS, "late");
    world.fail_over();
    let next = world.client.write(ORDERS, "b") + 1;
    world.client.commit("billing", ORDERS, next);
    assert!(world.command("leave").expect_err("late records").contains("primary may have late records"));
    world.revive(PRIMARY);
    world.client.until_read(ORDERS, "a b late");
    world.switch(PRIMARY);
    world.until_ready(SECONDARY);
    assert!(world.command(CLEAN).expect_err("a failover is possible").contains("automatic: false"));
    without_failover(&mut world, PRIMARY);
    assert_eq!(element(&dry_run(&world)["topics"], "topic", ORDERS.0)["hidden"], 1);

    world.command(CLEAN).expect("a clean copy");

    assert_eq!(
        [world.direct[PRIMARY].read(ORDERS), unread(&world.direct[PRIMARY], "billing")],
        ["a b late", "late"]
    );
}
