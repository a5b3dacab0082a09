//! Days on which the instances of a synchronous fleet hear from the standby at different times. It has to have each offset whose commit is answered.

use crate::{
    client::{Client, GROUP, TRANSACTIONAL_ID, named},
    setup::{PARTITIONS, first_slot},
    stage::{Stage, process},
    sys::network,
};
use pointsman_testkit::sites::Failure;
use pointsman_wire::{ApiKey, Struct};
use std::time::Duration;

const TOPIC: &str = "orders";
/// The leader's refresh of all offsets can hide a fault in a single one.
const TRANSACTIONS: i64 = 6;
/// They outlast a dozen of those refreshes.
const COMMITS: i64 = 1_400;
const ABORTS: i64 = 30;
/// They outlast it.
const COMMITS_PER_ABORT: i64 = 12;
/// No probe fails for it.
const DELAY: Failure = Failure::Delay(Duration::from_millis(150));

/// A producer whose transactions have only offsets.
#[derive(Clone, Copy)]
struct Producer {
    id: i64,
    epoch: i16,
    is_version_2: bool,
}

/// An instance gets the commit of a transaction before it has read all notes about that.
pub(crate) fn commit_overtakes_a_note(stage: &mut Stage) -> Result<(), String> {
    let [leader, follower] = start(stage, TRANSACTIONS)?;
    let mut producer = Producer::new(&mut through(stage, leader), true)?;
    for offset in 1..=TRANSACTIONS {
        producer.add_offset(&mut through(stage, leader), 0, offset)?;
        stage.machine.run_for(stage.rng.ms(300, 1_300));
        network::set_failures([(standby(stage).into(), process(follower), DELAY)].into_iter());
        producer.add_offset(&mut through(stage, leader), 1, offset)?;
        producer = producer.commit(&mut through(stage, follower))?;
        (0..2).try_for_each(|index| check(stage, index, offset))?;
        stage.repair();
    }
    Ok(())
}

/// A commit is resent through another instance. The first one still works on it when the next transaction has begun.
pub(crate) fn commit_is_resent_elsewhere(stage: &mut Stage) -> Result<(), String> {
    let [leader, follower] = start(stage, TRANSACTIONS)?;
    let producer = Producer::new(&mut through(stage, leader), false)?;
    for offset in 1..=TRANSACTIONS {
        network::set_failures([(standby(stage).into(), process(follower), DELAY)].into_iter());
        producer.add_offset(&mut through(stage, leader), 0, offset)?;
        let (api, request) = producer.end_request(true);
        let mut first = through(stage, follower).send(api, &request);
        stage.machine.run_for(Duration::from_millis(20));
        producer.commit(&mut through(stage, leader))?;
        producer.add_offset(&mut through(stage, leader), 1, offset)?;
        stage.answer(&mut first)?;
        stage.repair();
        producer.commit(&mut through(stage, leader))?;
        (0..2).try_for_each(|index| check(stage, index, offset))?;
    }
    Ok(())
}

/// The leader finds a commit that a follower is still copying, and its own write would arrive behind the next ones.
pub(crate) fn refresh_meets_a_commit(stage: &mut Stage) -> Result<(), String> {
    let [leader, follower] = start(stage, COMMITS)?;
    slow_down(stage, [leader, follower]);
    (1..=COMMITS).try_for_each(|offset| commit(stage, follower, offset))
}

/// The same for the abort of a transaction, which has offsets of that partition and of another.
pub(crate) fn abort_meets_a_commit(stage: &mut Stage) -> Result<(), String> {
    let [leader, follower] = start(stage, ABORTS * COMMITS_PER_ABORT)?;
    let (producer, mut offsets) = (Producer::new(&mut through(stage, leader), false)?, 1..);
    slow_down(stage, [leader, follower]);
    for _ in 0..ABORTS {
        (0..2).try_for_each(|index| producer.add_offset(&mut through(stage, leader), index, 1))?;
        let (api, request) = producer.end_request(false);
        let mut abort = through(stage, leader).send(api, &request);
        for (_, offset) in (0..COMMITS_PER_ABORT).zip(&mut offsets) {
            commit(stage, follower, offset)?;
        }
        stage.answer(&mut abort)?;
    }
    Ok(())
}

/// The follower's writes take a while, and the leader learns late what the standby has.
fn slow_down(stage: &Stage, [leader, follower]: [usize; 2]) {
    let standby = standby(stage).to_owned();
    let slow_writes = (process(follower), standby.clone(), Failure::Delay(Duration::from_millis(30)));
    network::set_failures([slow_writes, (standby, process(leader), DELAY)].into_iter());
}

fn commit(stage: &mut Stage, instance: usize, offset: i64) -> Result<(), String> {
    through(stage, instance).commit(TOPIC, 0, offset)?;
    stage.machine.run_for(stage.rng.ms(0, 60));
    check(stage, 0, offset)
}

/// Each partition gets at least so many records. Returns the leader and a follower.
fn start(stage: &mut Stage, records: i64) -> Result<[usize; 2], String> {
    stage.create_topic(0, TOPIC, PARTITIONS, false)?;
    let mut client = Client { servers: stage.setup.servers(stage.setup.chains[0][0]), stage };
    client.find_coordinator()?;
    (0..records).step_by(2).try_for_each(|_| client.write(TOPIC, false, &mut 0, 0))?;
    (0..stage.setup.instances).for_each(|instance| stage.start_instance(instance));
    stage.settle()?;
    stage.leader().map(|leader| [leader, (leader + 1) % stage.setup.instances])
}

fn standby(stage: &Stage) -> &'static str {
    stage.setup.chains[0][1]
}

fn through(stage: &mut Stage, instance: usize) -> Client<'_> {
    Client { stage, servers: vec![first_slot(instance)] }
}

fn check(stage: &mut Stage, index: i32, offset: i64) -> Result<(), String> {
    match (Client { servers: stage.setup.servers(standby(stage)), stage }).committed(TOPIC, index)? {
        copied if copied == offset => Ok(()),
        copied => {
            Err(format!("offset {offset} of partition {index} is committed, and the standby has {copied}"))
        }
    }
}

impl Producer {
    fn new(client: &mut Client<'_>, is_version_2: bool) -> Result<Self, String> {
        let request =
            Struct::new().with("TransactionalId", TRANSACTIONAL_ID).with("TransactionTimeoutMs", 60_000);
        client.call((ApiKey::INIT_PRODUCER_ID, 1), &request).map(|answer| Self::of(&answer, is_version_2))
    }

    fn add_offset(self, client: &mut Client<'_>, index: i32, offset: i64) -> Result<(), String> {
        let partition = Struct::new().with("PartitionIndex", index).with("CommittedOffset", offset);
        let (request, topics) =
            (self.signed().with("GroupId", GROUP), vec![named(TOPIC).with("Partitions", vec![partition])]);
        if !self.is_version_2 {
            client.call((ApiKey::ADD_OFFSETS_TO_TXN, 3), &request)?;
        }
        let version = if self.is_version_2 { 5 } else { 2 };
        client.call((ApiKey::TXN_OFFSET_COMMIT, version), &request.with("Topics", topics)).map(drop)
    }

    /// Returns the producer of the next transaction.
    fn commit(self, client: &mut Client<'_>) -> Result<Self, String> {
        let (api, request) = self.end_request(true);
        let answer = client.call(api, &request)?;
        Ok(if self.is_version_2 { Self::of(&answer, true) } else { self })
    }

    fn end_request(self, is_commit: bool) -> ((ApiKey, i16), Struct) {
        ((ApiKey::END_TXN, if self.is_version_2 { 5 } else { 3 }), self.signed().with("Committed", is_commit))
    }

    fn of(answer: &Struct, is_version_2: bool) -> Self {
        Self { id: answer.int("ProducerId"), epoch: answer.i16("ProducerEpoch"), is_version_2 }
    }

    fn signed(self) -> Struct {
        Struct::new()
            .with("TransactionalId", TRANSACTIONAL_ID)
            .with("ProducerId", self.id)
            .with("ProducerEpoch", self.epoch)
    }
}
