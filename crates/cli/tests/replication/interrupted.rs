//! A cluster returns with the transactions that a failover has left open. They would time out only after the test.

use super::world::*;
use pointsman_sandbox::{Action, Injected};
use pointsman_testkit::{
    etcd::etcd_or_skip,
    kafka::{Cluster, ClusterSpec},
    skip::kafka_or_skip,
};
use pointsman_wire::{ApiKey, Struct};
use serde_json::Value;
use std::sync::Arc;

/// With a journal most transactions would go on.
fn world() -> World {
    let world = World::new(2).without_journal().start();
    world.write_copied(ORDERS, "a");
    world
}

fn interrupted(world: &World) -> Value {
    world.status()["virtual_clusters"][0]["switches"][0]["interrupted"].clone()
}

fn switches_back_without_it(world: &World) {
    world.client.write(ORDERS, "b");
    world.until_ready(PRIMARY);
    world.switch(PRIMARY);
    assert_eq!(world.client.read(ORDERS), "a b");
}

#[test]
fn the_history_names_an_open_transaction_and_its_cluster_rejoins_before_the_time_out() {
    for world in [World::new(2), World::new(2).synchronous("timeout: 20s")] {
        let world = world.without_journal().start();
        world.write_copied(ORDERS, "a");
        world.until_ready(SECONDARY);
        world.client.begin(ORDERS, "open");
        world.fail_over();

        world.revive(PRIMARY);

        assert_eq!(interrupted(&world)["transactions"][0]["transactional_id"], "application");
        switches_back_without_it(&world);
    }
}

#[test]
fn the_next_process_aborts_it_and_delivers_the_records_behind_it() {
    let mut world = world();
    world.client.begin(ORDERS, "open");
    world.client.write(ORDERS, "late");
    world.fail_over();
    world.client.write(ORDERS, "b");

    world.restart(|world| world.revive(PRIMARY));

    world.client.until_read(ORDERS, "a b late");
}

#[test]
fn a_direct_producer_that_has_taken_the_transactional_id_over_still_commits() {
    let mut world = world();
    world.client.begin(ORDERS, "open");
    world.fail_over();
    world.client.write(ORDERS, "b");
    world.instances[0].process.kill();
    world.revive(PRIMARY);
    let direct = world.direct[PRIMARY].begin(ORDERS, "direct");

    world.instances[0].restart().expect("it starts");
    world.until_logged("an interrupted transaction is not found open");

    direct.commit();
    world.client.until_read(ORDERS, "a b direct");
}

#[test]
fn a_missing_right_is_named_and_the_abort_follows_when_it_is_granted() {
    let world = world();
    world.client.begin(ORDERS, "open");
    world.fail_over();
    let denied = Struct::new().with("TransactionStates", vec![Struct::new().with("ErrorCode", 53)]);
    let action = Action::Alter(Arc::new(move |answer: &mut Struct| *answer = denied.clone()));
    let api = ApiKey::DESCRIBE_TRANSACTIONS.0;
    world.clusters[PRIMARY].inject(Injected { api, broker: None, times: 1, action });

    world.revive(PRIMARY);

    world.until_logged("give Pointsman's user Write on this transactional id");
    switches_back_without_it(&world);
}

#[test]
#[ignore = "needs etcd"]
fn the_next_leader_aborts_it() {
    let Some(etcd) = etcd_or_skip("the_next_leader_aborts_it") else { return };
    let mut world = World::new(2).without_journal();
    world.add_peers(&etcd);
    world.write_copied(ORDERS, "a");
    world.until_ready(SECONDARY);
    world.client.begin(ORDERS, "open");
    world.fail_over();

    world.instances[0].process.kill();
    world.revive(PRIMARY);

    switches_back_without_it(&world);
}

#[test]
#[ignore = "needs Apache Kafka"]
fn apache_kafka_aborts_the_transactions_of_both_protocols() {
    let test = "apache_kafka_aborts_the_transactions_of_both_protocols";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let mut clusters = ["primary", "secondary"]
        .map(|name| Cluster::start(&kafka, ClusterSpec::new(name, 3)).expect("a cluster"));
    let mut world = World::on(&clusters.each_ref().map(|cluster| cluster.address(0)))
        .synchronous("timeout: 20s")
        .without_journal();
    let (primary, brokers) = (&mut clusters[PRIMARY], [0, 1, 2]);
    primary.create_topic(ORDERS.0, 1, 3, &[]).expect("a topic");
    world.add_peers(&etcd);
    world.client.write(ORDERS, "a");
    world.until_ready(SECONDARY);
    world.client.begin(ORDERS, "first");
    world.client.begin_with_batch("second", ORDERS, "second");
    primary.kill(&brokers);
    world.until_active(SECONDARY);

    primary.restart(&brokers).and_then(|()| primary.wait_ready()).expect("it restarts");

    assert_eq!(interrupted(&world)["total"], 2);
    switches_back_without_it(&world);
}
