//! A failover among many idle partitions stores only the logs of topics in use.

use super::{client::*, fleet::join, world::*};
use pointsman_testkit::etcd::etcd_or_skip;

const IDLE: Partition<'_> = ("idle", 0);
const COPIES: Partition<'_> = ("__pointsman-main", 0);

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

/// Returns the offset of the first record after it.
fn fail_over(world: &World) -> i64 {
    until_eq(|| copies(world).last().is_some_and(|text| text.contains(r#"\"wide\""#)), &true);
    world.client.write(ORDERS, "a b");
    world.fail_over();
    world.client.write(IDLE, "c")
}

fn amendment(world: &World) -> String {
    until(|| {
        copies(world)
            .into_iter()
            .find(|text| text.contains("expected_logs"))
            .ok_or_else(|| "no amendment".to_owned())
    })
}

fn goes_on(world: &World, last: i64) {
    assert_eq!(world.client.write(IDLE, "d"), last + 1);
    world.revive(PRIMARY);
    world.client.until_read(IDLE, "a b c d");
}

#[test]
fn a_failover_is_stored_without_the_idle_logs_and_then_whole() {
    let world = large().start();

    assert_eq!(fail_over(&world), 2_000_000);

    let first = amendment(&world);
    assert!(first.len() < 15_000, "3,000 logs have 60 KB: {first}");
    until_eq(|| copies(&world).last().is_some_and(|text| text.contains("\"amendment\":")), &false);
}

#[test]
fn a_crash_just_after_a_failover_keeps_its_logs() {
    let mut world = large().start();
    let last = fail_over(&world);
    amendment(&world);

    world.restart(|_| {});

    goes_on(&world, last);
}

#[test]
#[ignore = "needs etcd"]
fn a_follower_has_the_logs_of_idle_topics_and_leads_with_them() {
    let Some(etcd) = etcd_or_skip("a_follower_has_the_logs_of_idle_topics") else { return };
    let mut world = large();
    (0..2).for_each(|_| join(&mut world, &etcd));
    let last = fail_over(&world);

    world.instances[0].process.kill();

    goes_on(&world, last);
}
