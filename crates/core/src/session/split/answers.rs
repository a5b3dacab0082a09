//! From the answers to the parts of a request to the one answer for the client.

use super::{
    gathered::Gathered,
    merge::{self, Answer, Unmergeable},
};
use crate::{
    Now,
    observe::metrics::CloseReason,
    rules::{
        Fail, Route, Side, View,
        numbers::{Asked, combine::combine},
    },
    session::{
        ExchangeId, Output, Peer, Session,
        complete::translate_body,
        links::Poll,
        output::close,
        pipeline::exchange::{Exchange, Part, State},
        refuse,
    },
};
use bytes::BytesMut;
use pointsman_wire::{ApiKey, cursor::Kind, edit::walk, error::DecodeError};
use std::collections::VecDeque;

impl Session {
    /// Finishes a merged answer when every part is there, or, for a Fetch, when a single broker would have answered.
    pub(crate) fn complete_merge(&mut self, id: ExchangeId, now: Now, out: &mut Output) {
        let Some(exchange) = self.exchange(id) else { return };
        let State::Merging(merge) = &mut exchange.state else { return };
        let due = merge.deadline.is_some_and(|d| d <= now);
        let satisfied = exchange.rule.key == ApiKey::FETCH
            && fetch_satisfied(exchange.version, &merge.parts, exchange.scan.fetch.min_bytes);
        // A partition that nothing can be read of is like one whose broker has no records yet.
        let waits = exchange.scan.fetch.min_bytes > 0 && exchange.scan.asked.contains(&Asked::Nothing);
        if merge.open || ((waits || !merge.outstanding.is_empty()) && !due && !satisfied) {
            return;
        }
        let parts = std::mem::take(&mut merge.parts);
        let version = exchange.version;
        let left = std::mem::take(&mut merge.outstanding);
        match merged(exchange, parts) {
            Ok(state) => exchange.state = state,
            Err(error) => close(CloseReason::BadResponse, error.to_string(), out),
        }
        self.pipeline.weigh(id);
        self.leave_polls(id, version, &left);
    }

    /// Polls that a Fetch was answered without stay for the next one.
    fn leave_polls(&mut self, id: ExchangeId, version: i16, parts: &VecDeque<Part>) {
        for part in parts {
            if let Some(link) = self.links.get_mut(&part.peer) {
                link.leave_polls(id, version);
            }
        }
    }

    pub(crate) fn spare_response(
        &mut self,
        peer: Peer,
        version: i16,
        poll: Poll,
        frame: BytesMut,
        out: &mut Output,
    ) -> Result<(), DecodeError> {
        let Some(view) = View::of(&self.views, peer) else { return Ok(()) };
        let (answer, seen) = translate_body(ApiKey::FETCH, version, frame, &[], &view.context())?;
        if seen.stale_leader {
            self.stale_topology(Side::Consume, Vec::new(), out);
        }
        // An answer without records is stale by the next Fetch.
        let found = found(version, std::slice::from_ref(&answer)).filter(|bytes| *bytes > 0);
        if let Some(link) = self.links.get_mut(&peer) {
            link.keep(found.map(|_| (poll, answer)));
        }
        Ok(())
    }

    /// Answers merged Fetches whose time is over.
    pub(crate) fn complete_due(&mut self, now: Now, out: &mut Output) {
        for id in self.pipeline.ids() {
            let due = self.exchange(id).is_some_and(|e| match &e.state {
                State::Merging(merge) => merge.deadline.is_some_and(|d| d <= now),
                _ => false,
            });
            if due {
                self.complete_merge(id, now, out);
            }
        }
    }
}

/// Whether a single broker would end its wait: enough bytes, or an error.
fn fetch_satisfied(version: i16, parts: &[Answer], min_bytes: i32) -> bool {
    match usize::try_from(min_bytes) {
        Ok(min_bytes) if min_bytes > 0 => found(version, parts).is_none_or(|bytes| bytes >= min_bytes),
        // Nobody waits for anything: every broker answers at once.
        _ => false,
    }
}

/// Bytes of records in answers to a Fetch, or `None` if one of them holds an error.
pub(crate) fn found(version: i16, parts: &[Answer]) -> Option<usize> {
    let message = ApiKey::FETCH.response(version).ok()?;
    let (mut bytes, mut failed) = (0, false);
    for part in parts {
        let read = walk(message, version, part, |event, value| match event.kind {
            Kind::Blob { len: Some(len) } if event.field.name == "Records" => bytes += len as usize,
            Kind::Scalar if event.field.name == "ErrorCode" => failed |= *value != [0, 0],
            _ => {}
        });
        failed |= read.is_err();
    }
    (!failed).then_some(bytes)
}

/// Merges the answers of the parts. Only a Fetch may lack some; for other APIs an unanswered entry counts as not applied.
fn merged(exchange: &Exchange, parts: Vec<Answer>) -> Result<State, Unmergeable> {
    if exchange.scan.no_response {
        return Ok(State::Silent);
    }
    let (rule, version) = (exchange.rule, exchange.version);
    let message = exchange.response()?;
    let body: Gathered = match rule.route {
        Route::Leaders(shape) => {
            let parts = combine((rule.key, version), &exchange.scan, parts)?;
            let missing = match rule.fail {
                Fail::Partitions(_, code) if rule.key != ApiKey::FETCH => code,
                _ => 0,
            };
            let missing = |index| refuse::partition(shape, index, missing);
            merge::by_partition(message, version, shape, &exchange.scan, &parts, missing, |root| {
                if rule.key == ApiKey::FETCH {
                    root.set("SessionId", 0);
                }
            })?
        }
        Route::Coordinators(_, keys) => merge::by_array(message, version, keys.results, &parts)?.into(),
        Route::All(array) => merge::by_array(message, version, array, &parts)?.into(),
        Route::ShareSession(shape) => {
            merge::by_array(message, version, shape.response_topics, &parts)?.into()
        }
        _ => Vec::from(parts.into_iter().next().unwrap_or_default()).into(),
    };
    let mut pieces = body.frame(exchange.stands_for.unwrap_or((rule.key, version)), exchange.correlation)?;
    Ok(if pieces.len() == 1 { State::Ready(pieces.remove(0)) } else { State::Gathered(pieces) })
}
