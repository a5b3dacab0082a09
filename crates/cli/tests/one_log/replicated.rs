//! `replication: mirrormaker2`. The tests do what the replication does: they copy records to other offsets, and sync commits.

use crate::{
    Following, no_lag,
    support::{
        BINARY,
        ground::{Ground, LIMIT, PARTITIONS, TOPIC, produce, read},
    },
    switch,
};
use pointsman_sandbox::client::{Admin, ClientConfig, Consumer, ConsumerConfig, Reset};
use pointsman_testkit::process::wait_for;
use std::{
    process::{Command, Output},
    time::Duration,
};
use tokio::{task::block_in_place, time::timeout};

fn secondary(ground: &Ground) -> ClientConfig {
    ClientConfig::new(ground.secondary.bootstrap().split(',').map(str::to_owned))
}

fn member(client: ClientConfig, group: &str) -> Consumer {
    let mut config = ConsumerConfig::new(client, group, TOPIC);
    (config.reset, config.commit_interval) = (Reset::Earliest, Duration::from_millis(50));
    config.heartbeat_interval = Duration::from_millis(500);
    Consumer::start(config)
}

fn pointsman(ground: &Ground, args: &[&str]) -> Output {
    let mut command = Command::new(BINARY);
    command.args(args).current_dir(&ground.proxy.scratch.0).env("STATE_DIRECTORY", &ground.proxy.scratch.0);
    block_in_place(|| command.output()).expect("runs")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_continues_at_its_synced_offset_and_one_without_it_at_the_start() {
    let ground = Ground::new("    replication: mirrormaker2\n    failover: { catch_up: 20s }\n").await;
    // Given copies at other offsets, and a commit behind the first of them.
    produce(secondary(&ground), "older", 9).await;
    let mut sync = member(secondary(&ground), "synced");
    read(&mut sync, &produce(secondary(&ground), "first", 30).await).await;
    let admin = Admin::new(secondary(&ground));
    let committed = async {
        while !admin.lag("synced", TOPIC).await.is_ok_and(|lag| lag.values().all(|lag| lag.records() == 0)) {
            let _ = timeout(Duration::from_millis(20), sync.next()).await;
        }
    };
    timeout(LIMIT, committed).await.expect("in time");
    sync.close(LIMIT).await.expect("closed");
    produce(secondary(&ground), "second", 30).await;
    ground.produce("first", 30).await;
    let second = ground.produce("second", 30).await;
    for group in ["synced", "unsynced"] {
        let mut consumer = member(ground.client(group), group);
        read(&mut consumer, &second).await;
        ground.until_committed(group, &mut consumer).await;
        consumer.close(LIMIT).await.expect("closed");
    }
    ground.until_polled(&[0, 1]);

    block_in_place(|| switch(&ground, "secondary"));

    ground.produce("third", 30).await;
    for (group, again) in [("synced", 0), ("unsynced", 30)] {
        let following = Following::new(ground.consumer(group));
        following.read_to(&ground, "third", 30).await;
        assert_eq!((following.of("first").len(), following.of("second").len()), (again, 30), "{group}");
        no_lag(&ground, group).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_not_copied_is_reported_and_stops_a_planned_switch() {
    let ground = Ground::new("    replication: mirrormaker2\n    failover: { catch_up: 300ms }\n").await;
    ground.produce("uncopied", 30).await;
    ground.until_polled(&[0, 1]);
    let says = |words: &str| {
        let check = || {
            let output = pointsman(&ground, &["check", "--live", "-c", "pointsman.yaml"]);
            if String::from_utf8_lossy(&output.stdout).contains(words) {
                Ok(())
            } else {
                Err(format!("{output:?}"))
            }
        };
        wait_for(LIMIT, check).expect(words);
    };
    says("secondary lacks about 30 records of primary");
    ground.secondary.create_topic("primary.orders", PARTITIONS, 3, &[]).expect("a topic");
    says("secondary has orders as primary.orders");

    let admin = format!("127.0.0.1:{}", ground.proxy.admin);
    let refused = pointsman(&ground, &["switch", "--to", "secondary", "--admin", &admin]);
    assert_eq!(refused.status.code(), Some(3), "{refused:?}");

    let lacks = |active: &str| {
        ground.until("30 records", |status| {
            let main = &status["virtual_clusters"][0];
            main["active"] == active && main["one_log"]["uncopied"][0]["records"] == 30
        })
    };
    lacks("primary");
    (0..3).for_each(|broker| ground.primary.kill(broker));
    lacks("secondary");
}
