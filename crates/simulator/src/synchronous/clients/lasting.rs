//! A producer of either transaction protocol that flushes long before it commits, as Flink does.

use super::{BACKOFF, Client, LOG, OUTPUT, PRODUCE, STEPS, named};
use crate::sys;
use pointsman_sandbox::client::batch::Stamp;
use pointsman_wire::{ApiKey, Struct, Value};
use std::time::Duration;
use tokio::time::sleep;

/// One transaction.
#[derive(Clone, Copy)]
pub(super) struct Attempt {
    producer: Stamp,
    is_version_2: bool,
    number: i32,
    is_flushed: bool,
}

impl Attempt {
    pub(super) fn new(producer: Stamp, is_version_2: bool, number: i32) -> Self {
        Self { producer, is_version_2, number, is_flushed: false }
    }

    fn signed(&self, name: &str) -> Struct {
        Struct::new()
            .with("TransactionalId", name)
            .with("ProducerId", self.producer.id)
            .with("ProducerEpoch", self.producer.epoch)
    }
}

impl Client {
    /// Each transaction ends at one of these times, and two more follow.
    pub(super) async fn keep_transacting(mut self, times: [Duration; STEPS]) {
        let (name, is_version_2, last) = (self.name.clone(), self.rng.chance(50), times[STEPS - 1]);
        let Ok(mut producer) = self.producer(Some(&name)).await else { return self.fail("it gets no id") };
        for (number, end) in (0..).zip(times.into_iter().chain([last + BACKOFF * 10, last])) {
            let mut attempt = Attempt::new(producer, is_version_2, number);
            producer = match self.attempt(&mut attempt, end).await {
                Ok(next) => next,
                Err(code) => {
                    self.history
                        .told()
                        .refusals
                        .push((format!("{name}#{number} has error {code}"), attempt.is_flushed));
                    self.producer(Some(&name)).await.unwrap_or(producer)
                }
            };
            self.check_commit().await;
        }
    }

    pub(super) async fn read_output(&mut self) {
        if let Some((records, _)) = self.fetch((OUTPUT, 0), &mut 0).await {
            self.history
                .told()
                .records
                .extend(records.into_iter().map(|(place, value)| ("consumed", place, value)));
        }
    }

    /// Returns the producer for the next one.
    async fn attempt(&mut self, attempt: &mut Attempt, end: Duration) -> Result<Stamp, i16> {
        let number = attempt.number;
        let (value, mut next) = (format!("{}#{number}", self.name), self.committed.unwrap_or(0));
        self.history.told().uncommitted.insert(value.clone());
        let written = self.flush(attempt).await?;
        attempt.is_flushed = true;
        let has_offset = self.rng.chance(50);
        if has_offset {
            self.fetch((LOG, 0), &mut next).await;
            self.send_offset(attempt, next).await?;
        }
        sleep(end.saturating_sub(sys::now())).await;
        let commits = self.rng.chance(80);
        self.history.told().uncommitted.retain(|known| !commits || *known != value);
        let is_new = has_offset && next > self.tried;
        self.tried = self.tried.max(next);
        let producer = self.end(attempt, commits).await?;
        if commits {
            self.note_written(OUTPUT, &written, number);
            self.committed = has_offset.then_some(next).or(self.committed);
        } else if is_new && self.fetch_commit().await == Some(next) {
            self.fail(&format!("the aborted offset {next} is committed"));
        }
        Ok(producer)
    }

    pub(super) async fn send_offset(&mut self, attempt: &Attempt, offset: i64) -> Result<(), i16> {
        let own = attempt.signed(&self.name);
        if !attempt.is_version_2 {
            self.call((ApiKey::ADD_OFFSETS_TO_TXN, 3), &own.clone().with("GroupId", &*self.name)).await?;
        }
        self.call(
            (ApiKey::TXN_OFFSET_COMMIT, if attempt.is_version_2 { 5 } else { 2 }),
            &self.commit(own, offset),
        )
        .await
        .map(drop)
    }

    /// Returns the producer for the next one.
    pub(super) async fn end(&mut self, attempt: &Attempt, commits: bool) -> Result<Stamp, i16> {
        let (Attempt { producer, is_version_2, .. }, request) =
            (*attempt, attempt.signed(&self.name).with("Committed", commits));
        let answer = self.call((ApiKey::END_TXN, if is_version_2 { 5 } else { 3 }), &request).await?;
        Ok(match is_version_2 {
            true => Stamp { id: answer.int("ProducerId"), epoch: answer.i16("ProducerEpoch"), sequence: 0 },
            false => Stamp { sequence: producer.sequence + 1, ..producer },
        })
    }

    pub(super) async fn flush(
        &mut self,
        &Attempt { producer, is_version_2, number, .. }: &Attempt,
    ) -> Result<Struct, i16> {
        if !is_version_2 {
            let partitions = Struct::new()
                .with("V3AndBelowTransactionalId", &*self.name)
                .with("V3AndBelowProducerId", producer.id)
                .with("V3AndBelowProducerEpoch", producer.epoch)
                .with(
                    "V3AndBelowTopics",
                    vec![named(OUTPUT).with("Partitions", vec![Value::from(0), Value::from(1)])],
                );
            self.call((ApiKey::ADD_PARTITIONS_TO_TXN, 3), &partitions).await?;
        }
        let request = self.produce(OUTPUT, producer, number).with("TransactionalId", &*self.name);
        self.call(if is_version_2 { (ApiKey::PRODUCE, 12) } else { PRODUCE }, &request).await
    }
}
