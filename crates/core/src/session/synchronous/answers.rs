//! What a standby has to have for an answer. It is read from the frame that the client is about to get, so no way of making one is missed.

use super::{CREATE_PARTITIONS, Entry, Held, notes};
use crate::{
    Now, TopicPartition,
    limits::{SYNC_DECISION, SYNC_FETCH, SYNC_UNSTABLE_FETCH},
    log::{
        OPEN, Position, Rule, Span,
        synchronous::{Job, Need, Synchronous},
    },
    rules::Context,
    session::{ExchangeId, Session, pipeline::exchange::State},
    support::error::DUPLICATE_SEQUENCE_NUMBER,
};
use pointsman_wire::{
    ApiKey, BatchHeader, Batches,
    batch::BatchEvent,
    error::DecodeError,
    record::int64,
    value::{self, Struct},
};
use std::sync::Arc;
use uuid::Uuid;

/// The fields with the topics of an answer, their partitions, and the index of each.
type Layout = [&'static str; 3];

const PRODUCED: Layout = ["Responses", "PartitionResponses", "Index"];
const FETCHED: Layout = ["Responses", "Partitions", "PartitionIndex"];
const LISTED: Layout = ["Topics", "Partitions", "PartitionIndex"];

/// An answer that is being read.
struct Reading<'a> {
    session: &'a Session,
    synchronous: &'a Synchronous,
    cx: &'a Context<'a>,
    answer: &'a Struct,
}

/// Why it is not known what a standby needs for an answer. Such an answer never leaves.
pub(super) enum Unchecked {
    /// The connection is closed.
    Undecodable(DecodeError),
    /// Its cluster or its topic is gone. The client gets an error, and retries.
    Unplaced,
}

/// What follows from a complete answer.
pub(super) enum Checked {
    Leaves,
    Waits(Held),
}

impl Session {
    /// Reads a complete answer.
    pub(super) fn hold_answer(
        &mut self,
        id: ExchangeId,
        entry: &Entry,
        now: Now,
    ) -> Result<Checked, Unchecked> {
        let Some(synchronous) = self.synchronous().cloned() else {
            if !entry.duplicates.is_empty()
                && let Some((mut answer, view)) = self.decoded_answer(id).ok().zip(self.view_of(id))
            {
                acknowledge(&mut answer, &entry.duplicates, &view.context());
                self.replace_answer(id, &answer);
            }
            return Ok(Checked::Leaves);
        };
        let exchange = self.exchange_of(id).ok_or(Unchecked::Unplaced)?;
        let (key, may_have_failed) = (exchange.rule.key, entry.is_unordered && !exchange.scan.has_succeeded);
        let is_alone = synchronous.awaited.is_empty() && !synchronous.refuses();
        // A request that stands for another one only renews a producer id. An empty frame is the refusal of a branch.
        let says_nothing = exchange.stands_for.is_some()
            || matches!(&exchange.state, State::Silent)
            || matches!(&exchange.state, State::Ready(frame) if frame.is_empty());
        if says_nothing || (is_alone && !may_have_failed && entry.duplicates.is_empty()) {
            return Ok(Checked::Leaves);
        }
        let mut answer = self.decoded_answer(id)?;
        if may_have_failed
            && answer
                .structs(PRODUCED[0])
                .flat_map(|of| of.structs(PRODUCED[1]))
                .any(|of| of.i16("ErrorCode") != 0)
        {
            self.awaiting.failed_at = Some(now);
        }
        let view = self.view_of(id);
        let is_unplaced = |topic| view.as_ref().and_then(|view| name(topic, &view.context())).is_none();
        if !is_alone && topics_with_data(key, &answer).any(is_unplaced) {
            return Err(Unchecked::Unplaced);
        }
        let note = entry
            .note
            .as_ref()
            .filter(|_| !is_alone && synchronous.has_journal())
            .and_then(|note| notes::accepted(note, &answer));
        let Some(view) = view else {
            let is_commit = !is_alone && entry.committer.is_some() && answer.i16("ErrorCode") == 0;
            let producer = self.exchange_of(id).and_then(|of| of.scan.ends_for).filter(|_| is_commit);
            let Some(producer) = producer else {
                return note.map_or(Ok(Checked::Leaves), |_| Err(Unchecked::Unplaced));
            };
            self.virtual_cluster.home().commits.asked(producer);
            return Err(Unchecked::Unplaced);
        };
        let cx = view.context();
        if !entry.duplicates.is_empty() {
            acknowledge(&mut answer, &entry.duplicates, &cx);
            self.replace_answer(id, &answer);
        }
        let scan = &self.exchange_of(id).ok_or(Unchecked::Unplaced)?.scan;
        let timeout = synchronous.copy.synchronous.timeout;
        let until = now + if Rule::Decision.holds() { timeout + SYNC_DECISION } else { timeout / 2 };
        // Only the commit of a transaction promises its batches.
        let is_spared = synchronous.lets_transactions_end()
            && scan.partitions.iter().all(|batch| batch.transactional.is_some());
        let needs_standby = (key == ApiKey::PRODUCE && !is_spared) || entry.committer.is_some();
        let mut held = Held { term: synchronous.term, since: now, until, needs_standby, ..Held::default() };
        let reading = Reading { session: self, synchronous: &synchronous, cx: &cx, answer: &answer };
        match key {
            _ if is_alone => {}
            _ if note.is_some() && entry.committer.is_none() => held.job = note.map(Job::Note),
            // A copy never ends amid a batch.
            ApiKey::PRODUCE if Rule::Acknowledgement.holds() => {
                held.needs = reading.needs(PRODUCED, |of, _| of.int("BaseOffset").saturating_add(1));
                // A resent batch from before the open span is copied.
                held.needs.retain(|need| {
                    need.number > 0 || entry.duplicates.iter().all(|(known, _)| *known != need.of.0)
                });
                if synchronous.has_journal() && topics_with_data(key, &answer).next().is_some() {
                    held.job = notes::of_produce(scan, &cx).map(Job::Note);
                    held.needs.retain(|_| held.job.is_none() || Rule::Flush.holds());
                }
                held.questions = self.open_questions(&held.needs, &cx);
                if !entry.is_unordered {
                    held.epochs = held.needs.iter().map(|need| self.leader_epoch(&need.of.0)).collect();
                }
            }
            ApiKey::FETCH if synchronous.has_journal() && Rule::Watermark.holds() => {
                (held.needs, held.until) =
                    (reading.needs(FETCHED, |entry, _| decided_end(entry)), now + SYNC_FETCH);
            }
            ApiKey::FETCH if Rule::Watermark.holds() => reading.fetch(&mut held),
            ApiKey::SHARE_FETCH => {
                // It names no high watermark, so a barrier finds the markers.
                let needs_markers = synchronous.has_journal()
                    && reading.partitions(FETCHED).any(|(_, entry)| has_transaction(entry));
                held.job = needs_markers.then(|| Job::records(None, []));
                held.needs =
                    reading.needs(FETCHED, |of, open| open.map_or(end(of), |open| open.number(end(of))));
            }
            ApiKey::LIST_OFFSETS => held.needs = reading.needs(LISTED, |of, _| of.int("Offset")),
            ApiKey::OFFSET_COMMIT if Rule::Commit.holds() => {
                let partitions = Vec::from_iter(reading.in_scope(LISTED).map(|(partition, _)| partition));
                held.job = scan
                    .keys
                    .first()
                    .filter(|_| !partitions.is_empty())
                    .map(|group| Job::Commit(group.into(), partitions));
            }
            ApiKey::END_TXN if answer.i16("ErrorCode") == 0 && Rule::Transaction.holds() => {
                // An abort has no committer.
                let Some(committer) = entry.committer else { return Ok(Checked::Leaves) };
                held.job = Some(note.map_or(Job::Transaction(committer), Job::Note));
                // If the client gets no answer, it must not conclude that the transaction was aborted.
                cx.chain.commits.asked(scan.ends_for.ok_or(Unchecked::Unplaced)?);
            }
            ApiKey::CREATE_TOPICS | CREATE_PARTITIONS if Rule::Topic.holds() => {
                held.needs = reading.created(&entry.created);
            }
            _ => {}
        }
        for marks in synchronous.awaited_marks() {
            // So the copier works on all of them at once.
            held.needs.iter().for_each(|need| _ = marks.meets(need, None));
        }
        let waits = !held.needs.is_empty() || held.job.is_some() || held.has_unstable;
        Ok(if waits { Checked::Waits(held) } else { Checked::Leaves })
    }

    /// Takes the batches out of the answer to a Fetch that a standby may lack. The client asks for them again.
    pub(super) fn cut_uncopied(&mut self, id: ExchangeId) -> Result<(), Unchecked> {
        let Some(synchronous) = self.synchronous().cloned() else { return Ok(()) };
        let (mut answer, view) = (self.decoded_answer(id)?, self.view_of(id).ok_or(Unchecked::Unplaced)?);
        let cx = view.context();
        if topics_with_data(ApiKey::FETCH, &answer).any(|topic| name(topic, &cx).is_none()) {
            return Err(Unchecked::Unplaced);
        }
        for topic in answer.structs_mut(FETCHED[0]) {
            let Some(name) = name(topic, &cx).filter(|name| synchronous.covers(name)) else { continue };
            for entry in topic.structs_mut(FETCHED[1]) {
                let of = self.identified((name.clone(), entry.i32(FETCHED[2])));
                let epoch = self.leader_epoch(&of.0);
                let marks = synchronous.awaited_marks().map(|marks| match marks.note_epoch(&of, epoch) {
                    true => -1,
                    false if self.is_deleted(&of) => -1,
                    false if marks.copied(&of) < decided_end(entry) => marks.relied_on(&of),
                    false => marks.copied(&of),
                });
                let copied = marks.min().unwrap_or(OPEN);
                // A replayed transaction begins before the open span, and ends in it.
                let open = open_span(&of.0, &cx)
                    .filter(|_| !synchronous.has_journal() || decided_end(entry) == end(entry));
                let copied = copied.max(open.map_or(0, |open| open.first));
                let cut = batches(entry).find(|(_, end)| *end > copied);
                if let Some(records) = cut.and_then(|(at, _)| Some(entry.bytes("Records")?.slice(..at))) {
                    entry.set("Records", records);
                }
            }
        }
        self.replace_answer(id, &answer);
        Ok(())
    }

    fn decoded_answer(&mut self, id: ExchangeId) -> Result<Struct, Unchecked> {
        let exchange = self.exchange(id).ok_or(Unchecked::Unplaced)?;
        if let State::Gathered(pieces) = &exchange.state {
            exchange.state = State::Ready(pieces.concat().into());
        }
        let State::Ready(frame) = &exchange.state else { return Err(Unchecked::Unplaced) };
        let decoded =
            value::decode_response(exchange.rule.key.0, exchange.version, &frame.slice(frame.len().min(4)..));
        decoded.map(|(_, answer)| answer).map_err(Unchecked::Undecodable)
    }

    fn replace_answer(&mut self, id: ExchangeId, answer: &Struct) {
        let Some(exchange) = self.exchange(id) else { return };
        let frame =
            value::encode_response(exchange.rule.key.0, exchange.version, exchange.correlation, answer);
        debug_assert!(frame.is_ok(), "it was decoded before");
        // A request that nothing will answer closes its connection.
        exchange.state = frame.map_or(State::Routing, |frame| State::Ready(frame.into()));
        self.pipeline.weigh(id);
    }
}

impl Reading<'_> {
    /// The covered partitions without an error.
    fn partitions(&self, layout: Layout) -> impl Iterator<Item = (TopicPartition, &Struct)> {
        self.in_scope(layout).filter(|((topic, _), _)| !self.synchronous.is_excepted(topic))
    }

    /// The same with those of excepted topics.
    fn in_scope(
        &self,
        [topics, partitions, index]: Layout,
    ) -> impl Iterator<Item = (TopicPartition, &Struct)> {
        let named = self.answer.structs(topics).filter_map(|topic| Some((name(topic, self.cx)?, topic)));
        named.filter(|(name, _)| self.synchronous.has_in_scope(name)).flat_map(move |(name, topic)| {
            let sound = topic.structs(partitions).filter(|entry| entry.i16("ErrorCode") == 0);
            sound.map(move |entry| ((name.clone(), entry.i32(index)), entry))
        })
    }

    /// A standby in sync has all that precedes the open span.
    fn needs(&self, layout: Layout, number: impl Fn(&Struct, Option<&Span>) -> i64) -> Vec<Need> {
        let need = |(partition, entry): (TopicPartition, &Struct)| {
            let open = open_span(&partition, self.cx);
            let (number, is_write) = (number(entry, open), layout == PRODUCED);
            // A write gets such a number from a leader that has cut the log, and so has to wait for the check.
            let number = Some(number)
                .filter(|number| *number > open.map_or(0, |open| open.first))
                .or(is_write.then_some(0))?;
            Some(Need { of: self.session.identified(partition), number, is_write })
        };
        self.partitions(layout).filter_map(need).collect()
    }

    /// Records behind an open transaction cannot be copied yet. A Fetch waits for them only if it has no others.
    fn fetch(&self, held: &mut Held) {
        let stable_end = |entry: &Struct| {
            let stable = Some(entry.int("LastStableOffset"))
                .filter(|offset| *offset >= 0 && entry.has("LastStableOffset"));
            batches(entry)
                .map(|(_, end)| end)
                .take_while(|end| *end <= stable.unwrap_or(OPEN))
                .last()
                .unwrap_or(0)
        };
        held.has_unstable = self.partitions(FETCHED).any(|(_, entry)| stable_end(entry) < end(entry));
        let mut all = self.answer.structs(FETCHED[0]).flat_map(|topic| topic.structs(FETCHED[1]));
        (held.needs, held.until) = if all.any(|entry| stable_end(entry) > 0) {
            (self.needs(FETCHED, |entry, _| stable_end(entry)), held.since + SYNC_FETCH)
        } else {
            (
                self.needs(FETCHED, |entry, _| batches(entry).next().map_or(0, |(_, end)| end)),
                held.since + SYNC_UNSTABLE_FETCH,
            )
        };
    }

    fn created(&self, asked: &[TopicPartition]) -> Vec<Need> {
        let results = self.answer.structs("Topics").chain(self.answer.structs("Results"));
        let done = std::collections::BTreeSet::from_iter(
            results.filter(|of| of.i16("ErrorCode") == 0).map(|of| of.str("Name")),
        );
        let covered =
            asked.iter().filter(|(topic, _)| done.contains(&**topic) && self.synchronous.covers(topic));
        covered
            .map(|partition| Need { of: (partition.clone(), Uuid::nil()), number: 0, is_write: true })
            .collect()
    }
}

/// The topics of which an answer acknowledges or shows something.
fn topics_with_data(key: ApiKey, answer: &Struct) -> impl Iterator<Item = &Struct> {
    let layout @ [topics, partitions, _] = match key {
        ApiKey::PRODUCE => PRODUCED,
        ApiKey::FETCH | ApiKey::SHARE_FETCH => FETCHED,
        _ => LISTED,
    };
    let has_data = move |entry: &Struct| {
        entry.i16("ErrorCode") == 0 && (layout != FETCHED || batches(entry).next().is_some())
    };
    answer.structs(topics).filter(move |topic| topic.structs(partitions).any(has_data))
}

/// Answers resent batches as a broker does.
fn acknowledge(answer: &mut Struct, duplicates: &[(TopicPartition, i64)], cx: &Context<'_>) {
    for topic in answer.structs_mut(PRODUCED[0]) {
        let Some(name) = name(topic, cx) else { continue };
        for entry in
            topic.structs_mut(PRODUCED[1]).filter(|of| of.i16("ErrorCode") == DUPLICATE_SEQUENCE_NUMBER)
        {
            let partition = (name.clone(), entry.i32(PRODUCED[2]));
            if let Some((_, number)) = duplicates.iter().find(|(known, _)| *known == partition) {
                entry.set("ErrorCode", 0);
                entry.set("BaseOffset", *number);
            }
        }
    }
}

pub(super) fn name(topic: &Struct, cx: &Context<'_>) -> Option<Arc<str>> {
    match Uuid::from_bytes(topic.uuid("TopicId")) {
        id if id.is_nil() => topic.opt_str("Name").or(topic.opt_str("Topic")).map(Into::into),
        id => cx.identified_topic(id).0,
    }
}

fn open_span<'a>((topic, index): &TopicPartition, cx: &Context<'a>) -> Option<&'a Span> {
    Some(cx.chain.one_log.as_ref()?.logs.get(topic, *index)?.open())
}

/// The number behind the last complete batch of a partition, or 0.
fn end(entry: &Struct) -> i64 {
    batches(entry).last().map_or(0, |(_, end)| end)
}

/// The same with the markers that decide them. A reader learns of a commit before it gets to its marker.
fn decided_end(entry: &Struct) -> i64 {
    let watermark = if has_transaction(entry) { entry.int("HighWatermark").max(0) } else { 0 };
    end(entry).max(Position::from_client(watermark).number)
}

fn has_transaction(entry: &Struct) -> bool {
    let records = entry.bytes("Records").map_or(&[][..], |records| &records[..]);
    batches(entry)
        .any(|(at, _)| BatchHeader::parse(&records[at..]).is_some_and(|header| header.is_transactional()))
}

/// Where each complete batch begins in the records of a partition, and the number behind it.
fn batches(entry: &Struct) -> impl Iterator<Item = (usize, i64)> {
    let records = entry.bytes("Records").map_or(&[][..], |records| &records[..]);
    let mut walker = Batches::new(records.len());
    std::iter::from_fn(move || {
        loop {
            match walker.next(&records[walker.position()..]).ok()?? {
                BatchEvent::Header { at, header, complete: true, .. } => {
                    // Formats before 2 name the last offset first.
                    let last = header.map_or_else(|| int64(records, at), |header| header.last_offset());
                    return Some((at, Position::from_client(last).number.saturating_add(1)));
                }
                BatchEvent::Body { .. } => {}
                BatchEvent::Header { .. } | BatchEvent::End => return None,
            }
        }
    })
}
