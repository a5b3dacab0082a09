//! Migrations to clusters that no route leads to, and with routes that rename topics.

use super::{
    Cluster, ClusterSpec, Ground, LIMIT, Load, PARTITIONS, Proxy, Raw, Struct, TOPIC, Value, back,
    block_in_place, commit, committed, expect, free_ports, fs, grows,
    lost_state::{assert_stops, restart, stored},
    member, offset_at, read, shows, there, write, written,
};

const PLAIN: &str = "chain: [old]";
const TENANT: &str = "routes: [{ topics: '*', as: 'a.*', chain: [old] }]";

/// The clusters `old`, `new` and `third`. `old` has the topic, under this name.
async fn ground(topic: &str, keys: &str) -> (Ground, Cluster) {
    let start = async |name| {
        let spec = ClusterSpec { strict_first_sequence: true, ..ClusterSpec::new(name, 1) };
        let cluster = Cluster::start(spec).await.expect("a sandbox");
        let health = "{ interval: 100ms, timeout: 20s }";
        (format!("  {name}: {{ bootstrap_servers: [{}], health: {health} }}\n", cluster.bootstrap()), cluster)
    };
    let [(old, primary), (new, secondary), (third, of_third)] =
        [start("old").await, start("new").await, start("third").await];
    primary.create_topic(topic, PARTITIONS, 1, &[]).expect("a topic");
    let port = free_ports(1).expect("a port")[0];
    let text = |admin| {
        format!(
            "admin: {{ listen: 127.0.0.1:{admin} }}\nstate: {{ file: state.json }}\nclusters:\n{old}{new}{third}\
             virtual_clusters:\n  main: {{ listen: 127.0.0.1:{port}, {keys} }}\n"
        )
    };
    let ground = Ground { primary, secondary, proxy: block_in_place(|| Proxy::start_on(vec![port], text)) };
    ground.until("a cluster serves", |status| status["virtual_clusters"][0]["active"].is_string());
    ground.until_polled(&[0]);
    (ground, of_third)
}

fn further_chains(ground: &Ground) -> Vec<String> {
    let status = ground.proxy.status();
    let chains = status["virtual_clusters"][0]["further_chains"].as_array().cloned().unwrap_or_default();
    chains.iter().map(|chain| chain["name"].as_str().expect("a name").to_owned()).collect()
}

fn edit_config(ground: &Ground, edit: impl FnOnce(String) -> String) {
    let file = ground.proxy.scratch.0.join("pointsman.yaml");
    fs::write(&file, edit(fs::read_to_string(&file).expect("a file"))).expect("a writable file");
}

fn without(cluster: &str) -> impl FnOnce(String) -> String {
    let start = format!("  {cluster}:");
    move |text| text.split_inclusive('\n').filter(|line| !line.starts_with(&start)).collect()
}

fn crash(ground: &mut Ground) {
    ground.proxy.process.kill();
    let state = stored(ground);
    restart(ground, state);
    shows(ground, "migrate status", "orders is on");
}

async fn grows_as(cluster: &Cluster, topic: &str) {
    let goal = written(cluster, topic).await + 30;
    let grown = async { while written(cluster, topic).await < goal {} };
    tokio::time::timeout(LIMIT, grown).await.expect("records arrive");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_virtual_cluster_migrates_under_traffic_to_two_clusters_and_back() {
    let (ground, third) = ground(TOPIC, PLAIN).await;
    let load = Load::start(&ground).await;

    there(&ground);
    grows(&ground.secondary).await;
    back(&ground);
    grows(&ground.primary).await;
    expect(&ground, "evacuate old --to third --create --pause 0", 0, "orders moved from old to third");
    grows(&third).await;

    load.finish(&ground).await;
    assert_eq!(further_chains(&ground), ["new", "third"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dry_run_and_a_refusal_add_no_chain() {
    let (ground, _third) = ground(TOPIC, PLAIN).await;

    expect(&ground, "migrate orders --to new --create --dry-run", 0, "orders can move from old to new");
    expect(&ground, "evacuate old --to new --create --dry-run", 0, "orders can move from old to new");
    expect(&ground, "migrate orders --to new", 1, "new does not have it");
    expect(&ground, "evacuate old --to fourth", 1, "name one of new, old, third");
    expect(&ground, "evacuate old --to old", 1, "cluster old is in the target");

    assert_eq!(further_chains(&ground), [""; 0]);
    assert!(stored(&ground).expect("a state").starts_with(b"{\"format\":1"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_added_chain_outlasts_a_crash_a_lost_state_and_a_reload_but_no_older_state_is_served() {
    let (mut ground, _third) = ground(TOPIC, PLAIN).await;
    let backup = stored(&ground);
    write(&ground, &[10, 20]).await;
    commit(&ground, "idle", 1);
    there(&ground);
    assert_eq!(write(&ground, &[30]).await, [2]);

    crash(&mut ground);
    assert_eq!(write(&ground, &[40]).await, [3]);
    restart(&mut ground, backup);
    assert_stops(&mut ground);
    restart(&mut ground, None);
    shows(&ground, "migrate status", "orders is on new");
    edit_config(&ground, without("third"));
    expect(&ground, "reload", 0, "cluster third: removed");
    edit_config(&ground, without("new"));
    expect(&ground, "reload", 1, "the migrated topic orders needs");

    assert_eq!(write(&ground, &[50]).await, [4]);
    assert_eq!([-2, 25, -1].map(|time| offset_at(&ground, time)), [0, 2, 5]);
    assert_eq!((committed(&ground, "idle"), written(&ground.secondary, TOPIC).await), (1, 3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_an_evacuation_the_target_is_the_only_cluster_and_offsets_continue() {
    let (mut ground, _third) = ground(TOPIC, PLAIN).await;
    write(&ground, &[10, 20]).await;
    expect(&ground, "evacuate old --to new --create", 0, "orders moved from old to new");
    write(&ground, &[30]).await;
    commit(&ground, "billing", 3);
    expect(&ground, "migrate retire orders --force", 0, "");

    edit_config(&ground, |text| without("old")(text).replace(PLAIN, "chain: [new]"));
    crash(&mut ground);

    assert_eq!(write(&ground, &[40]).await, [3]);
    assert_eq!((offset_at(&ground, -2), committed(&ground, "billing")), (2, 3));
    assert_eq!(further_chains(&ground), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_with_one_log_migrates_after_a_switch_and_is_restored_from_its_copies() {
    let (mut ground, third) = ground(TOPIC, "chain: [old, third], positions: one_log").await;
    third.create_topic(TOPIC, PARTITIONS, 1, &[]).expect("a topic");
    ground.until_polled(&[0, 2]);
    let mut all = ground.produce("old", 6).await;
    expect(&ground, "switch --to third", 0, "");
    all.extend(ground.produce("third", 6).await);
    expect(&ground, "migrate orders --to third", 1, "cluster third is in the chain old");

    there(&ground);
    all.extend(ground.produce("new", 6).await);
    let end = offset_at(&ground, -1);
    commit(&ground, "idle", end);
    restart(&mut ground, None);
    shows(&ground, "migrate status", "orders is on new");
    assert_eq!((offset_at(&ground, -1), committed(&ground, "idle")), (end, end));
    back(&ground);
    all.extend(ground.produce("back", 6).await);

    assert_eq!(read(&mut member(&ground, "late"), &all).await.len(), all.len());
    assert_eq!(written(&ground.secondary, TOPIC).await, 6);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tenant_keeps_its_prefix_its_records_and_its_commits_on_another_cluster() {
    let (mut ground, _third) = ground("a.orders", TENANT).await;
    ground.secondary.create_topic(TOPIC, 1, 1, &[]).expect("a topic of another tenant");
    let load = Load::start(&ground).await;
    commit(&ground, "idle", 1);

    expect(&ground, "evacuate old --to new --create", 0, "orders moved from old@a. to new@a.");
    grows_as(&ground.secondary, "a.orders").await;
    expect(&ground, "migrate orders --to old", 0, "orders moved from new@a. to old@a.");
    grows_as(&ground.primary, "a.orders").await;
    expect(&ground, "migrate back orders", 0, "orders moved from old@a. to new@a.");
    drop(load.finish(&ground).await);
    let end = offset_at(&ground, -1);
    commit(&ground, "done", end);
    crash(&mut ground);

    assert_eq!(
        [offset_at(&ground, -1), committed(&ground, "done"), committed(&ground, "idle")],
        [end, end, 1]
    );
    assert_eq!(written(&ground.secondary, TOPIC).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_migrates_to_and_from_a_route_that_renames_it_if_it_has_a_name_there() {
    let routes = "routes: [{ topics: 'new-*', as: 'a.new-*', chain: [new], name: tenant }, \
                  { topics: 'eu.*', as: '*', chain: [third], name: eu }]";
    let (ground, _third) = ground(TOPIC, &format!("{PLAIN}, {routes}")).await;
    let load = Load::start(&ground).await;
    commit(&ground, "idle", 1);
    expect(
        &ground,
        "migrate orders --to eu --create",
        1,
        "it lacks the prefix that `as` strips on third~eu.",
    );
    expect(&ground, "migrate orders --to new --create", 1, "shows the names of all tenants");

    expect(&ground, "migrate orders --to tenant --create", 0, "orders moved from old to new@a.");
    grows_as(&ground.secondary, "a.orders").await;
    commit(&ground, "young", 2);
    expect(&ground, "migrate back orders", 0, "orders moved from new@a. to old");
    grows(&ground.primary).await;

    load.finish(&ground).await;
    assert_eq!(["idle", "young"].map(|group| committed(&ground, group)), [1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_migrates_after_the_only_migrated_one_was_deleted_and_forgotten() {
    let (ground, _third) = ground(TOPIC, PLAIN).await;
    ground.primary.create_topic("gone", 1, 1, &[]).expect("a topic");
    expect(&ground, "migrate gone --to new --create", 0, "gone moved from old to new");
    let deletion = Struct::new().with("TopicNames", vec![Value::from("gone")]).with("TimeoutMs", 10_000);
    block_in_place(|| Raw::new(ground.secondary.addresses()[0], None).call(20, 4, &deletion))
        .expect("an answer");
    expect(&ground, "migrate retire gone --force", 0, "");
    expect(&ground, "migrate status", 0, "no topic was migrated");
    write(&ground, &[10]).await;

    there(&ground);

    assert_eq!((write(&ground, &[20]).await, written(&ground.secondary, TOPIC).await), (vec![1], 1));
}
