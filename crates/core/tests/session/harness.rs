//! A client connection between two clusters, without sockets: requests go in as a client would send them, brokers are played
//! by the tests.
//!
//! Both clusters have brokers with the same node ids, and the topics below with other ids, leaders and epochs.
//!
//! | topic    | primary: leaders, epoch | secondary: leaders, epoch |
//! | -------- | ----------------------- | ------------------------- |
//! | `orders` | 1, 2, 1 at 3            | 2, 1, 2 at 5              |
//! | `lines`  | 2, 2, 3 at 3            | 1, 1, 1 at 5              |

#[path = "harness/clusters.rs"]
mod clusters;
#[path = "harness/mesh.rs"]
mod mesh;
#[path = "harness/zones.rs"]
mod zones;

pub(crate) use clusters::{address, cluster, observation, primary_topics, secondary_topics, topic};

use bytes::{Bytes, BytesMut};
use clusters::{first, taking_over};
use pointsman_core::{
    Now,
    access::{
        acl::{AclsCell, Change, Keeper},
        auth::login::{Realm, RealmCell, UserStore},
    },
    cluster::{Cluster, api_versions::ApiVersions, topology::NodeId},
    config::{Address, Positions, Replication, acls},
    failover::{Readers, SwitchPoint},
    groups::Groups,
    observe::{
        metrics::CloseReason,
        signal::{Failure, Signal},
    },
    producers::commits::Commits,
    rules,
    session::{Close, Outgoing, Output, Peer, Session},
    snapshot::{Branches, Chain, Consumers, Draining, OneLog, Term, VirtualCluster, topic_ids::TopicIds},
};
use pointsman_wire::value::{self, Struct};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};
use uuid::Uuid;

pub(crate) const SLOTS: u16 = 3;
pub(crate) const MS: Duration = Duration::from_millis(1);
/// Epoch base of the secondary after the switch.
pub(crate) const BASE: i32 = 1000;

/// A request that left for a broker.
#[derive(Debug, Clone)]
pub(crate) struct Sent {
    pub(crate) to: Peer,
    /// The broker's node id, without the generation of its cluster.
    pub(crate) node: NodeId,
    pub(crate) key: i16,
    pub(crate) version: i16,
    pub(crate) correlation: i32,
    pub(crate) client_id: Option<String>,
    pub(crate) body: Struct,
    /// Bytes of its frame.
    pub(crate) len: usize,
    pub(crate) answered: bool,
}

/// An answer that reached the client.
#[derive(Debug, Clone)]
pub(crate) struct Reply {
    pub(crate) correlation: i32,
    pub(crate) body: Struct,
}

/// Changes of ACLs that were asked for and are not stored.
pub(crate) type Changes = Arc<Mutex<Vec<Box<dyn Change>>>>;

/// The session, what came out of it, and the world around it.
pub(crate) struct Rig {
    pub(crate) session: Session,
    /// What the session has adopted.
    pub(crate) view: Arc<VirtualCluster>,
    pub(crate) primary: Arc<Cluster>,
    pub(crate) secondary: Arc<Cluster>,
    pub(crate) topic_ids: Arc<TopicIds>,
    pub(crate) groups: Arc<Groups>,
    pub(crate) commits: Arc<Commits>,
    /// The readers of the current drain.
    pub(crate) readers: Arc<Readers>,
    consumers: Consumers,
    /// In force from the next switch on.
    pub(crate) positions: Positions,
    /// In force from the next switch on.
    pub(crate) replication: Replication,
    /// In force from the next switch on.
    pub(crate) one_log: Option<Arc<OneLog>>,
    offered: Arc<ApiVersions>,
    pub(crate) now: Now,
    pub(crate) signals: Vec<Signal>,
    pub(crate) dropped: Vec<NodeId>,
    /// The dropped brokers, with the generations of their clusters.
    pub(crate) ended: Vec<Peer>,
    pub(crate) close: Option<Close>,
    /// The test plays a faulty broker. Otherwise a `bad_response` fails it.
    pub(crate) provokes_bad_response: bool,
    /// The broker that is to judge a login.
    pub(crate) log_in: Option<Peer>,
    /// A kernel moves the records of requests that are fed in pieces.
    pub(crate) kernel: bool,
    sends: Vec<Outgoing>,
    rest: BytesMut,
    replies: Vec<Bytes>,
    asked: BTreeMap<i32, (i16, i16)>,
    next: i32,
}

impl Rig {
    /// The primary is active, and everything about both clusters is known.
    pub(crate) fn new() -> Self {
        Self::with(cluster("primary", Some(primary_topics())), Some(0))
    }

    /// The given cluster is active.
    pub(crate) fn with(primary: Arc<Cluster>, slot: Option<usize>) -> Self {
        Self::build(primary, slot, rules::ours())
    }

    /// The given cluster is active, and this is offered.
    pub(crate) fn offering(primary: Arc<Cluster>, offered: ApiVersions) -> Self {
        Self::build(primary, Some(0), offered)
    }

    /// The client has to log in first.
    pub(crate) fn letting_in(realm: Realm) -> Self {
        Self::guarded(Some(RealmCell::new(realm, None)), None)
    }

    /// A rig with logins in which clients can manage users; `acls`: who may.
    pub(crate) fn keeping_users(realm: Realm, store: Box<dyn UserStore>, acls: Option<&str>) -> Self {
        let acls = acls.map(|acls| (AclsCell::new(BTreeSet::new(), false, None), acls));
        Self::guarded(Some(RealmCell::new(realm, Some(store))), acls)
    }

    /// Clients may do what this file with ACLs says, and nothing else.
    pub(crate) fn ruled(acls: &str) -> Self {
        let cell = AclsCell::new(["User:root".to_owned()].into(), false, None);
        Self::guarded(None, Some((cell, acls)))
    }

    /// A rig with ACLs that clients may change. The test decides when changes are stored.
    pub(crate) fn ruled_and_changed(acls: &str) -> (Self, Changes) {
        let changes = Changes::default();
        let taken = changes.clone();
        let keeper: Keeper = Box::new(move |change, _| taken.lock().expect("no panic").push(change));
        let cell = AclsCell::new(BTreeSet::new(), false, Some(keeper));
        (Self::guarded(None, Some((cell, acls))), changes)
    }

    fn guarded(realm: Option<RealmCell>, acls: Option<(AclsCell, &str)>) -> Self {
        let mut rig = Self::new();
        if realm.is_some() {
            rig.offered = Arc::new(rules::ours().with_logins().with_users());
        }
        let view = rig.seen(Some(first(&rig.primary)), false);
        rig.view = Arc::new(VirtualCluster { realm: realm.map(Arc::new), acls: acls.map(filled), ..view });
        rig.reconnect();
        rig
    }

    /// The client begins anew, on another connection.
    pub(crate) fn reconnect(&mut self) {
        let session = Session::new(self.view.clone(), Some(0), Arc::default());
        self.session = session.with_client([127, 0, 0, 1].into(), self.now);
        self.close = None;
    }

    /// The ACLs of [`ruled`](Self::ruled).
    pub(crate) fn acls(&self) -> &AclsCell {
        self.view.acls.as_ref().expect("there are ACLs")
    }

    fn build(primary: Arc<Cluster>, slot: Option<usize>, offered: ApiVersions) -> Self {
        let secondary = cluster("secondary", Some(secondary_topics()));
        let topic_ids = Arc::new(TopicIds::new("main", []));
        let offered = Arc::new(offered);
        let clusters = vec![primary.clone(), secondary.clone()];
        let active = Some(first(&primary));
        let chain = Chain { clusters, last: active.clone(), active, ..Chain::default() };
        let (groups, commits) = (chain.groups.clone(), chain.commits.clone());
        let view = Arc::new(virtual_cluster(chain, &topic_ids, &offered));
        let session = Session::new(view.clone(), slot, Arc::default());
        Self {
            session,
            view,
            primary,
            secondary,
            topic_ids,
            groups,
            commits,
            readers: Arc::default(),
            consumers: Consumers::Together,
            positions: Positions::default(),
            replication: Replication::default(),
            one_log: None,
            offered,
            now: Now::ZERO,
            signals: Vec::new(),
            dropped: Vec::new(),
            ended: Vec::new(),
            close: None,
            provokes_bad_response: false,
            log_in: None,
            kernel: false,
            sends: Vec::new(),
            rest: BytesMut::new(),
            replies: Vec::new(),
            asked: BTreeMap::new(),
            next: 100,
        }
    }

    /// A broker of the active cluster.
    pub(crate) fn peer(&self, node: NodeId) -> Peer {
        Peer { since: self.view.home().active.as_ref().map_or(0, |a| a.since), node, chain: 0 }
    }

    fn absorb(&mut self, out: Output) {
        self.sends.extend(out.sends);
        let mut pieces = out.replies.into_iter();
        while let Some(mut frame) = pieces.next() {
            let size = frame.first_chunk().map_or(0, |size| 4 + u32::from_be_bytes(*size) as usize);
            while frame.len() < size {
                frame = [frame, pieces.next().expect("the rest of the frame")].concat().into();
            }
            self.replies.push(frame);
        }
        self.log_in = out.log_in.or(self.log_in);
        self.ended.extend(&out.drop_links);
        self.dropped.extend(out.drop_links.iter().map(|peer| peer.node));
        self.signals.extend(out.signals);
        self.close = self.close.take().or(out.close);
        let is_bad = self.close.as_ref().is_some_and(|close| close.reason == CloseReason::BadResponse);
        assert!(!is_bad || self.provokes_bad_response, "unprovoked: {:?}", self.close);
    }

    /// The client asks; returns its correlation id.
    pub(crate) fn ask(&mut self, key: i16, version: i16, body: &Struct) -> i32 {
        let correlation = self.next;
        self.next += 1;
        self.asked.insert(correlation, (key, version));
        let frame = value::encode_request(key, version, correlation, Some("client"), body).expect("encodes");
        self.feed(&frame);
        correlation
    }

    /// Bytes of a request, size included.
    pub(crate) fn feed(&mut self, frame: &[u8]) {
        let mut out = Output::default();
        self.session.request(BytesMut::from(frame), self.now, &mut out);
        self.absorb(out);
    }

    /// The client begins a request that is fed in pieces.
    pub(crate) fn begin(&mut self, correlation: i32, api: (i16, i16), size: usize) {
        self.asked.insert(correlation, api);
        self.session.begin(size);
    }

    /// Feeds pieces of it; what is not taken stays.
    pub(crate) fn receive(&mut self, input: &mut BytesMut) -> bool {
        let mut out = Output::default();
        let complete = self.session.receive(input, self.now, &mut out);
        self.absorb(out);
        self.rest = input.clone();
        complete
    }

    /// Moves the part of `bytes` that a kernel could splice. Returns its length.
    pub(crate) fn kernel_moves(&mut self, bytes: &[u8]) -> usize {
        let Some((to, left)) = self.session.movable().filter(|_| self.kernel) else { return 0 };
        let moved = left.min(bytes.len());
        if moved > 0 {
            let frame = Bytes::copy_from_slice(&bytes[..moved]);
            self.sends.push(Outgoing { to, frame, answered: false });
        }
        let mut out = Output::default();
        self.session.moved(moved, &mut out);
        self.absorb(out);
        moved
    }

    /// What was fed and not taken yet.
    pub(crate) fn take_rest(&mut self) -> BytesMut {
        std::mem::take(&mut self.rest)
    }

    /// The bytes that have left, whatever they are.
    pub(crate) fn sent_bytes(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.sends).into_iter().map(|o| o.frame).collect()
    }

    /// Brokers that were sent anything, in order; nothing is taken.
    pub(crate) fn sent_nodes(&self) -> Vec<NodeId> {
        self.sends.iter().map(|o| o.to.node).collect()
    }

    /// Requests put together from their pieces, and what is left of an incomplete one.
    pub(crate) fn sent_pieces(&mut self) -> (Vec<Sent>, Vec<u8>) {
        let (mut whole, mut bytes, mut to, mut answered) = (Vec::new(), Vec::new(), self.peer(0), false);
        for piece in std::mem::take(&mut self.sends) {
            if bytes.is_empty() {
                (to, answered) = (piece.to, piece.answered);
            }
            assert!(piece.to == to && !piece.frame.is_empty(), "pieces of a frame follow each other");
            bytes.extend_from_slice(&piece.frame);
            let size = u32::from_be_bytes(bytes[..4].try_into().expect("a head is never cut")) as usize;
            assert!(bytes.len() <= size + 4, "more than a frame");
            if bytes.len() == size + 4 {
                whole.push(decode(&Outgoing { to, frame: std::mem::take(&mut bytes).into(), answered }));
            }
        }
        (whole, bytes)
    }

    /// `node` answers the next complete Produce request that it got.
    pub(crate) fn answer_next(&mut self, node: NodeId) {
        let mine: Vec<_> = self.sends.extract_if(.., |o| o.to.node == node).collect();
        let mut others = std::mem::replace(&mut self.sends, mine);
        let (mut whole, _) = self.sent_pieces();
        let first = whole.remove(0);
        for sent in whole {
            let frame = value::encode_request(sent.key, sent.version, sent.correlation, None, &sent.body);
            others.push(Outgoing {
                to: sent.to,
                frame: frame.expect("encodes").into(),
                answered: sent.answered,
            });
        }
        self.sends = others;
        self.answer(&first, &crate::bodies::good(&first));
    }

    /// What has left for brokers since the last call.
    pub(crate) fn sent(&mut self) -> Vec<Sent> {
        std::mem::take(&mut self.sends).iter().map(decode).collect()
    }

    /// The one request that has left.
    pub(crate) fn sent_one(&mut self) -> Sent {
        let mut sent = self.sent();
        assert_eq!(sent.len(), 1, "one request leaves: {sent:#?}");
        sent.remove(0)
    }

    /// A broker answers.
    pub(crate) fn answer(&mut self, to: &Sent, body: &Struct) {
        let frame = value::encode_response(to.key, to.version, to.correlation, body).expect("encodes");
        self.respond(to.to, &frame);
    }

    /// Bytes of a broker's answer, size included.
    pub(crate) fn respond(&mut self, peer: Peer, frame: &[u8]) {
        let mut out = Output::default();
        self.session.response(peer, BytesMut::from(frame), self.now, &mut out);
        self.absorb(out);
    }

    /// The answers that have reached the client since the last call.
    pub(crate) fn replies(&mut self) -> Vec<Reply> {
        let asked = &self.asked;
        let decode = |frame: Bytes| {
            let correlation = i32::from_be_bytes(frame[4..8].try_into().expect("four bytes"));
            let (key, version) = asked[&correlation];
            let (_, body) = value::decode_response(key, version, &frame.slice(4..)).expect("decodes");
            Reply { correlation, body }
        };
        std::mem::take(&mut self.replies).into_iter().map(decode).collect()
    }

    /// The one answer that has reached the client.
    pub(crate) fn reply(&mut self) -> Struct {
        let mut replies = self.replies();
        assert_eq!(replies.len(), 1, "one answer: {replies:#?}, close {:?}", self.close);
        replies.remove(0).body
    }

    /// The answers' frames, undecoded.
    pub(crate) fn raw_replies(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.replies)
    }

    pub(crate) fn fail(&mut self, node: NodeId, unsent: usize) {
        self.fail_at(self.peer(node), unsent);
    }

    /// Fails the connection to a broker of any cluster.
    pub(crate) fn fail_at(&mut self, peer: Peer, unsent: usize) {
        let mut out = Output::default();
        self.session.link_failed(peer, unsent, Failure::Refused, self.now, &mut out);
        self.absorb(out);
    }

    /// A broker has let the client in.
    pub(crate) fn logged_in(&mut self, peer: Peer, lifetime: Option<Duration>) {
        let mut out = Output::default();
        self.session.logged_in(peer, lifetime, self.now, &mut out);
        self.absorb(out);
    }

    /// A broker refuses the client's credentials.
    pub(crate) fn denied(&mut self, peer: Peer) {
        let mut out = Output::default();
        self.session.denied(peer, &"no such user", self.now, &mut out);
        self.absorb(out);
    }

    pub(crate) fn wait(&mut self, time: Duration) {
        self.now += time;
        self.tick();
    }

    pub(crate) fn tick(&mut self) {
        let mut out = Output::default();
        self.session.tick(self.now, &mut out);
        self.absorb(out);
    }

    /// What a new snapshot says.
    pub(crate) fn seen(&self, active: Option<Term>, switching: bool) -> VirtualCluster {
        let last = self.view.home().last.clone();
        let chain = Chain {
            clusters: vec![self.primary.clone(), self.secondary.clone()],
            last: active.clone().or_else(|| self.view.home().active.as_ref().map(ended).or(last)),
            active,
            switching,
            consumers: self.consumers.clone(),
            positions: self.positions,
            replication: self.replication,
            one_log: self.one_log.clone(),
            ..self.view.home().clone()
        };
        virtual_cluster(chain, &self.topic_ids, &self.offered)
    }

    fn adopt(&mut self, active: Option<Term>, switching: bool) {
        let (realm, acls) = (self.view.realm.clone(), self.view.acls.clone());
        let view = VirtualCluster { realm, acls, ..self.seen(active, switching) };
        let view = Arc::new(view);
        self.view = view.clone();
        let mut out = Output::default();
        self.session.adopt(view, self.now, &mut out);
        self.absorb(out);
    }

    /// The secondary becomes active at once.
    pub(crate) fn switch(&mut self) {
        let active = self.taking_over(&self.secondary, 2, BASE);
        self.adopt(Some(active), false);
    }

    /// The secondary is active, and what is said of its logs changes.
    pub(crate) fn publish(&mut self) {
        self.adopt(self.view.home().active.clone(), false);
    }

    /// The terms of both clusters after [`switch`](Self::switch).
    pub(crate) fn terms(&self) -> [Term; 2] {
        [first(&self.primary), self.taking_over(&self.secondary, 2, BASE)]
    }

    /// The primary becomes active again, as a new generation.
    pub(crate) fn switch_back(&mut self) {
        let active = self.taking_over(&self.primary, 3, 2 * BASE);
        self.adopt(Some(active), false);
    }

    /// The secondary becomes active for the second time.
    pub(crate) fn switch_again(&mut self) {
        self.adopt(Some(self.taking_over(&self.secondary, 4, 3 * BASE)), false);
    }

    fn taking_over(&self, cluster: &Arc<Cluster>, since: u64, epoch_base: i32) -> Term {
        let active = taking_over(cluster, since, epoch_base);
        if !self.replication.keeps_offsets() {
            return active;
        }
        let (cluster, ends) = (cluster.name.clone(), cluster.ends.freeze());
        let point = SwitchPoint { generation: since, cluster, epoch_base: 0, ends };
        Term { producer_ids: active.producer_ids.kept(), switch_point: Arc::new(point), ..active }
    }

    /// The primary is fenced off, the secondary follows within a moment.
    pub(crate) fn fence(&mut self) {
        self.adopt(None, true);
    }

    /// The primary is fenced off for produces; consumers stay on it.
    pub(crate) fn fence_produces(&mut self) {
        self.stay(false);
        self.adopt(None, true);
    }

    /// The secondary takes produces; consumers stay on the primary. `leaving`: groups are asked to leave it.
    pub(crate) fn drain(&mut self, leaving: bool) {
        self.stay(leaving);
        let active = self.taking_over(&self.secondary, 2, BASE);
        self.adopt(Some(active), false);
    }

    fn stay(&mut self, leaving: bool) {
        let (on, readers) = (first(&self.primary), self.readers.clone());
        self.consumers = Consumers::Stay(Box::new(Draining { on, leaving, readers }));
    }

    /// Consumers are on no cluster for a moment.
    pub(crate) fn fence_consumers(&mut self) {
        self.consumers = Consumers::Wait;
        let active = self.taking_over(&self.secondary, 2, BASE);
        self.adopt(Some(active), false);
    }

    /// Produces have to move again: everybody is fenced.
    pub(crate) fn interrupt(&mut self) {
        self.consumers = Consumers::Together;
        self.adopt(None, true);
    }

    /// Consumers are where produces are.
    pub(crate) fn follow(&mut self) {
        self.consumers = Consumers::Together;
        let active = self.taking_over(&self.secondary, 2, 2 * BASE);
        self.adopt(Some(active), false);
    }

    /// No cluster is available.
    pub(crate) fn no_cluster(&mut self) {
        self.adopt(None, false);
    }

    /// The id by which clients know a topic.
    pub(crate) fn virtual_id(&self, topic: &str) -> Uuid {
        self.topic_ids.to_virtual(&self.primary.name, topic, Uuid::nil())
    }
}

/// A term that is over has the epoch base of the next one.
pub(crate) fn ended(term: &Term) -> Term {
    Term { epoch_base: term.epoch_base + BASE, ..term.clone() }
}

/// The cell with the ACLs of this text.
fn filled((cell, text): (AclsCell, &str)) -> Arc<AclsCell> {
    cell.store(acls::parse(text, "acls.yaml").expect("ACLs"));
    Arc::new(cell)
}

fn virtual_cluster(chain: Chain, topic_ids: &Arc<TopicIds>, offered: &Arc<ApiVersions>) -> VirtualCluster {
    let slot = |n| Address { host: "proxy.example.com".into(), port: 9092 + n };
    VirtualCluster {
        name: "main".into(),
        cluster_id: "main-id".into(),
        slots: (0..SLOTS).map(slot).collect(),
        shared_port: false,
        routes: None,
        branches: Branches::default(),
        chains: vec![chain],
        api_versions: offered.clone(),
        topic_ids: topic_ids.clone(),
        passthrough: None,
        realm: None,
        acls: None,
    }
}

fn decode(outgoing: &Outgoing) -> Sent {
    let (key, version, correlation, client_id, body) =
        value::decode_request(&outgoing.frame.slice(4..)).expect("a broker can decode it");
    let (to, answered) = (outgoing.to, outgoing.answered);
    let node = to.node;
    let len = outgoing.frame.len();
    Sent { to, node, key, version, correlation, client_id, body, len, answered }
}
