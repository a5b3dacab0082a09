//! Requests of Pointsman's own to the chains of a mesh, in the place of one of a client. What is asked, and what comes of it, is decided in
//! `rules/mesh/`.

use super::{Request, peer_of};
use crate::{
    Now, admission, limits,
    rules::mesh::{Asked, Call, Next, Way, has_deadline, serve},
    session::{
        ExchangeId, Output, Session,
        access::authorization::decoded,
        links::Purpose,
        pipeline::exchange::{Calling, State},
    },
    signal::Signal,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey, header,
    value::{self, Pieces, Struct},
};

/// Kafka's INVALID_REQUEST: clients show the text that comes with it.
const REFUSED: i16 = 42;
/// The error message for a request about a single cluster.
const ONE_CLUSTER: &str =
    "this request is about one cluster, and this address stands for several: send it to the cluster itself";

impl Session {
    /// Serves a request, whose body starts `at` in its frame, that is not about partitions.
    pub(super) fn ask_chains(
        &mut self,
        id: ExchangeId,
        way: Way,
        frame: BytesMut,
        at: usize,
        now: Now,
        out: &mut Output,
    ) {
        let Some(exchange) = self.exchange_of(id) else { return };
        let (key, version) = (exchange.rule.key, exchange.version);
        let frame = frame.freeze();
        let request = match decoded(key.0, version, &frame, at) {
            Ok(request) => request,
            Err(why) => return out.close_for(why),
        };
        let acls = self.virtual_cluster.acls.clone();
        let rights = acls.map(|acls| self.rights(&acls));
        let Some(mesh) = &self.mesh else { return };
        let asked = Asked {
            key,
            version,
            virtual_cluster: self.virtual_cluster.clone(),
            slot: self.client.slot,
            connection: self.client.number,
            rights,
            full_heartbeat_error: self.client.quirks.full_heartbeat_error,
            recovered: None,
            now,
        };
        let next = match way {
            Way::Split(begin) | Way::Merged(begin) | Way::OneChain(begin) => serve(begin, &asked, request),
            Way::ShareSession => mesh.share.begin(&asked, request),
            _ => Next::Answer(admission::refusal(key.0, &request, REFUSED, ONE_CLUSTER)),
        };
        let client = header::request_header(&frame[4..]).ok().and_then(|header| header.client_id);
        let client = client.and_then(|id| std::str::from_utf8(id).ok()).map(str::to_owned);
        self.follow(id, next, client, Some(frame), (0, now), out);
    }

    /// Does what comes next. `frame`: the request as it came; `first`: the number of the next call.
    pub(crate) fn follow(
        &mut self,
        id: ExchangeId,
        mut next: Next,
        client: Option<String>,
        mut frame: Option<Bytes>,
        (first, now): (usize, Now),
        out: &mut Output,
    ) {
        loop {
            let (calls, then) = match next {
                Next::Answer(answer) => return self.answer(id, &answer, out),
                Next::Refuse(answer, why) => {
                    self.metrics.dropped_commits.add(matches!(*why, Signal::CommitDropped { .. }).into());
                    out.signals.push(*why);
                    return self.answer(id, &answer, out);
                }
                Next::Encoded(answer) => return self.answer_with(id, &answer, out),
                Next::Pass(chain) => match frame.take() {
                    Some(frame) => return self.send_to_chain(id, chain, frame.into(), out),
                    None => return self.answer(id, &Struct::new().with("ErrorCode", REFUSED), out),
                },
                Next::Work(work) => return self.start_work(id, work, client, (first, now), out),
                Next::Ask(calls, then) => (calls, then),
            };
            frame = None;
            let answers = vec![None; calls.len()];
            let calls = (first..).zip(&calls);
            let due = calls
                .filter(|(number, call)| self.call_chain(id, *number, call, client.as_deref(), out))
                .count();
            if due > 0 {
                if let Some(exchange) = self.exchange(id) {
                    let until = has_deadline(exchange.rule.key.0).then_some(now + limits::MESH_CALL);
                    exchange.state =
                        State::Calling(Box::new(Calling { then, first, until, answers, due, client }));
                }
                return;
            }
            next = then.run(answers);
        }
    }

    /// Returns false if the API is not offered.
    fn call_chain(
        &mut self,
        id: ExchangeId,
        number: usize,
        call: &Call,
        client: Option<&str>,
        out: &mut Output,
    ) -> bool {
        let version = call.version;
        let Ok(message) = call.key.request(version) else { return false };
        let Ok(body) = Pieces::new(message, version).whole(&call.body) else { return false };
        let peer = peer_of(call.chain);
        let purpose = Purpose::Call { id, number, api: (call.key, version), group: "".into() };
        let link = self.links.entry(peer).or_default();
        let frame = |correlation| value::request_frame(call.key.0, version, correlation, client, &body);
        let Some(frame) = link.own_request(purpose, frame) else { return false };
        let Call { chain, offsets_since, on_cluster, .. } = *call;
        self.enqueue(chain, Request { frame: frame.into(), is_part: false, offsets_since, on_cluster }, out);
        true
    }

    /// A chain has answered, or (an empty frame) no cluster of it can.
    pub(super) fn chain_answered(
        &mut self,
        id: ExchangeId,
        number: usize,
        (key, version): (ApiKey, i16),
        frame: &Bytes,
        now: Now,
        out: &mut Output,
    ) {
        let answer = (!frame.is_empty()).then(|| value::decode_response(key.0, version, &frame.slice(4..)));
        let answer = answer.and_then(Result::ok).map(|(_, answer)| answer);
        let Some(exchange) = self.exchange(id) else { return };
        let State::Calling(calling) = &mut exchange.state else { return };
        let Some(place) = number.checked_sub(calling.first).and_then(|at| calling.answers.get_mut(at)) else {
            return;
        };
        *place = answer;
        calling.due = calling.due.saturating_sub(1);
        if calling.due == 0 {
            self.end_round(id, now, out);
        }
    }

    /// Goes on without chains that have not answered in time.
    pub(crate) fn end_late_calls(&mut self, now: Now, out: &mut Output) {
        for id in self.pipeline.ids() {
            if let Some(State::Calling(calling)) = self.exchange_of(id).map(|exchange| &exchange.state)
                && calling.until.is_some_and(|until| until <= now)
            {
                self.end_round(id, now, out);
            }
        }
    }

    fn end_round(&mut self, id: ExchangeId, now: Now, out: &mut Output) {
        let Some(exchange) = self.exchange(id) else { return };
        if let State::Calling(calling) = std::mem::replace(&mut exchange.state, State::Routing) {
            let first = calling.first + calling.answers.len();
            self.follow(id, calling.then.run(calling.answers), calling.client, None, (first, now), out);
        }
    }
}
