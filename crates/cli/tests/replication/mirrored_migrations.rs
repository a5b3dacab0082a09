//! Migrations with `replication: mirrormaker2`. The tests do what MirrorMaker does: they copy records to other offsets, and sync commits.

use super::{
    client::{until, until_eq},
    world::*,
};

/// `a b` are on the former chain, and `c d` on the present one. Each group stands before the record of its name.
fn migrated() -> World {
    let mut world = World::new(4);
    world.main =
        "chain: [primary, secondary], routes: [{ topics: 'new-*', chain: [tertiary, quaternary] }], \
                  replication: mirrormaker2, failover: { catch_up: 0s }"
            .into();
    world.direct[SECONDARY].create(ORDERS.0, 1, &[]);
    let world = world.start();
    world.client.write(ORDERS, "a b");
    world.direct[SECONDARY].write(ORDERS, "a a b");
    world.client.commit("idle-b", ORDERS, 1);
    world.direct[SECONDARY].commit("idle-b", ORDERS, 2);
    until(|| world.command("migrate orders --to tertiary --create"));
    world.client.write(ORDERS, "c d");
    for (group, offset) in [("b", 1), ("d", 3), ("unsynced-b", 1), ("unsynced-d", 3)] {
        world.client.commit(group, ORDERS, offset);
    }
    world
}

/// How many records a group has left.
fn unread(world: &World, group: &str) -> usize {
    let position = world.client.committed(group, ORDERS);
    assert!(position >= 0, "{group}");
    world.client.records(ORDERS).iter().filter(|record| record.offset >= position).count()
}

#[test]
fn a_failover_replaces_only_the_records_of_the_present_chain_by_their_copies() {
    let mut world = migrated();
    world.direct[QUATERNARY].write(ORDERS, "c c d");
    for (group, offset) in [("b", 0), ("d", 2)] {
        world.direct[QUATERNARY].commit_with(
            group,
            ORDERS,
            offset,
            &world.direct[TERTIARY].metadata(group, ORDERS),
        );
    }

    world.kill(TERTIARY);

    world.until_route_is_on(QUATERNARY);
    world.client.write(ORDERS, "e");
    for _ in 0..2 {
        assert_eq!(world.client.read(ORDERS), "a b c c d e");
        let groups = ["idle-b", "b", "d", "unsynced-b", "unsynced-d"];
        assert_eq!(groups.map(|group| unread(&world, group)), [5, 5, 2, 5, 4]);
        world.restart(|_| {});
    }
    world.client.commit("b", ORDERS, 2);
    assert_eq!(unread(&world, "b"), 4);
}

#[test]
fn old_records_stay_on_their_cluster_when_the_former_chain_switches() {
    let world = migrated();

    until(|| world.command("switch --to secondary"));

    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b 2:c 3:d");
    assert_eq!(["idle-b", "b", "d"].map(|group| unread(&world, group)), [3, 3, 1]);
    world.client.set(ORDERS.0, "retention.ms", "999999999");
    assert_eq!(world.direct[PRIMARY].setting(ORDERS.0, "retention.ms"), "999999999");
    until_eq(|| world.command("migrate back orders").is_err_and(|why| why.contains("switch back")), &true);
    world.kill(PRIMARY);
    assert_eq!(["idle-b", "d"].map(|group| world.client.committed(group, ORDERS)), [1, 3]);
}

#[test]
fn a_topic_returns_from_a_replica_and_is_retired() {
    let world = migrated();
    world.direct[QUATERNARY].write(ORDERS, "c c d");
    world.direct[QUATERNARY].commit_with("d", ORDERS, 2, &world.direct[TERTIARY].metadata("d", ORDERS));
    until(|| world.command("switch --to quaternary"));

    until(|| world.command("migrate back orders"));

    let first = world.client.write(ORDERS, "e");
    assert_eq!(world.client.read(ORDERS), "a b c c d e");
    assert_eq!(["idle-b", "d"].map(|group| unread(&world, group)), [5, 2]);
    world.client.delete_before(ORDERS, first);
    until(|| world.command("migrate retire orders"));
    world.client.until_read(ORDERS, "e");
    assert_eq!(unread(&world, "d"), 1);
}
