//! Producers of either transaction protocol. Each transaction writes to both partitions, and most commit an offset and themselves.

use super::{BACKOFF, Client, PRODUCE, named};
use crate::{
    synchronous::{
        history::{LOG, OUTPUT, error},
        script::{Actor, STEPS},
    },
    sys,
};
use pointsman_sandbox::client::batch::Stamp;
use pointsman_testkit::judge::Outcome;
use pointsman_wire::{ApiKey, Struct, Value};
use std::time::Duration;
use tokio::time::sleep;

/// Time enough for an instance to restart.
const RESENT_AFTER: Duration = Duration::from_secs(2);

/// One transaction.
#[derive(Clone, Copy)]
pub(super) struct Attempt {
    producer: Stamp,
    is_version_2: bool,
    pub(super) number: i32,
    begun: Duration,
    /// All its records are acknowledged.
    is_flushed: bool,
    offset: Option<i64>,
    /// Its batch waits for the loss, and is resent after [`RESENT_AFTER`] although it was acknowledged.
    misses_answer: bool,
}

impl Attempt {
    pub(super) fn new(producer: Stamp, is_version_2: bool, number: i32) -> Self {
        Self {
            producer,
            is_version_2,
            number,
            begun: sys::now(),
            is_flushed: false,
            offset: None,
            misses_answer: false,
        }
    }

    fn signed(&self, name: &str) -> Struct {
        Struct::new()
            .with("TransactionalId", name)
            .with("ProducerId", self.producer.id)
            .with("ProducerEpoch", self.producer.epoch)
    }
}

impl Client {
    /// A short transaction with a new producer. It commits what it has read.
    pub(super) async fn transact(&mut self, number: i32) {
        let Ok(producer) = self.producer().await else { return };
        let next = self.sample(LOG, self.committed.unwrap_or(0)).await;
        let mut attempt = Attempt::new(producer, false, number);
        let result = async {
            self.flush(&mut attempt).await?;
            self.send_offset(&mut attempt, next).await?;
            self.end(&attempt).await
        };
        if let Err(code) = result.await {
            self.note_failure(&attempt, code);
            self.look_up().await;
        }
    }

    /// Flushes long before it commits, as Flink does. Each transaction ends at one of these times, and two more follow.
    pub(super) async fn keep_transacting(&mut self, times: [Duration; STEPS], actor: Actor) {
        let Ok(mut producer) = self.producer().await else { return };
        let last = times[STEPS - 1];
        for (number, end) in (0..).zip(times.into_iter().chain([last + BACKOFF * 10, last])) {
            let misses_answer = actor.misses_answers && usize::try_from(number) == Ok(STEPS);
            let mut attempt = Attempt { misses_answer, ..Attempt::new(producer, actor.is_version_2, number) };
            producer = match self.last_until(&mut attempt, end).await {
                Ok(next) => next,
                Err(code) => {
                    self.note_failure(&attempt, code);
                    self.producer().await.unwrap_or(producer)
                }
            };
            self.look_up().await;
        }
    }

    /// Returns the producer for the next one.
    async fn last_until(&mut self, attempt: &mut Attempt, end: Duration) -> Result<Stamp, i16> {
        self.flush(attempt).await?;
        if self.rng.chance(50) {
            let next = self.sample(LOG, self.committed.unwrap_or(0)).await;
            self.send_offset(attempt, next).await?;
        }
        sleep(end.saturating_sub(sys::now())).await;
        self.end(attempt).await
    }

    pub(super) async fn flush(&mut self, attempt: &mut Attempt) -> Result<(), i16> {
        let (Attempt { producer, is_version_2, number, .. }, name) = (*attempt, self.author.name.clone());
        let request = self.produce(OUTPUT, producer, number).with("TransactionalId", &*name);
        if !is_version_2 {
            let partitions = Struct::new()
                .with("V3AndBelowTransactionalId", &*name)
                .with("V3AndBelowProducerId", producer.id)
                .with("V3AndBelowProducerEpoch", producer.epoch)
                .with(
                    "V3AndBelowTopics",
                    vec![named(OUTPUT).with("Partitions", vec![Value::from(0), Value::from(1)])],
                );
            self.call((ApiKey::ADD_PARTITIONS_TO_TXN, 3), &partitions).await?;
        }
        let api = if is_version_2 { (ApiKey::PRODUCE, 12) } else { PRODUCE };
        if attempt.misses_answer {
            while !self.history.notes().has_loss {
                sleep(BACKOFF).await;
            }
            self.call(api, &request).await?;
            sleep(RESENT_AFTER).await;
        }
        let answer = self.call(api, &request).await?;
        self.note_written(OUTPUT, &answer, number);
        attempt.is_flushed = true;
        Ok(())
    }

    pub(super) async fn send_offset(&mut self, attempt: &mut Attempt, offset: i64) -> Result<(), i16> {
        let own = attempt.signed(&self.author.name);
        attempt.offset = Some(offset);
        self.history.notes().send_offset(&self.author, offset, Some(attempt.number));
        if !attempt.is_version_2 {
            self.call((ApiKey::ADD_OFFSETS_TO_TXN, 3), &own.clone().with("GroupId", &*self.author.name))
                .await?;
        }
        let version = if attempt.is_version_2 { 5 } else { 2 };
        self.call((ApiKey::TXN_OFFSET_COMMIT, version), &self.commit(own, offset)).await.map(drop)
    }

    /// Commits or aborts. Returns the producer for the next one.
    pub(super) async fn end(&mut self, attempt: &Attempt) -> Result<Stamp, i16> {
        let (Attempt { producer, is_version_2, number, .. }, commits) = (*attempt, self.rng.chance(80));
        if commits {
            self.history.notes().commit(&self.author, number, Outcome::Unknown);
        }
        let request = attempt.signed(&self.author.name).with("Committed", commits);
        let answer = self.call((ApiKey::END_TXN, if is_version_2 { 5 } else { 3 }), &request).await?;
        if commits {
            self.history.notes().commit(&self.author, number, Outcome::Acknowledged(sys::now()));
            self.committed = attempt.offset.or(self.committed);
        }
        Ok(match is_version_2 {
            true => Stamp { id: answer.int("ProducerId"), epoch: answer.i16("ProducerEpoch"), sequence: 0 },
            false => Stamp { sequence: producer.sequence + 1, ..producer },
        })
    }

    /// A transaction that has outlasted its time-out fails on any cluster. The pauses that led there are judged at other requests.
    pub(super) fn note_failure(&self, attempt: &Attempt, code: i16) {
        if sys::now() >= attempt.begun + self.transaction_timeout() {
            return;
        }
        let mut notes = self.history.notes();
        let writer = notes.writer(OUTPUT, &self.author);
        let errors = if attempt.is_flushed { &mut writer.refusals } else { &mut writer.errors };
        errors.push(error(format!("transaction {} has error {code}", attempt.number), false));
    }
}
