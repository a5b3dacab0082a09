//! What operators see of `replication: asynchronous`, and `pointsman replication verify`, on two clusters of the sandbox.

use crate::replication::client::Client;
use crate::support::{
    BINARY,
    ground::{Ground, LIMIT, PARTITIONS, TOPIC, produce_until},
    raw::Raw,
};
use bytes::Bytes;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::batch::{Record, Stamp, encode},
};
use pointsman_testkit::process::wait_for;
use pointsman_wire::Struct;
use serde_json::{Value, json};
use std::process::Command;
use tokio::{sync::watch, task::block_in_place};

const COPIED: &str = "    replication: asynchronous\n    failover: { failback: manual }\n";
const NO_PRODUCER: Stamp = Stamp { id: -1, epoch: -1, sequence: -1 };
/// That of the copier's second record in a partition. The standby then takes the real copy for a retry, and drops it.
const SECOND_COPY: Stamp = Stamp { id: 1 << 59, epoch: 0, sequence: 1 };

async fn cluster(name: &str, policy: &str) -> Cluster {
    let cluster = Cluster::start(ClusterSpec::new(name, 1)).await.expect("a sandbox");
    let settings = [("cleanup.policy", policy), ("min.insync.replicas", "1")];
    cluster.create_topic(TOPIC, PARTITIONS, 1, &settings).expect("a topic");
    cluster
}

async fn given(policy: &str) -> Ground {
    Ground::on(cluster("primary", policy).await, cluster("secondary", policy).await, "20s", COPIED)
}

/// Sends a request about one partition past Pointsman, until it is accepted.
fn send(cluster: &Cluster, (key, version): (i16, i16), request: &Struct, [topics, partitions]: [&str; 2]) {
    let accepted = || {
        let answer = Raw::new(cluster.addresses()[0], None).call(key, version, request)?;
        let is_good =
            answer.structs(topics).flat_map(|of| of.structs(partitions)).any(|of| of.i16("ErrorCode") == 0);
        if is_good { Ok(()) } else { Err(format!("{answer:?}")) }
    };
    block_in_place(|| wait_for(LIMIT, accepted)).expect("accepted");
}

fn write(cluster: &Cluster, partition: i32, key: &'static str, value: Option<&'static str>, stamp: Stamp) {
    let records = encode(&[Record::now(Some(key.into()), value.map(Bytes::from))], stamp);
    let partition = Struct::new().with("Index", partition).with("Records", records);
    let topic = Struct::new().with("Name", TOPIC).with("PartitionData", vec![partition]);
    let request = Struct::new().with("Acks", -1).with("TimeoutMs", 60_000).with("TopicData", vec![topic]);
    send(cluster, (0, 9), &request, ["Responses", "PartitionResponses"]);
}

fn trim(cluster: &Cluster, partition: i32, offset: i64) {
    let partition = Struct::new().with("PartitionIndex", partition).with("Offset", offset);
    let topic = Struct::new().with("Name", TOPIC).with("Partitions", vec![partition]);
    let request = Struct::new().with("TimeoutMs", 60_000).with("Topics", vec![topic]);
    send(cluster, (21, 1), &request, ["Topics", "Partitions"]);
}

fn until_standby(ground: &Ground, good: impl Fn(&Value) -> bool) {
    ground.until("the standby", |status| good(&status["virtual_clusters"][0]["one_log"]["standbys"][0]));
}

fn until_copied(ground: &Ground, records: usize) {
    until_standby(ground, |of| {
        of["ready"] == true && of["lag_records"] == 0 && of["topics"][0]["records"] == records
    });
}

/// The exit code, and all that was printed.
fn run(ground: &Ground, line: &str) -> (i32, String) {
    let admin = format!("--admin=127.0.0.1:{}", ground.proxy.admin);
    let output =
        block_in_place(|| Command::new(BINARY).args(line.split(' ')).arg(admin).output()).expect("it runs");
    (
        output.status.code().expect("a code"),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into(),
    )
}

fn says(ground: &Ground, line: &str, code: i32, words: &str) {
    let found = run(ground, line);
    assert!(found.0 == code && found.1.contains(words), "{line}: expected {code} and {words:?}: {found:?}");
}

fn verify(ground: &Ground, verdict: &str) -> Value {
    let (code, printed) = run(ground, "replication verify --json");
    let report: Value = serde_json::from_str(&printed).unwrap_or_default();
    assert_eq!((code, report["state"].as_str()), (i32::from(verdict != "equal"), Some(verdict)), "{printed}");
    report
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_is_equal_under_traffic_and_after_a_switch() {
    let ground = given("delete").await;
    ground.produce("old", 30).await;
    until_copied(&ground, 30);
    says(&ground, "switch --to secondary --dry-run", 0, "copy on secondary: following, lag 0 records");
    let (stop, stopped) = watch::channel(false);
    let producer = produce_until(&ground, stopped);

    verify(&ground, "equal");
    says(&ground, "switch --to secondary", 0, "secondary");
    verify(&ground, "equal");

    stop.send_replace(true);
    let records = 30 + producer.await.expect("no panic");
    until_copied(&ground, records);
    assert_eq!(verify(&ground, "equal")["records"], records);
    says(&ground, "replication verify --topic orders", 0, "no difference");
    says(&ground, "replication verify --topic other", 1, "does not exist");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_a_missing_and_a_planted_record_are_found() {
    let ground = given("delete").await;
    ground.produce("first", 3).await;
    until_copied(&ground, 3);
    write(&ground.secondary, 0, "key", Some("wrong"), SECOND_COPY);
    write(&ground.secondary, 1, "__pointsman_filler", None, SECOND_COPY);
    (0..2).for_each(|partition| write(&ground.primary, partition, "key", Some("right"), NO_PRODUCER));
    until_copied(&ground, 5);
    write(&ground.secondary, 2, "key", Some("planted"), NO_PRODUCER);

    let report = verify(&ground, "different");

    let findings = report["findings"].as_array().expect("findings").iter();
    let found = Value::from_iter(findings.map(|of| json!([of["partition"], of["offset"], of["kind"]])));
    // The copier may find the planted record first, and stop that partition.
    let planted =
        if report["findings"][2]["reason"].as_str().is_some_and(|why| why.contains("records of its own")) {
            json!([2, null, "not_compared"])
        } else {
            json!([2, 1, "extra"])
        };
    assert_eq!(found, json!([[0, 1, "changed"], [1, 1, "missing"], planted]), "{report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn independent_retention_is_no_difference() {
    let ground = given("delete").await;
    ground.produce("record", 30).await;
    until_copied(&ground, 30);
    let primary = Client::new(ground.primary.addresses()[0]);
    block_in_place(|| primary.set(TOPIC, "retention.ms", "1"));
    trim(&ground.primary, 0, 4);
    trim(&ground.secondary, 1, 7);

    let report = verify(&ground, "equal");

    assert_eq!([&report["records"], &report["trimmed_records"]], [19, 7]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn independent_compaction_is_no_difference() {
    let ground = given("compact").await;
    for (round, cleaned) in [(1, &ground.primary), (2, &ground.secondary)] {
        for key in ["a", "b", "a"] {
            write(&ground.primary, 0, key, Some("value"), NO_PRODUCER);
        }
        // The cleaner leaves the last batch alone, so this one must not be merged with the others.
        until_copied(&ground, 4 * round - 1);
        write(&ground.primary, 0, "last", Some("value"), NO_PRODUCER);
        until_copied(&ground, 4 * round);

        cleaned.compact(TOPIC);

        assert_eq!(verify(&ground, "equal")["records"], 2 + round);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_copy_says_why_and_does_not_pass() {
    let secondary = cluster("secondary", "delete").await;
    write(&secondary, 1, "key", Some("own"), NO_PRODUCER);

    let ground = Ground::on(cluster("primary", "delete").await, secondary, "20s", COPIED);

    until_standby(&ground, |of| of["stopped_partitions"] == 1);
    for line in ["status", "replication"] {
        says(&ground, line, 0, "partition 1: secondary has records of its own");
    }
    let report = verify(&ground, "incomplete");
    assert_eq!([&report["equal"], &report["not_compared"]], [2, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_standby_shows_its_lag_and_does_not_pass() {
    let ground = given("delete").await;
    until_copied(&ground, 0);

    ground.secondary.kill(0);
    until_standby(&ground, |of| of["reachable"] == false);
    ground.produce("record", 12).await;

    until_standby(&ground, |of| of["lag_records"] == 12 && of["lag_seconds"] != 0);
    says(&ground, "status", 0, "copy on secondary: waits for quorum, lag 12 records");
    let metrics = ground.proxy.get("/metrics").expect("metrics");
    assert!(
        metrics
            .contains(r#"topic_lag_records{virtual_cluster="main",cluster="secondary",topic="orders"} 12"#)
    );
    assert_eq!(verify(&ground, "incomplete")["not_compared"], PARTITIONS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_replication_nothing_passes() {
    let ground = Ground::new("").await;

    says(&ground, "replication", 1, "`replication: asynchronous`");
    says(&ground, "replication verify", 1, "`replication: asynchronous`");
    says(&ground, "replication verify --virtual-cluster other", 1, "no virtual cluster");
}
