//! What a migration takes from a replicated chain, and what it leaves there.

use super::{client::*, world::*};

fn mesh(mut world: World) -> World {
    world.main = world.main.replace(r#", "tertiary"]"#, "], routes: [{ topics: other, chain: [tertiary] }]");
    let world = world.watched("");
    world.client.write(ORDERS, "a b");
    world.direct[SECONDARY].until_read(ORDERS, "a b");
    world
}

fn migrate(world: &World, to: &str) {
    until(|| world.command(&format!("migrate orders --to {to} --create")));
}

/// Only the secondary has the older records. The replacement of the primary takes no copies yet.
fn with_replaced_primary() -> World {
    let mut world = mesh(World::new(3));
    migrate(&world, "tertiary");
    world.client.write(ORDERS, "c");
    world.fail_over();
    world.replace(PRIMARY);
    world.stall(PRIMARY, ORDERS);
    world.until_found("blocker", "copy", "records from before a migration have no copy: orders");
    world
}

fn until_refilled(world: &World) {
    world.clusters[PRIMARY].refuse_produces(None);
    world.direct[PRIMARY].until_read(ORDERS, "a b");
    until(|| world.command("readiness --cluster primary"));
}

#[test]
fn a_replacement_in_the_former_chain_gets_the_older_records() {
    let mut world = with_replaced_primary();
    until_refilled(&world);

    world.restart(|world| world.kill(SECONDARY));

    world.until_active(PRIMARY);
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b 2:c");
}

#[test]
fn a_replacement_that_is_active_gets_them_too_and_the_topic_can_return() {
    let world = with_replaced_primary();
    world.switch(PRIMARY);
    until_refilled(&world);

    migrate(&world, "primary");

    world.client.write(ORDERS, "d");
    world.direct[SECONDARY].until_read(ORDERS, "a b d");
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b 2:c 3:d");
}

#[test]
fn a_migration_takes_what_users_have_set_and_no_adaptation() {
    let world = World::with(3, |spec| {
        pointsman_sandbox::ClusterSpec::new(&spec.name, if spec.name == "secondary" { 1 } else { 2 })
    });
    world.direct[PRIMARY].set(ORDERS.0, "min.insync.replicas", "2");
    let world = mesh(world);
    world.switch(SECONDARY);

    migrate(&world, "tertiary");

    assert_eq!(world.direct[TERTIARY].setting(ORDERS.0, "min.insync.replicas"), "2");
    assert_eq!(world.client.write(ORDERS, "c"), 2);
}

#[test]
fn a_commit_of_a_migrated_topic_keeps_its_leader_epoch() {
    let world = mesh(World::new(3));
    migrate(&world, "tertiary");
    migrate(&world, "primary");
    let (end, epoch) = (world.client.write(ORDERS, "c") + 1, world.client.leader_epoch(ORDERS));
    world.direct[SECONDARY].until_read(ORDERS, "a b c");

    world.client.commit_in("billing", ORDERS, end, epoch);

    assert_eq!(world.client.committed_epoch("billing", ORDERS), epoch);
    let primary = &world.direct[PRIMARY];
    assert_eq!(primary.committed_epoch("billing", ORDERS), primary.leader_epoch(ORDERS));
}
