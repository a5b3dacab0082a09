//! Traffic governance on one connection: it counts usage, and applies limits, breakers and policies.
//!
//! In a mesh, produced batches are judged by the session of their chain, which has the order guard. Everything else is judged by the session
//! that the client sees, because a chain may fetch records that never reach the client.

mod acknowledged;
mod controls;
mod fetch;
pub(super) mod followers;
mod list;
mod meter;
mod near;
mod produce;
mod requests;
pub(super) mod tally;
mod topics;

use super::{
    Close, ExchangeId, Session,
    complete::body_at,
    pipeline::{
        Pipeline,
        exchange::{Asked, Exchange, State},
    },
    stages::{Form, Request, Stop, Verdict},
};
use crate::{Now, limits, observe::metrics::CloseReason, traffic::Traffic};
use bytes::BytesMut;
use meter::Meter;
use pointsman_wire::{ApiKey, edit::walk_mut, header};
use std::time::Duration;
use topics::{Binding, Scope};

/// The state of the stages that count and limit traffic.
#[derive(Debug)]
pub(crate) struct Metering {
    /// The client's usage and limits, where traffic is governed.
    meter: Option<Box<Meter>>,
    /// It was connected while traffic was not governed, so limits on connections do not close it.
    predates_rules: bool,
}

impl Metering {
    pub(super) fn new(traffic: &Traffic) -> Self {
        Self { meter: None, predates_rules: traffic.revision() == 0 }
    }

    #[inline]
    pub(super) fn is_on(&self) -> bool {
        self.meter.is_some()
    }
}

impl Session {
    /// Whether traffic is governed, or was at the last request.
    #[inline]
    pub(crate) fn is_governed(&self) -> bool {
        self.metering.meter.is_some() || self.metrics.traffic.revision() != 0
    }

    /// Whether a limit has stopped the reading of requests.
    #[inline]
    pub(crate) fn is_muted(&self) -> bool {
        let in_branch =
            || self.mesh.iter().flat_map(|mesh| mesh.sessions()).any(|s| s.muted_until().is_some());
        self.metering.meter.is_some()
            && (self.muted_until().is_some() || in_branch() || self.is_held_in_branch())
    }

    /// Whether a chain of a mesh holds a Produce request. What the client sends behind it has to stay in its socket.
    pub(crate) fn is_held_in_branch(&self) -> bool {
        let holds = |branch: &Self| {
            branch
                .pipeline
                .waiting()
                .is_some_and(|waiting| matches!(waiting.asked, Asked::Admission | Asked::Openings))
        };
        self.mesh.as_ref().is_some_and(|mesh| mesh.sessions().any(holds))
    }

    #[inline]
    pub(crate) fn muted_until(&self) -> Option<Now> {
        let mute = &self.metering.meter.as_ref()?.state.mute;
        Some(mute.until?.min(mute.check_at))
    }

    pub(crate) fn unmute(&mut self, now: Now) {
        if let Some(meter) = &mut self.metering.meter {
            let is_lifted = meter.state.mute.until.is_some() && meter.may_be_relieved(&self.metrics.traffic);
            let mute = &mut meter.state.mute;
            if mute.until.is_some_and(|until| until <= now || is_lifted) {
                *mute = meter::Mute::default();
            }
            mute.check_at = now + limits::MUTE;
        }
    }

    /// Counts a request of the client, and closes a new connection that is above a limit.
    #[inline]
    pub(crate) fn meter_request(&mut self, request: &Request<'_, impl Form>) -> Verdict {
        if !self.is_governed() {
            return Ok(());
        }
        let is_new = self.bind(request.form.header());
        let is_established = is_new && std::mem::take(&mut self.metering.predates_rules);
        let Some((scope, state)) = self.meter() else { return Ok(()) };
        if is_new && !is_established {
            let limited = |detail| Stop::Close(Close { reason: CloseReason::Limited, detail });
            state.connect(&scope, request.now).map_err(limited)?;
        }
        state.request(&scope, request.key, request.version, request.now);
        Ok(())
    }

    /// Counts a response that is about to leave, and reports throttling in it.
    pub(crate) fn meter_response(&mut self, done: &mut Exchange, now: Now) {
        let (id, is_branch) = (self.pipeline.ids().start - 1, self.client.is_branch);
        let quirks = self.client.quirks.of_request(done.api());
        let Some((scope, state)) = self.meter() else { return };
        match done.rule.key {
            ApiKey::PRODUCE => state.count_produced(&scope, id, done, now),
            ApiKey::FETCH | ApiKey::SHARE_FETCH if !is_branch => {
                let mut tally = tally::Tally::default();
                if tally.read(done) {
                    state.count_fetched(&scope, &tally, now);
                }
            }
            _ => {}
        }
        let time = quirks.throttle_time(done.rule.key, state.mute.throttled_until.saturating_sub(now));
        if !time.is_zero() {
            report_throttle(done, time);
        }
    }

    /// Brings the meter up to date with the rules and with the client id of a request. Returns whether the client is new to it.
    fn bind(&mut self, frame: &[u8]) -> bool {
        let traffic = &self.metrics.traffic;
        let revision = traffic.revision();
        if revision == 0 {
            (self.metering.meter, self.metering.predates_rules) = (None, true);
            return false;
        }
        let client_id = header::client_id(&frame[4..]).unwrap_or_default();
        let known = self.metering.meter.as_mut().filter(|meter| meter.binding.is_for(client_id));
        let is_new = known.is_none();
        if let Some(meter) = known.filter(|meter| meter.binding.rules.revision == revision) {
            meter.binding.refresh(&self.views);
            return false;
        }
        let host = self.access.host();
        let mut binding =
            Binding::new(traffic, self.principal().as_bytes(), client_id, host, self.client.is_branch);
        binding.refresh(&self.views);
        self.metering.meter = Some(Meter::new(binding, self.metering.meter.take()));
        is_new
    }

    fn meter(&mut self) -> Option<(Scope<'_>, &mut meter::State)> {
        self.meter_and_pipeline().map(|(scope, state, _)| (scope, state))
    }

    fn metered(&mut self, id: ExchangeId) -> Option<(Scope<'_>, &mut meter::State, &mut Exchange)> {
        let (scope, state, pipeline) = self.meter_and_pipeline()?;
        Some((scope, state, pipeline.get_mut(id)?))
    }

    fn meter_and_pipeline(&mut self) -> Option<(Scope<'_>, &mut meter::State, &mut Pipeline)> {
        let Self { metering, metrics, virtual_cluster, views, reads, mesh, pipeline, .. } = self;
        let Meter { binding, state } = metering.meter.as_deref_mut()?;
        let (traffic, followers, mesh) = (&metrics.traffic, reads.followers.as_ref(), mesh.as_deref());
        Some((Scope { binding, traffic, virtual_cluster, views, followers, mesh }, state, pipeline))
    }
}

/// Sets `ThrottleTimeMs` where the response has it (KIP-219).
fn report_throttle(exchange: &mut Exchange, time: Duration) {
    let (key, version) = exchange.stands_for.unwrap_or((exchange.rule.key, exchange.version));
    let State::Ready(ready) = &mut exchange.state else { return };
    let (Ok(message), Ok(at)) = (key.response(version), body_at(key, version, ready)) else { return };
    let mut frame = BytesMut::from(std::mem::take(ready));
    // A response that cannot be walked leaves as it is.
    let _ = walk_mut(message, version, &mut frame[at..], |event, bytes| {
        if event.field.name == "ThrottleTimeMs" {
            raise_throttle(bytes, time);
        }
    });
    *ready = frame.freeze();
}

/// The broker's own throttle time stays if it is longer.
fn raise_throttle(field: &mut [u8], time: Duration) {
    if let Some(field) = field.first_chunk_mut() {
        *field = i32::from_be_bytes(*field).max(millis(time)).to_be_bytes();
    }
}

fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}
