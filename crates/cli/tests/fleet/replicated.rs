//! `replication: mirrormaker2` in a fleet. The tests do what the replication does: they copy records to other offsets, and write checkpoints.

use super::*;
use crate::one_log::replicated::{CHECKPOINTS, checkpoint, member, write_numbers};
use pointsman_sandbox::{Action, Injected};
use pointsman_testkit::process::Process;
use std::process::Stdio;

/// One for each instance.
const GROUPS: [&str; 3] = ["g0", "g1", "g2"];

impl World {
    fn spawn_replicated(&mut self) {
        self.spawn(FENCE, |text| {
            text.replace("consumer_drain: 20s", "catch_up: 10s") + "    replication: mirrormaker2\n"
        });
    }

    fn standby(&self) -> ClientConfig {
        ClientConfig::new(self.secondary.bootstrap().split(','))
    }

    /// Three instances. Each partition has 12 records, of which the first `copied` have copies, 3 offsets higher. Each group has committed 8
    /// through its own instance, and has a checkpoint at the copy of record 5.
    async fn with_copies(test: &str, copied: i64) -> Option<Self> {
        let mut world = Self::new(test).await?;
        world.secondary.create_topic(CHECKPOINTS, 1, 3, &[]).expect("a topic");
        write_numbers(world.standby(), "older", -3..0).await;
        write_numbers(world.standby(), "copy", 0..copied).await;
        for number in 0..3 {
            world.spawn_replicated();
            world.until_active(number, "primary");
            world.until(number, |s| s["clusters"][1]["quorum"] == true);
        }
        let committed = write_numbers(world.client(0), "copy", 0..8).await;
        for (number, group) in (0..).zip(GROUPS) {
            let (mut consumer, admin) =
                (member(world.client(number), group), Admin::new(world.client(number)));
            read(&mut consumer, &committed).await;
            let has_committed = async {
                while !admin.lag(group, TOPIC).await.is_ok_and(|lag| lag.values().all(|of| of.records() == 0))
                {
                    let _ = timeout(Duration::from_millis(20), consumer.next()).await;
                }
            };
            timeout(LIMIT, Box::pin(has_committed)).await.expect("the group commits");
            consumer.close(LIMIT).await.expect("closed");
            checkpoint(world.standby(), group, 0, [6, 8]).await;
        }
        write_numbers(world.client(1), "copy", 8..12).await;
        for number in 0..3 {
            world.until_logs(number, |logs| {
                logs["checkpoints"][0]["positions"] == 9
                    && logs["uncopied"][0]["records"] == 3 * (12 - copied)
            });
        }
        Some(world)
    }

    fn until_logs(&self, number: u8, good: impl Fn(&Value) -> bool) {
        self.until(number.into(), |status| good(&status["virtual_clusters"][0]["one_log"]));
    }

    /// How many records a group gets through an instance before these new ones.
    async fn read_again(&self, number: u8, group: &str, new: &BTreeSet<String>) -> usize {
        let got = read(&mut member(self.client(number), group), new).await;
        got.into_iter().filter(|value| !new.contains(value)).collect::<BTreeSet<_>>().len()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn after_a_planned_switch_groups_continue_at_their_checkpoints_through_any_instance() {
    let Some(world) = Box::pin(World::with_copies("groups_continue_at_their_checkpoints", 12)).await else {
        return;
    };
    let [_, follower, _] = world.roles();

    world.switch(follower.into(), "secondary");

    let new = produce(world.client(follower), "new", 9).await;
    for (number, group) in [1, 2, 0].into_iter().zip(GROUPS) {
        assert_eq!(world.read_again(number, group, &new).await, 3 * 7, "{group}");
        world.until_logs(number, |logs| {
            let (after, own) = (&logs["after_switch"], &logs["after_switch"]["groups"][0]);
            after["lost"] == 0 && own["group"] == group && own["resumed_at"] == "checkpoint"
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn after_a_failover_each_instance_reports_the_loss_and_a_new_one_waits_for_the_checkpoints() {
    let Some(mut world) = Box::pin(World::with_copies("each_instance_reports_the_loss", 10)).await else {
        return;
    };

    (0..3).for_each(|broker| world.primary.kill(broker));

    (0..3).for_each(|number| world.until_logs(number, |logs| logs["after_switch"]["lost"] == 6));
    let [_, first, second] = world.roles();
    let new = produce(world.client(first), "new", 9).await;
    assert_eq!(world.read_again(second, GROUPS[usize::from(first)], &new).await, 3 * 5);
    // The group joins before the new instance has fetched a checkpoint.
    let action = Action::Delay(Duration::from_millis(1_500));
    world.secondary.inject(Injected { api: 1, broker: None, times: 1_000, action });
    world.spawn_replicated();
    world.until_active(3, "secondary");
    assert_eq!(world.read_again(3, GROUPS[usize::from(second)], &new).await, 3 * 5);
}

/// Begins a planned switch to a standby that lacks copies, and kills the leader while it waits for them. Returns the other instances.
async fn lose_the_leader_at_the_fence(test: &str) -> Option<(World, [u8; 2])> {
    let mut world = Box::pin(World::with_copies(test, 5)).await?;
    let [leader, first, second] = world.roles();
    let mut command = Command::new(BINARY);
    let admin = world.instances[usize::from(first)].admin.to_string();
    command.args(["switch", "--to", "secondary", "--admin", &admin]);
    let _switch =
        Process::spawn("switch", command.stdout(Stdio::null()).stderr(Stdio::null())).expect("it starts");
    world.until(second.into(), |s| s["virtual_clusters"][0]["active"].is_null());
    world.instances[usize::from(leader)].process.kill();
    let name = host(leader).to_string();
    world.until(second.into(), |s| s["fleet"]["leader"].as_str().is_some_and(|next| next != name));
    Some((world, [first, second]))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_next_leader_completes_a_switch_when_the_copies_have_arrived() {
    let Some((world, [first, second])) = lose_the_leader_at_the_fence("the_next_leader_completes").await
    else {
        return;
    };

    write_numbers(world.standby(), "copy", 5..12).await;

    world.until_active(first.into(), "secondary");
    let new = produce(world.client(first), "new", 9).await;
    for (number, group) in [first, second].into_iter().zip(GROUPS) {
        assert_eq!(world.read_again(number, group, &new).await, 3 * 7, "{group}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_next_leader_cancels_a_switch_whose_copies_do_not_arrive() {
    let Some((world, [first, second])) = lose_the_leader_at_the_fence("the_next_leader_cancels").await else {
        return;
    };

    let main = world.until_active(first.into(), "primary");

    assert_eq!(main["switches"][0]["cause"], "behind");
    let new = produce(world.client(first), "new", 9).await;
    assert_eq!(world.read_again(second, GROUPS[0], &new).await, 3 * 4, "only what it had not read");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn mirrormaker_is_not_turned_on_while_an_instance_runs_without_it() {
    let Some(mut world) = World::new("mirrormaker_is_not_turned_on").await else { return };
    world.add(1, FENCE, "    positions: one_log\n");
    world.register("x", r#"{ "chains": { "main": { "rejoined": 0 } } }"#);

    world.spawn_replicated();

    let other = &mut world.instances[1];
    let exit = block_in_place(|| other.process.wait_exit(LIMIT)).expect("it ends");
    assert!(exit.code() == Some(1) && other.log().contains("must agree on mirrormaker2"), "{}", other.log());
}
