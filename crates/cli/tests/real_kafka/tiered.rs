//! `pointsman migrate` of a topic whose records are in a remote tier (KIP-405). The sandbox has none.

use crate::real_kafka::{
    LIMIT, ONE_AT_A_TIME,
    copy::{prints, start_proxy, write},
    support::{Scratch, raw::Raw},
};
use pointsman_sandbox::client::batch::{self, Record, Stamp};
use pointsman_testkit::{
    cache,
    kafka::{
        Cluster, ClusterSpec, VERSION,
        install::{fetch_jars, jar_list},
    },
    process::wait_for,
    skip::kafka_or_skip,
};
use pointsman_wire::Struct;
use std::{net::SocketAddr, sync::PoisonError};

const TOPIC: &str = "orders";
const HOUR_MS: i64 = 3_600_000;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

/// The class path of `LocalTieredStorage`, which Kafka publishes only with its tests.
fn storage_plugin() -> Result<String, String> {
    let pom = format!(
        "<project><modelVersion>4.0.0</modelVersion>\
         <groupId>pointsman</groupId><artifactId>remote-tier</artifactId><version>1</version>\
         <dependencies><dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-storage</artifactId>\
         <version>{VERSION}</version><classifier>test</classifier>\
         <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>\
         </dependency></dependencies></project>"
    );
    let jars = cache::ensure(&format!("remote-tier-{VERSION}"), &[&pom], |dir| fetch_jars(dir, &pom))?;
    jar_list(&jars.join("libs"))
}

/// One broker whose remote tier is a directory.
fn tiered(name: &str, tier: &Scratch) -> ClusterSpec {
    let (plugin, directory) = (storage_plugin().expect("the plugin"), tier.0.display().to_string());
    let properties = [
        ("remote.log.storage.system.enable", "true"),
        (
            "remote.log.storage.manager.class.name",
            "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
        ),
        ("remote.log.storage.manager.class.path", plugin.as_str()),
        ("rsm.config.dir", directory.as_str()),
        ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
        ("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
        ("remote.log.manager.task.interval.ms", "200"),
        ("remote.fetch.max.wait.ms", "20000"),
        ("log.initial.task.delay.ms", "200"),
        ("log.retention.check.interval.ms", "200"),
    ];
    let properties = properties.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
    ClusterSpec { properties, ..ClusterSpec::new(name, 1) }
}

fn offset_at(address: SocketAddr, time: i64) -> i64 {
    let topic =
        Struct::new().with("Name", TOPIC).with("Partitions", vec![Struct::new().with("Timestamp", time)]);
    let request = Struct::new().with("ReplicaId", -1).with("TimeoutMs", 60_000).with("Topics", vec![topic]);
    let mut client = Raw::new(address, None);
    wait_for(LIMIT, || {
        let answer = client.call(2, 10, &request)?;
        let mut partitions = answer.structs("Topics").flat_map(|topic| topic.structs("Partitions"));
        let found = partitions.find(|partition| partition.int("ErrorCode") == 0);
        found.map(|partition| partition.int("Offset")).ok_or_else(|| format!("{answer:?}"))
    })
    .expect("an offset")
}

/// Waits until only the remote tier has the first `count` records.
fn until_remote(cluster: &Cluster, count: i64) {
    let moved = wait_for(LIMIT, || {
        let start = offset_at(cluster.address(0), EARLIEST_LOCAL);
        if start == count { Ok(()) } else { Err(format!("the local log begins at {start}")) }
    });
    moved.unwrap_or_else(|why| panic!("{why}\n{}", cluster.log_tail(0, 40)));
}

#[test]
#[ignore = "needs Apache Kafka"]
fn a_migrated_topic_is_read_from_the_remote_tiers_of_both_clusters() {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(kafka) = kafka_or_skip("a_migrated_topic_is_read_from_the_remote_tiers_of_both_clusters") else {
        return;
    };
    let tiers = [Scratch::new(), Scratch::new()];
    let [old, new] = [tiered("old", &tiers[0]), tiered("new", &tiers[1])]
        .map(|spec| Cluster::start(&kafka, spec).expect("a cluster"));
    let settings =
        [("remote.storage.enable", "true"), ("local.retention.ms", "3600000"), ("segment.ms", "600000")];
    old.create_topic(TOPIC, 1, 1, &settings).expect("a topic");
    // Each record begins a segment. All but record 5 are older than the local retention.
    let now = Record::now(None, None).timestamp;
    let time_of = |number: i64| now - (5 - number) * 2 * HOUR_MS;
    let produce = |to: SocketAddr, number: i64| {
        let record =
            Record { timestamp: time_of(number), ..Record::now(None, Some(format!("v{number}").into())) };
        write(to, TOPIC, batch::encode(&[record], Stamp::NONE).to_vec());
    };
    (0..3).for_each(|number| produce(old.address(0), number));
    until_remote(&old, 3);
    let proxy = start_proxy(&old, &new);
    let address: SocketAddr = proxy.bootstrap().parse().expect("an address");
    let lookup = |time: i64| offset_at(address, time);

    prints(&proxy, "migrate orders --to new --create", "orders moved from old to new");
    (3..6).for_each(|number| produce(address, number));
    until_remote(&new, 2);

    let records = kafka.admin().expect("the helper").read_topic(&proxy.bootstrap(), TOPIC).expect("records");
    let read: Vec<_> = records.iter().map(|record| format!("{}:{}", record.offset, record.value)).collect();
    assert_eq!(read.join(" "), "0:v0 1:v1 2:v2 3:v3 4:v4 5:v5");
    assert_eq!([EARLIEST, LATEST_TIERED, EARLIEST_LOCAL, LATEST].map(lookup), [0, 4, 5, 6]);
    assert_eq!([0, 1, 2, 3, 4, 5, 6].map(|number| lookup(time_of(number) - 1)), [0, 1, 2, 3, 4, 5, -1]);
    prints(&proxy, "migrate retire orders", "old still has 3 records");
    prints(&proxy, "migrate back orders", "orders moved from new to old");
    assert_eq!([EARLIEST, LATEST_TIERED, EARLIEST_LOCAL, LATEST].map(lookup), [0, -1, 6, 6]);
}
