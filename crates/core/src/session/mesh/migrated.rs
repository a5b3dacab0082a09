//! Partitions of migrated topics. The session in front of the branches translates their offsets, as a session with one log does for the
//! clusters of its chain. Branches see only the offsets of their own cluster.

use super::{branch_of, peer_of};
use crate::{
    Now,
    access::acl::{Operation, Resource},
    cluster::topology::Topology,
    log::ClusterId,
    rules::{
        Context, Partitions, Side, View,
        admission::error::POLICY_VIOLATION,
        numbers::{self, Asked, cut::Cut},
        request::Scan,
    },
    session::{
        ExchangeId, Output, Peer, Session,
        output::bad_request,
        pipeline::exchange::{Part, State},
        split::{Split, merge::Answer},
        stages::{Form, Hold, Request},
    },
    snapshot::{Barrier, ChainIndex, Migrated, VirtualCluster},
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{ApiKey, error::DecodeError};
use smallvec::{SmallVec, smallvec};
use std::{
    num::NonZero,
    sync::{Arc, LazyLock},
};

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

/// Refusals name no leader: only branches know them.
static NO_TOPOLOGY: LazyLock<Topology> = LazyLock::new(Topology::default);

/// The context in which the logs are those of the migrated topics, and `cluster` answers.
fn context<'a>(view: &'a View, migrated: &'a Migrated, cluster: Option<ClusterId>) -> Context<'a> {
    let mut cx = view.context();
    cx.chain = &migrated.chain;
    cx.in_term(cluster.and_then(|cluster| migrated.one_log.term(cluster)).unwrap_or(cx.active), &NO_TOPOLOGY)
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
        let (cx, body, shape): (_, _, &Partitions) =
            (context(&view, &migrated, None), &mut frame[at..], split.shape);
        let asked = numbers::request::ask(api, body, scan, &mut self.reads.reader, &cx);
        if let Err(error) = asked.and_then(|()| numbers::migrated::request(api, shape, body, scan, &migrated))
        {
            return bad_request(error.to_string(), out);
        }
        for (present, chosen) in std::mem::take(&mut split.groups) {
            for number in chosen {
                let partition = scan.partitions[number];
                let topic = scan.topics[partition.topic].name.as_deref().unwrap_or_default();
                let is_known =
                    partition.older.is_some() || matches!(scan.asked.get(number), Some(Asked::Known(_)));
                if api.0 == ApiKey::DELETE_RECORDS && migrated.placements.has_hidden_copy(topic) {
                    // No offset of the copy is known to be that of a record.
                    split.refused.entry(POLICY_VIOLATION).or_default().push(number);
                } else if !is_known {
                    let Some(peers) = peers(&migrated, api.0, scan, number, present) else {
                        split.refused.entry(error::NOT_LEADER_OR_FOLLOWER).or_default().push(number);
                        continue;
                    };
                    peers.into_iter().for_each(|peer| split.groups.entry(peer).or_default().push(number));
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
        self.split_partitions(id, &frame, split, &cx, now, out);
    }

    /// In a branch: refuses the batches whose cluster ends before their open span.
    ///
    /// The session in front cannot decide this: a request may wait in a branch over a switch, and only the branch's order guard keeps later
    /// batches from passing a refused one.
    #[inline]
    pub(crate) fn refuse_behind(&mut self, request: &Request<'_, impl Form>) -> Result<(), Hold> {
        let Some(migrated) = self.virtual_cluster.migrated() else { return Ok(()) };
        let Some(exchange) = self.pipeline.get_mut(request.id) else {
            return Ok(());
        };
        let scan = &mut *exchange.scan;
        for partition in
            scan.partitions.iter_mut().skip(request.form.first()).filter(|of| of.refused.is_none())
        {
            let topic = scan.topics[partition.topic].name.as_deref();
            if topic.is_some_and(|topic| migrated.is_behind(topic, partition.index)) {
                partition.refused = NonZero::new(error::NOT_LEADER_OR_FOLLOWER);
            }
        }
        Ok(())
    }

    /// The placements that a request was routed by, and the cluster behind a branch.
    fn routed_by(&self, id: ExchangeId, peer: Peer) -> Option<(Arc<Migrated>, ClusterId)> {
        let migrated = self.exchange_of(id)?.scan.migrated.as_ref()?;
        Some((migrated.clone(), migrated.cluster_of(branch_of(peer)?)?))
    }

    /// Puts the offsets of a cluster into its part of a DeleteRecords.
    pub(crate) fn fill_in_migrated(&self, id: ExchangeId, part: &Part, body: &mut [u8]) {
        let Some(exchange) = self.exchange_of(id).filter(|e| e.rule.key == ApiKey::DELETE_RECORDS) else {
            return;
        };
        let Some((migrated, cluster)) = self.routed_by(id, part.peer) else { return };
        let view = View::new(&self.views, ChainIndex::HOME, Side::Produce);
        let cx = context(&view, &migrated, Some(cluster));
        let filled = numbers::request::fill_in(exchange.version, body, &exchange.scan, &part.chosen, &cx);
        debug_assert!(filled.is_ok(), "it was walked before");
    }

    /// The answer of a branch to a part of a request, as the client sees it.
    pub(crate) fn numbered_migrated(
        &mut self,
        id: ExchangeId,
        peer: Peer,
        answer: Answer,
    ) -> Result<Answer, DecodeError> {
        let Some(((migrated, cluster), exchange)) = self.routed_by(id, peer).zip(self.exchange_of(id)) else {
            return Ok(answer);
        };
        let view = View::new(&self.views, ChainIndex::HOME, exchange.side);
        let cx = context(&view, &migrated, Some(cluster));
        let (api, scan, mut body) =
            ((exchange.rule.key, exchange.version), &exchange.scan, Vec::from(answer));
        let may_end = api.0 == ApiKey::FETCH && !scan.asked.iter().all(Asked::is_plain);
        let mut cut = if may_end { numbers::cut::cut(api.1, &mut body, scan)? } else { Cut::default() };
        numbers::response::translate(api, &mut body, scan, &cx)?;
        numbers::migrated::response(api, &mut body, scan, (&migrated, cluster))?;
        if migrated.has_other_clusters(cluster)
            && let Some(exchange) = self.exchange(id)
        {
            // Another cluster of the chain may have what this one lacks, so the reader waits and is not led to the next span.
            cut.missing.drain(..).for_each(|number| exchange.scan.asked[number] = Asked::Nothing);
        }
        self.note_cut(id, &cut, &cx);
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
            from.is_some_and(|from| before.home().clusters.iter().any(|cluster| cluster.name == from))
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

/// The branches that get a partition; `None`: one of their clusters has lost the topic or records, and the client retries.
fn peers(
    migrated: &Migrated,
    key: ApiKey,
    scan: &Scan,
    number: usize,
    present: Peer,
) -> Option<SmallVec<[Peer; 2]>> {
    let partition = scan.partitions[number];
    let topic = scan.topics[partition.topic].name.as_deref()?;
    let Some(placement) = migrated.get(topic) else { return Some(smallvec![present]) };
    let mut all = migrated.one_log.clusters.clone();
    all.home = placement.on;
    let asked = scan.asked.get(number).unwrap_or(&Asked::Home);
    let log = migrated.one_log.logs.get(topic, partition.index);
    let mut clusters = asked.clusters(log, &all)?;
    clusters.retain(|cluster| *cluster != ClusterId::RETIRED);
    if clusters.is_empty() && *asked != Asked::Nothing {
        // Nothing is left to delete. The cluster of the first span that is read knows where the log begins.
        let first = log.and_then(|log| log.spans().iter().find(|span| span.is_read()));
        clusters.push(first.map_or(placement.on, |span| span.cluster));
    }
    let peer = |cluster| {
        let is_intact = migrated.is_intact(topic, cluster).unwrap_or(cluster == placement.on);
        // For a batch the branch decides: see `refuse_behind`.
        let is_behind =
            key != ApiKey::PRODUCE && cluster == placement.on && migrated.is_behind(topic, partition.index);
        migrated.chain_of(cluster).filter(|_| is_intact && !is_behind).map(peer_of)
    };
    clusters.into_iter().map(peer).collect()
}
