//! Committed offsets follow their records.

use super::{client::*, world::*};

const GROUP: &str = "billing";

#[track_caller]
fn until_copied(world: &World, group: &str, offset: i64) {
    until_eq(|| world.direct[SECONDARY].committed(group, ORDERS), &offset);
}

#[test]
fn the_commit_of_an_emptied_log_never_lies_beyond_its_copy() {
    let world = World::new(2);
    world.direct[PRIMARY].write(ORDERS, &["a"; 100].join(" "));
    world.direct[PRIMARY].commit(GROUP, ORDERS, 100);
    world.direct[PRIMARY].delete_before(ORDERS, 100);

    let world = world.start();

    until_copied(&world, GROUP, 0);
    world.write_copied(ORDERS, "b");
    world.fail_over();
    assert_eq!((world.client.committed(GROUP, ORDERS), &*world.client.numbered(ORDERS)), (100, "100:b"));
}

#[test]
fn the_positions_of_idle_groups_are_mapped_exactly() {
    let (world, groups) = (World::new(2), [("first", 2), ("middle", 3), ("last", 5)]);
    world.direct[PRIMARY].write(ORDERS, "a b c d e f");
    world.direct[PRIMARY].delete_before(ORDERS, 2);
    for (group, offset) in groups {
        world.direct[PRIMARY].commit(group, ORDERS, offset);
    }

    let world = world.start();

    for (group, offset) in groups {
        until_copied(&world, group, offset - 2);
    }
    world.fail_over();
    assert_eq!(groups.map(|(group, _)| (group, world.client.committed(group, ORDERS))), groups);
}

#[test]
fn a_group_that_is_ahead_of_the_copy_skips_no_new_record() {
    let world = World::copied(2, "a");
    world.stall(SECONDARY, ORDERS);
    world.client.write(ORDERS, "b c");
    world.client.commit(GROUP, ORDERS, 3);
    until_copied(&world, GROUP, 1);

    world.fail_over();

    let next = world.client.write(ORDERS, "d");
    let fetched = until(|| world.client.fetch(ORDERS, world.client.committed(GROUP, ORDERS)));
    assert_eq!(fetched.batches().expect("batches").first().map(|batch| batch.header.base_offset), Some(next));
}

#[test]
fn only_the_commits_of_committed_transactions_follow() {
    let world = World::copied(2, "a b c d");

    world.client.begin(ORDERS, "e").with_offset(GROUP, ORDERS, 2).commit();
    world.client.begin(ORDERS, "x").with_offset(GROUP, ORDERS, 3).abort();

    // A round copies the groups in the order of their names.
    world.client.commit("witness", ORDERS, 1);
    until_copied(&world, "witness", 1);
    until_copied(&world, GROUP, 2);
    world.fail_over();
    assert_eq!(world.client.committed(GROUP, ORDERS), 2);
}

#[test]
fn commits_show_their_age_during_an_outage_and_recover_alone() {
    let world = World::copied(2, "a b c");
    let is_old =
        || progress(&world.instances[0], SECONDARY)["commits_age_seconds"].as_u64().map(|age| age >= 3);
    until_eq(is_old, &Some(false));
    world.kill(SECONDARY);
    until_eq(is_old, &Some(true));
    world.client.commit(GROUP, ORDERS, 2);

    world.revive(SECONDARY);

    until_copied(&world, GROUP, 2);
    until_eq(is_old, &Some(false));
}

#[test]
fn a_group_stays_when_a_cluster_returns_and_its_commits_reach_that_cluster() {
    let world = World::copied(2, "a b c d");
    world.client.commit_as(&world.client.join(GROUP), ORDERS, 1);
    world.fail_over();
    let member = world.client.join(GROUP);
    world.client.commit_as(&member, ORDERS, 2);

    world.revive(PRIMARY);

    let left_out =
        || world.status()["virtual_clusters"][0]["one_log"]["left_out"].as_array().map_or(0, Vec::len);
    until_eq(left_out, &0);
    assert_eq!(world.client.heartbeat(&member), 0);
    // Only a commit removes the first member there, and the coordinator may still be loading.
    let commit = || {
        world.client.commit_as(&member, ORDERS, 3);
        world.direct[PRIMARY].committed(GROUP, ORDERS)
    };
    until_eq(commit, &3);
}

#[test]
fn members_that_block_a_standby_are_removed_unless_they_return_or_another_chain_has_it() {
    let mut world = World::new(3);
    world.main += ", routes: [{ topics: 'new-*', chain: [tertiary, primary], groups: routed }]";
    world.direct[PRIMARY].write(ORDERS, "a b c");
    let world = world.start();
    for standby in &world.direct[1..] {
        standby.until_read(ORDERS, "a b c");
    }
    for group in [GROUP, "witness", "routed"] {
        world.client.commit(group, ORDERS, 1);
        until_copied(&world, group, 1);
    }
    let block = |group: &str, offset: i64| {
        let member = world.direct[SECONDARY].join(group);
        world.client.commit(group, ORDERS, offset);
        member
    };
    let on_shared = [GROUP, "routed"].map(|group| world.direct[TERTIARY].join(group));

    world.direct[PRIMARY].commit("routed", ORDERS, 2);
    block(GROUP, 2);

    until_copied(&world, GROUP, 2);
    world.until_logged("members are removed from a standby");
    let returned = block(GROUP, 3);
    block("witness", 2);
    until_copied(&world, "witness", 2);
    assert_eq!(world.direct[SECONDARY].heartbeat(&returned), 0);
    assert_eq!(on_shared.map(|member| world.direct[TERTIARY].heartbeat(&member) == 0), [false, true]);
}

#[test]
fn a_member_that_a_switch_has_left_behind_may_block_the_standby_for_longer() {
    let world = World::copied(2, "a b c");
    let member = world.client.join(GROUP);
    world.switch(SECONDARY);
    world.direct[PRIMARY].join("witness");

    for group in [GROUP, "witness"] {
        world.direct[SECONDARY].commit(group, ORDERS, 2);
    }

    until_eq(|| world.direct[PRIMARY].committed("witness", ORDERS), &2);
    assert_eq!(world.direct[PRIMARY].heartbeat(&member), 0);
    until_eq(|| world.direct[PRIMARY].committed(GROUP, ORDERS), &2);
}

#[test]
fn a_consumer_that_commits_on_a_standby_directly_keeps_its_place_there() {
    let world = World::copied(2, "a b c");
    let standby = &world.direct[SECONDARY];
    let reader = standby.join(GROUP);
    standby.commit_as(&reader, ORDERS, 1);
    standby.join("witness");

    for group in [GROUP, "witness"] {
        world.client.commit(group, ORDERS, 3);
    }

    until_copied(&world, "witness", 3);
    assert_eq!((standby.heartbeat(&reader), standby.committed(GROUP, ORDERS)), (0, 1));
    world.until_logged("the group seems to read this standby directly");
}

#[test]
fn a_reset_reaches_a_cluster_that_was_down_and_outlasts_a_switch_there() {
    let world = World::copied(2, "a b c");
    world.client.commit(GROUP, ORDERS, 2);
    until_copied(&world, GROUP, 2);
    world.fail_over();
    until(|| world.command("reset-offsets billing --topic orders --to earliest"));

    world.revive(PRIMARY);

    until_eq(|| world.direct[PRIMARY].committed(GROUP, ORDERS), &0);
    until(|| world.command("switch --to primary"));
    world.until_active(PRIMARY);
    assert_eq!(world.client.committed(GROUP, ORDERS), 0);
}

#[test]
fn a_group_with_more_offsets_than_one_commit_takes_is_copied() {
    // A long name makes each offset large, so that few partitions are enough.
    let (group, partitions) = ("g".repeat(30_000), || (0..36).map(|index| ("wide", index)));
    for replication in ["asynchronous", "synchronous"] {
        let mut world = World::new(2);
        world.main = world.main.replace("asynchronous", replication);
        world.direct[PRIMARY].create("wide", 36, &[]);
        for partition in partitions() {
            world.direct[PRIMARY].write(partition, "a b");
            world.direct[PRIMARY].commit(&group, partition, 1);
        }

        let world = world.start();

        partitions()
            .for_each(|partition| until_eq(|| world.direct[SECONDARY].committed(&group, partition), &1));
        if replication == "synchronous" {
            until_eq(
                || world.status()["virtual_clusters"][0]["one_log"]["synchronous"]["protected"].take(),
                &true,
            );
            partitions().for_each(|partition| world.direct[PRIMARY].commit(&group, partition, 2));
            // The end of a transaction waits for all offsets.
            world.client.begin(ORDERS, "t").with_offset(&group, ORDERS, 0).commit();
            partitions()
                .for_each(|partition| until_eq(|| world.direct[SECONDARY].committed(&group, partition), &2));
        }
    }
}

#[test]
fn commits_age_while_the_standby_refuses_those_of_an_idle_group() {
    let world = World::copied(2, "a b");
    let is_old =
        || progress(&world.instances[0], SECONDARY)["commits_age_seconds"].as_u64().map(|age| age >= 4);
    until_eq(is_old, &Some(false));

    // This leaves no room for the stamp. A new topic makes the copier list the groups.
    world.direct[PRIMARY].commit_with(GROUP, ORDERS, 1, &"m".repeat(4_096));
    world.client.create(TABLE.0, 1, &[]);

    until_eq(is_old, &Some(true));
    world.until_logged("raise offset.metadata.max.bytes");
    world.direct[PRIMARY].commit(GROUP, ORDERS, 2);
    until_copied(&world, GROUP, 2);
    until_eq(is_old, &Some(false));
}

#[test]
fn a_direct_commit_outlasts_a_switch_and_a_direct_record_on_the_old_cluster() {
    let world = World::new(2);
    world.direct[PRIMARY].write(ORDERS, &["a"; 100].join(" "));
    world.direct[PRIMARY].commit(GROUP, ORDERS, 90);
    let world = world.start();
    until_copied(&world, GROUP, 90);
    world.switch(SECONDARY);
    world.until_reported(PRIMARY, ORDERS, &serde_json::json!({ "state": "following" }));

    world.direct[PRIMARY].write(ORDERS, "direct");

    world.client.write(ORDERS, "b");
    until_eq(|| world.client.read(ORDERS).contains("direct"), &true);
    assert_eq!(world.client.committed(GROUP, ORDERS), 90);
}

#[test]
fn a_commit_keeps_its_leader_epoch_while_its_cluster_is_active() {
    let world = World::copied(2, "a");
    let client = &world.client;
    for next in [SECONDARY, PRIMARY] {
        let (end, epoch) = (client.write(ORDERS, "b") + 1, client.leader_epoch(ORDERS));

        client.commit_in(GROUP, ORDERS, end, epoch);

        assert_eq!(client.committed_epoch(GROUP, ORDERS), epoch);
        world.switch(next);
        assert_eq!((client.committed(GROUP, ORDERS), client.committed_epoch(GROUP, ORDERS)), (end, -1));
    }
}
