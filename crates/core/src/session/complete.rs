//! From brokers' answers to the client's.

use super::{
    ExchangeId, Output, Peer, Session,
    groups::members,
    links::{Purpose, correlation_id},
    output::close,
    pipeline::exchange::{Asked, Exchange, State},
    split::merge::Answer,
    switch_points::positions,
};
use crate::{
    Now,
    cluster::complaints::Complaint,
    limits,
    observe::{
        metrics::CloseReason,
        signal::{Moved, Signal},
    },
    rules::{
        Context, Side, View, group_offsets, numbers,
        response::{self, Translated},
    },
    support::error,
};
use bytes::{BufMut, Bytes, BytesMut};
use pointsman_wire::{
    ApiKey,
    edit::{Editor, Edits},
    error::DecodeError,
    header,
    value::{self, Struct},
};

impl Session {
    /// Takes one complete response frame of a broker, size included.
    pub fn response(&mut self, peer: Peer, mut frame: BytesMut, now: Now, out: &mut Output) {
        if self.mesh.is_some() {
            self.on_branch(peer, out, |branch, peer, out| branch.response(peer, frame, now, out));
            return self.deliver(now, out);
        }
        let link = self.links.entry(peer).or_default();
        let purpose = match correlation_id(&frame).and_then(|id| link.answered(id)) {
            Ok(purpose) => purpose,
            Err(error) => return close(CloseReason::BadResponse, format!("broker {peer}: {error}"), out),
        };
        if self.reads.followers.is_some() {
            self.note_redirects(peer, &purpose, &mut frame);
        }
        let result = match purpose {
            Purpose::Exchange { id, .. } => self.exchange_response(id, peer, frame, now, out),
            Purpose::Coordinator { kind, key, version } => {
                self.coordinator_response(peer, (kind, key.as_deref()), version, &frame, now, out)
            }
            Purpose::Spare { version, poll } => self.spare_response(peer, version, poll, frame, out),
            Purpose::Call { id, number, api, group } => {
                self.call_response(peer, (id, number), api, &group, frame, now, out)
            }
            Purpose::Opening(question) => self.opening_response(question, &frame.freeze()),
            Purpose::Epochs { topic, version } => self.epochs_response(peer, (topic, version), &frame, now),
            Purpose::Unawaited => Ok(()),
            Purpose::Leave { member, version } => members::left(member, version, frame),
            Purpose::Describe(described) => self.description_response(peer, &described, frame, out),
            Purpose::Renew(renewal) => self.identity_response(peer, &renewal, frame),
        };
        if let Err(error) = result {
            close(CloseReason::BadResponse, format!("broker {peer}: {error}"), out);
        }
        if self.pipeline.waiting().is_some_and(|w| matches!(w.asked, Asked::EarlierJoin | Asked::Openings)) {
            self.route_waiting(now, out);
        }
        self.flush(now, out);
    }

    fn exchange_response(
        &mut self,
        id: ExchangeId,
        peer: Peer,
        mut frame: BytesMut,
        now: Now,
        out: &mut Output,
    ) -> Result<(), DecodeError> {
        self.fill_unknown_groups(id, &mut frame)?;
        self.mark_answer(id, peer, &frame, now);
        self.note_throttle(id, &frame, now);
        if self.has_lost_share(id, peer, &frame)? {
            self.lost(id, peer, true, now, out);
            return Ok(());
        }
        let Some(view) = View::of(&self.views, peer) else { return Ok(()) };
        match self.exchange_of(id).map(|exchange| &exchange.state) {
            Some(State::Merging(_)) => self.part_response(id, peer, frame, &view.context(), now, out),
            Some(State::Whole) => self.whole_response(id, peer, frame, &view.context(), now, out),
            // The request was answered without this.
            _ => Ok(()),
        }
    }

    fn part_response(
        &mut self,
        id: ExchangeId,
        peer: Peer,
        frame: BytesMut,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) -> Result<(), DecodeError> {
        let Some(exchange) = self.exchange_of(id) else { return Ok(()) };
        let (part, seen) = translated(exchange, frame, cx)?;
        let part = self.numbered(id, peer, part)?;
        self.note(id, &seen, out);
        self.note_written(id, &part, &seen, now)?;
        if let Some(State::Merging(merge)) = self.exchange(id).map(|e| &mut e.state) {
            merge.take(peer);
            merge.parts.push(part);
        }
        self.pipeline.weigh(id);
        self.complete_merge(id, now, out);
        Ok(())
    }

    fn whole_response(
        &mut self,
        id: ExchangeId,
        peer: Peer,
        frame: BytesMut,
        cx: &Context<'_>,
        now: Now,
        out: &mut Output,
    ) -> Result<(), DecodeError> {
        if self.continue_succession(id, peer, &frame, now, out)? {
            return Ok(());
        }
        if let Some(answer) = self.after_answer(id, &frame, cx, now)? {
            self.answer(id, &answer, out);
            return Ok(());
        }
        let Some((exchange, editor)) = self.pipeline.with_editor(id) else { return Ok(()) };
        if exchange.stands_for.is_some() {
            let (answer, seen) = translated(exchange, frame, cx)?;
            let answer = value::decode(exchange.response()?, exchange.version, &answer)?;
            self.note(id, &seen, out);
            self.answer(id, &self.unfit(&seen, out).unwrap_or(answer), out);
            return Ok(());
        }
        let at = body_at(exchange.rule.key, exchange.version, &frame)?;
        let seen = edits(exchange, &frame[at..], cx, editor)?;
        self.note(id, &seen, out);
        if let Some(refusal) = self.unfit(&seen, out) {
            self.answer(id, &refusal, out);
            return Ok(());
        }
        let Some((exchange, editor)) = self.pipeline.with_editor(id) else { return Ok(()) };
        if seen.unknown_topics > 0 {
            exchange.state = State::Held { frame, peer, until: now + limits::LOOKUP_WAIT };
            let side = exchange.side;
            self.pipeline.weigh(id);
            self.stale_topology(side, Vec::new(), out);
            return Ok(());
        }
        exchange.scan.has_succeeded = !seen.refusal;
        let ends_transaction = exchange.rule.key == ApiKey::END_TXN;
        let (reply, positions) = reply(exchange, frame, at, editor.edits(), cx)?;
        self.report_moved(positions, out);
        if self.awaited(id, &seen).is_some() {
            self.note_written(id, &reply.slice(at..), &seen, now)?;
        }
        if !(ends_transaction && self.write_committed(id, &reply, cx, now, out)?) {
            self.ready(id, peer, reply, at);
        }
        Ok(())
    }

    /// Tries held answers again with the newest topology; at their deadline they go as they are.
    pub(crate) fn complete_held(&mut self, now: Now, out: &mut Output) {
        for id in self.pipeline.ids() {
            let Some(exchange) = self.exchange_of(id) else { return };
            let State::Held { frame, peer, until } = &exchange.state else { continue };
            let Some(view) = View::of(&self.views, *peer) else { continue };
            let Ok(at) = body_at(exchange.rule.key, exchange.version, frame) else { continue };
            let (due, peer, mut editor) = (*until <= now, *peer, Editor::new());
            let seen = edits(exchange, &frame[at..], &view.context(), &mut editor);
            let lacks_topic = seen.as_ref().is_ok_and(|seen| seen.unknown_topics > 0);
            if lacks_topic && !due {
                continue;
            }
            if lacks_topic && can_be_reassigned(exchange) {
                // An assignment is sent once, so nobody would read that topic. A mesh always sends all fields.
                let code = if self.client.is_branch {
                    error::NOT_COORDINATOR
                } else {
                    self.client.quirks.full_heartbeat_error
                };
                self.answer(id, &Struct::new().with("ErrorCode", code), out);
                continue;
            }
            let answer =
                |seen| Ok((reply(exchange, frame.clone(), at, editor.edits(), &view.context())?.0, seen));
            let noted = seen.and_then(answer).and_then(|(reply, seen)| {
                self.note_written(id, &reply.slice(at..), &seen, now).map(|()| reply)
            });
            match noted {
                Ok(reply) => self.ready(id, peer, reply, at),
                Err(error) => close(CloseReason::BadResponse, error.to_string(), out),
            }
            if lacks_topic {
                // A fetch session would keep the id of a deleted topic, and its client would never read the new one.
                self.reads.end_fetch_sessions();
            }
        }
    }

    /// An answer for the client is complete. Its body starts `at`.
    fn ready(&mut self, id: ExchangeId, peer: Peer, reply: Bytes, at: usize) {
        self.remember_fetch_session(id, peer, &reply[at..]);
        if let Some(exchange) = self.exchange(id) {
            exchange.state = State::Ready(reply);
        }
        self.pipeline.weigh(id);
    }

    /// What an answer says about the topology, besides its content.
    fn note(&self, id: ExchangeId, seen: &Translated, out: &mut Output) {
        self.report_moved(seen.positions.clone(), out);
        if seen.stale_leader {
            self.stale_topics(id, false, out);
        }
        if seen.stale_coordinator {
            self.forget_coordinators(id, Complaint::Failed);
        }
    }

    /// A position that changes is counted and logged.
    pub(crate) fn report_moved(&self, moved: Option<Moved>, out: &mut Output) {
        let Some(moved) = moved else { return };
        let Some(cluster) = self.serving(Side::Consume).map(|a| a.cluster.name.clone()) else { return };
        if moved.group.is_some() {
            self.metrics.positions_given.add(moved.partitions);
        }
        let virtual_cluster = self.virtual_cluster.name.clone();
        out.signals.push(Signal::PositionsMoved { virtual_cluster, cluster, moved });
    }

    /// A producer id that is too large to be marked with its term is kept from the client, who asks again.
    fn unfit(&self, seen: &Translated, out: &mut Output) -> Option<Struct> {
        let id = seen.unfit_producer?;
        let cluster = self.serving(Side::Produce)?.cluster.name.clone();
        out.signals.push(Signal::ProducerIdTooLarge { cluster, id });
        let refusal = Struct::new().with("ErrorCode", error::COORDINATOR_LOAD_IN_PROGRESS);
        Some(refusal.with("ProducerId", -1).with("ProducerEpoch", -1))
    }
}

/// Whether this is a heartbeat whose member can ask for its assignment again. One that has no id yet would come back as another.
fn can_be_reassigned(exchange: &Exchange) -> bool {
    matches!(exchange.rule.key, ApiKey::CONSUMER_GROUP_HEARTBEAT | ApiKey::SHARE_GROUP_HEARTBEAT)
        && exchange.scan.member.as_deref() != Some("")
}

/// An answer's body in virtual identifiers.
fn translated(
    exchange: &Exchange,
    frame: BytesMut,
    cx: &Context<'_>,
) -> Result<(Answer, Translated), DecodeError> {
    let (key, version) = (exchange.rule.key, exchange.version);
    let (mut body, mut seen) = translate_body(key, version, frame, &exchange.scan.foreign_ids, cx)?;
    if group_offsets::concern(key) {
        let message = exchange.response()?;
        let mut value = value::decode(message, version, &body)?;
        seen.positions = positions::look(exchange, &mut value, cx);
        let mut edited = Vec::new();
        value::encode(message, version, &value, &mut edited)
            .map_err(|_| DecodeError::Truncated { needed: 1, left: 0 })?;
        body = edited.into();
    }
    Ok((body, seen))
}

pub(crate) fn translate_body(
    key: ApiKey,
    version: i16,
    mut frame: BytesMut,
    foreign: &[uuid::Uuid],
    cx: &Context<'_>,
) -> Result<(Answer, Translated), DecodeError> {
    let message = key.response(version)?;
    let at = body_at(key, version, &frame)?;
    let mut editor = Editor::new();
    let seen = response::translate(message, version, &frame[at..], foreign, cx, &mut editor)?;
    let edits = editor.edits();
    // A small part is copied, so that it does not keep a whole read buffer while it waits for the others.
    if frame.len() >= limits::READ_CHUNK && edits.apply_in_place(&mut frame[at..]) {
        return Ok((frame.freeze().slice(at..), seen));
    }
    let mut body = Vec::with_capacity(edits.new_len(frame.len() - at));
    edits.apply(&frame[at..], &mut body);
    Ok((body.into(), seen))
}

/// Notes in `editor` what must change in the body of an answer.
fn edits(
    exchange: &Exchange,
    body: &[u8],
    cx: &Context<'_>,
    editor: &mut Editor,
) -> Result<Translated, DecodeError> {
    let (key, version) = (exchange.rule.key, exchange.version);
    let message = key.response(version)?;
    response::translate(message, version, body, &exchange.scan.foreign_ids, cx, editor)
}

/// The frame for the client: header as it came, with the client's correlation id; body, which starts `at`, edited, in its place where
/// lengths allow it.
/// Says too which positions were given.
fn reply(
    exchange: &Exchange,
    mut frame: BytesMut,
    at: usize,
    edits: &Edits,
    cx: &Context<'_>,
) -> Result<(Bytes, Option<Moved>), DecodeError> {
    let (key, version) = (exchange.rule.key, exchange.version);
    if !edits.apply_in_place(&mut frame[at..]) {
        let mut edited = Vec::with_capacity(edits.new_len(frame.len()));
        edited.put_slice(&frame[..at]);
        edits.apply(&frame[at..], &mut edited);
        frame = BytesMut::from(Bytes::from(edited));
    }
    numbers::response::translate((key, version), &mut frame[at..], &exchange.scan, cx)?;
    let mut positions = None;
    if exchange.rule.edit_response.is_some() || group_offsets::concern(key) {
        (frame, positions) = edited(exchange, frame, at, cx)?;
    }
    let size = u32::try_from(frame.len() - 4).unwrap_or(u32::MAX);
    frame[..4].copy_from_slice(&size.to_be_bytes());
    frame[4..8].copy_from_slice(&exchange.correlation.to_be_bytes());
    Ok((frame.freeze(), positions))
}

/// The special editing of the api, of a frame whose body starts `at`.
fn edited(
    exchange: &Exchange,
    mut frame: BytesMut,
    at: usize,
    cx: &Context<'_>,
) -> Result<(BytesMut, Option<Moved>), DecodeError> {
    let (key, version) = (exchange.rule.key, exchange.version);
    let message = key.response(version)?;
    let mut body = value::decode(message, version, &frame.split_off(at).freeze())?;
    if let Some(edit) = exchange.rule.edit_response {
        edit(&mut body, cx);
        exchange.name_brokers(&mut body, cx);
    }
    let positions = if group_offsets::concern(key) { positions::look(exchange, &mut body, cx) } else { None };
    let mut edited = frame.to_vec();
    value::encode(message, version, &body, &mut edited)
        .map_err(|_| DecodeError::Truncated { needed: 1, left: 0 })?;
    Ok((BytesMut::from(Bytes::from(edited)), positions))
}

/// Where the body starts in a response frame, size included.
pub(crate) fn body_at(key: ApiKey, version: i16, frame: &[u8]) -> Result<usize, DecodeError> {
    let cut = DecodeError::Truncated { needed: 8, left: frame.len() };
    let len = header::response_header_len(key.0, version).len_in(frame.get(4..).unwrap_or_default())?;
    len.map(|len| len + 4).ok_or(cut)
}
