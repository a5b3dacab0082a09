//! Requests about partitions: each goes to the chain that has its topic.

use super::peer_of;
use crate::{
    Now,
    rules::{
        Partitions, View,
        request::{
            self, PartitionRef, Scan, TopicRef,
            produce::{self, Part},
        },
    },
    session::{
        Close, ExchangeId, Output, Session, output::bad_request, pipeline::exchange::Exchange, split::Split,
    },
    snapshot::{ChainIndex, VirtualCluster},
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{
    ApiKey,
    cursor::{Event, Kind},
    edit::walk,
    error::DecodeError,
    schema::Message,
    tables::{fetch_request, produce_request},
    value::Struct,
};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Whose a request is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    /// It names no topic.
    Nobody,
    Chain(ChainIndex),
    /// Several chains have its topics, or one of them has no route or was migrated.
    Several,
}

impl Owner {
    fn and(self, chain: Option<ChainIndex>) -> Self {
        match (self, chain) {
            (Self::Nobody, Some(chain)) => Self::Chain(chain),
            (Self::Chain(before), Some(chain)) if before == chain => self,
            _ => Self::Several,
        }
    }
}

impl Session {
    /// Sends a request, whose body starts `at` in its frame, to the chains of its partitions.
    pub(super) fn send_partitions(
        &mut self,
        id: ExchangeId,
        shape: &'static Partitions,
        mut frame: BytesMut,
        at: usize,
        now: Now,
        out: &mut Output,
    ) {
        let owner = match self.owner(id, shape, &mut frame[at..]) {
            Ok(owner) => owner,
            Err(error) => return bad_request(error.to_string(), out),
        };
        self.end_stale_fetch_sessions(out);
        let session = self.exchange_of(id).map(|e| &e.scan.fetch).filter(|fetch| fetch.in_session());
        if let Some(session) = session.map(|fetch| fetch.session_id) {
            let chain = self.chain_of_fetch_session(session);
            return match chain.filter(|chain| matches!(owner, Owner::Nobody) || owner == Owner::Chain(*chain))
            {
                Some(chain) => self.send_to_chain(id, chain, frame, out),
                // The client begins a new one, and names everything that it reads.
                None => {
                    self.answer(id, &Struct::new().with("ErrorCode", error::FETCH_SESSION_ID_NOT_FOUND), out);
                }
            };
        }
        let is_produce = |exchange: &Exchange| exchange.rule.key == ApiKey::PRODUCE;
        let may_overtake =
            self.writes.first_batches().has_refused(now) && self.exchange_of(id).is_some_and(is_produce);
        match owner {
            Owner::Nobody => self.send_to_chain(id, ChainIndex::HOME, frame, out),
            Owner::Chain(chain) if !may_overtake => self.send_to_chain(id, chain, frame, out),
            Owner::Chain(_) | Owner::Several => self.split_by_chain(id, shape, frame, at, now, out),
        }
    }

    fn chain_of_fetch_session(&self, session: i32) -> Option<ChainIndex> {
        let mesh = self.mesh.as_deref()?;
        let has = |branch: &super::Branch| branch.session.fetch_session(session).is_some();
        mesh.begun.iter().copied().find(|chain| mesh.branches[chain.0].as_deref().is_some_and(has))
    }

    /// Whose a request is. Takes no memory: nearly all requests have one owner.
    fn owner(&mut self, id: ExchangeId, shape: &Partitions, body: &mut [u8]) -> Result<Owner, DecodeError> {
        let Self { virtual_cluster, pipeline, .. } = self;
        let Some(exchange) = pipeline.get_mut(id) else { return Ok(Owner::Nobody) };
        let (key, version, ids) = (exchange.rule.key, exchange.version, shape.ids);
        let (scan, mut owner) = (&mut exchange.scan, Owner::Nobody);
        let by_name = |name: &str| virtual_cluster.plain_chain_of(name, key);
        let by_id = |topic| by_name(&virtual_cluster.topic_ids.name(topic)?);
        let note = |part, bytes: &mut [u8]| match part {
            Part::Acks { .. } => scan.no_response = bytes == [0, 0],
            Part::TopicName => owner = owner.and(str::from_utf8(bytes).ok().and_then(by_name)),
            Part::TopicId => owner = set_id(bytes).map_or(owner, |topic| owner.and(by_id(topic))),
            Part::Index | Part::Records => {}
        };
        // A topic that the general walk meets a second time changes nothing.
        if key == ApiKey::PRODUCE && produce::visit(version, body, note) {
            return Ok(owner);
        }
        walk(key.request(version)?, version, body, |event, bytes| {
            if let Some(name) = text(event, bytes, ids.name) {
                owner = owner.and(by_name(name));
            } else if let Some(topic) = topic_id(event, bytes, ids.topic_id) {
                owner = owner.and(by_id(topic));
            }
            let number = || bytes.try_into().map_or(0, i32::from_be_bytes);
            match (key, event.field.id) {
                (ApiKey::PRODUCE, produce_request::ACKS) => scan.no_response = bytes == [0, 0],
                (ApiKey::FETCH, fetch_request::SESSION_ID) => scan.fetch.session_id = number(),
                (ApiKey::FETCH, fetch_request::SESSION_EPOCH) => scan.fetch.session_epoch = number(),
                (ApiKey::FETCH, fetch_request::MAX_WAIT_MS) => scan.fetch.max_wait_ms = number(),
                (ApiKey::FETCH, fetch_request::MIN_BYTES) => scan.fetch.min_bytes = number(),
                _ => {}
            }
        })?;
        Ok(owner)
    }

    fn split_by_chain(
        &mut self,
        id: ExchangeId,
        shape: &'static Partitions,
        frame: BytesMut,
        at: usize,
        now: Now,
        out: &mut Output,
    ) {
        let Self { virtual_cluster, pipeline, writes, .. } = self;
        let Some(exchange) = pipeline.get_mut(id) else { return };
        let (rule, version, side) = (exchange.rule, exchange.version, exchange.side);
        let Ok(message) = rule.key.request(version) else { return };
        let noted = request::check_size(rule, message, version, &frame[at..]).and_then(|()| {
            Ok(note_partitions(message, version, &frame[at..], shape, virtual_cluster, &mut exchange.scan)?)
        });
        if let Err(error) = noted {
            return out.close_for(Close::of_request(message, version, &error));
        }
        let scan = &exchange.scan;
        let (mut groups, mut refused) = (BTreeMap::new(), BTreeMap::new());
        for (number, partition) in scan.partitions.iter().enumerate() {
            let topic = &scan.topics[partition.topic];
            let chosen: &mut Vec<usize> = match virtual_cluster.chain_of_topic(topic) {
                Some(_) if writes.first_batches().refuses(topic, partition, now) => {
                    refused.entry(error::NOT_LEADER_OR_FOLLOWER).or_default()
                }
                Some(chain) => groups.entry(peer_of(chain)).or_default(),
                None => refused.entry(unknown(topic)).or_default(),
            };
            chosen.push(number);
        }
        if scan.no_response && groups.is_empty() {
            return out.close_for(Close::of_unrouted());
        }
        let view = View::new(&self.views, ChainIndex::HOME, side);
        let split = Split { shape, groups, refused, answered: Vec::new() };
        if scan
            .topics
            .iter()
            .flat_map(|topic| &topic.name)
            .any(|name| virtual_cluster.is_moved(name, rule.key))
        {
            return self.send_migrated(id, (frame, at), split, now, out);
        }
        self.split_partitions(id, &frame, split, &view.context(), now, out);
    }
}

/// The error of a topic without a route: the same as if it did not exist.
pub(super) fn unknown(topic: &TopicRef) -> i16 {
    if topic.virtual_id.is_nil() { error::UNKNOWN_TOPIC_OR_PARTITION } else { error::UNKNOWN_TOPIC_ID }
}

impl VirtualCluster {
    /// The chain of a topic of a request.
    pub(super) fn chain_of_topic(&self, topic: &TopicRef) -> Option<ChainIndex> {
        topic.name.as_ref().and_then(|name| self.chain_of(name))
    }
}

pub(super) fn text<'a>(event: &Event, bytes: &'a [u8], field: u16) -> Option<&'a str> {
    match event.kind {
        Kind::Text { prefix, null: false } if event.field.id == field => {
            std::str::from_utf8(&bytes[usize::from(prefix)..]).ok()
        }
        _ => None,
    }
}

pub(super) fn topic_id(event: &Event, bytes: &[u8], field: u16) -> Option<Uuid> {
    let is_id = event.field.id == field && matches!(event.kind, Kind::Scalar);
    set_id(bytes).filter(|_| is_id)
}

/// An id that is not nil.
fn set_id(bytes: &[u8]) -> Option<Uuid> {
    Uuid::from_slice(bytes).ok().filter(|id| !id.is_nil())
}

/// Notes the topics, partitions and batches of a request, as the client knows them.
fn note_partitions(
    message: &'static Message,
    version: i16,
    body: &[u8],
    shape: &Partitions,
    virtual_cluster: &VirtualCluster,
    scan: &mut Scan,
) -> Result<(), DecodeError> {
    let ids = shape.ids;
    walk(message, version, body, |event, bytes| {
        if let Some(name) = text(event, bytes, ids.name) {
            let (name, virtual_id) = (Some(name.into()), Uuid::nil());
            scan.topics.push(TopicRef { name, virtual_id });
        } else if let Some(virtual_id) = topic_id(event, bytes, ids.topic_id) {
            let name = virtual_cluster.topic_ids.name(virtual_id);
            scan.topics.push(TopicRef { name, virtual_id });
        } else if event.field.id == ids.index && bytes.len() == 4 {
            let topic = scan.topics.len().saturating_sub(1);
            let index = bytes.try_into().map_or(-1, i32::from_be_bytes);
            scan.partitions.push(PartitionRef::new(topic, index));
        } else if event.field.id == ids.records
            && matches!(event.kind, Kind::Chunk { .. })
            && let Some(partition) = scan.partitions.last_mut()
        {
            partition.note_batch(bytes);
        }
    })
}
