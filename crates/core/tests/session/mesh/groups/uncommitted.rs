//! A classic group without a commit, which reads a topic of another chain than its home.

use super::{asked, exchange, fetched, group, join, offsets, switch, topics};
use crate::{
    bodies::{good, list_offsets},
    harness::{Rig, cluster, topic},
};
use pointsman_core::{
    cluster::topology::CoordinatorKind::Group,
    config::Positions,
    migration::{Extent, Placements},
};
use pointsman_wire::value::Struct;
use std::sync::Arc;
use uuid::Uuid;

fn enter(rig: &mut Rig, id: &str) {
    exchange(rig, (11, 5), &join("g", ""), &Struct::new().with("MemberId", id));
}

/// What the group gets for `apricots`, of which no cluster has a commit.
fn position(rig: &mut Rig) -> i64 {
    rig.ask(9, 7, &asked(7, topics(&["apricots"])));
    let sent = rig.sent_one();
    rig.answer(&sent, &fetched(&sent, -1));
    offsets(&rig.reply())[0].1
}

/// The group has begun on a chain with one log. Returns the offset at which it did.
fn begun() -> (Rig, i64) {
    let mut rig = group();
    rig.change_chain(1, |chain| chain.positions = Positions::OneLog);
    enter(&mut rig, "m");
    assert_eq!(position(&mut rig), -1);
    rig.ask(2, 5, &list_offsets(&[("apricots", &[0])]));
    let sent = rig.sent_one();
    // The offset is the id of the broker.
    rig.answer(&sent, &good(&sent));
    rig.reply();
    assert_eq!(position(&mut rig), -1, "there was no switch");
    (rig, i64::from(sent.node))
}

/// What the group gets when it has rejoined after a switch of its home chain.
fn position_after_switch(rig: &mut Rig) -> i64 {
    let standby = cluster("c1b", Some(vec![topic("apples", 0xd1, &[3, 3], 1)]));
    standby.topology.set_coordinator(Group, "g", Some(3));
    rig.switch_chain(0, &standby);
    enter(rig, "new");
    position(rig)
}

#[test]
fn after_a_switch_of_its_home_it_continues_where_it_began_in_one_log() {
    let (mut rig, began) = begun();
    assert_eq!(position_after_switch(&mut rig), began);
}

#[test]
fn an_offset_of_one_chain_is_no_beginning_in_a_migrated_topic() {
    let (mut rig, _) = begun();
    let (mut placements, name) = (Placements::default(), Arc::<str>::from("apricots"));
    let extent = |cluster: &str| Extent {
        cluster: cluster.into(),
        id: Uuid::from_u128(0xb1),
        epoch: 0,
        partitions: vec![0..0, 0..0],
    };
    for (from, to) in [("c2", "c3"), ("c3", "c2")] {
        placements.migrate(&name, &extent(from), &extent(to)).expect("it can move");
    }
    placements.retire(&name);
    rig.place_topics(placements);

    assert_eq!(position_after_switch(&mut rig), -1);
}

#[test]
fn it_starts_at_the_switch_point_of_another_chain_although_its_home_has_one_log() {
    let mut rig = group();
    rig.change_chain(0, |chain| (chain.positions, chain.one_log) = (Positions::OneLog, Some(Arc::default())));
    enter(&mut rig, "m");
    assert_eq!(position(&mut rig), -1);
    switch(&mut rig);
    enter(&mut rig, "new");
    assert_eq!(position(&mut rig), 0);
}
