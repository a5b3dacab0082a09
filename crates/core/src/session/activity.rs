//! What a session reports for operators: the APIs, topics and groups that its client uses, and the first answers after a switch.

use super::{
    ExchangeId, Peer, Session,
    complete::body_at,
    pipeline::exchange::Exchange,
    quirks::Quirks,
    stages::{Request, Verdict, Whole},
};
use crate::{
    Now,
    cluster::forwarded::Fingerprint,
    cluster::topology::Topology,
    observe::clients::{TopicUse, Tracker},
    rules::Context,
    snapshot::ChainIndex,
};
use foldhash::quality::FixedState;
use pointsman_wire::{
    ApiKey, cursor::Kind, edit::walk, error::DecodeError, header::RequestHeader,
    tables::produce_response as ids, value::Struct,
};
use std::{hash::BuildHasher, sync::Arc};
use uuid::Uuid;

/// The record of a client among the open connections. The branches of a mesh write to the same record.
#[derive(Debug, Clone, Default)]
pub(super) struct Activity {
    tracker: Tracker,
}

impl Activity {
    pub(super) fn client_id(&self) -> Option<Arc<str>> {
        self.tracker.client_id()
    }

    pub(super) fn note_principal(&self, name: &str) {
        self.tracker.principal(name);
    }
}

impl Session {
    /// Records the client and the version at the first request of each API. The client id may choose another zone.
    #[inline]
    pub(super) fn track_header(&mut self, header: &RequestHeader<'_>) {
        self.note_client_id(header.client_id.unwrap_or_default());
        if self.activity.tracker.is_new(header.key) && !self.client.is_branch {
            self.track_api(header);
        }
    }

    #[cold]
    fn track_api(&mut self, header: &RequestHeader<'_>) {
        let (address, id) = (self.access.host(), header.client_id.unwrap_or_default());
        self.activity.tracker.api(&self.metrics.open, address, id, (header.key, header.version));
        if let Some(identity) = self.identity() {
            self.activity.note_principal(&identity.name);
        }
    }

    /// Records the client's library from an ApiVersions request, and takes its quirks.
    pub(super) fn note_software(&mut self, request: Option<&Struct>, client_id: &[u8]) {
        let software =
            request.map(|body| (body.str("ClientSoftwareName"), body.str("ClientSoftwareVersion")));
        if let Some((name, version)) = software {
            self.activity.tracker.software(name, version);
        }
        self.client.quirks = Quirks::of_software(software, &String::from_utf8_lossy(client_id));
    }

    /// Records the topics or the group of a consumer's translated request.
    #[inline]
    pub(super) fn track_consumer(&mut self, request: &Request<'_, Whole>, cx: &Context<'_>) -> Verdict {
        let Some(exchange) = self.pipeline.get(request.id) else { return Ok(()) };
        if is_fetch(exchange.rule.key) {
            track_topics(&mut self.activity.tracker, exchange, TopicUse::CONSUME, cx.topology);
        } else if exchange.scan.member.is_some()
            && let Some(group) = exchange.scan.keys.first()
        {
            self.activity.tracker.group(group);
        }
        Ok(())
    }

    /// Notes that a member and the commits of its group come through Pointsman.
    pub(super) fn note_forwarded(&self, request: &Request<'_, Whole>, cx: &Context<'_>) -> Verdict {
        if let Some((forwarded, exchange)) =
            cx.active.cluster.topology.forwarded.get().zip(self.exchange_of(request.id))
            && let Some(group) = exchange.scan.keys.first()
        {
            forwarded.note(Fingerprint::of_commits(group));
            forwarded
                .note(Fingerprint::of_member(group, exchange.scan.member.as_deref().unwrap_or_default()));
        }
        Ok(())
    }

    /// Records the topics of a complete Produce request. Those of a large one are not known earlier.
    #[inline]
    pub(super) fn track_producer(&mut self, done: &Exchange) {
        if self.mesh.is_none() {
            let topology = self.views.topology(ChainIndex::HOME, done.side);
            track_topics(&mut self.activity.tracker, done, TopicUse::PRODUCE, topology);
        }
    }

    /// Reports a broker's answer to the time line of a recent switch. `frame` is empty if its records were streamed.
    #[inline]
    pub(super) fn mark_answer(&self, id: ExchangeId, peer: Peer, frame: &[u8], now: Now) {
        if !self.metrics.switch_marks.is_recording(peer.since, now) {
            return;
        }
        let Some(exchange) = self.exchange_of(id) else { return };
        if is_fetch(exchange.rule.key) {
            let marks = &self.metrics.switch_marks;
            if marks.awaits_fetch(peer.since)
                && (frame.is_empty() || serves_partition(exchange, frame).unwrap_or(false))
            {
                marks.fetched(peer.since, now);
            }
        } else if exchange.rule.key == ApiKey::PRODUCE {
            // The translation reports a malformed answer.
            let _ = self.mark_acknowledged(exchange, peer, frame, now);
        }
    }

    #[cold]
    fn mark_acknowledged(
        &self,
        exchange: &Exchange,
        peer: Peer,
        frame: &[u8],
        now: Now,
    ) -> Result<(), DecodeError> {
        let Some(cx) = self.views.of(peer) else { return Ok(()) };
        let body = frame.get(body_at(ApiKey::PRODUCE, exchange.version, frame)?..).unwrap_or_default();
        let (hasher, mut topic, mut partition) = (FixedState::default(), 0, 0);
        walk(exchange.response()?, exchange.version, body, |event, bytes| {
            match (event.field.id, &event.kind) {
                (ids::RESPONSES_NAME, Kind::Text { prefix, .. }) => {
                    topic = hasher.hash_one(bytes.get(usize::from(*prefix)..).unwrap_or_default());
                }
                (ids::RESPONSES_TOPIC_ID, Kind::Scalar) => {
                    let name = Uuid::from_slice(bytes).ok().and_then(|id| cx.topology.topic_names.get(&id));
                    topic = hasher.hash_one(name.map_or(bytes, |name| name.as_bytes()));
                }
                (ids::RESPONSES_PARTITION_RESPONSES_INDEX, Kind::Scalar) => {
                    partition = hasher.hash_one((topic, bytes));
                }
                (ids::RESPONSES_PARTITION_RESPONSES_ERROR_CODE, Kind::Scalar) if bytes == [0, 0] => {
                    self.metrics.switch_marks.acknowledged(peer.since, partition, now);
                }
                _ => {}
            }
        })
    }
}

fn is_fetch(key: ApiKey) -> bool {
    matches!(key, ApiKey::FETCH | ApiKey::SHARE_FETCH)
}

/// Whether a Fetch or ShareFetch response has a partition without an error.
fn serves_partition(exchange: &Exchange, frame: &[u8]) -> Result<bool, DecodeError> {
    let body = frame.get(body_at(exchange.rule.key, exchange.version, frame)?..).unwrap_or_default();
    let (mut in_partition, mut serves) = (false, false);
    walk(exchange.response()?, exchange.version, body, |event, bytes| {
        in_partition |= event.field.name == "PartitionIndex";
        serves |= in_partition && event.field.name == "ErrorCode" && bytes == [0, 0];
    })?;
    Ok(serves)
}

fn track_topics(tracker: &mut Tracker, exchange: &Exchange, used: TopicUse, topology: &Topology) {
    let partitions = &exchange.scan.partitions;
    for (number, topic) in exchange.scan.topics.iter().enumerate() {
        let Some(name) = &topic.name else { continue };
        tracker.topic(name, used, || {
            // ACLs refuse all partitions of a topic.
            let first = partitions.get(partitions.partition_point(|partition| partition.topic < number));
            first.is_some_and(|first| first.topic == number && first.refused.is_none())
                && topology.topics.contains_key(name)
        });
    }
}
