//! Members in a fleet: their connections reach different instances, and facts arrive late or never.

use super::{
    HEARTBEAT, JOIN_GROUP, MEMBER_ID_REQUIRED, OFFSET_COMMIT, REBALANCE_IN_PROGRESS, SYNC_GROUP,
    asks_for_partitions, commit, exchange, franz_go, given, join, lost_in_join, member, reported, subscribed,
    subscription,
};
use crate::harness::Rig;
use pointsman_core::{Now, fleet::facts::Journal};
use pointsman_wire::value::Struct;
use std::sync::Arc;

/// An instance after a switch.
fn instance() -> (Rig, Arc<Journal>) {
    let (mut rig, journal) = (franz_go(), Arc::<Journal>::default());
    rig.view.home().members.share(journal.clone());
    rig.switch();
    (rig, journal)
}

fn deliver(journal: &Journal, to: &Rig) {
    journal.take(&mut 10_000).iter().for_each(|fact| to.view.home().members.learn(fact, Now::ZERO));
}

/// The member `new` joins in this generation. Returns the generation that it is given.
fn join_in(rig: &mut Rig, generation: i32, claims: bool) -> i32 {
    rig.ask(JOIN_GROUP.0, JOIN_GROUP.1, &join("new", claims));
    let sent = rig.sent_one();
    rig.answer(&sent, &given("new", 0).with("GenerationId", generation));
    rig.reply().i32("GenerationId")
}

fn commit_in(generation: i32) -> Struct {
    commit("new").with("GenerationIdOrMemberEpoch", generation)
}

#[test]
fn no_instance_lets_a_member_commit_the_offsets_of_another_cluster() {
    for facts_arrive in [true, false] {
        let ((mut joins, journal), (mut commits, _)) = (instance(), instance());
        exchange(&mut joins, JOIN_GROUP, &join("", true), &given("new", MEMBER_ID_REQUIRED));
        let generation = join_in(&mut joins, 4, true);
        let in_generation = member("new").with("GenerationId", generation);
        let sync = exchange(&mut joins, SYNC_GROUP, &in_generation, &Struct::new());
        assert_eq!(sync.body.i32("GenerationId"), 4);
        if facts_arrive {
            deliver(&journal, &commits);
        }

        assert_eq!(reported(&mut commits, OFFSET_COMMIT, &commit_in(generation)), REBALANCE_IN_PROGRESS);
        assert_eq!(reported(&mut commits, HEARTBEAT, &in_generation), REBALANCE_IN_PROGRESS);

        assert_eq!(join_in(&mut joins, 5, false), 5, "it has given its partitions up");
        exchange(&mut commits, OFFSET_COMMIT, &commit_in(5), &Struct::new());
    }
}

#[test]
fn a_member_gives_its_partitions_up_although_its_join_moves_to_another_instance() {
    for facts_arrive in [true, false] {
        let ((mut first, journal), (mut second, _)) = (instance(), instance());
        let stripped = exchange(&mut first, JOIN_GROUP, &join("", true), &given("new", MEMBER_ID_REQUIRED));
        if facts_arrive {
            deliver(&journal, &second);
        }

        let sent = exchange(&mut second, JOIN_GROUP, &join("new", true), &given("new", 0));

        assert_eq!(subscribed(&sent), subscribed(&stripped));
        assert_ne!(subscribed(&sent), subscription(true));
    }
}

#[test]
fn a_member_that_has_joined_keeps_its_partitions_at_any_instance() {
    let ((mut first, journal), (mut second, _)) = (instance(), instance());
    exchange(&mut first, JOIN_GROUP, &join("", true), &given("new", MEMBER_ID_REQUIRED));
    let generation = join_in(&mut first, 4, true);
    exchange(&mut first, SYNC_GROUP, &member("new").with("GenerationId", generation), &Struct::new());
    join_in(&mut first, 5, false);
    deliver(&journal, &second);

    let sent = exchange(&mut second, JOIN_GROUP, &join("new", true), &given("new", 0));

    assert_eq!(subscribed(&sent), subscription(true));
}

#[test]
fn kafka_python_does_not_keep_the_empty_assignment_of_another_instance() {
    let (mut first, (mut second, _), journal) = (lost_in_join(), instance(), Arc::<Journal>::default());
    first.view.home().members.share(journal.clone());
    assert!(!asks_for_partitions(&mut first, ""));
    deliver(&journal, &second);

    second.introduce("kafka-python");

    assert_eq!(reported(&mut second, OFFSET_COMMIT, &commit("new")), REBALANCE_IN_PROGRESS);
    assert_eq!(reported(&mut second, HEARTBEAT, &member("new")), REBALANCE_IN_PROGRESS);
    assert!(asks_for_partitions(&mut second, "new"));
    exchange(&mut second, HEARTBEAT, &member("new"), &Struct::new());
}
