//! Brokers whose leader epochs begin at 1, and that can refuse all writes while they look healthy.

use super::world::*;
use pointsman_sandbox::{ClusterSpec, Dialect};
use serde_json::json;

const BROKER_NOT_AVAILABLE: i16 = 8;

fn world() -> World {
    World::with(2, |spec| ClusterSpec { dialect: Dialect::Redpanda, has_topic_ids: false, ..spec })
}

#[test]
fn a_full_disk_moves_the_chain() {
    let mut world = world();
    world.main = world.main.replace("hold: 1s", "hold: 1s, unavailable_after: 1s");
    let world = world.start();
    world.write_copied(ORDERS, "a");
    world.until_ready(SECONDARY);

    world.clusters[PRIMARY].fail_produces(Some(BROKER_NOT_AVAILABLE));

    world.client.write(ORDERS, "b");
    world.until_active(SECONDARY);
    assert_eq!(world.client.read(ORDERS), "a b");
}

#[test]
fn a_topic_that_is_created_again_directly_does_not_get_its_deleted_records_back() {
    let world = world().start();
    world.write_copied(ORDERS, "a b c");
    world.until_ready(SECONDARY);
    world.switch(SECONDARY);
    world.until_ready(PRIMARY);

    world.direct[SECONDARY].delete(ORDERS.0);
    world.direct[SECONDARY].create(ORDERS.0, 1, &[]);

    world.until_reported(PRIMARY, ORDERS, &json!({ "state": "stopped" }));
    assert_eq!(world.clusters[SECONDARY].offsets(ORDERS.0, 0), Some(0..0));
}
