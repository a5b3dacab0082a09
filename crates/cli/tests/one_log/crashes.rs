//! One log over crashes of Pointsman, lost state files, and a standby that hangs.

use crate::one_log::{
    Following, Reader, no_lag,
    support::{
        BINARY, Proxy,
        ground::{Ground, LIMIT, TOPIC, read, settle},
        spawn,
    },
    switch,
};
use pointsman_sandbox::{
    Cluster,
    client::{Admin, ClientConfig, Consumer, ConsumerConfig, Event, Reset},
};
use pointsman_testkit::{
    kafka::free_ports,
    process::{Process, wait_for},
};
use std::{
    collections::BTreeSet,
    fs,
    path::PathBuf,
    process::{Command, Stdio},
    time::{Duration, Instant},
};
use tokio::{
    task::block_in_place,
    time::{interval, timeout},
};

pub(super) const SETTINGS: &str = "    positions: one_log\n    failover: { failback: manual, hold: 1s }\n";

fn state_file(ground: &Ground) -> PathBuf {
    let files = fs::read_dir(&ground.proxy.scratch.0).expect("a directory").flatten().map(|file| file.path());
    files.into_iter().find(|path| path.extension().is_some_and(|end| end == "json")).expect("a state file")
}

/// Starts the process that was killed, and returns the active cluster.
pub(super) fn start_again(ground: &mut Ground) -> String {
    let directory = &ground.proxy.scratch.0;
    ground.proxy.process = spawn(&directory.join("pointsman.yaml"), directory);
    let status =
        ground.until("an active cluster", |status| status["virtual_clusters"][0]["active"].is_string());
    status["virtual_clusters"][0]["active"].as_str().expect("a name").to_owned()
}

/// Waits until these clusters have a copy of the state file.
async fn until_copied(ground: &Ground, clusters: &[&Cluster]) {
    let (begun, mut looks) = (Instant::now(), interval(Duration::from_millis(20)));
    for cluster in clusters {
        let admin = Admin::new(ClientConfig::new(cluster.bootstrap().split(',').map(str::to_owned)));
        loop {
            looks.tick().await;
            let state = fs::read(state_file(ground)).expect("readable");
            let records = admin.read_partition("__pointsman-main", 0).await.unwrap_or_default();
            if records
                .last()
                .and_then(|last| last.record.value.as_ref())
                .is_some_and(|copy| copy.ends_with(&state))
            {
                break;
            }
            assert!(begun.elapsed() < LIMIT, "no copy\n{}", ground.proxy.log());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_copy_of_a_fence_delays_the_copy_that_a_switch_waits_for() {
    let ground = Ground::new(SETTINGS).await;
    ground.produce("before", 30).await;
    ground.until_polled(&[0, 1]);
    block_in_place(|| switch(&ground, "secondary"));

    (0..3).for_each(|broker| ground.secondary.kill(broker));

    block_in_place(|| ground.proxy.wait_active("primary", LIMIT));
    until_copied(&ground, &[&ground.primary]).await;
    let admin = Admin::new(ClientConfig::new(ground.primary.bootstrap().split(',').map(str::to_owned)));
    for copy in admin.read_partition("__pointsman-main", 0).await.expect("the copies") {
        let text = String::from_utf8_lossy(copy.record.value.as_ref().expect("a value"));
        assert!(text.split_whitespace().collect::<String>().contains(r#""failover":{"active":""#), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_keep_their_meaning_when_the_state_file_is_removed_or_old() {
    let mut ground = Ground::new(SETTINGS).await;
    let mut written = ground.produce("before", 30).await;
    ground.until_polled(&[0, 1]);
    let file = state_file(&ground);
    let old = fs::read(&file).expect("readable");
    block_in_place(|| switch(&ground, "secondary"));
    let mut reader = Reader::new(&ground);
    for (name, state) in [("removed", None), ("old", Some(old))] {
        written.extend(ground.produce(name, 30).await);
        block_in_place(|| reader.read_until(&written));
        until_copied(&ground, &[&ground.primary, &ground.secondary]).await;

        ground.proxy.process.kill();
        state.map_or_else(|| fs::remove_file(&file), |old| fs::write(&file, old)).expect("writable");

        assert_eq!(start_again(&mut ground), "secondary", "{}", ground.proxy.log());
        let mut again = Reader::new(&ground);
        block_in_place(|| again.read_until(&written));
        assert_eq!(again.read, reader.read, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_skipped_when_the_state_file_is_lost_and_the_only_newer_copy_is_down() {
    // Given a failover that only the secondary knows of.
    let mut ground = Ground::new(SETTINGS).await;
    let before = ground.produce("before", 30).await;
    ground.until_polled(&[0, 1]);
    until_copied(&ground, &[&ground.primary]).await;
    let mut reader = Reader::new(&ground);
    block_in_place(|| reader.read_until(&before));
    (0..3).for_each(|broker| ground.primary.kill(broker));
    block_in_place(|| ground.proxy.wait_active("secondary", LIMIT));
    let during = ground.produce("during", 30).await;
    block_in_place(|| reader.read_until(&during));
    let unread = ground.produce("unread", 30).await;

    ground.proxy.process.kill();
    fs::remove_file(state_file(&ground)).expect("removed");
    for broker in 0..3 {
        ground.secondary.kill(broker);
        ground.primary.restart(broker).await.expect("restarts");
    }
    assert_eq!(start_again(&mut ground), "primary");

    let after = ground.produce("after", 30).await;
    block_in_place(|| reader.read_until(&after));
    for broker in 0..3 {
        ground.secondary.restart(broker).await.expect("restarts");
    }
    block_in_place(|| reader.read_until(&unread));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_at_each_step_of_a_switch_skips_nothing() {
    let mut ground = Ground::new(SETTINGS).await;
    let mut config = ConsumerConfig::new(ground.client("readers"), "readers", TOPIC);
    (config.reset, config.commit_interval) = (Reset::Latest, Duration::from_millis(50));
    config.heartbeat_interval = Duration::from_millis(500);
    let mut consumer = Consumer::start(config);
    settle(&ground, &mut consumer, "readers").await;
    ground.until_committed("readers", &mut consumer).await;
    let (following, mut reader) = (Following::new(consumer), Reader::new(&ground));
    let (file, mut active, mut written) = (state_file(&ground), "primary".to_owned(), BTreeSet::new());
    // Each step stores the state.
    for writes in 1..=3 {
        written.extend(ground.produce(&format!("round-{writes}"), 30).await);
        block_in_place(|| reader.read_to(reader.count() + 1));
        ground.until_polled(&[0, 1]);
        ground.until("quorum", |status| (0..2).all(|at| status["clusters"][at]["quorum"] == true));
        let to = if active == "primary" { "secondary" } else { "primary" };
        let mut command = Command::new(BINARY);
        command.args(["switch", "--to", to, "--admin", &format!("127.0.0.1:{}", ground.proxy.admin)]);
        let (mut states, mut looks) = (vec![fs::read(&file).ok()], interval(Duration::from_millis(1)));
        let mut switch =
            Process::spawn("switch", command.stdout(Stdio::null()).stderr(Stdio::null())).expect("runs");
        while states.len() <= writes && switch.is_alive() {
            looks.tick().await;
            states.push(fs::read(&file).ok());
            states.dedup();
        }

        ground.proxy.process.kill();
        assert_ne!(fs::read(&file).ok(), states[0], "the switch has begun");
        switch.kill();
        active = start_again(&mut ground);
    }
    written.extend(ground.produce("round-last", 30).await);
    block_in_place(|| reader.read_until(&written));
    following.read_to(&ground, "round", written.len()).await;
}

/// A member that commits only at a rebalance. Its group would wait for it for longer than any test.
fn lasting_member(ground: &Ground, client: &str) -> Consumer {
    let mut config = ConsumerConfig::new(ground.client(client), "readers", TOPIC);
    (config.session_timeout, config.rebalance_timeout) = (3 * LIMIT, 3 * LIMIT);
    (config.reset, config.commit_interval) = (Reset::Latest, 10 * LIMIT);
    Consumer::start(config)
}

/// Kills the process, and starts one without a state file that is ready to switch.
async fn crash_without_file(ground: &mut Ground) {
    until_copied(ground, &[&ground.primary, &ground.secondary]).await;
    ground.proxy.process.kill();
    fs::remove_file(state_file(ground)).expect("removed");
    start_again(ground);
    ground.until("quorum", |status| (0..2).all(|at| status["clusters"][at]["quorum"] == true));
    ground.until_polled(&[0, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_does_not_wait_for_a_member_that_a_former_process_left_behind() {
    let mut ground = Ground::new(SETTINGS).await;
    let mut gone = lasting_member(&ground, "gone");
    settle(&ground, &mut gone, "gone").await;
    drop(gone);
    ground.until_polled(&[0, 1]);
    block_in_place(|| switch(&ground, "secondary"));
    ground.produce("between", 3).await;

    crash_without_file(&mut ground).await;
    block_in_place(|| switch(&ground, "primary"));

    let mut next = lasting_member(&ground, "next");
    settle(&ground, &mut next, "next").await;
    let after = ground.produce("after", 30).await;
    assert!(after.is_subset(&BTreeSet::from_iter(read(&mut next, &after).await)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_without_a_commit_skips_nothing_over_switches_right_after_crashes() {
    let mut ground = Ground::new(SETTINGS).await;
    let mut consumer = lasting_member(&ground, "readers");
    // The second round makes the records of the first one processed.
    for round in ["first", "second"] {
        settle(&ground, &mut consumer, round).await;
    }
    for to in ["secondary", "primary"] {
        crash_without_file(&mut ground).await;

        block_in_place(|| switch(&ground, to));

        let (mut unread, mut has_rejoined) = (ground.produce(to, 30).await, false);
        let reads = async {
            while !has_rejoined || !unread.is_empty() {
                match consumer.next().await {
                    Event::Assigned(partitions) => has_rejoined = !partitions.is_empty(),
                    Event::Records { records, .. } => {
                        for value in records.into_iter().filter_map(|record| record.record.value) {
                            unread.remove(&*String::from_utf8_lossy(&value));
                        }
                    }
                    _ => {}
                }
            }
        };
        let is_read = timeout(LIMIT, reads).await.is_ok();
        assert!(is_read, "rejoined: {has_rejoined}, unread: {unread:?}\n{}", ground.proxy.log());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_file_from_before_a_group_began_gets_its_beginning_from_the_copies() {
    let mut ground = Ground::new(SETTINGS).await;
    ground.until("quorum", |status| (0..2).all(|at| status["clusters"][at]["quorum"] == true));
    ground.until_polled(&[0, 1]);
    let file = state_file(&ground);
    let old = fs::read(&file).expect("readable");
    let has_beginning = || fs::read_to_string(&file).expect("readable").contains("log #");
    let mut consumer = lasting_member(&ground, "readers");
    settle(&ground, &mut consumer, "readers").await;
    ground.until("a stored beginning", |_| has_beginning());
    drop(consumer);
    until_copied(&ground, &[&ground.primary, &ground.secondary]).await;

    ground.proxy.process.kill();
    fs::write(&file, old).expect("writable");
    start_again(&mut ground);

    assert!(has_beginning(), "{}", ground.proxy.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_process_with_the_same_virtual_cluster_is_named() {
    let ground = Ground::new(SETTINGS).await;
    until_copied(&ground, &[&ground.primary, &ground.secondary]).await;
    let ports = free_ports(1).expect("a port");
    let text = fs::read_to_string(ground.proxy.scratch.0.join("pointsman.yaml")).expect("readable");
    let text = text
        .replace(&format!(":{}-{}", ground.proxy.ports[0], ground.proxy.ports[4]), &format!(":{}", ports[0]));
    let config = |admin| text.replacen(&format!(":{}", ground.proxy.admin), &format!(":{admin}"), 1);
    let second = block_in_place(|| Proxy::start_on(ports, config));

    let names = |proxy: &Proxy, other: &Proxy| {
        let admin = format!("127.0.0.1:{}", proxy.admin);
        // Each switch stores the state.
        for to in ["secondary", "primary"] {
            Command::new(BINARY).args(["switch", "--to", to, "--admin", &admin]).output().expect("runs");
        }
        let faults = proxy.status()["virtual_clusters"][0]["one_log"]["copy_faults"].to_string();
        if faults.contains(&format!("process {} on", other.process.id())) { Ok(()) } else { Err(faults) }
    };
    let named = || names(&ground.proxy, &second).or_else(|_| names(&second, &ground.proxy));
    block_in_place(|| wait_for(LIMIT, named)).expect("one of them names the other");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_group_joins_and_commits_while_the_standby_is_paused() {
    let ground = Ground::with_probe_timeout("1s", SETTINGS).await;
    ground.until_polled(&[0, 1]);
    block_in_place(|| switch(&ground, "secondary"));

    (0..3).for_each(|broker| ground.primary.pause(broker));

    let mut consumer = ground.consumer("readers");
    settle(&ground, &mut consumer, "readers").await;
    let following = Following::new(consumer);
    let during = ground.produce("during", 30).await;
    assert_eq!(BTreeSet::from_iter(following.read_to(&ground, "during", 30).await), during);
    no_lag(&ground, "readers").await;
}
