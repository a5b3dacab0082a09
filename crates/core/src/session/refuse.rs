//! Answers that Pointsman gives when no broker does: the error that makes each client retry at once.

use super::{
    ExchangeId, Output, Session,
    groups::heartbeats,
    output::{close, unanswerable},
    pipeline::exchange::State,
    split::{encode, merge::Answer},
};
use crate::{
    Now,
    observe::metrics::CloseReason,
    rules::{
        Context, Fail, Keys, Partitions, Rule, View, k03_metadata,
        request::{Scan, TopicRef},
    },
    support::error,
};
use bytes::Bytes;
use pointsman_wire::{
    ApiKey,
    value::{self, Pieces, Struct},
};
use std::collections::BTreeSet;

/// Why a request is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The chain has another active cluster now, or none.
    Switch,
    /// The broker could not be reached.
    Broker,
}

impl Session {
    /// Answers locally. Fields that the API's response lacks are omitted, so one builder serves all APIs of the same shape.
    pub(crate) fn answer(&mut self, id: ExchangeId, body: &Struct, out: &mut Output) {
        let Some(exchange) = self.exchange(id) else { return };
        let (key, version) = exchange.stands_for.unwrap_or((exchange.rule.key, exchange.version));
        let message = match key.response(version) {
            Ok(message) => message,
            Err(error) => return unanswerable(key, version, &error, out),
        };
        match Pieces::new(message, version).whole(body) {
            Ok(body) => self.answer_with(id, &body, out),
            Err(error) => unanswerable(key, version, &error, out),
        }
    }

    /// Answers locally with an encoded body.
    pub(crate) fn answer_with(&mut self, id: ExchangeId, body: &[u8], out: &mut Output) {
        let Some(exchange) = self.exchange(id) else { return };
        if exchange.scan.no_response {
            exchange.state = State::Silent;
            return;
        }
        let (key, version) = exchange.stands_for.unwrap_or((exchange.rule.key, exchange.version));
        match value::response_frame(key.0, version, exchange.correlation, body) {
            Ok(frame) => exchange.state = State::Ready(frame.into()),
            Err(error) => unanswerable(key, version, &error, out),
        }
        self.pipeline.weigh(id);
    }

    /// Answers with an error that makes the client try again, or closes the connection when there is none.
    pub(crate) fn refuse(&mut self, id: ExchangeId, cause: Cause, now: Now, out: &mut Output) {
        let view = self.view_of(id);
        let Some(exchange) = self.exchange(id) else { return };
        let rule = exchange.rule;
        let answered = exchange.stands_for.unwrap_or((rule.key, exchange.version));
        let scan = std::mem::take(&mut exchange.scan);
        if let Some(api) = usize::try_from(rule.key.0).ok().and_then(|k| self.metrics.apis.get(k)) {
            api.local_errors.add(1);
        }
        if let Some(api) = self.api_metrics(rule.key.0).filter(|_| self.client.is_branch) {
            api.local_errors.add(1);
        }
        self.note_failed(&scan, now);
        if scan.no_response {
            // Without a response, closing the connection is the only way to notify the producer.
            return close(
                CloseReason::UpstreamFailed,
                "a Produce request with acks=0 could not be forwarded".into(),
                out,
            );
        }
        if (view.is_none() || self.client.quirks.needs_metadata) && self.answer_without_leaders(id, out) {
            return;
        }
        if let Some(answer) = view.as_ref().and_then(|_| self.without_coordinator(id)) {
            return self.answer(id, &answer, out);
        }
        let cx = view.as_ref().map(View::context);
        let keeps_id = || {
            self.is_still_member(&scan)
                || self.retries_join(rule.key, &scan)
                || self.commits_first(rule.key, &scan)
        };
        let is_switch =
            cause == Cause::Switch || (self.client.quirks.pauses_joining(rule.key) && self.is_orphan(id));
        let cause = if is_switch && !keeps_id() { Cause::Switch } else { Cause::Broker };
        if let Some(group) = scan.keys.first().filter(|_| cause == Cause::Switch && !scan.unassigned) {
            self.note_removed(rule.key, group);
        }
        let soften = |code| self.softened(rule.key, &scan, heartbeats::code_for(scan.member_epoch, code));
        match response(rule, answered, &scan, cause, cx.as_ref(), soften) {
            Some(body) => {
                drop(scan);
                self.answer_with(id, &body, out);
            }
            // Other chains may serve the rest of it.
            None if self.client.is_branch => {
                if let Some(exchange) = self.exchange(id) {
                    exchange.state = State::Ready(Bytes::new());
                }
            }
            None if view.is_none() => {
                close(CloseReason::NoCluster, "no cluster of the chain is available".into(), out);
            }
            None if cause == Cause::Switch => {
                close(CloseReason::Switched, "a request in flight has no error that says so".into(), out);
            }
            None => close(CloseReason::UpstreamFailed, "no broker could be reached".into(), out),
        }
    }
}

/// The error response for an API and version. `None`: it has no suitable error, so the connection is closed. `soften` maps an error to one
/// that the client's library handles without the application.
pub(crate) fn response(
    rule: &Rule,
    api: (ApiKey, i16),
    scan: &Scan,
    cause: Cause,
    cx: Option<&Context<'_>>,
    soften: impl Fn(i16) -> i16,
) -> Option<Answer> {
    match rule.fail {
        Fail::Partitions(..) if scan.fetch.in_session() => {
            short(api, &Struct::new().with("ErrorCode", error::FETCH_SESSION_ID_NOT_FOUND))
        }
        // AddPartitionsToTxn of several transactions.
        Fail::Partitions(_, code) if !scan.keys.is_empty() && scan.partitions.is_empty() => {
            short(api, &Struct::new().with("ErrorCode", code))
        }
        Fail::Partitions(shape, code) => partitions(api, shape, scan, None, code, cx),
        Fail::Keys(keys, code) => by_keys(api, keys, scan, None, code),
        Fail::TopLevel(broker, switch) => {
            // While no cluster serves there is nothing that a member could join; it looks for a coordinator, at its own pace.
            let code = if cause == Cause::Switch && cx.is_some() { switch } else { broker };
            let message = api.0.response(api.1).ok()?;
            message.fields.iter().find(|f| f.name == "ErrorCode" && f.in_sequence(api.1))?;
            short(api, &no_member(Struct::new().with("ErrorCode", soften(code))))
        }
        Fail::Replay | Fail::Close => None,
    }
}

/// The error response for the chosen partitions or keys of a split request.
pub(crate) fn part(
    rule: &Rule,
    version: i16,
    scan: &Scan,
    chosen: &[usize],
    cx: Option<&Context<'_>>,
) -> Option<Answer> {
    let api = (rule.key, version);
    match rule.fail {
        Fail::Partitions(shape, code) => partitions(api, shape, scan, Some(chosen), code, cx),
        Fail::Keys(keys, code) => by_keys(api, keys, scan, Some(chosen), code),
        _ => None,
    }
}

/// A body that is short, whatever the request asks.
fn short((key, version): (ApiKey, i16), body: &Struct) -> Option<Answer> {
    Pieces::new(key.response(version).ok()?, version).whole(body).ok().map(Into::into)
}

/// `code` at the chosen partitions, or at all; where the leader is known, the answer names it, so that clients need not ask.
pub(crate) fn partitions(
    api: (ApiKey, i16),
    shape: &Partitions,
    scan: &Scan,
    chosen: Option<&[usize]>,
    code: i16,
    cx: Option<&Context<'_>>,
) -> Option<Answer> {
    // Clients take a new leader from these two (KIP-951).
    let moved = matches!(code, error::NOT_LEADER_OR_FOLLOWER | error::FENCED_LEADER_EPOCH);
    let cx = cx.filter(|_| moved);
    let leader = |topic: &TopicRef, number: usize| {
        let (cx, name) = cx.zip(topic.name.as_deref())?;
        current_leader(cx, name, scan.partitions[number].index)
    };
    let mut root = Struct::new();
    if let Some(cx) = cx {
        let each = scan.by_topic().flat_map(|(topic, numbers)| numbers.map(move |number| (topic, number)));
        let each = each.filter(|(_, number)| is_chosen(chosen, *number));
        let named: BTreeSet<i32> =
            each.filter_map(|(topic, number)| Some(leader(topic, number)?.0)).collect();
        if !named.is_empty() {
            root.set("NodeEndpoints", endpoints(cx, &named));
        }
    }
    by_partition(api, shape, scan, chosen, &root, |topic, number| {
        let entry = partition(shape, scan.partitions[number].index, code);
        match leader(topic, number) {
            Some((slot, epoch)) => {
                let leader = Struct::new().with("LeaderId", slot).with("LeaderEpoch", epoch);
                entry.with("CurrentLeader", leader)
            }
            None => entry,
        }
    })
}

/// An answer for the chosen partitions, or for all, made and written one by one.
pub(crate) fn by_partition(
    (key, version): (ApiKey, i16),
    shape: &Partitions,
    scan: &Scan,
    chosen: Option<&[usize]>,
    root: &Struct,
    mut entry: impl FnMut(&TopicRef, usize) -> Struct,
) -> Option<Answer> {
    let pieces = Pieces::new(key.response(version).ok()?, version);
    let is_included = |number| is_chosen(chosen, number);
    let body =
        encode::write(&pieces, shape, scan, root, false, &is_included, &mut |topic, number, fields, out| {
            pieces.element(fields, &entry(topic, number), out)
        });
    body.ok().map(Into::into)
}

/// One partition's entry with an error, and "unknown" wherever the schema's default would claim something.
pub(crate) fn partition(shape: &Partitions, index: i32, code: i16) -> Struct {
    Struct::new()
        .with(shape.response_index, index)
        .with(shape.response_error, code)
        .with("AcknowledgeErrorCode", code)
        .with("BaseOffset", -1)
        .with("LogAppendTimeMs", -1)
        .with("LogStartOffset", -1)
        .with("HighWatermark", -1)
        .with("LastStableOffset", -1)
        .with("Offset", -1)
        .with("Timestamp", -1)
        .with("LeaderEpoch", -1)
        .with("EndOffset", -1)
        .with("LowWatermark", -1)
        .with("PreferredReadReplica", -1)
}

/// The slot that leads a partition, and its epoch.
pub(crate) fn current_leader(cx: &Context<'_>, topic: &str, partition: i32) -> Option<(i32, i32)> {
    let found = cx.topology.topics.get(topic)?;
    let known = found.partitions.get(usize::try_from(partition).ok()?)?;
    // Without an id the topic may have been created again unnoticed, with lower epochs. A client never goes back to those.
    let is_known = known.leader >= 0 && (known.epoch == 0 || (known.epoch > 0 && !found.id.is_nil()));
    is_known.then(|| (cx.leader_slot(topic, partition, known.leader), cx.virtual_epoch(known.epoch)))
}

fn endpoints(cx: &Context<'_>, slots: &BTreeSet<i32>) -> Vec<Struct> {
    let topologies = cx.virtual_cluster.topologies();
    let endpoint = |slot: &i32| {
        let index = usize::try_from(*slot).ok()?;
        let address = cx.virtual_cluster.slots.get(index)?;
        let node =
            Struct::new().with("NodeId", *slot).with("Rack", k03_metadata::rack(cx, index, &topologies));
        Some(node.with("Host", &*address.host).with("Port", i32::from(address.port)))
    };
    slots.iter().filter_map(endpoint).collect()
}

fn by_keys(
    (key, version): (ApiKey, i16),
    keys: &Keys,
    scan: &Scan,
    chosen: Option<&[usize]>,
    code: i16,
) -> Option<Answer> {
    if version < keys.error_since {
        return None;
    }
    let failed = || scan.keys.iter().enumerate().filter(|(number, _)| is_chosen(chosen, *number));
    let pieces = Pieces::new(key.response(version).ok()?, version);
    let root = Struct::new().with("ErrorCode", code);
    let body = pieces.root(&root, (keys.results, failed().count()), &mut |fields, out| {
        failed().try_for_each(|(_, key)| {
            let result = Struct::new().with(keys.result_key, key).with("ErrorCode", code);
            pieces.element(fields, &result, out)
        })
    });
    body.ok().map(Into::into)
}

/// Group responses with an error name no generation, producer or member.
pub(crate) fn no_member(response: Struct) -> Struct {
    response.with("MemberEpoch", -1).with("GenerationId", -1).with("ProducerId", -1).with("ProducerEpoch", -1)
}

/// Whether a number is among the chosen ones, which are in ascending order. `None` chooses all.
pub(crate) fn is_chosen(chosen: Option<&[usize]>, number: usize) -> bool {
    chosen.is_none_or(|c| c.binary_search(&number).is_ok())
}
