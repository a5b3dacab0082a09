//! A group with `latest` that a failover meets before its first commit.

use crate::support::ground::{Ground, LIMIT, TOPIC, read, settle};
use pointsman_sandbox::client::{Consumer, ConsumerConfig, Event, Reset};
use std::time::Duration;
use tokio::{task::block_in_place, time::timeout};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_without_a_commit_gets_what_was_written_before_it_rejoined() {
    let ground = Ground::new("    positions: one_log\n    failover: { failback: manual }\n").await;
    // Given a member that reads, commits nothing, and is slow to notice a switch.
    let mut config = ConsumerConfig::new(ground.client("reader"), "readers", TOPIC);
    config.reset = Reset::Latest;
    config.commit_interval = Duration::from_secs(3_600);
    config.heartbeat_interval = Duration::from_secs(3);
    let mut consumer = Consumer::start(config);
    settle(&ground, &mut consumer, "readers").await;
    ground.until_polled(&[0, 1]);

    // When the primary is lost, and records are written at once.
    (0..3).for_each(|broker| ground.primary.kill(broker));
    block_in_place(|| ground.proxy.wait_active("secondary", LIMIT));
    let during = ground.produce("during", 60).await;

    // Then its new assignment has all of them.
    let assigned = async { while !matches!(consumer.next().await, Event::Assigned(_)) {} };
    assert!(timeout(LIMIT, assigned).await.is_ok(), "{}", ground.proxy.log());
    let got = read(&mut consumer, &during).await;
    assert!(got.iter().all(|value| during.contains(value)), "{got:?}");
}
