//! `positions: one_log` on two clusters of the sandbox: the spans that Pointsman shows are those of the real logs, also after a restart, and a
//! reader gets all records in the order in which they were written.

use crate::support::{
    BINARY,
    ground::{Ground, LIMIT, PARTITIONS, TOPIC, produce},
    spawn,
};
use pointsman_sandbox::{
    Cluster,
    client::{Admin, ClientConfig},
};
use serde_json::Value;
use std::{collections::BTreeMap, process::Command};
use tokio::task::block_in_place;

const PATH: &str = "/v1/virtual-clusters/main/offsets/orders";

fn direct(cluster: &Cluster) -> ClientConfig {
    ClientConfig::new(cluster.bootstrap().split(',').map(str::to_owned))
}

async fn ends(cluster: &Cluster) -> BTreeMap<i32, i64> {
    Admin::new(direct(cluster)).end_offsets(TOPIC).await.expect("end offsets")
}

/// What a command prints.
fn run(ground: &Ground, args: &[&str]) -> String {
    let mut command = Command::new(BINARY);
    command.args(args).args(["--admin", &format!("127.0.0.1:{}", ground.proxy.admin)]);
    let output = block_in_place(|| command.output()).expect("the binary");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Moves clients, and waits until the logs go on there.
fn switch(ground: &Ground, to: &str) {
    run(ground, &["switch", "--to", to]);
    ground.until(to, |status| status["virtual_clusters"][0]["active"] == to);
}

fn offsets(ground: &Ground) -> Value {
    serde_json::from_str(&ground.proxy.get(PATH).expect("an answer")).expect("JSON")
}

/// Cluster, first offset there and number of records of each span; `end`: where the log of the last one ends.
fn spans(partition: &Value, end: i64) -> Vec<(&str, i64, i64)> {
    let span = |span: &Value| {
        let there = span["cluster_first"].as_i64().expect("an offset");
        let first = span["first"].as_i64().expect("an offset");
        (there, span["end"].as_i64().map_or(end - there, |end| end - first))
    };
    let spans = partition["spans"].as_array().expect("spans");
    spans.iter().map(|s| (s["cluster"].as_str().expect("a name"), span(s).0, span(s).1)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_switch_there_and_back_one_log_has_all_records_in_order() {
    // given a secondary that has records of its own
    let mut ground = Ground::new("    positions: one_log\n    failover: { failback: manual }\n").await;
    produce(direct(&ground.secondary), "older", 10 * PARTITIONS).await;
    ground.produce("first", 20 * PARTITIONS).await;
    ground.until_polled(&[0, 1]);

    // when
    switch(&ground, "secondary");
    ground.produce("second", 30 * PARTITIONS).await;
    ground.until_polled(&[1]);
    switch(&ground, "primary");
    ground.produce("third", 40 * PARTITIONS).await;

    // then
    let (primary, secondary) = (ends(&ground.primary).await, ends(&ground.secondary).await);
    let shown = offsets(&ground);
    let partitions = shown["partitions"].as_array().expect("partitions");
    assert_eq!(partitions.len(), PARTITIONS);
    for (number, partition) in (0..).zip(partitions) {
        assert_eq!((primary[&number], secondary[&number]), (60, 40), "nothing is written twice");
        let expected = [("primary", 0, 20), ("secondary", 10, 30), ("primary", 20, 40)];
        assert_eq!(spans(partition, primary[&number]), expected, "{partition:#}");
    }

    let table = run(&ground, &["offsets", TOPIC]);
    let lines = |cluster: &str| table.lines().filter(|line| line.contains(cluster)).count();
    assert_eq!((lines("primary"), lines("secondary")), (2 * PARTITIONS, PARTITIONS), "{table}");

    // A reader of an old span is shown the end of the log as last polled.
    ground.until_polled(&[0]);
    for partition in primary.keys() {
        let reader = Admin::new(ground.client("reader"));
        let read = reader.read_partition(TOPIC, *partition).await.expect("records");
        let value = |number: usize| {
            String::from_utf8_lossy(read[number].record.value.as_deref().unwrap_or_default()).into_owned()
        };
        let written = [("first", 20), ("second", 30), ("third", 40)];
        let written = written.iter().flat_map(|(name, count)| (0..*count).map(move |number| (name, number)));
        let place = usize::try_from(*partition).expect("small");
        let written = written.map(|(name, number)| format!("{name}-{}", place + number * PARTITIONS));
        assert_eq!((0..read.len()).map(value).collect::<Vec<_>>(), written.collect::<Vec<_>>());
    }

    // when
    ground.proxy.process.terminate();
    ground.proxy.process.wait_exit(LIMIT).expect("it ends");
    let directory = &ground.proxy.scratch.0;
    ground.proxy.process = spawn(&directory.join("pointsman.yaml"), directory);
    ground.until("primary", |status| status["virtual_clusters"][0]["active"] == "primary");

    // then
    let (before, after) = (&shown["partitions"], &offsets(&ground)["partitions"]);
    for (before, after) in before.as_array().into_iter().flatten().zip(after.as_array().expect("partitions"))
    {
        assert_eq!(before["spans"], after["spans"]);
    }
}
