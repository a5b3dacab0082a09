//! Consumers that join by heartbeats (KIP-848) over a planned switch with one log per partition: they repeat nothing.

use crate::{
    group_offsets::{
        CONSUMER_GROUP_HEARTBEAT, NOT_COORDINATOR, OFFSET_COMMIT, OFFSET_FETCH, UNKNOWN_MEMBER_ID, World,
    },
    harness::MS,
    one_log::{PRIMARY, SECONDARY, SPANS},
};
use pointsman_core::{
    limits::{RECONCILIATION_WAIT, REJOIN_DELAY, REVOCATION_DELAY},
    session::Output,
};
use pointsman_wire::value::{Struct, Value};
use std::sync::Arc;

const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
const BACK: &str = "0:0:0:200;201:1:70:130;262:0:200:";

impl World {
    /// A heartbeat of a member, and the next one if it is given time to validate its positions.
    pub(crate) fn beat(&mut self, member: &str, epoch: i32, owned: Option<&[i32]>) -> Struct {
        let answer = self.beat_once(member, epoch, owned);
        if !keeps_all(&answer) {
            return answer;
        }
        self.rig.wait(REJOIN_DELAY);
        self.beat_once(member, epoch, owned)
    }

    /// A heartbeat of a member; `owned`: the partitions that it says to have.
    fn beat_once(&mut self, member: &str, epoch: i32, owned: Option<&[i32]>) -> Struct {
        let topic = |partitions: &[i32]| {
            let partitions: Vec<Value> = partitions.iter().map(|index| Value::from(*index)).collect();
            Struct::new()
                .with("TopicId", self.rig.virtual_id("orders").into_bytes())
                .with("Partitions", partitions)
        };
        let owned =
            owned.map(|owned| if owned.is_empty() { Vec::new() } else { vec![Value::from(topic(owned))] });
        let body = Struct::new()
            .with("GroupId", "g")
            .with("MemberId", member)
            .with("MemberEpoch", epoch)
            .with("TopicPartitions", owned);
        self.ask(CONSUMER_GROUP_HEARTBEAT, 1, &body)
    }

    /// Joins, and is assigned a partition.
    pub(crate) fn beats(&mut self, member: &str) {
        self.beat(member, 0, Some(&[]));
        member.clone_into(&mut self.member);
    }
}

/// Whether a member keeps its partitions for the whole time of a validation.
fn keeps_all(answer: &Struct) -> bool {
    let interval = answer.get("HeartbeatIntervalMs").as_int().and_then(|ms| u32::try_from(ms).ok());
    answer.nested("Assignment").is_none() && interval.is_some_and(|ms| ms * MS == REJOIN_DELAY)
}

/// Whether a member is asked to give up all that it has.
fn takes_all(answer: &Struct) -> bool {
    assert_eq!((answer.i16("ErrorCode"), answer.i32("MemberEpoch")), (0, 1), "{answer:?}");
    assert!(answer.i32("HeartbeatIntervalMs") > 0);
    answer
        .get("Assignment")
        .as_struct()
        .is_some_and(|assignment| assignment.array("TopicPartitions").is_empty())
}

#[test]
fn a_member_commits_before_it_joins_again() {
    let mut world = World::empty();
    world.beats("one");
    assert_eq!(world.commit(120), 0);
    world.switch(SPANS, |_| {});
    world.went();
    // As in any rebalance it is assigned nothing, commits, and says that it has given everything up.
    let answer = world.beat("one", 1, None);
    assert!(takes_all(&answer) && world.went().is_empty());
    assert_eq!(world.commit(150), 0);
    assert_eq!((world.offset(PRIMARY), world.offset(SECONDARY)), (Some(150), Some(70)));
    assert_eq!(world.beat("one", 1, Some(&[])).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    world.beats("one");
    assert_eq!(world.position(), 150);
    // Its former self leaves, or nobody else could commit there.
    world.went();
    assert_eq!(world.commit(180), 0);
    let went = [(SECONDARY, OFFSET_COMMIT), (PRIMARY, CONSUMER_GROUP_HEARTBEAT), (PRIMARY, OFFSET_COMMIT)];
    assert_eq!(world.went(), went);
    assert_eq!((world.offset(PRIMARY), world.kept[0].members.len()), (Some(180), 0));
    assert_eq!(world.beat("one", 1, None).i16("ErrorCode"), 0);
}

/// The last interval is its time-out.
#[test]
fn librdkafka_gets_time_for_its_join() {
    let mut world = World::empty();
    world.rig.introduce("librdkafka");
    world.beats("one");
    world.switch(SPANS, |_| {});

    let answer = world.beat("one", 1, None);

    assert_eq!((takes_all(&answer), answer.i32("HeartbeatIntervalMs")), (true, 5_000));
}

/// The coordinator would give it what others have not committed yet.
#[test]
fn a_member_joins_again_when_all_have_committed() {
    let mut world = World::empty();
    world.beats("one");
    world.beats("two");
    world.switch(SPANS, |_| {});
    assert!(takes_all(&world.beat("one", 1, None)));
    assert!(!takes_all(&world.beat("one", 1, Some(&[]))), "it waits");
    assert!(takes_all(&world.beat("two", 1, None)));
    assert!(!takes_all(&world.beat("two", 1, None)), "it still commits");
    assert_eq!(world.commit(150), 0);
    assert_eq!(world.beat("two", 1, Some(&[])).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    assert_eq!(world.beat("one", 1, None).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    // Nobody waits for one that leaves, or for ever.
    for leaves in [true, false] {
        let mut world = World::empty();
        world.beats("one");
        world.beats("two");
        world.switch(SPANS, |_| {});
        assert!(!takes_all(&world.beat("one", 1, Some(&[]))));
        if leaves {
            assert_eq!(world.beat("two", -1, None).i16("ErrorCode"), 0);
        } else {
            world.rig.wait(15_000 * MS);
        }
        assert_eq!(world.beat("one", 1, None).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    }
}

#[test]
fn after_a_failover_there_is_nothing_to_wait_for() {
    let mut world = World::empty();
    world.beats("one");
    world.switch("0:0:0:195;2000000:1:0:", |logs| logs.clusters.leave_out(PRIMARY));
    assert_eq!(world.beat("one", 1, None).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
}

#[test]
fn a_member_commits_where_it_joined_last_although_the_active_cluster_still_lists_it() {
    let mut world = World::empty();
    world.beats("one");
    assert_eq!(world.commit(120), 0);
    world.switch(SPANS, |_| {});
    assert!(takes_all(&world.beat("one", 1, None)));
    assert_eq!(world.commit(150), 0);
    assert_eq!(world.beat("one", 1, Some(&[])).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    world.beats("one");
    assert_eq!(world.position(), 150);
    assert_eq!(world.kept[0].members, ["one"], "nothing was written there, so it has not left");

    world.switch_home(BACK);

    assert!(takes_all(&world.beat("one", 1, None)));
    assert_eq!(world.commit(231), 0);
    assert_eq!(world.beat("one", 1, Some(&[])).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    world.beats("one");
    assert_eq!(world.position(), 231);
}

#[test]
fn a_heartbeat_in_flight_at_a_planned_switch_is_repeated() {
    let mut world = World::empty();
    world.beats("one");
    let body = Struct::new().with("GroupId", "g").with("MemberId", "one").with("MemberEpoch", 1);
    world.rig.ask(CONSUMER_GROUP_HEARTBEAT, 1, &body);
    assert_eq!(world.rig.sent().len(), 1);

    world.switch(SPANS, |_| {});

    assert_eq!(world.rig.reply().i16("ErrorCode"), NOT_COORDINATOR);
    assert!(takes_all(&world.beat("one", 1, None)));
}

/// The error of the OffsetFetch of member `one`.
fn fetch(world: &mut World) -> i16 {
    let topic = Struct::new().with("Name", "orders").with("PartitionIndexes", vec![Value::from(0)]);
    let member = Struct::new().with("GroupId", "g").with("MemberId", "one").with("MemberEpoch", 1);
    let body = Struct::new().with("Groups", vec![member.with("Topics", vec![topic])]);
    let reply = world.ask(OFFSET_FETCH, 9, &body);
    reply.structs("Groups").next().expect("one group").i16("ErrorCode")
}

#[test]
fn a_member_gets_its_offsets_when_it_has_joined_again() {
    let mut world = World::empty();
    world.beats("one");

    world.switch(SPANS, |_| {});

    assert_eq!(fetch(&mut world), COORDINATOR_LOAD_IN_PROGRESS);
    assert_eq!(world.beat("one", 1, Some(&[])).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    world.beats("one");
    assert_eq!(fetch(&mut world), 0);
}

/// The members have partitions of the primary, and the secondary has just become active.
fn switched(members: &[&str]) -> World {
    let mut world = World::empty();
    members.iter().for_each(|member| world.beats(member));
    world.switch(SPANS, |_| {});
    world
}

/// The next planned switch begins.
fn settle(world: &mut World) {
    let mut settling = world.rig.seen(world.rig.view.home().active.clone(), true);
    settling.chains[0].settling = true;
    world.rig.session.adopt(Arc::new(settling), world.rig.now, &mut Output::default());
}

#[test]
fn a_member_keeps_its_partitions_until_it_has_validated_after_the_last_switch() {
    let mut world = switched(&["one"]);
    assert!(keeps_all(&world.beat_once("one", 1, None)));
    assert_eq!(world.commit(150), 0, "commits do not wait");
    world.rig.wait(REJOIN_DELAY / 2);

    world.rig.fence();
    world.switch_home(BACK);

    assert!(keeps_all(&world.beat_once("one", 1, None)));
    world.rig.wait(REJOIN_DELAY.saturating_sub(MS));
    assert!(!takes_all(&world.beat_once("one", 1, None)));
    world.rig.wait(MS);
    assert!(takes_all(&world.beat_once("one", 1, None)));
}

#[test]
fn a_member_keeps_its_partitions_while_a_switch_begins_for_a_limited_time() {
    let mut world = switched(&["one"]);
    assert!(keeps_all(&world.beat_once("one", 1, None)));

    settle(&mut world);

    world.rig.wait(REVOCATION_DELAY.saturating_sub(MS));
    assert!(keeps_all(&world.beat_once("one", 1, None)));
    world.rig.wait(MS);
    assert!(takes_all(&world.beat_once("one", 1, None)));
    assert!(world.rig.session.is_settled(), "the switch may have gone on already");
}

#[test]
fn others_wait_for_a_member_that_keeps_its_partitions() {
    let mut world = switched(&["one", "two"]);
    world.rig.wait(REVOCATION_DELAY);
    assert!(keeps_all(&world.beat_once("two", 1, None)));

    let answer = world.beat_once("one", 1, Some(&[]));

    assert!(!takes_all(&answer), "it is not asked to join");
}

#[test]
fn a_planned_switch_waits_until_a_member_has_released_its_partitions() {
    let mut world = switched(&["one"]);
    assert!(takes_all(&world.beat("one", 1, None)));

    settle(&mut world);

    assert_eq!(world.commit(150), 0);
    assert!(world.rig.session.accepts() && !world.rig.session.is_settled());
    assert_eq!(world.beat("one", 1, Some(&[])).i16("ErrorCode"), UNKNOWN_MEMBER_ID);
    assert!(!world.rig.session.accepts() && world.rig.session.is_settled());
}

#[test]
fn a_planned_switch_waits_for_a_slow_member_for_a_limited_time() {
    let mut world = switched(&["one"]);
    assert!(takes_all(&world.beat("one", 1, None)));

    settle(&mut world);

    assert_eq!(world.rig.session.deadline(), Some(world.rig.now + RECONCILIATION_WAIT));
    world.rig.wait(RECONCILIATION_WAIT);
    assert!(!world.rig.session.accepts() && world.rig.session.is_settled());
}

#[test]
fn a_planned_switch_waits_for_no_member_without_one_log() {
    let mut world = World::empty();
    world.beats("one");

    settle(&mut world);

    assert!(!world.rig.session.accepts() && world.rig.session.is_settled());
}

#[test]
fn with_one_log_a_heartbeat_follows_soon_after_an_assignment_is_confirmed() {
    for (has_one_log, expected) in [(true, [500, 5_000]), (false, [5_000, 5_000])] {
        let mut world = World::empty();
        world.rig.one_log = has_one_log.then(Arc::default);
        world.rig.publish();
        world.beats("one");

        let answers = [world.beat_once("one", 1, Some(&[0])), world.beat_once("one", 1, None)];

        assert_eq!(answers.map(|answer| answer.i32("HeartbeatIntervalMs")), expected);
    }
}

#[test]
fn a_member_that_is_refused_its_offsets_gives_its_partitions_up_at_once() {
    let mut world = switched(&["one"]);

    assert_eq!(fetch(&mut world), COORDINATOR_LOAD_IN_PROGRESS);

    assert!(takes_all(&world.beat_once("one", 1, None)));
}
