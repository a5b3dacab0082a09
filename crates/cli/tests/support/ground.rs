//! Two clusters of the sandbox behind a running Pointsman, with groups that read and a producer.

use super::{Listen, Proxy};
use bytes::Bytes;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{
        Admin, ClientConfig, Consumer, ConsumerConfig, Event, Producer, ProducerConfig, Reset, batch::Record,
    },
};
use pointsman_testkit::process::wait_for;
use serde_json::Value;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio::{
    sync::watch,
    task::{JoinHandle, block_in_place},
    time::{interval, timeout},
};

pub(crate) const LIMIT: Duration = Duration::from_secs(180);
pub(crate) const TOPIC: &str = "orders";
pub(crate) const PARTITIONS: usize = 3;
/// Between two looks at something that is waited for.
const LOOK: Duration = Duration::from_millis(20);

pub(crate) struct Ground {
    pub(crate) primary: Cluster,
    pub(crate) secondary: Cluster,
    pub(crate) proxy: Proxy,
}

impl Ground {
    /// `more`: lines of the virtual cluster. Probes outlast a stall of the sandbox; killed brokers fail them at once.
    pub(crate) async fn new(more: &str) -> Self {
        Self::with_probe_timeout("20s", more).await
    }

    /// For tests in which probes have to time out.
    pub(crate) async fn with_probe_timeout(probe_timeout: &str, more: &str) -> Self {
        Self::on(start("primary").await, start("secondary").await, probe_timeout, more)
    }

    /// For tests that prepare the clusters before Pointsman starts.
    pub(crate) fn on(primary: Cluster, secondary: Cluster, probe_timeout: &str, more: &str) -> Self {
        let servers = |cluster: &Cluster| {
            format!(
                "{{ bootstrap_servers: [{}], health: {{ interval: 100ms, timeout: {probe_timeout} }} }}",
                cluster.bootstrap().replace(',', ", ")
            )
        };
        let clusters = [("primary", servers(&primary)), ("secondary", servers(&secondary))];
        let proxy = Proxy::start(&clusters, &Listen::Range, more);
        proxy.wait_active("primary", LIMIT);
        proxy.until_quorum(1);
        Self { primary, secondary, proxy }
    }

    pub(crate) fn client(&self, id: &str) -> ClientConfig {
        ClientConfig::new([self.proxy.bootstrap()]).client_id(id)
    }

    /// A member that begins at the end where it has no offset, and commits often.
    pub(crate) fn consumer(&self, group: &str) -> Consumer {
        let mut config = ConsumerConfig::new(self.client(group), group, TOPIC);
        config.reset = Reset::Latest;
        config.commit_interval = Duration::from_millis(50);
        config.heartbeat_interval = Duration::from_millis(500);
        Consumer::start(config)
    }

    /// Produces these through Pointsman, and waits until all are acknowledged.
    pub(crate) async fn produce(&self, name: &str, count: usize) -> BTreeSet<String> {
        produce(self.client("producer"), name, count).await
    }

    /// Waits for a status.
    pub(crate) fn until(&self, what: &str, good: impl Fn(&Value) -> bool) -> Value {
        let look = || {
            let status = self.proxy.status();
            if good(&status) { Ok(status) } else { Err(format!("{what}: {status:#}")) }
        };
        // Clients go on meanwhile.
        let found = block_in_place(|| wait_for(LIMIT, look));
        found.unwrap_or_else(|e| panic!("{e}\n{}", self.proxy.log()))
    }

    /// Waits until the ends of these clusters were polled after this call.
    pub(crate) fn until_polled(&self, clusters: &[usize]) {
        self.proxy.until_polled(clusters);
    }

    /// Asking for the next event says that the last one is processed.
    pub(crate) async fn until_committed(&self, group: &str, consumer: &mut Consumer) {
        let admin = Admin::new(self.client("admin"));
        let begun = Instant::now();
        loop {
            let lag = admin.lag(group, TOPIC).await;
            if lag.as_ref().is_ok_and(|lag| lag.values().all(|l| l.records() == 0)) {
                return;
            }
            assert!(begun.elapsed() < LIMIT, "{group} committed nothing more: {lag:?}");
            let _ = timeout(LOOK, consumer.next()).await;
        }
    }
}

pub(crate) async fn start(name: &str) -> Cluster {
    start_with(ClusterSpec::new(name, 3)).await
}

/// Like [`start`], with the rule of Kafka 4.5 for a partition's first batch.
pub(crate) async fn start_strict(name: &str) -> Cluster {
    start_with(ClusterSpec { strict_first_sequence: true, ..ClusterSpec::new(name, 3) }).await
}

async fn start_with(spec: ClusterSpec) -> Cluster {
    let cluster = Cluster::start(spec).await.expect("a sandbox");
    cluster.create_topic(TOPIC, PARTITIONS, 3, &[("min.insync.replicas", "1")]).expect("a topic");
    cluster
}

/// Produces `live-0`, `live-1` and so on until it is stopped, and returns how many. All are acknowledged.
pub(crate) fn produce_until(ground: &Ground, stopped: watch::Receiver<bool>) -> JoinHandle<usize> {
    produce_live(ground.client("live"), stopped)
}

/// Like [`produce_until`], with any client.
pub(crate) fn produce_live(client: ClientConfig, stopped: watch::Receiver<bool>) -> JoinHandle<usize> {
    produce_every(Duration::from_millis(2), client, stopped)
}

/// Like [`produce_live`], with this time between two records.
pub(crate) fn produce_every(
    pace: Duration,
    client: ClientConfig,
    stopped: watch::Receiver<bool>,
) -> JoinHandle<usize> {
    let producer = Producer::start(ProducerConfig::new(client, TOPIC));
    tokio::spawn(async move {
        let (mut tick, mut deliveries) = (interval(pace), Vec::new());
        while !*stopped.borrow() {
            tick.tick().await;
            let number = deliveries.len();
            let value = Some(Bytes::from(format!("live-{number}")));
            let record = Record { key: None, value, headers: Vec::new(), timestamp: 1_700_000_000_000 };
            let partition = i32::try_from(number % PARTITIONS).expect("small");
            deliveries.push(producer.queue(partition, record).await.expect("queued"));
        }
        let count = deliveries.len();
        for delivery in deliveries {
            timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
        }
        count
    })
}

pub(crate) async fn produce(client: ClientConfig, name: &str, count: usize) -> BTreeSet<String> {
    let producer = Producer::start(ProducerConfig::new(client, TOPIC));
    let mut deliveries = Vec::new();
    for number in 0..count {
        let value = format!("{name}-{number}");
        let record = Record {
            key: None,
            value: Some(Bytes::from(value.clone())),
            headers: Vec::new(),
            timestamp: 1_700_000_000_000,
        };
        let partition = i32::try_from(number % PARTITIONS).expect("small");
        deliveries.push((value, producer.queue(partition, record).await.expect("queued")));
    }
    let mut acknowledged = BTreeSet::new();
    for (value, delivery) in deliveries {
        timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
        acknowledged.insert(value);
    }
    producer.close(LIMIT).await.expect("closed");
    acknowledged
}

/// Reads until all of these have come; returns everything that came.
pub(crate) async fn read(consumer: &mut Consumer, wanted: &BTreeSet<String>) -> Vec<String> {
    let mut received: Vec<String> = Vec::new();
    let all = async {
        while !wanted.iter().all(|value| received.contains(value)) {
            if let Event::Records { records, .. } = consumer.next().await {
                let text =
                    |value: Option<Bytes>| String::from_utf8_lossy(&value.unwrap_or_default()).into_owned();
                received.extend(records.into_iter().map(|r| text(r.record.value)));
            }
        }
    };
    if timeout(LIMIT, all).await.is_err() {
        let missing: Vec<_> = wanted.iter().filter(|value| !received.contains(value)).collect();
        panic!("{} records did not come: {missing:?}; came: {received:?}", missing.len());
    }
    received
}

/// Waits until the member has its partitions and knows where to begin: every round of records sent meanwhile is tried again.
pub(crate) async fn settle(ground: &Ground, consumer: &mut Consumer, name: &str) {
    let begun = Instant::now();
    for round in 0.. {
        let sent = ground.produce(&format!("{name}-settle-{round}"), PARTITIONS).await;
        let mut received = BTreeSet::new();
        let _ = timeout(Duration::from_millis(700), async {
            while received.len() < sent.len() {
                if let Event::Records { records, .. } = consumer.next().await {
                    let values = records.into_iter().filter_map(|r| r.record.value);
                    received.extend(
                        values.map(|v| String::from_utf8_lossy(&v).into_owned()).filter(|v| sent.contains(v)),
                    );
                }
            }
        })
        .await;
        if received.len() == sent.len() {
            return;
        }
        assert!(begun.elapsed() < LIMIT, "{name} reads nothing");
    }
}
