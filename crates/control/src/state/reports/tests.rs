//! Tests of the reports of failovers.

use super::{
    facts::{Ending, Facts, Found, Gap, Kind, Records},
    rows::Fate,
    *,
};
use crate::state::paths::beside;
use pointsman_core::limits::{REPORT_GAPS, REPORTS};
use pointsman_testkit::process::run_dir;

fn gap(partition: i32, known_end: i64) -> Gap {
    Gap { topic: "orders".into(), partition, first: 10, known_end, limit: 9_000, ..Gap::default() }
}

fn seen(at_ms: u64, gaps: Vec<Gap>) -> Change {
    Change::Seen(Facts { chain: "main".into(), at_ms, gaps, ..Facts::default() }.into())
}

fn late(first: i64, end: i64) -> Change {
    let records = Records { first, end, count: end.abs_diff(first), ..Records::default() };
    let found = Found { partition: ("orders".into(), 0), left_ms: None, is_discarded: false, records };
    Change::Found("main".into(), found)
}

fn ended(ending: Ending) -> Change {
    Change::Ended(1, [(gap(0, 10).key(), ending)].into())
}

fn closed() -> Closed {
    Closed { at_ms: 1, caller: None, reason: None }
}

fn applied(changes: Vec<Change>) -> All {
    Store { backlog: changes, ..Store::default() }.changed(None)
}

#[test]
fn each_known_offset_gets_one_fate_and_only_an_unread_log_is_open_ended() {
    use {Ending::*, Fate::*};
    for (changes, expected) in [
        (vec![], vec![(Missing, 10, 10, true)]),
        (vec![seen(7, vec![gap(0, 25)]), seen(7, vec![gap(0, 12)])], vec![(Missing, 10, 15, true)]),
        (vec![ended(Gone), ended(Rejoined)], vec![(Lost, 10, 10, true)]),
        (vec![ended(Rejoined)], vec![(Unconfirmed, 10, 10, false)]),
        (vec![ended(Resumed)], vec![(Late, 10, 10, false)]),
        (vec![ended(Rejoined), late(10, 15), late(15, 22), late(10, 15)], vec![(Late, 10, 12, false)]),
        (vec![late(10, 14), ended(Gone)], vec![(Late, 10, 4, false), (Lost, 14, 6, true)]),
        (
            vec![late(12, 17), ended(Rejoined)],
            vec![(Lost, 10, 2, false), (Late, 12, 5, false), (Lost, 17, 3, false)],
        ),
    ] {
        let all = applied([vec![seen(7, vec![gap(0, 20)])], changes.clone()].concat());

        let rows = all[&1].report(1).ranges.into_iter();
        let rows =
            rows.map(|row| (row.fate, row.first_offset, row.records, row.last_possible_offset.is_some()));
        assert_eq!((all.len(), Vec::from_iter(rows)), (1, expected), "{changes:?}");
    }
}

#[test]
fn a_gap_without_known_records_needs_attention_until_its_cluster_has_rejoined() {
    let needs_attention = |kind, known_end, ending| {
        let all = applied(vec![seen(7, vec![Gap { kind, ending, ..gap(0, known_end) }])]);
        all[&1].summary(1).needs_attention
    };
    let endings = [None, Some(Ending::Gone), Some(Ending::Rejoined)];

    assert_eq!(endings.map(|ending| needs_attention(Kind::Tail, 10, ending)), [true, true, false]);
    assert_eq!(endings.map(|ending| needs_attention(Kind::Uncopied, 20, ending)), [true, true, false]);
    assert_eq!(endings.map(|ending| needs_attention(Kind::Unacknowledged, 20, ending)), [false; 3]);
}

#[test]
fn a_large_report_keeps_its_largest_gaps_and_counts_all() {
    let gaps = (0..).take(REPORT_GAPS + 2).map(|index| gap(index, 11 + i64::from(index > 1)));

    let all = applied(vec![seen(7, gaps.collect())]);

    let (facts, sums) = (&all[&1], all[&1].summary(1));
    assert_eq!((facts.gaps.len(), facts.gaps[0].partition), (REPORT_GAPS, 2));
    assert_eq!((sums.missing_records, sums.uncertain_partitions), (2_002, 1_002));
}

#[test]
fn closed_and_harmless_reports_make_room_before_one_with_a_loss() {
    let mut changes = vec![seen(1, vec![gap(0, 20)]), seen(2, Vec::new()), seen(3, Vec::new())];
    changes.extend([seen(4, vec![gap(0, 20)]), Change::Close(4, closed())]);
    changes.extend((5..).take(REPORTS - 2).map(|at_ms| seen(at_ms, Vec::new())));

    let all = applied(changes);

    assert_eq!((all.len(), Vec::from_iter(all.keys().take(3))), (REPORTS, vec![&1, &3, &5]));
}

#[tokio::test]
async fn a_report_is_shown_while_it_cannot_be_stored_and_never_replaces_a_damaged_one() {
    let file = run_dir().join("reported.json");
    let (state, directory) = (StateConfig::File(file.clone()), beside(&file, ".reports"));
    let (reports, restarted) = (Reports::new(&state), Reports::new(&state));
    std::fs::write(&directory, "no directory").unwrap();
    assert!(reports.add(vec![seen(7, vec![gap(0, 20)])]).await.is_err());
    assert!(reports.close(1, closed()).await.is_err());
    assert_eq!(reports.open_of("main").len(), 1);
    std::fs::remove_file(&directory).unwrap();
    std::fs::create_dir(&directory).unwrap();
    std::fs::write(directory.join("4.json"), "{").unwrap();

    reports.add(Vec::new()).await.unwrap();

    restarted.refresh().await.unwrap();
    let open = restarted.open_of("main");
    assert_eq!(Vec::from_iter(open.iter().map(|sums| (sums.id, sums.missing_records))), [(5, 10)]);
    std::fs::remove_dir_all(&directory).unwrap();
}
