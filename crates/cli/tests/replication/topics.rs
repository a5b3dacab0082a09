//! Topics, partitions, settings and deletions.

use super::{client::*, readiness::alter, world::*};
use pointsman_sandbox::{Action, Injected};
use pointsman_wire::ApiKey;
use serde_json::json;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

/// Waits for the copy of a new topic. By then Pointsman has seen what happened before.
fn copy_another_topic(world: &World) {
    world.client.create("witness", 1, &[]);
    world.write_copied(("witness", 0), "a");
    world.until_reported(SECONDARY, ("witness", 0), &json!({ "records": 1, "lag_records": 0 }));
}

#[test]
fn a_topic_is_configured_before_its_first_record_is_copied() {
    let world = World::new(2).start();
    let settings = [COMPACTED[0], ("retention.ms", "-1"), ("segment.ms", "60000")];
    world.stall(SECONDARY, TABLE);

    world.client.create(TABLE.0, 2, &settings);
    world.client.write(TABLE, "k=1");

    assert_eq!(world.direct[SECONDARY].setting(TABLE.0, "cleanup.policy"), "compact");
    for (name, value) in settings {
        until_eq(|| world.direct[SECONDARY].setting(TABLE.0, name), &value);
    }
    assert!(world.has(SECONDARY, (TABLE.0, 1)));
}

#[test]
fn new_partitions_and_changed_settings_follow() {
    let world = World::copied(2, "a");

    world.client.set(ORDERS.0, "retention.ms", "-1");
    world.client.grow(ORDERS.0, 3);

    world.write_copied((ORDERS.0, 2), "b");
    until_eq(|| world.direct[SECONDARY].setting(ORDERS.0, "retention.ms"), &"-1");
}

#[test]
fn a_planned_switch_does_not_undo_a_recent_change_of_a_setting() {
    let world = World::copied(2, "a");
    world.client.set(ORDERS.0, "retention.ms", "-1");

    world.switch(SECONDARY);

    world.client.write(ORDERS, "b");
    world.direct[PRIMARY].until_read(ORDERS, "a b");
    assert_eq!([PRIMARY, SECONDARY].map(|of| world.direct[of].setting(ORDERS.0, "retention.ms")), ["-1"; 2]);
}

#[test]
fn only_differences_of_settings_are_written() {
    let (world, writes) = (World::new(2), Arc::new(AtomicUsize::new(0)));
    let counter = writes.clone();
    let action = Action::Alter(Arc::new(move |_| _ = counter.fetch_add(1, SeqCst)));
    world.clusters[SECONDARY].inject(Injected {
        api: ALTER_CONFIGS.0,
        broker: None,
        times: usize::MAX,
        action,
    });
    world.direct[SECONDARY].create(ORDERS.0, 1, &[("retention.ms", "1000")]);
    let mut world = world.start();
    world.write_copied(ORDERS, "a");

    // A new process compares all settings.
    world.restart(|_| {});

    world.client.write(ORDERS, "b");
    world.direct[SECONDARY].until_read(ORDERS, "a b");
    assert_eq!(writes.load(SeqCst), 1);
}

#[test]
fn a_batch_that_the_standby_refuses_despite_its_settings_stops_only_its_partition() {
    let (world, other, fitting) = (World::new(2), (ORDERS.0, 1), "x".repeat(1_000));
    world.direct[SECONDARY].create(ORDERS.0, 2, &[("max.message.bytes", "2000")]);
    world.direct[PRIMARY].grow(ORDERS.0, 2);
    world.direct[PRIMARY].write(ORDERS, &fitting.repeat(3));
    // The standby seems to have a higher limit than it applies.
    drop(alter(&world.clusters[SECONDARY], ApiKey::DESCRIBE_CONFIGS, |answer| {
        let all = answer.structs_mut("Results").flat_map(|topic| topic.structs_mut("Configs"));
        all.filter(|setting| setting.str("Value") == "2000")
            .for_each(|setting| setting.set("Value", "9000000"));
    }));

    let world = world.start();

    world.until_stopped(ORDERS, "max.message.bytes");
    world.until_logged("the copy has stopped");
    world.write_copied(other, &fitting);
}

#[test]
fn delete_topics_follows_only_through_pointsman() {
    let world = World::copied(2, "a");
    world.client.create(TABLE.0, 1, COMPACTED);
    world.write_copied(TABLE, "k=1");

    world.direct[PRIMARY].delete(ORDERS.0);
    world.client.delete(TABLE.0);

    until_eq(|| world.has(SECONDARY, TABLE), &false);
    copy_another_topic(&world);
    assert_eq!([TABLE, ORDERS].map(|topic| world.has(SECONDARY, topic)), [false, true]);
    assert_eq!(world.direct[SECONDARY].read(ORDERS), "a");
}

#[test]
fn delete_records_follows_only_through_pointsman_and_at_the_offsets_of_the_copy() {
    let world = World::new(2);
    world.direct[PRIMARY].write(ORDERS, "a b c d");
    world.direct[PRIMARY].delete_before(ORDERS, 1);
    let world = world.start();
    world.direct[SECONDARY].until_read(ORDERS, "b c d");

    world.client.delete_before(ORDERS, 2);
    world.direct[SECONDARY].until_read(ORDERS, "c d");
    world.direct[PRIMARY].delete_before(ORDERS, 4);

    copy_another_topic(&world);
    world.direct[SECONDARY].until_read(ORDERS, "c d");
}

#[test]
fn a_topic_that_is_created_again_through_pointsman_gets_a_new_copy() {
    let world = World::copied(2, "a b");

    world.client.delete(ORDERS.0);
    world.client.create(ORDERS.0, 1, &[]);

    world.write_copied(ORDERS, "new");
    world.fail_over();
    assert_eq!(world.client.numbered(ORDERS), "0:new");
}

#[test]
fn a_topic_that_is_created_again_directly_is_noticed_by_its_id() {
    let mut world = World::copied(2, "a b");

    world.restart(|world| {
        world.direct[PRIMARY].delete(ORDERS.0);
        world.direct[PRIMARY].create(ORDERS.0, 1, &[]);
        world.direct[PRIMARY].write(ORDERS, "x y z");
    });

    world.until_reported(SECONDARY, ORDERS, &json!({ "state": "stopped" }));
    assert_eq!(world.direct[SECONDARY].read(ORDERS), "a b");
}

#[test]
fn a_source_that_comes_back_empty_never_empties_the_copy() {
    let mut world = World::new(2);
    world.main = world.main.replace("failback: manual, hold: 1s", "automatic: false");
    let mut world = world.start();
    world.write_copied(ORDERS, "a b");

    world.replace(PRIMARY);
    world.direct[PRIMARY].create(ORDERS.0, 1, &[]);

    world.until_reported(SECONDARY, ORDERS, &json!({ "state": "stopped" }));
    assert_eq!(world.direct[SECONDARY].read(ORDERS), "a b");
}

#[test]
fn a_standby_with_records_of_its_own_is_reported_and_not_changed() {
    let world = World::new(2);
    world.direct[PRIMARY].write(ORDERS, "a b");
    world.direct[SECONDARY].create(ORDERS.0, 1, &[("retention.ms", "-1")]);
    world.direct[SECONDARY].write(ORDERS, "own");

    let world = world.start();

    world.until_stopped(ORDERS, "records of its own");
    copy_another_topic(&world);
    assert_eq!(
        [world.direct[SECONDARY].read(ORDERS), world.direct[SECONDARY].setting(ORDERS.0, "retention.ms")],
        ["own", "-1"]
    );
}

#[test]
fn an_excluded_topic_is_not_copied() {
    let mut world = World::new(2);
    world.main += ", copy: { exclude: ['ord*'] }";
    world.direct[PRIMARY].write(ORDERS, "a");

    let world = world.start();

    copy_another_topic(&world);
    assert!(!world.has(SECONDARY, ORDERS));
}
