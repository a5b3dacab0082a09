//! What brokers are asked when routing met something unknown.

use crate::support::{Brokers, Control, config};
use pointsman_core::observe::signal::Signal;

#[tokio::test]
async fn a_client_that_names_unknown_topics_makes_nobody_ask_for_all_topics() {
    // given
    let (primary, secondary) = (Brokers::start("a", 1).await, Brokers::start("b", 1).await);
    let mut control = Control::start(config(&primary, &secondary)).await;
    control.until_active("primary").await;
    control.until_status("topics", |s| s.clusters[0].topics == 1).await;
    // when
    for round in 0..10 {
        let asked = primary.asked_for().len();
        let topics = vec![format!("gone-{round}").into()];
        control.signals.send(Signal::TopologyStale { cluster: "primary".into(), topics }).await.unwrap();
        control.until_status("a question", |_| primary.asked_for().len() > asked).await;
    }
    // then
    let of_all = primary.asked_for().iter().filter(|topics| topics.is_empty()).count();
    assert!(of_all < 5, "at the start, and when the cluster became active: {:?}", primary.asked_for());
    control.stop().await;
}

#[tokio::test]
async fn a_topic_that_was_made_is_known_as_soon_as_somebody_names_it() {
    let (primary, secondary) = (Brokers::start("a", 1).await, Brokers::start("b", 1).await);
    let mut control = Control::start(config(&primary, &secondary)).await;
    control.until_active("primary").await;
    control.until_status("topics", |s| s.clusters[0].topics == 1).await;
    // when
    primary.set_topics(&[("orders", 6), ("new", 2)]);
    let signal = Signal::TopologyStale { cluster: "primary".into(), topics: vec!["new".into()] };
    control.signals.send(signal).await.unwrap();
    // then
    control.until_status("the new topic", |s| s.clusters[0].topics == 2).await;
    control.stop().await;
}
