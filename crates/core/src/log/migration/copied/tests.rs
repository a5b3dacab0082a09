//! The logs of copied topics, and of stored renumbered copies.

use super::*;
use crate::log::migration::Copied;
use uuid::Uuid;

const TOPIC: &str = "table";
const OLD: ClusterId = ClusterId(0);
const DEADLINE: u64 = 7;

fn extent(cluster: &str, end: i64) -> Extent {
    Extent {
        cluster: cluster.into(),
        id: Uuid::max(),
        partitions: std::iter::once(0..end).collect(),
        ..Extent::default()
    }
}

fn start(cluster: ClusterId) -> i64 {
    if cluster == ClusterId::RETIRED { i64::MAX } else { 0 }
}

fn copy(placements: &mut Placements, ends: [(&str, i64); 2], start: i64, places: &str) {
    let ([from, to], places) = (ends.map(|(name, end)| extent(name, end)), Places::parse(places).unwrap());
    placements.migrate_copied(&TOPIC.into(), [&from, &to], &[(start, &places)], DEADLINE).unwrap();
}

fn text(placements: &Placements) -> String {
    placements.logs.get(TOPIC, 0).unwrap().to_string()
}

/// `old` has 10 offsets, and `new` a copy without gaps that does not serve yet.
fn renumbered(log: &str) -> Placements {
    let mut placements = Placements::default();
    placements.migrate(&TOPIC.into(), &extent("old", 10), &extent("new", 0)).unwrap();
    placements.logs.set(TOPIC.into(), [log.parse().unwrap()].into());
    placements.topics.get_mut(TOPIC).unwrap().copied =
        Some(Copied { until_ms: DEADLINE, serves: false, ends: vec![10] });
    placements
}

#[test]
fn a_copy_has_the_start_and_the_end_of_its_original_wherever_its_gaps_are() {
    for (first, places, end, expected) in [
        (0, "0:0:0:", 10, "0:1:0:10;10:1:10:"),
        (3, "3:0:0:", 7, "3:1:0:7;10:1:7:"),
        (0, "0:0:0:2;8:0:2:", 4, "0:1:0:2;8:1:2:4;10:1:4:"),
        (0, "0:0:0:2;2:0:5:", 13, "0:1:0:2;2:1:5:13;10:1:13:"),
        (1, "6:0:0:", 4, "1:65535:0:5:1;6:1:0:4;10:1:4:"),
        (0, "0:0:0:2;10:0:2:", 2, "0:1:0:2;2:65535:0:8;10:1:2:"),
        (0, "6:0:0:2;10:0:2:", 2, "0:65535:0:6:1;6:1:0:2;8:65535:0:2;10:1:2:"),
        (0, "10:0:0:", 0, "0:65535:0:10:1;10:1:0:"),
        (10, "10:0:0:", 0, "0:65535:0:10;10:1:0:"),
    ] {
        let mut placements = Placements::default();
        copy(&mut placements, [("old", 10), ("new", end)], first, places);
        assert_eq!(placements.remains(TOPIC, 0, OLD, &(0..11)), (0, 1));

        placements.retire(&TOPIC.into());

        let log = placements.logs.get(TOPIC, 0).unwrap();
        assert_eq!((&*log.to_string(), log.earliest(start), log.latest(end)), (expected, first, 10));
        assert!(placements.has_fillers() && !placements.has_copy(TOPIC));
    }
}

#[test]
fn a_return_before_the_deadline_appends_to_the_stored_original() {
    let mut placements = Placements::default();
    copy(&mut placements, [("old", 10), ("new", 4)], 0, "6:0:0:");
    let mut placements: Placements =
        serde_json::from_str(&serde_json::to_string(&placements).unwrap()).unwrap();
    let allowed = [("old", 6), ("old", 7), ("third", 6)]
        .map(|(to, now)| placements.return_deadline(TOPIC, to, now).ok());
    assert_eq!(allowed, [Some(Some(DEADLINE)), None, None]);
    assert_eq!(placements.return_start(TOPIC, 0, &extent("old", 10)), Some((10, 10)));

    copy(&mut placements, [("new", 7), ("old", 13)], 10, "10:0:10:");

    assert_eq!(text(&placements), "0:0:0:10;10:0:10:13;13:0:13:");
    assert_eq!(placements.return_start(TOPIC, 0, &extent("new", 7)), Some((13, 7)));
}

#[test]
fn a_renumbered_copy_ends_where_the_original_ended_unless_it_repeats_records() {
    for (copied, hidden, serving, latest) in [
        (4, "0:0:0:10;10:1:4:", "0:65535:0:6:1;6:1:0:", 10),
        (0, "0:0:0:10;10:1:0:", "0:65535:0:10:1;10:1:0:", 10),
        (10, "0:0:0:10;10:1:10:", "0:1:0:", 10),
        (12, "0:0:0:10;12:1:12:", "0:1:0:", 12),
        (6, "0:0:0:10;12:1:6:", "0:65535:0:6:1;6:1:0:", 12),
    ] {
        let placements = renumbered(hidden);
        assert_eq!(placements.remains(TOPIC, 0, OLD, &(0..11)), (10, 1));
        assert_eq!(placements.with_due_copies(6), None);

        let placements = placements.with_due_copies(DEADLINE).unwrap();

        let log = placements.logs.get(TOPIC, 0).unwrap();
        assert_eq!((&*log.to_string(), log.earliest(start), log.latest(copied)), (serving, 0, latest));
        assert_eq!(placements.remains(TOPIC, 0, OLD, &(0..11)), (0, 1));
        assert!(placements.return_deadline(TOPIC, "old", 0).is_err());
    }
}

#[test]
fn a_renumbered_copy_returns_only_to_a_cluster_that_has_all_closed_spans() {
    let mut placements = renumbered("0:0:0:10;12:1:6:");
    assert_eq!(placements.return_deadline(TOPIC, "old", 0), Ok(Some(DEADLINE)));

    copy(&mut placements, [("new", 9), ("old", 13)], 12, "12:0:10:");

    assert_eq!(text(&placements), "0:0:0:10;12:0:10:13;15:0:13:");
    assert!(placements.return_deadline(TOPIC, "new", 0).is_err());
}

#[test]
fn the_spans_before_a_renumbered_copy_are_not_dropped() {
    let mut placements = renumbered("0:0:0:10;10:1:4:");
    assert!(placements.emptied(|_, _, _| Some(10)).is_empty());
    assert_eq!(placements.drop_emptied(&TOPIC.into(), OLD, &extent("old", 10).emptied()), 0);
}
