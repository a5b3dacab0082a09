//! A lost or outdated state file must not undo migrations.

use super::*;

/// Migrates the topic between two records, and waits until both clusters have a copy of the state.
async fn migrate(ground: &Ground) {
    write(ground, &[1]).await;
    there(ground);
    write(ground, &[2]).await;
    for cluster in [&ground.primary, &ground.secondary] {
        let admin = Admin::new(ClientConfig::new(cluster.bootstrap().split(',')));
        let mut looks = tokio::time::interval(Duration::from_millis(50));
        let copied = async {
            while admin.read_partition("__pointsman-main-migrations", 0).await.unwrap_or_default().is_empty()
            {
                looks.tick().await;
            }
        };
        tokio::time::timeout(LIMIT, Box::pin(copied)).await.expect("a copy of the state");
    }
}

/// Starts Pointsman again with this state file, or without one.
pub(super) fn restart(ground: &mut Ground, state: Option<Vec<u8>>) {
    ground.proxy.process.kill();
    let directory = &ground.proxy.scratch.0;
    let file = directory.join("state.json");
    state.map_or_else(|| fs::remove_file(&file), |state| fs::write(&file, state)).expect("a writable file");
    ground.proxy.process = spawn(&directory.join("pointsman.yaml"), directory);
}

pub(super) fn stored(ground: &Ground) -> Option<Vec<u8>> {
    Some(fs::read(ground.proxy.scratch.0.join("state.json")).expect("a state"))
}

pub(super) fn assert_stops(ground: &mut Ground) {
    assert_stops_with(ground, "misses a migration of topic orders");
}

fn assert_stops_with(ground: &mut Ground, reason: &str) {
    let exit = block_in_place(|| ground.proxy.process.wait_exit(LIMIT)).expect("it ends");
    let log = ground.proxy.log();
    assert!(exit.code() == Some(1) && log.contains(reason), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_state_is_restored_from_the_clusters() {
    let mut ground = ground().await;
    migrate(&ground).await;
    let end = offset_at(&ground, -1);
    commit(&ground, "billing", end);

    restart(&mut ground, None);

    shows(&ground, "migrate status", "orders is on new");
    assert_eq!(
        (offset_at(&ground, -2), offset_at(&ground, -1), committed(&ground, "billing")),
        (0, end, end)
    );
    assert!(ground.proxy.log().contains("the stored state is missing: restored from"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_from_before_a_migration_is_refused() {
    let mut ground = ground().await;
    let backup = stored(&ground);
    migrate(&ground).await;

    restart(&mut ground, backup);

    assert_stops(&mut ground);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_without_state_and_clusters_stops_when_a_cluster_shows_a_migration() {
    let mut ground = ground().await;
    migrate(&ground).await;
    for broker in 0..2 {
        ground.primary.kill(broker);
        ground.secondary.kill(broker);
    }
    restart(&mut ground, None);
    shows(&ground, "/v1/virtual-clusters/main/migrations", "jobs");

    for broker in 0..2 {
        ground.primary.restart(broker).await.expect("it starts");
    }

    assert_stops(&mut ground);
    let begun_anew = stored(&ground);
    restart(&mut ground, begun_anew);
    assert_stops(&mut ground);
    restart(&mut ground, None);
    shows(&ground, "status", "no copy of the state on new");
    shows(&ground, "migrate status", "orders is on new");
}

/// Ends Pointsman, and makes this text the newest copy on both clusters.
async fn leave_copy(ground: &mut Ground, text: &[u8]) {
    ground.proxy.process.kill();
    for cluster in [&ground.primary, &ground.secondary] {
        let client = ClientConfig::new(cluster.bootstrap().split(','));
        let producer = Producer::start(ProducerConfig::new(client, "__pointsman-main-migrations"));
        let record = Record::now(None, Some(Bytes::from([b"0 1 test\n".as_slice(), text].concat())));
        producer.queue(0, record).await.expect("queued").await.expect("acknowledged");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stale_state_is_refused_at_every_start_and_replaces_no_copy() {
    let mut ground = ground().await;
    migrate(&ground).await;
    let backup = stored(&ground);
    back(&ground);
    let newest = stored(&ground).expect("a state");
    leave_copy(&mut ground, &newest).await;
    for broker in 0..2 {
        ground.primary.kill(broker);
        ground.secondary.kill(broker);
    }
    restart(&mut ground, backup);
    shows(&ground, "/v1/virtual-clusters/main/migrations", "jobs");

    for broker in 0..2 {
        ground.primary.restart(broker).await.expect("it starts");
    }

    assert_stops(&mut ground);
    let with_higher_generation = stored(&ground);
    restart(&mut ground, with_higher_generation);
    assert_stops(&mut ground);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_another_installation_is_neither_replaced_nor_restored() {
    let mut ground = ground().await;
    migrate(&ground).await;
    let own = stored(&ground);
    let text = String::from_utf8(own.clone().expect("a state")).expect("text");
    let foreign = text.replace("\"new\"", "\"theirs\"").replace("\"orders\"", "\"bills\"");
    let file: serde_json::Value = serde_json::from_str(&foreign).expect("JSON");
    let foreign: pointsman_control::state::State =
        serde_json::from_str(&file["state"].to_string()).expect("a state");
    leave_copy(&mut ground, foreign.text().expect("text").as_bytes()).await;

    restart(&mut ground, own);
    shows(&ground, "status", "unknown migration of topic bills");

    restart(&mut ground, None);
    assert_stops_with(&mut ground, "clusters have other names");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_copy_stops_only_a_start_without_state() {
    let mut ground = ground().await;
    migrate(&ground).await;
    let own = stored(&ground);
    leave_copy(&mut ground, b"{").await;

    restart(&mut ground, own);
    shows(&ground, "status", "is damaged");

    restart(&mut ground, None);
    assert_stops_with(&mut ground, "may know migrated topics, but the copy in");
}
