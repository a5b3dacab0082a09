//! Whole requests: opens their exchanges, takes them through the [stages](super::stages), and carries out what those decide.

use super::{
    ExchangeId, Output, Session,
    output::bad_request,
    pipeline::exchange::{Exchange, State, Tried},
    refuse::{self, Cause},
    stages::{Form, Request, Stop, Verdict, Whole},
};
use crate::{
    Now,
    rules::{self, Context, Fail, Route, Rule, Side, View, k10_find_coordinator, k18_api_versions, side},
    snapshot::ChainIndex,
    support::error,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{ApiKey, header, value};

/// A client that has lost its connection sends these again on another. The first one would then fence the second one's static member or
/// producer, or begin or end the wrong transaction. No client closes its connection before it has their answer and still expects an effect.
const HARMFUL_WHEN_LATE: [ApiKey; 6] = [
    ApiKey::JOIN_GROUP,
    ApiKey::INIT_PRODUCER_ID,
    ApiKey::ADD_PARTITIONS_TO_TXN,
    ApiKey::ADD_OFFSETS_TO_TXN,
    ApiKey::TXN_OFFSET_COMMIT,
    ApiKey::END_TXN,
];

impl Session {
    /// Whether a request that Pointsman has delayed must be dropped once its client has closed the connection.
    pub fn is_harmful_when_late(key: i16) -> bool {
        HARMFUL_WHEN_LATE.contains(&ApiKey(key))
    }

    /// The api key of the request that waits to be routed. That is always the newest.
    pub fn held(&self) -> Option<i16> {
        let newest = self.exchange_of(self.pipeline.ids().next_back()?)?;
        (self.is_routing() && !newest.is_complete()).then_some(newest.rule.key.0)
    }

    /// Takes one complete request frame, size included.
    pub fn request(&mut self, frame: BytesMut, now: Now, out: &mut Output) {
        let header = match header::request_header(&frame[4..]).inspect(|header| self.track_header(header)) {
            Ok(header) => (header.key, header.version, header.correlation_id, header.len),
            Err(error) => return self.bad_header(&frame, &error.to_string(), now, out),
        };
        let (key, version, correlation, len) = header;
        let side = side::of_request(key, &frame);
        let Some((id, rule)) = self.admit(key, version, side, correlation, now, out) else { return };
        let mut request = Request::new(id, (rule.key, version), Whole::new(frame, 4 + len), now, out);
        match self.client_stages(&mut request) {
            Err(stop) => self.stop(request, stop),
            Ok(()) if self.mesh.is_some() => self.distribute(id, request.form.frame, 4 + len, now, out),
            Ok(()) => self.forward(request),
        }
        self.pipeline.weigh(id);
        self.flush(now, out);
        self.deliver(now, out);
    }

    /// Opens the exchange of a request, if its api and version are offered.
    pub(crate) fn admit(
        &mut self,
        key: i16,
        version: i16,
        side: Side,
        correlation: i32,
        now: Now,
        out: &mut Output,
    ) -> Option<(ExchangeId, &'static Rule)> {
        if let Some(api) = self.api_metrics(key) {
            api.requests.add(1);
        }
        let rule = self.header_stages(key, version, now).map_err(|why| out.close_for(why)).ok()?;
        out.note_api(rule.key);
        let scan = self.pipeline.spares.take();
        let id = self.pipeline.push(Exchange {
            rule,
            signature: None,
            version,
            side,
            since: None,
            stands_for: None,
            correlation,
            received: now,
            scan,
            original: None,
            tried: Tried::new(),
            state: State::Routing,
            amendment: None,
            note: None,
            weight: 0,
        });
        Some((id, rule))
    }

    /// As Kafka does: an ApiVersions request that is too new gets an answer, anything else ends the connection.
    fn bad_header(&mut self, frame: &[u8], detail: &str, now: Now, out: &mut Output) {
        let key = frame.get(4..6).map(|b| ApiKey(i16::from_be_bytes([b[0], b[1]])));
        let correlation = frame.get(8..12).and_then(|b| <[u8; 4]>::try_from(b).ok()).map(i32::from_be_bytes);
        let rule = rules::rule(ApiKey::API_VERSIONS.0);
        let (Some(ApiKey::API_VERSIONS), Some(correlation), Some(rule)) = (key, correlation, rule) else {
            return bad_request(detail.to_owned(), out);
        };
        let body = k18_api_versions::unsupported(&self.virtual_cluster.api_versions);
        let Ok(reply) = value::encode_response(rule.key.0, 0, correlation, &body) else {
            return bad_request(detail.to_owned(), out);
        };
        let (scan, original, tried) = (Box::default(), None, Tried::new());
        let state = State::Ready(reply.into());
        self.pipeline.push(Exchange {
            rule,
            signature: None,
            version: 0,
            side: Side::Produce,
            since: None,
            stands_for: None,
            correlation,
            received: now,
            scan,
            original,
            tried,
            state,
            amendment: None,
            note: None,
            weight: 0,
        });
        self.flush(now, out);
    }

    /// Takes a request that has passed the client's stages before: in a branch, or at a replay. Its body starts `at` in its frame.
    pub(crate) fn dispatch(
        &mut self,
        id: ExchangeId,
        frame: BytesMut,
        at: usize,
        now: Now,
        out: &mut Output,
    ) {
        if let Some(api) = self.exchange_of(id).map(Exchange::api) {
            self.forward(Request::new(id, api, Whole::new(frame, at), now, out));
        }
    }

    /// Takes a request through the stages of the chain, and routes it.
    fn forward(&mut self, mut request: Request<'_, Whole>) {
        let (id, now) = (request.id, request.now);
        let Some(view) = self.view_of(id) else {
            return self.dispatch_nowhere(id, request.form.frame, request.form.at, now, request.out);
        };
        let cx = view.context();
        match self.chain_stages(&mut request, &cx) {
            Ok(()) => self.route(request, &cx),
            Err(stop) => {
                self.stop(request, stop);
                self.defer_rejoin(id, now);
            }
        }
    }

    /// Without a cluster the request is only read, so that its refusal names everything that it is about.
    pub(crate) fn dispatch_nowhere(
        &mut self,
        id: ExchangeId,
        frame: BytesMut,
        at: usize,
        now: Now,
        out: &mut Output,
    ) {
        let Some(exchange) = self.pipeline.get_mut(id) else { return };
        let view = View::new(&self.views, ChainIndex::HOME, exchange.side);
        if exchange.rule.key == ApiKey::METADATA {
            exchange.original = Some(Bytes::copy_from_slice(&frame));
        }
        // The frame is freed before its answer takes memory.
        let translated = Whole::new(frame, at).translate(exchange, &view.context());
        match translated {
            Ok(()) => self.refuse(id, Cause::Switch, now, out),
            Err(why) => out.close_for(why),
        }
    }

    #[cold]
    fn stop(&mut self, Request { id, form, out, .. }: Request<'_, Whole>, stop: Stop) {
        // Before its answer takes memory.
        drop(form);
        match stop {
            Stop::Answer(answer) => self.answer(id, &answer, out),
            Stop::Encoded(answer) => self.answer_with(id, &answer, out),
            Stop::Taken => {}
            Stop::Park => {
                if let Some(exchange) = self.exchange(id) {
                    exchange.state = State::Parked;
                }
            }
            Stop::Close(why) => out.close_for(why),
        }
    }

    /// Answers ApiVersions and logins, which no broker sees.
    pub(crate) fn answer_locally(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        let (id, frame) = (request.id, &request.form.frame);
        match request.key {
            ApiKey::SASL_HANDSHAKE => self.handshake(id, frame, request.out),
            ApiKey::SASL_AUTHENTICATE => self.authenticate(id, frame, request.now, request.out),
            _ => {
                let asked = self.exchange_of(id).and_then(|exchange| exchange.decode(frame));
                self.note_software(asked.as_ref(), header::client_id(&frame[4..]).unwrap_or_default());
                let asked = asked.unwrap_or_default();
                let of = &self.virtual_cluster;
                let offer = || k18_api_versions::response(&of.api_versions, request.version);
                return Err(Stop::Answer(
                    k18_api_versions::misrouted(&asked, &of.cluster_id).unwrap_or_else(offer),
                ));
            }
        }
        Err(Stop::Taken)
    }

    /// Keeps a request as the client sent it, if it may be replayed or its answer needs it.
    pub(crate) fn keep_original(&mut self, request: &Request<'_, Whole>, cx: &Context<'_>) -> Verdict {
        let Some(exchange) = self.exchange(request.id) else { return Ok(()) };
        let is_about_broker = matches!(exchange.rule.route, Route::Slot(_) | Route::ConfigResources);
        let may_replay = cx.chain.one_log.is_some() && is_about_offsets(request.key);
        if matches!(exchange.rule.fail, Fail::Replay) || is_about_broker || may_replay {
            exchange.original = Some(Bytes::copy_from_slice(&request.form.frame));
        }
        Ok(())
    }

    /// Binds a request to the cluster of `cx`, and translates it.
    #[inline]
    pub(crate) fn translate(&mut self, request: &mut Request<'_, impl Form>, cx: &Context<'_>) -> Verdict {
        let is_governed = self.is_governed();
        let Some(exchange) = self.exchange(request.id) else { return Err(Stop::Taken) };
        (exchange.since, exchange.scan.is_governed) = (Some(cx.active.since), is_governed);
        request.form.translate(exchange, cx).map_err(Stop::Close)
    }

    /// Only brokers ask for share coordinators, and fetch as replicas: with that they say how far they have copied a log. Others are
    /// refused, as by Kafka.
    pub(crate) fn refuse_brokers(&self, request: &Request<'_, Whole>, cx: &Context<'_>) -> Verdict {
        let Some(exchange) = self.exchange_of(request.id) else { return Ok(()) };
        if exchange.scan.share_coordinator {
            let asked = exchange.decode(&request.form.frame).unwrap_or_default();
            return Err(Stop::Answer(k10_find_coordinator::refusal(&asked)));
        }
        match exchange.rule.route {
            Route::Leaders(shape) if exchange.scan.as_replica => {
                let code = error::TOPIC_AUTHORIZATION_FAILED;
                Err(refuse::partitions(exchange.api(), shape, &exchange.scan, None, code, Some(cx)).into())
            }
            _ => Ok(()),
        }
    }
}

/// Whether a request reads or writes a group's offsets outside a transaction. With one log it means the same before and after a switch.
pub(super) fn is_about_offsets(key: ApiKey) -> bool {
    matches!(key, ApiKey::OFFSET_COMMIT | ApiKey::OFFSET_FETCH)
}
