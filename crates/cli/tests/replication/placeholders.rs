//! Groups are formed on the target of a planned switch before their members come.

use super::{client::*, world::*};
use pointsman_sandbox::{Action, ClusterSpec, Injected};
use pointsman_testkit::etcd::etcd_or_skip;
use pointsman_wire::{ApiKey, Struct};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

const GROUP: &str = "billing";
/// More than a process can have in flight when it ends.
const HEARTBEATS: usize = 3;

fn delaying() -> World {
    World::with(2, |spec| ClusterSpec { initial_rebalance_delay: Duration::from_secs(3), ..spec })
}

/// Two members join one group. Returns the one that has committed a record.
fn run_group(world: &World, assignor: &str) -> Struct {
    world.write_copied(ORDERS, "a b c");
    let [member, _] = std::thread::scope(|scope| {
        let join = |client: Client| scope.spawn(move || client.join_with(GROUP, assignor));
        [world.connect(), world.connect()].map(join).map(|member| member.join().expect("it joins"))
    });
    world.client.commit_as(&member, ORDERS, 1);
    member
}

#[track_caller]
fn until_target_has(world: &World, state: &str, members: usize) {
    until_eq(|| world.direct[SECONDARY].members(GROUP), &(state.to_owned(), members));
}

/// Orders a switch, and does something while its placeholder waits for the broker. Returns what the command has printed.
fn while_forming(world: &World, meanwhile: impl FnOnce()) -> String {
    let mut switch = world.program("switch --to secondary");
    std::thread::scope(|scope| {
        let switch = scope.spawn(|| switch.output().expect("the binary"));
        until_target_has(world, "PreparingRebalance", 1);
        meanwhile();
        String::from_utf8_lossy(&switch.join().expect("it ends").stdout).into_owned()
    })
}

fn at_heartbeats(world: &World, times: usize, action: Action) {
    world.clusters[SECONDARY].inject(Injected { api: ApiKey::HEARTBEAT.0, broker: None, times, action });
}

/// Counts the next [`HEARTBEATS`] on the target, and edits their answers. Only the placeholder sends any.
fn count_heartbeats(world: &World, count: Arc<AtomicUsize>, edit: fn(&mut Struct)) {
    let counted = move |answer: &mut Struct| {
        count.fetch_add(1, Ordering::Relaxed);
        edit(answer);
    };
    at_heartbeats(world, HEARTBEATS, Action::Alter(Arc::new(counted)));
}

fn until_it_has_stayed(world: &World) {
    let count = Arc::<AtomicUsize>::default();
    count_heartbeats(world, count.clone(), |_| {});
    until_eq(|| count.load(Ordering::Relaxed), &HEARTBEATS);
}

/// Returns a member of a group that has its placeholder.
fn switch(world: &World) -> Struct {
    let member = run_group(world, "range");
    world.instances[0]
        .until(|status| status["virtual_clusters"][0]["groups_seen"] == 1)
        .expect("the leader knows it");

    world.switch(SECONDARY);

    until_target_has(world, "Stable", 1);
    member
}

fn moves_together(world: &World) {
    let member = switch(world);
    let commit = || {
        world.client.commit_as(&member, ORDERS, 3);
        world.direct[SECONDARY].committed(GROUP, ORDERS)
    };
    until_eq(commit, &3);
    joins_together(world);
}

fn joins_together(world: &World) {
    let generations = std::thread::scope(|scope| {
        let join = |client: Client| scope.spawn(move || client.join(GROUP).i32("GenerationId"));
        let first = join(world.connect());
        until_target_has(world, "PreparingRebalance", 2);
        until_it_has_stayed(world);
        [first, join(world.connect())].map(|member| member.join().expect("it joins"))
    });
    assert_eq!(generations, [2, 2]);
    until_target_has(world, "Stable", 2);
}

#[test]
fn commits_reach_the_formed_group_and_nobody_gets_partitions_until_all_have_joined() {
    moves_together(&delaying().start());
}

#[test]
#[ignore = "needs etcd"]
fn the_leader_forms_the_groups_of_other_instances() {
    let Some(etcd) = etcd_or_skip("the_leader_forms_the_groups_of_other_instances") else { return };
    let mut world = delaying();
    (0..2).for_each(|_| super::fleet::join(&mut world, &etcd));

    moves_together(&world);
}

#[test]
#[ignore = "needs etcd"]
fn the_next_leader_takes_a_placeholder_over() {
    let Some(etcd) = etcd_or_skip("the_next_leader_takes_a_placeholder_over") else { return };
    let mut world = delaying();
    (0..2).for_each(|_| super::fleet::join(&mut world, &etcd));
    switch(&world);

    world.instances[0].process.terminate();
    world.instances[1].until(|status| status["fleet"]["instances"][1].is_null()).expect("it has left");

    joins_together(&world);
}

#[test]
fn the_next_process_takes_a_placeholder_over() {
    let mut world = delaying().start();
    switch(&world);

    let count = Arc::<AtomicUsize>::default();
    // On a slow machine it has expired by then, so the answers say that it has not.
    world.restart(|world| count_heartbeats(world, count.clone(), |answer| *answer = Struct::new()));

    until_eq(|| count.load(Ordering::Relaxed), &HEARTBEATS);
}

#[test]
fn a_placeholder_whose_name_was_lost_is_replaced() {
    let world = delaying().start();
    world.direct[SECONDARY].members(GROUP);
    Client::new(world.clusters[SECONDARY].addresses()[0]).with_id("pointsman").join(GROUP);

    switch(&world);

    until_it_has_stayed(&world);
}

#[test]
fn the_members_of_an_earlier_term_make_room_for_a_placeholder() {
    let world = delaying().start();
    world.direct[SECONDARY].members(GROUP);
    run_group(&world, "range");
    world.direct[SECONDARY].join(GROUP);

    world.switch(SECONDARY);

    until_it_has_stayed(&world);
    until_target_has(&world, "Stable", 1);
}

#[test]
fn another_client_stays_in_its_group_on_the_target() {
    let world = delaying().start();
    let other = Client::new(world.clusters[SECONDARY].addresses()[0]).with_id("other");
    other.members(GROUP);
    run_group(&world, "range");
    let member = other.join(GROUP);

    world.switch(SECONDARY);

    other.commit_as(&member, ORDERS, 2);
    assert_eq!(other.committed(GROUP, ORDERS), 2);
}

#[test]
fn a_placeholder_outlasts_its_connection() {
    let world = delaying().start();
    switch(&world);

    at_heartbeats(&world, 1, Action::Close);

    joins_together(&world);
}

#[test]
fn a_placeholder_outlasts_a_heartbeat_without_an_answer() {
    let world = delaying().start();
    switch(&world);

    at_heartbeats(&world, 1, Action::Drop);

    joins_together(&world);
}

#[test]
fn a_placeholder_outlasts_a_lookup_without_an_answer() {
    let world = delaying().start();
    switch(&world);

    let api = ApiKey::FIND_COORDINATOR.0;
    world.clusters[SECONDARY].inject(Injected { api, broker: None, times: 1, action: Action::Drop });
    at_heartbeats(&world, 1, Action::Close);
    until_it_has_stayed(&world);

    joins_together(&world);
}

#[test]
fn while_transactions_end_commits_are_copied_and_resets_are_refused() {
    let world = delaying().start();
    let member = run_group(&world, "range");
    let open = world.client.begin(ORDERS, "d");

    let printed = while_forming(&world, || {
        world.client.commit_as(&member, ORDERS, 2);
        let reset = world.command("reset-offsets billing --topic orders --to earliest");
        assert!(reset.as_ref().is_err_and(|why| why.contains("a switch is in progress")), "{reset:?}");
        until_eq(|| world.direct[SECONDARY].committed(GROUP, ORDERS), &2);
        until_target_has(&world, "Stable", 1);
        open.commit();
    });

    assert!(printed.contains("primary → secondary"), "{printed}");
}

#[test]
fn a_commit_that_goes_back_succeeds_only_when_the_target_has_it() {
    let world = delaying().start();
    let member = run_group(&world, "range");
    world.client.commit_as(&member, ORDERS, 3);
    until_eq(|| world.direct[SECONDARY].committed(GROUP, ORDERS), &3);

    while_forming(&world, || {
        world.client.commit_as(&member, ORDERS, 0);
        assert_eq!(world.direct[SECONDARY].committed(GROUP, ORDERS), 0);
    });
}

#[test]
fn a_placeholder_leaves_if_nobody_follows_a_failover_that_overtakes_it() {
    let world = delaying().start();
    run_group(&world, "range");

    while_forming(&world, || world.fail_over());

    until_target_has(&world, "Empty", 0);
}

#[test]
fn a_cooperative_group_gets_none() {
    let world = delaying().start();
    run_group(&world, "cooperative-sticky");

    world.switch(SECONDARY);

    assert_eq!(world.direct[SECONDARY].members(GROUP).1, 0);
}
