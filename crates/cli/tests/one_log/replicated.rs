//! `replication: mirrormaker2`. The tests do what the replication does: they copy records to other offsets, and sync commits.

use crate::one_log::{
    Following, no_lag,
    support::{
        BINARY,
        ground::{Ground, LIMIT, PARTITIONS, TOPIC, produce, read, start},
    },
    switch,
};
use bytes::Bytes;
use pointsman_sandbox::client::{
    Admin, ClientConfig, Consumer, ConsumerConfig, Producer, ProducerConfig, Reset, batch::Record,
};
use pointsman_testkit::process::wait_for;
use serde_json::json;
use std::{
    collections::BTreeSet,
    ops::Range,
    process::{Command, Output},
    time::Duration,
};
use tokio::{task::block_in_place, time::timeout};

fn secondary(ground: &Ground) -> ClientConfig {
    ClientConfig::new(ground.secondary.bootstrap().split(',').map(str::to_owned))
}

pub(crate) fn member(client: ClientConfig, group: &str) -> Consumer {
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
    until_logs(&ground, "both groups", |logs| {
        let after = &logs["after_switch"];
        let is = |at: usize, resumed_at: &str, most: u64| {
            after["groups"][at]["resumed_at"] == resumed_at
                && after["groups"][at]["at_most"].as_u64() >= Some(most)
        };
        after["lost"] == 0 && is(0, "start", 69) && is(1, "synced", 30)
    });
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

pub(crate) const CHECKPOINTS: &str = "a.checkpoints.internal";

/// Pointsman lists new topics only every 30 s, so that of the checkpoints is there before it.
async fn with_checkpoints() -> Ground {
    let (primary, secondary) = (start("primary").await, start("secondary").await);
    secondary.create_topic(CHECKPOINTS, 1, 3, &[]).expect("a topic");
    Ground::on(primary, secondary, "20s", "    replication: mirrormaker2\n")
}

async fn write(client: ClientConfig, topic: &str, records: Vec<(i32, Record)>) {
    let producer = Producer::start(ProducerConfig::new(client, topic));
    for (partition, record) in records {
        let delivery = producer.queue(partition, record).await.expect("queued");
        timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
    }
    producer.close(LIMIT).await.expect("closed");
}

/// Writes these numbers to each partition. A number has the same timestamp on both clusters.
pub(crate) async fn write_numbers(client: ClientConfig, name: &str, numbers: Range<i64>) -> BTreeSet<String> {
    let (mut records, mut values) = (Vec::new(), BTreeSet::new());
    for (partition, number) in
        (0..3).flat_map(|partition| numbers.clone().map(move |number| (partition, number)))
    {
        let value = format!("{name}-{partition}-{number}");
        let record = Record::now(None, Some(Bytes::from(value.clone())));
        records.push((partition, Record { timestamp: 1_700_000_000_000 + number, ..record }));
        values.insert(value);
    }
    write(client, TOPIC, records).await;
    values
}

/// Writes a checkpoint for each partition, with its upstream and its downstream offset.
pub(crate) async fn checkpoint(standby: ClientConfig, group: &str, version: i16, offsets: [i64; 2]) {
    let string = |text: &str| [&[0, u8::try_from(text.len()).expect("short")][..], text.as_bytes()].concat();
    let value =
        [&version.to_be_bytes()[..], offsets.map(i64::to_be_bytes).as_flattened(), &string("")].concat();
    let record = |partition: i32| {
        let key = [string(group), string(TOPIC), partition.to_be_bytes().to_vec()].concat();
        (0, Record::now(Some(key.into()), Some(value.clone().into())))
    };
    write(standby, CHECKPOINTS, (0..3).map(record).collect()).await;
}

fn until_logs(ground: &Ground, what: &str, good: impl Fn(&serde_json::Value) -> bool) {
    ground.until(what, |status| good(&status["virtual_clusters"][0]["one_log"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_continue_at_their_checkpoints_and_a_failover_reports_its_cost() {
    let ground = with_checkpoints().await;
    // Given, in each partition: 12 records, of which 8 are committed and 10 are copied, 3 offsets higher.
    write_numbers(secondary(&ground), "older", -3..0).await;
    write_numbers(secondary(&ground), "copy", 0..10).await;
    let committed = write_numbers(ground.client("producer"), "copy", 0..8).await;
    for group in ["behind", "reset", "newer", "late"] {
        let mut consumer = member(ground.client(group), group);
        read(&mut consumer, &committed).await;
        ground.until_committed(group, &mut consumer).await;
        consumer.close(LIMIT).await.expect("closed");
    }
    write_numbers(ground.client("producer"), "copy", 8..12).await;
    checkpoint(secondary(&ground), "behind", 0, [2, 4]).await;
    checkpoint(secondary(&ground), "behind", 0, [6, 8]).await;
    // It is ahead of the group's last commit.
    checkpoint(secondary(&ground), "reset", 0, [10, 12]).await;
    checkpoint(secondary(&ground), "newer", 1, [6, 8]).await;
    until_logs(&ground, "the lag and the checkpoints", |logs| {
        let (lag, read) = (&logs["uncopied"][0], &logs["checkpoints"][0]);
        lag["records"] == 6
            && read["positions"] == 6
            && read["error"].to_string().contains("unknown version 1")
    });
    // Records that the last measurement lacks.
    write_numbers(ground.client("producer"), "copy", 12..13).await;
    ground.until_polled(&[0, 1]);

    (0..3).for_each(|broker| ground.primary.kill(broker));

    until_logs(&ground, "the loss", |logs| {
        logs["after_switch"]["lost"] == 9 && logs["uncopied"][0]["records"] == 9
    });
    ground.produce("third", 30).await;
    // A late copy can move a checkpoint behind records that were written after the switch.
    checkpoint(secondary(&ground), "late", 0, [8, 20]).await;
    until_logs(&ground, "the late checkpoints", |logs| logs["checkpoints"][1]["positions"] == 9);
    ground.until_polled(&[1]);
    for (group, copies, resumed_at, at_least, at_most) in [
        ("behind", 15, "checkpoint", 9, 15),
        ("reset", 30, "start", 33, 39),
        ("newer", 30, "start", 33, 39),
        ("late", 0, "checkpoint", 0, 0),
    ] {
        let following = Following::new(ground.consumer(group));
        following.read_to(&ground, "third", 30).await;
        assert_eq!(following.of("copy").len(), copies, "{group}");
        let reported =
            json!({ "group": group, "resumed_at": resumed_at, "at_least": at_least, "at_most": at_most });
        until_logs(&ground, group, |logs| {
            logs["after_switch"]["groups"].as_array().is_some_and(|all| all.contains(&reported))
        });
    }
    let status = pointsman(&ground, &["status", "--admin", &format!("127.0.0.1:{}", ground.proxy.admin)]);
    let shown = String::from_utf8_lossy(&status.stdout).into_owned()
        + &ground.proxy.get("/metrics").expect("metrics");
    for words in [
        "about 9 records were not copied, and lost with primary",
        "behind reads 9 to 15 records again, from its checkpoint",
        "pointsman_lost_records{virtual_cluster=\"main\",cluster=\"primary\"} 9\n",
        "pointsman_read_again_records{virtual_cluster=\"main\",bound=\"at_most\"} 93\n",
    ] {
        assert!(shown.contains(words), "{words}\n{shown}");
    }
}
