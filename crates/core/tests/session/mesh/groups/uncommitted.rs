//! A classic group without a commit, which reads a topic of another chain than its home.

use super::{asked, exchange, fetched, group, join, offsets, switch, topics};
use crate::{
    bodies::{good, list_offsets},
    harness::{Rig, cluster, topic},
    mesh::routes,
};
use pointsman_core::{
    cluster::topology::CoordinatorKind::Group,
    config::Positions,
    limits,
    log::migration::{Extent, Placements},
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
    // A former chain is asked after the present one.
    for _round in 0..2 {
        for sent in rig.sent() {
            rig.answer(&sent, &fetched(&sent, -1));
        }
    }
    offsets(&rig.reply())[0].1
}

/// The group finds no commit, and asks for the end of the log. Returns the offset on the cluster.
fn begin(rig: &mut Rig) -> i64 {
    enter(rig, "m");
    assert_eq!(position(rig), -1);
    let mut request = list_offsets(&[("apricots", &[0])]);
    for partition in request.structs_mut("Topics").flat_map(|topic| topic.structs_mut("Partitions")) {
        partition.set("Timestamp", -1);
    }
    rig.ask(2, 5, &request);
    let sent = rig.sent_one();
    // The offset is the id of the broker.
    rig.answer(&sent, &good(&sent));
    rig.reply();
    i64::from(sent.node)
}

/// The group has begun on the second chain. Returns the offset at which it did.
fn begun(positions: Positions) -> (Rig, i64) {
    let mut rig = group();
    rig.change_chain(1, |chain| chain.positions = positions);
    let began = begin(&mut rig);
    assert_eq!(position(&mut rig), -1, "there was no switch");
    (rig, began)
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
    let (mut rig, began) = begun(Positions::OneLog);
    assert_eq!(position_after_switch(&mut rig), began);
}

/// `apricots` has migrated between two clusters, with 100 records in each partition.
pub(crate) fn migrate(rig: &mut Rig, [from, to]: [&str; 2], chain: usize) {
    let extent = |cluster: &str, end: i64| Extent {
        cluster: cluster.into(),
        chain: Vec::new(),
        id: Uuid::from_u128(0xb1),
        epoch: 0,
        partitions: vec![0..end, 0..end],
    };
    let mut placements = Placements::default();
    placements.migrate(&Arc::from("apricots"), &extent(from, 100), &extent(to, 0)).expect("it can move");
    rig.place_topics(placements);
    rig.change_routes(Some(Arc::new(routes(&[("app*", 0), ("a*", chain)]))));
}

#[test]
fn only_just_after_a_migration_it_continues_where_it_began_before() {
    for positions in [Positions::default(), Positions::OneLog] {
        let (mut rig, began) = begun(positions);

        migrate(&mut rig, ["c2", "c3"], 2);

        assert_eq!(position(&mut rig), began, "{positions:?}");
        rig.now += 2 * limits::ARRIVAL;
        assert_eq!(position(&mut rig), -1, "{positions:?}");
    }
}

#[test]
fn an_offset_of_a_cluster_that_the_migration_does_not_know_is_no_beginning() {
    let (mut rig, _) = begun(Positions::default());
    migrate(&mut rig, ["c1", "c3"], 2);
    assert_eq!(position(&mut rig), -1);
}

#[test]
fn after_a_switch_it_continues_at_the_number_at_which_it_began_in_a_migrated_topic() {
    let mut rig = group();
    migrate(&mut rig, ["c3", "c2"], 1);
    let offset = begin(&mut rig);
    rig.now += 2 * limits::ARRIVAL;
    enter(&mut rig, "m");
    assert_eq!(position(&mut rig), -1, "the migration was long ago");

    assert_eq!(position_after_switch(&mut rig), 100 + offset);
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
