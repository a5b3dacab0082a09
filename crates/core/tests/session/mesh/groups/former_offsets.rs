//! Commits without topics of the home chain, by members that still have offsets of a former cluster.
//!
//! Pointsman answers their heartbeats with REBALANCE_IN_PROGRESS. From a coordinator that error would allow the commit.

use super::{
    MEMBER_ID_REQUIRED, commit, committed, exchange, group, heartbeat, join, joined, member, reported, switch,
};
use crate::{
    bodies::{code, errors},
    harness::{Rig, cluster, topic},
};
use pointsman_core::{
    cluster::topology::CoordinatorKind::Group,
    config::Positions,
    fleet::facts::{Fact, Journal},
};
use pointsman_wire::value::{Struct, Value};
use std::sync::Arc;

const OFFSET_COMMIT: (i16, i16) = (8, 7);
const JOIN_GROUP: (i16, i16) = (11, 5);
const SYNC_GROUP: (i16, i16) = (14, 3);
const REBALANCE_IN_PROGRESS: i16 = 27;

/// A client of franz-go, whose member `id` reads `apricots` on the second chain.
fn franz_go(id: &str) -> Rig {
    let mut rig = group();
    rig.ask(18, 3, &Struct::new().with("ClientSoftwareName", "kgo").with("ClientSoftwareVersion", "1.22.2"));
    rig.reply();
    joined(&mut rig, "g", id, "apricots");
    rig
}

fn switch_home(rig: &mut Rig) {
    let standby = cluster("c1b", Some(vec![topic("apples", 0xe1, &[1, 2], 1)]));
    standby.topology.set_coordinator(Group, "g", Some(1));
    rig.switch_chain(0, &standby);
}

/// A JoinGroup that claims partition 0 of `apricots`.
fn claiming(id: &str) -> Struct {
    let topics = [&[0, 0, 0, 1, 0, 8][..], b"apricots"].concat();
    let subscription = [&[0, 1][..], &topics, &[0xff; 4], &topics, &[0, 0, 0, 1, 0, 0, 0, 0]].concat();
    let protocol =
        Struct::new().with("Name", "cooperative-sticky").with("Metadata", Value::Bytes(subscription.into()));
    join("g", id).with("ProtocolType", "consumer").with("Protocols", vec![protocol])
}

fn given(error: i16) -> Struct {
    Struct::new().with("ErrorCode", error).with("MemberId", "m")
}

/// After a switch of the second chain the client has joined as `m`, and has got its empty assignment.
fn unassigned() -> Rig {
    let mut rig = franz_go("old");
    switch(&mut rig);
    exchange(&mut rig, JOIN_GROUP, &claiming(""), &given(MEMBER_ID_REQUIRED));
    exchange(&mut rig, JOIN_GROUP, &claiming("m"), &given(0));
    exchange(&mut rig, SYNC_GROUP, &member("g", "m"), &Struct::new());
    rig
}

#[test]
fn a_member_that_gives_its_partitions_up_commits_on_no_chain() {
    let mut rig = unassigned();
    assert_eq!(reported(&mut rig, OFFSET_COMMIT, &commit(&["apricots"])), REBALANCE_IN_PROGRESS);
    switch_home(&mut rig);
    assert_eq!(reported(&mut rig, OFFSET_COMMIT, &commit(&["apricots"])), REBALANCE_IN_PROGRESS);
}

#[test]
fn a_member_that_has_given_its_partitions_up_commits_during_a_rebalance() {
    let mut rig = unassigned();
    exchange(&mut rig, JOIN_GROUP, &join("g", "m"), &given(0));

    rig.ask(OFFSET_COMMIT.0, OFFSET_COMMIT.1, &commit(&["apricots"]));

    heartbeat(&mut rig, REBALANCE_IN_PROGRESS);
    let sent = rig.sent_one();
    assert_eq!((sent.key, sent.to.chain), (8, 1));
    rig.answer(&sent, &committed(&sent, 0));
    heartbeat(&mut rig, REBALANCE_IN_PROGRESS);
    assert_eq!(errors(8, &rig.reply()), [code("apricots", 0, 0)]);
}

#[test]
fn a_member_commits_on_no_chain_after_both_have_switched() {
    let mut rig = franz_go("m");
    switch(&mut rig);
    switch_home(&mut rig);
    assert_eq!(reported(&mut rig, OFFSET_COMMIT, &commit(&["apricots"])), REBALANCE_IN_PROGRESS);
}

#[test]
fn a_commit_of_former_offsets_that_waits_for_the_home_chain_is_refused() {
    let mut rig = franz_go("m");
    switch(&mut rig);
    rig.fence_chain(0);
    rig.ask(OFFSET_COMMIT.0, OFFSET_COMMIT.1, &commit(&["apricots"]));

    switch_home(&mut rig);

    assert!(rig.sent().iter().all(|sent| sent.to.chain == 0));
}

#[test]
fn a_commit_with_a_marked_generation_reaches_no_chain() {
    let mut rig = group();
    rig.view.home().members.share(Arc::default());
    let marked = commit(&["apricots"]).with("GenerationIdOrMemberEpoch", !4_i32);
    assert_eq!(reported(&mut rig, OFFSET_COMMIT, &marked), REBALANCE_IN_PROGRESS);
}

#[test]
fn a_tool_that_sets_offsets_on_another_chain_ends_the_claims_of_the_members() {
    for (member, generation) in [("m", 4), ("", -1)] {
        let (mut rig, journal) = (group(), Arc::<Journal>::default());
        rig.change_chain(0, |chain| {
            (chain.positions, chain.one_log) = (Positions::OneLog, Some(Arc::default()));
        });
        joined(&mut rig, "g", "m", "apricots");
        rig.view.home().members.share(journal.clone());
        let request =
            commit(&["apricots"]).with("MemberId", member).with("GenerationIdOrMemberEpoch", generation);

        rig.ask(OFFSET_COMMIT.0, OFFSET_COMMIT.1, &request);

        let is_disowned = journal.take(&mut 10_000).iter().any(|fact| matches!(fact, Fact::Disowned(_)));
        assert_eq!(is_disowned, member.is_empty());
    }
}
