//! With `replication: synchronous` they go on after a failover too.

use super::*;

pub(super) const INPUT: Partition<'_> = ("input", 0);
pub(super) const JOURNAL: &str = "__pointsman-main-journal";

impl World {
    pub(super) fn journaled(self) -> Self {
        self.synchronous("timeout: 20s").impatient()
    }

    #[track_caller]
    pub(super) fn until_protected(&self, expected: bool) {
        until(|| {
            let protection = self.status()["virtual_clusters"][0]["one_log"]["synchronous"].clone();
            (protection["protected"] == expected).then_some(()).ok_or_else(|| protection.to_string())
        });
    }

    /// Two producers of both protocols have records and offsets, around an abort and a plain record.
    fn overlap(&self) -> ([Producer; 2], String) {
        let client = &self.client;
        client.create(INPUT.0, 1, &[]);
        client.write(INPUT, "x y z");
        self.until_protected(true);
        let [mut old, mut new, mut short] = [("old", 1), ("new", 2), ("short", 1)]
            .map(|(name, version)| Producer::new(client, name, version));
        let first = [old.send(client, ORDERS, "a"), new.send(client, ORDERS, "b")];
        short.send(client, ORDERS, "aborted");
        short.abort(client);
        assert_eq!((first, client.write(ORDERS, "c")), ([0, 1], 4));
        old.send_offset(client, INPUT, 1);
        new.send_offset(client, INPUT, 2);
        ([old, new], "0:a 1:b 4:c 5:d 6:e".into())
    }

    fn finish_overlap(&self, ([mut old, mut new], numbered): ([Producer; 2], String)) {
        let client = &self.client;
        old.send(client, ORDERS, "d");
        new.send(client, ORDERS, "e");
        assert_eq!(until(|| client.fetch(ORDERS, 0)).stable, 0);
        for mut producer in [old, new] {
            producer.clone().commit(client);
            producer.commit(&self.connect());
        }
        until_eq(|| client.numbered(ORDERS), &numbered);
        until_eq(|| ["old", "new"].map(|group| client.committed(group, INPUT)), &[1, 2]);
    }
}

fn world() -> World {
    World::new(2).journaled().start()
}

#[test]
fn overlapping_transactions_go_on_with_their_offsets() {
    let world = world();
    let open = world.overlap();

    world.fail_over();

    world.finish_overlap(open);
    let switch = &world.status()["virtual_clusters"][0]["switches"][0];
    assert_eq!(switch["interrupted"]["transactions"][1]["continued"], true);
    world.revive(PRIMARY);
    world.assert_on_both(PRIMARY, "0:a 1:b 4:c 5:d 6:e");
    assert_eq!(world.client.committed("new", INPUT), 2);
}

#[test]
fn a_planned_switch_takes_their_offsets_along() {
    let world = world();
    let open = world.overlap();

    world.switch(SECONDARY);

    world.finish_overlap(open);
    world.assert_on_both(PRIMARY, "0:a 1:b 4:c 5:d 6:e");
    assert_eq!(world.client.committed("new", INPUT), 2);
}

#[test]
fn they_outlast_a_crash_together_with_their_cluster() {
    let mut world = world();
    let open = world.overlap();

    world.restart(|world| world.kill(PRIMARY));

    world.finish_overlap(open);
}

#[test]
fn they_outlast_a_crash_amid_the_recovery() {
    let mut world = world();
    let open = world.overlap();
    let action = Action::Delay(Duration::from_secs(3_600));
    world.clusters[SECONDARY].inject(Injected { api: TXN_OFFSET_COMMIT.0, broker: None, times: 1, action });
    world.kill(PRIMARY);
    until_eq(|| world.clusters[SECONDARY].ends(ORDERS.0)[&0], &5);

    world.restart(|_| {});

    world.finish_overlap(open);
}

#[test]
fn one_outlasts_three_clusters_and_holds_back_no_rejoin() {
    for version in [1, 2] {
        let mut world = world();
        let mut producer = world.open_transaction(version);
        for (lost, word) in [(PRIMARY, "c"), (SECONDARY, "d"), (PRIMARY, "e")] {
            world.kill(lost);
            world.until_active(1 - lost);
            producer.send(&world.client, ORDERS, word);
            if lost == PRIMARY {
                world.revive(lost);
            } else {
                world.replace(lost);
            }
            world.until_protected(true);
        }
        producer.commit(&world.client);
        world.assert_on_both(PRIMARY, "0:a 1:open 2:b 3:c 4:d 5:e");
    }
}

#[test]
fn data_that_are_deleted_from_the_journal_are_written_again() {
    let world = world();
    let mut producer = world.open_transaction(1);
    world.until_protected(true);
    let data = || world.clusters[SECONDARY].offsets(JOURNAL, 1).expect("a journal");
    until_eq(|| data().is_empty(), &false);

    world.direct[SECONDARY].delete_before((JOURNAL, 1), data().end);

    world.until_logged("the standby is no longer in sync: the journal");
    world.until_protected(true);
    world.fail_over();
    producer.commit(&world.client);
    until_eq(|| world.client.numbered(ORDERS), &"0:a 1:open 2:b".to_owned());
}

#[test]
fn a_commit_whose_answer_was_lost_succeeds_once() {
    for version in [1, 2] {
        let mut world = world();
        let mut producer = world.open_transaction(version);
        producer.clone().commit(&world.client);

        world.restart(|world| world.kill(PRIMARY));

        producer.commit(&world.client);
        assert_eq!(world.client.numbered(ORDERS), "0:a 1:open 2:b");
    }
}

#[test]
fn the_records_behind_one_outlast_the_removal_of_its_lost_cluster() {
    let mut world = World::new(3).journaled().start();
    world.open_transaction(1);

    world.reconfigure("\"primary\", ", "");

    assert_eq!(world.client.numbered(ORDERS), "0:a 2:b");
}

#[test]
fn a_zombie_stays_fenced() {
    let mut world = world();
    let zombie = world.open_transaction(1);
    Producer::new(&world.client, "sink", 1);

    world.restart(|world| world.kill(PRIMARY));

    world.client.write(ORDERS, "c");
    assert!(zombie.refusal(&world.client).is_some());
    assert_eq!(world.client.read(ORDERS), "a b c");
}

#[test]
fn one_with_an_asynchronous_topic_and_a_direct_one_are_aborted_and_named() {
    let world = World::new(2).synchronous("timeout: 20s, topics: [orders]").start();
    world.client.create(INPUT.0, 1, &[]);
    let mut producer = world.open_transaction(2);
    producer.send(&world.client, INPUT, "x");
    let _direct = world.direct[PRIMARY].begin(ORDERS, "direct");
    world.client.write(ORDERS, "c");

    world.fail_over();

    assert_eq!(world.client.numbered(ORDERS), "0:a 2:b 4:c");
    assert!(producer.refusal(&world.client).is_some());
    world.until_logged("topic input has no synchronous copy");
    world.until_logged("it has not passed Pointsman");
}

#[test]
fn a_reload_turns_it_on_under_an_open_transaction() {
    let world = World::new(2).start();
    let mut producer = world.open_transaction(1);

    let config = &world.instances[0].config;
    let text = std::fs::read_to_string(config)
        .expect("a file")
        .replace("asynchronous", "synchronous, copy: { synchronous: { timeout: 20s } }");
    std::fs::write(config, text).expect("written");
    assert!(
        std::process::Command::new(crate::support::BINARY)
            .args(["reload", "--admin", &world.instances[0].admin.to_string()])
            .output()
            .expect("the binary")
            .status
            .success()
    );

    world.until_protected(true);
    world.fail_over();
    producer.commit(&world.client);
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:open 2:b");
}

#[test]
fn a_deleted_journal_is_written_again() {
    let world = world();
    let mut producer = world.open_transaction(1);

    world.direct[SECONDARY].delete(JOURNAL);

    world.until_logged("the standby is no longer in sync");
    world.until_protected(true);
    world.fail_over();
    producer.commit(&world.client);
    assert_eq!(world.client.numbered(ORDERS), "0:a 1:open 2:b");
}

#[test]
fn both_partitions_are_trimmed_and_a_checkpoint_keeps_what_is_open() {
    let mut world = world();
    let mut producer = world.open_transaction(1);
    let start =
        |world: &World, index| world.clusters[SECONDARY].offsets(JOURNAL, index).expect("a journal").start;
    producer.commit(&world.client);
    until_eq(|| start(&world, 1) > 0, &true);
    producer.send(&world.client, ORDERS, "c");
    (0..1_010).for_each(|_| producer.send_offset(&world.client, ORDERS, 1));
    until(|| {
        producer.send_offset(&world.client, ORDERS, 2);
        (start(&world, 0) > 0).then_some(()).ok_or_else(|| "the index is not trimmed".to_owned())
    });

    world.restart(|world| world.kill(PRIMARY));

    producer.commit(&world.client);
    assert_eq!((&*world.client.read(ORDERS), world.client.committed("sink", ORDERS)), ("a open b c", 2));
}

#[test]
#[ignore = "needs etcd"]
fn a_follower_recovers_when_the_leader_dies_with_the_cluster() {
    let Some(etcd) = etcd_or_skip("a_follower_recovers_when_the_leader_dies_with_the_cluster") else {
        return;
    };
    let mut world = World::new(2).journaled();
    world.add_peers(&etcd);
    world.until_in_step();
    let open = world.overlap();

    world.instances[0].process.kill();
    world.kill(PRIMARY);

    world.finish_overlap(open);
}

#[test]
#[ignore = "needs Apache Kafka"]
fn apache_kafka_continues_transactions_of_a_destroyed_cluster() {
    let test = "apache_kafka_continues_transactions_of_a_destroyed_cluster";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let [primary, secondary] = ["primary", "secondary"]
        .map(|name| Cluster::start(&kafka, ClusterSpec::new(name, 3)).expect("a cluster"));
    let mut world = World::on(&[primary.address(0), secondary.address(0)]).journaled();
    primary.create_topic(ORDERS.0, 1, 3, &[]).expect("a topic");
    world.add_peers(&etcd);
    world.until_in_step();
    let open = world.overlap();
    let mut committers =
        [("first", 1), ("second", 2)].map(|(name, version)| Producer::new(&world.client, name, version));
    for producer in &mut committers {
        producer.send(&world.client, INPUT, "once");
        producer.clone().commit(&world.client);
    }

    world.instances[0].process.kill();
    drop(primary);

    world.finish_overlap(open);
    committers.iter_mut().for_each(|producer| producer.commit(&world.client));
    assert_eq!(world.client.read(INPUT), "x y z once once");
}

impl World {
    /// Opens a transaction of so many records with 500 kB each.
    fn open_large(&self, records: i64) -> Producer {
        let (mut producer, word) = (self.open_transaction(2), "x".repeat(500_000));
        (0..records).for_each(|_| _ = producer.send(&self.client, ORDERS, &word));
        producer
    }

    fn commit_large(&self, mut producer: Producer, records: i64) {
        assert_eq!(producer.send(&self.client, ORDERS, "last"), records + 3);
        producer.commit(&self.client);
        let (mut next, mut found) = (0, 0);
        while next < records + 4 {
            let fetched = until(|| {
                self.client.fetch(ORDERS, next).and_then(|fetched| {
                    if fetched.records.is_empty() { Err("no records".into()) } else { Ok(fetched) }
                })
            });
            for batch in fetched.batches().expect("batches") {
                (next, found) =
                    (batch.end(), found + i64::from(batch.is_committed && batch.bytes.len() > 500_000));
            }
        }
        assert_eq!(found, records);
    }
}

#[test]
#[ignore = "needs minutes"]
fn a_transaction_of_a_gigabyte_takes_little_memory() {
    let world = World::with(2, |spec| pointsman_sandbox::ClusterSpec { partition_bytes: 2 << 30, ..spec })
        .journaled()
        .start();
    let producer = world.open_large(2_000);

    world.fail_over();

    world.commit_large(producer, 2_000);
    let status = std::fs::read_to_string(format!("/proc/{}/status", world.instances[0].process.id()))
        .expect("a process");
    let peak = status
        .split_whitespace()
        .skip_while(|word| *word != "VmHWM:")
        .nth(1)
        .and_then(|kb| kb.parse::<u64>().ok());
    println!("peak: {peak:?} kB");
    assert!(peak.is_some_and(|kb| kb < 400_000));
}

#[test]
#[ignore = "needs Apache Kafka"]
fn apache_kafka_continues_one_whose_replay_has_lost_its_leader() {
    let test = "apache_kafka_continues_one_whose_replay_has_lost_its_leader";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let [primary, secondary] = ["primary", "secondary"]
        .map(|name| Cluster::start(&kafka, ClusterSpec::new(name, 3)).expect("a cluster"));
    let mut world = World::on(&[primary.address(0), secondary.address(0)]).journaled();
    primary.create_topic(ORDERS.0, 1, 3, &[]).expect("a topic");
    world.add_peers(&etcd);
    world.until_in_step();
    let producer = world.open_large(200);
    let brokers = [0, 1, 2].map(|broker| Client::new(secondary.address(broker)));
    drop(primary);
    until_eq(
        || brokers.iter().any(|broker| broker.fetch(ORDERS, 0).is_ok_and(|fetched| fetched.end > 3)),
        &true,
    );

    world.instances[0].process.kill();

    world.commit_large(producer, 200);
    assert!(world.instances[1].log().contains("the journal is replayed, and 1 open"));
}
