//! The data plane between clients and the three brokers.

use crate::{bad_response::Watch, brokers};
use pointsman_core::{
    Now,
    cluster::{
        Cluster,
        topology::{Observation, Partition, Topic, TopologyCell},
    },
    config::{Address, FailoverConfig, Mode, Positions, Replication, VirtualClusterConfig},
    producers::producer_ids::ProducerIds,
    routes::{ChainIndex, Routes, TopicPattern},
    rules,
    snapshot::{Branches, Chain, Snapshot, Term, VirtualCluster, topic_ids::TopicIds},
};
use pointsman_net::{DataPlane, VirtualListener};
use pointsman_socket::Dialer;
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Instant,
};
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    task::JoinSet,
};
use uuid::Uuid;

pub(crate) const BROKERS: usize = 3;
pub(crate) const PARTITIONS: usize = 7;
pub(crate) const TOPIC: &str = "t";
const SLOTS: u16 = 3;
/// Neighbouring ports may be taken.
const ATTEMPTS: usize = 100;

/// How clients come in.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Entrance {
    /// One port, in the first term: records pass as they are.
    OnePort,
    /// One port, with a route to the cluster.
    Mesh,
    /// A port for each slot, in a later term: leader epochs and producer ids are patched in batches.
    Slots,
}

/// What clients know.
#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) addresses: Arc<[SocketAddr]>,
    pub(crate) topic_id: [u8; 16],
    pub(crate) epoch_base: i32,
}

pub(crate) struct World {
    pub(crate) access: Access,
    _plane: DataPlane,
    _snapshots: watch::Sender<Arc<Snapshot>>,
    _brokers: JoinSet<()>,
    _watch: Watch,
}

impl World {
    pub(crate) async fn new(entrance: Entrance) -> Self {
        let mut listeners = Vec::new();
        for _ in 0..BROKERS {
            listeners.push(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port"));
        }
        let brokers: Arc<[SocketAddr]> = listeners.iter().map(|l| l.local_addr().expect("bound")).collect();
        let mut serving = JoinSet::new();
        for listener in listeners {
            serving.spawn(brokers::serve(listener, brokers.clone()));
        }
        let listener = match entrance {
            Entrance::OnePort | Entrance::Mesh => listen(0, 0).expect("a port"),
            Entrance::Slots => ports().await,
        };
        let addresses: Arc<[SocketAddr]> = listener.addresses().into();
        let topic_ids = Arc::new(TopicIds::new("main", []));
        let (cluster, real) = (cluster(&brokers), Uuid::from_u128(7));
        let (term, epoch_base) = if entrance == Entrance::Slots { (1, 1000) } else { (0, 0) };
        let topic_id = topic_ids.to_virtual(&cluster.name, TOPIC, real).into_bytes();
        let address = |port: u16| Address { host: "127.0.0.1".into(), port };
        let virtual_cluster = VirtualCluster {
            name: "main".into(),
            cluster_id: "main".into(),
            slots: (0..SLOTS).map(address).collect(),
            shared_port: entrance != Entrance::Slots,
            routes: (entrance == Entrance::Mesh).then(everything),
            branches: Branches::default(),
            chains: vec![Chain {
                clusters: vec![cluster.clone()],
                active: Some(Term {
                    cluster: cluster.clone(),
                    since: 1,
                    epoch_base,
                    producer_ids: ProducerIds::new("main", term),
                    switch_point: Arc::default(),
                }),
                ..Chain::default()
            }],
            api_versions: Arc::new(rules::ours()),
            topic_ids,
            passthrough: None,
            realm: None,
            acls: None,
        };
        let virtual_clusters = vec![Arc::new(virtual_cluster)];
        let snapshot = Snapshot { generation: 1, clusters: vec![cluster], virtual_clusters };
        let (snapshots, seen) = watch::channel(Arc::new(snapshot));
        let (signals, _) = mpsc::channel(16);
        let plane = DataPlane::new(seen, Arc::default(), signals, Instant::now(), Dialer::default());
        let watch = Watch::default();
        plane.serve(listener, watch.0.clone());
        let access = Access { addresses, topic_id, epoch_base };
        Self { access, _plane: plane, _snapshots: snapshots, _brokers: serving, _watch: watch }
    }
}

/// One route for all topics.
fn everything() -> Arc<Routes> {
    let pattern: TopicPattern = "*".parse().expect("a pattern");
    Arc::new(Routes::new([(pattern, ChainIndex::HOME)]))
}

fn cluster(brokers: &[SocketAddr]) -> Arc<Cluster> {
    let address = |a: &SocketAddr| Address { host: "127.0.0.1".into(), port: a.port() };
    let leader = |index| Partition { leader: i32::try_from(index % BROKERS).expect("small"), epoch: 5 };
    let partitions = (0..PARTITIONS).map(leader).collect();
    let observed = Observation {
        brokers: (0..).zip(brokers).map(|(node, a)| (node, address(a), None)).collect(),
        topics: vec![Topic { name: TOPIC.into(), id: Uuid::from_u128(7), partitions }],
        all_topics: true,
        ..Observation::default()
    };
    let topology = TopologyCell::default();
    topology.merge(&observed, Now::ZERO);
    Arc::new(Cluster {
        name: "primary".into(),
        bootstrap: brokers.iter().map(address).collect(),
        topology: Arc::new(topology),
        ends: Arc::default(),
    })
}

/// A port for each slot, next to each other.
async fn ports() -> VirtualListener {
    for _ in 0..ATTEMPTS {
        let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
        let first = free.local_addr().expect("bound").port();
        drop(free);
        if let Some(listener) = first.checked_add(SLOTS - 1).and_then(|last| listen(first, last)) {
            return listener;
        }
    }
    panic!("no {SLOTS} free ports next to each other");
}

fn listen(first: u16, last: u16) -> Option<VirtualListener> {
    let config = VirtualClusterConfig {
        name: "main".into(),
        mode: Mode::Kafka,
        bind: IpAddr::V4(Ipv4Addr::LOCALHOST),
        ports: (first, last),
        slots: SLOTS,
        advertise: "127.0.0.1".into(),
        unrouted: Vec::new(),
        routes: Vec::new(),
        chain: vec!["primary".into()],
        failover: FailoverConfig::default(),
        replication: Replication::default(),
        copy: Default::default(),
        positions: Positions::default(),
        max_connections: None,
        traffic: Default::default(),
        security: Default::default(),
    };
    VirtualListener::bind(&config).ok()
}
