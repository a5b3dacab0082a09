//! Reloads that turn `replication: asynchronous` on and off.

use crate::{
    check_live::check_live,
    support::{
        BINARY,
        ground::{Ground, LIMIT, TOPIC, read},
    },
};
use pointsman_sandbox::client::{ClientConfig, Consumer, ConsumerConfig};
use pointsman_testkit::process::wait_for;
use std::{collections::BTreeSet, fs, process::Command};
use tokio::task::block_in_place;

const ON: &str = "replication: asynchronous";
const ONE_LOG: &str = "positions: one_log";

fn run(ground: &Ground, args: &[&str]) -> Result<(), String> {
    let admin = format!("127.0.0.1:{}", ground.proxy.admin);
    let output =
        block_in_place(|| Command::new(BINARY).args(args).args(["--admin", &admin]).output()).expect("runs");
    if output.status.success() { Ok(()) } else { Err(format!("{output:?}")) }
}

fn config(ground: &Ground) -> String {
    fs::read_to_string(ground.proxy.scratch.0.join("pointsman.yaml")).expect("a configuration")
}

fn reload(ground: &Ground, old: &str, new: &str) -> Result<(), String> {
    fs::write(ground.proxy.scratch.0.join("pointsman.yaml"), config(ground).replace(old, new))
        .expect("written");
    run(ground, &["reload"])
}

async fn assert_reads_once(client: ClientConfig, group: &str, wanted: &BTreeSet<String>) {
    let mut consumer = Consumer::start(ConsumerConfig::new(client, group, TOPIC));
    assert_eq!(read(&mut consumer, wanted).await.len(), wanted.len());
}

/// Starts with the key `before`, and waits until a reload has led to a copy of the history.
async fn turned_on(before: &str) -> (Ground, BTreeSet<String>) {
    let ground = Ground::new(&format!("    {before}\n")).await;
    let history = ground.produce("old", 30).await;
    reload(&ground, before, ON).expect("applied");
    let standby = ClientConfig::new([ground.secondary.addresses()[0].to_string()]);
    assert_reads_once(standby, "direct", &history).await;
    (ground, history)
}

fn fail_over(ground: &Ground) {
    (0..3).for_each(|broker| ground.primary.kill(broker));
    block_in_place(|| ground.proxy.wait_active("secondary", LIMIT));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_turns_replication_on_with_or_without_one_log() {
    for before in ["positions: switch_point", ONE_LOG] {
        let (ground, history) = turned_on(before).await;
        let (code, printed) = block_in_place(|| check_live(&config(&ground)));
        assert_eq!(code, Some(0), "copies are no records of the standby: {printed}");

        fail_over(&ground);

        assert_reads_once(ground.client("new"), "new", &history).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_replication_is_turned_off_a_switch_skips_and_repeats_nothing() {
    let (ground, mut all) = turned_on(ONE_LOG).await;

    reload(&ground, ON, ONE_LOG).expect("applied");

    let has_ended = || {
        ground.proxy.log().contains("replication has ended").then_some(()).ok_or_else(|| ground.proxy.log())
    };
    block_in_place(|| wait_for(LIMIT, has_ended)).expect("the places are dropped");
    all.extend(ground.produce("uncopied", 30).await);
    run(&ground, &["switch", "--to", "secondary"]).expect("switched");
    all.extend(ground.produce("new", 30).await);
    assert_reads_once(ground.client("new"), "new", &all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replication_stays_on_while_a_cluster_of_the_chain_may_have_late_records() {
    let (ground, _) = turned_on(ONE_LOG).await;
    fail_over(&ground);
    ground.produce("new", 3).await;

    let refusal = reload(&ground, ON, ONE_LOG).expect_err("refused");

    assert!(refusal.contains("still to be delivered"), "{refusal}");
    reload(&ground, "[primary, secondary]", "[secondary]").expect("applied without that cluster");
}
