//! The meter of a connection: what it remembers between requests, and the limits on connections and requests.

use super::{
    controls::Shared,
    topics::{Binding, Scope, Topics},
};
use crate::{
    Now,
    config::traffic::{Flow, Quantity},
    limits,
    session::ExchangeId,
    traffic::{
        Traffic,
        quotas::ActiveLimit,
        usage::{Measure, Series},
    },
};
use pointsman_wire::ApiKey;
use std::{collections::VecDeque, ops::Range, sync::Arc, time::Duration};

/// Requests that keep a member in its group. Limits never count them.
const MEMBERSHIP: [ApiKey; 7] = [
    ApiKey::JOIN_GROUP,
    ApiKey::HEARTBEAT,
    ApiKey::LEAVE_GROUP,
    ApiKey::SYNC_GROUP,
    ApiKey::CONSUMER_GROUP_HEARTBEAT,
    ApiKey::SHARE_GROUP_HEARTBEAT,
    ApiKey::STREAMS_GROUP_HEARTBEAT,
];

#[derive(Debug)]
pub(crate) struct Meter {
    pub(super) binding: Binding,
    pub(super) state: State,
}

/// What outlasts a change of the rules.
#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) mute: Mute,
    pub(super) written: Topics,
    pub(super) read: Topics,
    /// Batches in flight, in the order of their requests.
    pub(super) sent: VecDeque<Sent>,
    /// The request and partition that were judged last. Routing may be tried several times.
    pub(super) judged: Option<(ExchangeId, usize)>,
    /// Since when a Produce request waits.
    pub(super) held_since: Option<Now>,
    /// Requests that have queued behind an expired one are refused until then.
    pub(super) expired_until: Now,
    /// Whether a Fetch has been routed.
    pub(super) has_fetched: bool,
    /// A fetch session may have topics that a new breaker holds.
    pub(super) has_stale_session: bool,
    /// Shows other connections that this one is open.
    pub(super) alive: Arc<()>,
    /// Counts this connection for advice.
    counted: Option<Arc<()>>,
    /// The counters for what belongs to no topic, with their [`Binding::stamp`].
    own: Option<(u64, Arc<Series>)>,
}

/// Adjacent batches of a request that wait for their acknowledgement, and have the same counters and breakers.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) request: ExchangeId,
    /// Indices into the partitions of its scan.
    pub(super) numbers: Range<usize>,
    pub(super) at: Now,
    pub(super) series: Option<Arc<Series>>,
    pub(super) controls: Option<Arc<Shared>>,
}

#[derive(Debug, Default)]
pub(super) struct Mute {
    /// No request is read until then.
    pub(super) until: Option<Now>,
    /// When a long pause next checks whether the rules have changed.
    pub(super) check_at: Now,
    /// Responses ask the client to send nothing until then.
    pub(super) throttled_until: Now,
}

impl Meter {
    pub(super) fn new(mut binding: Binding, before: Option<Box<Self>>) -> Box<Self> {
        binding.stamp += before.as_ref().map_or(0, |meter| meter.binding.stamp);
        let mut state = before.map(|meter| meter.state).unwrap_or_default();
        state.read.forget_rules();
        state.written.forget_rules();
        state.has_stale_session = binding.rules.breakers.iter().any(|b| b.rule.flow == Flow::Consume);
        Box::new(Self { binding, state })
    }

    /// Whether a change of the rules may have removed the reason for a pause. If any change ended it, each one would let a request pass.
    pub(super) fn may_be_relieved(&self, traffic: &Traffic) -> bool {
        let Binding { rules: before, application, .. } = &self.binding;
        if before.revision == traffic.revision() {
            return false;
        }
        let (rules, [principal, client_id]) = (traffic.rules(), application.names());
        let applies = |active: &&ActiveLimit| active.limit.selector.matches_client(principal, client_id);
        let [old, new] =
            [before, &rules].map(|rules| rules.limits.iter().filter(applies).map(|active| &active.limit));
        !old.eq(new)
            || self.state.written.has_ended_breaker(&rules)
            || self.state.read.has_ended_breaker(&rules)
    }
}

impl Mute {
    /// Stops reading.
    pub(super) fn pause(&mut self, time: Duration, now: Now) {
        if !time.is_zero() {
            self.until = self.until.max(Some(now + time));
            self.check_at = now + limits::MUTE;
        }
    }

    /// Stops reading, and says so in responses. Neither is enough alone: librdkafka ignores the field, and other clients would fill
    /// the socket with requests that time out.
    pub(super) fn throttle(&mut self, time: Duration, now: Now) {
        self.pause(time, now);
        self.throttled_until = self.throttled_until.max(now + time);
    }
}

impl State {
    /// Counts a new connection, or says why it is refused.
    pub(super) fn connect(&mut self, scope: &Scope<'_>, now: Now) -> Result<(), String> {
        let binding = scope.binding;
        if let Some(quota) = binding.quotas(Quantity::Connections).iter().find(|q| q.holders() > q.value) {
            quota.note_throttled();
            return Err(format!("the limit {} allows {} connections", quota.name, quota.value));
        }
        let rates = binding.quotas(Quantity::ConnectionRate);
        if let Some(quota) = rates.iter().find(|quota| quota.bucket.debt_with(1, now) > limits::MUTE) {
            quota.note_throttled();
            return Err(format!(
                "the limit {} allows {} new connections per second",
                quota.name, quota.value
            ));
        }
        self.mute.throttle(binding.charge(Quantity::ConnectionRate, 1, now), now);
        self.count(scope, Measure::Connections);
        self.counted = None;
        Ok(())
    }

    pub(super) fn request(&mut self, scope: &Scope<'_>, key: ApiKey, version: i16, now: Now) {
        let binding = scope.binding;
        self.count(scope, Measure::Requests);
        if let Some(mut observed) = binding.observed() {
            self.counted.get_or_insert_with(|| observed.connect(scope.virtual_cluster.slots.len(), now));
            observed.window(now).note_request(key, version);
        }
        if !binding.quotas(Quantity::Requests).is_empty() && !MEMBERSHIP.contains(&key) {
            // A request passes after each pause, so with many connections the debt would grow without end.
            let tokens = u64::from(binding.debt(Quantity::Requests, now) <= limits::MUTE);
            self.mute.throttle(binding.charge(Quantity::Requests, tokens, now).min(limits::MUTE), now);
        }
    }

    fn count(&mut self, scope: &Scope<'_>, measure: Measure) {
        let stamp = scope.binding.stamp;
        if self.own.as_ref().is_none_or(|(known, _)| *known != stamp) {
            self.own = scope.own_series().map(|series| (stamp, series));
        }
        self.own.iter().for_each(|(_, series)| series.add(measure, 1));
    }
}
