//! Places: their offsets, their text, and the commits that a standby gets.

use super::*;

const STANDBY: ClusterId = ClusterId(1);
/// The standby hides its offsets from 10 to 14.
const REJOINED: &str = "100:0:0:10;500:0:10:|1/1//100:1:0:10;500:1:15:";

fn log(text: &str) -> Log {
    text.parse().unwrap()
}

fn places() -> Places {
    log(REJOINED).places(STANDBY).unwrap().clone()
}

fn entry(offset: i64, number: i64, generation: Generation, home: bool) -> Entry {
    Entry {
        offset,
        stamp: Some(Stamp { generation, home, at: Position::main(number), began: 0, moves: None }),
    }
}

#[test]
fn hidden_offsets_have_no_number_and_unused_numbers_no_offset() {
    assert_eq!([0, 10, 14, 15, 17].map(|offset| places().end(offset)), [100, 110, 110, 500, 502]);
    assert_eq!([0, 103, 499, 500, 502].map(|number| places().offset(number)), [0, 3, 10, 15, 17]);
}

#[test]
fn a_new_place_drops_what_is_invalid_lost_or_deleted() {
    for (valid, offsets, expected) in [
        (105, 0..20, "100:1:0:5;600:1:20:"),
        (505, 0..7, "100:1:0:7;600:1:7:"),
        (505, 10..20, "500:1:15:20;600:1:20:"),
    ] {
        assert_eq!(places().continued(valid, 600, &offsets).spans(), log(expected).spans());
    }
}

#[test]
fn the_copy_continues_behind_jumps_and_deleted_records() {
    let rests = [(103, 0), (110, 0), (103, 7), (103, 12)]
        .map(|(number, start)| log(REJOINED).rest_from(number, |_| start));
    assert_eq!(rests.map(|rest| (rest.first, rest.real)), [(103, 3), (500, 10), (107, 7), (502, 12)]);
}

#[test]
fn an_emptied_standby_has_no_history() {
    assert_eq!(log(REJOINED).with_emptied(STANDBY), log("100:0:0:10;500:0:10:|1/0//"));
}

#[test]
fn a_text_with_unsound_places_is_no_log() {
    let malformed = ["", "1/1/", "1/2//", "1/1/-1/", "x/1//"];
    let unsound = ["0/1//", "1/1//|1/1//", "1/1//0:2:0:", "1/1//0:1:0:9;5:1:9:", "1/1//0:1:0:9;20:1:5:"];
    for places in malformed.into_iter().chain(unsound) {
        assert_eq!(format!("0:0:0:|{places}").parse::<Log>(), Err(NoLog), "{places}");
    }
}

#[test]
fn a_copied_commit_keeps_its_position_and_never_lies_behind_the_copy() {
    for (end, offset) in [(30, 19), (17, 17)] {
        let copied = log(REJOINED).copied_entry(entry(14, 504, 3, true), (STANDBY, None), end);
        assert_eq!(copied, Some(entry(offset, 504, 3, false)));
    }
}

#[test]
fn a_commit_is_copied_also_backwards_but_not_again_nor_over_a_newer_one() {
    let is_written =
        |found| log(REJOINED).copied_entry(entry(14, 504, 3, true), (STANDBY, Some(found)), 30).is_some();
    assert_eq!(
        [entry(24, 509, 3, false), entry(19, 504, 3, false), entry(16, 501, 4, false)].map(is_written),
        [true, false, false]
    );
}

#[test]
fn readers_of_a_replicated_log_do_not_wait_until_all_groups_have_joined() {
    let mut clusters = Clusters::new(ClusterId(0), [STANDBY]);
    clusters.take_in(ClusterId(0), 7);
    let offset =
        |text| log(text).read(Position::main(110), &clusters, |_| 0).section.map(|section| section.offset);
    assert_eq!([offset(REJOINED), offset("100:0:0:10;500:0:10:")], [Some(10), None]);
}

/// The places of a whole copy whose tail has this text.
fn with_tail(tail: &str) -> Places {
    log(&format!("0:0:0:|1/1/{tail}/0:1:0:")).places(STANDBY).unwrap().clone()
}

#[test]
fn every_stored_stage_keeps_its_meaning_and_its_text() {
    for (places, stage, is_void) in [
        ("1/0//", Stage::Absent, false),
        ("1/1//0:1:0:9", Stage::Closed, false),
        ("1/0//0:1:0:", Stage::FirstCopy, false),
        ("1/1//0:1:0:", Stage::Following, false),
        ("1/0/5/0:1:0:", Stage::Late(5), false),
        ("1/1/5/0:1:0:", Stage::Late(5), false),
        ("1/0/5!/0:1:0:", Stage::Void(5), true),
        ("1/1/5!/0:1:0:", Stage::Void(5), true),
        ("1/1/5/5:1:7::4611686018427387913", Stage::Foreign(5), false),
        ("1/1/5!/5:1:7::4611686018427387913", Stage::Foreign(5), true),
    ] {
        let text = format!("0:0:0:|{places}");
        let read = log(&text);
        let found = read.places(STANDBY).unwrap();
        assert_eq!((found.stage(), found.is_void(), read.to_string()), (stage, is_void, text));
    }
    assert_eq!("0:0:0:|1/1/!/0:1:0:".parse::<Log>(), Err(NoLog));
}

#[test]
fn a_switch_voids_no_late_record_and_moves_no_tail_forward() {
    for (before, after, after_in_sync) in
        [("", "5", "5!"), ("3", "3", "3"), ("5!", "5!", "5!"), ("7", "5", "5"), ("7!", "5", "5!")]
    {
        let found = [false, true].map(|is_in_sync| with_tail(before).diverging(5, is_in_sync));
        assert_eq!(found, [after, after_in_sync].map(with_tail), "{before}");
    }
}
