//! Compacted topics over an outage, and readers that start during one.

use super::{
    crashes::{SETTINGS, start_again},
    *,
};
use pointsman_sandbox::{Cluster, ClusterSpec};
use serde_json::json;

/// Only the primary has this `cleanup.policy`, as if the standby had created the topic by itself.
async fn ground(policy: &str, settings: &str) -> Ground {
    let start = async |name, policy| {
        let cluster = Cluster::start(ClusterSpec::new(name, 1)).await.expect("a sandbox");
        cluster.create_topic(TOPIC, PARTITIONS, 1, &[("cleanup.policy", policy)]).expect("a topic");
        cluster
    };
    Ground::on(start("primary", policy).await, start("secondary", "delete").await, "20s", settings)
}

/// Gives one key in each partition this value.
async fn set(ground: &Ground, value: &'static str) {
    let producer = Producer::start(ProducerConfig::new(ground.client("writer"), TOPIC));
    for partition in (0..).take(PARTITIONS) {
        let record = Record::now(Some("price".into()), Some(value.into()));
        let delivery = producer.queue(partition, record).await.expect("queued");
        timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
    }
}

fn assert_reads(reader: &mut Reader, values: &[&str]) {
    block_in_place(|| reader.read_to(values.len() * PARTITIONS));
    for records in reader.read.values() {
        assert_eq!(Vec::from_iter(records.iter().map(|(_, value)| value)), values);
    }
}

fn fail_over(ground: &Ground) {
    ground.primary.kill(0);
    block_in_place(|| ground.proxy.wait_active("secondary", LIMIT));
}

async fn bring_back(ground: &Ground) -> serde_json::Value {
    ground.primary.restart(0).await.expect("restarts");
    ground.until("taken in", |status| status["virtual_clusters"][0]["one_log"]["left_out"] == json!([]))
}

/// A reader from the beginning that has got nothing.
fn waiting(ground: &Ground) -> Reader {
    let (mut reader, begun) = (Reader::new(ground), Instant::now());
    while ground.proxy.status()["virtual_clusters"][0]["one_log"]["awaited"]["topics"] != json!([TOPIC]) {
        block_in_place(|| reader.poll());
        assert!(reader.count() == 0 && begun.elapsed() < LIMIT, "{:?}", reader.read);
    }
    reader
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_reader_of_a_compacted_topic_gets_an_older_value_after_a_newer_one() {
    let mut ground = ground("compact", SETTINGS).await;
    let mut follower = Reader::new(&ground);
    set(&ground, "first").await;
    ground.until_polled(&[0, 1]);
    assert_reads(&mut follower, &["first"]);
    set(&ground, "unread").await;
    ground.until_polled(&[0]);
    set(&ground, "last").await;
    fail_over(&ground);
    set(&ground, "new").await;
    assert_reads(&mut follower, &["first", "new"]);
    ground.proxy.process.kill();
    start_again(&mut ground);
    let mut early = waiting(&ground);

    let status = bring_back(&ground).await;

    set(&ground, "newest").await;
    assert_reads(&mut follower, &["first", "new", "newest"]);
    for reader in [&mut early, &mut Reader::new(&ground)] {
        assert_reads(reader, &["first", "unread", "last", "new", "newest"]);
    }
    assert_eq!(status["virtual_clusters"][0]["compacted_topics"]["reordered"]["total"], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_follower_of_a_compacted_topic_has_passed_over_is_reported() {
    let ground = ground("compact", SETTINGS).await;
    let mut follower = Reader::new(&ground);
    set(&ground, "first").await;
    ground.until_polled(&[0, 1]);
    assert_reads(&mut follower, &["first"]);
    set(&ground, "unread").await;
    ground.until_polled(&[0]);
    fail_over(&ground);
    set(&ground, "new").await;
    assert_reads(&mut follower, &["first", "new"]);

    for status in [ground.proxy.status(), bring_back(&ground).await] {
        let found = &status["virtual_clusters"][0]["compacted_topics"];
        assert_eq!(
            (&found["passed_over"]["topics"], &found["passed_over_records"]),
            (&json!([TOPIC]), &json!(3))
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_that_starts_in_lost_history_changes_no_offset() {
    let ground = ground("delete", SETTINGS).await;
    set(&ground, "old").await;
    ground.until_polled(&[0, 1]);
    fail_over(&ground);
    set(&ground, "new").await;
    let mut early = waiting(&ground);

    bring_back(&ground).await;

    for reader in [&mut early, &mut Reader::new(&ground)] {
        assert_reads(reader, &["old", "new"]);
        assert_eq!(reader.read[&0][0].0, 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_waits_for_a_cluster_that_has_left_the_chain() {
    let ground = ground("compact", SETTINGS).await;
    set(&ground, "old").await;
    ground.until_polled(&[0, 1]);
    fail_over(&ground);
    set(&ground, "new").await;
    let mut early = waiting(&ground);

    let file = ground.proxy.scratch.0.join("pointsman.yaml");
    let text = std::fs::read_to_string(&file).expect("a configuration");
    std::fs::write(&file, text.replace("[primary, secondary]", "[secondary]")).expect("written");
    let admin = format!("127.0.0.1:{}", ground.proxy.admin);
    let reload =
        block_in_place(|| Command::new(BINARY).args(["reload", "--admin", &admin]).output()).expect("runs");

    assert!(reload.status.success(), "{reload:?}");
    assert_reads(&mut early, &["new"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_and_check_name_a_compacted_topic_without_a_copy_also_without_one_log() {
    let ground = ground("compact,delete", "").await;
    let (admin, file) =
        (format!("127.0.0.1:{}", ground.proxy.admin), ground.proxy.scratch.0.join("pointsman.yaml"));
    let run = |arguments: &[&str]| {
        let output = block_in_place(|| Command::new(BINARY).args(arguments).output()).expect("runs");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };

    let check = run(&["check", "--live", "--config", file.to_str().expect("a path")]);
    assert!(check.contains("secondary has no copy of 1 compacted topic;"), "{check}");
    ground.until("a table", |status| {
        status["virtual_clusters"][0]["compacted_topics"]["without_copy"]["total"] == 1
    });
    let status = run(&["status", "--admin", &admin]);
    assert!(status.contains("compacted topics without a copy on the standby: orders"), "{status}");
}
