//! Two clusters that acknowledge one partition.

use super::*;

/// Each record has its clusters, its offset, and the seconds of its request and its answer.
fn acknowledged(records: &[(&str, u64, u64, u64)], has_exact_times: bool) -> Day {
    let (mut origins, mut writer) = (Origins { has_exact_times, ..Origins::default() }, Writer::default());
    for (number, &(clusters, offset, sent, at)) in records.iter().enumerate() {
        let (id, outcome) = (number.to_string(), Outcome::Acknowledged(s(at)));
        origins.clusters.insert(id.clone(), clusters.chars().map(String::from).collect());
        writer.writes.push(Write { id, offset: Some(offset), sent: s(sent), outcome, ..Write::default() });
    }
    let topic = Topic { writers: vec![writer], origins: Some(origins), ..Topic::default() };
    Day { topics: vec![topic], ..Day::default() }
}

#[test]
fn a_failback_and_overtaking_answers_of_one_cluster_pass() {
    let records = [("a", 0, 0, 2), ("a", 1, 0, 1), ("b", 9, 1, 3), ("a", 10, 4, 5)];
    assert_eq!(acknowledged(&records, true).found(), []);
}

#[test]
fn a_late_answer_of_the_old_cluster_fails_only_with_exact_times() {
    let records = [("a", 0, 0, 3), ("b", 9, 1, 2)];
    assert_eq!(acknowledged(&records, false).found(), []);
    assert_eq!(acknowledged(&records, true).found(), [TwoClusters]);
}

#[test]
fn no_failover_excuses_an_offset_that_goes_back_or_an_unclear_origin() {
    for (second, kind) in [
        (("a", 8, 2, 3), TwoClusters),
        (("a", 9, 0, 1), TwoClusters),
        (("b", 8, 2, 3), OffsetWentBack),
        (("", 10, 2, 3), UnclearOrigin),
        (("ab", 10, 2, 3), UnclearOrigin),
    ] {
        assert_eq!(acknowledged(&[("b", 9, 0, 1), second], false).outage(2, 9).found(), [kind], "{second:?}");
    }
}

#[test]
fn a_synchronous_failover_can_write_a_record_in_flight_to_both_clusters() {
    let day = |at| acknowledged(&[("ab", 0, 2, 3)], false).outage(at, 9).mode(Mode::Synchronous);
    assert_eq!(day(2).found(), []);
    assert_eq!(day(5).found(), [UnclearOrigin]);
}
