//! Logs that have records on several clusters when their copy begins.

use super::{
    client::until_eq,
    world::{COMPACTED, ORDERS, PRIMARY, SECONDARY, TABLE, TERTIARY, World},
};
use serde_json::json;

const MODES: [&str; 2] = ["positions: one_log", "replication: asynchronous"];

/// One log without a replication, in which each cluster has got these records in its turn.
fn scattered(clusters: usize, settings: &[(&str, &str)], turns: &[(usize, &str)]) -> World {
    let mut world = World::new(clusters);
    world.main = world.main.replace(MODES[1], MODES[0]);
    world.direct.iter().for_each(|cluster| cluster.create(TABLE.0, 1, settings));
    world.direct[1..].iter().for_each(|cluster| cluster.create(ORDERS.0, 1, &[]));
    let world = world.start();
    for (turn, (cluster, words)) in turns.iter().enumerate() {
        if turn > 0 {
            world.switch(*cluster);
        }
        world.client.write(TABLE, words);
    }
    world
}

fn until_following(world: &World, standby: usize) {
    world.until_reported(standby, TABLE, &json!({ "state": "following", "lag_records": 0 }));
}

#[test]
fn a_standby_gets_the_records_of_all_clusters_at_their_offsets() {
    let mut world = scattered(3, &[], &[(PRIMARY, "a"), (SECONDARY, "b c"), (TERTIARY, "d"), (PRIMARY, "e")]);
    let (before, position) = (world.client.numbered(TABLE), world.client.records(TABLE)[2].offset);
    world.client.commit("idle", TABLE, position);

    world.reconfigure(MODES[0], MODES[1]);
    until_following(&world, SECONDARY);
    assert_eq!(world.client.numbered(TABLE), before);
    world.kill(TERTIARY);
    world.fail_over();

    assert_eq!((world.client.numbered(TABLE), world.client.committed("idle", TABLE)), (before, position));
}

#[test]
fn the_former_active_cluster_gets_the_records_that_it_lacks_after_a_switch() {
    let mut world = scattered(2, &[], &[(PRIMARY, "a"), (SECONDARY, "b"), (PRIMARY, "c")]);
    let before = world.client.numbered(TABLE);
    world.reconfigure(MODES[0], MODES[1]);
    until_following(&world, SECONDARY);

    world.switch(SECONDARY);
    until_following(&world, PRIMARY);
    world.kill(SECONDARY);
    world.until_active(PRIMARY);

    assert_eq!(world.client.numbered(TABLE), before);
}

#[test]
fn a_table_keeps_its_newest_values_when_its_standby_compacts_the_copy() {
    let turns = [(PRIMARY, "a=1 b=1 c=1 d=1"), (SECONDARY, "b=2 c=2 d="), (PRIMARY, "c=3")];
    let mut world = scattered(2, COMPACTED, &turns);

    world.reconfigure(MODES[0], MODES[1]);
    until_following(&world, SECONDARY);
    world.fail_over();
    world.client.write(TABLE, "last=4");
    world.clusters[SECONDARY].compact(TABLE.0);

    assert_eq!(world.client.read(TABLE), "a=1 c=3 b=2 d= last=4");
}

#[test]
fn after_a_failover_during_the_first_copy_the_returning_cluster_gets_only_the_new_records() {
    let world = World::new(2);
    world.direct[PRIMARY].create(TABLE.0, 1, COMPACTED);
    world.direct[PRIMARY].write(TABLE, &["k=old"; 11_000].join(" "));
    world.stall(SECONDARY, TABLE);
    let world = world.start();
    world.until_reported(SECONDARY, TABLE, &json!({ "state": "first_copy", "lag_records": 11_000 }));
    until_eq(|| world.has(SECONDARY, TABLE), &true);
    world.fail_over();
    let new = world.client.write(TABLE, "k=new");

    world.revive(PRIMARY);
    until_following(&world, PRIMARY);
    world.kill(SECONDARY);
    world.until_active(PRIMARY);

    let all = world.client.records(TABLE);
    assert_eq!(
        (all.len(), all[11_000].offset, world.direct[PRIMARY].records(TABLE).len()),
        (11_001, new, 11_001)
    );
}
