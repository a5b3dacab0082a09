//! The chains `[old, old-standby]` and `[new, new-standby]` with one log, and the producer of `orders`.

use super::readers::{Entry, Reader, ask, each_partition};
use crate::mesh::{
    migration::run,
    support::{
        Proxy,
        ground::{Ground, LIMIT, PARTITIONS, TOPIC},
        spawn,
    },
};
use bytes::Bytes;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{ClientConfig, Producer, ProducerConfig, batch::Record},
};
use pointsman_testkit::kafka::free_ports;
use pointsman_wire::{Struct, Value};
use serde_json::Value as Json;
use std::{collections::BTreeSet, fs, path::PathBuf, time::Duration};
use tokio::{task::block_in_place, time::timeout};

pub(super) const CHAINS: [[&str; 2]; 2] = [["old", "old-standby"], ["new", "new-standby"]];
pub(super) const ONE_LOG: &str = "chain: [old, old-standby]\n    routes: [{ topics: 'new-*', chain: [new, new-standby] }]\n    \
                       positions: one_log\n    failover: { failback: manual, hold: 200ms }";
const PLAIN: &str = "chain: [old]\n    routes: [{ topics: 'new-*', chain: [new] }]";

pub(super) struct Chains {
    pub(super) ground: Ground,
    standbys: [Cluster; 2],
    producer: Producer,
    /// Everything that was acknowledged, in order.
    pub(super) acked: Vec<Entry>,
    /// The clusters that are killed.
    pub(super) down: BTreeSet<&'static str>,
}

impl Chains {
    /// Only the old chain has `orders`.
    pub(super) async fn start() -> Self {
        Self::start_with(ONE_LOG).await
    }

    /// Without one log, and without the standbys in the configuration.
    pub(super) async fn start_plain() -> Self {
        Self::start_with(PLAIN).await
    }

    /// `keys`: see [`config`].
    pub(super) async fn start_with(keys: &str) -> Self {
        let start = async |name| Cluster::start(ClusterSpec::new(name, 1)).await.expect("a sandbox");
        let (primary, secondary) = (start("old").await, start("new").await);
        let standbys = [start("old-standby").await, start("new-standby").await];
        for cluster in [&primary, &standbys[0]] {
            cluster.create_topic(TOPIC, PARTITIONS, 1, &[]).expect("a topic");
        }
        let port = free_ports(1).expect("a port")[0];
        let text = |admin| config([&primary, &standbys[0], &secondary, &standbys[1]], [admin, port], keys);
        let proxy = block_in_place(|| Proxy::start_on(vec![port], text));
        let ground = Ground { primary, secondary, proxy };
        let producer = Producer::start(ProducerConfig::new(eager(&ground, "producer"), TOPIC));
        let chains = Self { ground, standbys, producer, acked: Vec::new(), down: BTreeSet::new() };
        chains.until_settled();
        chains.until_polled();
        chains
    }

    /// Writes the file for the next reload or start.
    pub(super) fn configure(&self, keys: &str) {
        let proxy = &self.ground.proxy;
        let text = config(self.clusters(), [proxy.admin, proxy.ports[0]], keys);
        fs::write(self.file("pointsman.yaml"), text).expect("a file");
    }

    /// Reloads with one log and the standbys.
    pub(super) fn turn_on_one_log(&self) {
        self.configure(ONE_LOG);
        self.run("reload");
        self.ground
            .until("one log", |status| of_chains(status).iter().all(|chain| chain["one_log"].is_object()));
        self.until_settled();
        self.until_polled();
    }

    /// In the order of [`CHAINS`].
    pub(super) fn clusters(&self) -> [&Cluster; 4] {
        [&self.ground.primary, &self.standbys[0], &self.ground.secondary, &self.standbys[1]]
    }

    pub(super) fn cluster(&self, name: &str) -> &Cluster {
        let at = CHAINS.as_flattened().iter().position(|other| *other == name);
        self.clusters()[at.expect("a cluster of the chains")]
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.ground.proxy.scratch.0.join(name)
    }

    pub(super) fn client(&self, id: &str) -> ClientConfig {
        eager(&self.ground, id)
    }

    /// Writes two records to each partition.
    pub(super) async fn write(&mut self, name: &str) -> Vec<Entry> {
        [self.write_round(name).await, self.write_round(name).await].concat()
    }

    /// Each record is a batch of its own, and is 10 ms younger than the one before it.
    async fn write_round(&mut self, name: &str) -> Vec<Entry> {
        let (before, mut deliveries) = (self.acked.len(), Vec::new());
        for (partition, number) in (0_i32..).zip(before..before + PARTITIONS) {
            let (value, time) = (format!("{name}-{number}"), 10 * i64::try_from(number + 1).expect("small"));
            let record = Record { timestamp: time, ..Record::now(None, Some(Bytes::from(value.clone()))) };
            deliveries.push((value, time, self.producer.queue(partition, record).await.expect("queued")));
        }
        for (value, time, delivery) in deliveries {
            let outcome = timeout(LIMIT, delivery).await;
            let Ok(Ok(ack)) = outcome else { panic!("{value}: {outcome:?}\n{}", self.ground.proxy.log()) };
            self.acked.push(Entry { partition: ack.partition, offset: ack.offset, time, value });
        }
        self.acked[before..].to_vec()
    }

    /// Runs a command that must succeed.
    #[track_caller]
    pub(super) fn run(&self, words: &str) {
        self.exits(words, 0);
    }

    /// Runs a command that must exit with this code, and returns what it has printed.
    #[track_caller]
    pub(super) fn exits(&self, words: &str, code: i32) -> String {
        let (found, text) = run(self.ground.proxy.admin, words);
        assert_eq!(found, code, "{words}: {text}\n{}", self.ground.proxy.log());
        text
    }

    #[track_caller]
    pub(super) fn migrate(&self, to: &str) {
        self.run(&format!("migrate orders --to {to} --create"));
    }

    #[track_caller]
    pub(super) fn switch(&self, to: &str) {
        self.run(&format!("switch --to {to}"));
        self.until_settled();
    }

    /// Kills a cluster. If it is active, its chain has failed over when this returns.
    pub(super) fn kill(&mut self, name: &'static str) {
        self.cluster(name).kill(0);
        self.down.insert(name);
        self.until_settled();
    }

    pub(super) async fn bring_back(&mut self, name: &str) {
        self.cluster(name).restart(0).await.expect("its port");
        self.down.remove(name);
        self.until_settled();
    }

    /// `kill -9` of Pointsman, and a new start.
    pub(super) fn crash(&mut self) {
        self.ground.proxy.process.kill();
        self.spawn();
        self.until_settled();
    }

    /// Starts Pointsman after a kill, and does not wait for it.
    pub(super) fn spawn(&mut self) {
        self.ground.proxy.process = spawn(&self.file("pointsman.yaml"), &self.ground.proxy.scratch.0);
    }

    /// The active cluster of each chain, once Pointsman knows which clusters are down and has taken all others in.
    pub(super) fn until_settled(&self) -> [String; 2] {
        let is_down = |name: &Json| name.as_str().is_some_and(|name| self.down.contains(name));
        let is_known = |cluster: &Json| (cluster["quorum"] == true) != is_down(&cluster["name"]);
        let serves = |chain: &Json| {
            chain["active"].is_string()
                && !is_down(&chain["active"])
                && chain["switching_to"].is_null()
                && chain["one_log"]["left_out"].as_array().is_none_or(|all| all.iter().all(is_down))
        };
        let status = self.ground.until("both chains are settled", |status| {
            status["clusters"].as_array().is_some_and(|all| all.iter().all(is_known))
                && of_chains(status).into_iter().all(serves)
        });
        of_chains(&status).map(|chain| chain["active"].as_str().expect("a name").to_owned())
    }

    /// Waits until Pointsman knows the present ends on all clusters that have the topic. None may be down.
    pub(super) fn until_polled(&self) {
        let status = self.ground.proxy.status();
        let clusters = status["clusters"].as_array().expect("clusters");
        let has_topic = |at: &usize| {
            self.cluster(clusters[*at]["name"].as_str().expect("a name")).leader(TOPIC, 0).is_some()
        };
        self.ground.until_polled(&Vec::from_iter((0..clusters.len()).filter(has_topic)));
    }

    /// Commits an offset of each partition without joining the group.
    pub(super) fn commit(&self, group: &str, offsets: &[i64]) {
        let request = each_partition(offsets, "CommittedOffset").with("GroupId", group);
        ask(&self.ground, 8, 7, &request);
    }

    /// The committed offset of each partition.
    pub(super) fn positions(&self, group: &str) -> Vec<i64> {
        let indexes: Vec<Value> = (0_i32..).take(PARTITIONS).map(Value::from).collect();
        let topic = Struct::new().with("Name", TOPIC).with("PartitionIndexes", indexes);
        let request = Struct::new().with("GroupId", group).with("Topics", vec![topic]);
        ask(&self.ground, 9, 7, &request).iter().map(|partition| partition.int("CommittedOffset")).collect()
    }

    /// The answer of ListOffsets for each partition.
    pub(super) fn offsets_at(&self, time: i64) -> Vec<i64> {
        let request = each_partition(&[time; PARTITIONS], "Timestamp").with("ReplicaId", -1);
        ask(&self.ground, 2, 5, &request).iter().map(|partition| partition.int("Offset")).collect()
    }

    pub(super) fn delete_before(&self, offsets: &[i64]) {
        ask(&self.ground, 21, 1, &each_partition(offsets, "Offset").with("TimeoutMs", 60_000));
    }

    /// A new reader gets every record once, in order, and at the offset that the producer was told.
    #[track_caller]
    pub(super) fn assert_exact(&self) {
        let mut reader = Reader::new(&self.ground);
        reader.read(&self.ground, &self.acked);
        reader.got.assert_entries(&self.acked);
    }

    /// A new reader gets every record, and no offset stands for two.
    #[track_caller]
    pub(super) fn assert_complete(&self) {
        let mut reader = Reader::new(&self.ground);
        reader.read(&self.ground, &self.acked);
        reader.got.assert_agrees_with(&self.acked);
    }
}

/// A client that retries soon.
fn eager(ground: &Ground, id: &str) -> ClientConfig {
    let mut client = ground.client(id);
    (client.backoff, client.backoff_max) = (Duration::from_millis(20), Duration::from_millis(100));
    client
}

fn of_chains(status: &Json) -> [&Json; 2] {
    let main = &status["virtual_clusters"][0];
    [main, &main["further_chains"][0]]
}

/// `keys`: those of the virtual cluster besides its address. Only the clusters that they name are listed.
fn config(clusters: [&Cluster; 4], [admin, port]: [u16; 2], keys: &str) -> String {
    let line = |(name, cluster): (&&str, &Cluster)| {
        let servers = cluster.bootstrap();
        format!(
            "  {name}: {{ bootstrap_servers: [{servers}], health: {{ interval: 100ms, timeout: 20s }} }}\n"
        )
    };
    let named = CHAINS.as_flattened().iter().zip(clusters).filter(|(name, _)| keys.contains(**name));
    let listed: String = named.map(line).collect();
    format!(
        "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: {{ file: state.json }}\nclusters:\n{listed}\
         virtual_clusters:\n  main:\n    listen: 127.0.0.1:{port}\n    {keys}\n"
    )
}
