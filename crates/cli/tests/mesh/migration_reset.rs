//! Resets of running groups in a mesh, and groups that use a cluster directly.

use super::*;
use std::collections::BTreeSet;

fn member(client: ClientConfig, group: &str, topic: &str) -> Consumer {
    Consumer::start(ConsumerConfig {
        commit_interval: Duration::from_millis(50),
        heartbeat_interval: Duration::from_millis(500),
        ..ConsumerConfig::new(client, group, topic)
    })
}

/// Waits until a group has committed all of a topic. The member commits an event when it is asked for the next one.
async fn until_committed(admin: &Admin, (group, topic): (&str, &str), member: &mut Consumer) {
    let committed = async {
        while !admin.lag(group, topic).await.is_ok_and(|lag| lag.values().all(|of| of.records() == 0)) {
            let _ = tokio::time::timeout(Duration::from_millis(20), member.next()).await;
        }
    };
    tokio::time::timeout(LIMIT, committed).await.expect("the group commits everything");
}

/// A member of the group `outside` that has read and committed `orders` on a cluster, without Pointsman.
async fn outsider(ground: &Ground, cluster: &Cluster) -> Consumer {
    let client = ClientConfig::new(cluster.bootstrap().split(',').map(str::to_owned));
    let mut outsider = member(client, "outside", TOPIC);
    read(&mut outsider, &ground.produce("a", PARTITIONS).await).await;
    until_committed(&direct(cluster), ("outside", TOPIC), &mut outsider).await;
    outsider
}

fn restart(ground: &mut Ground) {
    let directory = ground.proxy.scratch.0.clone();
    ground.proxy.process.kill();
    ground.proxy.process = spawn(&directory.join("pointsman.yaml"), &directory);
}

fn set(values: &[&str]) -> BTreeSet<String> {
    values.iter().map(|value| (*value).to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_live_member_reads_a_topic_of_another_chain_again_from_the_target() {
    let ground = ground().await;
    ground.secondary.create_topic("new-1", 2, 2, &[("min.insync.replicas", "1")]).expect("a topic");
    let all = crate::mesh::produce(ground.client("producer"), "new-1", "a").await;
    let mut live = member(ground.client("live"), "live", "new-1");
    read(&mut live, &all).await;
    until_committed(&Admin::new(ground.client("admin")), ("live", "new-1"), &mut live).await;

    shows(&ground, "reset-offsets live --topic new-1:0 --to -2 --id replay --json", r#""id":"replay""#);

    assert_eq!(read(&mut live, &set(&["a-8"])).await, ["a-6", "a-8"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_live_member_goes_back_into_the_old_span_once_for_each_id() {
    let mut ground = ground().await;
    let mut live = member(ground.client("live"), "live", TOPIC);
    read(&mut live, &ground.produce("a", 2 * PARTITIONS).await).await;
    there(&ground);
    read(&mut live, &ground.produce("b", 2 * PARTITIONS).await).await;
    ground.until_committed("live", &mut live).await;
    let words = "reset-offsets live --topic orders:0 --to -3 --id replay --json";

    shows(&ground, words, r#""id":"replay""#);

    assert_eq!(read(&mut live, &set(&["a-3", "b-3"])).await, ["a-3", "b-0", "b-3"]);
    restart(&mut ground);
    let answer = until(|| match run(ground.proxy.admin, words) {
        (0, answer) => Ok(answer),
        (_, why) => Err(why),
    });
    assert!(answer.contains(r#""outcome":"repeated""#), "{answer}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_member_that_pointsman_has_not_seen_is_a_warning() {
    let ground = ground().await;
    let mut live = member(ground.client("live"), "live", TOPIC);
    read(&mut live, &ground.produce("first", PARTITIONS).await).await;
    ground.until_committed("live", &mut live).await;
    let migrate = "migrate orders --to new --create --dry-run";
    for words in [migrate, "reset-offsets live --topic orders --to earliest --dry-run"] {
        let text = until(|| match run(ground.proxy.admin, words) {
            (0, text) => Ok(text),
            (_, why) => Err(why),
        });
        assert!(!text.contains("warning"), "{text}");
    }

    let _outsider = outsider(&ground, &ground.primary).await;

    let warning = "warning: group \"outside\" has a member on old";
    shows(&ground, migrate, warning);
    shows(&ground, "reset-offsets outside --topic orders --to earliest --dry-run", warning);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_classic_member_is_refused_only_outside_the_home_chain_of_its_group() {
    let mut ground = ground().await;
    there(&ground);

    let _outsider = outsider(&ground, &ground.secondary).await;

    for words in ["migrate back orders", "reset-offsets outside --topic orders --to earliest"] {
        until(|| match run(ground.proxy.admin, &format!("{words} --dry-run")) {
            (1, text) if text.contains("connect it through Pointsman, or stop it") => Ok(()),
            other => Err(format!("{words}: {other:?}")),
        });
    }
    let file = ground.proxy.scratch.0.join("pointsman.yaml");
    let config = fs::read_to_string(&file).expect("the configuration");
    fs::write(&file, config.replace("chain: [new]", "chain: [new], groups: outside")).expect("a file");
    restart(&mut ground);
    shows(&ground, "migrate back orders --dry-run", "warning: group \"outside\" has a member on new");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_without_a_group_goes_back_into_the_old_span() {
    let ground = ground().await;
    ground.produce("a", 2 * PARTITIONS).await;
    there(&ground);
    ground.produce("b", 2 * PARTITIONS).await;
    let address = ground.proxy.bootstrap().split(',').next().and_then(|first| first.parse().ok());
    let (mut client, mut position) =
        (crate::support::raw::Raw::new(address.expect("an address"), None), None);
    until(|| client.poll_position(TOPIC, &mut position));

    shows(&ground, "reset-offsets --client-id raw --topic orders:0 --to offset 1 --json", "started");

    until(|| {
        client.poll_position(TOPIC, &mut position)?;
        let progress = ground.proxy.get("/v1/virtual-clusters/main/clients/raw/reset")?;
        if progress.contains("arrived") { Ok(()) } else { Err(progress) }
    });
    assert_eq!(position, Some(1));
}
