//! The first request of a transaction waits while topics of its producer migrate, and until the new cluster has renewed that producer. A first
//! batch also waits for the renewal of a producer that has its id from another chain or term.
//!
//! Clients would back off after an error: Java for 100 ms to 1 s, and franz-go for 250 ms or until its next metadata refresh. The
//! request waits in front of the branches, because its chain is not known yet. No later request of the connection is read meanwhile.
//! [`Holders::wait`](crate::producers::holders::Holders::wait) says why that does not hold up the migration.

use super::{
    partitions::{text, topic_id},
    peer_of,
};
use crate::{
    Now,
    access::acl::{Operation, Resource},
    limits,
    producers::{holders::Wait, producer_ids::ProducerIds},
    rules::transactions,
    session::{
        ExchangeId, Output, Session,
        pipeline::exchange::{Asked, State},
        stages::{Form, Hold, Request, Whole},
    },
    snapshot::{Barrier, ChainIndex},
};
use bytes::BytesMut;
use pointsman_wire::{
    ApiKey,
    cursor::{Cursor, Kind},
    edit::walk,
    tables::produce_request,
};

/// A request that waits.
#[derive(Debug)]
pub(super) struct Beginning {
    id: ExchangeId,
    frame: BytesMut,
    /// Where its body starts.
    at: usize,
    /// When it is looked at again.
    pub(super) until: Now,
}

/// The transactional id of a request that names topics and can be the first one of its transaction. It is the first field of each.
fn transactional_id(key: ApiKey, version: i16, body: &[u8]) -> Option<&str> {
    let can_begin = match key {
        // Most of them have a null there, which is one zero in these versions.
        ApiKey::PRODUCE => transactions::begins(key, version) && body.first() != Some(&0),
        _ => matches!(key, ApiKey::ADD_PARTITIONS_TO_TXN | ApiKey::TXN_OFFSET_COMMIT),
    };
    if !can_begin {
        return None;
    }
    let first = Cursor::new(key.request(version).ok()?, version, body.len()).next(body).ok()??;
    let Kind::Text { prefix, null: false } = first.kind else { return None };
    std::str::from_utf8(body.get(usize::from(prefix)..first.len)?).ok()
}

impl Session {
    /// Holds the first request of a transaction, before any of its partitions has left.
    pub(crate) fn hold_beginning(&mut self, request: &mut Request<'_, impl Form>) -> Result<(), Hold> {
        if request.form.first() == 0
            && self.waits_to_begin(request.id, request.form.head(), request.now, request.out)
        {
            return Err(Hold { asked: Asked::Beginning, until: request.now + limits::BEGINNING_POLL });
        }
        Ok(())
    }

    /// Takes a whole request through the stages of a mesh, and returns it unless it has to wait. Its body starts `at` in its frame.
    pub(super) fn pass_or_park(
        &mut self,
        id: ExchangeId,
        (frame, at): (BytesMut, usize),
        now: Now,
        out: &mut Output,
    ) -> Option<BytesMut> {
        let mut request = Request::new(id, self.exchange_of(id)?.api(), Whole::new(frame, at), now, out);
        let (passed, frame) = (self.mesh_stages(&mut request), request.form.frame);
        let Err(Hold { until, .. }) = passed else { return Some(frame) };
        self.exchange(id)?.state = State::Parked;
        self.mesh.as_deref_mut()?.beginning = Some(Beginning { id, frame, at, until });
        None
    }

    /// Sends the request that waits, if it may go now.
    pub(crate) fn retry_beginning(&mut self, now: Now, out: &mut Output) {
        let held = self.mesh.as_deref_mut().and_then(|mesh| mesh.beginning.take());
        if let Some(Beginning { id, frame, at, .. }) = held {
            self.distribute(id, frame, at, now, out);
            self.pipeline.weigh(id);
            self.flush(now, out);
        }
    }

    /// The renewal that a Produce of this transactional id needs on the chain of its first topic.
    fn renewal_of_batch(&self, id: ExchangeId, name: &str, body: &[u8], now: Now) -> Option<Wait> {
        let exchange = self.exchange_of(id).filter(|exchange| exchange.rule.key == ApiKey::PRODUCE)?;
        let of = &self.virtual_cluster;
        let holders = &of.home().commits.holders;
        let producer = holders.about_to_begin(name, now)?;
        // Only a large request has been scanned, and its `body` ends before the topics.
        let mut topic = exchange.scan.topics.first().and_then(|topic| topic.name.clone());
        if topic.is_none() {
            let walked = walk(
                ApiKey::PRODUCE.request(exchange.version).ok()?,
                exchange.version,
                body,
                |event, bytes| {
                    let by_name = || text(event, bytes, produce_request::TOPIC_DATA_NAME).map(Into::into);
                    let by_id =
                        || of.topic_ids.name(topic_id(event, bytes, produce_request::TOPIC_DATA_TOPIC_ID)?);
                    topic = topic.take().or_else(by_name).or_else(by_id);
                },
            );
            walked.ok()?;
        }
        let ids = of.branch(of.chain_of(&topic?)?).home().active.as_ref()?.producer_ids;
        let is_due = ids.is_of_another_term(producer.id) && holders.here(producer.id, ids.term()).is_none();
        is_due.then(|| Wait::Renewal { producer, term: ids.term() })
    }

    /// Whether a request has to wait, by the start of its body. Asks for the renewal that it waits for.
    fn waits_to_begin(&mut self, id: ExchangeId, body: &[u8], now: Now, out: &mut Output) -> bool {
        let exchange = self.exchange_of(id).filter(|of| now < of.received + limits::BEGINNING_WAIT);
        let Some((key, version)) = exchange.map(|of| (of.rule.key, of.version)) else { return false };
        let Some(name) = transactional_id(key, version, body) else { return false };
        let cut = match self.barrier() {
            Some(Barrier::Produces(_, topics)) => Some(&**topics),
            _ => None,
        };
        let holders = &self.virtual_cluster.home().commits.holders;
        let wait = holders.wait(name, transactions::begins(key, version), cut, now);
        let Some(wait) = wait.or_else(|| self.renewal_of_batch(id, name, body, now)) else {
            return false;
        };
        // Nothing is asked of a cluster for a transaction that is not the client's.
        let rights = self.virtual_cluster.acls.clone().map(|acls| self.rights(&acls));
        if rights.is_some_and(|of| !of.allows(Operation::Write, Resource::TransactionalId, name)) {
            return false;
        }
        let Wait::Renewal { producer, term } = wait else { return true };
        let chain = ChainIndex(ProducerIds::chain_of(term));
        // A branch that is busy may have sent half a frame to the coordinator.
        if self.branch(chain).is_some_and(|branch| branch.session.takes(false)) {
            self.on_branch(peer_of(chain), out, |branch, _, out| branch.renew_ahead(producer, now, out));
        }
        true
    }
}
