//! The same on Apache Kafka with three brokers a cluster, behind a synchronous fleet with peers.

use super::*;
use crate::support::raw::Raw;
use pointsman_testkit::{
    drill::day::direct::limit_fetches,
    kafka::{Cluster, ClusterSpec},
    skip::kafka_or_skip,
};
use pointsman_wire::Struct;
use std::{fs, path::PathBuf};

const KEPT: Partition<'_> = ("kept", 0);
const PAYMENTS: Partition<'_> = ("payments", 0);
const BROKERS: [usize; 3] = [0, 1, 2];

/// A client of the broker that leads the only partition of a topic.
fn leader(cluster: &Cluster, (topic, _): Partition<'_>) -> Client {
    until(|| {
        let request = Struct::new().with("Topics", vec![Struct::new().with("Name", topic)]);
        let answer = Raw::new(cluster.address(0), None).call(3, 9, &request)?;
        let partition = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions")).next();
        let node = partition.and_then(|partition| usize::try_from(partition.i32("LeaderId")).ok());
        let broker = BROKERS.into_iter().find(|broker| Some(cluster.node_id(*broker)) == node);
        broker.map(|broker| Client::new(cluster.address(broker))).ok_or_else(|| format!("{answer:?}"))
    })
}

/// The lengths of the files that the commit of a payment writes to.
fn lengths(cluster: &Cluster) -> Vec<(PathBuf, u64)> {
    let logs = (0..4).map(|index| format!("__transaction_state-{index}")).chain(["payments-0".into()]);
    let files = logs
        .flat_map(|log| BROKERS.map(|broker| cluster.data(broker).join(&log).join(format!("{:020}.log", 0))));
    files.map(|file| (file.clone(), file.metadata().expect("a segment").len())).collect()
}

/// Has the effect of the transaction's time-out.
fn abort(cluster: &Cluster) {
    let request = Struct::new().with("TransactionalId", "application").with("TransactionTimeoutMs", 60_000);
    let is_done = |address| {
        Raw::new(address, None).call(22, 1, &request).is_ok_and(|answer| answer.i16("ErrorCode") == 0)
    };
    until_eq(|| cluster.addresses().into_iter().any(is_done), &true);
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_primary_returns_without_history_and_commit_and_with_a_direct_writer_and_a_quota() {
    let test = "a_primary_returns_without_history_and_commit_and_with_a_direct_writer_and_a_quota";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let mut clusters = ["primary", "secondary"].map(|name| {
        let properties = ["log.retention.check.interval.ms", "log.initial.task.delay.ms"]
            .map(|key| (key.into(), "500".into()));
        Cluster::start(&kafka, ClusterSpec { properties: properties.into(), ..ClusterSpec::new(name, 3) })
            .expect("a cluster")
    });
    let mut world =
        World::on(&clusters.each_ref().map(|cluster| cluster.address(0))).synchronous("timeout: 5s");
    let primary = &mut clusters[PRIMARY];
    for (topic, _) in [ORDERS, KEPT, PAYMENTS] {
        primary.create_topic(topic, 1, 3, &[("retention.ms", "3600000")]).expect("a topic");
    }
    world.add_peers(&etcd);
    world.client.write(ORDERS, "a");
    world.client.begin(PAYMENTS, "first").commit();
    world.until_ready(SECONDARY);
    let (transaction, lengths) = (world.client.begin(PAYMENTS, "second"), lengths(primary));
    transaction.commit();
    let old = Record { timestamp: now_ms() - HOUR_MS + 40_000, ..Record::now(None, Some("old".into())) };
    world.client.produce(KEPT, encode(&[old], Stamp::NONE), None);
    world.client.commit("slow", KEPT, 0);
    world.until_ready(SECONDARY);
    primary.kill(&BROKERS);
    world.until_active(SECONDARY);
    world.client.set(KEPT.0, "retention.ms", "-1");

    world.instances.iter_mut().for_each(|instance| instance.process.kill());
    for (file, length) in lengths {
        fs::File::options().write(true).open(file).and_then(|file| file.set_len(length)).expect("a cut");
    }
    primary.restart(&BROKERS).and_then(|()| primary.wait_ready()).expect("it restarts");
    abort(primary);
    leader(primary, PAYMENTS).until_read(PAYMENTS, "first");
    leader(primary, KEPT).until_read(KEPT, "");
    world.instances.iter_mut().for_each(|instance| instance.restart().expect("it starts"));
    let orders = format!("a {}", world.write_until_alarm(&leader(primary, ORDERS)));
    world.until_ready(PRIMARY);
    world.switch(PRIMARY);

    assert_eq!([KEPT, PAYMENTS].map(|topic| world.client.numbered(topic)), ["0:old", "0:first 2:second"]);
    assert_eq!((world.client.read(ORDERS), world.client.committed("slow", KEPT)), (orders, 0));
    world.until_ready(SECONDARY);
    world.command("replication verify").expect("no difference");
    limit_fetches(primary, Some(1_000.0)).expect("a quota");
    until(|| {
        assert_eq!(world.client.try_write(ORDERS, &"x".repeat(9_000)), 0);
        let is_named =
            world.instances.iter().any(|instance| instance.log().contains("quota of Pointsman's user"));
        is_named.then_some(()).ok_or_else(|| "the standby has not left".into())
    });
}
