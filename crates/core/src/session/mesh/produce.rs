//! Large Produce requests to a mesh: while a request arrives, each partition becomes a request of its own to the branch of its chain, which
//! passes it on while it arrives there.

use super::{Branch, Mesh, Request, branch_of, partitions::unknown, peer_of};
use crate::{
    Now, limits,
    observe::signal::Signal,
    producers::producer_ids::ProducerIds,
    session::{
        ExchangeId, Output, Peer, Session,
        stream::produce::{Body, Incoming},
    },
    support::error,
};
use bytes::Bytes;
use pointsman_wire::ApiKey;

impl Mesh {
    /// Whether branches have passed on what has come, or need more of it: a batch header passes only whole.
    pub(crate) fn takes_pieces(&self) -> bool {
        self.each().all(|Branch { session, input, .. }| {
            input.is_empty() || !session.is_receiving() || session.reads()
        })
    }
}

impl Branch {
    /// Takes a request, or a piece of one. The first piece has the size of all.
    pub(super) fn feed(&mut self, bytes: Bytes) {
        if self.missing == 0 {
            let size = bytes.first_chunk::<4>().map_or(0, |prefix| u32::from_be_bytes(*prefix) as usize);
            if bytes.len() >= size + 4 {
                return self.waiting.push_back(Request {
                    frame: bytes.into(),
                    is_part: true,
                    ..Request::default()
                });
            }
            self.missing = size + 4;
            if Session::passes(ApiKey::PRODUCE.0, size) {
                self.session.begin(size);
            }
        }
        self.missing = self.missing.saturating_sub(bytes.len());
        self.input.extend_from_slice(&bytes);
        if self.missing == 0 && !self.session.is_receiving() {
            let frame = std::mem::take(&mut self.input);
            // Nothing waited when it began.
            self.waiting.push_front(Request { frame, is_part: true, ..Request::default() });
        }
    }

    /// Whether a request can begin that comes in pieces.
    fn is_free(&self) -> bool {
        self.waiting.is_empty() && self.missing == 0 && self.session.takes(true)
    }
}

impl Session {
    /// Decides where the records go that come next. Returns false if their chain takes none yet.
    pub(crate) fn settle_in_mesh(
        &mut self,
        incoming: &mut Incoming,
        body: &mut Body,
        records: &[u8],
        now: Now,
        out: &mut Output,
    ) -> bool {
        let number = self.last_partition(body.id);
        let passed = self.mesh_stages(&mut body.request(number, &[], now, out));
        if let Err(hold) = passed {
            if let Some(mesh) = self.mesh.as_deref_mut() {
                // Nothing of it has left, so a migration must not wait for it.
                mesh.moves.barrier_at = mesh.moves.barrier_at.min(body.id);
            }
            incoming.until = Some(hold.until);
            return false;
        }
        let Some(topic) = self.exchange_of(body.id).and_then(|exchange| exchange.scan.topics.last()) else {
            return true;
        };
        let (mut chain, mut code) = (self.virtual_cluster.chain_of_topic(topic), unknown(topic));
        incoming.until = None;
        body.has_route |= chain.is_some();
        if let Some(name) =
            topic.name.as_ref().filter(|name| self.virtual_cluster.is_moved(name, ApiKey::PRODUCE))
            && let Some(migrated) = self.virtual_cluster.migrated().cloned()
        {
            if migrated.holds(name) && self.mesh.as_ref().is_some_and(|mesh| body.id >= mesh.moves.barrier_at)
            {
                incoming.until = Some(now + limits::HOLD_POLL);
                return false;
            }
            if let Some(exchange) = self.exchange(body.id) {
                exchange.scan.migrated = Some(migrated);
            }
        }
        if self.follows_refused(body.id, records, now) && chain.is_some() {
            (chain, code) = (None, error::NOT_LEADER_OR_FOLLOWER);
        }
        match chain {
            Some(chain) => {
                // What was sent there before goes first.
                self.deliver(now, out);
                if self.branch(chain).is_some_and(|branch| !branch.is_free()) {
                    return false;
                }
                self.begin_part(incoming, body, peer_of(chain), out);
            }
            None => body.refused.entry(code).or_default().push(number),
        }
        body.undecided = false;
        if body.cursor.blob_left() == 0 {
            incoming.end_part(body, out);
        }
        true
    }

    /// Notes the batch that `records` begin with. Returns whether it would overtake one that was refused here.
    fn follows_refused(&mut self, id: ExchangeId, records: &[u8], now: Now) -> bool {
        let Some(scan) = self.pipeline.get_mut(id).map(|exchange| &mut *exchange.scan) else { return false };
        let Some((topic, partition)) = scan.topics.last().zip(scan.partitions.last_mut()) else {
            return false;
        };
        partition.note_batch(records);
        self.writes.first_batches().refuses(topic, partition, now)
    }

    /// Remembers a topic of a transaction. Only a known one, whose name takes no memory of its own.
    pub(crate) fn note_transaction_topic(&self, id: ExchangeId, producer: i64) {
        let known = self.exchange_of(id).and_then(|exchange| {
            self.topology(exchange.side).topics.get(exchange.scan.topics.first()?.name.as_ref()?)
        });
        if let Some(topic) = known {
            self.virtual_cluster.home().commits.holders.note_topic(producer, &topic.name);
        }
    }

    /// Logs a refused batch if its transaction is open on another chain. Since KIP-890 no AddPartitionsToTxn comes before it.
    pub(crate) fn report_second_chain(&self, id: ExchangeId, number: usize, producer: i64, out: &mut Output) {
        let signal = || {
            let chain = self.virtual_cluster.home();
            let holders = &chain.commits.holders;
            let other =
                self.virtual_cluster.cluster_of_other(ProducerIds::chain_of(holders.open_in(producer)?))?;
            let scan = &self.exchange_of(id)?.scan;
            let topic = scan.topics.get(scan.partitions.get(number)?.topic)?.name.as_deref()?;
            let name = holders.name_of(producer)?;
            Some(Signal::TransactionOverChains {
                virtual_cluster: self.virtual_cluster.name.clone(),
                id: (*name).into(),
                topic: (topic.into(), chain.last.as_ref()?.cluster.name.clone()),
                with: (holders.topic_of(&name), other.name.clone()),
            })
        };
        out.signals.extend(signal());
    }

    /// How many of so many bytes for a branch go to a broker as they are, and to which.
    pub(crate) fn movable_by_branch(&self, to: Peer, left: usize) -> Option<(Peer, usize)> {
        let chain = branch_of(to)?;
        let branch = self.mesh.as_deref()?.branches.get(chain.0)?.as_deref()?;
        let (peer, movable) = branch.session.movable().filter(|_| branch.input.is_empty())?;
        Some((Peer { chain: u32::try_from(chain.0).ok()?, ..peer }, movable.min(left)))
    }

    /// So many of them have been moved.
    pub(crate) fn moved_by_branch(&mut self, len: usize, out: &mut Output) {
        let Some(to) =
            self.incoming.as_ref().and_then(|incoming| incoming.to).filter(|_| self.mesh.is_some())
        else {
            return;
        };
        self.on_branch(to, out, |branch, _, out| branch.moved(len, out));
        let branch = branch_of(to).and_then(|chain| self.branch(chain));
        if let Some(branch) = branch {
            branch.missing = branch.missing.saturating_sub(len);
        }
    }
}
