//! They go on between brokers that take a hidden offset for each transaction and do not describe its group offsets.

use super::{journal::INPUT, *};
use pointsman_sandbox::{ClusterSpec, Dialect};

const PAIRS: [[Dialect; 2]; 3] =
    [[Dialect::Redpanda, Dialect::Kafka], [Dialect::Kafka, Dialect::Redpanda], [Dialect::Redpanda; 2]];
const JOINED: Partition<'_> = ("joined", 0);

fn between(dialects: [Dialect; 2]) -> World {
    World::with(2, |spec| ClusterSpec { dialect: dialects[usize::from(spec.name == "secondary")], ..spec })
}

/// Open transactions, with the records that readers will get.
struct Open {
    producers: [Producer; 3],
    kept: Vec<(i64, &'static str)>,
}

impl World {
    /// Two transactions overlap with an aborted one and with plain records. A third has only joined its partitions.
    fn open_three(&self) -> Open {
        let client = &self.client;
        [INPUT, JOINED].into_iter().for_each(|(topic, _)| client.create(topic, 1, &[]));
        client.write(INPUT, "x y z");
        client.write(JOINED, "x");
        let mut kept = vec![(client.write(ORDERS, "a"), "a")];
        self.until_ready(SECONDARY);
        let [mut first, mut second, mut short, idle] =
            ["first", "second", "short", "idle"].map(|name| Producer::new(client, name, 1));
        first.add(client, ORDERS);
        kept.extend([(client.write(ORDERS, "b"), "b"), (first.send(client, ORDERS, "c"), "c")]);
        short.send(client, ORDERS, "aborted");
        kept.push((second.send(client, ORDERS, "d"), "d"));
        short.abort(client);
        kept.push((client.write(ORDERS, "e"), "e"));
        first.send_offset(client, INPUT, 2);
        [ORDERS, JOINED].into_iter().for_each(|partition| idle.add(client, partition));
        Open { producers: [first, second, idle], kept }
    }

    /// Both clusters end with the same offsets.
    fn finish_three(&self, Open { producers, mut kept }: Open) {
        let client = &self.client;
        let [mut first, mut second, mut idle] = producers;
        let stable = Struct::new().with("ReplicaId", -1).with("IsolationLevel", 1);
        let stable = client.call(LIST_OFFSETS, &stable.with("Topics", topics(ORDERS, "Timestamp", -1)));
        let stable = super::first(&stable, ["Topics", "Partitions"]).int("Offset");
        assert!((1..=kept[2].0).contains(&stable), "stable at {stable} in {kept:?}");
        kept.extend([(first.send(client, ORDERS, "f"), "f"), (idle.send(client, ORDERS, "g"), "g")]);
        let joined = format!("0:x {}:y", idle.send(client, JOINED, "y"));
        second.send(client, ORDERS, "aborted");
        second.abort(client);
        kept.retain(|(_, word)| *word != "d");
        [first, idle].into_iter().for_each(|mut producer| producer.commit(client));

        let numbered = Vec::from_iter(kept.iter().map(|(offset, word)| format!("{offset}:{word}"))).join(" ");
        until_eq(|| [ORDERS, JOINED].map(|of| client.numbered(of)), &[numbered.clone(), joined.clone()]);
        self.assert_on_both(PRIMARY, &numbered);
        assert_eq!((client.numbered(JOINED), client.committed("first", INPUT)), (joined, 2));
    }
}

#[test]
fn a_synchronous_failover_keeps_open_transactions_and_the_records_behind_them() {
    for pair in PAIRS {
        let world = between(pair).journaled().start();
        let open = world.open_three();
        world.until_protected(true);

        world.fail_over();

        world.revive(PRIMARY);
        world.finish_three(open);
    }
}

#[test]
fn a_planned_switch_keeps_them_with_either_replication() {
    for pair in PAIRS {
        for world in [between(pair).journaled(), between(pair).impatient()].map(World::start) {
            let open = world.open_three();

            world.switch(SECONDARY);

            world.finish_three(open);
        }
    }
}

#[test]
fn a_log_that_ends_with_a_hidden_offset_is_ready_and_holds_back_no_other_transaction() {
    let world = between(PAIRS[0]).journaled().start();
    let _open = world.open_three();
    let mut other = Producer::new(&world.client, "other", 1);
    other.send(&world.client, INPUT, "aborted");

    other.abort(&world.client);

    world.until_reported(SECONDARY, ORDERS, &json!({ "lag_records": 0 }));
    assert!(!world.instances[0].log().contains("out of sync"));
}

#[test]
fn a_standby_joins_only_after_a_transaction_whose_offsets_nobody_describes() {
    let world = between(PAIRS[0]).start();
    world.client.create(INPUT.0, 1, &[]);
    world.client.write(INPUT, "x y z");
    world.until_ready(SECONDARY);
    let mut producer = Producer::new(&world.client, "stream", 1);
    producer.send_offset(&world.client, INPUT, 2);
    let config = &world.instances[0].config;
    let text = std::fs::read_to_string(config).expect("a file");
    let text = text.replace("asynchronous", "synchronous, copy: { synchronous: { timeout: 20s } }");
    std::fs::write(config, text).expect("written");
    world.command("reload").expect("a reload");
    world.until_logged("a standby waits for the end of open transactions");

    // This changes the start time that the coordinator shows.
    producer.send(&world.client, ORDERS, "a");

    (0..50).for_each(|_| _ = world.client.write(INPUT, "more"));
    world.until_protected(false);
    producer.commit(&world.client);
    world.until_protected(true);
    world.fail_over();
    assert_eq!((world.client.read(ORDERS), world.client.committed("stream", INPUT)), ("a".into(), 2));
}
