//! A member that joined through another process keeps its partitions.

use super::{ALL, Client, EVERYTHING, WITHOUT_C2, World, decode, encode, migrate};
use crate::{
    harness::Sent,
    mesh::groups::{commit, committed},
    one_log::{PRIMARY, SECONDARY, SPANS},
};
use pointsman_core::{
    Now,
    groups::members::Members,
    limits,
    log::{Clusters, Logs},
    snapshot::OneLog,
};
use pointsman_wire::value::Struct;
use std::sync::Arc;

/// The next heartbeat has all fields, as after an error.
fn resend(client: &mut Client) {
    client.changed = Client::new(client.id, &ALL).changed.with("TopicPartitions", encode(&client.owned));
}

fn restart(world: &mut World, client: &mut Client) {
    world.rig.restart_mesh();
    resend(client);
}

fn answer(world: &mut World, requests: Vec<Sent>) {
    for sent in requests {
        let chain = &mut world.chains[sent.to.chain as usize];
        let body = if sent.key == 69 { chain.describe() } else { chain.heartbeat(&sent.body) };
        world.rig.answer(&sent, &body);
    }
}

/// Sends a heartbeat, and lets a second pass in which `c2` is silent. Returns the requests that it has not answered.
fn heartbeat_while_c2_hangs(world: &mut World, client: &Client) -> Vec<Sent> {
    let request = client.changed.clone().with("GroupId", "g").with("MemberId", client.id);
    world.rig.ask(68, 1, &request.with("MemberEpoch", client.epoch));
    let mut unanswered = Vec::new();
    for time in [2 * limits::LOOKUP_WAIT, Now::ZERO] {
        let (to_c2, others): (Vec<_>, _) = world.rig.sent().into_iter().partition(|sent| sent.to.chain == 1);
        unanswered.extend(to_c2);
        answer(world, others);
        world.rig.wait(time);
    }
    unanswered
}

/// A member joins, and keeps its partitions over a restart although `c2` hangs.
fn assert_recovers_without_c2(mut world: World, mut client: Client) {
    let all_fields = client.changed.clone();
    world.step(&mut client);
    world.rig.restart_mesh();
    client.changed = all_fields.with("TopicPartitions", encode(&client.owned));

    heartbeat_while_c2_hangs(&mut world, &client);

    let reply = world.rig.reply();
    assert_eq!((reply.i16("ErrorCode"), reply.i32("MemberEpoch")), (0, client.epoch));
    assert_eq!(reply.nested("Assignment").map(decode), Some(client.owned));
}

#[test]
fn a_member_does_not_wait_for_a_hanging_chain_that_it_does_not_read() {
    assert_recovers_without_c2(World::new(), Client::new("m", &["apples"]));
}

#[test]
fn a_member_with_a_regular_expression_does_not_wait_for_a_hanging_chain_that_it_does_not_read() {
    let mut client = Client::new("m", &[]);
    client.changed.set("SubscribedTopicRegex", "apples");
    assert_recovers_without_c2(World::new(), client);
}

#[test]
fn a_member_does_not_wait_for_the_hanging_former_chain_of_its_topic() {
    let mut world = World::new();
    migrate(&mut world.rig, ["c2", "c3"], 2);
    assert_recovers_without_c2(world, Client::new("m", &["apples", "apricots"]));
}

#[test]
fn a_heartbeat_without_the_subscription_does_not_wait_for_a_hanging_chain() {
    let (mut world, mut client) = World::with_member();
    world.rig.restart_mesh();
    world.rig.introduce("librdkafka");
    client.changed = Struct::new();

    heartbeat_while_c2_hangs(&mut world, &client);

    assert_eq!(world.rig.reply().i16("ErrorCode"), 16);
}

#[test]
fn a_member_waits_for_a_slow_chain_that_it_reads() {
    let (mut world, mut client) = World::with_member();
    restart(&mut world, &mut client);
    let late = heartbeat_while_c2_hangs(&mut world, &client);

    answer(&mut world, late);

    let heartbeats = world.rig.sent();
    answer(&mut world, heartbeats);
    assert_eq!(world.rig.reply().nested("Assignment").map(decode), Some(client.owned));
}

#[test]
fn a_restart_changes_neither_partitions_nor_epochs() {
    let (mut world, mut client) = World::with_member();
    let epoch = client.epoch;

    restart(&mut world, &mut client);

    assert_eq!([world.step(&mut client), world.step(&mut client)], [EVERYTHING; 2]);
    assert_eq!(client.epoch, epoch);
    assert_eq!(world.commit(epoch, &ALL[..3]), (vec![(0, 11), (1, 21), (2, 31)], vec![0; 3]));
}

#[test]
fn a_commit_before_the_first_heartbeat_is_written_unless_its_epoch_is_stale() {
    let (mut world, client) = World::with_member();

    world.rig.restart_mesh();

    assert_eq!(world.commit(client.epoch, &["apricots"]), (vec![(1, 21)], vec![0]));
    assert_eq!(world.commit(client.epoch - 1, &ALL[..3]), (vec![], vec![113; 3]));
}

#[test]
fn a_commit_of_a_partition_that_another_member_has_is_refused() {
    let ((mut world, mut client), mut other) = (World::with_member(), Client::new("a", &ALL));
    let before = client.epoch;
    (0..3).for_each(|_| _ = [world.step(&mut other), world.step(&mut client)]);

    world.rig.restart_mesh();

    assert_eq!(world.commit(before, &["apricots"]), (vec![], vec![113]));
}

#[test]
fn a_heartbeat_without_the_subscription_gets_the_error_after_which_its_library_sends_it() {
    for (library, code) in [("apache-kafka-java", 16), ("librdkafka", 16), ("kgo", 27)] {
        let (mut world, mut client) = World::with_member();
        world.rig.restart_mesh();
        world.rig.introduce(library);
        assert_eq!(world.heartbeat(&mut client), code, "{library}");

        world.chains.iter_mut().for_each(|chain| chain.members.clear());

        assert_eq!(world.heartbeat(&mut client), 110, "its sessions have timed out");
    }
}

#[test]
fn a_member_waits_for_a_coordinator_that_is_loading() {
    let (mut world, mut client) = World::with_member();
    world.chains[1].error = 14;

    restart(&mut world, &mut client);

    assert_eq!(world.heartbeat(&mut client), 14);
    assert_eq!(world.commit(client.epoch, &["apricots"]), (vec![], vec![14]));
    world.chains[1].error = 0;
    assert_eq!(world.step(&mut client), EVERYTHING);
}

#[test]
fn partitions_of_a_chain_that_has_failed_over_are_released_first() {
    let (mut world, mut client) = World::with_member();
    world.fail_over_c2();

    restart(&mut world, &mut client);

    assert_eq!(world.commit(client.epoch, &["apples", "apricots"]), (vec![(0, 11)], vec![0, 25]));
    assert_eq!([world.step(&mut client), world.step(&mut client)], [WITHOUT_C2, EVERYTHING]);
    restart(&mut world, &mut client);
    assert_eq!(world.step(&mut client), EVERYTHING, "its epoch is above the sum of the real ones");
}

#[test]
fn a_partition_that_is_being_revoked_gets_no_second_owner() {
    let ((mut world, mut client), mut other) = (World::with_member(), Client::new("a", &ALL));
    world.step(&mut other);
    world.heartbeat(&mut client);

    restart(&mut world, &mut client);

    resend(&mut other);
    assert_eq!((world.heartbeat(&mut client), world.step(&mut other)), (0, String::new()));
    client.reconcile();
    assert_eq!(world.step(&mut client), "apples-1 apricots-1");
    assert_eq!(world.step(&mut other), "apples-0 apricots-0 bananas-0");
}

#[test]
fn a_migrated_topic_is_committed_on_the_chain_that_is_revoking_it() {
    let (mut world, mut client) = World::with_member();
    migrate(&mut world.rig, ["c2", "c3"], 2);
    world.step(&mut client);
    world.rig.wait(limits::REJOIN_DELAY);
    world.heartbeat(&mut client);

    world.rig.restart_mesh();

    assert_eq!(world.commit(client.epoch, &["apricots"]), (vec![(1, 21)], vec![0]));
}

#[test]
fn in_a_fleet_a_member_returns_from_another_instance_with_a_newer_epoch() {
    let (mut world, mut client) = World::with_member();
    let first = world.rig.view.clone();
    first.home().members.share(Arc::default());
    restart(&mut world, &mut client);
    world.chains[1].epoch += 1;
    world.step(&mut client);

    world.rig.view = first;
    world.rig.reconnect();

    assert_eq!(world.commit(client.epoch, &["apricots"]), (vec![(1, 22)], vec![0]));
    resend(&mut client);
    assert_eq!(world.step(&mut client), EVERYTHING);
}

#[test]
fn a_member_that_a_planned_switch_has_left_behind_commits_on_its_former_cluster() {
    let ((mut world, client), mut logs) = (World::with_member(), Logs::default());
    let (former, listed) = (world.rig.view.chains[1].clone(), world.chains[1].describe());
    let stored = former.members.saved(Some((&"c2s".into(), 0)));
    logs.set("apricots".into(), [SPANS.parse().expect("spans")].into());
    world.fail_over_c2();
    let rig = &mut world.rig;
    rig.restart_mesh();
    rig.change_chain(1, |chain| {
        let terms =
            [PRIMARY, SECONDARY].into_iter().zip(former.active.into_iter().chain(chain.active.clone()));
        let clusters = Clusters::new(SECONDARY, [PRIMARY, SECONDARY]);
        chain.one_log =
            Some(Arc::new(OneLog { clusters, logs, terms: terms.collect(), ..OneLog::default() }));
        chain.members = Arc::new(Members::restore(&stored, Now::ZERO));
    });

    rig.ask(8, 9, &commit(&["apricots"]).with("GenerationIdOrMemberEpoch", client.epoch));

    let sent = rig.sent_one();
    assert_eq!((sent.key, sent.to.since), (69, 1));
    rig.answer(&sent, &listed);
    for expected in [(1, 21), (2, -1)] {
        let sent = rig.sent_one();
        assert_eq!((sent.to.since, sent.body.i32("GenerationIdOrMemberEpoch")), expected);
        rig.answer(&sent, &committed(&sent, 0));
    }
}

#[test]
fn a_cluster_that_has_just_become_active_again_is_not_believed() {
    for (age, owned) in [(Now::ZERO, WITHOUT_C2), (limits::LONGEST_SESSION, EVERYTHING)] {
        let (mut world, mut client) = World::with_member();
        restart(&mut world, &mut client);

        world.rig.view.chains[1].members.note_failback(age, world.rig.now);

        assert_eq!(world.step(&mut client), owned);
    }
}

#[test]
fn commits_of_a_streams_group_need_no_description() {
    let mut rig = World::new().rig;
    let member = Struct::new().with("MemberId", "m").with("MemberEpoch", 4);
    rig.ask(88, 0, &member.clone().with("GroupId", "g"));
    let heartbeat = rig.sent_one();
    rig.answer(&heartbeat, &member);

    rig.ask(8, 9, &commit(&["apples"]));

    assert_eq!(rig.sent_one().key, 8);
}
