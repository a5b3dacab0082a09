//! What a Produce response means for usage and breakers.

use super::{
    meter::{self, Sent},
    tally::Tally,
    topics::Scope,
};
use crate::{
    Now,
    config::traffic::Flow,
    limits,
    rules::{admission::Amendment, request::Scan},
    session::{
        ExchangeId,
        pipeline::exchange::{Exchange, State},
    },
    support::error::POLICY_VIOLATION,
    traffic::usage::Measure,
};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The error codes of a response, by topic and partition.
type Errors = BTreeMap<Box<str>, BTreeMap<i32, i16>>;

/// `None`: there is no response.
fn read_errors(scope: &Scope<'_>, done: &Exchange) -> Option<Errors> {
    let (mut tally, mut errors) = (Tally::default(), Errors::new());
    if !tally.read(done) {
        return None;
    }
    tally.each(&scope.virtual_cluster.topic_ids, |topic, entry| {
        errors.entry(topic.into()).or_default().insert(entry.partition, entry.error);
    });
    Some(errors)
}

impl Sent {
    /// Counts the batches without an error. Breakers learn nothing without a response.
    fn count(&self, scan: &Scan, errors: Option<&Errors>, now: Now) {
        let note = |count: u64, error: i16| {
            let controls = self.controls.iter().filter(|_| errors.is_some());
            for breaker in controls.flat_map(|controls| &controls.breakers) {
                breaker.note_responses(count, error, now.saturating_sub(self.at));
            }
        };
        let (mut batches, mut bytes, mut records) = (0, 0, 0);
        // A request that Pointsman has refused as a whole has an empty scan.
        for number in self.numbers.start..self.numbers.end.min(scan.partitions.len()) {
            let partition = &scan.partitions[number];
            let error = errors.filter(|errors| !errors.is_empty()).and_then(|errors| {
                errors.get(scan.topics.get(partition.topic)?.name.as_deref()?)?.get(&partition.index)
            });
            if let Some(code) = error {
                note(1, *code);
                continue;
            }
            let batch = scan.batch(number);
            batches += 1;
            bytes += u64::from(batch.bytes);
            records += u64::from(batch.records);
        }
        note(batches, 0);
        if let Some(series) = &self.series {
            series.add(Measure::BytesIn, bytes);
            series.add(Measure::RecordsIn, records);
        }
    }
}

impl meter::State {
    /// Counts the batches that a response acknowledges. With `acks=0` they count when they are sent.
    pub(super) fn count_produced(
        &mut self,
        scope: &Scope<'_>,
        id: ExchangeId,
        done: &mut Exchange,
        now: Now,
    ) {
        if self.sent.is_empty() && !self.written.is_restricted() {
            return;
        }
        let errors = if done.scan.has_succeeded { Some(Errors::new()) } else { read_errors(scope, done) };
        let is_delivered = errors.is_some() || matches!(done.state, State::Silent);
        while let Some(sent) = self.sent.pop_front_if(|sent| sent.request <= id) {
            if is_delivered && sent.request == id {
                sent.count(&done.scan, errors.as_ref(), now);
            }
        }
        let mut codes = errors.iter().flat_map(BTreeMap::values).flat_map(BTreeMap::values);
        if codes.any(|code| *code == POLICY_VIOLATION) {
            self.explain_refusals(scope, done);
        }
    }

    /// Names the breaker in the error message of each partition that it refuses.
    fn explain_refusals(&mut self, scope: &Scope<'_>, done: &mut Exchange) {
        let mut messages = BTreeMap::new();
        for topic in &done.scan.topics {
            let Some(name) = topic.name.as_deref() else { continue };
            let controls = self.written.topic(scope, Flow::Produce, name).controls.as_ref();
            let Some(breaker) = controls.and_then(|controls| controls.refusing()) else { continue };
            let (rule, reason) = (&breaker.rule.name, breaker.status().reason);
            let key = (topic.virtual_id, if topic.virtual_id.is_nil() { name } else { "" }.to_owned());
            messages.insert(
                key,
                format!("circuit breaker {rule} refuses records for topic {name:.249}: {reason}"),
            );
        }
        let explain = Amendment::new(move |response| {
            let mut room = limits::EXPLAINED_PARTITIONS;
            for topic in response.structs_mut("Responses") {
                let key = (Uuid::from_bytes(topic.uuid("TopicId")), topic.str("Name").to_owned());
                let Some(message) = messages.get(&key) else { continue };
                let partitions = topic.structs_mut("PartitionResponses");
                for partition in partitions.filter(|p| p.i16("ErrorCode") == POLICY_VIOLATION).take(room) {
                    partition.set("ErrorMessage", &**message);
                    room -= 1;
                }
            }
        });
        done.amendment = Some(explain.after(done.amendment.take()));
    }
}
