//! Commits that go back, and the offsets of transactions.

use super::*;

impl Day {
    /// A group has sent the offset 2 at 10 s, with these records. At 50 s it is told that it has `found`.
    fn committing(mut self, outcome: Outcome, records: &[&str], found: Option<u64>) -> Self {
        let records = records.iter().map(ToString::to_string).collect();
        self.topics[0].committers.push(Committer {
            commits: vec![Commit { offset: 2, sent: s(10), outcome, records }],
            lookups: vec![OffsetLookup { asked: s(50), at: s(50), offset: found }],
            ..Committer::default()
        });
        self
    }
}

fn acknowledged(found: Option<u64>) -> Day {
    log("aa", &[0, 1]).snapshot().committing(Outcome::Acknowledged(s(10)), &[], found)
}

/// Record 1 and the offset are one transaction.
fn in_doubt(reads: &[u64], found: Option<u64>) -> Day {
    log("aa", reads).snapshot().transaction(Outcome::Unknown).committing(Outcome::Unknown, &["1"], found)
}

#[test]
fn a_commit_goes_back_only_if_the_copier_has_had_no_time() {
    assert_eq!(acknowledged(Some(2)).found(), []);
    assert_eq!(acknowledged(None).found(), [CommitLost]);
    assert_eq!(acknowledged(Some(1)).outage(11, 90).mode(Mode::Synchronous).found(), [CommitLost]);
    assert_eq!(acknowledged(Some(1)).outage(11, 90).replicated(2).found(), []);
    assert_eq!(acknowledged(Some(1)).outage(20, 90).replicated(2).found(), [CommitLost]);
}

#[test]
fn after_a_wait_a_commit_goes_back_only_over_offsets_without_records() {
    let day = |found| acknowledged(found).reader(|r| r.reads[1].offset = 7).unprotected(11, 1);
    assert_eq!(day(Some(1)).found(), []);
    assert_eq!(day(Some(0)).found(), [CommitLost]);
    assert_eq!(day(None).found(), [CommitLost]);
}

#[test]
fn the_offset_of_a_transaction_stands_and_falls_with_its_records() {
    assert_eq!(in_doubt(&[0, 1], Some(2)).found(), []);
    assert_eq!(in_doubt(&[0], None).found(), []);
    assert_eq!(in_doubt(&[0], Some(2)).found(), [OffsetWithoutRecords]);
    assert_eq!(in_doubt(&[0, 1], None).found(), [RecordsWithoutOffset]);
}

#[test]
fn only_an_instance_without_peers_that_stops_before_the_loss_forgets_offsets() {
    let day = |event, at| in_doubt(&[0, 1], None).event(event, at, at).outage(12, 90).replicated(2);
    assert_eq!(day(Event::LoneInstance, 11).found(), []);
    assert_eq!(day(Event::LoneInstance, 13).found(), [RecordsWithoutOffset]);
    assert_eq!(day(Event::Instance, 11).found(), [RecordsWithoutOffset]);
    assert_eq!(day(Event::LoneInstance, 11).mode(Mode::Synchronous).found(), [RecordsWithoutOffset]);
}
