//! A group with `latest` that reads a migrated topic, and that a failover meets before its first commit.

use super::chains::Chains;
use crate::support::ground::{LIMIT, TOPIC, read, settle};
use pointsman_sandbox::client::{Consumer, ConsumerConfig, Event, Reset};
use std::time::Duration;
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_without_a_commit_continues_where_it_began_on_a_former_chain() {
    // Given a member that has begun between two migrations, commits nothing, and is slow to notice a switch.
    let mut chains = Chains::start().await;
    chains.write("history").await;
    chains.migrate("new");
    chains.write("history").await;
    let mut config = ConsumerConfig::new(chains.client("reader"), "readers", TOPIC);
    config.reset = Reset::Latest;
    config.commit_interval = Duration::from_secs(3_600);
    config.heartbeat_interval = Duration::from_secs(3);
    let mut consumer = Consumer::start(config);
    settle(&chains.ground, &mut consumer, "readers").await;
    chains.run("migrate back orders");
    // A job asks single chains for their offsets. These are no beginnings.
    chains.run("migrate orders --to new --dry-run");
    chains.until_polled();

    // When its coordinator is lost, and records are written at once.
    chains.kill("old");
    let during = chains.write("during").await.into_iter().map(|entry| entry.value).collect();

    // Then its new assignment has all of them, and nothing from before it began.
    let assigned = async { while !matches!(consumer.next().await, Event::Assigned(_)) {} };
    assert!(timeout(LIMIT, assigned).await.is_ok(), "{}", chains.ground.proxy.log());
    let got = read(&mut consumer, &during).await;
    assert!(got.iter().any(|value| value.starts_with("readers-settle")), "{got:?}");
    assert!(!got.iter().any(|value| value.starts_with("history")), "{got:?}");
}
