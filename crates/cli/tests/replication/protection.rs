//! A synchronous topic that is not in sync loses only its own protection.

use super::{client::*, world::*};
use pointsman_sandbox::client::batch::{Record, Stamp, encode};
use serde_json::{Value, json};

const BEHIND: Partition<'_> = ("behind", 0);
const TIMESTAMP_TYPE: &str = "message.timestamp.type";

fn listed(world: &World, list: &str) -> Value {
    world.status()["virtual_clusters"][0]["one_log"]["synchronous"][list].take()
}

/// The standby lacks the acknowledged record `b` of [`BEHIND`].
fn with_unprotected_topic() -> World {
    let world = World::new(2).synchronous("timeout: 3s");
    world.direct[PRIMARY].create(BEHIND.0, 1, &[]);
    let world = world.start();
    [ORDERS, BEHIND].into_iter().for_each(|partition| world.write_copied(partition, "a"));
    world.until_ready(SECONDARY);
    world.stall(SECONDARY, BEHIND);
    world.client.write(BEHIND, "b");
    until_eq(|| listed(&world, "unprotected_topics"), &json!(["behind"]));
    world
}

#[test]
fn it_waits_for_its_cluster_over_restarts_while_the_others_fail_over() {
    let mut world = with_unprotected_topic();
    world.restart(|_| ());
    world.client.write(ORDERS, "b");

    world.fail_over();

    assert_eq!(world.client.write(ORDERS, "c"), 2);
    world.restart(|_| ());
    assert_eq!(world.client.read(ORDERS), "a b c");
    assert_ne!(world.client.try_write(BEHIND, "early"), 0);
    assert_eq!(listed(&world, "waiting_topics"), json!(["behind"]));
    world.revive(PRIMARY);
    world.client.write(BEHIND, "c");
    assert_eq!(world.client.read(BEHIND), "a b c");
}

#[test]
fn only_a_command_that_says_so_gives_its_records_up() {
    let world = with_unprotected_topic();
    world.fail_over();
    world.command("switch --to secondary --force").expect_err("it is active");

    let printed = until(|| world.command("switch --to secondary --force --give-up-waiting"));

    assert!(printed.contains("are lost otherwise: behind"), "{printed}");
    world.client.write(BEHIND, "c");
    assert_eq!(world.client.read(BEHIND), "a c");
}

#[test]
fn it_is_named_by_a_cancelled_switch_and_is_protected_when_it_has_caught_up() {
    let world = with_unprotected_topic();
    let refusal = world.command("switch --to secondary").expect_err("the copy lacks a record");
    assert!(refusal.contains("topic behind") && refusal.contains("copy.exclude"), "{refusal}");

    world.clusters[SECONDARY].refuse_produces(None);

    until_eq(|| listed(&world, "protected"), &true);
    world.fail_over();
    assert_eq!(world.client.write(BEHIND, "c"), 2);
}

#[test]
fn a_topic_with_log_append_time_keeps_its_timestamps_and_its_setting() {
    let (world, stamped) = (World::new(2).synchronous("timeout: 20s").start(), ("stamped", 0));
    let write = || {
        let old = Record { timestamp: 1, ..Record::now(None, Some("a".into())) };
        world.client.produce(stamped, encode(&[old], Stamp::NONE), None)
    };
    world.until_ready(SECONDARY);
    world.client.create(stamped.0, 1, &[(TIMESTAMP_TYPE, "LogAppendTime")]);
    write();
    let before = world.client.timestamps(stamped);

    world.fail_over();

    assert_eq!(write(), 1);
    assert_eq!(world.client.setting(stamped.0, TIMESTAMP_TYPE), "LogAppendTime");
    let after = world.client.timestamps(stamped);
    assert!(after.starts_with(&before) && after.iter().all(|time| *time > 1), "{before:?} {after:?}");
    world.revive(PRIMARY);
    until_eq(|| world.direct[PRIMARY].timestamps(stamped), &after);
}

/// With `refuse` and no journal, the copy of [`BEHIND`] is stopped until the standby's own topic is deleted.
fn with_refused_topic() -> World {
    let world = World::new(2).synchronous("timeout: 3s, without_standby: refuse").without_journal();
    world.create_uncopyable(BEHIND);
    let world = world.start();
    world.client.write(ORDERS, "a");
    until_eq(|| listed(&world, "unprotected_topics"), &json!(["behind"]));
    world
}

#[test]
fn a_refused_topic_returns_amid_an_open_transaction() {
    let world = with_refused_topic();
    let open = world.direct[PRIMARY].begin(BEHIND, "t").through(&world.client);

    world.direct[SECONDARY].delete(BEHIND.0);

    open.write(BEHIND, "u", 1);
    open.commit();
    world.fail_over();
    assert_eq!(world.client.read(BEHIND), "t u");
}

#[test]
fn the_commit_of_a_transaction_waits_for_its_refused_topic() {
    let world = with_refused_topic();
    let open = world.direct[PRIMARY].begin(BEHIND, "t").through(&world.client);
    let [active, standby] = [PRIMARY, SECONDARY].map(|cluster| world.clusters[cluster].addresses()[0]);

    std::thread::scope(|scope| {
        scope.spawn(|| {
            Client::new(active).until_read(BEHIND, "t");
            Client::new(standby).delete(BEHIND.0);
        });
        open.commit();
        assert_eq!(listed(&world, "unprotected_topics"), json!([]));
    });

    assert_eq!(world.direct[SECONDARY].read(BEHIND), "t _");
}
