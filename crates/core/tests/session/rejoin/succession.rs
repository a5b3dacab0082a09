//! With one log a cooperative member keeps its partitions over a planned switch, unless others may have got them.

use super::{
    HEARTBEAT, JOIN_GROUP, MEMBER_ID_REQUIRED, NOT_COORDINATOR, OFFSET_COMMIT, REBALANCE_IN_PROGRESS,
    SYNC_GROUP, UNKNOWN_MEMBER_ID, commit, exchange, given, join, joined, member, of_library, reported,
    subscribed, subscription,
};
use crate::{
    group_offsets::LEAVE_GROUP,
    harness::{BASE, Rig, Sent},
    one_log::{PRIMARY, SECONDARY, SPANS, cluster_of, one_log},
};
use pointsman_core::{
    Now,
    cluster::topology::CoordinatorKind::Group,
    fleet::facts::{Fact, Journal},
    log::Clusters,
    snapshot::OneLog,
};
use pointsman_wire::value::{Struct, Value};
use std::sync::Arc;

const JAVA: &str = "apache-kafka-java";

/// An instance with one log, before the first switch.
fn instance(library: &str) -> Rig {
    let mut rig = of_library(library);
    rig.one_log = Some(Arc::default());
    rig.publish();
    rig
}

fn switch(rig: &mut Rig, change: impl FnOnce(&mut OneLog)) {
    let mut logs = one_log(rig, SPANS);
    change(&mut logs);
    rig.one_log = Some(logs.into());
    rig.switch();
}

fn switch_back(rig: &mut Rig) {
    let mut logs = one_log(rig, "0:0:0:200;201:1:70:130;262:0:200:");
    logs.clusters = Clusters::new(PRIMARY, [PRIMARY, SECONDARY]);
    logs.terms[0].1.since = 3;
    logs.terms[0].1.epoch_base = 2 * BASE;
    rig.one_log = Some(logs.into());
    rig.switch_back();
}

/// The member `old` has joined on the primary, and a planned switch has followed.
fn moved(library: &str) -> Rig {
    let mut rig = instance(library);
    joined(&mut rig, "old");
    switch(&mut rig, |_| {});
    rig
}

/// The JoinGroup that the cluster gets next, and the stale members that leave before it.
fn forwarded(rig: &mut Rig) -> (Sent, Vec<String>) {
    let mut sent = rig.sent();
    let join = sent.pop().filter(|sent| sent.key == JOIN_GROUP.0).expect("it goes to the cluster");
    sent.iter().for_each(|leave| rig.answer(leave, &Struct::new()));
    let left = sent.iter().flat_map(|leave| leave.body.structs("Members"));
    (join, left.map(|member| member.str("MemberId").to_owned()).collect())
}

/// A member joins with its claims, and the cluster gives it an id. Returns the JoinGroup that waits for the rebalance.
fn begin(rig: &mut Rig, former: &str, new: &str) -> Sent {
    rig.ask(JOIN_GROUP.0, JOIN_GROUP.1, &join(former, true));
    let (first, _) = forwarded(rig);
    assert_eq!(first.body.str("MemberId"), "");
    rig.answer(&first, &given(new, MEMBER_ID_REQUIRED));
    assert!(rig.replies().is_empty(), "librdkafka would give its partitions up");
    let (second, _) = forwarded(rig);
    assert_eq!((second.body.str("MemberId"), subscribed(&second)), (new, subscription(true)));
    second
}

/// The rebalance ends in this generation. Returns the error code and the member id that the client gets.
fn finish(rig: &mut Rig, sent: &Sent, new: &str, generation: i32) -> (i16, String) {
    rig.answer(sent, &given(new, 0).with("GenerationId", generation));
    let reply = rig.reply();
    (reply.i16("ErrorCode"), reply.str("MemberId").to_owned())
}

fn assert_keeps(rig: &mut Rig, former: &str, new: &str) {
    let sent = begin(rig, former, new);
    assert_eq!(finish(rig, &sent, new, 1), (0, new.to_owned()));
}

/// Another member completes a rebalance, as seen through another connection or instance.
fn rebalance_elsewhere(rig: &Rig, generation: i32) {
    let (mut other, journal) = (instance(JAVA), Arc::<Journal>::default());
    switch(&mut other, |_| {});
    other.view.home().members.share(journal.clone());
    exchange(&mut other, JOIN_GROUP, &join("", false), &given("other", 0).with("GenerationId", generation));
    deliver(&journal, rig);
}

fn deliver(journal: &Journal, to: &Rig) {
    journal.take(&mut 10_000).iter().for_each(|fact| to.view.home().members.learn(fact, Now::ZERO));
}

#[test]
fn a_cooperative_member_gets_its_new_id_without_an_error() {
    for library in [JAVA, "librdkafka", "kgo", "kafka-python"] {
        let mut rig = moved(library);
        assert_keeps(&mut rig, "old", "new");
        // Another member may come before this one has its assignment.
        let again = exchange(&mut rig, JOIN_GROUP, &join("new", true), &given("new", 0));
        assert_eq!(subscribed(&again), subscription(true), "{library}");
    }
}

#[test]
fn it_commits_on_the_new_cluster_without_having_fetched_its_offsets() {
    let mut rig = moved(JAVA);
    assert_keeps(&mut rig, "old", "new");
    exchange(&mut rig, SYNC_GROUP, &member("new"), &Struct::new());

    rig.ask(OFFSET_COMMIT.0, OFFSET_COMMIT.1, &commit("new"));

    let sent = rig.sent_one();
    assert_eq!((cluster_of(&rig, &sent), sent.key), (SECONDARY, OFFSET_COMMIT.0));
    assert_eq!(sent.body.str("MemberId"), "new");
}

#[test]
fn a_static_member_joins_at_once() {
    let mut rig = moved(JAVA);

    let request = join("old", true).with("GroupInstanceId", "instance");
    let sent = exchange(&mut rig, JOIN_GROUP, &request, &given("new", 0));

    assert_eq!((sent.body.str("MemberId"), subscribed(&sent)), ("", subscription(true)));
}

#[test]
fn a_member_without_claims_is_told_that_it_is_unknown() {
    assert_eq!(reported(&mut moved(JAVA), JOIN_GROUP, &join("old", false)), UNKNOWN_MEMBER_ID);
}

#[test]
fn librdkafka_without_claims_gets_a_new_id_instead_of_an_error_that_makes_it_pause() {
    for library in ["librdkafka", "confluent-kafka-python"] {
        let mut rig = moved(library);

        let first = exchange(&mut rig, JOIN_GROUP, &join("old", false), &given("new", MEMBER_ID_REQUIRED));

        assert_eq!((first.body.str("MemberId"), subscribed(&first)), ("", subscription(false)));
        let second = exchange(&mut rig, JOIN_GROUP, &join("new", false), &given("new", 0));
        assert_eq!(second.body.str("MemberId"), "new");
    }
}

#[test]
fn librdkafka_is_told_that_it_is_unknown_if_it_cannot_keep_its_claims() {
    let mut rig = instance("librdkafka");
    joined(&mut rig, "old");

    switch(&mut rig, |logs| logs.clusters.leave_out(PRIMARY));

    assert_eq!(reported(&mut rig, JOIN_GROUP, &join("old", true)), UNKNOWN_MEMBER_ID);
}

/// After REBALANCE_IN_PROGRESS it would keep its positions, and need an empty assignment and another heartbeat.
#[test]
fn after_a_failover_kafka_python_gets_partitions_at_its_first_join() {
    let mut rig = instance("kafka-python");
    joined(&mut rig, "old");

    switch(&mut rig, |logs| logs.clusters.leave_out(PRIMARY));

    assert_eq!(reported(&mut rig, HEARTBEAT, &member("old")), UNKNOWN_MEMBER_ID);
    let sent = exchange(&mut rig, JOIN_GROUP, &join("", false), &given("new", 0));
    assert_eq!(subscribed(&sent), subscription(false));
}

#[test]
fn a_failover_ends_a_heartbeat_in_flight_as_without_one_log() {
    for (library, code) in [(JAVA, UNKNOWN_MEMBER_ID), ("kgo", REBALANCE_IN_PROGRESS)] {
        let mut rig = instance(library);
        joined(&mut rig, "old");
        rig.ask(HEARTBEAT.0, HEARTBEAT.1, &member("old"));
        rig.sent();

        switch(&mut rig, |logs| logs.clusters.leave_out(PRIMARY));

        assert_eq!(rig.reply().i16("ErrorCode"), code, "{library}");
    }
}

#[test]
fn claims_outlive_no_failover_no_return_of_a_cluster_and_no_reset() {
    for case in ["failover", "return", "reset"] {
        let mut rig = instance("kgo");
        joined(&mut rig, "old");
        if case == "reset" {
            rig.view.home().members.resets.hold("g", Now::ZERO);
        }
        switch(&mut rig, |logs| match case {
            "failover" => logs.clusters.leave_out(PRIMARY),
            "return" => logs.clusters.take_in(SECONDARY, 2),
            _ => {}
        });

        assert_eq!(reported(&mut rig, JOIN_GROUP, &join("old", true)), UNKNOWN_MEMBER_ID, "{case}");
        let sent = exchange(&mut rig, JOIN_GROUP, &join("", true), &given("new", 0));
        assert_ne!(subscribed(&sent), subscription(true), "{case}");
    }
}

#[test]
fn a_member_that_missed_a_rebalance_on_either_cluster_loses_its_partitions() {
    let mut late = moved(JAVA);
    rebalance_elsewhere(&late, 1);
    assert_eq!(reported(&mut late, JOIN_GROUP, &join("old", true)), UNKNOWN_MEMBER_ID);

    let mut expired = instance(JAVA);
    joined(&mut expired, "old");
    exchange(&mut expired, JOIN_GROUP, &join("other", false), &given("other", 0).with("GenerationId", 7));
    switch(&mut expired, |_| {});
    assert_eq!(reported(&mut expired, JOIN_GROUP, &join("old", true)), UNKNOWN_MEMBER_ID);
}

#[test]
fn the_response_to_another_member_of_the_same_rebalance_may_come_first() {
    let mut rig = moved(JAVA);
    let sent = begin(&mut rig, "old", "new");

    rebalance_elsewhere(&rig, 1);

    assert_eq!(finish(&mut rig, &sent, "new", 1), (0, "new".to_owned()));
}

#[test]
fn a_member_that_misses_a_rebalance_while_it_joins_loses_its_partitions_and_its_new_id() {
    let mut rig = moved(JAVA);
    let sent = begin(&mut rig, "old", "new");

    rebalance_elsewhere(&rig, 1);

    assert_eq!(finish(&mut rig, &sent, "new", 2).0, UNKNOWN_MEMBER_ID);
    rig.ask(JOIN_GROUP.0, JOIN_GROUP.1, &join("", false));
    assert_eq!(rig.sent().iter().map(|sent| sent.key).collect::<Vec<_>>(), [LEAVE_GROUP, JOIN_GROUP.0]);
}

#[test]
fn a_retry_on_another_connection_uses_the_same_new_id() {
    let mut rig = moved(JAVA);
    begin(&mut rig, "old", "new");
    rig.reconnect();

    let sent = exchange(&mut rig, JOIN_GROUP, &join("old", true), &given("new", 0));

    assert_eq!(sent.body.str("MemberId"), "new");
}

#[test]
fn partitions_outlive_switches_that_interrupt_the_join() {
    let mut rig = moved(JAVA);
    begin(&mut rig, "old", "second");
    switch_back(&mut rig);
    rig.wait(pointsman_core::limits::REJOIN_DELAY);
    assert_eq!(rig.reply().i16("ErrorCode"), NOT_COORDINATOR);
    rig.primary.topology.set_coordinator(Group, "g", Some(2));
    // This removes `old` from the primary.
    begin(&mut rig, "old", "third");
    let mut logs = one_log(&rig, "0:0:0:200;201:1:70:130;262:0:200:210;273:1:130:");
    logs.terms[1].1.since = 4;
    rig.one_log = Some(logs.into());
    rig.switch_again();
    rig.wait(pointsman_core::limits::REJOIN_DELAY);
    assert_eq!(rig.reply().i16("ErrorCode"), NOT_COORDINATOR);
    rig.secondary.topology.set_coordinator(Group, "g", Some(1));

    rig.ask(JOIN_GROUP.0, JOIN_GROUP.1, &join("old", true));

    let (sent, left) = forwarded(&mut rig);
    assert_eq!((sent.body.str("MemberId"), subscribed(&sent)), ("", subscription(true)));
    assert_eq!(left, ["second"]);
}

#[test]
fn partitions_outlive_a_switch_between_join_and_sync() {
    let mut rig = moved(JAVA);
    assert_keeps(&mut rig, "old", "second");

    switch_back(&mut rig);

    assert_eq!(reported(&mut rig, SYNC_GROUP, &member("second")), REBALANCE_IN_PROGRESS);
    assert_keeps(&mut rig, "second", "third");
}

#[test]
fn a_member_keeps_its_partitions_if_only_another_instance_has_seen_its_heartbeats() {
    let (mut first, mut second, journal) = (instance(JAVA), instance(JAVA), Arc::<Journal>::default());
    first.view.home().members.share(journal.clone());
    exchange(&mut first, HEARTBEAT, &member("old"), &Struct::new());
    deliver(&journal, &second);

    switch(&mut second, |_| {});

    assert_keeps(&mut second, "old", "new");
}

/// A tool sets the offsets of the group before the first switch, and gets this answer.
fn commit_from_outside(rig: &mut Rig, code: i16) {
    let partition = Struct::new().with("PartitionIndex", 0).with("ErrorCode", code);
    let topic = Struct::new().with("Name", "orders").with("Partitions", vec![partition]);
    // On a member's connection such a commit is refused.
    rig.reconnect();
    rig.ask(OFFSET_COMMIT.0, OFFSET_COMMIT.1, &commit("").with("GenerationIdOrMemberEpoch", -1));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new().with("Topics", vec![topic]));
    rig.reply();
}

#[test]
fn an_expired_member_loses_its_positions_on_each_instance_if_a_tool_has_set_the_offsets() {
    let (mut first, mut second, journal) = (instance(JAVA), instance(JAVA), Arc::<Journal>::default());
    first.view.home().members.share(journal.clone());
    joined(&mut first, "old");

    commit_from_outside(&mut first, 0);

    deliver(&journal, &second);
    for rig in [&mut first, &mut second] {
        switch(rig, |_| {});
        assert_eq!(reported(rig, JOIN_GROUP, &join("old", true)), UNKNOWN_MEMBER_ID);
    }
}

#[test]
fn an_expired_member_loses_its_positions_if_its_group_was_deleted_before_the_first_switch() {
    let mut rig = instance(JAVA);
    joined(&mut rig, "old");

    rig.ask(42, 1, &Struct::new().with("GroupsNames", vec![Value::from("g")]));
    let sent = rig.sent_one();
    rig.answer(&sent, &Struct::new().with("Results", vec![Struct::new().with("GroupId", "g")]));
    rig.reply();

    switch(&mut rig, |_| {});
    assert_eq!(reported(&mut rig, JOIN_GROUP, &join("old", true)), UNKNOWN_MEMBER_ID);
}

#[test]
fn a_live_member_keeps_its_partitions_although_a_tool_has_tried_to_set_the_offsets() {
    let (mut first, mut second, journal) = (instance(JAVA), instance(JAVA), Arc::<Journal>::default());
    first.view.home().members.share(journal.clone());
    exchange(&mut first, JOIN_GROUP, &join("", false), &given("old", 0).with("GenerationId", 7));
    exchange(&mut first, SYNC_GROUP, &member("old"), &Struct::new());
    commit_from_outside(&mut first, UNKNOWN_MEMBER_ID);

    exchange(&mut first, HEARTBEAT, &member("old"), &Struct::new());

    deliver(&journal, &second);
    for rig in [&mut first, &mut second] {
        switch(rig, |_| {});
        assert_keeps(rig, "old", "new");
    }
}

#[test]
fn invalid_claims_stay_invalid_when_another_instance_removes_their_stale_member() {
    let mut rig = instance("kgo");
    let old = || (rig.primary.name.clone(), Box::from("g"), Box::from("old"));
    let (joins, leaves) = ([Fact::Joining(old(), 1), Fact::Owns(old(), (1, 1), None)], Fact::Left(old()));
    joins.iter().for_each(|fact| rig.view.home().members.learn(fact, Now::ZERO));
    switch(&mut rig, |_| {});
    switch_back(&mut rig);

    rig.view.home().members.learn(&leaves, Now::ZERO);

    assert_eq!(reported(&mut rig, JOIN_GROUP, &join("old", true)), UNKNOWN_MEMBER_ID);
}
