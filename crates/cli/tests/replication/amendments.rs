//! A failover among many idle partitions stores only the logs of topics in use.

use super::{client::*, fleet::join, world::*};
use pointsman_testkit::etcd::etcd_or_skip;

const IDLE: Partition<'_> = ("idle", 0);
const COPIES: Partition<'_> = ("__pointsman-main", 0);
const AMENDMENT: &str = "\"amendment\":";

fn large() -> World {
    let mut world = World::new(2);
    world.main = world.main.replace("replication: asynchronous", "positions: one_log");
    world.direct[PRIMARY].create("wide", 3_000, &[]);
    world.direct[SECONDARY].create(ORDERS.0, 1, &[]);
    world.direct.iter().for_each(|cluster| cluster.create(IDLE.0, 1, &[]));
    world.direct[PRIMARY].write(IDLE, "a b");
    world
}

/// The texts that the standby has got.
fn copies(world: &World) -> Vec<String> {
    let values = world.direct[SECONDARY].records(COPIES).into_iter().filter_map(|of| of.record.value);
    values.map(|value| String::from_utf8_lossy(&value).into()).collect()
}

fn fail_over(world: &World) {
    until_eq(|| copies(world).last().is_some_and(|text| text.contains(r#"\"wide\""#)), &true);
    world.client.write(ORDERS, "a b");
    world.fail_over();
    assert_eq!([IDLE, ORDERS].map(|partition| world.client.write(partition, "c")), [2_000_000; 2]);
}

fn goes_on(world: &World) {
    assert_eq!(world.client.write(IDLE, "d"), 2_000_001);
    world.revive(PRIMARY);
    world.client.until_read(IDLE, "a b c d");
}

#[test]
fn a_failover_is_stored_without_the_idle_logs_and_survives_a_crash() {
    let mut world = large().start();

    fail_over(&world);
    world.restart(|_| {});

    let first = copies(&world).into_iter().find(|text| text.contains("expected_logs")).expect("an amendment");
    assert!(first.len() < 15_000, "3,000 logs have 60 KB: {first}");
    goes_on(&world);
}

#[test]
fn the_state_is_whole_again_without_a_further_event() {
    let world = large().start();

    fail_over(&world);

    assert!(copies(&world).iter().any(|text| text.contains(AMENDMENT)));
    until_eq(|| copies(&world).last().is_some_and(|text| text.contains(AMENDMENT)), &false);
}

#[test]
#[ignore = "needs etcd"]
fn a_follower_serves_an_amended_state_and_leads_with_it() {
    let Some(etcd) = etcd_or_skip("a_follower_serves_an_amended_state") else { return };
    let mut world = large();
    (0..2).for_each(|_| join(&mut world, &etcd));

    fail_over(&world);
    world.instances[0].process.kill();

    goes_on(&world);
}
