//! `replication: synchronous`, alone and in a fleet. The simulator has the coincidences.

use super::{client::*, world::*};
use pointsman_sandbox::{Action, Injected, client::batch::Stamp};
use pointsman_testkit::{
    etcd::etcd_or_skip,
    fleet::{host, state},
};
use pointsman_wire::{ApiKey, Struct};
use serde_json::Value;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// No stall of the machine costs the standby its place.
const PATIENT: &str = "timeout: 20s";

fn configured(clusters: usize, keys: &str) -> World {
    World::new(clusters).synchronous(keys)
}

fn protected(keys: &str) -> World {
    let world = configured(2, keys).start();
    until_protected(&world, true);
    world
}

fn chain(world: &World) -> Value {
    world.instances.last().expect("an instance").get("/v1/status").unwrap_or_default()["virtual_clusters"][0]
        .take()
}

fn protection(world: &World) -> Value {
    chain(world)["one_log"]["synchronous"].take()
}

#[track_caller]
fn until_protected(world: &World, expected: bool) {
    until(|| {
        Some(protection(world))
            .filter(|of| of["protected"] != expected)
            .map_or(Ok(()), |of| Err(of.to_string()))
    });
}

/// In a fleet the client's instance copies only some of the partitions.
fn nothing_acknowledged_is_lost(world: &World) {
    let (client, all) = (&world.client, || (0..6).map(|index| ("new", index)));
    client.create("new", 6, &[]);
    assert!(world.has(SECONDARY, ("new", 5)));
    let producer = client.producer(None);
    let send = |to, words, sequence| client.produce(to, batch(words, Stamp { sequence, ..producer }), None);
    for partition in all() {
        assert_eq!([send(partition, "a b", 0), send(partition, "c", 2)], [0, 2]);
        assert_eq!(world.direct[SECONDARY].read(partition), "a b c");
    }
    client.commit("plain", ("new", 0), 2);
    client.begin(ORDERS, "t").with_offset("exact", ("new", 1), 3).commit();

    world.fail_over();

    for partition in all() {
        assert_eq!(send(partition, "c", 2), 2, "a resent batch");
        send(partition, "d", 3);
        assert_eq!(client.read(partition), "a b c d");
    }
    assert_eq!([client.committed("plain", ("new", 0)), client.committed("exact", ("new", 1))], [2, 3]);
    assert_eq!(client.read(ORDERS), "t");
}

#[test]
fn a_failover_loses_nothing_and_repeats_no_resent_batch() {
    nothing_acknowledged_is_lost(&protected(PATIENT));
}

#[test]
#[ignore = "needs etcd"]
fn so_it_is_in_a_fleet() {
    in_fleet("so_it_is_in_a_fleet", PATIENT, nothing_acknowledged_is_lost);
}

#[test]
#[ignore = "needs etcd"]
fn so_it_is_with_peers() {
    let fleet = "on_state_loss: fence, peer_listen: '127.0.0.1:0'";
    in_fleet_with("so_it_is_with_peers", fleet, PATIENT, nothing_acknowledged_is_lost);
}

const QUIET: i32 = 120;

/// Passes the primary's further answers to polls of all offsets through `edit`. Each second brings two: the ends and the first offsets.
fn edit_polls(world: &World, edit: impl Fn(&mut Struct) + Send + Sync + 'static) {
    let action = Action::Alter(Arc::new(move |answer: &mut Struct| {
        let named = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions")).count();
        if i32::try_from(named).is_ok_and(|named| named > QUIET) {
            edit(answer);
        }
    }));
    world.clusters[PRIMARY].inject(Injected {
        api: ApiKey::LIST_OFFSETS.0,
        broker: None,
        times: usize::MAX,
        action,
    });
}

/// The busy topic comes first, so that it shares its lane with quiet partitions.
fn quiet_partitions_leave_the_busy_fetch_and_stay_protected(world: &World) {
    const WRITES: usize = 20;
    let (client, primary) = (&world.client, &world.clusters[PRIMARY]);
    client.write(ORDERS, "a");
    client.create("quiet", QUIET, &[]);

    until(|| {
        let before = primary.reads("quiet");
        (0..WRITES).for_each(|_| _ = client.write(ORDERS, "a"));
        let reads = primary.reads("quiet") - before;
        if before > 0 && reads < WRITES {
            Ok(())
        } else {
            Err(format!("{WRITES} writes cost {reads} reads of quiet partitions"))
        }
    });

    // A poll would wake them too, a second later.
    edit_polls(world, |answer| answer.array_mut("Topics").into_iter().for_each(Vec::clear));
    let woken = [0, 1, 2, 60, 61, QUIET - 1].map(|index| ("quiet", index));
    for partition in woken {
        assert_eq!(["b", "c"].map(|word| client.write(partition, word)), [0, 1]);
        assert_eq!(world.direct[SECONDARY].read(partition), "b c");
    }
    primary.clear_injected();
    world.fail_over();
    assert_eq!(woken.map(|partition| client.write(partition, "d")), [2; 6]);
}

#[test]
fn quiet_partitions_cost_a_write_nothing() {
    quiet_partitions_leave_the_busy_fetch_and_stay_protected(&protected(PATIENT));
}

#[test]
fn traffic_elsewhere_causes_no_check_of_quiet_partitions() {
    let mut world = configured(2, PATIENT);
    world.log = ",pointsman_control::replication::lane=trace,pointsman_control::replication::survey=trace";
    world.direct[PRIMARY].create("quiet", QUIET, &[]);
    let (world, polls) = (world.start(), Arc::<AtomicUsize>::default());
    let counted = polls.clone();
    edit_polls(&world, move |_| _ = counted.fetch_add(1, Relaxed));
    let checks = || {
        let log = world.instances[0].log();
        ["the partitions of quiet are visited", "idle partitions were checked"]
            .map(|line| log.matches(line).count())
    };
    until_protected(&world, true);
    until_eq(|| checks().contains(&0), &false);

    until(|| {
        let (before, two_seconds_later) = (checks(), polls.load(Relaxed) + 5);
        until_eq(
            || {
                world.client.write(ORDERS, "a");
                polls.load(Relaxed) >= two_seconds_later
            },
            &true,
        );
        let after = checks();
        if after == before {
            Ok(())
        } else {
            Err(format!("the checks have grown from {before:?} to {after:?}"))
        }
    });
}

#[test]
#[ignore = "needs etcd"]
fn nor_do_they_in_a_fleet() {
    in_fleet("nor_do_they_in_a_fleet", PATIENT, quiet_partitions_leave_the_busy_fetch_and_stay_protected);
}

#[test]
#[ignore = "needs etcd"]
fn after_an_election_a_fleet_acknowledges_only_what_is_copied() {
    let test = "after_an_election_a_fleet_acknowledges_only_what_is_copied";
    let (fleet, keys) =
        ("on_state_loss: fence, peer_listen: '127.0.0.1:0'", "timeout: 20s, without_standby: refuse");
    in_fleet_with(test, fleet, keys, |world| {
        let (client, all) = (&world.client, || (0..4).map(|index| ("new", index)));
        client.create("new", 4, &[]);
        all().for_each(|partition| assert_eq!(["a", "b"].map(|word| client.write(partition, word)), [0, 1]));
        for (end, word) in [(2, "clean"), (1, "unclean")] {
            for partition @ (topic, index) in all() {
                let before = client.leader_epoch(partition);
                world.clusters[PRIMARY].truncate(topic, index, end);
                until_eq(|| client.leader_epoch(partition) > before, &true);

                client.write(partition, word);

                assert!(
                    world.direct[SECONDARY].read(partition).contains(word),
                    "{word} is not copied to {partition:?}"
                );
            }
            let has_differed = world
                .instances
                .iter()
                .any(|instance| instance.log().contains("the standby has other records"));
            assert_eq!(has_differed, word == "unclean");
        }
    });
}

#[test]
fn an_election_that_no_poll_has_seen_acknowledges_only_what_is_copied() {
    let world = protected("timeout: 20s, without_standby: refuse");
    assert_eq!(["a", "b"].map(|word| world.client.write(ORDERS, word)), [0, 1]);
    let restarted = world.connect();
    world.clusters[PRIMARY].truncate(ORDERS.0, ORDERS.1, 1);

    restarted.write(ORDERS, "c");

    assert!(world.direct[SECONDARY].read(ORDERS).contains('c'));
}

fn in_fleet(test: &str, keys: &str, play: impl FnOnce(&World)) {
    in_fleet_with(test, "on_state_loss: fence", keys, play);
}

fn in_fleet_with(test: &str, fleet: &str, keys: &str, play: impl FnOnce(&World)) {
    let Some(etcd) = etcd_or_skip(test) else { return };
    let mut world = configured(2, keys);
    (0..3).for_each(|at| {
        world.add_instance(&state(std::slice::from_ref(&etcd), host(at), fleet));
    });
    until_protected(&world, true);
    play(&world);
}

#[test]
#[ignore = "needs etcd"]
fn a_fleet_answers_a_forced_switch_with_what_is_lost() {
    in_fleet("a_fleet_answers_a_forced_switch_with_what_is_lost", "timeout: 1s", |world| {
        world.stall(SECONDARY, ORDERS);
        world.client.write(ORDERS, "late");

        let answer = until(|| world.command("switch --to secondary --force"));

        assert!(answer.contains("lost unless"), "{answer}");
    });
}

#[test]
fn so_it_is_on_a_route_with_other_names() {
    let mut world = World::new(4);
    world.main = format!(
        "chain: [primary, secondary], copy: {{ synchronous: {{ {PATIENT} }} }}, \
         routes: [{{ topics: 'new*', as: 'x.new*', chain: [tertiary, quaternary], replication: synchronous }}]"
    );
    let (world, new) = (world.start(), ("new", 0));
    until_eq(|| chain(&world)["further_chains"][0]["one_log"]["synchronous"]["protected"].take(), &true);
    world.client.create(new.0, 1, &[]);
    world.client.write(new, "a b");
    world.client.commit("plain", new, 1);

    world.kill(TERTIARY);

    world.client.write(new, "c");
    assert_eq!((&*world.client.numbered(new), world.client.committed("plain", new)), ("0:a 1:b 2:c", 1));
    assert!(protection(&world).is_null());
}

#[test]
fn an_uncopied_tail_is_never_read_and_cannot_damage_a_table() {
    let world = protected(PATIENT);
    world.client.create(TABLE.0, 1, COMPACTED);
    world.client.write(TABLE, "a=1 b=1");
    world.stall(SECONDARY, TABLE);
    world.direct[PRIMARY].write(TABLE, "a=2 c=2");
    assert!(until(|| world.client.fetch(TABLE, 2)).records.is_empty());

    world.fail_over();

    assert_eq!(world.client.write(TABLE, "d=1"), 2);
    world.revive(PRIMARY);
    until_protected(&world, true);
    world.clusters[PRIMARY].compact(TABLE.0);
    world.kill(SECONDARY);
    world.until_active(PRIMARY);
    assert_eq!(world.client.numbered(TABLE), "0:a=1 1:b=1 2:d=1");
}

#[test]
fn a_slow_standby_leaves_before_the_first_answer_without_it_and_returns() {
    let world = protected("timeout: 1s");
    world.stall(SECONDARY, ORDERS);

    world.client.write(ORDERS, "a");

    assert_eq!(protection(&world)["protected"], false);
    assert!(world.command("status").expect("a status").contains("NOT PROTECTED"));
    world.clusters[SECONDARY].refuse_produces(None);
    until_protected(&world, true);
    assert_eq!(world.direct[SECONDARY].read(ORDERS), "a");
}

#[test]
fn a_standby_that_has_left_takes_over_only_by_force_also_after_a_restart() {
    let mut world = protected("timeout: 1s");
    world.stall(SECONDARY, ORDERS);
    world.client.write(ORDERS, "late");

    world.restart(|world| world.kill(PRIMARY));

    world.until_logged("takes over only by force");
    until_eq(
        || world.command("switch --to secondary").is_err_and(|why| why.contains("is not in sync")),
        &true,
    );
    assert!(world.command("switch --to secondary --force").expect("a switch").contains("lost unless"));
    world.until_active(SECONDARY);
    world.clusters[SECONDARY].refuse_produces(None);
    world.revive(PRIMARY);
    world.client.until_read(ORDERS, "late");
}

#[test]
fn unclean_failover_lets_it_take_over() {
    let world = protected("timeout: 1s, unclean_failover: true");
    world.stall(SECONDARY, ORDERS);
    world.client.write(ORDERS, "late");

    world.fail_over();

    world.until_logged("secondary is not in sync");
}

#[test]
fn unclean_failover_prefers_a_standby_in_sync() {
    let world = configured(3, "timeout: 1s, unclean_failover: true").start();
    world.stall(SECONDARY, ORDERS);
    world.client.write(ORDERS, "a");
    until_eq(|| [0, 1].map(|at| protection(&world)["standbys"][at]["in_sync"] == true), &[false, true]);

    world.kill(PRIMARY);

    world.until_active(TERTIARY);
    assert_eq!(world.client.read(ORDERS), "a");
}

#[test]
fn without_a_standby_only_the_listed_topics_are_refused() {
    let world = protected("timeout: 20s, topics: orders, without_standby: refuse");
    world.client.create("other", 1, &[]);

    world.kill(SECONDARY);

    until_protected(&world, false);
    assert_eq!([ORDERS, ("other", 0)].map(|to| world.client.try_write(to, "a")), [19, 0]);
    world.revive(SECONDARY);
    world.client.write(ORDERS, "b");
    assert_eq!(world.direct[SECONDARY].read(ORDERS), "b");
}

#[test]
fn without_a_journal_an_offset_is_copied_that_a_transaction_commits_again_after_a_rewind() {
    let world = configured(2, PATIENT).without_journal().start();
    until_protected(&world, true);
    world.client.write(ORDERS, "a b");
    // The stamp says where the group began, so both transactions need the same beginning.
    world.client.commit("exact", ORDERS, 1);
    world.client.begin(ORDERS, "t").with_offset("exact", ORDERS, 2).commit();
    let again = world.client.begin(ORDERS, "u");
    world.client.commit("exact", ORDERS, 1);

    again.with_offset("exact", ORDERS, 2).commit();

    assert_eq!(world.direct[SECONDARY].committed("exact", ORDERS), 2);
}

#[test]
fn without_a_journal_an_open_transaction_delays_other_writers_until_the_standby_has_left() {
    let world = configured(2, "timeout: 1s").without_journal().start();
    until_protected(&world, true);
    let open = world.client.begin(ORDERS, "t");

    world.client.write(ORDERS, "a");

    assert_eq!(protection(&world)["protected"], false);
    open.commit();
    until_protected(&world, true);
}

#[test]
fn a_third_cluster_protects_the_chain_again() {
    let world = configured(3, PATIENT).start();
    until_eq(|| [0, 1].map(|at| protection(&world)["standbys"][at]["in_sync"] == true), &[true; 2]);
    world.client.write(ORDERS, "a");
    world.fail_over();
    until_protected(&world, true);
    world.client.write(ORDERS, "b");

    world.kill(SECONDARY);

    world.client.write(ORDERS, "c");
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b 2:c");
}

#[test]
fn nothing_waits_after_a_change_to_asynchronous() {
    let mut world = protected(PATIENT);
    assert_eq!(chain(&world)["replication"], "synchronous");
    world.stall(SECONDARY, ORDERS);

    world.reconfigure(&format!("synchronous, copy: {{ synchronous: {{ {PATIENT} }} }}"), "asynchronous");

    world.client.write(ORDERS, "a");
    world.until_logged("the configuration has changed");
    assert!(protection(&world).is_null());
}
