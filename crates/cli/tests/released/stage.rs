//! A case of `stored/` brought back to life: its files, and sandboxes with the ids, offsets, commits and copies that Kafka had.

use super::{json, read};
use crate::support::{
    BINARY, Proxy, Scratch,
    raw::Raw,
    transactions::{Version, Writer, call},
};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use bytes::Bytes;
use pointsman_core::config::{Bootstrap, Config, Replication};
use pointsman_sandbox::{
    BrokerState, Cluster, ClusterSpec,
    client::{
        Admin, ClientConfig,
        batch::{self, Record, Stamp},
    },
};
use pointsman_testkit::{etcd::Etcd, kafka::free_ports, process::wait_for};
use pointsman_wire::Struct;
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tokio::{runtime::Handle, task::block_in_place};

/// The group and the partition of `commit_of_billing`.
pub(super) const GROUP: &str = "billing";
pub(super) const ORDERS: (&str, i32) = ("orders", 0);

pub(super) const JOURNAL: &str = "__pointsman-main-journal";

/// Its first cluster is down. A transaction was open there, whose time-out has passed.
const REPLAYED: &str = "synchronous-transaction-replayed";

/// Whether the clusters have the copies of the state.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Copies {
    Kept,
    Deleted,
}

pub(super) struct Stage {
    pub(super) case: PathBuf,
    /// `clusters.json`.
    pub(super) kafka: Value,
    config: Config,
    /// By the address that each had.
    clusters: Vec<(String, Cluster)>,
}

impl Stage {
    pub(super) async fn new(case: &Path) -> Self {
        let kafka = fs::read_to_string(case.join("clusters.json")).map_or(Value::Null, |text| json(&text));
        Self::with(case, kafka, Copies::Kept).await
    }

    /// In a case whose name ends with `cluster-lost`, the first cluster is down.
    pub(super) async fn with(case: &Path, kafka: Value, copies: Copies) -> Self {
        let config = Config::parse(&read(&case.join("pointsman.yaml")), "pointsman.yaml", case)
            .expect("a configuration");
        let mut clusters = Vec::new();
        for cluster in &config.clusters {
            let held = &kafka.get("clusters").unwrap_or(&kafka)[&*cluster.name];
            let cluster_id = held["cluster_id"].as_str().map(Into::into);
            let spec = ClusterSpec { cluster_id, min_isr: 1, ..ClusterSpec::new(&cluster.name, 1) };
            let sandbox = Cluster::start(spec).await.expect("a sandbox");
            block_in_place(|| fill(&sandbox, &cluster.name, held, copies));
            if clusters.is_empty() && case.ends_with(REPLAYED) {
                let admin = Admin::new(ClientConfig::new([sandbox.bootstrap()]));
                admin.abort_transactions("ledger").await.expect("a marker");
                sandbox.kill(0);
            } else if clusters.is_empty() && case.to_string_lossy().ends_with("cluster-lost") {
                sandbox.kill(0);
            }
            let Bootstrap::Static(servers) = &cluster.bootstrap else { panic!("expected a list of servers") };
            clusters.push((servers[0].to_string(), sandbox));
        }
        Self { case: case.to_owned(), kafka, config, clusters }
    }

    pub(super) fn cluster(&self, name: &str) -> &Cluster {
        &self.clusters[self.config.clusters.iter().position(|cluster| *cluster.name == *name).expect(name)].1
    }

    /// The id that a topic had on a cluster.
    pub(super) fn topic_id(&self, cluster: &str, topic: &str) -> [u8; 16] {
        id(&self.kafka[cluster]["topics"][topic])
    }

    pub(super) fn is_replicated(&self) -> bool {
        self.config.virtual_clusters[0].replication == Replication::Asynchronous
    }

    /// Starts the clusters that are down.
    pub(super) fn revive(&self) {
        for (_, cluster) in
            self.clusters.iter().filter(|(_, cluster)| cluster.states() == [BrokerState::Down])
        {
            Handle::current().block_on(cluster.restart(0)).expect("its port");
            let is_led =
                || cluster.states() == [BrokerState::Up] && cluster.leader(ORDERS.0, ORDERS.1).is_some();
            wait_for(super::LIMIT, || is_led().then_some(()).ok_or_else(|| "no leader".to_owned()))
                .expect("a start");
        }
    }

    fn addresses(&self) -> Vec<(String, String)> {
        self.clusters.iter().map(|(was, cluster)| (was.clone(), cluster.bootstrap())).collect()
    }

    /// Starts Pointsman in a copy of the case, with these changes to its configuration.
    pub(super) fn start(&self, changes: &[(&str, &str)]) -> Proxy {
        let ports = free_ports(1).expect("a port");
        let mut all: Vec<_> = changes.iter().map(|&(from, to)| (from.to_owned(), to.to_owned())).collect();
        all.extend(self.addresses());
        all.push((self.config.virtual_clusters[0].listen(), format!("127.0.0.1:{}", ports[0])));
        let config = read(&self.case.join("pointsman.yaml"));
        // A busy machine must cause neither a failover nor a failback. Files are in flow style or in block style.
        if !config.contains("health:") {
            all.push(("{ bootstrap_servers".into(), "{ health: { timeout: 20s }, bootstrap_servers".into()));
            all.push((
                "    bootstrap_servers".into(),
                "    health: { timeout: 20s }\n    bootstrap_servers".into(),
            ));
            all.push(("    chain:\n".into(), "    failover: { failback: manual }\n    chain:\n".into()));
        }
        block_in_place(|| {
            Proxy::start_prepared(ports, |admin, directory| {
                copy(&self.case, directory);
                all.push((self.config.admin.listen.to_string(), format!("127.0.0.1:{admin}")));
                replaced(&config, &all)
            })
        })
    }

    /// Stores the keys that had no lease, and starts one instance on them.
    pub(super) fn start_fleet(&self, etcd: &Etcd) -> Proxy {
        for entry in
            list(&json(&read(&self.case.join("etcd.json")))).iter().filter(|entry| entry["leased"] == false)
        {
            let (key, value) = (text(&entry["key"]), text(&entry["value"]));
            // This key names the fleet's brokers, outside the checksum.
            let value =
                if key.ends_with("/state") { replaced(value, &self.addresses()) } else { value.to_owned() };
            etcd.call("/v3/kv/put", &json!({ "key": STANDARD.encode(key), "value": STANDARD.encode(value) }))
                .expect("a key");
        }
        let config = read(&self.case.join("pointsman.yaml"));
        let addresses = |key: &str| {
            let rest = config.split_once(key)?.1.trim_start_matches(|c: char| !c.is_ascii_digit());
            rest.split(['"', ']', '}', '\n']).next().map(str::trim)
        };
        let (endpoint, peer) = (etcd.address(), format!("127.0.0.1:{}", free_ports(1).expect("a port")[0]));
        let mut changes = vec![(addresses("endpoints:").expect("endpoints"), &*endpoint)];
        changes.extend(addresses("peer_listen:").map(|was| (was, &*peer)));
        self.start(&changes)
    }
}

/// The text of a case's state: its file, its export, or its chunks in etcd.
pub(super) fn stored_state(case: &Path) -> String {
    if let Some(file) = ["state.json", "exported-state.json"].iter().find(|name| case.join(name).exists()) {
        return read(&case.join(file));
    }
    let keys = json(&read(&case.join("etcd.json")));
    let value = |end: &str| {
        text(&list(&keys).iter().find(|entry| text(&entry["key"]).ends_with(end)).expect(end)["value"])
    };
    list(&json(value("/state"))["chunks"]).iter().map(|chunk| value(text(chunk))).collect()
}

/// Gives the topics of `clusters.json` the ids that the state has for them.
pub(super) fn use_stored_topic_ids(kafka: &mut Value, case: &Path) {
    let state = json(&stored_state(case));
    for (cluster, ids) in state["state"]["virtual_clusters"]["main"]["topic_ids"].as_object().expect("ids") {
        for (name, topic) in kafka[cluster]["topics"].as_object_mut().expect("topics") {
            let id = u128::from_str_radix(text(&ids[name]), 16).expect("an id");
            topic["id"] = STANDARD.encode(id.to_be_bytes()).into();
        }
    }
}

/// Replaces in one pass, because a new port may be another's old one.
fn replaced(text: &str, changes: &[(String, String)]) -> String {
    let Some(((from, to), others)) = changes.split_first() else { return text.to_owned() };
    text.split(from.as_str()).map(|part| replaced(part, others)).collect::<Vec<_>>().join(to)
}

pub(super) fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("a case").flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::write(target, read(&entry.path())).expect("a file");
        }
    }
}

/// What a command prints, on both outputs.
pub(super) fn printed(directory: &Scratch, words: &str, variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(BINARY);
    command.args(words.split(' ')).current_dir(&directory.0).envs(variables.iter().copied());
    let output = command.output().expect("the binary");
    let exit = output.status.code().filter(|code| *code != 0).map(|code| format!("[exit {code}]"));
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned() + &exit.unwrap_or_default()
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn fill(sandbox: &Cluster, name: &str, held: &Value, copies: Copies) {
    let mut raw = Raw::new(sandbox.addresses()[0], None);
    for (topic, content) in held["topics"].as_object().into_iter().flatten() {
        if content["batches"].is_array() {
            restore(sandbox, topic, content);
            continue;
        }
        // Where only offsets are known, the value of each record is `CLUSTER OFFSET`.
        let partitions = list(&content["start_and_end"]);
        sandbox.create_topic_with_id(topic, id(content), partitions.len(), 1, &[]).expect("a topic");
        for (partition, range) in (0..).zip(partitions) {
            for offset in 0..range[1].as_i64().expect("an end") {
                append(&mut raw, topic, partition, format!("{name} {offset}"));
            }
        }
    }
    for (topic, partitions) in held["own_topics"].as_object().into_iter().flatten() {
        if copies == Copies::Kept || topic == JOURNAL {
            sandbox.create_topic(topic, list(partitions).len(), 1, &[]).expect("a topic");
            for (index, stored) in (0..).zip(list(partitions)) {
                let mut log = batches(stored);
                if log.is_empty() && topic == JOURNAL {
                    log = trimmed_data(&partitions[0]);
                }
                sandbox.restore(topic, index, &log).expect("a log");
            }
        }
    }
    for record in list(&held["last_records"]) {
        let (topic, value) = (text(&record["topic"]), text(&record["value"]));
        if copies == Copies::Kept || !value.contains("\"checksum\"") {
            if sandbox.leader(topic, 0).is_none() {
                sandbox.create_topic(topic, 1, 1, &[]).expect("a topic");
            }
            append(&mut raw, topic, 0, value.to_owned());
        }
    }
    list(&held["commits"]).iter().for_each(|held| commit(&mut raw, held));
    if let Some(held) = held["commit_of_billing"].as_object() {
        let (offset, metadata) = (&held["offset"], &held["metadata"]);
        commit(
            &mut raw,
            &json!({ "group": GROUP, "topic": ORDERS.0, "partition": ORDERS.1, "offset": offset, "metadata": metadata }),
        );
    }
    reopen(sandbox, list(&held["transactions"]));
}

/// Where the files have no settings, the topic `config` was compacted.
fn restore(sandbox: &Cluster, topic: &str, content: &Value) {
    let settings = match content["settings"].as_object() {
        Some(own) => Vec::from_iter(own.iter().map(|(name, value)| (name.as_str(), text(value)))),
        None => Vec::from_iter((topic == "config").then_some(("cleanup.policy", "compact"))),
    };
    let partitions = content["partitions"].as_u64().unwrap_or(1).try_into().expect("few");
    sandbox.create_topic_with_id(topic, id(content), partitions, 1, &settings).expect("a topic");
    sandbox.restore(topic, 0, &batches(&content["batches"])).expect("a log");
}

/// The bytes of a list of batches in base64.
pub(super) fn batches(stored: &Value) -> Vec<u8> {
    list(stored).iter().flat_map(|batch| STANDARD.decode(text(batch)).expect("base64")).collect()
}

/// No batch shows where the data of a trimmed journal end. An unused record puts that end where the last seal of the index has it.
fn trimmed_data(index: &Value) -> Vec<u8> {
    let entries = batch::decode(&batches(index).into(), 0).expect("batches").records;
    let end = entries.iter().rev().find_map(|stored| {
        let entry: Value = serde_json::from_slice(stored.record.value.as_deref()?).ok()?;
        list(&entry["seal"]["data"]).last()?["end"].as_i64()
    });
    let Some(end @ 1..) = end else { return Vec::new() };
    let mut unused = batch::encode(&[Record::now(None, None)], Stamp::NONE).to_vec();
    unused[..8].copy_from_slice(&(end - 1).to_be_bytes());
    unused
}

/// The producer id and epoch of a transaction.
pub(super) fn identity(open: &Value) -> (i64, i16) {
    serde_json::from_value(open["producer"].clone()).expect("an id and an epoch")
}

/// Tells the coordinators of the transactions whose batches the logs have. A sandbox gives out producer ids in order, as it did for the release.
fn reopen(sandbox: &Cluster, transactions: &[Value]) {
    for open in transactions {
        let (mut raw, name) = (Raw::new(sandbox.addresses()[0], None), text(&open["name"]));
        raw.call(10, 2, &Struct::new().with("Key", name).with("KeyType", 1)).expect("a coordinator");
        let mut writer = Writer::new(raw, name, Version::One);
        assert_eq!((writer.id, writer.epoch), identity(open), "{name}");
        for topic in list(&open["topics"]) {
            assert_eq!(writer.add(text(topic)), 0, "{name}");
        }
        if let Some(pending) = open["commit_of_billing"].as_object() {
            let partition = Struct::new()
                .with("CommittedOffset", pending["offset"].as_i64())
                .with("CommittedMetadata", text(&pending["metadata"]));
            let topic = Struct::new().with("Name", ORDERS.0).with("Partitions", vec![partition]);
            let request = writer.request().with("GroupId", GROUP);
            assert_eq!(call(&mut writer.client, (25, 3), &request).0, 0, "{name}");
            assert_eq!(
                call(&mut writer.client, (28, 2), &request.with("Topics", vec![topic])).0,
                0,
                "{name}"
            );
        }
    }
}

/// The id of a topic, from either alphabet of base64.
fn id(topic: &Value) -> [u8; 16] {
    let digits = text(&topic["id"]).trim_end_matches('=').replace('-', "+").replace('_', "/");
    STANDARD_NO_PAD.decode(digits).expect("base64").try_into().expect("16 bytes")
}

fn append(raw: &mut Raw, topic: &str, partition: i32, value: String) {
    let records = batch::encode(&[Record::now(None, Some(Bytes::from(value)))], Stamp::NONE);
    let partition = Struct::new().with("Index", partition).with("Records", records);
    let topic = Struct::new().with("Name", topic).with("PartitionData", vec![partition]);
    let request = Struct::new().with("Acks", -1).with("TimeoutMs", 60_000).with("TopicData", vec![topic]);
    until_accepted(raw, (0, 8), &request, ["Responses", "PartitionResponses"]);
}

fn commit(raw: &mut Raw, held: &Value) {
    // One stamp was recorded with a stray byte. The release wrote no such stamp, and its `expected.txt` shows that it read `1:60`.
    let metadata = text(&held["metadata"]).replace("moved:1:60V", "moved:1:60");
    let number = |key: &str| held[key].as_i64().unwrap_or(-1);
    let partition = Struct::new()
        .with("PartitionIndex", number("partition"))
        .with("CommittedOffset", number("offset"))
        .with("CommittedLeaderEpoch", number("leader_epoch"))
        .with("CommittedMetadata", metadata);
    let topic = Struct::new().with("Name", text(&held["topic"])).with("Partitions", vec![partition]);
    let group = text(&held["group"]);
    raw.call(10, 2, &Struct::new().with("Key", group)).expect("a coordinator");
    let request = Struct::new()
        .with("GroupId", group)
        .with("GenerationIdOrMemberEpoch", -1)
        .with("Topics", vec![topic]);
    until_accepted(raw, (8, 7), &request, ["Topics", "Partitions"]);
}

/// Repeats a request about one partition until it has no error, and returns that partition's answer.
pub(super) fn until_accepted(
    raw: &mut Raw,
    (key, version): (i16, i16),
    request: &Struct,
    path: [&'static str; 2],
) -> Struct {
    let accepted = wait_for(super::LIMIT, || {
        let answer = raw.call(key, version, request)?;
        let partition = answer.structs(path[0]).flat_map(|topic| topic.structs(path[1])).next();
        partition.filter(|partition| partition.i16("ErrorCode") == 0).cloned().ok_or(format!("{answer:?}"))
    });
    accepted.unwrap_or_else(|e| panic!("{request:?}: {e}"))
}
