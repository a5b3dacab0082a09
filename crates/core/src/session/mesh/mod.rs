//! A client connection to a mesh: one session with each chain, behind the one that the client sees.
//!
//! ```text
//!                               ┌─▶ branch: a session with chain 0 ─▶ its brokers
//!  client ─▶ session ─▶ split ──┼─▶ branch: a session with chain 1 ─▶ its brokers
//!            login, rights, ◀── merge                …
//!            order of answers
//! ```
//!
//! A branch knows of no other chain. So each chain fails over, is drained and keeps its groups and transactions as it does without a mesh, and
//! a client without a mesh has no branches. To the session that the client sees, a branch is like a broker: it has a [`Peer`] and a
//! [`Link`](super::links::Link), and answers in the order of the requests. What passes between the two is in virtual identifiers.

mod beginning;
mod fetch;
mod moves;
mod partitions;
mod produce;
mod rerouting;

use super::{
    Outgoing, Output, Peer, Session, Switched,
    access::authorization::decoded,
    links::{Poll, Purpose, correlation_id},
    output::close,
    pipeline::exchange::{Asker, ExchangeId, State},
    split::{answers, merge::Answer},
};
use crate::{
    Now,
    observe::metrics::CloseReason,
    rules::{
        Route, Side, admission,
        mesh::{self, Asked, ShareCell, Way},
        round::{Hints, Next},
        side,
    },
    snapshot::{ChainIndex, VirtualCluster},
    support::error,
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{
    error::{DecodeError, EncodeError},
    header, value,
};
use std::{collections::VecDeque, sync::Arc};

/// The [`Peer::chain`] of every branch. That of a broker is an index into [`Mesh::branches`], which only this module sets. So whatever its
/// term and node id are, a frame for a broker is never taken for one to a branch.
const BRANCH: u32 = u32::MAX;
/// The error message for a request about a single cluster.
const ONE_CLUSTER: &str =
    "this request is about one cluster, and this address stands for several: send it to the cluster itself";

/// The branches of a client connection.
#[derive(Debug, Default)]
pub(crate) struct Mesh {
    /// By chain. A branch begins when the client first needs its chain.
    branches: Vec<Option<Box<Branch>>>,
    /// The chains that have a branch, in ascending order. Requests visit only these, so unused chains cost them nothing.
    begun: Vec<ChainIndex>,
    /// What they have answered, to be looked at.
    replies: VecDeque<(ChainIndex, Bytes)>,
    share: ShareCell,
    moves: moves::Moves,
    /// The first request of a transaction, if it waits for a migration or a renewal.
    beginning: Option<beginning::Beginning>,
    /// Memory that is used again.
    effects: Output,
    sends: Vec<Outgoing>,
}

#[derive(Debug)]
struct Branch {
    session: Session,
    /// Requests that it does not take yet.
    waiting: VecDeque<Request>,
    /// A request that comes in pieces, as far as it has come and is not passed on.
    input: BytesMut,
    /// Bytes of it that are still to come.
    missing: usize,
}

#[derive(Debug, Default)]
struct Request {
    frame: BytesMut,
    /// Other chains have the rest of it, which does not wait for a switch of this one.
    is_part: bool,
    hints: Hints,
}

/// A branch, as something that requests are sent to.
fn peer_of(chain: ChainIndex) -> Peer {
    Peer { since: u64::MAX, node: i32::try_from(chain.0).unwrap_or(i32::MAX), chain: BRANCH }
}

/// The chain of a branch; `None`: it is a broker.
fn branch_of(peer: Peer) -> Option<ChainIndex> {
    (peer.chain == BRANCH).then_some(ChainIndex(peer.node.cast_unsigned() as usize))
}

impl Branch {
    /// Passes on what waits. `is_reconciling`: see [`Session::is_reconciling`].
    fn run(&mut self, is_reconciling: bool, now: Now, out: &mut Output) {
        if self.session.is_receiving() {
            self.session.receive(&mut self.input, now, out);
        }
        if self.missing > 0 {
            // The request that is still arriving was sent first.
            return;
        }
        let takes = if is_reconciling { Session::has_room } else { Session::takes };
        while let Some(next) = self.waiting.pop_front_if(|next| takes(&self.session, next.is_part)) {
            self.session.serve(next, now, out);
        }
    }
}

impl Mesh {
    pub(crate) fn of(virtual_cluster: &VirtualCluster) -> Option<Box<Self>> {
        virtual_cluster.routes.as_ref()?;
        let branches = virtual_cluster.chains.iter().map(|_| None).collect();
        Some(Box::new(Self { branches, ..Self::default() }))
    }

    /// Whether no request waits for its chain. Later ones would overtake it.
    pub(crate) fn accepts(&self) -> bool {
        let holds = self.moves.held.is_some() || self.beginning.is_some();
        !holds && self.each().all(|branch| branch.waiting.is_empty())
    }

    /// When a request that waits in front of the branches is looked at again.
    pub(crate) fn deadline(&self) -> Option<Now> {
        self.beginning.as_ref().map(|held| held.until)
    }

    fn each(&self) -> impl Iterator<Item = &Branch> {
        self.begun.iter().filter_map(|chain| self.branches[chain.0].as_deref())
    }

    pub(crate) fn sessions(&self) -> impl Iterator<Item = &Session> {
        self.each().map(|branch| &branch.session)
    }

    /// The branch that a broker belongs to, and the broker as it knows it.
    pub(crate) fn session_of(&self, peer: Peer) -> Option<(&Session, Peer)> {
        let branch = self.branches.get(peer.chain as usize)?.as_ref()?;
        Some((&branch.session, Peer { chain: 0, ..peer }))
    }

    /// Takes over what a branch wants done.
    fn take_effects(&mut self, chain: ChainIndex, out: &mut Output) {
        let Self { effects, replies, .. } = self;
        let number = u32::try_from(chain.0).unwrap_or(u32::MAX);
        let known_here = |peer: Peer| Peer { chain: number, ..peer };
        let sends = effects.sends.drain(..);
        out.sends.extend(sends.map(|sent| Outgoing { to: known_here(sent.to), ..sent }));
        out.drop_links.extend(effects.drop_links.drain(..).map(known_here));
        out.signals.append(&mut effects.signals);
        replies.extend(effects.replies.drain(..).map(|frame| (chain, frame)));
        effects.of_produces = false;
        out.awaits = out.awaits.max(effects.awaits.take());
        if let Some(why) = effects.close.take() {
            out.close_for(why);
        }
    }
}

impl Session {
    /// Whether a branch takes another request. `is_part`: see [`Request::is_part`].
    fn takes(&self, is_part: bool) -> bool {
        !self.is_settling() && self.has_room(is_part)
    }

    /// As [`takes`](Self::takes), even if its cluster settles.
    fn has_room(&self, is_part: bool) -> bool {
        let busy = self.is_routing() || self.incoming.is_some();
        !busy && (is_part || !self.is_switching()) && !self.pipeline.is_full()
    }

    /// The generation in which consumers came to the cluster that serves them; 0: none does.
    fn consumers_since(&self) -> u64 {
        self.serving(Side::Consume).map_or(0, |term| term.since)
    }

    /// Takes a request that the client's session has looked at.
    fn serve(
        &mut self,
        Request { frame, hints: Hints { offsets_since, on_cluster, signature }, .. }: Request,
        now: Now,
        out: &mut Output,
    ) {
        let Ok(header) = header::request_header(&frame[4..]) else { return };
        let (key, version, correlation, len) =
            (header.key, header.version, header.correlation_id, header.len);
        let side = side::of_request(key, &frame);
        if let Some((id, _)) = self.admit(key, version, side, correlation, now, out) {
            if (on_cluster.is_some() || signature.is_some())
                && let Some(exchange) = self.exchange(id)
            {
                (exchange.scan.on_cluster, exchange.signature) = (on_cluster, signature);
            }
            if offsets_since.is_some_and(|since| since != self.consumers_since()) {
                // It has waited for a switch, and its offsets mean nothing on the cluster that follows.
                self.dispatch_nowhere(id, frame, 4 + len, now, out);
            } else {
                self.dispatch(id, frame, 4 + len, now, out);
            }
            self.pipeline.weigh(id);
        }
        self.flush(now, out);
    }

    /// Sends a request, whose body starts `at` in its frame, to the chains that it concerns.
    pub(crate) fn distribute(
        &mut self,
        id: ExchangeId,
        frame: BytesMut,
        at: usize,
        now: Now,
        out: &mut Output,
    ) {
        let Some(rule) = self.exchange_of(id).map(|exchange| exchange.rule) else { return };
        let Some(frame) = self.pass_or_park(id, (frame, at), now, out) else { return };
        match (mesh::way(rule.key.0), rule.route) {
            (Way::Partitions, Route::Leaders(shape)) => self.send_partitions(id, shape, frame, at, now, out),
            (Way::AsIs | Way::Partitions, _) => {
                self.send_to_chain(id, self.virtual_cluster.live_or_other(ChainIndex::HOME), frame, out);
            }
            (way, _) => self.ask_chains(id, way, frame, at, now, out),
        }
    }

    /// Serves a request, whose body starts `at` in its frame, that is not about partitions.
    fn ask_chains(
        &mut self,
        id: ExchangeId,
        way: Way,
        frame: BytesMut,
        at: usize,
        now: Now,
        out: &mut Output,
    ) {
        let Some(exchange) = self.exchange_of(id) else { return };
        let (key, version) = (exchange.rule.key, exchange.version);
        let frame = frame.freeze();
        let request = match decoded(key.0, version, &frame, at) {
            Ok(request) => request,
            Err(why) => return out.close_for(why),
        };
        let acls = self.virtual_cluster.acls.clone();
        let rights = acls.map(|acls| self.rights(&acls));
        let Some(mesh) = &self.mesh else { return };
        let asked = Asked {
            key,
            version,
            virtual_cluster: self.virtual_cluster.clone(),
            slot: self.client.slot,
            connection: self.client.number,
            rights,
            full_heartbeat_error: self.client.quirks.full_heartbeat_error,
            recovered: None,
            now,
        };
        let next = match way {
            Way::Split(begin) | Way::Merged(begin) | Way::OneChain(begin) => {
                mesh::serve(begin, &asked, request)
            }
            Way::ShareSession => mesh.share.begin(&asked, request),
            _ => Next::Answer(admission::refusal(key.0, &request, error::INVALID_REQUEST, ONE_CLUSTER)),
        };
        if let Next::Pass(chain) = next {
            return self.send_to_chain(id, chain, frame.into(), out);
        }
        let client = header::request_header(&frame[4..]).ok().and_then(|header| header.client_id);
        let client = client.and_then(|id| std::str::from_utf8(id).ok()).map(str::to_owned);
        self.follow(id, next, Asker { client, reply: None }, None, now, out);
    }

    /// As [`ask`](Self::ask), to a branch.
    pub(crate) fn ask_branch(
        &mut self,
        chain: ChainIndex,
        hints: Hints,
        purpose: Purpose,
        frame: impl FnOnce(i32) -> Result<Vec<u8>, EncodeError>,
        out: &mut Output,
    ) -> bool {
        let Some(frame) = self.links.entry(peer_of(chain)).or_default().own_request(purpose, frame) else {
            return false;
        };
        self.enqueue(chain, Request { frame: frame.into(), is_part: false, hints }, out);
        true
    }

    /// The session that has the connection to a broker, and the broker as that one knows it.
    pub(crate) fn branch_of(&self, peer: Peer) -> Option<(&Session, Peer)> {
        self.mesh.as_deref()?.session_of(peer)
    }

    /// The session with a chain; it begins if there is none yet.
    fn branch(&mut self, chain: ChainIndex) -> Option<&mut Branch> {
        let Mesh { branches, begun, .. } = self.mesh.as_deref_mut()?;
        let place = branches.get_mut(chain.0)?;
        if place.is_none() {
            begun.push(chain);
            begun.sort_unstable();
            let virtual_cluster = self.virtual_cluster.branch(chain).clone();
            let mut session = Session::new(virtual_cluster, self.client.slot, self.metrics.clone());
            session.client.is_branch = true;
            let name = self.virtual_cluster.routes.as_ref().and_then(|routes| routes.chain_names.get(&chain));
            session.client.chain_apis = name.map(|name| self.metrics.chain_apis.of(name));
            session.activity = self.activity.clone();
            session.client.quirks = self.client.quirks;
            session.awaiting.is_exempt = self.awaiting.is_exempt;
            session.access = self.access.of_branch();
            session.writes = self.writes.of_branch();
            *place = Some(Box::new(Branch {
                session,
                waiting: VecDeque::new(),
                input: BytesMut::new(),
                missing: 0,
            }));
        }
        place.as_deref_mut()
    }

    /// Does something with a branch, or with the one that a broker belongs to. That one knows the broker without its chain.
    pub(crate) fn on_branch<T>(
        &mut self,
        peer: Peer,
        out: &mut Output,
        act: impl FnOnce(&mut Session, Peer, &mut Output) -> T,
    ) -> Option<T> {
        let chain = branch_of(peer).unwrap_or(ChainIndex(peer.chain as usize));
        let mesh = self.mesh.as_deref_mut()?;
        let branch = mesh.branches.get_mut(chain.0)?.as_deref_mut()?;
        let done = act(&mut branch.session, Peer { chain: 0, ..peer }, &mut mesh.effects);
        mesh.take_effects(chain, out);
        Some(done)
    }

    /// Runs a function on the session of every branch.
    pub(crate) fn on_branches(
        &mut self,
        out: &mut Output,
        mut act: impl FnMut(&mut Session, ChainIndex, &mut Output),
    ) {
        let Some(mesh) = self.mesh.as_deref_mut() else { return };
        for at in 0..mesh.begun.len() {
            let chain = mesh.begun[at];
            if let Some(branch) = mesh.branches[chain.0].as_deref_mut() {
                act(&mut branch.session, chain, &mut mesh.effects);
                mesh.take_effects(chain, out);
            }
        }
    }

    /// Hands requests on to branches, and takes in what they answer, until nothing is left to be done.
    pub(crate) fn deliver(&mut self, now: Now, out: &mut Output) {
        if self.mesh.is_none() {
            return;
        }
        loop {
            self.hand_on(out);
            let is_reconciling = self.is_reconciling();
            let Some(mesh) = self.mesh.as_deref_mut() else { return };
            for at in 0..mesh.begun.len() {
                let chain = mesh.begun[at];
                let Some(branch) = mesh.branches[chain.0].as_deref_mut() else { continue };
                if !branch.waiting.is_empty() || branch.session.is_receiving() {
                    branch.run(is_reconciling, now, &mut mesh.effects);
                    mesh.take_effects(chain, out);
                }
            }
            let Some((chain, frame)) = mesh.replies.pop_front() else { return };
            if let Err(error) = self.branch_response(chain, frame, now, out) {
                close(CloseReason::BadResponse, format!("an answer of a chain: {error}"), out);
            }
            self.flush(now, out);
        }
    }

    /// Gives branches what was sent to them.
    pub(crate) fn hand_on(&mut self, out: &mut Output) {
        if self.mesh.is_none() || !out.sends.iter().any(|sent| branch_of(sent.to).is_some()) {
            return;
        }
        let mut sends =
            self.mesh.as_deref_mut().map(|mesh| std::mem::take(&mut mesh.sends)).unwrap_or_default();
        std::mem::swap(&mut out.sends, &mut sends);
        for sent in sends.drain(..) {
            match branch_of(sent.to) {
                Some(chain) => {
                    if let Some(branch) = self.branch(chain) {
                        branch.feed(sent.frame);
                    }
                }
                None => out.sends.push(sent),
            }
        }
        if let Some(mesh) = self.mesh.as_deref_mut() {
            mesh.sends = sends;
        }
    }

    /// Sends a request to one chain as it is. The answer comes with the client's correlation id.
    fn send_to_chain(&mut self, id: ExchangeId, chain: ChainIndex, frame: BytesMut, out: &mut Output) {
        let peer = peer_of(chain);
        let Some(exchange) = self.exchange(id) else { return };
        let silent = exchange.scan.no_response;
        exchange.state = if silent { State::Silent } else { State::Whole };
        exchange.tried.push(peer);
        let purpose = (!silent).then_some(Purpose::Exchange { id, poll: None });
        let correlation = exchange.correlation;
        self.links.entry(peer).or_default().note_as(correlation, purpose);
        self.enqueue(chain, Request { frame, ..Request::default() }, out);
    }

    /// Gives a branch a request, behind all that its link has noted before.
    fn enqueue(&mut self, chain: ChainIndex, request: Request, out: &mut Output) {
        self.hand_on(out);
        if let Some(branch) = self.branch(chain) {
            branch.waiting.push_back(request);
        }
    }

    /// Takes the next answer of a branch, which is the one to the oldest request that it has not answered.
    fn branch_response(
        &mut self,
        chain: ChainIndex,
        frame: Bytes,
        now: Now,
        out: &mut Output,
    ) -> Result<(), DecodeError> {
        let peer = peer_of(chain);
        let link = self.links.entry(peer).or_default();
        // An empty frame says that no cluster can answer. Nothing of it reaches the client.
        let purpose =
            if frame.is_empty() { link.skip() } else { Some(link.answered(correlation_id(&frame)?)?) };
        match purpose {
            Some(Purpose::Call { id, number, api: (key, version), .. }) => {
                let answer =
                    (!frame.is_empty()).then(|| value::decode_response(key.0, version, &frame.slice(4..)));
                self.call_answered(
                    id,
                    number,
                    answer.and_then(Result::ok).map(|(_, answer)| answer),
                    now,
                    out,
                );
            }
            Some(Purpose::Exchange { id, .. }) => {
                let Some(exchange) = self.exchange(id) else { return Ok(()) };
                match &mut exchange.state {
                    State::Whole if frame.is_empty() => {
                        close(CloseReason::NoCluster, "no cluster of the chain is available".into(), out);
                    }
                    State::Whole => exchange.state = State::Ready(frame),
                    State::Merging(merge) if frame.is_empty() => _ = merge.take(peer),
                    State::Merging(merge) => {
                        let at = super::complete::body_at(exchange.rule.key, exchange.version, &frame)?;
                        merge.take(peer);
                        let part = self.shift_epochs(id, frame.slice(at..))?;
                        if let Some(State::Merging(merge)) =
                            self.exchange(id).map(|exchange| &mut exchange.state)
                        {
                            merge.parts.push(part);
                        }
                    }
                    // The request was answered without this.
                    _ => {}
                }
                self.pipeline.weigh(id);
                self.complete_merge(id, now, out);
            }
            Some(Purpose::Spare { version, poll }) if !frame.is_empty() => {
                self.keep_spare(peer, version, poll, &frame)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// A part of a Fetch that was answered without it stays for the next one if it has records.
    fn keep_spare(&mut self, peer: Peer, version: i16, poll: Poll, frame: &Bytes) -> Result<(), DecodeError> {
        let at = super::complete::body_at(pointsman_wire::ApiKey::FETCH, version, frame)?;
        let answer: Answer = frame.slice(at..);
        let has_records =
            answers::found(version, std::slice::from_ref(&answer)).is_some_and(|bytes| bytes > 0);
        if let Some(link) = self.links.get_mut(&peer) {
            link.keep(has_records.then_some((poll, answer)));
        }
        Ok(())
    }

    /// Takes a new snapshot's view to all branches.
    pub(crate) fn adopt_mesh(
        &mut self,
        virtual_cluster: Arc<VirtualCluster>,
        now: Now,
        out: &mut Output,
    ) -> Switched {
        let before = std::mem::replace(&mut self.virtual_cluster, virtual_cluster);
        let now_seen = self.virtual_cluster.clone();
        self.views = crate::rules::Views::new(now_seen.clone());
        let mut switched = Switched::default();
        self.on_branches(out, |session, chain, out| {
            let Switched { produce, consume } = session.adopt(now_seen.branch(chain).clone(), now, out);
            switched = Switched { produce: switched.produce | produce, consume: switched.consume | consume };
        });
        if switched.consume {
            // Records that were kept for the next Fetch may be those of a former cluster.
            self.links.values_mut().for_each(|link| link.keep(None));
        }
        self.adopt_migrations(&before, now, out);
        self.retry_beginning(now, out);
        self.deliver(now, out);
        switched
    }
}
