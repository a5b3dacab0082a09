//! A mesh whose chains are both on their standbys, before and after a restart.

use super::{chains::Chains, readers::starts, visit_all};
use crate::support::raw::Raw;
use pointsman_wire::Struct;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_restart_on_the_standbys_the_first_clusters_are_read_and_get_commits() {
    let mut chains = Chains::start().await;
    let visits = visit_all(&mut chains).await;

    chains.crash();

    for records in visits {
        chains.commit("group", &starts(&records));
        assert_eq!(chains.positions("group"), starts(&records));
    }
    chains.assert_exact();
    let log = chains.ground.proxy.log();
    assert!(!log.contains("correlation id"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_shows_a_topic_on_the_chain_of_its_route() {
    let chains = Chains::start().await;

    for name in ["old", "new"] {
        chains.cluster(name).create_topic("new-topic", 1, 1, &[]).expect("a topic");
    }

    let proxy = &chains.ground.proxy;
    let mut client = Raw::new(proxy.bootstrap().parse().expect("an address"), None);
    let topics = vec![Struct::new().with("Name", "new-topic")];
    client.call(3, 9, &Struct::new().with("Topics", topics)).expect("metadata");
    let text = chains.exits("offsets new-topic --json", 0);
    assert!(text.contains(r#""cluster":"new""#), "{text}");
}
