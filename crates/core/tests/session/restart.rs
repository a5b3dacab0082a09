//! Group members over a restart with one log per partition: they commit where they come from, and no group waits for a stale one.

use crate::{
    group_offsets::{
        CONSUMER_GROUP_HEARTBEAT, Kept, NOT_COORDINATOR, SIDING, UNKNOWN_MEMBER_ID, World, after_an_outage,
    },
    one_log::{FETCH, ONE, PRIMARY, SECONDARY, SPANS, fetch_at},
};
use pointsman_core::{
    groups::members::{Members, inherited::SavedMembers},
    log::Clusters,
};
use pointsman_wire::value::Struct;
use std::{sync::Arc, time::Duration};

const JOIN_GROUP: i16 = 11;
const BACK: &str = "0:0:0:200;201:1:70:130;262:0:200:";

impl Kept {
    pub(crate) fn describe(&self) -> Struct {
        let member = |id: &String| Struct::new().with("MemberId", &**id).with("ClientId", self.client);
        let members: Vec<Struct> = self.members.iter().map(member).collect();
        Struct::new().with("Groups", vec![Struct::new().with("GroupId", "g").with("Members", members)])
    }
}

impl World {
    /// The stale members in the state of the present term.
    fn saved(&self) -> SavedMembers {
        let chain = self.rig.view.home();
        chain.members.saved(chain.active.as_ref().map(|term| (&term.cluster.name, 0)))
    }

    /// A new process serves the present term.
    fn restart(&mut self, saved: &SavedMembers) {
        let mut view = self.rig.seen(self.rig.view.home().active.clone(), false);
        view.chains[0].members = Arc::new(Members::restore(saved, self.rig.now));
        self.rig.view = Arc::new(view);
        self.rig.reconnect();
    }

    /// A JoinGroup with this id; an empty one is that of a new member.
    fn ask_to_join(&mut self, member: &str) -> Struct {
        let body = Struct::new().with("GroupId", "g").with("MemberId", member);
        self.ask(JOIN_GROUP, 5, &body.with("ProtocolType", "consumer"))
    }

    /// Joins as a new member, and returns the others that the group has on the primary.
    fn others_on_primary(&mut self) -> Vec<String> {
        let joined = self.ask_to_join("");
        self.kept[0].members.iter().filter(|id| *id != joined.str("MemberId")).cloned().collect()
    }
}

/// The member has joined on the primary, and a new process serves the secondary.
fn after_a_crash(is_stored: bool) -> World {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    let saved = if is_stored { world.saved() } else { SavedMembers::default() };
    world.restart(&saved);
    world
}

#[test]
fn a_member_commits_where_it_comes_from_and_leaves_that_cluster() {
    for is_stored in [true, false] {
        let mut world = after_a_crash(is_stored);

        assert_eq!(world.rejoin(150), 0);

        assert_eq!((world.position(), world.commit(180)), (150, 0));
        assert_eq!((world.offset(PRIMARY), world.kept[0].members.len()), (Some(180), 0));
    }
}

#[test]
fn a_stored_member_that_never_returns_is_removed_before_its_group_does() {
    let mut world = after_a_crash(true);
    world.switch_home(BACK);
    world.restart(&world.saved());

    assert_eq!(world.others_on_primary(), [""; 0]);
}

#[test]
fn a_member_that_is_refused_at_a_commit_or_a_join_is_stored_as_stale() {
    let commits: fn(&mut World) -> i16 = |world| world.commit(150);
    let joins: fn(&mut World) -> i16 = |world| world.ask_to_join(&world.member.clone()).i16("ErrorCode");
    for first in [commits, joins] {
        let mut world = after_a_crash(false);

        assert_eq!(first(&mut world), UNKNOWN_MEMBER_ID);

        assert!(world.rig.view.home().members.has_news());
        world.restart(&world.saved());
        world.switch_home(BACK);
        assert_eq!(world.others_on_primary(), [""; 0]);
    }
}

#[test]
fn a_member_whose_join_is_in_flight_is_known_at_the_next_switch() {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    world.rejoin(150);
    world.restart(&SavedMembers::default());
    let body = Struct::new().with("GroupId", "g").with("MemberId", &*world.member);

    world.rig.ask(JOIN_GROUP, 5, &body.with("ProtocolType", "consumer"));

    assert!(!world.rig.view.home().members.saved(Some((&world.rig.primary.name, 0))).is_empty());
}

#[test]
fn an_id_that_no_client_has_received_is_removed_and_other_clients_stay() {
    for (client, stays) in [("client", false), ("another", true)] {
        let mut world = after_a_crash(true);
        world.kept[1].members.push("lost".to_owned());
        world.kept[1].client = client;

        world.rejoin(150);

        assert_eq!(world.kept[1].members.iter().any(|id| id == "lost"), stays);
        assert!(world.kept[1].members.contains(&world.member));
    }
}

#[test]
fn a_member_that_is_still_valid_after_two_switches_skips_nothing() {
    let mut world = World::new();
    world.switch(SPANS, |_| {});
    world.switch_home(BACK);
    world.restart(&SavedMembers::default());

    assert_eq!((world.commit(211), world.heartbeat()), (0, 0));

    assert_eq!(
        (world.offset(PRIMARY), world.offset(SECONDARY), world.position()),
        (Some(200), Some(80), 211)
    );
}

/// The former process may have given it the empty assignment, after which it does not join by itself.
#[test]
fn kafka_python_joins_once_more_after_a_restart() {
    const REBALANCE_IN_PROGRESS: i16 = 27;
    for (library, first) in [("kafka-python", REBALANCE_IN_PROGRESS), ("librdkafka", 0)] {
        let mut world = World::new();
        world.switch(SPANS, |_| {});
        world.rejoin(150);
        world.restart(&world.saved());
        world.rig.introduce(library);

        assert_eq!(world.heartbeat(), first, "{library}");

        assert_eq!(world.ask_to_join(&world.member.clone()).i16("ErrorCode"), 0);
        assert_eq!(world.heartbeat(), 0, "{library}");
    }
}

#[test]
fn a_member_that_joins_by_heartbeats_commits_where_it_comes_from() {
    for is_stored in [true, false] {
        let mut world = World::empty();
        world.beats("one");
        world.switch(SPANS, |_| {});
        world.restart(&if is_stored { world.saved() } else { SavedMembers::default() });

        let answers = [world.beat("one", 1, None), world.beat("one", 1, None)];

        assert!(answers.iter().any(|answer| answer.get("Assignment").as_struct().is_some()), "{answers:?}");
        assert_eq!(world.commit(150), 0);
        assert_eq!(world.beat("one", 1, Some(&[])).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
        world.beats("one");
        assert_eq!(world.position(), 150);
    }
}

/// The primary still lists its former self, with the same epoch and perhaps other partitions.
#[test]
fn a_member_that_joins_by_heartbeats_joins_again_if_a_new_process_fails_back() {
    let mut world = World::empty();
    world.beats("one");
    world.switch(SPANS, |_| {});
    world.restart(&SavedMembers::default());
    world.rig.view.home().members.note_former_cluster(&world.rig.secondary.name);

    world.switch_home(BACK);

    let codes = [1, 1, 0, 1].map(|epoch| world.beat("one", epoch, None).i16("ErrorCode"));
    assert_eq!(codes, [UNKNOWN_MEMBER_ID, UNKNOWN_MEMBER_ID, 0, 0]);
}

#[test]
fn an_unknown_member_repeats_one_heartbeat_if_the_former_process_has_just_failed_back() {
    for (returned, first) in [(Some(Duration::ZERO), NOT_COORDINATOR), (None, 0)] {
        let mut world = World::empty();
        world.beats("one");
        world.switch(SPANS, |_| {});
        world.switch_home(BACK);

        world.restart(&SavedMembers::default());
        world.rig.view.home().members.note_former_term(3, returned);

        let codes = [1, 1].map(|epoch| world.beat("one", epoch, None).i16("ErrorCode"));
        assert_eq!(codes, [first, 0]);
    }
}

/// It has passed over the primary's records, so a commit of the present generation would skip them.
#[test]
fn a_member_that_joins_by_heartbeats_joins_again_if_a_cluster_was_taken_in() {
    let mut world = World::empty();
    world.switch("0:0:0:200;2000000:1:0:", |logs| logs.clusters.leave_out(PRIMARY));
    world.beats("one");
    world.switch("0:0:0:200;2000000:1:0:", |logs| {
        logs.clusters = Clusters::new(SECONDARY, [SECONDARY]);
        logs.clusters.take_in(PRIMARY, 3);
    });
    world.restart(&SavedMembers::default());
    world.beat("one", 1, None);
    world.went();

    let answer = world.beat("one", 1, Some(&[]));

    assert_eq!(answer.i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    assert!(!world.went().contains(&(SECONDARY, CONSUMER_GROUP_HEARTBEAT)));
}

#[test]
fn a_member_that_a_reset_has_removed_is_not_taken_for_a_stale_one() {
    for restarts_again in [false, true] {
        let mut world = World::new();
        world.switch(SPANS, |_| {});
        world.rejoin(150);
        world.restart(&world.saved());
        world.rig.view.home().members.share_reset("g");
        world.kept[1].members.clear();
        if restarts_again {
            assert!(world.rig.view.home().members.has_news());
            world.restart(&world.saved());
        }

        let answers = [world.heartbeat(), world.commit(180), world.heartbeat()];

        assert_eq!(answers, [UNKNOWN_MEMBER_ID; 3], "restarts again: {restarts_again}");
    }
}

#[test]
fn a_member_that_has_committed_the_end_of_its_siding_joins_again_after_a_crash() {
    let mut world = after_an_outage(120);
    assert_eq!(world.commit(SIDING + 200), 0);
    Arc::make_mut(world.rig.one_log.as_mut().expect("one log")).clusters.joining = None;
    world.restart(&SavedMembers::default());
    assert_eq!([world.heartbeat(), world.heartbeat()], [0, 0]);

    world.rig.ask(FETCH, 12, &fetch_at(ONE, SIDING + 200));
    world.rig.reconnect();

    assert_ne!(world.heartbeat(), 0);
}

#[test]
fn a_member_that_joined_through_the_former_process_goes_back_for_what_it_has_passed_over() {
    let mut world = after_an_outage(120);

    world.restart(&SavedMembers::default());

    assert_eq!(world.position(), 120);
}
