//! Migrations between chains of independent clusters with `positions: one_log`. `cargo xtask drill day --setup mesh` has real clients.

#[path = "migration_one_log/chains.rs"]
mod chains;
#[path = "migration_one_log/dropped.rs"]
mod dropped;
#[path = "migration_one_log/guards.rs"]
mod guards;
#[path = "migration_one_log/random.rs"]
mod random;
#[path = "migration_one_log/readers.rs"]
mod readers;
#[path = "migration_one_log/restart.rs"]
mod restart;
#[path = "migration_one_log/returns.rs"]
mod returns;
#[path = "migration_one_log/uncommitted.rs"]
mod uncommitted;

use super::{grows, member, reads_exactly, run, until};
use crate::mesh::{
    direct,
    support::ground::{PARTITIONS, TOPIC, produce, produce_until},
    written,
};
use chains::{CHAINS, Chains};
use pointsman_sandbox::{Cluster, client::ClientConfig};
use readers::{Entry, Member, Reader, ends, starts, values};
use std::{fs, path::Path, thread};
use tokio::{sync::watch, task::block_in_place};

type Running = thread::JoinHandle<(i32, String)>;

fn begin(chains: &Chains, words: &str) -> Running {
    let (admin, words) = (chains.ground.proxy.admin, words.to_owned());
    thread::spawn(move || run(admin, &words))
}

/// The exit code of a command, and what it has printed.
fn outcome(command: Running) -> (i32, String) {
    block_in_place(|| command.join()).expect("it ends")
}

/// Begins `migrate back`, and returns when the state was stored so often, or the command has ended.
fn begin_return(chains: &Chains, writes: usize) -> Running {
    let stored = || fs::read(chains.file("state.json")).expect("a state");
    let mut seen = stored();
    let command = begin(chains, "migrate back orders");
    for _ in 0..writes {
        seen = until(|| {
            Some(stored()).filter(|now| *now != seen || command.is_finished()).ok_or_else(String::new)
        });
    }
    command
}

/// Why a migration does not happen. One that waits for something would retry for 30 s, so it is cancelled.
fn refused_or_cancelled(chains: &Chains, words: &str) -> String {
    let (proxy, command) = (&chains.ground.proxy, begin(chains, words));
    let awaited = proxy.until(|| {
        let text = proxy.get("/v1/virtual-clusters/main/migrations")?;
        let all: serde_json::Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        let running = all["jobs"].as_array().into_iter().flatten().find(|job| job["state"] == "running");
        let awaited = running.and_then(|job| job["reason"].as_str()).map(str::to_owned);
        if awaited.is_some() || command.is_finished() { Ok(awaited) } else { Err(text) }
    });
    run(proxy.admin, "migrate cancel");
    let (code, text) = outcome(command);
    assert_eq!(code, 1, "{text}");
    awaited.unwrap_or(text)
}

/// Writes to all four clusters, one after the other. Returns the records of each. Both standbys are active afterwards.
async fn visit_all(chains: &mut Chains) -> [Vec<Entry>; 4] {
    let first = chains.write("a").await;
    chains.switch("old-standby");
    let second = chains.write("b").await;
    chains.migrate("new");
    let third = chains.write("c").await;
    chains.switch("new-standby");
    [first, second, third, chains.write("d").await]
}

fn has_topic(cluster: &Cluster) -> bool {
    cluster.leader(TOPIC, 0).is_some()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_and_commits_stay_valid_whichever_clusters_are_active() {
    let mut chains = Chains::start().await;
    let visits = visit_all(&mut chains).await;
    for cluster in chains.clusters() {
        assert_eq!(written(cluster, TOPIC).await, 6);
    }
    let groups = ["in-a", "in-b", "in-c", "in-d"];
    let positions = visits.map(|records| starts(&records[PARTITIONS..]));
    groups.iter().zip(&positions).for_each(|(group, offsets)| chains.commit(group, offsets));

    for words in ["switch --to old", "migrate back orders", "switch --to new", "switch --to old-standby"] {
        chains.run(words);
        chains.write("e").await;

        chains.assert_exact();
        assert_eq!(groups.map(|group| chains.positions(group)), positions, "after {words}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_start_the_end_and_offsets_by_time_are_right_over_all_spans() {
    let mut chains = Chains::start().await;
    for words in [
        "switch --to old-standby",
        "migrate orders --to new --create",
        "switch --to new-standby",
        "switch --to old",
        "migrate back orders",
    ] {
        let written = chains.write("a").await;
        assert_eq!(chains.offsets_at(-1), ends(&written), "before {words}");

        chains.run(words);

        assert_eq!(
            [-2, -1].map(|time| chains.offsets_at(time)),
            [vec![0; PARTITIONS], ends(&written)],
            "{words}"
        );
    }
    chains.write("b").await;

    for round in chains.acked.chunks(PARTITIONS) {
        assert_eq!(chains.offsets_at(round[0].time - 5), starts(round), "{round:?}");
    }
    assert_eq!(chains.offsets_at(1_000_000), [-1; PARTITIONS]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn switches_of_both_chains_during_a_migration_lose_and_repeat_nothing() {
    let (chains, (stop, stopped)) = (Chains::start().await, watch::channel(false));
    let producer = produce_until(&chains.ground, stopped);
    grows(chains.cluster("old")).await;

    for (migration, [source, target]) in [
        ("migrate orders --to new --create", ["old-standby", "new-standby"]),
        ("migrate back orders", ["new", "old"]),
    ] {
        let commands =
            [migration.to_owned(), format!("switch --to {source}"), format!("switch --to {target}")];
        for (code, text) in commands.map(|words| begin(&chains, &words)).map(outcome) {
            assert_eq!(code, 0, "{text}\n{}", chains.ground.proxy.log());
        }
        grows(chains.cluster(target)).await;
    }

    stop.send_replace(true);
    let count = producer.await.expect("all are acknowledged");
    reads_exactly(&mut member(&chains.ground, "all"), Vec::new(), count).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_migrates_after_a_failover_of_each_chain() {
    let mut chains = Chains::start().await;
    let unread = chains.write("a").await;
    chains.commit("idle", &starts(&unread));
    chains.kill("old");
    chains.kill("new");
    chains.write("b").await;
    chains.bring_back("old").await;
    chains.bring_back("new").await;

    chains.migrate("new");

    chains.write("c").await;
    assert_eq!(written(chains.cluster("new-standby"), TOPIC).await, 6);
    chains.assert_complete();
    let mut idle = Member::join(chains.client("idle"), "idle");
    idle.read(&chains.ground, &chains.acked).await;
    idle.got.assert_agrees_with(&chains.acked);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failover_during_a_migration_skips_nothing() {
    let mut chains = Chains::start().await;
    visit_all(&mut chains).await;

    for lost in ["new-standby", "old-standby"] {
        // The command succeeds or not, whichever comes first.
        let command = begin_return(&chains, 1);
        chains.kill(lost);
        chains.write("during").await;
        chains.bring_back(lost).await;
        outcome(command);

        chains.write("after").await;
        chains.assert_complete();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_readers_pass_over_a_lost_cluster_of_the_current_chain_and_new_ones_wait_for_it() {
    let mut chains = Chains::start().await;
    let former = chains.write("a").await;
    chains.migrate("new");
    let (mut early, mut late) = (Reader::new(&chains.ground), Reader::new(&chains.ground));
    let read = [former.clone(), chains.write("read").await].concat();
    early.read(&chains.ground, &read);
    let unread = chains.write("b").await;
    chains.until_polled();

    chains.kill("new");

    let readable = [read, chains.write("c").await].concat();
    early.read(&chains.ground, &readable);
    early.got.assert_entries(&readable);
    late.read(&chains.ground, &former);
    late.read_on(&chains.ground);
    late.got.assert_entries(&former);
    chains.bring_back("new").await;
    let all = [readable, unread].concat();
    for reader in [&mut early, &mut late] {
        reader.read(&chains.ground, &all);
        reader.got.assert_sequence(&all);
        reader.got.assert_agrees_with(&chains.acked);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_in_the_former_chain_skip_nothing_when_the_current_one_fails_over() {
    let mut chains = Chains::start().await;
    let rest = chains.write("a").await.split_off(PARTITIONS);
    ["committed-before", "absent"].into_iter().for_each(|group| chains.commit(group, &starts(&rest)));
    chains.migrate("new");
    chains.commit("committed-after", &starts(&rest));
    let unread = chains.write("b").await;
    chains.until_polled();

    chains.kill("new");

    let during = chains.write("c").await;
    let mut members = Vec::from(
        ["committed-before", "committed-after"].map(|group| Member::join(chains.client(group), group)),
    );
    for member in &mut members {
        member.read(&chains.ground, &rest).await;
    }
    chains.bring_back("new").await;
    members.push(Member::join(chains.client("absent"), "absent"));
    let all = [rest, unread, during].concat();
    for member in &mut members {
        member.read(&chains.ground, &all).await;
        assert_eq!(values(&member.got.0), values(&all));
        member.got.assert_agrees_with(&chains.acked);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_has_read_the_former_chain_goes_on_without_its_lost_cluster() {
    let mut chains = Chains::start().await;
    let positions = ends(&chains.write("a").await);
    chains.commit("idle", &positions);
    chains.migrate("new");
    chains.crash();

    chains.kill("old");

    let unread = chains.write("b").await;
    let mut idle = Member::join(chains.client("idle"), "idle");
    idle.read(&chains.ground, &unread).await;
    idle.got.assert_sequence(&unread);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_wait_for_a_lost_cluster_of_the_former_chain_and_skip_nothing() {
    let mut chains = Chains::start().await;
    let [on_old, on_lost, ..] = visit_all(&mut chains).await;
    chains.commit("idle", &starts(&on_lost));

    chains.kill("old-standby");

    chains.write("e").await;
    let (mut reader, mut idle) = (Reader::new(&chains.ground), Member::join(chains.client("idle"), "idle"));
    reader.read(&chains.ground, &on_old);
    reader.read_on(&chains.ground);
    reader.got.assert_entries(&on_old);
    chains.bring_back("old-standby").await;
    reader.read(&chains.ground, &chains.acked);
    reader.got.assert_entries(&chains.acked);
    let unread = &chains.acked[on_old.len()..];
    idle.read(&chains.ground, unread).await;
    idle.got.assert_sequence(unread);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_that_has_returned_fails_over_and_keeps_its_earlier_records_on_the_lost_cluster() {
    let mut chains = Chains::start().await;
    visit_all(&mut chains).await;
    chains.run("migrate back orders");
    let mut reader = Reader::new(&chains.ground);
    reader.read(&chains.ground, &chains.acked);
    let unread = chains.write("e").await;

    chains.kill("old-standby");

    let during = chains.write("f").await;
    reader.read(&chains.ground, &during);
    // This one needs records of the first visit to the lost cluster.
    let mut behind = Reader::new(&chains.ground);
    behind.read_on(&chains.ground);
    chains.bring_back("old-standby").await;
    reader.read(&chains.ground, &unread);
    behind.read(&chains.ground, &chains.acked);
    reader.got.assert_agrees_with(&[chains.acked, behind.got.0].concat());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_is_refused_while_a_cluster_of_either_chain_is_down() {
    let mut chains = Chains::start().await;
    chains.write("a").await;

    // First the standbys, then the active clusters.
    for lost in ["old-standby", "new-standby", "old", "new"] {
        chains.kill(lost);

        let why = refused_or_cancelled(&chains, "migrate orders --to new --create");

        assert!(why.contains(lost), "{why}");
        chains.bring_back(lost).await;
        assert_eq!(chains.clusters().map(has_topic), [true, true, false, false]);
    }
    chains.write("b").await;
    assert_eq!(written(chains.cluster("old-standby"), TOPIC).await, 6);
    chains.assert_complete();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn create_makes_the_topic_on_all_clusters_of_the_target() {
    let mut chains = Chains::start().await;
    chains.run("migrate orders --to new --create --dry-run");
    assert_eq!(chains.clusters().map(has_topic), [true, true, false, false]);

    chains.migrate("new");

    for name in CHAINS[1] {
        let ends = direct(chains.cluster(name)).end_offsets(TOPIC).await.expect("a topic");
        assert_eq!(Vec::from_iter(ends.into_values()), [0; PARTITIONS], "{name}");
    }
    chains.kill("new");
    chains.write("a").await;
    assert_eq!(written(chains.cluster("new-standby"), TOPIC).await, 6);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_of_the_target_with_foreign_records_is_refused() {
    let mut chains = Chains::start().await;
    let standby = chains.cluster("new-standby");
    standby.create_topic(TOPIC, PARTITIONS, 1, &[]).expect("a topic");
    produce(ClientConfig::new([standby.bootstrap()]), "foreign", 1).await;

    let text = chains.exits("migrate orders --to new --create", 1);

    assert!(text.contains("new-standby"), "{text}");
    chains.write("a").await;
    assert_eq!(written(chains.cluster("old"), TOPIC).await, 6);
    chains.assert_exact();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_former_chain_is_retired_when_all_its_clusters_are_empty_and_idle_groups_keep_their_positions() {
    let mut chains = Chains::start().await;
    chains.write("a").await;
    chains.switch("old-standby");
    let on_standby = chains.write("b").await;
    chains.commit("idle", &ends(&on_standby));
    chains.switch("old");
    chains.migrate("new");
    let current = chains.write("c").await;
    chains.exits("migrate retire orders", 1);
    chains.delete_before(&starts(&on_standby));
    // The active cluster is empty now, and the standby is not.
    chains.exits("migrate retire orders", 1);
    chains.delete_before(&starts(&current));

    chains.run("migrate retire orders");

    for name in CHAINS[0] {
        direct(chains.cluster(name)).delete_topic(TOPIC).await.expect("deleted");
    }
    chains.switch("new-standby");
    let all = [current, chains.write("d").await].concat();
    assert_eq!(chains.offsets_at(-2), starts(&all));
    let mut idle = Member::join(chains.client("idle"), "idle");
    idle.read(&chains.ground, &all).await;
    idle.got.assert_entries(&all);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migrated_topic_keeps_its_offsets_when_a_reload_adds_one_log_and_standbys() {
    let mut chains = Chains::start_plain().await;
    let in_former = starts(&chains.write("a").await[PARTITIONS..]);
    chains.commit("in-former", &in_former);
    chains.migrate("new");
    let in_current = starts(&chains.write("b").await[PARTITIONS..]);
    chains.commit("in-current", &in_current);
    chains.cluster("new-standby").create_topic(TOPIC, PARTITIONS, 1, &[]).expect("a topic");
    let positions = [in_former, in_current];

    chains.turn_on_one_log();

    for words in ["status", "switch --to new-standby", "switch --to old-standby", "migrate back orders"] {
        chains.run(words);
        chains.write("c").await;
        chains.assert_exact();
        assert_eq!(["in-former", "in-current"].map(|group| chains.positions(group)), positions, "{words}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_and_commits_outlast_kill_9_at_each_step_of_a_migration() {
    let mut chains = Chains::start().await;
    let positions = starts(&visit_all(&mut chains).await[1]);
    chains.commit("idle", &positions);

    for writes in 1..=3 {
        let command = begin_return(&chains, writes);
        chains.ground.proxy.process.kill();
        outcome(command);
        chains.spawn();

        assert_eq!(chains.until_settled(), ["old-standby", "new-standby"]);
        chains.write("e").await;
        chains.assert_exact();
        assert_eq!(chains.positions("idle"), positions, "after {writes} writes");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_state_file_gives_no_offset_another_meaning() {
    start_with_lost_state(|file, _| fs::remove_file(file).expect("removed")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_file_from_before_a_migration_gives_no_offset_another_meaning() {
    start_with_lost_state(|file, old| fs::write(file, old).expect("a file")).await;
}

/// `lose` gets the state file, and its content from before the last migration.
async fn start_with_lost_state(lose: fn(&Path, &[u8])) {
    let mut chains = Chains::start().await;
    let positions = starts(&visit_all(&mut chains).await[2]);
    chains.commit("idle", &positions);
    let file = chains.file("state.json");
    let old = fs::read(&file).expect("a state");
    chains.run("migrate back orders");
    chains.write("e").await;

    chains.ground.proxy.process.kill();
    lose(&file, &old);
    chains.spawn();

    let proxy = &mut chains.ground.proxy;
    let exit = until(|| match proxy.process.try_exit() {
        None if !proxy.status()["virtual_clusters"][0]["active"].is_string() => Err(proxy.log()),
        exit => Ok(exit),
    });
    if let Some(exit) = exit {
        let log = proxy.log();
        assert!(!exit.success() && (log.contains(TOPIC) || log.contains("virtual cluster main")), "{log}");
        return;
    }
    chains.write("f").await;
    chains.assert_exact();
    assert_eq!(chains.positions("idle"), positions);
}
