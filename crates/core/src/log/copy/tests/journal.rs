//! The rules of the journal, on partitions in memory.

use super::*;
use crate::{
    TopicPartition,
    log::{
        ClusterId, Span,
        journal::{Draft, Entry, Event, Journal, Manifest, Note, Parts, Phase},
    },
};
use std::collections::BTreeSet;

const PRODUCER: (i64, i16) = (7, 0);
const COMMITTED: Phase = Phase::Committed { raises_epoch: false };

fn key(index: u8) -> TopicPartition {
    ("out".into(), index.into())
}

/// Through its text.
fn enter(journal: &mut Journal, entry: &Entry) {
    let read = serde_json::from_slice(&serde_json::to_vec(entry).unwrap()).unwrap();
    journal.apply(journal.next, 0, Some(read));
}

fn note(journal: &mut Journal, event: Event) {
    let note =
        Note { name: Some("sink".into()), producer: PRODUCER, client: PRODUCER, timeout_ms: 1_000, event };
    enter(journal, &Entry::Notes(vec![note]));
}

fn pass(draft: &mut Draft, logs: &[Partition; 2]) -> bool {
    for (index, log) in (0..).zip(logs) {
        let fetched = log.fetch(draft.tails()[&key(index)].offsets.end, 100);
        draft.read(&key(index), &fetched).unwrap();
    }
    draft.end_pass()
}

fn seal(journal: &mut Journal, draft: Draft) {
    let seal = draft.finish(true, journal).unwrap();
    enter(journal, &Entry::Seal(seal));
}

/// A transaction with a record in each partition, and an offset.
fn open() -> (Journal, [Partition; 2]) {
    let (mut journal, mut logs) = (Journal::default(), <[Partition; 2]>::default());
    let mut draft = Draft::new(&journal);
    for (index, log) in (0..).zip(&mut logs) {
        draft.begin(key(index), (Default::default(), &Span::open(100, ClusterId(0), 0)), 0, 0);
        log.write(&[Some(1)], Codec::None, Some(PRODUCER.0));
    }
    assert!(pass(&mut draft, &logs) && !pass(&mut draft, &logs) && draft.note_data(0, 10));
    seal(&mut journal, draft);
    enter(&mut journal, &Entry::Join(0));
    note(&mut journal, Event::Offsets([("group".into(), vec![(key(9), 5, String::new())])].into()));
    (journal, logs)
}

#[test]
fn a_commit_is_sealed_with_all_its_markers_and_owes_its_offsets_until_its_end() {
    let (mut journal, mut logs) = open();
    let mut draft = Draft::new(&journal);
    for (index, is_torn) in [(0, true), (1, false)] {
        logs[index].end_transaction(PRODUCER.0, None);
        assert!(pass(&mut draft, &logs) && !draft.is_ambiguous());
        assert_eq!(draft.is_torn(&BTreeSet::new()), is_torn);
    }
    seal(&mut journal, draft);
    let known = journal.transactions[&PRODUCER.0].clone();
    assert_eq!((known.phase, journal.owed.len(), journal.tails[&key(1)].stable()), (COMMITTED, 1, 102));

    note(&mut journal, Event::Ended(COMMITTED, Some(known.began)));
    assert_eq!(journal.owed.len(), 1);
    note(&mut journal, Event::Paid(i64::MAX));
    assert!(journal.owed.is_empty());
}

#[test]
fn late_repetitions_change_nothing() {
    let (mut journal, _) = open();
    let (end, mut rival) =
        (Event::Ended(Phase::Aborted, Some(journal.next)), Draft::new(&Journal::default()));
    note(&mut journal, end.clone());
    note(&mut journal, Event::Added(vec![key(0)]));
    let before = journal.clone();

    note(&mut journal, end);
    enter(&mut journal, &Entry::Join(0));
    rival.clear();
    seal(&mut journal, rival);

    assert_eq!(Journal { next: before.next, ..journal }, before);
    assert!(before.transactions[&PRODUCER.0].offsets.is_empty());
}

#[test]
fn data_stay_until_their_transaction_has_ended_and_the_copy_has_them() {
    let (journal, mut logs) = open();
    let mut draft = Draft::new(&journal);
    let trim = draft.plan_trim().unwrap();
    assert!(!draft.trim(&trim, |_, _| 101));
    logs.iter_mut().for_each(|log| log.end_transaction(PRODUCER.0, Some(0)));
    pass(&mut draft, &logs);

    assert!(!draft.trim(&trim, |_, _| 100) && draft.trim(&trim, |_, _| 101));
    assert_eq!((draft.bytes(), draft.tails()[&key(0)].numbers()), (0, 101..102));
}

#[test]
fn a_transaction_without_records_ages_by_no_difference_of_clocks() {
    const HOUR: i64 = 3_600_000;
    for (writer, next_leader) in [(-HOUR, 0), (HOUR, 0), (0, HOUR), (0, -HOUR)] {
        let mut journal = Journal::default();
        let tick = |journal: &mut Journal, at_ms| {
            journal.apply(journal.next, at_ms, Some(Entry::Checkpoint(Box::default())));
            journal.transactions.len()
        };
        let event = Event::Added(vec![key(0)]);
        let note = Note { name: None, producer: PRODUCER, client: PRODUCER, timeout_ms: 1_000, event };
        tick(&mut journal, 0);

        journal.apply(journal.next, writer, Some(Entry::Notes(vec![note])));

        let kept =
            (0..100).take_while(|second| tick(&mut journal, next_leader + second * 1_000) == 1).count();
        assert!((56..=61).contains(&kept), "{kept} s with {writer} and {next_leader}");
    }
}

#[test]
fn an_unreadable_entry_ends_its_protection() {
    let (mut journal, _) = open();
    assert!(journal.is_complete);
    journal.apply(journal.next, 0, None);
    assert!(!journal.is_complete);
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn data_are_read_as_written_and_no_prefix_of_them_is(parts: Vec<(String, i32, Vec<u8>)>, cut: usize) {
        let parts = Parts(parts.into_iter().take(4).map(|(topic, index, bytes)| ((topic.into(), index), bytes.into())).collect());
        let value = bytes::Bytes::from(parts.encode());
        prop_assert_eq!(Parts::decode(value.slice(..cut % value.len())), None);
        prop_assert_eq!(Parts::decode(value), Some(parts));
    }

    #[test]
    fn a_damaged_checkpoint_causes_no_panic(at: usize, byte in prop::sample::select(&b"-09[]{},\"e"[..])) {
        let mut text = serde_json::to_vec(&open().0).unwrap();
        let at = at % text.len();
        text[at] = byte;
        if let Ok(mut journal) = serde_json::from_slice::<Journal>(&text) {
            note(&mut journal, Event::Abandoned);
            prop_assert_eq!(Draft::new(&journal).tails().len(), journal.tails.len());
        }
    }
}

fn manifest(committer: i64, partitions: &[u8], offset: i64) -> std::sync::Arc<Manifest> {
    let partitions = partitions.iter().map(|index| (key(*index), Some((100, 100)))).collect();
    let offsets = [("group".into(), vec![(key(9), offset, String::new())])].into();
    Manifest { committer: Some(committer), partitions, offsets, ..Manifest::default() }.into()
}

#[test]
fn a_commit_is_withheld_until_it_has_all_markers_and_so_is_the_next_one_of_its_input() {
    let ((mut journal, mut logs), none) = (open(), BTreeSet::new());
    journal.transactions.clear();
    let commits = [manifest(PRODUCER.0, &[0, 1], 5), manifest(8, &[], 6)];
    for (index, new, expected) in [(0, &commits[..], (2, Some(100), 0)), (1, &[], (0, Some(102), 1))] {
        logs[index].end_transaction(PRODUCER.0, None);
        let mut draft = Draft::new(&journal);
        pass(&mut draft, &logs);
        draft.withhold(&journal, new, [&none; 2], 0);
        seal(&mut journal, draft);
        assert_eq!((journal.withheld.len(), journal.decided(&key(0)), journal.owed.len()), expected);
    }
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn manifests_merge_alike_in_any_order(drawn in proptest::collection::vec((0..3_u8, 0..9_i64, 0..3_u64), 0..8)) {
        let changes = Vec::from_iter(drawn.into_iter().map(|(index, number, revision)| Manifest {
            partitions: [(key(index), (number > 0).then_some((number, number)))].into(),
            revision,
            ..Manifest::clone(&manifest(7, &[], number))
        }));
        let [mut forward, mut backward] = <[Manifest; 2]>::default();
        changes.iter().for_each(|change| forward.merge(change.clone()));
        changes.iter().rev().chain(&changes).for_each(|change| backward.merge(change.clone()));
        proptest::prop_assert_eq!(forward, backward);
    }
}
