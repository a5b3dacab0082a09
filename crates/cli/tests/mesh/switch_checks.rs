//! The topics over which `pointsman switch` refuses, and the time line that it leaves.

use super::{Ground, TOPIC, expect, shows, standbys::restart};
use crate::support::ground::start;
use pointsman_sandbox::client::{ClientConfig, Producer, ProducerConfig};
use tokio::task::block_in_place;

const SWITCH: &str = "switch --to secondary";

/// Only the primary has the topics `extra`, each with a record. `more`: lines of the virtual cluster.
async fn ground(extra: &[&str], more: &str) -> Ground {
    let (primary, secondary) = (start("primary").await, start("secondary").await);
    for topic in extra {
        primary.create_topic(topic, 1, 3, &[]).expect("a topic");
        let client = ClientConfig::new(primary.bootstrap().split(','));
        let producer = Producer::start(ProducerConfig::new(client, topic));
        producer.send(0, None, Some("x".into())).await.expect("acknowledged");
    }
    let ground = block_in_place(|| Ground::on(primary, secondary, "20s", more));
    ground.until_polled(&[0, 1]);
    ground
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_that_was_just_created_is_not_missing() {
    // Several, because a regular poll may come between two commands.
    let topics = ["a", "b", "c", "d"];
    let ground = ground(&topics, "").await;

    for (created, topic) in topics.into_iter().enumerate() {
        expect(&ground, SWITCH, 1, &format!("differs in {} topic", topics.len() - created));
        ground.secondary.create_topic(topic, 1, 3, &[]).expect("a topic");
    }

    expect(&ground, SWITCH, 0, "secondary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_topics_that_are_routed_to_the_chain_count() {
    for (elsewhere, code, words) in [(TOPIC, 1, "extra: missing"), ("extra", 0, "secondary")] {
        let ground = ground(
            &["extra"],
            &format!("    routes: [{{ topics: {elsewhere}, name: alone, chain: [primary] }}]\n"),
        )
        .await;
        let status = ground.proxy.status();

        expect(&ground, SWITCH, code, words);

        assert_eq!(status["virtual_clusters"][0]["topic_differences"][0]["total"], code);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_switch_after_a_restart_has_its_time_line() {
    let mut ground = ground(&[], "state: { file: state.json }\n").await;
    restart(&mut ground);
    ground.proxy.until_quorum(0);
    ground.proxy.until_quorum(1);

    expect(&ground, SWITCH, 0, "secondary");

    shows(&ground, "/v1/timelines", "verdict");
    let lines = ground.proxy.get("/v1/timelines").expect("time lines");
    assert!(lines.contains("\"fence\""), "{lines}");
}
