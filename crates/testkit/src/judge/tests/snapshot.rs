//! Snapshots, samples, and writers that are brief or steady.

use super::*;

impl Day {
    /// The reader is a snapshot at 100 s, and record `n` was acknowledged at offset `n`.
    pub(super) fn snapshot(self) -> Self {
        self.reader(|r| (r.extent, r.started) = (Extent::Snapshot, s(100)))
            .writer(|w| w.writes.iter_mut().zip(0..).for_each(|(write, n)| write.offset = Some(n)))
    }

    /// Only the lost cluster has the records from `count` on, and the topic waits for it.
    pub(super) fn unprotected(self, at: u64, count: u64) -> Self {
        self.outage(at, 90)
            .replicated(count)
            .mode(Mode::Synchronous)
            .last(|incident| incident.event = Event::Unprotected)
    }

    fn synchronous_failover(self, at: u64) -> Self {
        self.outage(at, 90).mode(Mode::Synchronous)
    }

    fn sample(mut self, reads: &[(u64, u64)]) -> Self {
        self = self.other(0, reads);
        self.topics[0].readers[1].extent = Extent::Sample;
        self
    }
}

#[test]
fn a_sample_is_owed_nothing_but_what_it_got_has_to_stay() {
    let day = |reads| log("aa", reads).snapshot().writer(|w| w.writes[1].outcome = Outcome::Unknown);
    assert_eq!(day(&[0]).sample(&[]).found(), []);
    assert_eq!(day(&[0, 1]).sample(&[(1, 10)]).synchronous_failover(11).found(), []);
    assert_eq!(day(&[0]).sample(&[(1, 10)]).synchronous_failover(11).found(), [Retracted]);
    assert_eq!(day(&[0]).sample(&[(1, 10)]).outage(11, 90).replicated(1).for_good().found(), []);
}

#[test]
fn a_record_leaves_its_offset_only_if_it_had_no_copy() {
    // A producer without idempotence may have any number of further offsets.
    let moved =
        log("aa", &[0, 1]).snapshot().reader(|r| r.reads[1].offset = 7).writer(|w| w.is_idempotent = false);
    assert_eq!(moved.clone().synchronous_failover(10).found(), [Displaced]);
    assert_eq!(moved.clone().unprotected(10, 2).found(), [Displaced]);
    assert_eq!(moved.unprotected(10, 1).found(), []);
}

#[test]
fn no_other_record_gets_an_acknowledged_offset() {
    let day = log("ab", &[1, 0])
        .snapshot()
        .reader(|r| r.reads[1].offset = 7)
        .writer(|w| w.writes[0].offset = Some(1));
    assert_eq!(day.outage(11, 90).found(), [OffsetReused]);
}

#[test]
fn offsets_jump_only_where_records_may_get_new_ones() {
    let mut day = log("aa", &[0, 1])
        .snapshot()
        .reader(|r| r.reads[1].offset = 7)
        .writer(|w| w.writes[1].offset = Some(7));
    day.topics[0].has_consecutive_offsets = true;
    assert_eq!(day.clone().synchronous_failover(1).found(), [Jump]);
    assert_eq!(day.unprotected(1, 1).found(), []);
}

#[test]
fn a_late_record_stands_once_in_the_log() {
    let mut twice = log("aa", &[0, 1, 1]).snapshot().reader(|r| r.reads[2].offset = 7);
    assert_eq!(twice.clone().outage(11, 90).replicated(1).found(), [Duplicate, Repeated]);
    assert_eq!(twice.clone().unprotected(10, 1).found(), [Repeated]);
    twice.topics[0].has_two_clusters = true;
    assert_eq!(twice.unprotected(10, 1).found(), [Duplicate, Repeated]);
}

#[test]
fn a_snapshot_lacks_an_uncopied_record_only_during_the_outage() {
    let day = |until| log("aa", &[0]).snapshot().outage(11, until).replicated(1);
    assert_eq!(day(200).found(), [Lost]);
    assert_eq!(day(90).found(), [Unconsumed]);
    // The commit was sent after the loss.
    assert_eq!(day(200).writer(|w| w.writes[1].commit_sent = Some(s(12))).found(), [Unconsumed]);
}

#[test]
fn a_journal_counts_as_a_copy_and_its_old_records_are_due() {
    let mut day = log("aa", &[0]).snapshot().outage(20, 200).replicated(1);
    assert_eq!(day.found(), [Uncopied, Unconsumed]);
    day.topics[0].journals.push(Copied::new(s(20), ["1".to_owned()].into()));
    assert_eq!(day.found(), [Unconsumed]);
}

#[test]
fn a_cluster_that_has_just_returned_may_lack_only_what_it_never_had() {
    // The cluster `a1` has record 0 at 5 s, and returns at 30 s.
    let found = |left_out: &[&'static str], count| {
        let day = log("aa", &[0, 1]).event(Event::Return, 30, 31);
        let mut day = day.copied(5, 1).copied(20, 2).copied(31, count);
        day.topics[0].copies[1].left_out = left_out.to_vec();
        day.found()
    };
    assert_eq!(found(&["a1"], 1), []);
    assert_eq!(found(&["a1"], 0), [Uncopied]);
    assert_eq!(found(&[], 1), [Uncopied]);
}

#[test]
fn an_asynchronous_failover_leaves_a_transaction_whole_or_absent() {
    let day = |reads| {
        log("abc", reads).snapshot().transaction(Outcome::Acknowledged(s(20))).outage(21, 200).replicated(1)
    };
    assert_eq!(day(&[0]).found(), [Lost; 2]);
    assert_eq!(day(&[0, 1]).found(), [PartialTransaction]);
    assert_eq!(day(&[0, 1]).mode(Mode::FirstCopy).found(), [Lost]);
}

#[test]
fn a_retry_falls_only_behind_records_that_were_in_flight_with_it() {
    let day =
        log("aa", &[1, 0]).snapshot().writer(|w| w.is_idempotent = false).event(Event::Connections, 0, 20);
    assert_eq!(day.found(), [OutOfOrder]);
    assert_eq!(day.writer(|w| w.writes[0].outcome = Outcome::Acknowledged(s(11))).found(), [RetryOutOfOrder]);
}

#[test]
fn a_flushed_transaction_outlives_a_synchronous_failover_and_an_instance() {
    let refused = log("a", &[0]).writer(|w| w.refusals = error(21, false));
    assert_eq!(refused.found(), [UnexpectedError]);
    let restarted = refused.event(Event::LoneInstance, 20, 20);
    assert_eq!(restarted.found(), [ApplicationError]);
    assert_eq!(restarted.clone().synchronous_failover(20).found(), [Discontinued]);
    assert_eq!(restarted.synchronous_failover(20).unprotected(20, 1).found(), [ApplicationError]);
}

#[test]
fn a_steady_writer_is_silent_only_during_an_event() {
    let mut day = log("aa", &[]).reader(|r| r.extent = Extent::Sample).writer(|w| w.steady.push(s(0)..s(11)));
    day.is_virtual = true;
    assert_eq!(day.found(), [Silence]);
    assert_eq!(day.event(Event::Instance, 1, 9).found(), []);
}

#[test]
fn only_an_optional_writer_may_have_no_acknowledgement() {
    assert_eq!(log("", &[]).found(), [Dead]);
    assert_eq!(log("", &[]).writer(|w| w.is_optional = true).found(), []);
}
