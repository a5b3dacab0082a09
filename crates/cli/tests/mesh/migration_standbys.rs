//! Migrations between chains that switch and fail over. Records reach a standby only when a test replicates them.

use super::{
    Cluster, ClusterSpec, Ground, LIMIT, PARTITIONS, Proxy, Raw, TOPIC, back, call, commit, expect, expire,
    grows, member, produce_until, read, reads_exactly, run, shows, spawn, there, until,
};
use pointsman_sandbox::client::{
    ClientConfig, Consumer, ConsumerConfig, Mirror, MirrorConfig, Producer, ProducerConfig, batch::Record,
};
use pointsman_testkit::kafka::free_ports;
use pointsman_wire::{Struct, Value};
use std::collections::BTreeSet;
use tokio::{sync::watch, task::block_in_place};

const IDENTICAL: &str = "replication: identical_offsets\n    failover: { failback: manual, catch_up: 20s }";
const NAMES: [&str; 4] = ["old", "new", "old-standby", "new-standby"];

/// The chains `[old, old-standby]` and `[new, new-standby]`, and their two standbys. `more`: lines of the virtual cluster.
async fn chains(more: &str) -> (Ground, [Cluster; 2]) {
    routed("{ topics: 'new-*', chain: [new, new-standby] }", more).await
}

/// The same clusters with other routes. The first one has to lead to `new`.
async fn routed(routes: &str, more: &str) -> (Ground, [Cluster; 2]) {
    let start = async |name| {
        let cluster = Cluster::start(ClusterSpec::new(name, 1)).await.expect("a sandbox");
        cluster.create_topic(TOPIC, PARTITIONS, 1, &[]).expect("a topic");
        cluster.create_topic("new-1", 2, 1, &[]).expect("a topic");
        cluster.create_topic("changelog", 1, 1, &[("cleanup.policy", "compact")]).expect("a topic");
        cluster
    };
    let all = [start(NAMES[0]).await, start(NAMES[1]).await, start(NAMES[2]).await, start(NAMES[3]).await];
    let line = |(name, cluster): (&str, &Cluster)| {
        let servers = cluster.bootstrap();
        format!(
            "  {name}: {{ bootstrap_servers: [{servers}], health: {{ interval: 100ms, timeout: 20s }} }}\n"
        )
    };
    let clusters: String = NAMES.into_iter().zip(&all).map(line).collect();
    let port = free_ports(1).expect("a port")[0];
    let text = |admin| {
        format!(
            "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: {{ file: state.json }}\nclusters:\n{clusters}virtual_clusters:\n  main:\n    \
             listen: 127.0.0.1:{port}\n    chain: [old, old-standby]\n    routes: [{routes}]\n    \
             {more}\n"
        )
    };
    let [primary, secondary, of_old, of_new] = all;
    let ground = Ground { primary, secondary, proxy: block_in_place(|| Proxy::start_on(vec![port], text)) };
    until_active(&ground, ["old", "new"]);
    (0..NAMES.len()).for_each(|cluster| ground.proxy.until_quorum(cluster));
    until_polled(&ground);
    (ground, [of_old, of_new])
}

fn until_active(ground: &Ground, [old, new]: [&str; 2]) {
    ground.until("these clusters serve", |status| {
        let main = &status["virtual_clusters"][0];
        main["active"] == old && main["further_chains"][0]["active"] == new
    });
}

fn until_polled(ground: &Ground) {
    ground.until_polled(&[0, 1, 2, 3]);
}

async fn mirror(from: &Cluster, to: &Cluster, groups: &[&str]) -> Mirror {
    let [from, to] = [from, to].map(|cluster| ClientConfig::new([cluster.bootstrap()]));
    let groups = groups.iter().map(|group| (*group).to_owned()).collect();
    let config = MirrorConfig { from, to, topic: TOPIC.into(), groups, pipeline: 16 };
    Box::pin(Mirror::start(config)).await.expect("a mirror")
}

/// Copies what a cluster has now.
async fn replicate(from: &Cluster, to: &Cluster, groups: &[&str]) {
    let mirror = mirror(from, to, groups).await;
    Box::pin(mirror.wait_equal(LIMIT)).await.expect("equal logs");
    mirror.stop().await.expect("the commits are copied");
}

pub(super) fn restart(ground: &mut Ground) {
    ground.proxy.final_log();
    let directory = ground.proxy.scratch.0.clone();
    ground.proxy.process = spawn(&directory.join("pointsman.yaml"), &directory);
}

async fn a_new_group_reads_each_once(ground: &Ground, group: &str, all: &BTreeSet<String>) {
    assert_eq!(read(&mut member(ground, group), all).await.len(), all.len());
}

/// The committed offset of partition 0.
fn position(ground: &Ground, group: &str) -> i64 {
    let topics = vec![Struct::new().with("Name", TOPIC).with("PartitionIndexes", vec![Value::from(0)])];
    call(ground, 9, 7, &Struct::new().with("GroupId", group).with("Topics", topics)).int("CommittedOffset")
}

fn epoch(ground: &Ground) -> i32 {
    call(ground, 3, 9, &Struct::new().with("Topics", vec![Struct::new().with("Name", TOPIC)]))
        .i32("LeaderEpoch")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_migrates_between_standbys_and_both_chains_switch_back() {
    let (ground, [of_old, of_new]) = chains(IDENTICAL).await;
    let mut all = ground.produce("a", 6).await;
    replicate(&ground.primary, &of_old, &[]).await;
    expect(&ground, "switch --to old-standby", 0, "");
    expect(&ground, "switch --to new-standby", 0, "");
    until_active(&ground, ["old-standby", "new-standby"]);
    all.extend(ground.produce("b", 6).await);
    let first = epoch(&ground);

    there(&ground);

    all.extend(ground.produce("c", 6).await);
    let second = epoch(&ground);
    replicate(&of_old, &ground.primary, &[]).await;
    replicate(&of_new, &ground.secondary, &[]).await;
    expect(&ground, "switch --to old", 0, "");
    expect(&ground, "switch --to new", 0, "");
    until_active(&ground, ["old", "new"]);
    all.extend(ground.produce("d", 6).await);
    assert!(first < second && second < epoch(&ground));
    a_new_group_reads_each_once(&ground, "all", &all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_switch_at_the_same_time_as_a_migration_loses_and_repeats_nothing() {
    let ((ground, [of_old, _of_new]), (stop, stopped)) = (chains(IDENTICAL).await, watch::channel(false));
    let _mirror = mirror(&ground.primary, &of_old, &[]).await;
    let (producer, admin) = (produce_until(&ground, stopped), ground.proxy.admin);
    grows(&of_old).await;

    let switch = std::thread::spawn(move || run(admin, "switch --to old-standby"));
    there(&ground);

    let (code, text) = block_in_place(|| switch.join()).expect("it ends");
    assert_eq!(code, 0, "{text}");
    grows(&ground.secondary).await;
    stop.send_replace(true);
    let count = producer.await.expect("all are acknowledged");
    reads_exactly(&mut member(&ground, "all"), Vec::new(), count).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_switch_of_a_third_chain_does_not_end_a_migration() {
    let routes = "{ topics: 'new-*', chain: [new] }, { topics: 'other-*', chain: [new-standby] }";
    let (ground, [_of_old, target]) = routed(routes, IDENTICAL).await;
    there(&ground);
    // The job has read the placements, and waits for its target.
    target.pause(0);
    let (admin, state) = (ground.proxy.admin, ground.proxy.scratch.0.join("state.json"));
    let migration = std::thread::spawn(move || run(admin, "migrate new-1 --to new-standby"));
    shows(&ground, "/v1/virtual-clusters/main/migrations", "running");

    expect(&ground, "switch --to old-standby", 0, "");
    until(|| {
        let text = std::fs::read_to_string(&state).map_err(|error| error.to_string())?;
        if text.contains("id_read_on") { Ok(()) } else { Err(text) }
    });
    target.resume(0);

    let (code, text) = block_in_place(|| migration.join()).expect("it ends");
    assert!(code == 0 && text.contains("new-1 moved from new to new-standby"), "{text}");
    let all = ground.produce("a", 3).await;
    a_new_group_reads_each_once(&ground, "all", &all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_and_commits_outlast_a_failover_of_both_chains_and_a_restart() {
    let (mut ground, [of_old, of_new]) = chains(IDENTICAL).await;
    let mut all = ground.produce("a", 6).await;
    commit(&ground, "idle", 1);
    replicate(&ground.primary, &of_old, &["idle"]).await;
    there(&ground);
    all.extend(ground.produce("b", 6).await);
    commit(&ground, "young", 3);
    replicate(&ground.secondary, &of_new, &["young"]).await;
    until_polled(&ground);

    ground.primary.kill(0);
    ground.secondary.kill(0);

    until_active(&ground, ["old-standby", "new-standby"]);
    all.extend(ground.produce("c", 6).await);
    assert_eq!(["idle", "young"].map(|group| position(&ground, group)), [1, 3]);
    a_new_group_reads_each_once(&ground, "before", &all).await;

    restart(&mut ground);

    until_active(&ground, ["old-standby", "new-standby"]);
    all.extend(ground.produce("d", 6).await);
    assert_eq!(["idle", "young"].map(|group| position(&ground, group)), [1, 3]);
    a_new_group_reads_each_once(&ground, "after", &all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_wait_for_old_records_that_the_standby_lacks() {
    let (ground, [of_old, _of_new]) = chains(IDENTICAL).await;
    let mut all = ground.produce("a", 3).await;
    replicate(&ground.primary, &of_old, &[]).await;
    all.extend(ground.produce("b", 6).await);
    there(&ground);
    all.extend(ground.produce("c", 3).await);
    until_polled(&ground);

    ground.primary.kill(0);

    until_active(&ground, ["old-standby", "new"]);
    let partition = Struct::new().with("FetchOffset", 2_i64).with("PartitionMaxBytes", 1 << 20);
    let topic = Struct::new().with("Topic", TOPIC).with("Partitions", vec![partition]);
    let fetch = Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]);
    let mut client = Raw::new(ground.proxy.bootstrap().parse().expect("an address"), None);
    // A connection that took the span for finished would get the next one with its second Fetch.
    for _ in 0..3 {
        let size = until(|| {
            let answer = client.call(1, 11, &fetch)?;
            let mut partitions = answer.structs("Responses").flat_map(|topic| topic.structs("Partitions"));
            let found = partitions.find(|found| found.i16("ErrorCode") == 0);
            found
                .map(|found| found.bytes("Records").map_or(0, bytes::Bytes::len))
                .ok_or(format!("{answer:?}"))
        });
        assert_eq!(size, 0);
    }
    expect(&ground, "migrate retire orders", 1, "partition 0 ends at 1 on old-standby, expected 3");

    ground.primary.restart(0).await.expect("its port");
    until(|| match run(ground.proxy.admin, "switch --to old --force") {
        (0, _) => Ok(()),
        (_, text) => Err(text),
    });
    a_new_group_reads_each_once(&ground, "all", &all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_returns_when_the_standby_has_caught_up_and_then_fails_over() {
    let (ground, [of_old, _of_new]) = chains(IDENTICAL).await;
    let mut all = ground.produce("a", 3).await;
    there(&ground);
    all.extend(ground.produce("b", 3).await);
    let admin = ground.proxy.admin;
    let waiting = std::thread::spawn(move || run(admin, "migrate back orders"));
    shows(
        &ground,
        "/v1/virtual-clusters/main/migrations",
        "ends at 0 on the standby old-standby, expected 1",
    );
    run(admin, "migrate cancel");
    assert_eq!(block_in_place(|| waiting.join()).expect("it ends").0, 1);

    replicate(&ground.primary, &of_old, &[]).await;
    until_polled(&ground);
    back(&ground);
    ground.primary.kill(0);

    until_active(&ground, ["old-standby", "new"]);
    all.extend(ground.produce("c", 3).await);
    a_new_group_reads_each_once(&ground, "all", &all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_span_is_dropped_only_when_the_standby_has_lost_its_records_too() {
    let (ground, [of_old, _of_new]) = chains(IDENTICAL).await;
    ground.produce("a", 3).await;
    replicate(&ground.primary, &of_old, &[]).await;
    there(&ground);

    (0..2).for_each(|partition| expire(&ground.primary, partition, 1));
    expire(&of_old, 1, 1);

    shows(&ground, "migrate status", "with a dropped span: 1; with a span that is still read: 2");
    let spans = |partition: usize| {
        let text = ground.proxy.get("/v1/virtual-clusters/main/offsets/orders").expect("an answer");
        let offsets: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        offsets["partitions"][partition]["spans"].as_array().map(Vec::len)
    };
    assert_eq!([0, 1].map(spans), [Some(2), Some(1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_is_copied_from_the_active_standby_to_a_chain_without_one() {
    let (ground, [of_old, _of_new]) =
        routed("{ topics: 'new-*', chain: [new] }, { topics: 'x-*', chain: [new-standby] }", IDENTICAL).await;
    expect(&ground, "switch --to old-standby", 0, "");
    until_active(&ground, ["old-standby", "new"]);
    let record = Record::now(Some("key".into()), Some("value".into()));
    let producer = Producer::start(ProducerConfig::new(ground.client("app"), "changelog"));
    producer.queue(0, record).await.expect("queued").await.expect("acknowledged");

    expect(&ground, "migrate changelog --to new --copy", 0, "changelog moved");

    expect(&ground, "migrate retire changelog", 0, "may be deleted");
    for cluster in [&of_old, &ground.secondary] {
        assert_eq!(crate::mesh::written(cluster, "changelog").await, 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_moves_when_the_standby_of_the_target_has_its_copy_and_then_fails_over() {
    let (ground, [_of_old, of_new]) = chains(IDENTICAL).await;
    let producer = Producer::start(ProducerConfig::new(ground.client("app"), "changelog"));
    let write = async |value: &'static str| {
        let record = Record::now(Some(value.into()), Some(value.into()));
        producer.queue(0, record).await.expect("queued").await.expect("acknowledged").offset
    };
    write("before").await;
    let admin = ground.proxy.admin;
    let migration = std::thread::spawn(move || run(admin, "migrate changelog --to new --copy"));
    shows(&ground, "migrate status", "ends at 0 on the standby new-standby, expected 1");

    let [from, to] = [&ground.secondary, &of_new].map(|cluster| ClientConfig::new([cluster.bootstrap()]));
    let config = MirrorConfig { from, to, topic: "changelog".into(), groups: Vec::new(), pipeline: 16 };
    let _mirror = Box::pin(Mirror::start(config)).await.expect("a mirror");

    let (code, text) = block_in_place(|| migration.join()).expect("it ends");
    assert_eq!(code, 0, "{text}");
    ground.secondary.kill(0);
    until_active(&ground, ["old", "new-standby"]);
    assert_eq!(write("after").await, 1);
    let mut reader = Consumer::start(ConsumerConfig::new(ground.client("all"), "all", "changelog"));
    crate::mesh::read(&mut reader, ["before", "after"].map(String::from).into()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chains_with_a_common_cluster_are_refused() {
    let (ground, _standbys) = chains(IDENTICAL).await;
    there(&ground);
    let file = ground.proxy.scratch.0.join("pointsman.yaml");
    let text = std::fs::read_to_string(&file).expect("a file");
    for (from, to, message) in [
        ("[new, new-standby]", "[new, new-standby, old-standby]", "chains that share a cluster"),
        (IDENTICAL, "", "alone, or `replication: identical_offsets`"),
    ] {
        std::fs::write(&file, text.replace(from, to)).expect("a file");
        expect(&ground, "reload", 1, message);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_with_other_offsets_is_refused() {
    let (ground, _standbys) = chains("").await;
    expect(
        &ground,
        "migrate orders --to new",
        1,
        "[old, old-standby] has a standby, and a migration on a chain whose offsets change",
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_of_a_mesh_keeps_one_log_over_a_switch() {
    let (ground, [_of_old, of_new]) = chains("positions: one_log").await;
    let mut all = crate::mesh::produce(ground.client("producer"), "new-1", "before").await;

    expect(&ground, "switch --to new-standby", 0, "");

    until_active(&ground, ["old", "new-standby"]);
    all.extend(crate::mesh::produce(ground.client("producer"), "new-1", "after").await);
    assert_eq!(crate::mesh::written(&of_new, "new-1").await, 10);
    crate::mesh::read(&mut Consumer::start(ConsumerConfig::new(ground.client("all"), "all", "new-1")), all)
        .await;
}
