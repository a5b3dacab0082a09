//! Traffic governance as operators use it: the binary with its commands, files and metrics, and frames of every size on real sockets.

use crate::support;
use crate::support::{
    BINARY,
    ground::{Ground, LIMIT, TOPIC},
    raw::Raw,
};
use bytes::Bytes;
use pointsman_sandbox::client::{Producer, ProducerConfig};
use pointsman_testkit::process::{self, wait_for};
use pointsman_wire::Struct;
use serde_json::Value;
use std::{fs, process::Command};
use tokio::task::block_in_place;

fn run(ground: &Ground, words: &str) -> String {
    let mut command = Command::new(BINARY);
    command.args(words.split(' ')).args(["--admin", &format!("127.0.0.1:{}", ground.proxy.admin)]);
    block_in_place(|| process::run(words, &mut command)).unwrap_or_else(|e| panic!("{e}"))
}

/// Bytes and records in, and bytes out, that a cluster has served of the topic `large`.
fn used(ground: &Ground, cluster: &str) -> [u64; 3] {
    let answer = run(ground, &format!("usage --json --by topic --topic large --cluster {cluster}"));
    let answer: Value = serde_json::from_str(&answer).expect("JSON");
    ["bytes_in", "records_in", "bytes_out"].map(|measure| answer["rows"][0][measure].as_u64().unwrap_or(0))
}

/// Writes a small and a streamed batch, and returns the bytes that a consumer gets of them.
async fn write_and_read(ground: &Ground) -> u64 {
    let producer = Producer::start(ProducerConfig::new(ground.client("writer"), "large"));
    for size in [100, 2 << 20] {
        producer.send(0, None, Some(Bytes::from(vec![7; size]))).await.expect("acknowledged");
    }
    let partition = Struct::new().with("PartitionMaxBytes", 8 << 20);
    let topic = Struct::new().with("Topic", "large").with("Partitions", vec![partition]);
    let request = Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]);
    let mut reader = Raw::new(ground.proxy.bootstrap().parse().expect("an address"), None);
    let response = block_in_place(|| reader.call(1, 11, &request)).expect("a response");
    let partitions = response.structs("Responses").flat_map(|topic| topic.structs("Partitions"));
    partitions.filter_map(|partition| partition.bytes("Records")).map(|records| records.len() as u64).sum()
}

fn until(good: impl Fn() -> bool) {
    let look = || good().then_some(()).ok_or_else(|| "not yet".to_owned());
    block_in_place(|| wait_for(LIMIT, look)).expect("in time");
}

fn start_again(ground: &mut Ground) {
    let directory = &ground.proxy.scratch.0;
    ground.proxy.process = support::spawn(&directory.join("pointsman.yaml"), directory);
    until(|| ground.proxy.get("/healthz").is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn usage_equals_the_bytes_of_clients_over_a_failover_and_a_restart() {
    let mut ground =
        Ground::new("    usage: { directory: usage, flush: 1m }\n    failover: { automatic: false }\n").await;
    for cluster in [&ground.primary, &ground.secondary] {
        cluster
            .create_topic("large", 1, 1, &[("max.message.bytes", "8000000"), ("min.insync.replicas", "1")])
            .expect("a topic");
    }
    let first = write_and_read(&ground).await;
    (0..3).for_each(|broker| ground.primary.kill(broker));
    run(&ground, "switch --to secondary --force");
    ground.until("on the secondary", |status| {
        let main = &status["virtual_clusters"][0];
        main["active"] == "secondary" && main["draining"].is_null()
    });
    let second = write_and_read(&ground).await;
    let series = r#"pointsman_topic_bytes_total{virtual_cluster="main",topic="large",cluster="primary",direction="out"}"#;
    assert!(ground.proxy.get("/metrics").expect("metrics").contains(&format!("{series} {first}\n")));

    ground.proxy.process.terminate();
    block_in_place(|| ground.proxy.process.wait_exit(LIMIT)).expect("it ends");
    start_again(&mut ground);

    assert!(first > 2 << 20 && second > 2 << 20);
    assert_eq!(
        [used(&ground, "primary"), used(&ground, "secondary")],
        [[first, 2, first], [second, 2, second]]
    );
    assert!(
        run(&ground, "usage --csv --by client_id").contains(&format!("\"writer\",{},0,4,", first + second))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_turns_governance_on_and_what_is_stored_outlasts_a_kill() {
    let mut ground = Ground::new("").await;
    let directory = ground.proxy.scratch.0.clone();
    let read = |name: &str| fs::read_to_string(directory.join(name)).unwrap_or_default();
    let keys = "    usage: { directory: usage, flush: 1s }\n    overrides_file: overrides.json\n";
    fs::write(directory.join("pointsman.yaml"), read("pointsman.yaml") + keys).expect("writable");
    assert!(run(&ground, "reload").contains("changed usage, overrides_file"));
    ground.produce("record", 1).await;
    run(&ground, "limit set --client-id batch-* --produce 5MB/s --connections 9 --shared");
    run(&ground, "breaker open orders --mode refuse --for 1h --reason maintenance");
    until(|| {
        let mut files = fs::read_dir(directory.join("usage/main")).into_iter().flatten().flatten();
        let is_flushed =
            files.any(|file| fs::read_to_string(file.path()).is_ok_and(|text| text.contains(TOPIC)));
        is_flushed && read("overrides.json").contains("maintenance")
    });

    ground.proxy.process.kill();
    start_again(&mut ground);

    assert!(run(&ground, "usage").contains("User:ANONYMOUS  orders"));
    assert!(run(&ground, "limit").contains("client_id=batch-* (shared)  command  5.0 MB/s"));
    let producer = Producer::start(ProducerConfig::new(ground.client("writer"), TOPIC));
    let refused = producer.send(0, None, None).await.expect_err("refused");
    assert!(format!("{refused:?}").contains("44"), "{refused:?}");
    assert_eq!(run(&ground, "breaker close orders").trim(), "No circuit breakers.");
    ground.produce("after", 1).await;
}

/// What a command that succeeds prints on standard error.
fn warnings(ground: &Ground, words: &str) -> String {
    let mut command = Command::new(BINARY);
    command.args(words.split(' ')).args(["--admin", &format!("127.0.0.1:{}", ground.proxy.admin)]);
    let output = block_in_place(|| command.output()).expect("the binary");
    assert!(output.status.success(), "{words}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_learn_of_shadowed_limits() {
    let ground = Ground::new("    limits: [{ principal: '*', produce: 10MB/s }]\n").await;
    assert_eq!(warnings(&ground, "limit set --principal * --client-id a --produce 5MB/s"), "");
    assert_eq!(warnings(&ground, "limit set --principal * --produce 5MB/s"), "");
    for words in ["limit set --client-id batch-* --produce 5MB/s", "limit"] {
        let warning = warnings(&ground, words);
        assert!(warning.contains("client_id=batch-* has no effect, because principal=User:*"), "{warning}");
    }
    assert_eq!(warnings(&ground, "limit remove --client-id batch-*"), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_learn_of_misspelt_topics() {
    let ground = Ground::new("").await;
    ground.produce("record", 1).await;
    for words in ["breaker open", "limit set --produce 1MB/s --topic"] {
        for (topic, warns) in [("odrers", true), ("odr*", true), ("orders", false), ("ord*", false)] {
            let warning = warnings(&ground, &format!("{words} {topic}"));
            assert_eq!(
                warning.contains(&format!("no known topic matches `{topic}`")),
                warns,
                "{words} {topic}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_learn_of_open_breakers_in_whole_lines() {
    let ground = Ground::new("    breakers: [{ topic: logs, when: { errors: 5% } }]\n").await;
    let reason = "x".repeat(100);
    run(&ground, &format!("breaker open orders --consume --reason {reason}"));
    let status = run(&ground, "status");
    assert!(status.contains(&format!("breaker orders is open (consume, hold): {reason}")), "{status}");
    run(&ground, "breaker close orders --consume");
    assert!(!run(&ground, "status").contains("breaker"));
}

#[test]
fn the_demo_keeps_its_promises() {
    let output =
        Command::new(BINARY).args(["demo", "--traffic", "--headless", "--json"]).output().expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report: Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    assert!(
        report["acknowledged"].as_u64() > Some(0) && report["acknowledged"] == report["counted"],
        "{report}"
    );
}
