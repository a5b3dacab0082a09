//! Connections to a standby that are opened before a switch needs them.

use crate::security::{
    LIMIT,
    support::{
        Listen, Proxy,
        ground::{Ground, PARTITIONS, TOPIC, produce_until},
    },
};
use pointsman_sandbox::{Cluster, ClusterSpec};
use serde_json::Value;
use tokio::{sync::watch, task::block_in_place};

/// Two clusters of one broker that want a login. Only `secondary` has `spare_connections`.
async fn ground(limit: u32) -> Ground {
    let start = async |name| {
        let users = vec![("pointsman".into(), "secret".into())];
        let cluster =
            Cluster::start(ClusterSpec { users, ..ClusterSpec::new(name, 1) }).await.expect("a sandbox");
        cluster.create_topic(TOPIC, PARTITIONS, 1, &[]).expect("a topic");
        cluster
    };
    let (primary, secondary) = (start("primary").await, start("secondary").await);
    let keys = |cluster: &Cluster, more: &str| {
        let sasl = "sasl: { mechanism: PLAIN, username: pointsman, password: secret }";
        format!(
            "{{ bootstrap_servers: [{}], health: {{ timeout: 20s }}, {sasl}{more} }}",
            cluster.bootstrap()
        )
    };
    let clusters = [
        ("primary", keys(&primary, "")),
        ("secondary", keys(&secondary, &format!(", spare_connections: {limit}"))),
    ];
    let proxy = block_in_place(|| Proxy::start(&clusters, &Listen::One, ""));
    block_in_place(|| proxy.wait_active("primary", LIMIT));
    Ground { primary, secondary, proxy }
}

fn spares(status: &Value) -> [u64; 2] {
    [0, 1].map(|cluster| status["clusters"][cluster]["spare_connections"].as_u64().unwrap_or(u64::MAX))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_goes_on_over_a_connection_that_was_opened_before_the_failover() {
    let ground = ground(1).await;
    let idle = ground.until("a standby", |status| status["clusters"][1]["quorum"] == true);
    assert_eq!(spares(&idle), [0, 0], "there is no client");
    let (stop, stopped) = watch::channel(false);
    let producer = produce_until(&ground, stopped);
    ground.until("a spare connection to the standby only", |status| spares(status) == [0, 1]);
    let metrics = block_in_place(|| ground.proxy.get("/metrics")).expect("metrics");
    assert!(metrics.contains("pointsman_spare_connections{cluster=\"secondary\"} 1\n"), "{metrics}");

    ground.primary.kill(0);

    // It would stay for longer than the limit of this wait.
    ground.until("it is taken", |status| {
        status["virtual_clusters"][0]["active"] == "secondary" && spares(status) == [0, 0]
    });
    stop.send_replace(true);
    producer.await.expect("all are acknowledged");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_to_a_standby_that_restarts_are_opened_again() {
    let ground = ground(1).await;
    let (stop, stopped) = watch::channel(false);
    let producer = produce_until(&ground, stopped);
    ground.until("a spare connection", |status| spares(status) == [0, 1]);

    ground.secondary.kill(0);
    ground.until("none", |status| spares(status) == [0, 0]);
    ground.secondary.restart(0).await.expect("its port");

    ground.until("a new one", |status| spares(status) == [0, 1]);
    stop.send_replace(true);
    producer.await.expect("all are acknowledged");
}
