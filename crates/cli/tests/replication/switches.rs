//! Planned switches, failovers, returns and restarts.

use super::{client::*, world::*};
use pointsman_sandbox::{ClusterSpec, client::batch::Stamp};
use serde_json::json;

#[test]
fn the_first_start_waits_for_the_primary_instead_of_serving_the_empty_standby() {
    let mut world = World::with(2, |spec| ClusterSpec { brokers: 3, ..spec });
    world.clusters[PRIMARY].create_topic(TABLE.0, 1, 3, &[]).expect("a topic");
    let leader = world.clusters[PRIMARY].leader(TABLE.0, 0).expect("a leader");
    Client::new(world.clusters[PRIMARY].addresses()[leader]).write(TABLE, "a b");
    (1..3).for_each(|broker| world.clusters[PRIMARY].kill(broker));

    world.spawn("{ file: state.json }");

    world.until_logged("the first start waits until primary has quorum");
    until_eq(|| world.status()["clusters"][SECONDARY]["quorum"].clone(), &true);
    world.kill(PRIMARY);
    world.revive(PRIMARY);
    world.until_active(PRIMARY);
    world.client.until_read(TABLE, "a b");
}

#[test]
fn history_keeps_its_offsets_after_a_failover_and_no_offset_is_given_twice() {
    let world = World::copied(2, "a b");
    world.stall(SECONDARY, ORDERS);
    let uncopied = world.client.write(ORDERS, "c");

    world.fail_over();

    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b");
    let next = world.client.write(ORDERS, "d");
    assert!(next > uncopied, "{next}");
    assert_eq!(world.client.numbered(ORDERS), format!("0:a 1:b {next}:d"));
}

#[test]
fn planned_switches_leave_no_gap_and_reverse_the_copy() {
    let world = World::new(2).start();
    world.client.write(ORDERS, "a");

    for (to, word) in [(SECONDARY, "b"), (PRIMARY, "c"), (SECONDARY, "d")] {
        world.switch(to);
        world.client.write(ORDERS, word);
    }

    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b 2:c 3:d");
    world.direct[PRIMARY].until_read(ORDERS, "a b c d");
}

#[test]
fn a_failover_works_in_every_state_of_a_copy() {
    let (world, long, occupied) = (World::new(2), ("long", 0), ("occupied", 0));
    world.create_uncopyable(occupied);
    world.direct[PRIMARY].create(long.0, 1, &[]);
    world.direct[PRIMARY].write(long, &["a"; 11_000].join(" "));
    world.stall(SECONDARY, long);
    let world = world.start();
    world.write_copied(ORDERS, "a");
    world.until_stopped(occupied, "records of its own");
    world.until_reported(SECONDARY, long, &json!({ "state": "first_copy", "lag_records": 11_000 }));
    until_eq(|| world.has(SECONDARY, long), &true);

    world.fail_over();

    for (partition, expected) in [(ORDERS, "a new"), (long, "new"), (occupied, "own=1 new")] {
        world.client.write(partition, "new");
        assert_eq!(world.direct[SECONDARY].read(partition), expected);
    }
}

#[test]
fn a_failover_without_a_journal_leaves_no_transaction_open() {
    let world = World::new(2).without_journal().start();
    world.write_copied(ORDERS, "a");
    world.client.begin(ORDERS, "open");
    world.until_reported(SECONDARY, ORDERS, &json!({ "lag_records": 1 }));

    world.fail_over();

    world.client.write(ORDERS, "b");
    assert_eq!([&world.client, &world.direct[SECONDARY]].map(|of| of.read(ORDERS)), ["a b"; 2]);
}

#[test]
fn a_new_producer_with_the_id_of_a_copied_one_loses_no_record() {
    let world = World::new(2).start();
    let producer = world.direct[SECONDARY].producer(None);
    world.direct[PRIMARY].produce(ORDERS, batch("a", producer), None);
    world.direct[SECONDARY].until_read(ORDERS, "a");
    world.fail_over();

    world.direct[SECONDARY].produce(ORDERS, batch("b", producer), None);

    world.client.until_read(ORDERS, "a b");
}

#[test]
fn a_standby_that_demands_sequence_0_first_takes_the_copy_and_then_the_producer() {
    let world = World::with(2, |spec| ClusterSpec { strict_first_sequence: true, ..spec });
    let producer = world.direct[PRIMARY].producer(None);
    let numbered = |word, sequence| batch(word, Stamp { sequence, ..producer });
    world.direct[PRIMARY].produce(ORDERS, numbered("a", 0), None);
    world.direct[PRIMARY].produce(ORDERS, numbered("b", 1), None);
    world.direct[PRIMARY].delete_before(ORDERS, 1);
    let world = world.start();

    world.switch(SECONDARY);

    world.client.produce(ORDERS, numbered("c", 2), None);
    assert_eq!(world.client.numbered(ORDERS), "1:b 2:c");
}

#[test]
fn a_rebuilt_standby_gets_all_records_again() {
    let mut world = World::copied(2, "a b");

    world.replace(SECONDARY);

    world.client.write(ORDERS, "c");
    world.direct[SECONDARY].until_read(ORDERS, "a b c");
    world.fail_over();
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b 2:c");
}

#[test]
fn a_primary_that_comes_back_empty_is_filled_before_the_failback() {
    let mut world = World::new(2);
    world.main = world.main.replace("manual", "automatic");
    let mut world = world.start();
    world.write_copied(ORDERS, "a b");
    world.fail_over();
    let next = world.client.write(ORDERS, "c");

    world.replace(PRIMARY);

    world.until_active(PRIMARY);
    assert_eq!([PRIMARY, SECONDARY].map(|cluster| world.direct[cluster].read(ORDERS)), ["a b c"; 2]);
    assert_eq!(world.client.numbered(ORDERS), format!("0:a 1:b {next}:c"));
}

#[test]
fn a_topic_keeps_its_id_when_an_emptied_cluster_takes_over_again() {
    let mut world = World::copied(2, "a b");
    let id = world.client.topic_id(ORDERS.0);
    world.fail_over();
    world.replace(PRIMARY);
    world.direct[PRIMARY].until_read(ORDERS, "a b");

    world.switch(PRIMARY);

    assert_eq!(world.client.topic_id(ORDERS.0), id);
    world.restart(|_| {});
    assert_eq!(world.client.topic_id(ORDERS.0), id);
}

#[test]
fn after_a_crash_the_copy_continues_at_its_end() {
    let mut world = World::copied(2, "a");

    for word in ["b", "c", "d"] {
        world.client.write(ORDERS, word);
        world.restart(|_| {});
    }

    world.switch(SECONDARY);
    assert_eq!(
        [&world.client, &world.direct[SECONDARY]].map(|of| of.numbered(ORDERS)),
        ["0:a 1:b 2:c 3:d"; 2]
    );
}

#[test]
fn a_restart_without_the_primary_serves_the_history() {
    let mut world = World::copied(2, "a b");

    world.restart(|world| world.kill(PRIMARY));

    world.until_active(SECONDARY);
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b");
}

#[test]
fn a_failover_takes_the_prepared_logs_of_idle_topics() {
    let (mut world, idle) = (World::new(2), ("idle", 0));
    world.main = world.main.replace("replication: asynchronous", "positions: one_log");
    world.direct[PRIMARY].create("wide", 1_001, &[]);
    world.direct[SECONDARY].create(ORDERS.0, 1, &[]);
    world.direct.iter().for_each(|cluster| cluster.create(idle.0, 1, &[]));
    world.direct[PRIMARY].write(idle, "a b");
    let world = world.start();
    world.until_logged("a failover is prepared for 3 idle topics");
    world.client.write(ORDERS, "a b");

    world.fail_over();

    world.until_logged("idle topics were prepared");
    assert_eq!([idle, ORDERS].map(|partition| world.client.write(partition, "c")), [2_000_000; 2]);
    world.revive(PRIMARY);
    world.client.until_read(idle, "a b c");
}
