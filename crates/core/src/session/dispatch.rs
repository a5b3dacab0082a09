//! From a client's request to a translated one that can be routed.

use super::{
    Close, ExchangeId, Output, Session,
    output::{bad_request, close},
    pipeline::exchange::{Asked, Exchange, State, Tried, Waiting},
    refuse::Cause,
};
use crate::{
    Now, limits,
    metrics::CloseReason,
    rules::{
        self, Context, Fail, Route, Rule, Side, View, k18_api_versions,
        request::{self, Scan, ScanError},
        side,
    },
    snapshot::ChainIndex,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    ApiKey, header,
    schema::Message,
    tables,
    value::{self, Struct},
};
use std::mem::take;

impl Session {
    /// Takes one complete request frame, size included.
    pub fn request(&mut self, frame: BytesMut, now: Now, out: &mut Output) {
        let header = match header::request_header(&frame[4..]).inspect(|header| self.track_header(header)) {
            Ok(header) => (header.key, header.version, header.correlation_id, header.len),
            Err(error) => return self.bad_header(&frame, &error.to_string(), now, out),
        };
        let (key, version, correlation, len) = header;
        let side = side::of_request(key, &frame);
        let Some((id, rule)) = self.admit(key, version, side, correlation, now, out) else { return };
        self.begin_reconciliation(rule.key, now);
        match rule.route {
            Route::Local if rule.key == ApiKey::SASL_HANDSHAKE => self.handshake(id, &frame, out),
            Route::Local if rule.key == ApiKey::SASL_AUTHENTICATE => self.authenticate(id, &frame, now, out),
            Route::Local => {
                self.note_software(&frame);
                let request =
                    self.exchange_of(id).and_then(|exchange| exchange.decode(&frame)).unwrap_or_default();
                let answer = k18_api_versions::misrouted(&request, &self.virtual_cluster.cluster_id)
                    .unwrap_or_else(|| {
                        k18_api_versions::response(&self.virtual_cluster.api_versions, version)
                    });
                self.answer(id, &answer, out);
            }
            _ if self.is_governed() && !self.meter_request(id, &frame, now, out) => return,
            _ => {
                if let Some(frame) = self.authorize(id, frame, 4 + len, out)
                    && let Some(frame) = self.guard_zone(id, frame, 4 + len, out)
                    && let Some(frame) = self.attend_seeks((id, rule.key), frame, 4 + len, now, out)
                    && let Some(frame) = self.govern(id, frame, 4 + len, now, out)
                {
                    if self.is_about_users(ApiKey(key)) {
                        self.manage_users(id, &frame.freeze(), 4 + len, out);
                    } else if self.mesh.is_some() {
                        self.distribute(id, frame, 4 + len, now, out);
                    } else {
                        self.dispatch(id, frame, 4 + len, now, out);
                    }
                }
            }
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
        if let Some(why) = self.keeps_out(key, now) {
            close(CloseReason::NotAuthenticated, why, out);
            return None;
        }
        let offered = &self.virtual_cluster.api_versions;
        // Also for ApiVersions: an empty offer would mean that nothing is supported, which some clients take as final.
        if offered.apis.is_empty() && rules::rule(key).is_some() {
            close(CloseReason::NoCluster, "no cluster of the chain has been reached yet".into(), out);
            return None;
        }
        let rule =
            rules::rule(key).filter(|rule| rule.key == ApiKey::API_VERSIONS || offered.allows(key, version));
        let Some(rule) = rule else {
            let name = tables::api(key).map_or("an api", |a| a.name);
            let detail = format!(
                "api key {key} version {version} ({name}) is not offered; the client must use ApiVersions"
            );
            bad_request(detail, out);
            return None;
        };
        let scan = self.pipeline.spares.take();
        let id = self.pipeline.push(Exchange {
            rule,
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
            weight: 0,
        });
        self.flush(now, out);
    }

    /// Translates a request and routes it. `body_at` counts from the start of the frame.
    pub(crate) fn dispatch(
        &mut self,
        id: ExchangeId,
        mut frame: BytesMut,
        body_at: usize,
        now: Now,
        out: &mut Output,
    ) {
        let Some(view) = self.view_of(id) else {
            return self.dispatch_nowhere(id, frame, body_at, now, out);
        };
        let cx = view.context();
        let is_governed = self.is_governed();
        let rack = if is_governed { self.near_rack(id, &frame, body_at) } else { None };
        let Some(exchange) = self.exchange(id) else { return };
        let (rule, version) = (exchange.rule, exchange.version);
        exchange.since = Some(cx.active.since);
        exchange.scan.is_governed = is_governed;
        let is_about_broker = matches!(rule.route, Route::Slot(_) | Route::ConfigResources);
        let may_replay = cx.chain.one_log.is_some() && is_about_offsets(rule.key);
        if matches!(rule.fail, Fail::Replay) || is_about_broker || may_replay {
            exchange.original = Some(Bytes::copy_from_slice(&frame));
        }
        if let Err(why) = prepare(rule, version, &mut frame, body_at, &cx, &mut exchange.scan) {
            return out.close_for(why);
        }
        self.watch_beginnings(id, rule.key, &frame);
        if rule.key == ApiKey::PRODUCE {
            self.order_guard().serves(cx.active.since, now);
        }
        if let Err(what) = self.before_send(id, &mut frame, body_at, &cx, now, out) {
            // Before its answer takes memory.
            drop(frame);
            self.intercepted(id, what, out);
            return self.defer_rejoin(id, now);
        }
        if self.reads.followers.is_some() {
            self.read_near(id, rack, &mut frame, &cx, now);
        }
        self.track_consumer(id, &cx);
        let until = now + limits::LOOKUP_WAIT;
        self.route(id, Waiting { frame, until, asked: Asked::Nothing }, &cx, now, out);
    }

    /// Without a cluster the request is only read, so that its refusal names everything that it is about.
    pub(crate) fn dispatch_nowhere(
        &mut self,
        id: ExchangeId,
        mut frame: BytesMut,
        body_at: usize,
        now: Now,
        out: &mut Output,
    ) {
        let Some(side) = self.exchange_of(id).map(|exchange| exchange.side) else { return };
        let view = View::new(&self.views, ChainIndex::HOME, side);
        let Some(exchange) = self.exchange(id) else { return };
        let (rule, version) = (exchange.rule, exchange.version);
        if rule.key == ApiKey::METADATA {
            exchange.original = Some(Bytes::copy_from_slice(&frame));
        }
        if let Err(why) = prepare(rule, version, &mut frame, body_at, &view.context(), &mut exchange.scan) {
            return out.close_for(why);
        }
        // Before its answer takes memory.
        drop(frame);
        self.refuse(id, Cause::Switch, now, out);
    }
}

/// Whether a request reads or writes a group's offsets outside a transaction. With one log it means the same before and after a switch.
pub(super) fn is_about_offsets(key: ApiKey) -> bool {
    matches!(key, ApiKey::OFFSET_COMMIT | ApiKey::OFFSET_FETCH)
}

/// Edits and translates a request in place, and notes in `scan` what it is about.
fn prepare(
    rule: &'static Rule,
    version: i16,
    frame: &mut BytesMut,
    body_at: usize,
    cx: &Context<'_>,
    scan: &mut Scan,
) -> Result<(), Close> {
    let bad = |detail| Close { reason: CloseReason::BadRequest, detail };
    let message =
        tables::request(rule.key.0, version).ok_or_else(|| bad("the tables lack this version".into()))?;
    let refused = |error: ScanError| Close::of_request(message, version, &error);
    if let Some(edit) = rule.edit_request {
        request::check_size(rule, message, version, &frame[body_at..]).map_err(refused)?;
        *frame = edited(message, version, take(frame), body_at, |body| edit(body, cx)).map_err(bad)?;
    }
    request::translate(rule, message, version, &mut frame[body_at..], cx, scan).map_err(refused)
}

/// A frame with another body.
fn edited(
    message: &'static Message,
    version: i16,
    frame: BytesMut,
    body_at: usize,
    edit: impl FnOnce(&mut Struct),
) -> Result<BytesMut, String> {
    let mut edited = frame[..body_at].to_vec();
    let mut body =
        value::decode(message, version, &frame.freeze().slice(body_at..)).map_err(|e| e.to_string())?;
    edit(&mut body);
    value::encode(message, version, &body, &mut edited).map_err(|e| e.to_string())?;
    let size = u32::try_from(edited.len() - 4).map_err(|e| e.to_string())?;
    edited[..4].copy_from_slice(&size.to_be_bytes());
    Ok(BytesMut::from(Bytes::from(edited)))
}
