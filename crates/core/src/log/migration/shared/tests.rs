//! What a migration does with the spans and places on a shared cluster.

use super::*;

const TOPIC: &str = "orders";

/// The first word is the holder, and the second the active cluster.
fn extent(words: &str, end: i64) -> Extent {
    let mut chain: Vec<Arc<str>> = words.split(' ').map(Arc::from).collect();
    Extent {
        cluster: chain.remove(0),
        chain,
        partitions: std::iter::once(0..end).collect(),
        ..Extent::default()
    }
}

/// `old` is cluster 0, `dr` is 1, and `new` is 2.
fn with_log(text: &str) -> Placements {
    let clusters = (0..).map(ClusterId).zip(["old", "dr", "new"].map(Arc::from)).collect();
    let mut all = Placements { clusters, ..Placements::default() };
    all.logs.set(TOPIC.into(), [text.parse().unwrap()].into());
    all
}

fn migrate(all: &mut Placements, from: (&str, i64), to: (&str, i64), (standby, end): (&str, i64)) -> String {
    all.migrate(&TOPIC.into(), &extent(from.0, from.1), &extent(to.0, to.1)).unwrap();
    all.continue_copy(&TOPIC.into(), standby, Some(&extent(standby, end)));
    all.logs.get(TOPIC, 0).unwrap().to_string()
}

#[test]
fn spans_on_a_shared_cluster_go_to_the_target_and_outlast_retiring() {
    let mut all = with_log("0:0:0:5;6:1:0:");

    migrate(&mut all, ("old dr old", 4), ("new dr new", 3), ("new", 0));

    assert!(all.lend(ClusterId(0), |name| all.find(&name).unwrap()).has_left(TOPIC));
    assert_eq!([0, 1].map(|moves| all.topics[TOPIC].was_on(ClusterId(2), moves)), [false, true]);
    all.retire(&TOPIC.into());
    assert_eq!(all.logs.get(TOPIC, 0).unwrap().to_string(), "0:65535:0:5;6:1:0:4;11:1:4:");
}

#[test]
fn each_chain_keeps_its_own_copies_on_a_shared_standby() {
    let mut all = with_log("0:0:0:|1/1//0:1:0:");

    let there = migrate(&mut all, ("old old dr", 5), ("new new dr", 0), ("dr", 5));
    let back = migrate(&mut all, ("new new dr", 3), ("old old dr", 5), ("dr", 8));

    assert_eq!(there, "0:0:0:5;5:2:0:|1/1//5:1:5:|3/1//0:3:0:5");
    assert_eq!(back, "0:0:0:5;5:2:0:3;8:0:5:|1/1//0:1:0:5;8:1:8:|3/1//5:3:5:8");
}

#[test]
fn a_return_must_not_copy_older_records_behind_those_of_the_other_chain() {
    for (places, expected) in [("", true), ("|1/1//0:1:0:", false)] {
        let mut all = with_log(&format!("0:0:0:{places}"));
        migrate(&mut all, ("old old dr", 5), ("new new dr", 0), ("dr", 5));
        let log = all.logs.get(TOPIC, 0).unwrap().copied_behind(ClusterId(1), &(0..5)).unwrap();
        all.logs.set(TOPIC.into(), [log].into());

        all.migrate(&TOPIC.into(), &extent("new new dr", 3), &extent("old old dr", 5)).unwrap();

        assert_eq!(all.copies_out_of_order(TOPIC, "dr"), expected);
    }
}

#[test]
fn a_target_with_all_clusters_of_the_source_takes_its_copies_over() {
    let mut all = with_log("0:0:0:|1/1//0:1:2:");

    let log = migrate(&mut all, ("first old dr", 5), ("second dr old", 7), ("old", 5));

    assert_eq!(log, "0:1:2:7;5:1:7:|0/1//0:0:0:5;5:0:5:");
}

#[test]
fn a_chain_hands_a_cluster_over_unless_it_keeps_its_copies_there() {
    for (target, standby, expected) in [("second dr old", "old", true), ("second new dr", "dr", false)] {
        let mut all = with_log("0:0:0:|1/1//0:1:0:");

        migrate(&mut all, ("first old dr", 5), (target, if expected { 5 } else { 0 }), (standby, 5));

        assert_eq!(all.has_handed_over(TOPIC, all.find("first").unwrap(), "dr"), expected);
    }
}

#[test]
fn a_deletion_on_a_standby_stops_before_the_records_of_another_chain() {
    let log: Log = "0:0:0:5;5:16386:0:3;8:0:5:".parse().unwrap();
    assert_eq!([3, 5, 6].map(|start| log.first_left(ClusterId(0), start)), [3, 5, 9].map(Some));
}
