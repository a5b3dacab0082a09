//! A planned move under live traffic: produces go first, and consumers follow when they have read the old logs to their end.

use crate::support::{
    BINARY,
    ground::{Ground, LIMIT, PARTITIONS, TOPIC, produce, produce_until, settle},
};
use pointsman_sandbox::{
    Cluster,
    client::{Admin, ClientConfig, Consumer, Event, batch::StoredRecord},
};
use std::{collections::BTreeMap, process::Command};
use tokio::{sync::watch, time::timeout};

/// Values by partition, in order.
type Logs = BTreeMap<i32, Vec<String>>;

fn text(record: StoredRecord) -> String {
    String::from_utf8_lossy(&record.record.value.unwrap_or_default()).into_owned()
}

async fn logs(cluster: &Cluster) -> Logs {
    let admin = Admin::new(ClientConfig::new(cluster.bootstrap().split(',')));
    let mut logs = Logs::new();
    for partition in 0..i32::try_from(PARTITIONS).expect("small") {
        let records = admin.read_partition(TOPIC, partition).await.expect("a log");
        logs.insert(partition, records.into_iter().map(text).collect());
    }
    logs
}

fn of_live(logs: &Logs) -> Logs {
    let live = |values: &Vec<String>| values.iter().filter(|v| v.starts_with("live")).cloned().collect();
    logs.iter().map(|(partition, values)| (*partition, live(values))).collect()
}

/// Reads `count` records that the live producer made, whatever comes between.
async fn read_live(consumer: &mut Consumer, received: &mut Logs, count: usize) {
    let all = async {
        while of_live(received).values().map(Vec::len).sum::<usize>() < count {
            if let Event::Records { partition, records, .. } = consumer.next().await {
                received.entry(partition).or_default().extend(records.into_iter().map(text));
            }
        }
    };
    if timeout(LIMIT, all).await.is_err() {
        panic!("of {count} live records there came {:?}", of_live(received));
    }
}

/// As an operator does it; returns when consumers have followed. The consumer reads meanwhile.
async fn switch(ground: &Ground, to: &str, consumer: &mut Consumer, received: &mut Logs) -> String {
    let admin = format!("127.0.0.1:{}", ground.proxy.admin);
    let mut command = Command::new(BINARY);
    command.args(["switch", "--to", to, "--admin", &admin]);
    let mut switched = tokio::task::spawn_blocking(move || command.output());
    loop {
        tokio::select! {
            output = &mut switched => {
                let output = output.expect("runs").expect("the binary");
                let printed = String::from_utf8_lossy(&output.stdout).into_owned();
                assert!(output.status.success(), "{printed} {:?}\n{}", output.stderr, ground.proxy.log());
                return printed;
            }
            event = consumer.next() => if let Event::Records { partition, records, .. } = event {
                received.entry(partition).or_default().extend(records.into_iter().map(text));
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_switch_by_command_under_live_traffic_strands_nothing_and_a_group_reads_log_after_log() {
    let ground = Ground::new("    failover: { consumer_drain: 30s }\n").await;
    // given a secondary that has records of its own, and a group that reads what is produced
    let direct = ClientConfig::new(ground.secondary.bootstrap().split(',').map(str::to_owned));
    produce(direct, "older", 30).await;
    let mut consumer = ground.consumer("group");
    settle(&ground, &mut consumer, "group").await;
    ground.until_polled(&[0, 1]);
    let (stop, stopped) = watch::channel(false);
    let producing = produce_until(&ground, stopped);
    let mut received = Logs::new();
    read_live(&mut consumer, &mut received, 200).await;

    // when
    let printed = switch(&ground, "secondary", &mut consumer, &mut received).await;

    // then
    let count = of_live(&received).values().map(Vec::len).sum::<usize>();
    read_live(&mut consumer, &mut received, count + 200).await;
    stop.send_replace(true);
    producing.await.expect("all acknowledged");
    let (before, after) = (of_live(&logs(&ground.primary).await), of_live(&logs(&ground.secondary).await));
    // What was under way when produces moved may be in both.
    let written = before.values().chain(after.values()).map(Vec::len).sum();
    read_live(&mut consumer, &mut received, written).await;
    assert!(printed.contains("(complete)"), "{printed}\n{}", ground.proxy.log());
    let status = ground.until("the drain", |s| !s["virtual_clusters"][0]["switches"][0]["drain"].is_null());
    let switch = &status["virtual_clusters"][0]["switches"][0];
    let reported = (&switch["to"], &switch["stranded"]["records"], &switch["drain"]["ended"]);
    assert_eq!(reported, (&"secondary".into(), &0.into(), &"complete".into()), "{switch:#}");
    assert!(after.values().all(|values| !values.is_empty()), "produces went on: {after:?}");
    for (partition, values) in before {
        let log: Vec<String> = [values, after[&partition].clone()].concat();
        assert_eq!(received[&partition], log, "partition {partition}: once each, log after log");
    }
    let line = r#"pointsman_consumer_drains_total{virtual_cluster="main",ended="complete"} 1"#;
    ground.proxy.until_metric(line);
}
