//! One client connection, without its sockets: from the client's frames to frames for brokers, and back.
//!
//! The caller feeds complete request frames, complete response frames and events, and carries out what [`Output`] says. Answers leave in the
//! order of the requests, whoever gave them; a split request has one answer; a switch ends everything that was in flight to the old
//! cluster. Large Fetch responses are not collected (see [`stream`]), nor are large Produce requests (see [`Session::receive`]).
//!
//! ```text
//!  request ──▶ stages ───▶ route ─┬─▶ whole ──▶ one broker ────────────▶ translate ─┐
//!                                 ├─▶ split ──▶ several brokers ─▶ merge ───────────┼─▶ in order ─▶ client
//!                                 ├─▶ answered here ────────────────────────────────┤
//!                                 └─▶ waits for a topology or a coordinator ─▶ route┘
//! ```

mod access;
mod activity;
mod background;
mod complaints;
mod complete;
mod dispatch;
mod fail;
mod groups;
mod links;
mod lookup;
mod mesh;
mod outage;
mod output;
mod pipeline;
mod produce_settings;
mod producers;
mod quirks;
mod reads;
mod refuse;
mod round;
mod route;
mod send;
mod split;
mod stages;
pub mod stream;
mod switch_points;
mod synchronous;
mod traffic;
mod zone;

pub use crate::cluster::Peer;
use crate::{
    Now,
    cluster::topology::Topology,
    config::Address,
    fleet::lockstep::Updates,
    groups::members::Members,
    observe::metrics::{ApiMetrics, CloseReason, VirtualClusterMetrics},
    rules::{Side, View, Views},
    snapshot::{Chain, ChainIndex, Term, VirtualCluster},
    support::work::Executor,
};
use access::Access;
use activity::Activity;
use groups::Member;
use links::{BOOTSTRAP, Link};
use mesh::Mesh;
use output::close;
pub use output::{Close, Outgoing, Output};
use pipeline::{
    Pipeline,
    exchange::{Exchange, ExchangeId, State, Waiting},
};
use pointsman_wire::ApiKey;
use producers::Writes;
use quirks::Quirks;
use reads::Reads;
use std::{collections::BTreeMap, net::Ipv4Addr, sync::Arc};
use stream::produce::Incoming;
use switch_points::Drain;
use traffic::Metering;

/// What a new snapshot has changed: another cluster than before serves, or none, or the end of a fence has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Switched {
    /// For produces.
    pub produce: bool,
    /// For consumers.
    pub consume: bool,
}

impl Switched {
    fn between(before: &VirtualCluster, now: &VirtualCluster) -> Self {
        // The end of a fence counts also when no cluster follows: what waited is refused then.
        let is_other = |side| {
            let state = |chain: &Chain| (chain.serving(side).map(|term| term.since), chain.waits(side));
            !before.chains.iter().map(state).eq(now.chains.iter().map(state))
        };
        Self { produce: is_other(Side::Produce), consume: is_other(Side::Consume) }
    }
}

/// One client connection.
#[derive(Debug)]
pub struct Session {
    virtual_cluster: Arc<VirtualCluster>,
    /// What translations look at; made anew with each change.
    views: Arc<Views>,
    client: Client,
    pipeline: Pipeline,
    /// A large Produce request that is passing through. While there is one, no further request is read.
    incoming: Option<Incoming>,
    /// In boxes, because a node of the map has room for eleven.
    links: BTreeMap<Peer, Box<Link>>,
    // The state of the stages. Its fields are private to the module of each.
    access: Access,
    /// `None`: clients of all zones see the same.
    origin: Option<Box<zone::Origin>>,
    metering: Metering,
    activity: Activity,
    writes: Writes,
    reads: Reads,
    awaiting: synchronous::Awaiting,
    member: Member,
    drain: Drain,
    /// Sessions with each chain, where there are routes. This one has no brokers then.
    mesh: Option<Box<Mesh>>,
    metrics: Arc<VirtualClusterMetrics>,
}

/// What is known of a client.
#[derive(Debug)]
struct Client {
    /// It is the session in front of those with each chain, and this is one of them.
    is_branch: bool,
    /// Runs the costly work that it asks for.
    executor: Option<Arc<dyn Executor>>,
    /// The counters of a branch session's chain.
    chain_apis: Option<Arc<[ApiMetrics]>>,
    /// The slot that it is connected to; none where all slots share a port.
    slot: Option<usize>,
    /// This connection's number at the order guard.
    number: u64,
    /// How its library behaves.
    quirks: &'static Quirks,
    /// The broker that serves what any broker can serve.
    home: Option<Peer>,
    /// Until when a quota of the cluster may delay its requests.
    throttled_until: Now,
}

impl Session {
    /// A session for a client that connected to `slot`, or to the one port of all slots.
    pub fn new(
        virtual_cluster: Arc<VirtualCluster>,
        slot: Option<usize>,
        metrics: Arc<VirtualClusterMetrics>,
    ) -> Self {
        let number = virtual_cluster.home().order_guard.enter();
        let mut session = Self {
            views: Views::new(virtual_cluster.clone()),
            mesh: Mesh::of(&virtual_cluster),
            writes: Writes::new(virtual_cluster.home()),
            virtual_cluster,
            client: Client {
                is_branch: false,
                executor: None,
                chain_apis: None,
                slot,
                number,
                quirks: &quirks::SILENT,
                home: None,
                throttled_until: Now::ZERO,
            },
            pipeline: Pipeline::default(),
            incoming: None,
            links: BTreeMap::new(),
            access: Access::new(Ipv4Addr::UNSPECIFIED.into()),
            origin: None,
            metering: Metering::new(&metrics.traffic),
            activity: Activity::default(),
            reads: Reads::default(),
            awaiting: synchronous::Awaiting::default(),
            member: Member::default(),
            drain: Drain::default(),
            metrics,
        };
        if session.mesh.is_none() {
            session.enter_drain();
            session.note_active();
        }
        session
    }

    /// Whether another request may be fed: the newest does not wait to be routed, not too many wait for an answer, and those do not hold too much.
    pub fn accepts(&self) -> bool {
        if self.is_muted() {
            return false;
        }
        if let Some(mesh) = &self.mesh {
            let busy = self.incoming.is_some() || self.pipeline.is_full() || self.access.is_paused();
            return !busy && mesh.accepts() && !self.awaits_routes();
        }
        let is_held = self.is_settling() && !self.is_reconciling();
        let busy = self.is_routing() || self.incoming.is_some() || is_held;
        !busy && !self.is_switching() && !self.pipeline.is_full() && !self.access.is_paused()
    }

    /// Whether the newest request waits to be routed. Later ones must not overtake it.
    pub fn is_routing(&self) -> bool {
        let waits = |mesh: &Mesh| !mesh.accepts() || mesh.sessions().any(Self::is_routing);
        self.pipeline.waiting().is_some()
            || self.awaiting.replay_at.is_some()
            || self.mesh.as_deref().is_some_and(waits)
    }

    /// Whether bytes of the client are of use now: of a next request, or of the one that is coming in.
    pub fn reads(&self) -> bool {
        match &self.incoming {
            Some(incoming) => {
                let takes = self.mesh.as_deref().is_none_or(Mesh::takes_pieces) && !self.is_held_in_branch();
                takes && !incoming.waits() && !self.is_switching()
            }
            None => self.accepts(),
        }
    }

    /// Whether an old cluster is fenced off and the new one does not serve yet, be it consumers only.
    pub fn is_switching(&self) -> bool {
        // In a mesh each branch waits for its own chain.
        self.mesh.is_none() && self.is_home_switching()
    }

    fn is_home_switching(&self) -> bool {
        self.virtual_cluster.home().waits(Side::Produce) || self.virtual_cluster.home().waits(Side::Consume)
    }

    /// Whether the active cluster ends what is in flight, and no other request begins.
    pub fn is_settling(&self) -> bool {
        match &self.mesh {
            Some(_) => {
                self.virtual_cluster.chains.iter().any(|chain| chain.settling) || self.barrier().is_some()
            }
            None => self.virtual_cluster.home().settling,
        }
    }

    /// Whether no produce is on its way to a broker or waits for its answer, and the client is not applying an assignment.
    pub fn is_settled(&self) -> bool {
        if self.reconciliation_deadline().is_some() || self.awaiting.has_doubt() {
            return false;
        }
        if let Some(mesh) = &self.mesh {
            let settling = |session: &&Session| session.virtual_cluster.home().settling;
            return mesh.sessions().filter(settling).all(Self::is_settled) && self.has_passed_barrier();
        }
        let is_in_flight = |exchange: &Exchange| {
            let sent = matches!(
                exchange.state,
                State::Whole | State::Merging(_) | State::Streaming | State::Asking(_)
            );
            sent || matches!(exchange.state, State::Routing | State::Waiting(_))
        };
        let mut produces = self.pipeline.iter().filter(|exchange| exchange.side == Side::Produce);
        let is_receiving = self.incoming.as_ref().is_some_and(|incoming| !incoming.is_held());
        !is_receiving && !produces.any(|exchange| is_in_flight(exchange) && !self.is_held_unsent(exchange))
    }

    /// Whether some cluster serves.
    pub fn has_cluster(&self) -> bool {
        self.virtual_cluster.home().active.is_some()
    }

    /// Requests without an answer.
    pub fn in_flight(&self) -> usize {
        self.pipeline.len()
    }

    /// Whether a shutdown may close the connection: nothing is in flight but Fetch requests whose responses have not begun.
    ///
    /// Those change nothing, and can poll for seconds while no client can connect. kafkajs gives a TLS handshake 1 s.
    pub fn is_drained(&self) -> bool {
        self.pipeline.iter().all(|of| of.rule.key == ApiKey::FETCH && !matches!(of.state, State::Streaming))
    }

    /// Responses that are to come from a node.
    pub fn responses_awaited(&self, peer: Peer) -> usize {
        if let Some((branch, peer)) = self.branch_of(peer) {
            return branch.responses_awaited(peer);
        }
        self.links.get(&peer).map_or(0, |link| link.due().len())
    }

    /// The cluster of a node that a frame was sent to.
    pub fn cluster(&self, peer: Peer) -> Option<&Arc<str>> {
        if let Some((branch, peer)) = self.branch_of(peer) {
            return branch.cluster(peer);
        }
        self.views.of(peer).map(|cx| &cx.active.cluster.name)
    }

    /// Where to connect for a node that a frame was sent to.
    pub fn address(&self, peer: Peer) -> Option<Address> {
        if let Some((branch, peer)) = self.branch_of(peer) {
            return branch.address(peer);
        }
        let cx = self.views.of(peer)?;
        if peer.node <= BOOTSTRAP {
            let index = usize::try_from(BOOTSTRAP - peer.node).ok()?;
            return cx.active.cluster.bootstrap.get(index).cloned();
        }
        cx.topology.address(peer.node).cloned()
    }

    /// When [`tick`](Self::tick) wants to be called.
    pub fn deadline(&self) -> Option<Now> {
        let paused = self.access.deadline().into_iter().chain(self.muted_until()).min();
        if self.is_switching() {
            // Nothing else is answered before the switch is over, and that is an event of its own.
            return paused;
        }
        let incoming = self.incoming.as_ref().and_then(Incoming::until);
        let exchanges = self.pipeline.iter().filter_map(|e| match &e.state {
            State::Merging(merge) => merge.deadline,
            State::Asking(asking) => asking.until,
            State::Held { until, .. }
            | State::Deferred { until, .. }
            | State::Waiting(Waiting { until, .. }) => Some(*until),
            _ => None,
        });
        let branches = self.mesh.iter().flat_map(|mesh| mesh.sessions()).filter_map(Self::deadline);
        let held = self.mesh.as_deref().and_then(Mesh::deadline);
        let own = [
            incoming,
            exchanges.min(),
            paused,
            held,
            self.reconciliation_deadline(),
            self.deletion_deadline(),
        ];
        own.into_iter().flatten().chain(branches).chain(self.awaiting.deadline()).min()
    }

    /// Whether the observed topology has moved on since the session last looked.
    pub fn topology_moved(&self) -> bool {
        let of_branch = |mesh: &Mesh| mesh.sessions().any(Self::topology_moved);
        self.views.are_old() || self.mesh.as_deref().is_some_and(of_branch)
    }

    /// Whether there is news that something waits for: of the topology, of the keys of a token's issuer, or an answer that is made elsewhere.
    /// Otherwise the task is woken by it.
    pub fn poll_news(&self, waker: &std::task::Waker) -> bool {
        let mut news = self.poll_keys(waker) | self.poll_copies(waker);
        for branch in self.mesh.iter().flat_map(|mesh| mesh.sessions()) {
            news |= branch.poll_news(waker);
        }
        let mut waits = self.incoming.as_ref().is_some_and(Incoming::waits);
        for exchange in self.pipeline.iter() {
            match &exchange.state {
                State::Late(answer) => news |= answer.poll(waker),
                State::Working(working) => news |= working.result.poll(waker),
                State::Held { .. } | State::Waiting(_) => waits = true,
                _ => {}
            }
        }
        if waits {
            self.views.wake_on_change(waker);
            news |= self.topology_moved();
        }
        news
    }

    /// Takes the newest topology, routes what waited for one, and answers what is due.
    pub fn tick(&mut self, now: Now, out: &mut Output) {
        self.unmute(now);
        self.expire_reconciliation(now);
        self.complete_login(now, out);
        self.complete_late(out);
        self.complete_work(now, out);
        if self.mesh.is_some() {
            self.refresh();
            self.on_branches(out, |branch, _, out| branch.tick(now, out));
            self.retry_beginning(now, out);
            self.expire_calls(now, out);
            self.complete_due(now, out);
            self.flush(now, out);
            return self.deliver(now, out);
        }
        if self.is_switching() {
            return self.flush(now, out);
        }
        self.refresh();
        self.replay_batches(now, out);
        self.renew_claimed(now, out);
        self.route_waiting(now, out);
        self.complete_held(now, out);
        self.complete_due(now, out);
        self.expire_calls(now, out);
        self.release_deferred(now);
        self.flush(now, out);
    }

    /// Takes a new snapshot's view. When the active cluster changed, everything in flight to the old one ends.
    pub fn adopt(&mut self, virtual_cluster: Arc<VirtualCluster>, now: Now, out: &mut Output) -> Switched {
        let virtual_cluster = self.enter_zone(virtual_cluster);
        if !self.fit_branches(&virtual_cluster, now, out) {
            let detail = "the chains of the virtual cluster have changed; the client connects again".into();
            close(CloseReason::Switched, detail, out);
            self.virtual_cluster = virtual_cluster;
            return Switched::default();
        }
        if self.mesh.is_some() {
            return self.adopt_mesh(virtual_cluster, now, out);
        }
        let switched = Switched::between(&self.virtual_cluster, &virtual_cluster);
        // Not by its revision: another cluster's topology may have the same.
        self.views = Views::new(virtual_cluster.clone());
        let before = std::mem::replace(&mut self.virtual_cluster, virtual_cluster);
        self.writes.adopt(before.home(), self.virtual_cluster.home(), now);
        self.adopt_copies(&before);
        self.enter_drain();
        if switched != Switched::default() {
            self.note_active();
            self.switch(switched, now, out);
            self.prevent_reordering(now, out);
        } else if self.virtual_cluster.home().one_log.is_some() {
            self.note_active();
            self.leave_logs(&before, now, out);
        } else if before.home().logs().is_some() || !self.virtual_cluster.has_placements_of(&before) {
            self.leave_logs(&before, now, out);
        }
        switched
    }

    /// The counters of an API: those of the virtual cluster, or in a branch those of its chain.
    fn api_metrics(&self, key: i16) -> Option<&ApiMetrics> {
        let apis =
            if self.client.is_branch { self.client.chain_apis.as_deref()? } else { &self.metrics.apis };
        apis.get(usize::try_from(key).ok()?)
    }

    fn members(&self) -> &Arc<Members> {
        &self.virtual_cluster.home().members
    }

    fn note_active(&self) {
        // Groups are where consumers are.
        if let Some(active) = self.serving(Side::Consume) {
            self.members().activated(&active.cluster.name, active.since);
            let joined = self.joined_now(active);
            if self.has_one_log() {
                self.virtual_cluster.home().groups.note_generation(joined);
            }
            if joined > active.since {
                // Clusters were taken in. The positions that members received do not cover them.
                self.members().recall_all(&active.cluster.name, joined);
            }
        }
    }

    /// The generation in which members join that join the cluster of a term now.
    fn joined_now(&self, active: &Term) -> u64 {
        let one_log = self.virtual_cluster.home().one_log.as_ref().filter(|log| !log.logs.is_empty());
        one_log.map_or(0, |one_log| one_log.generation()).max(active.since)
    }

    fn serving(&self, side: Side) -> Option<&Term> {
        self.virtual_cluster.home().serving(side)
    }

    fn topology(&self, side: Side) -> &Arc<Topology> {
        self.views.topology(ChainIndex::HOME, side)
    }

    /// What serves a side; `None`: nothing does.
    fn view(&self, side: Side) -> Option<View> {
        View::serving(&self.views, ChainIndex::HOME, side)
    }

    /// What serves the side of a request.
    fn view_of(&self, id: ExchangeId) -> Option<View> {
        self.view(self.exchange_of(id)?.side)
    }

    fn refresh(&mut self) {
        if self.topology_moved() {
            self.views = Views::new(self.virtual_cluster.clone());
        }
    }

    fn exchange(&mut self, id: ExchangeId) -> Option<&mut Exchange> {
        self.pipeline.get_mut(id)
    }

    fn exchange_of(&self, id: ExchangeId) -> Option<&Exchange> {
        self.pipeline.get(id)
    }

    fn is_first(&self, id: ExchangeId) -> bool {
        self.pipeline.ids().start == id
    }

    /// Hands complete answers out, in order.
    fn flush(&mut self, now: Now, out: &mut Output) {
        let uncopied = self.first_uncopied(now, out);
        while !self.is_first(uncopied)
            && !self.holds_deletion(now, out)
            && let Some(mut done) = self.pipeline.pop_complete()
        {
            if let Some(api) = self.api_metrics(done.rule.key.0) {
                api.latency.record(now.saturating_sub(done.received));
            }
            if let Err(why) = self.before_reply(&mut done, now) {
                return out.close_for(why);
            }
            self.extend_manifest(&done, out);
            out.note_api(done.rule.key);
            if done.rule.key == ApiKey::INIT_PRODUCER_ID && !done.scan.keys.is_empty() {
                out.awaits = Some(Updates::ALL);
            }
            self.pipeline.spares.give(done.scan);
            match done.state {
                State::Ready(frame) => out.replies.push(frame),
                State::Gathered(pieces) => out.replies.extend(pieces),
                _ => continue,
            }
            out.of_produces |= done.side == Side::Produce;
        }
        if let Some(forgotten) = self.pipeline.iter().next().filter(|first| !self.is_awaited(first)) {
            // Those behind it would wait for ever.
            let detail = format!(
                "nothing will answer a request of api key {} version {}",
                forgotten.rule.key, forgotten.version
            );
            close(CloseReason::UpstreamFailed, detail, out);
        }
    }

    /// Whether something will still answer the first request: a broker, a deadline, or the end of a switch.
    fn is_awaited(&self, first: &Exchange) -> bool {
        let id = self.pipeline.ids().start;
        let asked =
            |peer: &Peer| self.links.get(peer).is_some_and(|link| link.exchanges().any(|asked| asked == id));
        match &first.state {
            _ if self.mesh.is_none() && self.virtual_cluster.home().waits(first.side) => true,
            State::Routing => self.incoming.as_ref().is_some_and(|i| i.is(id)),
            State::Whole | State::Streaming => first.tried.last().is_some_and(asked),
            State::Merging(merge) => {
                let timed = merge.open || merge.deadline.is_some();
                timed || merge.outstanding.iter().any(|part| asked(&part.peer))
            }
            State::Asking(_) => self.links.values().any(|link| link.exchanges().any(|asked| asked == id)),
            State::Waiting(_)
            | State::Parked
            | State::Held { .. }
            | State::Deferred { .. }
            | State::Late(_)
            | State::Working(_)
            | State::Ready(_)
            | State::Gathered(_)
            | State::Silent => true,
        }
    }
}
