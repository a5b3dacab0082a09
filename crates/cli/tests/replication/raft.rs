//! Brokers whose leader epochs begin at 1, and that can refuse all writes while they look healthy.

use super::{client::until, readiness::alter, world::*};
use pointsman_sandbox::{ClusterSpec, Dialect};
use pointsman_wire::ApiKey;
use serde_json::json;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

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
    // The second check would take the new topic for a cut log.
    let checks = Arc::new(AtomicUsize::new(0));
    let counted = checks.clone();
    let _counting = alter(&world.clusters[SECONDARY], ApiKey::OFFSET_FOR_LEADER_EPOCH, move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
    });
    until(|| {
        assert_eq!(world.clusters[SECONDARY].offsets(ORDERS.0, 0), Some(0..0));
        let checks = checks.load(Ordering::Relaxed);
        (checks >= 4).then_some(()).ok_or_else(|| format!("the log was checked {checks} times"))
    });
}
