//! Every order of a few events, on two logs in memory.

use crate::{
    Now,
    limits::COPY_SHORT_HISTORY,
    log::{
        ClusterId, Log, OPEN, Span, Stage,
        copy::{Cursor, Fetched, ForeignRecords, LateRecords, Owed, Packing, is_filler},
        standby::*,
    },
};
use pointsman_wire::{
    batch::{CONTROL, TRANSACTIONAL, patch_base_offset, patch_producer},
    builder::restamp,
    record::keyed,
};
use std::{collections::BTreeSet, time::Duration};

const ACTIVE: ClusterId = ClusterId(0);
const STANDBY: ClusterId = ClusterId(1);
/// Each record is known by its timestamp. Clients have left the standby at this one.
const LEFT: i64 = 100;
/// The record that only the former active cluster has after a failover.
const UNCOPIED: i64 = 9;
const PRODUCER: i64 = 7;
/// So that each batch has one record.
const PACKING: Packing = Packing { batch_bytes: 1, longest_gap: 100 };

#[derive(Debug, Clone, Copy)]
enum Event {
    Step,
    Crash,
    Write,
    DirectWrite,
    /// A broker accepts the last copy a second time.
    Repeat,
    /// A cluster loses its last batch. If that was a marker, its coordinator aborts.
    Cut(Role),
    Expire,
}

#[derive(Debug, Clone, Default)]
struct Broker {
    batches: Vec<Vec<u8>>,
    start: i64,
    /// The marker of the one transaction, which begins at offset 1, and whether it has aborted.
    marker: Option<(i64, bool)>,
}

#[derive(Debug, Clone)]
struct World {
    active: Broker,
    standby: Broker,
    log: Log,
    memory: Memory,
    clock: i64,
    /// Whether records of the present tail were delivered.
    has_delivered: bool,
    last_copy: Option<Vec<u8>>,
    story: Vec<Event>,
}

impl Broker {
    /// A plain record lies between a transaction and its marker.
    fn with_history() -> Self {
        let mut broker = Self::default();
        [(1, 0), (2, TRANSACTIONAL), (3, 0), (0, TRANSACTIONAL | CONTROL)]
            .iter()
            .for_each(|(id, kind)| broker.write(*id, *kind));
        Self { marker: Some((3, false)), ..broker }
    }

    fn end(&self) -> i64 {
        self.batches.len().try_into().unwrap()
    }

    fn write(&mut self, id: i64, attributes: i16) {
        let mut batch = keyed(None, Some(b"equal"), id);
        restamp(&mut batch, 0, attributes);
        assert!(patch_producer(&mut batch, if attributes == 0 { -1 } else { PRODUCER }, 0, 0));
        self.push(batch);
    }

    fn push(&mut self, mut batch: Vec<u8>) {
        assert!(patch_base_offset(&mut batch, self.end()));
        self.batches.push(batch);
    }

    fn cut(&mut self) {
        self.batches.pop();
        if self.marker.is_some_and(|(offset, _)| offset == self.end()) {
            self.marker = Some((self.end(), true));
            self.write(0, TRANSACTIONAL | CONTROL);
        }
    }

    fn fetch(&self, offset: i64) -> Fetched {
        assert!(offset >= self.start, "{offset} is out of range");
        let aborted = self.marker.filter(|(marker, is_aborted)| *is_aborted && offset <= *marker);
        Fetched {
            records: self.batches[usize::try_from(offset).unwrap()].clone().into(),
            aborted: aborted.map(|_| (PRODUCER, 1)).into_iter().collect(),
            stable: self.end(),
            end: self.end(),
        }
    }

    /// What a consumer of these spans gets, with the numbers.
    fn read(&self, spans: &[Span]) -> Vec<(i64, i64)> {
        let mut all = Vec::new();
        for span in spans {
            for fetched in
                (span.real.max(self.start)..span.end.min(self.end())).map(|offset| self.fetch(offset))
            {
                let batch = fetched.batches().unwrap()[0];
                let visited = batch.each(|record| {
                    all.extend(
                        (batch.is_committed && !is_filler(record))
                            .then(|| (span.number(record.offset), record.timestamp)),
                    );
                    Ok(())
                });
                visited.unwrap();
            }
        }
        all
    }

    /// Copies one offset, and returns its batch.
    fn copy(&mut self, source: &Self, offset: i64, cursor: &mut Cursor) -> Vec<u8> {
        let packed =
            PACKING.pack(&source.fetch(offset), offset..OPEN).unwrap().batches.into_iter().next().unwrap();
        let batch = cursor.append(packed.bytes, packed.count, packed.has_fillers).to_vec();
        self.push(batch.clone());
        batch
    }
}

impl World {
    /// Before a switch, and after a planned one, a failover and a synchronous failover.
    fn all() -> [Self; 4] {
        let (source, mut copy, mut cursor) =
            (Broker::with_history(), Broker::default(), Cursor { offset: 0, run: None, shift: 0 });
        (0..source.end()).for_each(|offset| drop(copy.copy(&source, offset, &mut cursor)));
        let mut ahead = source.clone();
        ahead.write(UNCOPIED, 0);
        let worlds = [
            (&source, &copy, "0:0:0:|1/1//0:1:0:"),
            (&copy, &source, "0:0:0:4;4:0:4:|1/1/4/0:1:0:"),
            (&copy, &ahead, "0:0:0:4;2000000:0:4:|1/1/4/0:1:0:"),
            (&copy, &ahead, "0:0:0:4;4:0:4:|1/1/4!/0:1:0:"),
        ];
        worlds.map(|(active, standby, log)| Self {
            active: active.clone(),
            standby: standby.clone(),
            log: log.parse().unwrap(),
            memory: Memory::default(),
            clock: LEFT,
            has_delivered: false,
            last_copy: None,
            story: Vec::new(),
        })
    }

    /// `None`: it cannot happen now.
    fn after(&self, event: Event) -> Option<Self> {
        let mut world =
            Self { clock: self.clock + 1, story: [&self.story[..], &[event]].concat(), ..self.clone() };
        let places = self.log.places(STANDBY).unwrap();
        match event {
            Event::Step => drop(world.step()),
            Event::Crash => world.memory = Memory::default(),
            Event::Write => world.active.write(world.clock, 0),
            Event::DirectWrite => world.standby.write(world.clock, 0),
            Event::Repeat => world.standby.push(world.last_copy.take()?),
            // Decision 48 names the losses that the machine does not see.
            Event::Cut(_) if self.has_delivered => return None,
            Event::Cut(Role::Active) if self.active.end() > self.log.open().real => world.active.cut(),
            Event::Cut(Role::Standby) if self.standby.end() > places.open()?.real.max(self.standby.start) => {
                world.standby.cut();
            }
            Event::Expire if self.standby.start == 0 && self.standby.end() > 0 => world.standby.start = 1,
            Event::Cut(_) | Event::Expire => return None,
        }
        world.last_copy.take_if(|_| matches!(event, Event::Cut(_)));
        Some(world)
    }

    fn now(&self) -> Now {
        Duration::from_secs(self.clock.unsigned_abs())
    }

    fn decide(&self, policy: Policy, left_ms: Option<i64>) -> Step {
        self.decide_after_change([policy; 2], left_ms)
    }

    /// The topic's policy has changed since it was last read.
    fn decide_after_change(&self, [known, current]: [Policy; 2], left_ms: Option<i64>) -> Step {
        let mut facts = Facts {
            log: self.log.clone(),
            active: ACTIVE,
            standby: STANDBY,
            target: self.standby.start..self.standby.end(),
            source: 0..self.active.end(),
            starts: Vec::new(),
            is_wanted: true,
            is_synchronous: false,
            is_table: false,
            has_former_chain: false,
            has_ids: true,
            left_ms,
            now_ms: self.clock,
            now: self.now(),
            cursor: None,
            memory: self.memory,
            answers: Answers::default(),
        };
        loop {
            match facts.step() {
                Ok(step) => return step,
                Err(Question::Policy) => facts.answers.policy = Some(known),
                Err(Question::Confirm(condition)) => {
                    if condition == Condition::CurrentPolicy {
                        facts.answers.policy = Some(current);
                    }
                    facts.answers.confirmed.push(condition);
                }
                Err(Question::Probe(role, offset)) => {
                    let fetched =
                        if role == Role::Active { &self.active } else { &self.standby }.fetch(offset);
                    facts.answers.probes.insert((role, offset), Probe::new(&fetched, offset).unwrap());
                }
            }
        }
    }

    /// The records that the log or the places lead to, without a void one.
    fn reachable(&self) -> BTreeSet<i64> {
        let places = self.log.places(STANDBY).unwrap();
        let all = [self.active.read(self.log.spans()), self.standby.read(places.spans())].concat();
        all.into_iter().map(|(_, id)| id).filter(|id| !places.is_void() || *id != UNCOPIED).collect()
    }

    /// Returns whether the copy is complete.
    fn step(&mut self) -> bool {
        let before = self.reachable();
        match self.decide(Policy::default(), Some(LEFT)) {
            Step::Store { places, .. } => {
                (self.log, self.has_delivered) = (self.log.with_places(places.unwrap()).unwrap(), false);
                assert_eq!(self.log.to_string().parse().as_ref(), Ok(&self.log));
                self.memory.note_store();
                self.last_copy = None;
            }
            Step::Deliver { place, tail: None, .. } => self.deliver(&mut LateRecords::new(place, false)),
            Step::Deliver { place, tail: Some(tail), .. } => {
                self.deliver(&mut ForeignRecords::new(place, tail, false));
            }
            Step::Copy { mut cursor, rest, .. } => {
                let (mut shared, places) =
                    (self.active.read(self.log.spans()), self.log.places(STANDBY).unwrap());
                shared.retain(|(number, _)| *number < rest.first);
                assert_eq!(
                    self.standby.read(places.spans()),
                    shared,
                    "a wrong copy goes on: {:?} {}",
                    self.story,
                    self.log
                );
                if rest.real == self.active.end() {
                    return places.stage() == Stage::Following;
                }
                self.last_copy = Some(self.standby.copy(&self.active, rest.real, &mut cursor));
            }
            other => assert_eq!(other, Step::Halt(Halt::DirectWriter), "{:?}", self.story),
        }
        assert_eq!(
            self.reachable(),
            before,
            "a step hides or invents a record: {:?} {}",
            self.story,
            self.log
        );
        false
    }

    fn deliver(&mut self, records: &mut dyn Owed) {
        while let Some(offset) = records.wanted() {
            records.add(&self.standby.fetch(offset).batches().unwrap()[0]).unwrap();
        }
        let mut rest = self.log.rest_from(records.compared_from(self.log.open().first), |_| 0);
        while rest.real < self.active.end() && !records.is_settled() {
            records.compare(&self.active.fetch(rest.real).batches().unwrap()[0], &rest).unwrap();
            rest = self.log.rest_from(rest.first + 1, |_| 0);
        }
        let log_end = Some(self.log.open().number(self.active.end()));
        records
            .batches(PACKING.batch_bytes)
            .unwrap()
            .iter()
            .for_each(|batch| self.active.push(batch.to_vec()));
        self.memory.note_delivery(
            Delivered { end: records.end(), log_end, ..Delivered::default() },
            records.writer(),
            self.now(),
        );
        self.has_delivered = true;
    }

    /// Without further events the copy becomes complete, and the log has each record once.
    fn settle(mut self) {
        let is_complete = (0..60).any(|_| {
            self.clock += 1;
            self.step()
        });
        assert!(is_complete, "the copy does not end: {:?} {}", self.story, self.log);
        assert_eq!(
            self.active.read(self.log.spans()).len(),
            self.reachable().len(),
            "a duplicate: {:?} {}",
            self.story,
            self.log
        );
    }

    /// Returns the number of histories.
    fn explore(self, depth: usize) -> usize {
        use Event::{Crash, Cut, DirectWrite, Expire, Repeat, Write};
        let events =
            [Event::Step, Crash, Write, DirectWrite, Repeat, Cut(Role::Active), Cut(Role::Standby), Expire];
        self.clone().settle();
        let further = events.into_iter().filter(|_| depth > 0).filter_map(|event| self.after(event));
        1 + further.map(|world| world.explore(depth - 1)).sum::<usize>()
    }
}

#[test]
fn no_four_events_hide_or_repeat_a_record_or_leave_a_wrong_copy() {
    assert!(World::all().into_iter().all(|world| world.explore(4) > 1_000));
}

#[test]
#[ignore = "needs minutes"]
fn no_five_events_do_that() {
    assert!(World::all().into_iter().all(|world| world.explore(5) > 5_000));
}

#[test]
fn records_that_have_expired_are_not_copied_again() {
    let world = World::all()[0].after(Event::Expire).unwrap();
    let policy = |ms| Policy {
        retention: Retention { time: Some(Duration::from_millis(ms)), is_size_limited: false },
        ..Policy::default()
    };

    let steps = [50, 500].map(|ms| world.decide(policy(ms), None));

    assert!(
        matches!(steps, [Step::Copy { lacks: None, .. }, Step::Store { cause: Some(Cause::History), .. }]),
        "{steps:?}"
    );
}

#[test]
fn a_standby_that_would_delete_a_new_copy_too_gets_none() {
    let world = World::all()[0].after(Event::Expire).unwrap();

    let step = world.decide(Policy { unapplied: Some("retention.ms"), ..Policy::default() }, None);

    assert!(matches!(&step, Step::Copy { lacks, .. } if *lacks == Some(0..1)), "{step:?}");
}

#[test]
fn a_table_is_copied_anew_unless_the_tombstones_since_the_match_are_still_kept() {
    let mut world = World::all()[1].after(Event::DirectWrite).unwrap();
    world.memory.delivered = Delivered { end: 5, matched_from: Some(4), ..Delivered::default() };
    world.clock = LEFT + 2 * 3_600_000;
    let policy = |hours| Policy { tombstones: Some(Duration::from_hours(hours)), ..Policy::default() };

    let keeps_history = [[24, 24], [1, 1], [24, 1]].map(|hours| {
        match world.decide_after_change(hours.map(policy), Some(LEFT)) {
            Step::Store { places: Some(places), .. } => places.is_whole,
            other => panic!("{other:?}"),
        }
    });

    assert_eq!(keeps_history, [true, false, false]);
}

/// A table that lacks so many records, and whose lane has met a hole behind a record that seems old.
fn with_a_hole(lacking: i64) -> (World, Policy) {
    let mut world = World { clock: 3_600_000, ..World::all()[0].clone() };
    (0..lacking).for_each(|id| world.active.write(id, 0));
    let policy = Policy { tombstones: Some(Duration::from_secs(1)), ..Policy::default() };
    assert!(matches!(world.decide(policy, None), Step::Copy { holes: Holes::Suspect, .. }));
    world.memory.finding = Finding::Hole;
    (world, policy)
}

#[test]
fn a_table_that_only_seems_old_keeps_its_copy_between_two_audits() {
    let (mut world, policy) = with_a_hole(2);

    let steps = [(); 4].map(|()| {
        let (step, now) = (world.decide(policy, None), world.now());
        world.memory.note_step(true, false, now);
        if let Step::Copy { holes, .. } = step {
            return Some(holes);
        }
        assert_eq!(step, Step::Audit);
        world.memory.note_audit(true, now);
        None
    });

    assert_eq!(steps, [None, Some(Holes::Audited), None, Some(Holes::Suspect)]);
}

#[test]
fn a_table_begins_anew_after_a_hole_if_its_audit_fails_or_it_is_far_behind() {
    let ((mut near, policy), (far, _)) = (with_a_hole(2), with_a_hole(COPY_SHORT_HISTORY + 1));
    near.memory.note_step(true, false, near.now());
    near.memory.note_audit(false, near.now());

    let steps = [near, far].map(|world| world.decide(policy, None));

    let is_anew = |step: &Step| matches!(step, Step::Store { cause: Some(Cause::Compaction), .. });
    assert!(steps.iter().all(is_anew), "{steps:?}");
}

#[test]
fn nothing_is_delivered_from_a_cluster_that_was_never_active() {
    let step = World::all()[0].after(Event::DirectWrite).unwrap().decide(Policy::default(), None);

    assert!(matches!(step, Step::Store { cause: Some(Cause::Halt(Halt::Stranger)), .. }), "{step:?}");
}

#[test]
fn a_copy_is_ready_only_with_all_evidence() {
    let good = Evidence {
        stage: Stage::Following,
        needs_operator: false,
        is_checked: true,
        has_settings: true,
        lag: Duration::ZERO,
        commits_age: Some(Duration::ZERO),
    };

    for (evidence, flaw) in [
        (good, None),
        (Evidence { commits_age: None, ..good }, Some(Flaw::Commits)),
        (Evidence { lag: Duration::from_secs(2), ..good }, Some(Flaw::Lag)),
        (Evidence { is_checked: false, ..good }, Some(Flaw::Unchecked)),
        (Evidence { has_settings: false, ..good }, Some(Flaw::Settings)),
        (Evidence { stage: Stage::Void(0), ..good }, Some(Flaw::Rejoining)),
        (Evidence { stage: Stage::Absent, ..good }, Some(Flaw::FirstCopy)),
        (Evidence { stage: Stage::Absent, needs_operator: true, ..good }, Some(Flaw::Stopped)),
    ] {
        assert_eq!(evidence.flaw(), flaw);
    }
}
