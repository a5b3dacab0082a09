//! A standby takes over that ends before the open span of a migrated topic.

use super::mesh;
use crate::{
    bodies::{code, errors, good, produce},
    harness::{Rig, cluster, topic},
};
use pointsman_core::{
    cluster::Cluster,
    config::Replication,
    log::migration::{Extent, Placements},
};
use std::sync::Arc;
use uuid::Uuid;

const TOPIC: &str = "apricots";
/// The offset at which the open span begins on `c2`.
const OPEN: i64 = 5;

fn set_end(cluster: &Cluster, end: i64) {
    cluster.ends.take_ends(std::iter::once((&Arc::<str>::from(TOPIC), 0, end)));
}

/// The topic has migrated from `c1` to `c2`, whose standby lacks a record from before the span.
pub(crate) fn migrated() -> (Rig, Arc<Cluster>) {
    let (mut rig, standby) = (mesh(), cluster("c2b", Some(vec![topic(TOPIC, 0xd1, &[3, 3], 1)])));
    for number in 0..3 {
        rig.change_chain(number, |chain| chain.replication = Replication::IdenticalOffsets);
    }
    rig.change_chain(1, |chain| chain.clusters.push(standby.clone()));
    set_end(&rig.view.chains[1].clusters[0], OPEN);
    set_end(&standby, OPEN - 1);
    let extent = |cluster: &str, start: i64| Extent {
        cluster: cluster.into(),
        chain: Vec::new(),
        id: Uuid::from_u128(0xb1),
        epoch: 0,
        partitions: vec![start..OPEN, start..OPEN],
    };
    let mut placements = Placements::default();
    placements.migrate(&Arc::from(TOPIC), &extent("c1", 0), &extent("c2", OPEN)).expect("it can move");
    rig.place_topics(placements);
    (rig, standby)
}

fn send(rig: &mut Rig, sequence: i32) {
    rig.ask(0, 9, &produce(&[(TOPIC, &[0])], -1, Some((5, 0, sequence))));
}

fn assert_refused(rig: &mut Rig) {
    assert!(rig.sent().is_empty());
    assert_eq!(errors(0, &rig.reply()), [code(TOPIC, 0, 6)]);
}

#[test]
fn a_batch_that_waits_over_the_switch_is_not_written_before_its_span() {
    let (mut rig, standby) = migrated();
    rig.change_chain(1, |chain| chain.settling = true);
    send(&mut rig, 0);
    assert!(rig.sent().is_empty() && rig.replies().is_empty());

    rig.switch_chain(1, &standby);

    assert_refused(&mut rig);
}

#[test]
fn no_batch_passes_a_refused_one_when_the_standby_has_caught_up() {
    let (mut rig, standby) = migrated();
    rig.switch_chain(1, &standby);
    send(&mut rig, 0);
    assert_refused(&mut rig);

    set_end(&standby, OPEN);

    send(&mut rig, 10);
    assert_refused(&mut rig);
    send(&mut rig, 0);
    let sent = rig.sent_one();
    rig.answer(&sent, &good(&sent));
    assert_eq!(errors(0, &rig.reply()), [code(TOPIC, 0, 0)]);
}
