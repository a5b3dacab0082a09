//! The rules by example: cluster A (0) holds the log, then others take over.

use super::*;

const A: ClusterId = ClusterId(0);
const B: ClusterId = ClusterId(1);

fn clusters() -> Clusters {
    Clusters::new(A, [A, B])
}

/// Producers go from A, whose log ends at 200, to B, which had 70 records of its own.
fn moved() -> (Log, Clusters) {
    let log = Log::new(A);
    let rest = vec![log.rest(A, 200), log.rest(B, 70)];
    let log =
        log.switched(&Switch { to: B, end: BrokerOffset(200), first: log.behind(BrokerOffset(200)), rest });
    let mut clusters = clusters();
    clusters.home = B;
    (log, clusters)
}

/// A dies when 195 records of it are known, B takes 50, and A is taken in again with all its 200 records.
fn returned() -> (Log, Clusters) {
    let log = Log::new(A);
    let log = log.switched(&Switch {
        to: B,
        end: BrokerOffset(195),
        first: log.with_room(BrokerOffset(195)),
        rest: vec![log.rest(B, 0)],
    });
    let late = log.late(A, &Returned { end: 200, passed: Some(190), kept: None }, 3);
    let rest = late.into_iter().chain([log.rest(B, 50)]).collect();
    let log =
        log.switched(&Switch { to: A, end: BrokerOffset(50), first: log.behind(BrokerOffset(50)), rest });
    let mut clusters = clusters();
    clusters.take_in(A, 3);
    clusters.joining = None;
    (log, clusters)
}

fn entry(offset: i64, generation: Generation, home: bool, number: i64) -> Entry {
    Entry {
        offset,
        stamp: Some(Stamp { generation, home, at: Position::main(number), began: 0, moves: None }),
    }
}

fn member(generation: Generation, home: ClusterId, read_at_home: i64) -> Member {
    Member { generation, home, read_at_home, began: 0, entered: None }
}

fn next(log: &Log, clusters: &Clusters, number: i64) -> (ClusterId, i64) {
    let section = log.read(Position::main(number), clusters, |_| 0).section.expect("something to read");
    (section.cluster(), section.offset)
}

#[test]
fn before_the_first_switch_numbers_are_offsets() {
    let log = Log::new(A);
    assert!(log.is_identity());
    assert_eq!(next(&log, &clusters(), 17), (A, 17));
    assert_eq!((log.latest(200), log.earliest(|_| 5)), (200, 5));
    assert_eq!(log.end_of_epoch(3, 0), None, "the leader knows");
}

#[test]
fn after_a_planned_switch_a_reader_finishes_the_old_cluster_and_goes_on_in_the_new_one() {
    let (log, clusters) = moved();
    assert_eq!(log.to_string(), "0:0:0:200;201:1:70:");
    assert_eq!(next(&log, &clusters, 199), (A, 199));
    assert_eq!(next(&log, &clusters, 200), (B, 70));
    assert_eq!(
        (log.latest(70), log.latest(71)),
        (200, 202),
        "no hole is shown before a record lies behind it"
    );
    assert_eq!(log.end_of_epoch(3, 1000), Some(i64::MAX), "no position of the old cluster is truncated");
}

#[test]
fn an_answer_is_cut_at_the_end_of_its_span_and_shows_the_end_of_the_log() {
    let (log, clusters) = moved();
    let section = log.read(Position::main(150), &clusters, |_| 0).section.expect("a section");
    assert_eq!(
        (section.has(199), section.has(200), section.number(199), section.end()),
        (true, false, 199, 200)
    );
    assert_eq!(section.watermark(200, 231), 231);
    assert_eq!(section.watermark(180, 231), 180, "an open transaction");
    assert_eq!((section.epoch(7, 1000), section.number(-1)), (-1, 0));
}

#[test]
fn a_span_can_begin_amid_a_batch() {
    let (log, clusters) = returned();
    let section = log.read(Position::main(2_000_051), &clusters, |_| 0).section.expect("a section");
    // The batch has the offsets 185 to 194. Its sixth record is the first of the span.
    assert_eq!((section.offset, section.base(185)), (190, 2_000_046));
    assert_eq!(section.number(185), 2_000_051, "the log begins with the span");
}

#[test]
fn what_a_producer_writes_has_a_number_also_after_the_next_switch() {
    let (log, _) = moved();
    assert_eq!((log.written(B, 75), log.written(A, 150)), (206, 150));
    let same = log.switched(&Switch {
        to: B,
        end: BrokerOffset(80),
        first: log.behind(BrokerOffset(80)),
        rest: vec![log.rest(B, 80)],
    });
    assert_eq!((same.written(B, 75), same.written(B, 80)), (206, 212));
}

#[test]
fn deleting_up_to_a_number_spares_what_stands_in_no_span() {
    let (log, _) = moved();
    let deletions = |number| log.deletions(number).to_vec();
    assert_eq!(deletions(Some(0)), [(A, 0)], "nothing, but the answer is needed");
    assert_eq!((deletions(Some(150)), deletions(Some(201))), (vec![(A, 150)], vec![(A, 200)]));
    assert_eq!((deletions(Some(211)), deletions(None)), (vec![(A, 200), (B, 80)], vec![(A, 200), (B, -1)]));
    assert_eq!(
        (log.first_left(A, 20), log.first_left(A, 200), log.first_left(B, 0)),
        (Some(20), None, Some(201))
    );
}

#[test]
fn a_commit_on_the_old_cluster_is_atomic_with_a_transaction_on_the_new_one() {
    let (log, clusters) = moved();
    let commit = log.commit(Position::main(150), &member(2, B, 70), &clusters).expect("accepted");
    assert_eq!(commit.home, entry(70, 2, true, 150));
    assert_eq!(commit.others.as_slice(), [(A, entry(150, 2, false, 150))]);
    // The transaction was committed, and then nothing else could be written.
    let entries = [(B, commit.home), (A, entry(120, 2, false, 120))];
    let standing = log.standing(&clusters, &entries).expect("a known group");
    assert_eq!(log.resume(&standing, 231, |_| 0), Position::main(150));
    let repairs = log.repairs(&standing, Position::main(150), &member(2, B, 70), &entries, &clusters);
    assert_eq!(repairs, [(A, entry(150, 2, false, 150))]);
}

#[test]
fn a_transaction_with_records_of_a_cluster_that_has_gone_is_refused_once() {
    let (log, mut clusters) = moved();
    let doubtful =
        |from, to, clusters: &Clusters| log.doubtful(from, Position::main(to), &member(2, B, 70), clusters);
    assert_eq!(doubtful(150, 210, &clusters), None);
    clusters.leave_out(A);
    assert_eq!((doubtful(150, 160, &clusters), doubtful(150, 210, &clusters)), (Some(200), Some(210)));
    assert_eq!((doubtful(200, 210, &clusters), doubtful(150, 150, &clusters)), (None, None));
    // When it is back, what was behind 150 may stand elsewhere.
    clusters.take_in(A, 3);
    assert_eq!((doubtful(150, 210, &clusters), doubtful(210, 215, &clusters)), (Some(210), None));
}

#[test]
fn what_readers_left_behind_is_offered_behind_everything_else() {
    let (log, clusters) = returned();
    assert_eq!(log.to_string(), "0:0:0:190;2000000:1:0:50;2000051:0:190:");
    assert_eq!(next(&log, &clusters, 192), (B, 0), "the old numbers lead on");
    assert_eq!(next(&log, &clusters, 2_000_050), (A, 190));
}

#[test]
fn nobody_reads_on_into_a_returned_cluster_until_groups_have_joined_again() {
    let (log, mut clusters) = returned();
    clusters.joining = Some(3);
    assert_eq!(log.read(Position::main(2_000_050), &clusters, |_| 0).section, None);
    assert_eq!(next(&log, &clusters, 2_000_051), (A, 190), "who was told to begin there");
}

#[test]
fn a_member_that_has_read_behind_its_place_gets_a_siding_and_joins_again_at_its_end() {
    let (log, clusters) = returned();
    // It had committed 193 on A before that died, and 30 on B since.
    let entries = [(A, entry(193, 1, true, 193)), (B, entry(30, 2, true, 2_000_030))];
    let standing = log.standing(&clusters, &entries).expect("a known group");
    let at = log.resume(&standing, 2_000_060, |_| 0);
    assert_eq!(at, Position { number: 2_000_030, siding: true });
    assert_eq!(Position::from_client(at.to_client()), at);

    let end = Position { number: 2_000_050, siding: true };
    assert_eq!(log.read(end, &clusters, |_| 0).section, None);
    let commit = log.commit(end, &member(3, A, 193), &clusters).expect("accepted");
    assert!(commit.join_again);
    assert_eq!((commit.home.offset, commit.others[0].1.offset), (193, 50));

    let entries = [(A, commit.home), commit.others[0]];
    let standing = log.standing(&clusters, &entries).expect("a known group");
    assert_eq!(log.resume(&standing, 2_000_060, |_| 0), Position::main(2_000_054));
}

#[test]
fn a_member_of_before_a_cluster_came_back_does_not_commit_there() {
    let (log, clusters) = returned();
    assert_eq!(log.commit(Position::main(2_000_055), &member(2, B, 0), &clusters), Err(JoinAgain));
    let commit = log.commit(Position::main(2_000_020), &member(2, B, 0), &clusters).expect("B was there");
    assert!(commit.others.is_empty(), "it says nothing about A: {commit:?}");
}

#[test]
fn offsets_that_a_cluster_gives_again_are_not_taken_for_read() {
    let log = Log::new(A);
    let log = log.switched(&Switch {
        to: B,
        end: BrokerOffset(200),
        first: log.with_room(BrokerOffset(200)),
        rest: vec![log.rest(B, 0)],
    });
    let rest = log.late(A, &Returned { end: 180, passed: None, kept: Some(180) }, 3);
    let log = log.switched(&Switch { to: A, end: BrokerOffset(0), first: log.behind(BrokerOffset(0)), rest });
    let mut clusters = clusters();
    clusters.take_in(A, 3);
    let standing = log.standing(&clusters, &[(A, entry(200, 1, true, 200))]).expect("a known group");
    assert_eq!(standing.on(A), Some(180));
}

#[test]
fn spans_without_records_are_forgotten_but_for_the_last_of_each_cluster() {
    let log: Log = "0:0:0:100;101:1:0:50;152:0:100:200:4;253:1:50:80;284:0:200:".parse().expect("a log");
    let kept = |log: Log| log.to_string();
    assert_eq!(kept(log.without_deleted(|_| 0)), log.to_string());
    let deleted = |cluster| if cluster == A { 150 } else { 90 };
    let expected = "152:0:100:200:4;253:1:50:80;284:0:200:";
    assert_eq!(kept(log.without_deleted(deleted)), expected, "B has nothing left, and its last span stays");
    assert_eq!(kept(log.without_deleted(|_| 200)), "253:1:50:80;284:0:200::4", "with what was marked there");
}

#[test]
fn a_stamp_stands_behind_the_metadata_of_the_client() {
    let stamp = Stamp {
        generation: 12,
        home: true,
        at: Position { number: 345, siding: true },
        began: 7,
        moves: Some(3),
    };
    let mut metadata = "mine".to_owned();
    stamp.write(&mut metadata);
    assert_eq!(Stamp::take(&mut metadata), Some(stamp));
    assert_eq!((Stamp::take(&mut metadata), &*metadata), (None, "mine"));
}

#[test]
fn spans_that_share_a_number_are_no_log() {
    for text in [
        "",
        "0:0:0:200",
        "0:0:0:200;199:1:0:",
        "0:0:0:0;0:1:0:",
        "0:0:0:;7:1:0:",
        "0:0:9:5;7:1:0:",
        "0:0:0::0:0",
        "9223372036854775800:0:0:200;9223372036854775807:1:0:",
        "x",
    ] {
        assert_eq!(text.parse::<Log>(), Err(NoLog), "{text}");
    }
}

#[test]
fn a_copy_adds_the_spans_that_only_its_cluster_knows() {
    let (log, _) = moved();
    let older = Log::new(A);
    let doubt = older.switched(&Switch {
        to: A,
        end: BrokerOffset(200),
        first: older.in_doubt(BrokerOffset(200), 9),
        rest: Vec::new(),
    });
    assert_eq!(doubt.merged(&log, B, 75).to_string(), "0:0:0:200;201:1:70:75;9000000:0:200:");
}

#[test]
fn the_start_moves_over_hidden_late_records_only_when_they_are_deleted() {
    // A had three uncopied records when B took over. They were delivered, and clients are back on A.
    let log: Log = "3250000:0:3:|1/1//3250000:1:0:".parse().expect("a log");

    let starts = [0, 2, 3].map(|start| log.shown_start(log.earliest(|_| start), |_| start));

    assert_eq!(starts, [0, 2, 3]);
}
