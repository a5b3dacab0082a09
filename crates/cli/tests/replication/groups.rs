//! Deletions and resets of offsets outlast outages, and commits that bypass Pointsman are neither lost nor overwritten.

use super::{client::*, world::*};
use pointsman_testkit::{etcd::etcd_or_skip, kafka, skip::kafka_or_skip};

const KINDS: [&str; 2] =
    ["asynchronous", "synchronous, copy: { synchronous: { timeout: 2s, unclean_failover: true } }"];
/// Each group with its offset after [`World::change_groups`].
const CHANGED: [(&str, i64); 6] = [
    ("deleted", -1),
    ("emptied", -1),
    ("reset", 1),
    ("directly-deleted", -1),
    ("directly-reset", 1),
    ("kept", 3),
];
const WIDE: (&str, i32) = ("wide", 360);

impl World {
    fn of_kind(kind: &str) -> Self {
        let mut world = Self::new(2);
        world.main = world.main.replace(KINDS[0], kind);
        let world = world.start();
        world.write_copied(ORDERS, "a b c d");
        world
    }

    fn commit_groups(&self) {
        CHANGED.iter().for_each(|(group, _)| self.client.commit(group, ORDERS, 3));
        for cluster in &self.direct {
            until_eq(|| CHANGED.map(|(group, _)| cluster.committed(group, ORDERS)), &[3; 6]);
        }
    }

    /// While the other cluster is down.
    fn change_groups(&self, active: usize) {
        // The answer comes when the other cluster is left out.
        assert_eq!(self.client.committed("new", ORDERS), -1);
        self.await_turns();
        self.client.delete_group("deleted");
        self.client.delete_commit("emptied", ORDERS);
        self.client.commit("reset", ORDERS, 1);
        self.direct[active].delete_group("directly-deleted");
        self.direct[active].commit("directly-reset", ORDERS, 1);
        self.await_turns();
    }

    /// Waits for a whole round of the copier without its standby. A round takes the groups in the order of their names.
    fn await_turns(&self) {
        let is_last_turn =
            |line: &&str| line.contains("the commits are copied later") && line.contains("group=reset");
        let rounds = || {
            self.instances
                .iter()
                .map(|instance| instance.log().lines().filter(is_last_turn).count())
                .sum::<usize>()
        };
        let before = rounds();
        until_eq(|| rounds() >= before + 2, &true);
    }

    fn until_commits_are_copied(&self, standby: usize) {
        until_eq(|| self.commits_age(standby).is_some_and(|age| age < 3), &true);
    }

    fn commits_age(&self, standby: usize) -> Option<u64> {
        progress(&self.instances[0], standby)["commits_age_seconds"].as_u64()
    }

    /// That is so as soon as its commits count as copied.
    fn assert_changes_on(&self, standby: usize) {
        self.until_commits_are_copied(standby);
        assert_eq!(offsets(&self.direct[standby]), CHANGED, "{}", self.main);
        assert_eq!(offsets(&self.client), CHANGED, "{}", self.main);
    }

    /// An idle group commits on the primary, too late for the copy before a switch.
    fn switch_after_direct_commit(&self) {
        self.until_commits_are_copied(SECONDARY);
        self.direct[PRIMARY].commit("idle", ORDERS, 2);
        self.switch(SECONDARY);
        self.direct[PRIMARY].write(ORDERS, "direct");
        self.client.write(ORDERS, "e");
        until_eq(|| self.client.read(ORDERS).contains("direct"), &true);
        until_eq(|| self.direct[SECONDARY].committed("idle", ORDERS), &2);
        assert_eq!(self.client.committed("idle", ORDERS), 2);
    }
}

fn offsets(client: &Client) -> [(&'static str, i64); 6] {
    CHANGED.map(|(group, _)| (group, client.committed(group, ORDERS)))
}

#[test]
fn deletions_and_resets_reach_a_standby_that_was_down() {
    for kind in KINDS {
        let mut world = World::of_kind(kind);
        world.commit_groups();
        world.kill(SECONDARY);
        world.change_groups(PRIMARY);

        world.restart(|world| world.revive(SECONDARY));

        world.assert_changes_on(SECONDARY);
        world.fail_over();
        assert_eq!(offsets(&world.client), CHANGED, "{kind}");
    }
}

#[test]
fn a_former_primary_undoes_no_deletion_or_reset() {
    for kind in KINDS {
        let mut world = World::of_kind(kind);
        world.commit_groups();
        world.fail_over();
        world.change_groups(SECONDARY);

        world.restart(|world| world.revive(PRIMARY));

        world.assert_changes_on(PRIMARY);
    }
}

#[test]
fn a_failover_undoes_no_deletion_or_reset_that_the_standby_has_missed() {
    for kind in KINDS {
        let world = World::of_kind(kind);
        world.commit_groups();
        world.kill(SECONDARY);
        world.change_groups(PRIMARY);

        world.kill(PRIMARY);
        world.revive(SECONDARY);

        world.until_active(SECONDARY);
        assert_eq!(offsets(&world.client), CHANGED, "{kind}");
        for (group, _) in CHANGED {
            world.client.commit(group, ORDERS, 2);
            assert_eq!(world.client.committed(group, ORDERS), 2, "{group}, {kind}");
        }
    }
}

#[test]
fn what_changes_on_the_active_cluster_while_pointsman_is_down_counts_at_once() {
    let mut world = World::of_kind(KINDS[0]);
    world.commit_groups();

    world.restart(|world| {
        for (group, offset) in CHANGED {
            match offset {
                // An expiry looks the same.
                -1 => world.direct[PRIMARY].delete_commit(group, ORDERS),
                _ => world.direct[PRIMARY].commit(group, ORDERS, offset),
            }
        }
    });

    assert_eq!(offsets(&world.client), CHANGED);
    world.assert_changes_on(SECONDARY);
}

#[test]
fn a_topic_that_vanishes_on_the_active_cluster_keeps_its_copied_commits() {
    let world = World::of_kind(KINDS[0]);
    world.client.create(TABLE.0, 1, &[]);
    world.write_copied(TABLE, "a b");
    world.commit_groups();

    world.direct[PRIMARY].delete(ORDERS.0);

    world.direct[PRIMARY].commit("kept", TABLE, 2);
    until_eq(|| world.direct[SECONDARY].committed("kept", TABLE), &2);
    assert_eq!(world.direct[SECONDARY].committed("kept", ORDERS), 3);
}

#[test]
fn a_copied_commit_stays_while_the_active_cluster_lacks_its_records() {
    let world = World::of_kind(KINDS[0]);
    world.client.create(TABLE.0, 1, &[]);
    world.write_copied(TABLE, "a b");
    world.commit_groups();
    // Otherwise the copier brings the records back.
    world.stall(PRIMARY, ORDERS);

    world.clusters[PRIMARY].truncate(ORDERS.0, ORDERS.1, 0);
    world.direct[PRIMARY].delete_group("kept");

    world.direct[PRIMARY].commit("kept", TABLE, 2);
    until_eq(|| world.direct[SECONDARY].committed("kept", TABLE), &2);
    assert_eq!(world.direct[SECONDARY].committed("kept", ORDERS), 3);
}

#[test]
fn a_former_primary_undoes_no_direct_reset_that_pointsman_has_not_seen() {
    let mut world = World::of_kind(KINDS[0]);
    world.commit_groups();
    world.fail_over();
    world.client.write(ORDERS, "e");

    world.restart(|world| {
        world.direct[SECONDARY].commit("reset", ORDERS, 1);
        world.revive(PRIMARY);
    });

    until_eq(|| world.direct[PRIMARY].committed("reset", ORDERS), &1);
    assert_eq!(world.client.committed("reset", ORDERS), 1);
}

#[test]
fn an_uncopied_direct_commit_outlasts_a_switch_and_a_new_copy() {
    for kind in KINDS {
        let world = World::of_kind(kind);
        world.switch_after_direct_commit();

        world.direct[PRIMARY].delete(ORDERS.0);

        assert_eq!(world.client.committed("idle", ORDERS), 2, "{kind}");
    }
}

#[test]
fn an_uncopied_direct_commit_returns_with_a_cluster_that_is_copied_anew() {
    let world = World::of_kind(KINDS[0]);
    world.until_commits_are_copied(SECONDARY);
    world.direct[PRIMARY].commit("idle", ORDERS, 2);
    world.fail_over();
    world.clusters[PRIMARY].expire(i64::MAX);

    world.revive(PRIMARY);

    world.direct[PRIMARY].until_read(ORDERS, "a b c d");
    until_eq(|| world.direct[SECONDARY].committed("idle", ORDERS), &2);
    assert_eq!(world.client.committed("idle", ORDERS), 2);
}

#[test]
fn a_direct_reader_of_a_standby_keeps_its_commits_and_raises_an_alarm() {
    for kind in KINDS {
        let world = World::of_kind(kind);
        let standby = &world.direct[SECONDARY];
        world.until_commits_are_copied(SECONDARY);
        ["shared", "own"].iter().for_each(|group| standby.commit(group, ORDERS, 1));
        assert_eq!(world.client.committed("shared", ORDERS), -1, "{kind}");

        world.client.commit("shared", ORDERS, 3);

        world.until_logged("the group seems to read this standby directly");
        until_eq(|| world.commits_age(SECONDARY) >= Some(4), &true);
        assert_eq!(world.client.committed("shared", ORDERS), 3, "{kind}");
        world.client.delete_group("shared");
        world.until_commits_are_copied(SECONDARY);
        assert_eq!(["shared", "own"].map(|group| standby.committed(group, ORDERS)), [1, 1], "{kind}");
    }
}

#[test]
#[ignore = "needs etcd"]
fn a_consumer_with_assign_skips_no_record_of_a_copied_topic_when_its_instance_dies() {
    let test = "a_consumer_with_assign_skips_no_record_of_a_copied_topic_when_its_instance_dies";
    let Some(etcd) = etcd_or_skip(test) else { return };
    let mut world = World::new(2);
    super::fleet::join(&mut world, &etcd);
    let survivor = world.connect();
    super::fleet::join(&mut world, &etcd);
    world.write_copied(ORDERS, "a b");
    world.stall(SECONDARY, ORDERS);
    world.client.write(ORDERS, "c d");
    world.client.commit("assigned", ORDERS, 1);
    world.fail_over();
    world.client.write(ORDERS, "e");

    let position = world.client.committed("assigned", ORDERS);
    world.instances[1].process.kill();

    assert_eq!(position, 1);
    world.revive(PRIMARY);
    survivor.until_read(ORDERS, "a b e c d");
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_fleet_on_apache_kafka_keeps_commits_and_their_deletions() {
    let test = "a_fleet_on_apache_kafka_keeps_commits_and_their_deletions";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let mut clusters = ["primary", "secondary"]
        .map(|name| kafka::Cluster::start(&kafka, kafka::ClusterSpec::new(name, 1)).expect("a cluster"));
    let mut world = World::on(&clusters.each_ref().map(|cluster| cluster.address(0)));
    world.main = world.main.replace("hold: 1s", "hold: 1s, catch_up: 20s");
    world.direct[PRIMARY].create(ORDERS.0, 1, &[]);
    // Over 1 MiB of offsets.
    let wide = || (0..WIDE.1).map(|index| (WIDE.0, index));
    world.direct[PRIMARY].create(WIDE.0, WIDE.1, &[]);
    wide().for_each(|partition| world.direct[PRIMARY].commit_with("large", partition, 0, &"m".repeat(3_000)));
    world.add_peers(&etcd);
    wide().for_each(|partition| until_eq(|| world.direct[SECONDARY].committed("large", partition), &0));
    world.write_copied(ORDERS, "a b c d");
    world.commit_groups();
    clusters[SECONDARY].kill(&[0]);
    world.change_groups(PRIMARY);

    clusters[SECONDARY].restart(&[0]).and_then(|()| clusters[SECONDARY].wait_ready()).expect("a broker");

    world.assert_changes_on(SECONDARY);
    world.switch_after_direct_commit();
    assert_eq!(offsets(&world.client), CHANGED);

    // The same changes, which the standby misses until it has to take over.
    world.until_ready(PRIMARY);
    world.commit_groups();
    clusters[PRIMARY].kill(&[0]);
    world.change_groups(SECONDARY);
    clusters[SECONDARY].kill(&[0]);
    clusters[PRIMARY].restart(&[0]).and_then(|()| clusters[PRIMARY].wait_ready()).expect("a broker");
    world.until_active(PRIMARY);
    assert_eq!(offsets(&world.client), CHANGED);
}
