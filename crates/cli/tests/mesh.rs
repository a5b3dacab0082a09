//! Several clusters behind one port: each topic is where its route says, and one of them fails over without the others.

#[path = "mesh/migration.rs"]
mod migration;
mod support;

use bytes::Bytes;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{Admin, ClientConfig, Consumer, ConsumerConfig, Event, Producer, ProducerConfig, batch::Record},
};
use pointsman_testkit::{kafka::free_ports, process::wait_for};
use std::collections::BTreeSet;
use support::{Proxy, ground::LIMIT};
use tokio::{task::block_in_place, time::timeout};

const BROKERS: usize = 3;

async fn cluster(name: &str, topics: &[&str]) -> Cluster {
    let cluster = Cluster::start(ClusterSpec::new(name, BROKERS)).await.expect("a sandbox");
    for topic in topics {
        cluster.create_topic(topic, 2, 3, &[]).expect("a topic");
    }
    cluster
}

fn direct(cluster: &Cluster) -> Admin {
    Admin::new(ClientConfig::new(cluster.bootstrap().split(',').map(str::to_owned)))
}

/// Produces ten records, and waits until all are acknowledged.
async fn produce(client: ClientConfig, topic: &str, name: &str) -> BTreeSet<String> {
    let producer = Producer::start(ProducerConfig::new(client, topic));
    let (mut deliveries, mut values) = (Vec::new(), BTreeSet::new());
    for number in 0..10 {
        let value = format!("{name}-{number}");
        let record = Record::now(None, Some(Bytes::from(value.clone())));
        deliveries.push(producer.queue(number % 2, record).await.expect("queued"));
        values.insert(value);
    }
    for delivery in deliveries {
        timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
    }
    producer.close(LIMIT).await.expect("closed");
    values
}

/// Reads until all of these have come.
async fn read(consumer: &mut Consumer, mut wanted: BTreeSet<String>) {
    let all = async {
        while !wanted.is_empty() {
            if let Event::Records { records, .. } = consumer.next().await {
                for value in records.into_iter().filter_map(|r| r.record.value) {
                    wanted.remove(&*String::from_utf8_lossy(&value));
                }
            }
        }
    };
    let in_time = timeout(LIMIT, all).await.is_ok();
    assert!(in_time, "these did not come: {wanted:?}");
}

async fn written(cluster: &Cluster, topic: &str) -> i64 {
    direct(cluster).end_offsets(topic).await.expect("a topic").values().sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_of_two_chains_are_behind_one_port_and_one_fails_over_alone() {
    // given
    let (first, standby) = (cluster("c1", &["apples"]).await, cluster("c1s", &["apples"]).await);
    let second = cluster("c2", &["apples", "bananas", "cherries"]).await;
    let ports = free_ports(1).expect("a port");
    let listen = ports[0];
    let servers = |name: &str, cluster: &Cluster| {
        let servers = cluster.bootstrap().replace(',', ", ");
        format!("  {name}: {{ bootstrap_servers: [{servers}], health: {{ interval: 100ms }} }}\n")
    };
    let clusters = [servers("c1", &first), servers("c1s", &standby), servers("c2", &second)].concat();
    let proxy = block_in_place(|| {
        Proxy::start_on(ports, |admin| {
            format!(
                "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters:\n{clusters}virtual_clusters:\n  main:\n    \
                 listen: 127.0.0.1:{listen}\n    routes:\n      - {{ topics: 'a*', chain: [c1, c1s] }}\n      \
                 - {{ topics: 'b*', chain: [c2] }}\n"
            )
        })
    });
    let until_active = |home: &str| {
        block_in_place(|| {
            wait_for(LIMIT, || {
                let status = proxy.status();
                let main = &status["virtual_clusters"][0];
                let good = main["active"] == home && main["further_chains"][0]["active"] == "c2";
                if good { Ok(()) } else { Err(format!("{status:#}")) }
            })
        })
        .unwrap_or_else(|e| panic!("{e}\n{}", proxy.log()));
    };
    until_active("c1");
    let client = || ClientConfig::new([proxy.bootstrap()]);

    // when
    let apples = produce(client(), "apples", "before").await;
    let bananas = produce(client(), "bananas", "before").await;

    // then
    let consumer =
        |topic: &str| Consumer::start(ConsumerConfig::new(client(), &format!("group-{topic}"), topic));
    let (mut of_apples, mut of_bananas) = (consumer("apples"), consumer("bananas"));
    read(&mut of_apples, apples).await;
    read(&mut of_bananas, bananas).await;
    assert_eq!((written(&first, "apples").await, written(&second, "bananas").await), (10, 10));
    let hidden = Admin::new(client()).describe("cherries").await;
    assert!(hidden.is_err(), "no route leads to it: {hidden:?}");
    block_in_place(|| {
        let expected = serde_json::json!([{ "topic": "apples", "cluster": "c2", "served_by": "c1" }]);
        wait_for(LIMIT, || match &proxy.status()["virtual_clusters"][0]["shadowed_topics"]["topics"] {
            shadowed if *shadowed == expected => Ok(()),
            other => Err(other.to_string()),
        })
        .expect("the status names the hidden topic");
        let metrics = proxy.get("/metrics").expect("metrics");
        for chain in ["c1", "c2"] {
            let sample = format!(
                "pointsman_chain_requests_total{{virtual_cluster=\"main\",chain=\"{chain}\",api=\"Produce\"}}"
            );
            assert!(metrics.contains(&sample), "{metrics}");
        }
    });

    // when
    (0..BROKERS).for_each(|broker| first.kill(broker));
    until_active("c1s");

    // then
    let apples = produce(client(), "apples", "after").await;
    let bananas = produce(client(), "bananas", "after").await;
    read(&mut of_apples, apples).await;
    read(&mut of_bananas, bananas).await;
    assert_eq!((written(&standby, "apples").await, written(&second, "bananas").await), (10, 20));
}
