//! `pointsman migrate --copy` from the chain `[primary, secondary]` to `[tertiary, quaternary]`.

use super::{
    client::{until, until_eq},
    world::*,
};
use std::thread;

const REPLICATED: &str = "replication: asynchronous";
const ONE_LOG: &str = "positions: one_log";
const THERE: &str = "migrate table --to tertiary --create --copy";
const BACK: &str = "migrate back table --copy";

/// A table with the gaps of compaction and of an aborted transaction. The group `idle` stands at offset 2.
fn table(keys: &str) -> World {
    let mut world = World::new(4);
    world.main = format!(
        "chain: [primary, secondary], routes: [{{ topics: 'new-*', chain: [tertiary, quaternary] }}], {keys}, \
         failover: {{ failback: manual, hold: 1s }}"
    );
    world.direct[SECONDARY].create(ORDERS.0, 1, &[]);
    world.direct[..2].iter().for_each(|cluster| cluster.create(TABLE.0, 1, COMPACTED));
    for words in ["a=1 b=1 a=2", "c=1"] {
        world.direct[PRIMARY].write(TABLE, words);
    }
    world.clusters[PRIMARY].compact(TABLE.0);
    world.direct[PRIMARY].begin(TABLE, "b=aborted").abort();
    world.direct[PRIMARY].commit("idle", TABLE, 2);
    let world = world.start();
    assert_eq!(world.client.numbered(TABLE), "1:b=1 2:a=2 3:c=1");
    world
}

/// Repeats a command until it succeeds.
#[track_caller]
fn succeeds(world: &World, words: &str) {
    until(|| world.command(words));
}

/// Runs each command, checks that it changes no offset, and writes a record.
#[track_caller]
fn keeps_offsets(world: &World, commands: &[&str]) {
    let mut expected = world.client.numbered(TABLE);
    for words in commands {
        let last = world.client.records(TABLE).last().expect("a record").offset;
        world.client.commit("busy", TABLE, last);
        succeeds(world, words);
        assert_eq!(world.client.numbered(TABLE), expected, "{words}");
        assert_eq!(["idle", "busy"].map(|group| world.client.committed(group, TABLE)), [2, last], "{words}");
        let word = format!("after-{last}=1");
        expected += &format!(" {}:{word}", world.client.write(TABLE, &word));
    }
    assert_eq!(world.client.numbered(TABLE), expected);
}

fn until_last_is(world: &World, cluster: usize, word: &str) {
    until_eq(|| world.direct[cluster].read(TABLE).ends_with(word), &true);
}

#[test]
fn a_table_keeps_its_offsets_and_commits_over_switches_there_and_back() {
    for keys in [ONE_LOG, REPLICATED] {
        let world = table(keys);
        keeps_offsets(
            &world,
            &["switch --to secondary", THERE, "switch --to quaternary", "switch --to primary"],
        );
        keeps_offsets(&world, &[BACK, "switch --to secondary", THERE, "migrate retire table"]);

        world.direct[..2].iter().for_each(|cluster| cluster.delete(TABLE.0));

        keeps_offsets(&world, &["switch --to tertiary"]);
    }
}

#[test]
fn the_standby_of_the_target_gets_the_table_and_serves_it_alone() {
    let world = table(REPLICATED);
    keeps_offsets(&world, &[THERE, BACK, THERE]);
    world.client.write(TABLE, "z=1");
    let expected = world.client.numbered(TABLE);
    until_last_is(&world, QUATERNARY, "z=1");

    [PRIMARY, TERTIARY].into_iter().for_each(|cluster| world.kill(cluster));

    assert_eq!((world.client.numbered(TABLE), world.client.committed("idle", TABLE)), (expected, 2));
}

#[test]
fn a_failover_of_the_target_before_its_standby_has_the_table_loses_no_value() {
    for keys in [ONE_LOG, REPLICATED] {
        let world = table(keys);
        world.stall(QUATERNARY, TABLE);
        succeeds(&world, THERE);

        world.kill(TERTIARY);
        world.until_route_is_on(QUATERNARY);
        world.clusters[QUATERNARY].refuse_produces(None);
        world.client.write(TABLE, "a=3");
        world.revive(TERTIARY);

        world.client.until_read(TABLE, if keys == ONE_LOG { "b=1 a=2 c=1 a=3" } else { "a=3 b=1 c=1" });
    }
}

#[test]
fn a_copy_continues_after_a_failover_of_its_source() {
    for keys in [ONE_LOG, REPLICATED] {
        let world = table(keys);
        keeps_offsets(&world, &["switch --to secondary", "switch --to primary"]);
        let mut slow = world.program(&format!("{THERE} --rate 1B/s"));
        let slow = thread::spawn(move || slow.output().expect("the binary"));
        until_eq(|| world.command("migrate status").is_ok_and(|text| text.contains("offsets behind")), &true);
        succeeds(&world, "migrate cancel");
        assert!(!slow.join().expect("it ends").status.success());

        world.fail_over();
        world.client.write(TABLE, "b=");
        world.revive(PRIMARY);

        until_eq(|| world.client.records(TABLE).len(), &6);
        keeps_offsets(&world, &[THERE]);
    }
}

#[test]
fn a_table_is_retired_only_when_the_standby_of_the_target_has_it() {
    let world = table(REPLICATED);
    world.stall(QUATERNARY, TABLE);
    succeeds(&world, THERE);

    let mut retire = world.program("migrate retire table");
    let retire = thread::spawn(move || retire.output().expect("the binary"));

    until_eq(
        || world.command("migrate status").is_ok_and(|text| text.contains("quaternary has no complete copy")),
        &true,
    );
    world.clusters[QUATERNARY].refuse_produces(None);
    assert!(retire.join().expect("it ends").status.success());
    assert!(world.direct[QUATERNARY].read(TABLE).contains("c=1"));
}

#[test]
fn records_that_were_deleted_on_the_target_do_not_come_back_with_the_table() {
    for keys in [ONE_LOG, REPLICATED] {
        let world = table(keys);
        for cluster in &world.direct[..2] {
            cluster.set(TABLE.0, "cleanup.policy", "compact,delete");
        }
        succeeds(&world, THERE);
        world.client.delete_before(TABLE, 3);

        for words in [BACK, "switch --to secondary"] {
            succeeds(&world, words);

            assert_eq!(world.client.numbered(TABLE), "3:c=1", "{keys}: {words}");
        }
    }
}
