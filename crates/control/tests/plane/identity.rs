//! Brokers that are none of the cluster that the configuration has them in.

use crate::support::{Brokers, Control, config};
use pointsman_core::config::Bootstrap;

#[tokio::test]
async fn a_broker_of_another_cluster_does_not_count_and_its_metadata_is_not_used() {
    // given
    let (primary, secondary) = (Brokers::start("a", 2).await, Brokers::start("b", 1).await);
    secondary.set_topics(&[("foreign", 3)]);
    let mut config = config(&primary, &secondary);
    config.clusters[0].bootstrap = Bootstrap::Static([secondary.addresses(), primary.addresses()].concat());
    // when
    let mut control = Control::start(config).await;
    control.until_active("primary").await;
    control.until_brokers(0, "unhealthy", 1).await;
    // then
    let status =
        control.until_status("topics", |s| s.clusters[0].topics > 0 && s.clusters[0].healthy == 2).await;
    let strange = status.clusters[0].brokers.iter().find(|b| b.state == "unhealthy").expect("one");
    assert_eq!(strange.address, secondary.addresses()[0].to_string());
    assert!(strange.reason.as_ref().is_some_and(|r| r.contains("belongs to the cluster b")), "{strange:?}");
    let topology = control.snapshots.borrow().clusters[0].topology.load();
    assert_eq!((topology.brokers.len(), topology.topics.contains_key("foreign")), (2, false));
    control.stop().await;
}

#[tokio::test]
async fn a_listener_of_pointsman_is_no_broker_of_a_cluster() {
    // given
    let (primary, secondary) = (Brokers::start("a", 1).await, Brokers::start("b", 1).await);
    let control = Control::start(config(&primary, &secondary)).await;
    let shown: &'static str = control.main().cluster_id.to_string().leak();
    control.stop().await;
    // when
    let listener = Brokers::start(shown, 1).await;
    let control = Control::start(config(&listener, &secondary)).await;
    control.until_brokers(0, "unhealthy", 1).await;
    // then
    let status = control.status().await;
    let reason = status.clusters[0].brokers[0].reason.clone().unwrap_or_default();
    assert!(reason.contains("listener of Pointsman for the virtual cluster main"), "{reason}");
    control.stop().await;
}

#[tokio::test]
async fn two_clusters_of_a_chain_that_are_one_are_told() {
    let both = Brokers::start("a", 1).await;
    let control = Control::start(config(&both, &both)).await;
    let reported = |notes: &[String]| notes.iter().any(|n| n.contains("the same cluster as primary"));
    let status = control.until_status("a note", |s| reported(&s.clusters[1].notes)).await;
    assert!(!reported(&status.clusters[0].notes));
    control.stop().await;
}
