//! A case of `stored/` brought back to life: its files, and sandboxes with the ids, offsets, commits and copies that Kafka had.

use super::{json, read};
use crate::support::{BINARY, Proxy, Scratch, raw::Raw};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use pointsman_core::config::{Bootstrap, Config};
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::batch::{self, Record, Stamp},
};
use pointsman_testkit::{kafka::free_ports, process::wait_for};
use pointsman_wire::Struct;
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tokio::task::block_in_place;

pub(super) struct Stage {
    pub(super) case: PathBuf,
    /// `clusters.json`.
    pub(super) kafka: Value,
    config: Config,
    /// By the address that each had.
    clusters: Vec<(String, Cluster)>,
}

impl Stage {
    /// A cluster that `clusters.json` leaves out is down.
    pub(super) async fn new(case: &Path) -> Self {
        let config = Config::parse(&read(&case.join("pointsman.yaml")), "pointsman.yaml", case)
            .expect("a configuration");
        let kafka = fs::read_to_string(case.join("clusters.json")).map_or(Value::Null, |text| json(&text));
        let mut clusters = Vec::new();
        for cluster in &config.clusters {
            let held = &kafka["clusters"][&*cluster.name];
            let cluster_id = held["cluster_id"].as_str().map(Into::into);
            let spec = ClusterSpec { cluster_id, min_isr: 1, ..ClusterSpec::new(&cluster.name, 1) };
            let sandbox = Cluster::start(spec).await.expect("a sandbox");
            block_in_place(|| fill(&sandbox, &cluster.name, held));
            if held.is_null() && !kafka.is_null() {
                sandbox.kill(0);
            }
            let Bootstrap::Static(servers) = &cluster.bootstrap else { panic!("expected a list of servers") };
            clusters.push((servers[0].to_string(), sandbox));
        }
        Self { case: case.to_owned(), kafka, config, clusters }
    }

    /// A text with today's addresses of the clusters.
    pub(super) fn readdressed(&self, text: &str) -> String {
        replaced(text, &self.addresses())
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
        all.push(("{ bootstrap_servers".into(), "{ health: { timeout: 20s }, bootstrap_servers".into()));
        block_in_place(|| {
            Proxy::start_prepared(ports, |admin, directory| {
                copy(&self.case, directory);
                all.push((self.config.admin.listen.to_string(), format!("127.0.0.1:{admin}")));
                replaced(&read(&self.case.join("pointsman.yaml")), &all)
            })
        })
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

/// The value of each record is `CLUSTER OFFSET`.
fn fill(sandbox: &Cluster, name: &str, held: &Value) {
    let mut raw = Raw::new(sandbox.addresses()[0], None);
    for (topic, of) in held["topics"].as_object().into_iter().flatten() {
        let id = URL_SAFE_NO_PAD.decode(text(&of["id"])).expect("base64").try_into().expect("16 bytes");
        let partitions = list(&of["start_and_end"]);
        sandbox.create_topic_with_id(topic, id, partitions.len(), 1, &[]).expect("a topic");
        for (partition, range) in (0..).zip(partitions) {
            for offset in 0..range[1].as_i64().expect("an end") {
                append(&mut raw, topic, partition, format!("{name} {offset}"));
            }
        }
    }
    for record in list(&held["last_records"]) {
        sandbox.create_topic(text(&record["topic"]), 1, 1, &[]).expect("a topic");
        append(&mut raw, text(&record["topic"]), 0, text(&record["value"]).to_owned());
    }
    list(&held["commits"]).iter().for_each(|held| commit(&mut raw, held));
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
