//! A new version takes the place of the old one under load, as Kubernetes and systemd do it: SIGTERM, the end, a new start with the
//! same state. Applications notice nothing but a pause.

use crate::support::{
    ground::{Ground, LIMIT, PARTITIONS, TOPIC, produce_until, settle},
    spawn,
};
use pointsman_sandbox::client::{Admin, ClientConfig, Consumer, Event, batch::StoredRecord};
use std::collections::BTreeMap;
use tokio::{sync::watch, task::block_in_place, time::timeout};

fn live(record: StoredRecord) -> Option<String> {
    let value = String::from_utf8_lossy(&record.record.value.unwrap_or_default()).into_owned();
    value.starts_with("live").then_some(value)
}

/// Reads until so many records of the producer have come. An error of the client is one of the application.
async fn read_live(consumer: &mut Consumer, received: &mut BTreeMap<String, usize>, count: usize) {
    let all = async {
        while received.len() < count {
            match consumer.next().await {
                Event::Records { records, .. } => {
                    records.into_iter().filter_map(live).for_each(|v| *received.entry(v).or_default() += 1);
                }
                Event::Error(error) => panic!("the consumer has an error: {error}"),
                Event::Assigned(_) | Event::Note(_) => {}
            }
        }
    };
    let in_time = timeout(LIMIT, all).await.is_ok();
    assert!(in_time, "of {count} records there came {}", received.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn applications_get_no_error_when_the_process_is_replaced() {
    // given
    let mut ground = Ground::new("").await;
    let mut consumer = ground.consumer("group");
    settle(&ground, &mut consumer, "group").await;
    let (stop, stopped) = watch::channel(false);
    let producing = produce_until(&ground, stopped);
    let mut received = BTreeMap::new();
    read_live(&mut consumer, &mut received, 500).await;

    // when
    let proxy = &mut ground.proxy;
    let before = block_in_place(|| proxy.status());
    proxy.process.terminate();
    let exit = block_in_place(|| proxy.process.wait_exit(LIMIT)).expect("an end");
    let log = proxy.log();
    let scratch = &proxy.scratch.0;
    proxy.process = spawn(&scratch.join("pointsman.yaml"), scratch);
    block_in_place(|| proxy.wait_active("primary", LIMIT));

    // then
    let seen = received.len();
    read_live(&mut consumer, &mut received, seen + 500).await;
    stop.send_replace(true);
    let count = producing.await.expect("all acknowledged");
    read_live(&mut consumer, &mut received, count).await;
    assert_eq!(exit.code(), Some(0), "{log}");
    assert!(log.contains("stopped") && !log.contains("were cut"), "{log}");
    let after = block_in_place(|| ground.proxy.status());
    assert!(after["generation"].as_u64() >= before["generation"].as_u64(), "the state was kept: {after:#}");
    let admin = Admin::new(ClientConfig::new(ground.primary.bootstrap().split(',').map(str::to_owned)));
    let mut written = 0;
    for partition in 0..i32::try_from(PARTITIONS).expect("small") {
        let records = admin.read_partition(TOPIC, partition).await.expect("a log");
        written += records.into_iter().filter_map(live).count();
    }
    assert_eq!(written, count, "every record once");
}
