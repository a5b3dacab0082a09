//! Which topics are copied, and what becomes of a copy when its topic is new, deleted or created again.

use super::{client::*, world::*};
use pointsman_sandbox::ClusterSpec;
use pointsman_testkit::{
    etcd::{Etcd, etcd_or_skip},
    fleet::{host, state},
    kafka::{self, Release},
    skip::kafka_or_skip,
};

const OF_CLIENTS: [Partition<'_>; 2] = [("__connect-offsets", 0), ("flink.checkpoints.internal", 0)];
const NEW: Partition<'_> = ("new", 0);
const RETURNED: &str = "deleted topics have returned with a switch: orders";

fn without_ids() -> World {
    World::with(2, |spec| ClusterSpec { has_topic_ids: false, ..spec })
}

fn synchronous(mut world: World) -> World {
    world.main = world.main.replace("asynchronous", "synchronous, copy: { synchronous: { timeout: 20s } }");
    world
}

/// Starts two peers, and returns a client of the leader.
fn start_peers(world: &mut World, etcd: &Etcd) -> Client {
    let [leader, _] = [0, 1].map(host).map(|host| {
        let keys = format!("on_state_loss: fence, peer_listen: '{host}:0'");
        world.add_instance(
            &(state(std::slice::from_ref(etcd), host, &keys) + "\nreadiness: { interval: 1s }"),
        );
        world.connect()
    });
    leader
}

#[track_caller]
fn until_protected(world: &World) {
    until_eq(|| world.status()["virtual_clusters"][0]["one_log"]["synchronous"]["protected"].clone(), &true);
}

/// Each new topic is shorter than the former one, so the marks of that would cover it.
fn recreate_protected(world: &World, other: &Client) {
    until_protected(world);
    world.client.write(ORDERS, "a b c");
    other.write(ORDERS, "d");
    for ([deleter, writer], words) in [([&world.client, other], "x y"), ([other, &world.client], "z")] {
        deleter.delete(ORDERS.0);
        writer.create(ORDERS.0, 1, &[]);
        assert_eq!(writer.write(ORDERS, words), 0);
        assert_eq!(world.direct[SECONDARY].read(ORDERS), words);
    }
}

#[test]
fn without_ids_a_topic_that_is_created_again_is_protected_at_once() {
    let world = synchronous(without_ids()).start();
    recreate_protected(&world, &world.connect());

    world.fail_over();

    assert_eq!(world.client.numbered(ORDERS), "0:z");
}

#[test]
#[ignore = "needs etcd"]
fn without_ids_every_instance_knows_that_a_topic_was_created_again() {
    let Some(etcd) = etcd_or_skip("without_ids_every_instance_knows_that_a_topic_was_created_again") else {
        return;
    };
    let mut world = synchronous(without_ids());
    let leader = start_peers(&mut world, &etcd);
    recreate_protected(&world, &leader);

    world.fail_over();

    assert_eq!(world.client.numbered(ORDERS), "0:z");
}

#[test]
fn without_ids_a_deletion_outlasts_an_outage_of_the_standby_and_a_restart() {
    let mut world = without_ids().start();
    world.client.grow(ORDERS.0, 3);
    world.write_copied(ORDERS, "a b");
    world.kill(SECONDARY);
    world.client.delete(ORDERS.0);
    world.client.create(ORDERS.0, 1, &[]);
    world.client.write(ORDERS, "x y z");

    world.restart(|world| world.revive(SECONDARY));

    world.direct[SECONDARY].until_read(ORDERS, "x y z");
    assert!(!world.has(SECONDARY, (ORDERS.0, 1)));
    world.fail_over();
    assert_eq!(world.client.numbered(ORDERS), "0:x 1:y 2:z");
}

#[test]
fn the_answer_to_a_deletion_waits_for_the_standby() {
    let world = World::copied(2, "a");

    world.client.delete(ORDERS.0);

    assert!(!world.has(SECONDARY, ORDERS));
}

fn switch_with_topics_of_clients(world: &World) {
    for topic in OF_CLIENTS {
        world.client.create(topic.0, 1, &[]);
        world.client.write(topic, "a b");
        world.client.commit("readers", topic, 1);
    }
    world.switch(SECONDARY);
    for topic in OF_CLIENTS {
        world.client.write(topic, "c");
        assert_eq!(world.client.numbered(topic), "0:a 1:b 2:c");
        world.direct[PRIMARY].until_read(topic, "a b c");
    }
}

#[test]
fn topics_of_clients_are_copied_whatever_their_names_and_keep_their_logs_after_the_replication() {
    let mut world = World::new(2).start();
    switch_with_topics_of_clients(&world);

    world.reconfigure("replication: asynchronous", "positions: one_log");
    world.until_active(SECONDARY);
    world.switch(PRIMARY);

    assert_eq!(OF_CLIENTS.map(|topic| world.client.numbered(topic)), ["0:a 1:b 2:c"; 2]);
}

#[test]
fn a_topic_that_had_no_log_at_an_earlier_switch_keeps_its_offsets() {
    let (mut world, topic) = (World::new(2), OF_CLIENTS[0]);
    world.direct[SECONDARY].create(ORDERS.0, 1, &[]);
    world.main = world.main.replace("replication: asynchronous", "positions: one_log");
    let mut world = world.start();
    world.switch(SECONDARY);
    world.client.create(topic.0, 1, &[]);
    world.client.write(topic, "a b c");
    world.client.delete_before(topic, 1);

    world.reconfigure("positions: one_log", "replication: asynchronous");

    world.direct[PRIMARY].until_read(topic, "b c");
    world.switch(PRIMARY);
    assert_eq!(world.client.numbered(topic), "1:b 2:c");
}

#[test]
fn readiness_names_what_is_not_copied() {
    let (mut world, local) =
        (World::new(2), ["mm2-offsets.a.internal", "__amazon_msk_canary", "__share_group_state"]);
    world.main += ", copy: { exclude: [orders] }";
    world.direct[SECONDARY].create(ORDERS.0, 1, &[]);
    local.iter().for_each(|topic| world.direct[PRIMARY].create(topic, 1, &[]));
    [ORDERS.0, local[0], local[1]].iter().for_each(|topic| _ = world.direct[PRIMARY].write((topic, 0), "a"));

    let world = world.watched("");

    for words in ["excluded topics have records: orders", local[0], "share groups"] {
        let chain = world.until_found("warning", "coverage", words).to_string();
        assert!(chain.contains("ACLs") && !chain.contains(local[1]), "{chain}");
    }
    assert_eq!(local.map(|topic| world.has(SECONDARY, (topic, 0))), [false; 3]);
}

#[test]
fn readiness_names_a_copy_without_tiered_storage() {
    let world = World::new(2);
    world.direct[PRIMARY].set(ORDERS.0, "remote.storage.enable", "true");

    let world = world.watched("");

    world.until_found("warning", "coverage", "no tiered storage on secondary: orders");
}

fn delete_directly(world: &World) {
    world.write_copied(ORDERS, "a b");
    world.direct[PRIMARY].delete(ORDERS.0);
    world.until_found("warning", "topics", "primary has deleted, lost or hidden: orders");
}

fn keep_returned_topic(world: &World) {
    world.until_found("blocker", "topics", RETURNED);
    world.until_found("blocker", "copy", "the topic was deleted on primary");
    assert!(world.direct[PRIMARY].fetch(ORDERS, 0).is_err());
    // An automatic failback would hold all clients, and then be cancelled.
    assert_eq!(progress(&world.instances[0], PRIMARY)["ready"], false);
    world.direct[PRIMARY].create(ORDERS.0, 1, &[]);
    world.direct[PRIMARY].until_read(ORDERS, "a b");
    until(|| world.command("readiness"));
}

#[test]
fn a_topic_that_was_deleted_directly_returns_there_only_if_an_operator_keeps_it() {
    let mut world = World::new(2).watched("");
    delete_directly(&world);

    world.switch(SECONDARY);
    world.restart(|_| {});

    keep_returned_topic(&world);
}

#[test]
#[ignore = "needs etcd"]
fn a_switch_right_after_direct_deletions_creates_no_topic_again() {
    let Some(etcd) = etcd_or_skip("a_switch_right_after_direct_deletions_creates_no_topic_again") else {
        return;
    };
    let mut world = World::new(2);
    world.main = world.main.replace("hold: 1s", "hold: 1s, catch_up: 20s");
    drop(start_peers(&mut world, &etcd));
    world.write_copied(ORDERS, "a b");
    world.until_ready(SECONDARY);

    world.direct[PRIMARY].delete(ORDERS.0);
    world.switch(SECONDARY);

    keep_returned_topic(&world);
}

#[test]
fn the_deletion_of_a_later_topic_spares_the_last_copy_of_a_lost_one() {
    for world in [World::new(2), without_ids()] {
        let world = world.watched("");
        delete_directly(&world);
        world.until_logged("topic orders is gone");
        world.direct[PRIMARY].create(ORDERS.0, 1, &[]);
        world.until_stopped(ORDERS, "");
        world.client.create(NEW.0, 1, &[]);
        world.write_copied(NEW, "x");

        [ORDERS, NEW].iter().for_each(|(topic, _)| world.client.delete(topic));

        until_eq(|| world.has(SECONDARY, NEW), &false);
        assert!(world.has(SECONDARY, ORDERS));
        assert_eq!(world.direct[SECONDARY].read(ORDERS), "a b");
    }
}

#[test]
fn a_deletion_that_a_failover_has_overtaken_is_named_until_it_is_repeated() {
    for world in [World::new(2), without_ids()] {
        let world = world.watched("");
        world.write_copied(ORDERS, "a");
        world.kill(SECONDARY);
        world.client.delete(ORDERS.0);

        world.kill(PRIMARY);
        world.revive(SECONDARY);

        world.until_found("blocker", "topics", RETURNED);
        world.revive(PRIMARY);
        world.until_found("blocker", "copy", "the topic was deleted on primary");
        world.client.delete(ORDERS.0);
        until(|| world.command("readiness"));
        assert_eq!([PRIMARY, SECONDARY].map(|cluster| world.has(cluster, ORDERS)), [false; 2]);
    }
}

#[test]
fn a_planned_switch_takes_a_topic_along_that_it_has_not_seen_before() {
    let mut world = World::new(2);
    world.main = world.main.replace("hold: 1s", "hold: 1s, catch_up: 20s");
    world.add_instance("{ file: state.json }\nreadiness: { enabled: false }");
    world.write_copied(ORDERS, "a");
    let open = world.client.begin(ORDERS, "b");
    let mut switch = world.program("switch --to secondary").spawn().expect("the binary");
    world.until_logged("the switch waits for 1 open transactions");
    world.direct[PRIMARY].create(NEW.0, 1, &[]);
    world.direct[PRIMARY].write(NEW, "x y");

    open.commit();

    assert!(switch.wait().expect("it ends").success());
    world.until_active(SECONDARY);
    assert!(world.has(SECONDARY, NEW));
    assert_eq!(world.client.numbered(NEW), "0:x 1:y");
}

#[test]
#[ignore = "needs etcd"]
fn a_failover_keeps_the_offsets_of_a_topic_that_only_a_follower_has_seen() {
    let Some(etcd) = etcd_or_skip("a_failover_keeps_the_offsets_of_a_topic_that_only_a_follower_has_seen")
    else {
        return;
    };
    let mut world = World::new(2);
    drop(start_peers(&mut world, &etcd));
    world.write_copied(ORDERS, "a");
    world.stall(SECONDARY, NEW);
    world.client.create(NEW.0, 1, &[]);
    world.client.write(NEW, "x y");

    world.fail_over();

    if !world.has(SECONDARY, NEW) {
        world.client.create(NEW.0, 1, &[]);
    }
    assert!(world.client.write(NEW, "z") >= 2);
    world.revive(PRIMARY);
    world.client.until_read(NEW, "z x y");
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_fleet_on_apache_kafka_without_topic_ids_keeps_topics_apart() {
    let test = "a_fleet_on_apache_kafka_without_topic_ids_keeps_topics_apart";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let kafka = kafka.release(Release::V28).expect("Kafka 2.8");
    let mut clusters = ["primary", "secondary"].map(|name| {
        let properties = vec![("inter.broker.protocol.version".into(), "2.7".into())];
        kafka::Cluster::start(&kafka, kafka::ClusterSpec { properties, ..kafka::ClusterSpec::new(name, 1) })
            .expect("a cluster")
    });
    let mut world = synchronous(World::on(&clusters.each_ref().map(|cluster| cluster.address(0))));
    world.direct[PRIMARY].create(ORDERS.0, 1, &[]);
    let leader = start_peers(&mut world, &etcd);
    recreate_protected(&world, &leader);

    clusters[PRIMARY].kill(&[0]);

    world.until_active(SECONDARY);
    assert_eq!(world.client.numbered(ORDERS), "0:z");
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_fleet_on_apache_kafka_copies_the_topics_of_clients_and_no_deleted_one() {
    let test = "a_fleet_on_apache_kafka_copies_the_topics_of_clients_and_no_deleted_one";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let clusters = ["primary", "secondary"]
        .map(|name| kafka::Cluster::start(&kafka, kafka::ClusterSpec::new(name, 1)).expect("a cluster"));
    let mut world = World::on(&clusters.each_ref().map(|cluster| cluster.address(0)));
    world.main = world.main.replace("hold: 1s", "hold: 1s, catch_up: 20s");
    world.direct[PRIMARY].create(ORDERS.0, 1, &[]);
    drop(start_peers(&mut world, &etcd));
    delete_directly(&world);

    switch_with_topics_of_clients(&world);

    keep_returned_topic(&world);
    let local = ("mm2-offsets.a.internal", 0);
    world.direct[SECONDARY].create(local.0, 1, &[]);
    world.direct[SECONDARY].write(local, "a");
    world.until_found("warning", "coverage", local.0);
    // The records of a producer that has stayed on the primary are those of a client too.
    let orders = format!("a b {}", world.write_until_alarm(&world.direct[PRIMARY]));
    world.client.until_read(ORDERS, &orders);
}
