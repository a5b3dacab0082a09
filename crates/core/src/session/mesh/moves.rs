//! Migrated topics in front of the branches: the hold of a migration, and leader epochs. The branch of a topic's chain translates its offsets.

use super::peer_of;
use crate::{
    Now,
    access::acl::{Operation, Resource},
    rules::{View, numbers::epochs, request::Scan},
    session::{
        ExchangeId, Output, Session,
        output::bad_request,
        pipeline::exchange::State,
        split::{Split, merge::Answer},
    },
    snapshot::{Barrier, ChainIndex, VirtualCluster},
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{ApiKey, error::DecodeError};
use std::sync::Arc;

/// What a connection knows of migrations.
#[derive(Debug, Default)]
pub(super) struct Moves {
    /// A Produce that waits for the end of a migration, and where its body starts. No later request is read.
    pub(super) held: Option<(ExchangeId, BytesMut, usize)>,
    /// The first request after the barrier was raised. Earlier ones are completed, not held.
    pub(super) barrier_at: ExchangeId,
    /// The first request after the last migration.
    moved_at: ExchangeId,
    /// A fetch session may have a topic that has left its broker.
    has_stale_sessions: bool,
}

impl VirtualCluster {
    /// The chain to which requests for a topic can pass as they are.
    pub(super) fn plain_chain_of(&self, topic: &str, key: ApiKey) -> Option<ChainIndex> {
        self.chain_of(topic).filter(|_| !self.is_moved(topic, key))
    }

    pub(super) fn is_moved(&self, topic: &str, key: ApiKey) -> bool {
        self.migrated()
            .is_some_and(|all| all.get(topic).is_some() || (key == ApiKey::PRODUCE && all.holds(topic)))
    }
}

impl Session {
    /// Sends a request that names a migrated topic. `split` has each partition on the present chain of its topic.
    pub(super) fn send_migrated(
        &mut self,
        id: ExchangeId,
        (mut frame, at): (BytesMut, usize),
        mut split: Split,
        now: Now,
        out: &mut Output,
    ) {
        let Some(migrated) = self.virtual_cluster.migrated().cloned() else { return };
        let rights = self.virtual_cluster.acls.clone().map(|acls| self.rights(&acls));
        let Some((exchange, mesh)) = self.pipeline.get_mut(id).zip(self.mesh.as_deref_mut()) else { return };
        let (api, scan) = ((exchange.rule.key, exchange.version), &mut exchange.scan);
        if api.0 == ApiKey::PRODUCE
            && scan.topics.iter().flat_map(|t| &t.name).any(|name| migrated.holds(name))
        {
            scan.topics.clear();
            scan.partitions.clear();
            exchange.state = State::Parked;
            mesh.moves.held = Some((id, frame, at));
            return;
        }
        let view = View::new(&self.views, ChainIndex::HOME, exchange.side);
        if let Err(error) = epochs::request(api, split.shape, &mut frame[at..], scan, &migrated) {
            return bad_request(error.to_string(), out);
        }
        for (present, chosen) in std::mem::take(&mut split.groups) {
            for number in chosen {
                let partition = scan.partitions[number];
                let topic = scan.topics[partition.topic].name.as_deref().unwrap_or_default();
                if api.0 == ApiKey::DELETE_RECORDS && migrated.placements.has_hidden_copy(topic) {
                    // No offset of the copy is known to be that of a record.
                    split.refused.entry(error::POLICY_VIOLATION).or_default().push(number);
                } else if partition.older.is_none() {
                    split.groups.entry(present).or_default().push(number);
                } else if rights
                    .as_ref()
                    .is_none_or(|of| of.allows(Operation::Describe, Resource::Topic, topic))
                {
                    split.answered.push(number);
                } else {
                    split.refused.entry(error::TOPIC_AUTHORIZATION_FAILED).or_default().push(number);
                }
            }
        }
        let lists = split.groups.values_mut().chain(split.refused.values_mut()).chain([&mut split.answered]);
        lists.for_each(|chosen| chosen.sort_unstable());
        scan.migrated = Some(migrated.clone());
        self.split_partitions(id, &frame, split, &view.context(), now, out);
    }

    /// The answer of a branch to a part of a request, with the leader epochs that the client sees.
    pub(crate) fn shift_epochs(&self, id: ExchangeId, answer: Answer) -> Result<Answer, DecodeError> {
        let Some(exchange) = self.exchange_of(id) else { return Ok(answer) };
        let Some(migrated) = &exchange.scan.migrated else { return Ok(answer) };
        let mut body = Vec::from(answer);
        epochs::response(exchange.api(), &mut body, &exchange.scan, migrated)?;
        Ok(body.into())
    }

    /// Takes a new snapshot: a held request is routed again.
    pub(super) fn adopt_migrations(&mut self, before: &VirtualCluster, now: Now, out: &mut Output) {
        let Some(mesh) = self.mesh.as_deref_mut() else { return };
        let moves = &mut mesh.moves;
        let next = self.pipeline.ids().end;
        let [old, new] =
            [before, &*self.virtual_cluster].map(|of| of.migrated().and_then(|all| all.barrier.as_ref()));
        if old != new {
            moves.barrier_at = next;
        }
        if !self.virtual_cluster.has_placements_of(before) {
            (moves.moved_at, moves.has_stale_sessions) = (next, true);
        }
        if let Some((id, frame, at)) = moves.held.take() {
            self.distribute(id, frame, at, now, out);
            self.flush(now, out);
        }
    }

    /// Makes the client name all its partitions again after a migration. An answer that was in flight brings its session back.
    pub(super) fn end_stale_fetch_sessions(&mut self, out: &mut Output) {
        let Some(mesh) = self.mesh.as_deref_mut().filter(|mesh| mesh.moves.has_stale_sessions) else {
            return;
        };
        mesh.moves.has_stale_sessions = self.pipeline.ids().start < mesh.moves.moved_at;
        self.on_branches(out, |branch, _, _| branch.reads.end_fetch_sessions());
    }

    /// Whether a branch's Fetch may read a topic that has just left its cluster. Further records there would get the offsets of others.
    pub(crate) fn reads_departed(&self, scan: &Scan, before: &VirtualCluster) -> bool {
        let Some(migrated) = self.virtual_cluster.migrated() else { return false };
        let has_left = |topic: &Arc<str>| {
            let moves = before.migrated().and_then(|all| all.get(topic)).map_or(0, |of| of.moves);
            let from = migrated
                .get(topic)
                .filter(|of| of.moves != moves)
                .map(|of| migrated.placements.name(of.before));
            from.is_some_and(|from| before.home().has(&from))
        };
        match scan.fetch.in_session() {
            true => migrated.placements.topics.keys().any(has_left),
            false => scan.topics.iter().flat_map(|topic| &topic.name).any(has_left),
        }
    }

    pub(crate) fn barrier(&self) -> Option<&Barrier> {
        self.virtual_cluster.migrated()?.barrier.as_ref()
    }

    /// After a gap in the permit of a fleet: whether a migration may have gone on without waiting for the requests in flight. The connection
    /// has to close then, because a Produce would be acknowledged behind the end of its span. `newest` is not adopted yet.
    pub fn may_have_missed_migration(&self, newest: &VirtualCluster) -> bool {
        let is_busy = !self.pipeline.ids().is_empty() || self.incoming.is_some();
        let has_barrier = newest.migrated().is_some_and(|all| all.barrier.is_some());
        is_busy && (has_barrier || !newest.has_placements_of(&self.virtual_cluster))
    }

    /// Whether the requests are complete that a migration waits for.
    pub(crate) fn has_passed_barrier(&self) -> bool {
        let Some((barrier, mesh)) = self.barrier().zip(self.mesh.as_deref()) else { return true };
        let (chain, key, first) = match barrier {
            Barrier::Fetches(chain) => (*chain, ApiKey::FETCH, mesh.moves.moved_at),
            Barrier::Produces(chain, _) => (*chain, ApiKey::PRODUCE, mesh.moves.barrier_at),
        };
        let counts = |id: ExchangeId| {
            id < first
                && self
                    .exchange_of(id)
                    .is_some_and(|e| e.rule.key == key && !matches!(e.state, State::Parked))
        };
        if key == ApiKey::FETCH {
            return self.links.get(&peer_of(chain)).is_none_or(|link| !link.exchanges().any(counts));
        }
        // A Produce is complete when its whole answer has left: the client would resend it otherwise. With acks=0 it has to be sent at least.
        let branch = mesh.branches.get(chain.0).and_then(Option::as_ref);
        !self.pipeline.ids().any(counts)
            && branch.is_none_or(|branch| branch.waiting.is_empty() && !branch.session.is_routing())
    }
}
