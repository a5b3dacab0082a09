//! Several clusters behind one port: each topic is where its route says, and one of them fails over without the others.

mod migration;
mod zones;

use crate::support;
use crate::support::{Proxy, ground::LIMIT};
use bytes::Bytes;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{
        Admin, ClientConfig, Consumer, ConsumerConfig, Event, Producer, ProducerConfig, Tls,
        batch::{self, Record, Stamp},
        connection::Connection,
    },
};
use pointsman_testkit::{kafka::free_ports, process::wait_for};
use pointsman_wire::{Struct, Value};
use std::collections::BTreeSet;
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
        format!(
            "  {name}: {{ bootstrap_servers: [{servers}], health: {{ interval: 100ms, timeout: 20s }} }}\n"
        )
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

/// A connection for single requests.
struct Raw(Connection);

impl Raw {
    async fn open(client: &ClientConfig) -> Self {
        Self(Connection::open(&client.bootstrap[0], client).await.expect("a connection"))
    }

    async fn call(&self, key: i16, version: i16, body: Struct) -> Struct {
        self.0.call(key, version, &body).await.unwrap_or_else(|e| panic!("api {key}: {e}"))
    }

    /// Topics, groups and transactional ids.
    async fn lists(&self) -> Vec<String> {
        let mut lists = Vec::new();
        for (key, version, body, array, name) in [
            (3, 12, Struct::new().with("Topics", Value::Null), "Topics", "Name"),
            (16, 4, Struct::new(), "Groups", "GroupId"),
            (66, 0, Struct::new(), "TransactionStates", "TransactionalId"),
        ] {
            let answer = self.call(key, version, body).await;
            let names =
                answer.structs(array).map(|entry| entry.str(name)).filter(|name| !name.starts_with("__"));
            lists.push(Vec::from_iter(names.collect::<BTreeSet<_>>()).join(" "));
        }
        lists
    }

    async fn topic_id(&self, topic: &str) -> [u8; 16] {
        let answer =
            self.call(3, 12, Struct::new().with("Topics", vec![Struct::new().with("Name", topic)])).await;
        first(&answer, "Topics").uuid("TopicId")
    }

    /// Partition 0 from its start.
    async fn fetch(&self, version: i16, topic: Struct) -> Struct {
        let topic = topic.with("Partitions", vec![Struct::new().with("PartitionMaxBytes", 8 << 20)]);
        let answer = self.call(1, version, Struct::new().with("Topics", vec![topic])).await;
        first(first(&answer, "Responses"), "Partitions").clone()
    }
}

fn first<'a>(of: &'a Struct, array: &str) -> &'a Struct {
    of.structs(array).next().unwrap_or_else(|| panic!("no {array} in {of:?}"))
}

/// Repeats a Metadata request for these topics until it shows these numbers of partitions. Null asks for all topics.
async fn until_partitions(raw: &Raw, topics: Value, expected: &[(&str, usize)]) {
    let mut shown = Vec::new();
    let all = async {
        while !shown
            .iter()
            .map(|(name, count): &(String, usize)| (name.as_str(), *count))
            .eq(expected.iter().copied())
        {
            let request = Struct::new().with("Topics", topics.clone()).with("AllowAutoTopicCreation", false);
            let answer = raw.call(3, 12, request).await;
            let public = answer.structs("Topics").filter(|topic| !topic.str("Name").starts_with("__"));
            shown =
                public.map(|topic| (topic.str("Name").to_owned(), topic.array("Partitions").len())).collect();
            shown.sort();
        }
    };
    let in_time = timeout(LIMIT, all).await.is_ok();
    assert!(in_time, "Metadata shows {shown:?}, expected {expected:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_and_partitions_that_are_created_on_a_cluster_appear_without_a_reload() {
    // given
    let clusters = [cluster("c1", &["apples"]).await, cluster("c2", &["bananas"]).await];
    let [c1, c2] = clusters.each_ref().map(|cluster| {
        format!("{{ bootstrap_servers: [{}], health: {{ timeout: 20s }} }}", cluster.bootstrap())
    });
    let listen = free_ports(1).expect("a port")[0];
    let text = |admin| {
        format!(
            "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters: {{ c1: {c1}, c2: {c2} }}\nvirtual_clusters:\n  main:\n    \
             listen: 127.0.0.1:{listen}\n    routes: [{{ topics: 'a*', chain: [c1] }}, {{ topics: 'b*', chain: [c2] }}]\n"
        )
    };
    let proxy = block_in_place(|| Proxy::start_on(vec![listen], text));
    proxy.until(|| {
        let main = &proxy.status()["virtual_clusters"][0];
        let active = main["active"] == "c1" && main["further_chains"][0]["active"] == "c2";
        if active { Ok(()) } else { Err(main.to_string()) }
    });
    let raw = Raw::open(&ClientConfig::new([proxy.bootstrap()])).await;
    until_partitions(&raw, Value::Null, &[("apples", 2), ("bananas", 2)]).await;

    // when
    clusters[0].create_topic("apricots", 1, 3, &[]).expect("a topic");
    let second = Raw::open(&ClientConfig::new([clusters[1].addresses()[0].to_string()])).await;
    let more = Struct::new().with("Name", "bananas").with("Count", 3).with("Assignments", Value::Null);
    let grown = second.call(37, 1, Struct::new().with("Topics", vec![more]).with("TimeoutMs", 30_000)).await;
    assert_eq!(first(&grown, "Results").i16("ErrorCode"), 0, "{grown:?}");

    // then
    let named = ["apricots", "bananas"].map(|name| Value::from(Struct::new().with("Name", name)));
    until_partitions(&raw, Value::Array(named.to_vec()), &[("apricots", 1), ("bananas", 3)]).await;
    // Those answers have updated the topology. Without them the list would wait for `limits::ALL_TOPICS_INTERVAL`.
    until_partitions(&raw, Value::Null, &[("apples", 2), ("apricots", 1), ("bananas", 3)]).await;
}

/// Two tenants with one port each. The second has TLS, a standby, and the topics of another cluster under `eu.`.
fn tenants(clusters: &[Cluster; 3]) -> (Proxy, [ClientConfig; 2]) {
    let made = rcgen::generate_simple_self_signed(vec!["127.0.0.1".into()]).expect("a certificate");
    let ports = free_ports(2).expect("ports");
    let [a, b] = [0, 1].map(|tenant| format!("127.0.0.1:{}", ports[tenant]));
    let [shared, standby, eu] = clusters.each_ref().map(|cluster| {
        format!(
            "{{ bootstrap_servers: [{}], health: {{ interval: 100ms, timeout: 20s }} }}",
            cluster.bootstrap()
        )
    });
    let proxy = Proxy::start_prepared(ports, |admin, directory| {
        std::fs::write(directory.join("cert.pem"), made.cert.pem()).expect("written");
        std::fs::write(directory.join("key.pem"), made.signing_key.serialize_pem()).expect("written");
        format!(
            "admin: {{ listen: 127.0.0.1:{admin} }}
clusters: {{ shared: {shared}, standby: {standby}, eu: {eu} }}
virtual_clusters:
  b:
    listen: {b}
    tls: {{ cert_file: cert.pem, key_file: key.pem }}
    routes:
      - {{ topics: 'o*', as: 'b.o*', chain: [shared, standby] }}
      - {{ topics: 'eu.*', as: '*', chain: [eu] }}
  a:
    listen: {a}
    routes: [{{ topics: '*', as: 'a.*', chain: [shared] }}]
"
        )
    });
    wait_for(LIMIT, || {
        let all = &proxy.status()["virtual_clusters"];
        let active = [&all[0], &all[0]["further_chains"][0], &all[1]].map(|chain| chain["active"].as_str());
        (active == ["shared@b.", "eu~eu.", "shared@a."].map(Some)).then_some(()).ok_or(format!("{active:?}"))
    })
    .unwrap_or_else(|e| panic!("{e}\n{}", proxy.log()));
    let tls = Some(Tls::trusting(&made.cert.pem()).expect("a root"));
    (proxy, [ClientConfig::new([a]), ClientConfig { tls, ..ClientConfig::new([b]) }])
}

/// A batch that is too large to be collected comes back byte for byte, by name and by id.
async fn assert_large_batch_passes(raw: &Raw, topic: &str) {
    let batch = batch::encode(&[Record::now(None, Some(vec![7; 3 << 20].into()))], Stamp::NONE);
    let data = Struct::new()
        .with("Name", topic)
        .with("PartitionData", vec![Struct::new().with("Records", batch.clone())]);
    let request = Struct::new().with("Acks", -1).with("TimeoutMs", 30_000).with("TopicData", vec![data]);
    assert_eq!(first(&raw.call(0, 9, request).await, "Responses").str("Name"), topic);
    let topic = Struct::new().with("Topic", topic).with("TopicId", raw.topic_id(topic).await);
    for version in [13, 12] {
        let fetched = raw.fetch(version, topic.clone()).await;
        // Base offset, length and leader epoch come first.
        assert!(fetched.bytes("Records").is_some_and(|all| all.ends_with(&batch[16..])), "version {version}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenants_share_a_cluster_without_seeing_each_other() {
    // given
    let start = async |name, topic| {
        let cluster = Cluster::start(ClusterSpec::new(name, 1)).await.expect("a sandbox");
        cluster.create_topic(topic, 2, 1, &[]).expect("a topic");
        cluster
    };
    let clusters =
        [start("shared", "orders").await, start("standby", "b.orders").await, start("eu", "bills").await];
    let (proxy, [a, b]) = block_in_place(|| tenants(&clusters));
    let [shared, standby, eu] = &clusters;

    // when both use the same names
    let mut consumers = Vec::new();
    for client in [&a, &b] {
        let admin = Admin::new(client.clone());
        admin.create_topic("orders", 2, 1, &[("max.message.bytes", "8000000")]).await.expect("created");
        let again = admin.create_topic("orders", 2, 1, &[]).await.expect_err("it exists").to_string();
        assert!(again.contains("'orders'"), "{again}");
        let mut consumer = Consumer::start(ConsumerConfig::new(client.clone(), "billing", "orders"));
        read(&mut consumer, produce(client.clone(), "orders", &client.bootstrap[0]).await).await;
        consumers.push(consumer);
        let (raw, init) = (
            Raw::open(client).await,
            Struct::new().with("TransactionalId", "tx").with("TransactionTimeoutMs", 60_000),
        );
        let loaded = async { while raw.call(22, 4, init.clone()).await.int("ErrorCode") != 0 {} };
        timeout(LIMIT, loaded).await.expect("a producer id");
    }
    let mut of_bills = Consumer::start(ConsumerConfig::new(b.clone(), "audit", "eu.bills"));
    read(&mut of_bills, produce(b.clone(), "eu.bills", "eu").await).await;

    // then
    let (of_a, of_cluster) = (Raw::open(&a).await, Raw::open(&ClientConfig::new([shared.bootstrap()])).await);
    assert_eq!(
        of_cluster.lists().await,
        ["a.orders b.orders orders", "a.billing b.audit b.billing", "a.tx b.tx"]
    );
    assert_eq!(of_a.lists().await, ["orders", "billing", "tx"]);
    assert_eq!(Raw::open(&b).await.lists().await, ["eu.bills orders", "audit billing", "tx"]);
    for (cluster, topic, records) in
        [(shared, "a.orders", 10), (shared, "b.orders", 10), (shared, "orders", 0), (eu, "bills", 10)]
    {
        assert_eq!(written(cluster, topic).await, records, "{topic}");
    }
    let of_other = Struct::new().with("TopicId", of_cluster.topic_id("b.orders").await);
    assert_eq!(of_a.fetch(13, of_other.clone()).await.int("ErrorCode"), 100, "UNKNOWN_TOPIC_ID");
    let deleted = of_a.call(20, 6, Struct::new().with("Topics", vec![of_other])).await;
    assert_eq!(first(&deleted, "Responses").int("ErrorCode"), 100);
    assert_large_batch_passes(&of_a, "orders").await;

    // when
    shared.kill(0);
    block_in_place(|| proxy.wait_active("standby@b.", LIMIT));

    // then
    read(&mut consumers[1], produce(b, "orders", "after").await).await;
    assert_eq!(written(standby, "b.orders").await, 10);
}
