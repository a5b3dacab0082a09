//! The clusters, Pointsman and the clients of the mesh demo.

use super::traffic::{PARTITIONS, Traffic};
use crate::{
    demo::{ground::Ground, say},
    run::Running,
};
use pointsman_core::config::Config;
use pointsman_sandbox::client::{Admin, ClientConfig};
use pointsman_sandbox::local::kafka::free_ports;
use std::{path::Path, sync::Arc};

/// The first three are the preferred clusters of the three chains.
pub(super) const CLUSTERS: [&str; 4] = ["c1", "c2", "c3", "c2-standby"];
/// The chain that can fail over, and its second cluster.
pub(super) const FAILING: usize = 1;
pub(super) const STANDBY: usize = 3;
/// By chain.
pub(super) const ROUTES: [&str; 3] = ["app*", "a*", "b*"];
/// Each topic with its chain.
pub(super) const TOPICS: [(&str, usize); 5] =
    [("apples", 0), ("app-something", 0), ("apricots", 1), ("analogue", 1), ("bananas", 2)];
/// It exists on c3, and has no route.
pub(super) const UNROUTED: &str = "cherries";

pub(super) struct Stage {
    pub(super) ground: Ground,
    pub(super) address: String,
    /// By topic.
    pub(super) traffic: Vec<Traffic>,
    brokers: Vec<usize>,
    running: Running,
}

impl Stage {
    pub(super) async fn start(real: bool) -> Result<Self, String> {
        // Each real broker is a JVM.
        let (kind, size) = if real { ("Apache Kafka", 1_u8) } else { ("sandbox", 3) };
        say(&format!("starting four {kind} clusters: {} ...", CLUSTERS.join(", ")));
        let ground = Ground::start_plain(real, &CLUSTERS, size.into()).await?;
        let on_standby =
            TOPICS.iter().filter(|(_, chain)| *chain == FAILING).map(|(topic, _)| (*topic, STANDBY));
        for (topic, cluster) in TOPICS.into_iter().chain(on_standby).chain([(UNROUTED, 2)]) {
            let admin = Admin::new(ClientConfig::new(ground.bootstrap(cluster)));
            admin
                .create_topic(topic, PARTITIONS.into(), size.into(), &[])
                .await
                .map_err(|e| format!("topic {topic}: {e}"))?;
        }
        let (running, address) = start_proxy(&ground).await?;
        let client = ClientConfig::new([address.clone()]);
        let traffic = TOPICS.iter().map(|(topic, _)| Traffic::start(&client, topic)).collect();
        Ok(Self { ground, address, traffic, brokers: (0..size.into()).collect(), running })
    }

    /// The active cluster of a chain, and the generation in which it became so.
    pub(super) fn active(&self, chain: usize) -> Option<(Arc<str>, u64)> {
        let snapshot = self.running.snapshots().borrow().clone();
        let term = snapshot.virtual_clusters.first()?.chains.get(chain)?.active.as_ref()?;
        Some((term.cluster.name.clone(), term.since))
    }

    pub(super) async fn kill(&self, cluster: usize) -> Result<(), String> {
        self.ground.kill(cluster, self.brokers.clone()).await
    }

    pub(super) async fn restart(&self, cluster: usize) -> Result<(), String> {
        self.ground.restart(cluster, self.brokers.clone()).await
    }

    pub(super) async fn stop(self) {
        drop(self.traffic);
        self.running.stop().await;
    }
}

/// Starts on the first free port from 9092 on.
async fn start_proxy(ground: &Ground) -> Result<(Running, String), String> {
    for port in 9092..10_092 {
        let (address, admin) = (format!("127.0.0.1:{port}"), format!("127.0.0.1:{}", free_ports(1)?[0]));
        let text = config(ground, &address, &admin);
        let config =
            Config::parse(&text, "the demo's configuration", Path::new("")).map_err(|e| e.to_string())?;
        match Running::start(config).await {
            Ok(running) => {
                say(&format!("Pointsman's configuration:\n\n{text}"));
                say(&format!("Any Kafka client can join: kcat -b {address} -L"));
                say(&format!("The routing monitor: pointsman top --admin {admin}"));
                say(&format!("The web console: http://{admin}/console/"));
                running.console.offer_commands();
                return Ok((running, address));
            }
            Err(error) if error.port_is_taken() => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    Err("no port from 9092 to 10091 is free".into())
}

fn config(ground: &Ground, address: &str, admin: &str) -> String {
    let mut text = format!("admin: {{ listen: {admin} }}\nstate: none\nclusters:\n");
    for (cluster, name) in CLUSTERS.iter().enumerate() {
        let servers = ground.bootstrap(cluster).join(", ");
        text += &format!("  {name}: {{ bootstrap_servers: [{servers}], health: {{ timeout: 10s }} }}\n");
    }
    text += &format!("virtual_clusters:\n  main:\n    listen: {address}\n    slots: 1\n");
    text += "    failover: { hold: 3s, consumer_drain: 30s }\n    routes:\n";
    for (chain, topics) in ROUTES.iter().enumerate() {
        let standby = if chain == FAILING { format!(", {}", CLUSTERS[STANDBY]) } else { String::new() };
        text += &format!("      - {{ topics: \"{topics}\", chain: [{}{standby}] }}\n", CLUSTERS[chain]);
    }
    text
}
