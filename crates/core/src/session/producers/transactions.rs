//! Transactions over a switch: a producer without an open one is given an id of the active cluster, and notices nothing.
//!
//! Requests of transactions that began on another cluster never reach the active one. An abort succeeds: that cluster has nothing to
//! abort, and on the other one it ends by the copier, by its time-out, or when the transactional id comes back. A resent commit that is
//! known to have succeeded gets its answer again. Everything else is refused, so that nothing of the transaction is committed.

use crate::{
    Now,
    cluster::topology::CoordinatorKind,
    config::Replication,
    fleet::lockstep::Updates,
    observe::{metrics::CloseReason, signal::Signal},
    producers::holders::{Identity, Next},
    rules::{
        self, Fail, Side,
        request::PartitionRef,
        transactions::{self, END_GIVES_ID},
    },
    session::{
        ExchangeId, Output, Peer, Session,
        links::{Purpose, Renewal},
        output::close,
        refuse,
        stages::{Form, Request, Stop, Verdict, Whole},
    },
    support::error,
};
use bytes::BytesMut;
use pointsman_wire::{
    ApiKey,
    error::DecodeError,
    header,
    value::{self, Struct},
};
use std::{num::NonZero, ops::Range, time::Duration};

/// A Java client that has queued its commit behind this request wakes only at a network event. Unless this connection closes, it waits for
/// 30 s (`request.timeout.ms`).
fn wake(out: &mut Output) {
    let detail =
        "a transaction of another cluster was refused; its client opens a new connection at once".into();
    close(CloseReason::Switched, detail, out);
}

impl Session {
    /// Marks the batches as refused whose transaction must not reach the active cluster now.
    #[inline]
    pub(crate) fn check_transactional_batches(&mut self, request: &mut Request<'_, impl Form>) -> Verdict {
        let Some(exchange) = self.exchange_of(request.id) else { return Ok(()) };
        let (partitions, first) = (&exchange.scan.partitions, request.form.first());
        if partitions[first..].iter().any(|partition| partition.transactional.is_some()) {
            for number in first..partitions.len() {
                self.check_batch(request.id, number, request.now, request.out);
            }
        }
        Ok(())
    }

    /// Decides whether a request about a transaction goes to the active cluster. It may put another request in its place.
    pub(crate) fn check_transaction(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        let (id, frame, now, out) = (request.id, &mut request.form.frame, request.now, &mut *request.out);
        let Some(exchange) = self.exchange_of(id) else { return Ok(()) };
        let (key, version, scan) = (request.key, request.version, &exchange.scan);
        let chain = self.virtual_cluster.home();
        if let (ApiKey::INIT_PRODUCER_ID, Some(name)) = (key, scan.keys.first()) {
            if chain.replication.keeps_offsets() {
                return Err(self.refuse_transactions(out));
            }
            out.awaits = Some(Updates::ALL);
            if let Some(timeout) = scan.transaction_timeout {
                chain.commits.set_timeout(name, timeout);
            }
            return Ok(());
        }
        // Its group is on the other cluster, and would take the other log's offsets for this one's.
        let misled = key == ApiKey::TXN_OFFSET_COMMIT && self.is_apart();
        if !misled && !transactions::belongs(key) {
            return Ok(());
        }
        let (producer, foreign) = (scan.producer.filter(|_| !misled), scan.stale_producer);
        let committer = producer.filter(|_| scan.commits_transaction);
        if let Some(producer) = producer {
            self.note_topics(id, producer, 0..scan.topics.len(), now);
        }
        match producer.map(|producer| self.next(id, producer, foreign, (key, version), now, out)) {
            Some(Ok(())) => {
                if let Some((producer, term)) = committer.zip(self.serving(Side::Produce)) {
                    self.virtual_cluster.home().commits.holders.committing(producer, term.producer_ids);
                }
                Ok(())
            }
            Some(Err(code)) if code == transactions::later(key) => Err(self.refuse_transaction(id, code)),
            _ => self.end_lost_transaction(id, frame, out),
        }
    }

    /// Whoever asks for positions, or sets them without a transaction, may take over from the group's [committers](crate::producers::committers).
    pub(crate) fn end_claims(&self, request: &mut Request<'_, Whole>) -> Verdict {
        let (committers, Some(exchange)) =
            (&self.virtual_cluster.home().commits.committers, self.exchange_of(request.id))
        else {
            return Ok(());
        };
        if !exchange.scan.keys.iter().any(|group| committers.watches(group)) {
            return Ok(());
        }
        let body = exchange.decode(&request.form.frame).unwrap_or_default();
        // Monitors ask for all topics.
        for group in rules::commits::groups(&body)
            .filter(|group| !rules::commits::is_all(group) || body.bool("RequireStable"))
        {
            request.out.awaits = request.out.awaits.max(committers.fetched(group.str("GroupId")));
        }
        Ok(())
    }

    /// Answers a request of a transaction that the active cluster does not know.
    fn end_lost_transaction(&mut self, id: ExchangeId, frame: &mut BytesMut, out: &mut Output) -> Verdict {
        let Some(exchange) = self.exchange_of(id) else { return Err(Stop::Answer(Struct::new())) };
        let (key, version, scan) = (exchange.rule.key, exchange.version, &exchange.scan);
        let commits = &self.virtual_cluster.home().commits;
        let code = match scan.ends_for.and(scan.producer) {
            Some(producer) if !scan.commits_transaction => {
                commits.ended(producer);
                commits.offsets.take(producer);
                0
            }
            Some(producer) if let Some(next) = self.repeated_commit(producer) => {
                commits.settled(producer.id);
                return Err(Stop::Answer(
                    Struct::new().with("ProducerId", next.id).with("ProducerEpoch", next.epoch),
                ));
            }
            Some(producer) if commits.may_have_committed(producer) => transactions::in_doubt(version),
            _ => self.client.quirks.lost_transaction(key, version),
        };
        if key == ApiKey::END_TXN && !scan.commits_transaction && version >= END_GIVES_ID {
            *frame = self.renew(id, frame)?;
            return Ok(());
        }
        if key == ApiKey::ADD_PARTITIONS_TO_TXN && self.pipeline.len() == 1 {
            wake(out);
        }
        Err(self.refuse_transaction(id, code))
    }

    /// What a producer goes on with that resends a commit of a former cluster. A failover may have left that out of a replicated log.
    fn repeated_commit(&self, producer: Identity) -> Option<Identity> {
        let (chain, ids) = (self.virtual_cluster.home(), self.serving(Side::Produce)?.producer_ids);
        let (term, next) = chain.commits.holders.repeated_commit(producer)?;
        let replicated = chain.one_log.as_ref().filter(|_| chain.replication == Replication::Asynchronous);
        let is_kept = replicated.is_none_or(|logs| {
            ids.follows(term)
                && logs.topics.handed_over().is_some_and(|left| ids.in_term(left).term() == term)
        });
        is_kept.then_some(next)
    }

    /// The answer with this error, at each partition where there are some.
    fn refuse_transaction(&self, id: ExchangeId, code: i16) -> Stop {
        let exchange = self.exchange_of(id).filter(|exchange| !exchange.scan.partitions.is_empty());
        match exchange.map(|exchange| (exchange, exchange.rule.fail)) {
            Some((exchange, Fail::Partitions(shape, _))) => {
                let api = (exchange.rule.key, exchange.version);
                refuse::partitions(api, shape, &exchange.scan, None, code, None).into()
            }
            _ => Stop::Answer(Struct::new().with("ErrorCode", code)),
        }
    }

    /// Decides whether the batch of a partition may go to the active cluster, if it belongs to a transaction.
    fn check_batch(&mut self, id: ExchangeId, number: usize, now: Now, out: &mut Output) {
        let Some(exchange) = self.exchange_of(id) else { return };
        let concerned = |p: &&PartitionRef| p.transactional.is_some() && p.refused.is_none();
        let Some(partition) = exchange.scan.partitions.get(number).filter(concerned) else { return };
        let (Some(batch), version) = (partition.producer, exchange.version) else { return };
        let producer = Identity { id: batch.id, epoch: batch.epoch };
        self.note_topics(id, producer, partition.topic..partition.topic + 1, now);
        let Some(view) = self.view_of(id) else { return };
        let cx = view.context();
        let foreign = cx.is_foreign(producer.id)
            && cx.renewed(producer.id).is_none_or(|renewed| renewed.epoch != producer.epoch);
        let holders = &cx.chain.commits.holders;
        if !foreign && cx.is_foreign(producer.id) && !self.decide_base(id, number, &cx, now) {
            return;
        }
        let refused = self.next(id, producer, foreign, (ApiKey::PRODUCE, version), now, out).err();
        out.awaits = out.awaits.max(holders.last_update(producer.id));
        if refused.is_some() {
            self.report_second_chain(id, number, producer.id, out);
        }
        let refused = refused.map(|code| self.batch_error(code, version));
        if let Some(partition) = self.exchange(id).and_then(|e| e.scan.partitions.get_mut(number)) {
            partition.refused = refused.and_then(NonZero::new);
        }
    }

    /// The error that the client gets for a refused batch. After CONCURRENT_TRANSACTIONS franz-go resends only at its next metadata
    /// refresh, every 5 s. After an error that names the leader (KIP-951) it only backs off.
    fn batch_error(&self, code: i16, version: i16) -> i16 {
        let gets_hint = self.client.quirks.needs_leader_hint(version);
        if gets_hint && code == transactions::later(ApiKey::PRODUCE) {
            error::NOT_LEADER_OR_FOLLOWER
        } else {
            code
        }
    }

    /// In a mesh: remembers for migrations that a producer uses these topics of a request. Clients can invent names, so only known ones count.
    fn note_topics(&self, id: ExchangeId, producer: Identity, topics: Range<usize>, now: Now) {
        let Some(exchange) = self.exchange_of(id).filter(|_| self.client.is_branch) else { return };
        let named = exchange.scan.topics.get(topics).unwrap_or_default();
        let known = &self.topology(exchange.side).topics;
        for topic in named.iter().filter_map(|topic| known.get(topic.name.as_ref()?)) {
            self.virtual_cluster.home().commits.holders.uses(producer, &topic.name, now);
        }
    }

    /// Whether a request of a transaction goes on, or the error that it is answered with.
    fn next(
        &mut self,
        id: ExchangeId,
        producer: Identity,
        foreign: bool,
        (key, version): (ApiKey, i16),
        now: Now,
        out: &mut Output,
    ) -> Result<(), i16> {
        let Some(ids) = self.view_of(id).map(|view| view.context().active.producer_ids) else {
            return Ok(());
        };
        if foreign && ids.pass() {
            return Err(self.client.quirks.lost_transaction(key, version));
        }
        let begins = transactions::begins(key, version);
        let commits = self.virtual_cluster.home().commits.clone();
        // Its successor may have begun on another chain, and this one would know nothing of that when their topic returns.
        if key == ApiKey::PRODUCE
            && self.virtual_cluster.migrated().is_some()
            && commits.holders.is_replaced(producer)
        {
            return Err(error::INVALID_PRODUCER_EPOCH);
        }
        match commits.holders.next(producer, ids.term(), foreign, begins, now) {
            Next::Pass => {
                if key != ApiKey::PRODUCE {
                    let renewal = || commits.holders.renewal_number(producer);
                    self.writes.liveness.note_passed(producer, ids.term(), renewal);
                }
                out.signals.extend(commits.holders.has_unsaved_renewals().then_some(Signal::Renewed));
                if self.client.is_branch && begins {
                    self.note_transaction_topic(id, producer.id);
                }
                return Ok(());
            }
            Next::Lost => return Err(self.client.quirks.lost_transaction(key, version)),
            Next::Later => self.writes.claimed = commits.holders.has_claim(producer).then_some(producer),
            Next::Renew(transactional_id) => self.ask_identity(id, producer, &transactional_id, out),
        }
        if key == ApiKey::PRODUCE {
            commits.holders.refused_batch(producer.id, now);
        } else {
            self.writes.liveness.note_deferred(producer, ids.term());
        }
        Err(transactions::later(key))
    }

    /// Asks for the renewal that a refused request has claimed, so that its retry finds it done.
    pub(crate) fn renew_claimed(&mut self, now: Now, out: &mut Output) {
        // A request that is coming in may have sent half a frame to the coordinator.
        let claimed = self.writes.claimed.take().filter(|_| self.incoming.is_none());
        if let Some(producer) =
            claimed.filter(|of| self.virtual_cluster.home().commits.holders.has_claim(*of))
        {
            self.renew_ahead(producer, now, out);
        }
    }

    /// Renews a producer whose request waits in front of the branches, or will be retried. Does nothing while an answer to that is due.
    pub(crate) fn renew_ahead(&mut self, producer: Identity, now: Now, out: &mut Output) {
        let is_step = |purpose: &Purpose| matches!(purpose, Purpose::Coordinator { .. } | Purpose::Renew(_));
        if self.links.values().any(|link| link.due().any(is_step)) {
            return;
        }
        let Some(term) = self.view(Side::Produce).map(|view| view.context().active.producer_ids.term())
        else {
            return;
        };
        let holders = &self.virtual_cluster.home().commits.holders;
        let due = holders.renews_ahead(producer, term, now);
        if due.is_some() {
            out.awaits = out.awaits.max(holders.last_update(producer.id));
        }
        if let Some(transactional_id) = due {
            self.ask_identity(self.pipeline.ids().end, producer, &transactional_id, out);
        }
    }

    /// Asks the active cluster for an id in the name of a producer of another term. `id`: its request, which may be still to come.
    fn ask_identity(&mut self, id: ExchangeId, producer: Identity, transactional_id: &str, out: &mut Output) {
        const KIND: CoordinatorKind = CoordinatorKind::Transaction;
        let side = self.exchange_of(id).map_or(Side::Produce, |exchange| exchange.side);
        let Some(view) = self.view(side) else { return };
        let cx = view.context();
        let commits = &cx.chain.commits;
        let known = cx.active.cluster.topology.coordinator(KIND, transactional_id);
        let Some(node) = known.filter(|node| cx.topology.brokers.contains_key(node)) else {
            commits.holders.renewed(producer, 0, None);
            return self.ask_coordinators(id, KIND, &[transactional_id].into_iter().collect(), &cx, out);
        };
        let newest = cx.virtual_cluster.api_versions.newest(ApiKey::INIT_PRODUCER_ID);
        let Some(version) = newest else { return };
        let body = init_producer_id(transactional_id, commits.timeout(transactional_id));
        let to = cx.peer(node);
        let renewal = Renewal { producer, transactional_id: transactional_id.into(), version };
        let frame = |correlation| {
            value::encode_request(ApiKey::INIT_PRODUCER_ID.0, version, correlation, Some("pointsman"), &body)
        };
        self.ask(to, Purpose::Renew(renewal), frame, out);
    }

    /// Handles the active cluster's answer to a renewal.
    pub(crate) fn identity_response(
        &self,
        peer: Peer,
        renewal: &Renewal,
        frame: BytesMut,
    ) -> Result<(), DecodeError> {
        let Renewal { producer, transactional_id, version } = renewal;
        let (_, body) =
            value::decode_response(ApiKey::INIT_PRODUCER_ID.0, *version, &frame.freeze().slice(4..))?;
        let Some(cx) = self.views.of(peer) else { return Ok(()) };
        let (active, holders) = (cx.active, &cx.chain.commits.holders);
        let here = Identity { id: body.int("ProducerId"), epoch: body.i16("ProducerEpoch") };
        match body.i16("ErrorCode") {
            0 => holders.renewed(*producer, active.producer_ids.term(), Some(here)),
            error if transactions::is_final(error) => holders.forget(producer.id),
            _ => {
                let topology = &active.cluster.topology;
                topology.set_coordinator(CoordinatorKind::Transaction, transactional_id, None);
                holders.renewed(*producer, 0, None);
            }
        }
        Ok(())
    }

    /// Takes in what a coordinator has answered to a request about a transaction: who holds its id, and whether it is open.
    pub(crate) fn note_transaction(&self, id: ExchangeId, frame: &BytesMut, now: Now) {
        let Some(exchange) = self.exchange_of(id) else { return };
        let (key, version, scan) = (exchange.rule.key, exchange.version, &exchange.scan);
        let concerned = key == ApiKey::INIT_PRODUCER_ID || transactions::belongs(key);
        let (Some(name), true) = (scan.keys.first(), concerned) else { return };
        let Ok((_, body)) = value::decode_response(key.0, version, &frame.clone().freeze().slice(4..)) else {
            return;
        };
        let commits = &self.virtual_cluster.home().commits;
        let (error, producer) = (body.i16("ErrorCode"), scan.producer);
        if let Some(producer) = producer.filter(|_| key == ApiKey::END_TXN && transactions::settles(error)) {
            commits.ended(producer);
        }
        let added = body.structs("ResultsByTopicV3AndBelow").flat_map(|t| t.structs("ResultsByPartition"));
        let refused = error != 0 || added.into_iter().any(|p| p.i16("PartitionErrorCode") != 0);
        let Some(ids) = self.serving(exchange.side).map(|a| a.producer_ids).filter(|_| !refused) else {
            return;
        };
        // With these the client goes on.
        let given = Identity { id: body.int("ProducerId"), epoch: body.i16("ProducerEpoch") };
        let gives = key == ApiKey::INIT_PRODUCER_ID || (key == ApiKey::END_TXN && version >= END_GIVES_ID);
        let given = ids.given(given.id).map(|id| Identity { id, ..given }).filter(|g| gives && g.id >= 0);
        let Some(holder) = given.or(producer) else { return };
        let is_new = key == ApiKey::INIT_PRODUCER_ID && exchange.stands_for.is_none() && !scan.stale_producer;
        if is_new && self.client.is_branch {
            commits.holders.replace(name, holder.id);
        }
        // TxnOffsetCommit goes to the coordinator of its group.
        if key != ApiKey::TXN_OFFSET_COMMIT {
            if producer.is_some_and(|producer| {
                key != ApiKey::INIT_PRODUCER_ID && commits.holders.name(producer).is_none()
            }) {
                commits.miss_timeout(name, ids.term());
            }
            let timeout = u64::try_from(commits.timeout(name)).unwrap_or(0);
            commits.holders.holds(name, holder, Duration::from_millis(timeout), now);
        }
        if transactions::begins(key, version) {
            commits.holders.opened(holder, ids.term(), now);
        } else if let Some(producer) = producer.filter(|_| scan.commits_transaction) {
            // A renewed producer has got the id of its renewal, with the next epoch.
            let epoch =
                if producer.id == holder.id { producer.epoch } else { holder.epoch.saturating_sub(1) };
            commits.holders.note_commit(holder, ids.term(), epoch);
        }
    }

    /// Each cluster assigns its own producer ids for transactions, and must get them back unchanged. In a log that is copied byte for byte,
    /// two producers could then share one id.
    fn refuse_transactions(&self, out: &mut Output) -> Stop {
        out.signals.push(Signal::TransactionsRefused { virtual_cluster: self.virtual_cluster.name.clone() });
        let answer = Struct::new()
            .with("ErrorCode", error::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
            .with("ProducerId", -1)
            .with("ProducerEpoch", -1);
        Stop::Answer(answer)
    }

    /// The answer to an abort names the producer id to go on with, so the active cluster is asked for one.
    fn renew(&mut self, id: ExchangeId, frame: &[u8]) -> Result<BytesMut, Stop> {
        let offered = self.virtual_cluster.api_versions.newest(ApiKey::INIT_PRODUCER_ID).unwrap_or(-1);
        let commits = self.virtual_cluster.home().commits.clone();
        let client = header::request_header(&frame[4..]).ok().and_then(|h| h.client_id);
        let client = client.and_then(|id| std::str::from_utf8(id).ok());
        let nothing = || Stop::Answer(Struct::new());
        let exchange = self.exchange(id).ok_or_else(nothing)?;
        let transactional_id = exchange.scan.keys.first().unwrap_or_default();
        let body = init_producer_id(transactional_id, commits.timeout(transactional_id));
        let request = value::encode_request(ApiKey::INIT_PRODUCER_ID.0, offered, 0, client, &body);
        let (Ok(request), Some(rule)) = (request, rules::rule(ApiKey::INIT_PRODUCER_ID.0)) else {
            return Err(nothing());
        };
        exchange.stands_for = Some((exchange.rule.key, exchange.version));
        (exchange.rule, exchange.version) = (rule, offered);
        Ok(BytesMut::from(&request[..]))
    }
}

/// The request for a new id.
fn init_producer_id(transactional_id: &str, timeout_ms: i32) -> Struct {
    Struct::new()
        .with("TransactionalId", transactional_id)
        .with("TransactionTimeoutMs", timeout_ms)
        .with("ProducerId", -1)
        .with("ProducerEpoch", -1)
}
