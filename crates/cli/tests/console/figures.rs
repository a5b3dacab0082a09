//! The figures of a fleet's console against the counts of its clients. `test/figures.js` plays those clients, and has the checks.

use crate::{
    console::{
        stage::{servers, until, write_admins},
        workbench::Workbench,
    },
    support::{
        Proxy,
        ground::{self, LIMIT, TOPIC, produce, read},
    },
};
use pointsman_sandbox::{
    Cluster,
    client::{
        Admin, ClientConfig, Consumer, ConsumerConfig, Reset,
        batch::{self, Record, Stamp},
    },
};
use pointsman_testkit::{
    browser,
    etcd::{Etcd, etcd_or_skip},
    kafka::free_ports,
    skip::skipped,
};
use pointsman_wire::{Struct, encode_request};
use serde_json::{Value, json};
use std::{fs, path::Path, time::Duration};
use tokio::{task::block_in_place, time::timeout};

const TEST: &str = "the figures of a fleet's console";
/// Records that the group `billing` has not read.
const UNREAD: usize = 9;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs npm, Chromium and etcd"]
async fn the_first_page_of_a_fleet_has_the_counts_of_its_clients() {
    let Some(etcd) = etcd_or_skip(TEST) else { return };
    let (bench, chromium) = match (Workbench::new(), browser::chromium()) {
        (Ok(bench), Ok(chromium)) => (bench, chromium),
        (Err(why), _) | (_, Err(why)) => return skipped(TEST, &why),
    };
    let clusters = [ground::start("primary").await, ground::start("secondary").await];
    let proxies = [(); 3].map(|()| start(&etcd, &clusters));
    let positions = Box::pin(fail_over(&proxies, &clusters[0])).await;

    let instance =
        |proxy: &Proxy| json!({ "admin": proxy.admin, "port": proxy.ports[0], "pid": proxy.process.id() });
    let scene =
        json!({ "instances": proxies.each_ref().map(instance), "positions": positions, "unread": UNREAD });
    let files = &proxies[0].scratch.0;
    write_requests(files);
    let mut node = bench.command("node");
    node.arg("test/figures.js").envs(chromium).env("SCENE", scene.to_string()).env("FILES", files);
    block_in_place(|| bench.run(&mut node));
}

fn start(etcd: &Etcd, clusters: &[Cluster; 2]) -> Proxy {
    let (port, [primary, secondary]) = (free_ports(1).expect("a port")[0], clusters.each_ref().map(servers));
    let proxy = Proxy::start_prepared(vec![port], |admin, directory| {
        write_admins(directory);
        format!(
            "admin: {{ listen: 127.0.0.1:{admin}, users_file: admin.users }}
state: {{ etcd: {{ endpoints: ['http://{}'] }}, fleet: {{ on_state_loss: fence, peer_listen: '127.0.0.1:0' }} }}
clusters: {{ primary: {primary}, secondary: {secondary} }}
virtual_clusters:
  main:
    listen: 127.0.0.1:{port}
    chain: [primary, secondary]
    replication: asynchronous
    failover: {{ failback: manual }}
",
            etcd.address()
        )
    });
    until(&proxy, "/readyz", |answer| answer["ready"] == true);
    proxy
}

/// Loses the primary, lets it catch up as the standby, and loses it again. Returns the group's offset and the end of each partition, as a
/// client sees them.
async fn fail_over(proxies: &[Proxy; 3], primary: &Cluster) -> Vec<[i64; 2]> {
    let client = |number: usize| ClientConfig::new([proxies[number].bootstrap()]);
    let until_all = |good: &dyn Fn(&Value) -> bool| {
        for proxy in proxies {
            until(proxy, "/v1/status", |status| good(&status["virtual_clusters"][0]));
        }
    };
    let until_copied = |records: usize| {
        until_all(&|main| {
            let copy = &main["one_log"]["standbys"][0];
            let topics = copy["topics"].as_array().into_iter().flatten();
            let known: u64 = topics.filter_map(|topic| topic["records"].as_u64()).sum();
            copy["ready"] == true && copy["lag_records"] == 0 && known >= records as u64
        });
    };
    let mut written = produce(client(1), "before", 30).await;
    until_copied(30);
    (0..3).for_each(|broker| primary.kill(broker));
    until_all(&|main| main["active"] == "secondary");
    written.extend(produce(client(1), "after", 30).await);

    let mut config = ConsumerConfig::new(client(2), "billing", TOPIC);
    config.reset = Reset::Earliest;
    let (mut consumer, admin) = (Consumer::start(config), Admin::new(client(2)));
    read(&mut consumer, &written).await;
    let has_committed = async {
        while !admin.lag("billing", TOPIC).await.is_ok_and(|lag| lag.values().all(|of| of.records() == 0)) {
            let _ = timeout(Duration::from_millis(20), consumer.next()).await;
        }
    };
    timeout(LIMIT, Box::pin(has_committed)).await.expect("the group commits");
    consumer.close(LIMIT).await.expect("closed");
    produce(client(1), "unread", UNREAD).await;
    let lags = admin.lag("billing", TOPIC).await.expect("offsets");
    let offsets = usize::try_from(lags.values().map(|lag| lag.end).sum::<i64>()).expect("no negative offset");
    assert!(offsets > written.len() + UNREAD, "the failover has left no gap: {lags:?}");

    for broker in 0..3 {
        primary.restart(broker).await.expect("its port");
    }
    until_copied(written.len() + UNREAD);
    (0..3).for_each(|broker| primary.kill(broker));
    lags.values().map(|lag| [lag.committed.expect("a commit"), lag.end]).collect()
}

fn write_requests(directory: &Path) {
    let records = batch::encode(&[Record::now(None, Some(vec![0; 300].into()))], Stamp::NONE);
    let partition = Struct::new().with("Index", 0).with("Records", records);
    let topic = Struct::new().with("Name", TOPIC).with("PartitionData", vec![partition]);
    let produce = Struct::new().with("Acks", -1).with("TimeoutMs", 60_000).with("TopicData", vec![topic]);
    let partition = Struct::new().with("Partition", 0).with("PartitionMaxBytes", 1_000);
    let topic = Struct::new().with("Topic", TOPIC).with("Partitions", vec![partition]);
    let fetch = Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]);
    for (name, key, version, body) in [("Produce", 0, 3, produce), ("Fetch", 1, 4, fetch)] {
        let frame = encode_request(key, version, 1, Some(name), &body).expect("a request");
        fs::write(directory.join(name), frame).expect("a writable directory");
    }
}
