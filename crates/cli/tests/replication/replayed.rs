//! Transactions that are open at a planned switch go on on its target.

mod fences;
mod flink;
mod journal;
mod manifests;
mod producer;

use super::{client::*, world::*};
use pointsman_sandbox::{Action, Injected};
use pointsman_testkit::{
    etcd::etcd_or_skip,
    kafka::{Cluster, ClusterSpec},
    skip::kafka_or_skip,
};
use pointsman_wire::Struct;
use producer::Producer;
use serde_json::json;
use std::{process::Stdio, time::Duration};

impl World {
    fn impatient(mut self) -> Self {
        self.main = self.main.replace("hold: 1s", "hold: 1s, transaction_wait: 0s, catch_up: 20s");
        self
    }

    /// The log has `a`, then `open` in a transaction, and `b` behind that.
    fn open_transaction(&self, version: i16) -> Producer {
        // A direct client reaches only one broker of a real cluster.
        if self.clusters.is_empty() {
            self.client.write(ORDERS, "a");
        } else {
            self.write_copied(ORDERS, "a");
        }
        self.until_ready(SECONDARY);
        let mut producer = Producer::new(&self.client, "sink", version);
        producer.send(&self.client, ORDERS, "open");
        self.client.write(ORDERS, "b");
        producer
    }

    /// Orders a switch, and returns when the replay has written a batch whose answer does not come.
    fn stall_replay(&self) {
        self.until_journaled(3);
        let action = Action::Delay(Duration::from_secs(3_600));
        self.clusters[SECONDARY].inject(Injected { api: PRODUCE.0, broker: None, times: 1, action });
        let mut command =
            self.program("switch --to secondary").stdout(Stdio::null()).spawn().expect("the binary");
        until_eq(|| self.clusters[SECONDARY].ends(ORDERS.0)[&0] > 1, &true);
        drop((command.kill(), command.wait()));
    }

    /// Both clusters serve this log.
    #[track_caller]
    fn assert_on_both(&self, standby: usize, numbered: &str) {
        assert_eq!(self.client.numbered(ORDERS), numbered);
        self.until_ready(standby);
        self.switch(standby);
        assert_eq!(self.client.numbered(ORDERS), numbered);
    }

    fn until_in_step(&self) {
        for instance in &self.instances {
            until_eq(
                || instance.get("/v1/status").unwrap_or_default()["fleet"]["lockstep"].clone(),
                &"in_step",
            );
        }
    }
}

fn world() -> World {
    World::new(2).impatient().start()
}

/// Three producers of both protocols share a partition. Two transactions outlast a switch, and one the switch back too.
fn overlapping_transactions_go_there_and_back(world: &World) {
    let client = &world.client;
    let [mut old, mut new, mut short] =
        [("old", 1), ("new", 2), ("short", 1)].map(|(name, version)| Producer::new(client, name, version));
    old.send(client, ORDERS, "a");
    old.commit(client);
    client.until_read(ORDERS, "a");
    world.until_ready(SECONDARY);
    let mut kept = vec![(0, "a"), (old.send(client, ORDERS, "b"), "b"), (new.send(client, ORDERS, "c"), "c")];
    short.send(client, ORDERS, "aborted");
    short.abort(client);
    kept.push((short.send(client, ORDERS, "d"), "d"));
    short.commit(client);
    kept.push((client.write(ORDERS, "e"), "e"));

    world.switch(SECONDARY);
    kept.extend([(old.send(client, ORDERS, "f"), "f"), (new.send(client, ORDERS, "g"), "g")]);
    new.commit(client);
    world.until_reported(PRIMARY, ORDERS, &json!({ "state": "following" }));
    world.switch(PRIMARY);
    kept.push((old.send(client, ORDERS, "h"), "h"));
    old.commit(client);
    for (mut producer, word) in [(old, "i"), (new, "j")] {
        kept.push((producer.send(client, ORDERS, word), word));
        producer.commit(client);
    }

    assert!(kept.iter().all(|(offset, _)| *offset < 20), "offsets have jumped: {kept:?}");
    world.assert_on_both(
        SECONDARY,
        &Vec::from_iter(kept.iter().map(|(offset, word)| format!("{offset}:{word}"))).join(" "),
    );
}

#[test]
fn overlapping_transactions_keep_their_offsets_over_two_switches() {
    overlapping_transactions_go_there_and_back(&world());
}

#[test]
fn a_synchronous_chain_is_protected_again_after_the_commit() {
    let world = World::new(2).synchronous("timeout: 20s").impatient().start();
    world.write_copied(ORDERS, "a");
    world.until_ready(SECONDARY);
    let mut producer = Producer::new(&world.client, "sink", 2);
    producer.send(&world.client, ORDERS, "b");

    world.switch(SECONDARY);
    producer.commit(&world.client);

    world.until_ready(PRIMARY);
    world.kill(SECONDARY);
    world.until_active(PRIMARY);
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:b");
}

#[test]
fn its_records_stay_unstable_and_an_abort_hides_both_halves() {
    let world = world();
    let mut producer = world.open_transaction(1);

    world.switch(SECONDARY);
    producer.send(&world.client, ORDERS, "second");

    let fetched = until(|| world.client.fetch(ORDERS, 1));
    assert_eq!((fetched.records.len(), fetched.stable), (0, 1));
    let request = Struct::new()
        .with("ReplicaId", -1)
        .with("IsolationLevel", 1)
        .with("Topics", topics(ORDERS, "Timestamp", -1));
    assert_eq!(first(&world.client.call(LIST_OFFSETS, &request), ["Topics", "Partitions"]).int("Offset"), 1);
    let switch = &world.status()["virtual_clusters"][0]["switches"][0];
    assert_eq!(switch["interrupted"]["transactions"][0]["continued"], true);
    producer.abort(&world.client);
    world.assert_on_both(PRIMARY, "0:a 2:b");
}

#[test]
fn a_group_that_has_read_behind_it_keeps_its_offset() {
    let world = world();
    let mut producer = world.open_transaction(1);
    world.client.commit("half", ORDERS, 2);
    world.client.commit("all", ORDERS, 3);
    let offsets = || ["half", "all"].map(|group| world.client.committed(group, ORDERS));

    world.switch(SECONDARY);

    assert_eq!(offsets(), [2, 3]);
    producer.commit(&world.client);
    world.assert_on_both(PRIMARY, "0:a 1:open 2:b");
    assert_eq!(offsets(), [2, 3]);
}

#[test]
fn after_a_restart_a_resent_batch_and_a_repeated_commit_count_once() {
    for version in [1, 2] {
        let mut world = world();
        let mut producer = world.open_transaction(version);
        producer.clone().send(&world.client, ORDERS, "c");
        world.switch(SECONDARY);
        world.client.write(ORDERS, "d");

        world.restart(|_| {});

        assert_eq!(producer.send(&world.client, ORDERS, "c"), 3);
        producer.send(&world.client, ORDERS, "e");
        producer.clone().commit(&world.client);
        producer.commit(&world.connect());
        world.assert_on_both(PRIMARY, "0:a 1:open 2:b 3:c 4:d 5:e");
    }
}

#[test]
fn a_transaction_that_began_after_a_switch_outlasts_a_restart() {
    let mut world = world();
    let mut producer = world.open_transaction(1);
    producer.commit(&world.client);
    world.switch(SECONDARY);
    producer.send(&world.client, ORDERS, "c");
    let file = world.instances[0].config.with_file_name("state.json");
    until_eq(
        || {
            std::fs::read_to_string(&file)
                .is_ok_and(|state| String::from_iter(state.split_whitespace()).contains(r#""begun":[["#))
        },
        &true,
    );

    world.restart(|_| {});

    producer.send(&world.client, ORDERS, "d");
    producer.commit(&world.client);
    world.client.until_read(ORDERS, "a open b c d");
}

#[test]
fn a_successor_fences_its_producer() {
    let world = world();
    let zombie = world.open_transaction(1);
    world.switch(SECONDARY);

    Producer::new(&world.client, "sink", 1);

    assert!(zombie.refusal(&world.client).is_some());
    assert_eq!(world.client.read(ORDERS), "a b");
}

#[test]
fn a_refused_replay_cancels_the_switch_and_the_transaction_commits() {
    let world = world();
    let mut producer = world.open_transaction(1);
    world.stall(SECONDARY, ORDERS);

    assert!(world.command("switch --to secondary").is_err());

    world.until_logged("open transactions were not replayed");
    world.clusters[SECONDARY].refuse_produces(None);
    producer.commit(&world.client);
    world.assert_on_both(SECONDARY, "0:a 1:open 2:b");
}

#[test]
fn one_with_unknown_offsets_or_beside_a_direct_one_cancels_the_switch() {
    let mut world = World::new(2).without_journal().impatient();
    world.main = world.main.replace("20s", "1s");
    let world = world.start();
    world.write_copied(ORDERS, "a");
    world.until_ready(SECONDARY);

    let open = world.client.begin(ORDERS, "b").with_offset("group", ORDERS, 1);
    assert!(world.command("switch --to secondary").is_err());
    open.commit();
    let mut own = Producer::new(&world.client, "sink", 1);
    own.send(&world.client, ORDERS, "c");
    let direct = world.direct[PRIMARY].begin(ORDERS, "d");
    assert!(world.command("switch --to secondary").is_err());

    own.commit(&world.client);
    direct.commit();
    assert_eq!(world.client.read(ORDERS), "a b c d");
    assert_eq!(world.client.committed("group", ORDERS), 1);
}

#[test]
fn after_a_crash_amid_the_replay_it_commits_on_the_old_cluster() {
    let mut world = world();
    let mut producer = world.open_transaction(1);
    world.stall_replay();

    world.restart(|_| {});

    producer.send(&world.client, ORDERS, "c");
    producer.commit(&world.client);
    world.assert_on_both(SECONDARY, "0:a 1:open 2:b 3:c");
}

#[test]
fn a_loss_of_the_source_amid_the_replay_shows_no_part_of_it() {
    let mut world = world();
    let producer = world.open_transaction(1);
    world.stall_replay();

    world.restart(|world| world.kill(PRIMARY));

    world.client.write(ORDERS, "c");
    assert!(producer.refusal(&world.client).is_some());
    assert_eq!(world.client.read(ORDERS), "a b c");
}

#[test]
#[ignore = "needs etcd"]
fn it_outlasts_a_leader_that_dies_amid_the_replay() {
    let Some(etcd) = etcd_or_skip("it_outlasts_a_leader_that_dies_amid_the_replay") else { return };
    let mut world = World::new(2).impatient();
    world.add_peers(&etcd);
    world.until_in_step();
    let mut producer = world.open_transaction(2);
    world.stall_replay();

    world.instances[0].process.kill();

    // The next leader does not know whether writes were in flight at the fence, so offsets may jump.
    let offset = producer.send(&world.client, ORDERS, "c");
    producer.commit(&world.client);
    let has_moved = world.status()["virtual_clusters"][0]["active"] == "secondary";
    world.assert_on_both(if has_moved { PRIMARY } else { SECONDARY }, &format!("0:a 1:open 2:b {offset}:c"));
}

#[test]
#[ignore = "needs etcd"]
fn a_follower_continues_what_the_leader_has_replayed() {
    let Some(etcd) = etcd_or_skip("a_follower_continues_what_the_leader_has_replayed") else { return };
    let mut world = World::new(2).impatient();
    world.add_peers(&etcd);
    world.until_in_step();

    overlapping_transactions_go_there_and_back(&world);
}

#[test]
#[ignore = "needs Apache Kafka"]
fn apache_kafka_continues_replayed_transactions() {
    let test = "apache_kafka_continues_replayed_transactions";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let clusters = ["primary", "secondary"]
        .map(|name| Cluster::start(&kafka, ClusterSpec::new(name, 3)).expect("a cluster"));
    let mut world = World::on(&clusters.each_ref().map(|cluster| cluster.address(0))).impatient();
    clusters[PRIMARY].create_topic(ORDERS.0, 1, 3, &[]).expect("a topic");
    world.add_peers(&etcd);
    world.until_in_step();

    overlapping_transactions_go_there_and_back(&world);
}
