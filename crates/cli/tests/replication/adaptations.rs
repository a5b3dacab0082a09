//! Settings that would change or refuse a copy, and standbys that refuse settings.

use super::{client::*, world::*};
use bytes::Bytes;
use pointsman_sandbox::{
    ClusterSpec,
    client::batch::{Record, Stamp, encode},
};

const AGE_LIMIT: &str = "message.timestamp.before.max.ms";
const HOUR: &str = "3600000";
const DAY: &str = "86400000";

fn write_old(client: &Client) {
    let mut record = Record::now(None, Some(Bytes::from_static(b"old")));
    record.timestamp -= 7_200_000;
    client.produce(ORDERS, encode(&[record], Stamp::NONE), None);
}

/// The secondary is active, and has taken the primary's limit on the age of records.
fn with_age_limit() -> World {
    let world = World::with(2, |spec| ClusterSpec { validates_records: true, ..spec });
    world.direct[PRIMARY].set(ORDERS.0, AGE_LIMIT, HOUR);
    let world = world.start();
    world.write_copied(ORDERS, "a");
    assert_eq!(world.direct[SECONDARY].overrides(ORDERS.0), "");
    world.switch(SECONDARY);
    until_eq(|| world.direct[SECONDARY].setting(ORDERS.0, AGE_LIMIT), &HOUR);
    world.client.write(ORDERS, "b");
    world.direct[PRIMARY].until_read(ORDERS, "a b");
    world
}

/// The same after a user has raised that limit. The primary keeps its own until it is active.
fn with_raised_age_limit() -> World {
    let world = with_age_limit();
    world.client.set(ORDERS.0, AGE_LIMIT, DAY);
    world
}

#[test]
fn a_standby_with_a_copy_never_gets_log_append_time() {
    let world = World::copied(2, "a");

    world.client.set(ORDERS.0, "message.timestamp.type", "LogAppendTime");
    world.client.set(ORDERS.0, "retention.ms", "-1");

    until_eq(|| world.direct[SECONDARY].setting(ORDERS.0, "retention.ms"), &"-1");
    assert_eq!(world.direct[SECONDARY].setting(ORDERS.0, "message.timestamp.type"), "CreateTime");
}

#[test]
fn a_limit_on_the_age_of_records_is_lifted_for_a_copy_and_returns_with_the_clients() {
    let mut world = with_raised_age_limit();

    write_old(&world.client);

    world.direct[PRIMARY].until_read(ORDERS, "a b old");
    world.restart(|_| {});
    world.switch(PRIMARY);
    until_eq(|| world.direct[PRIMARY].setting(ORDERS.0, AGE_LIMIT), &DAY);
}

#[test]
fn a_limit_on_the_age_of_records_is_lifted_for_late_records() {
    let world = with_raised_age_limit();
    world.stall(PRIMARY, ORDERS);
    write_old(&world.client);
    world.client.set(ORDERS.0, AGE_LIMIT, HOUR);
    world.kill(SECONDARY);
    world.until_active(PRIMARY);
    world.clusters[PRIMARY].refuse_produces(None);

    world.revive(SECONDARY);

    world.client.until_read(ORDERS, "a b old");
    until_eq(|| world.direct[PRIMARY].setting(ORDERS.0, AGE_LIMIT), &HOUR);
}

#[test]
fn a_standby_that_refuses_to_keep_tombstones_does_not_compact() {
    let world = World::new(2);
    world.direct[PRIMARY].create(TABLE.0, 1, &[COMPACTED[0], ("delete.retention.ms", "2592000000")]);
    world.clusters[SECONDARY].refuse_setting(Some("delete.retention.ms"));

    let world = world.watched("");

    world.write_copied(TABLE, "k=1 k=");
    assert_eq!(world.direct[SECONDARY].overrides(TABLE.0), "cleanup.policy=delete retention.ms=-1");
    world.until_found("blocker", "settings", "table: delete.retention.ms");
    world.clusters[SECONDARY].refuse_setting(None);
    until_eq(|| world.direct[SECONDARY].overrides(TABLE.0), &world.direct[PRIMARY].overrides(TABLE.0));
}
