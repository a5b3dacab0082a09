//! A virtual cluster on loopback, with brokers that the tests play.

use crate::{bad_response::Watch, memory::Measure};
use bytes::Bytes;
use pointsman_core::{
    Now,
    cluster::{
        Cluster,
        topology::{Observation, Partition, Topic, TopologyCell},
    },
    config::{Address, FailoverConfig, Mode, Positions, Replication, VirtualClusterConfig},
    observe::{metrics::VirtualClusterMetrics, signal::Signal},
    producers::producer_ids::ProducerIds,
    rules,
    snapshot::{Branches, Chain, Snapshot, Term, VirtualCluster, topic_ids::TopicIds},
};
use pointsman_net::{DataPlane, VirtualListener, fence::Generations};
use pointsman_sandbox::reserve;
use pointsman_socket::Dialer;
use pointsman_wire::value::{self, Struct};
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    sync::{mpsc, watch},
    time::timeout,
};

pub(crate) const MIB: usize = 1 << 20;
/// Every wait of a test ends by then.
pub(crate) const DEADLINE: Duration = Duration::from_secs(120);
/// A socket that takes nothing for so long has its buffers full.
const FULL: Duration = Duration::from_millis(300);

const PIECE: usize = 16 << 10;
static ZEROS: [u8; PIECE] = [0; PIECE];

/// Two clusters of two brokers each; topic `t` has partitions 0 and 2 on the first, 1 and 3 on the second.
pub(crate) struct World {
    pub(crate) measure: Measure,
    pub(crate) brokers: Vec<TcpListener>,
    pub(crate) proxy: SocketAddr,
    /// What stays over its switches.
    chain: Chain,
    pub(crate) generations: Arc<Generations>,
    pub(crate) signals: mpsc::Receiver<Signal>,
    pub(crate) dialer: Dialer,
    snapshots: watch::Sender<Arc<Snapshot>>,
    topic_ids: Arc<TopicIds>,
    pub(crate) metrics: Arc<VirtualClusterMetrics>,
    plane: DataPlane,
    /// Keep the ports of brokers that are gone.
    _reserved: Vec<TcpSocket>,
    _watch: Watch,
}

fn cluster(name: &str, brokers: &[TcpListener]) -> Arc<Cluster> {
    let addresses = brokers.iter().map(|b| b.local_addr().expect("bound"));
    let addresses: Vec<_> = addresses.map(|a| Address { host: "127.0.0.1".into(), port: a.port() }).collect();
    let topology = TopologyCell::default();
    let partitions = (0..4).map(|i| Partition { leader: i % 2, epoch: 1 }).collect();
    let topics = vec![Topic { name: "t".into(), id: uuid::Uuid::from_u128(7), partitions }];
    let observed = Observation {
        brokers: (0..).zip(&addresses).map(|(n, a)| (n, a.clone(), None)).collect(),
        topics,
        all_topics: true,
        ..Observation::default()
    };
    topology.merge(&observed, Now::ZERO);
    Arc::new(Cluster {
        name: name.into(),
        bootstrap: addresses,
        topology: Arc::new(topology),
        ends: Arc::default(),
    })
}

impl World {
    pub(crate) async fn new() -> Self {
        Self::with(|plane| plane).await
    }

    /// A world whose clock [`advance`] can move. It needs a single-threaded runtime.
    pub(crate) async fn with_test_clock() -> Self {
        Self::with(DataPlane::on_current_runtime).await
    }

    async fn with(change: fn(DataPlane) -> DataPlane) -> Self {
        let measure = Measure::begin().await;
        let (mut brokers, mut reserved) = (Vec::new(), Vec::new());
        for _ in 0..4 {
            let place = reserve(0).expect("a port");
            let address = place.local_addr().expect("bound");
            brokers.push(TcpListener::bind(address).await.expect("its own port"));
            reserved.push(place);
        }
        let clusters = vec![cluster("primary", &brokers[..2]), cluster("secondary", &brokers[2..])];
        let chain = Chain { clusters, ..Chain::default() };
        let topic_ids = Arc::new(TopicIds::new("main", []));
        let (snapshots, seen) = watch::channel(snapshot(1, &chain, 0, &topic_ids));
        let (sender, signals) = mpsc::channel(16);
        let generations = Arc::<Generations>::default();
        let dialer = Dialer::default();
        let plane = DataPlane::new(seen, generations.clone(), sender, Instant::now(), dialer.clone());
        let plane = change(plane);
        let loopback = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let listener = VirtualListener::bind(&VirtualClusterConfig {
            name: "main".into(),
            mode: Mode::Kafka,
            bind: loopback,
            ports: (0, 0),
            slots: 2,
            advertise: "127.0.0.1".into(),
            unrouted: Vec::new(),
            routes: Vec::new(),
            chain: vec!["primary".into(), "secondary".into()],
            failover: FailoverConfig::default(),
            replication: Replication::default(),
            copy: Default::default(),
            positions: Positions::default(),
            max_connections: None,
            traffic: Default::default(),
            security: Default::default(),
        });
        let listener = listener.expect("a port");
        let proxy = listener.addresses()[0];
        let metrics = Arc::<VirtualClusterMetrics>::default();
        plane.serve(listener, metrics.clone());
        Self {
            measure,
            brokers,
            proxy,
            chain,
            generations,
            signals,
            dialer,
            snapshots,
            topic_ids,
            _watch: Watch(metrics.clone()),
            metrics,
            plane,
            _reserved: reserved,
        }
    }

    /// Lets a client ask until the proxy gives it no more bytes.
    pub(crate) async fn is_stuck(&self, asking: impl Future<Output = ()>) {
        let (mut before, mut looks) = (0, tokio::time::interval(Duration::from_secs(1)));
        let stuck = async {
            loop {
                looks.tick().await;
                let now = self.metrics.bytes_out.value();
                if now > 0 && std::mem::replace(&mut before, now) == now {
                    return;
                }
            }
        };
        tokio::select! {
            stuck = timeout(DEADLINE, stuck) => stuck.expect("whatever is asked is answered, though nobody reads it"),
            () = asking => {}
        }
    }

    /// See [`DataPlane::move_always`].
    pub(crate) fn move_always(&self) {
        self.plane.move_always();
    }

    /// How often connections have moved.
    pub(crate) fn moves(&self) -> u64 {
        self.plane.moves()
    }

    /// See [`DataPlane::assigned_for_login`].
    pub(crate) fn assigned_for_login(&self) -> u64 {
        self.plane.assigned_for_login()
    }

    pub(crate) async fn client(&self) -> Peer {
        Peer(TcpStream::connect(self.proxy).await.expect("the proxy listens"))
    }

    /// The connection that the proxy opens to a broker: 0 and 1 are the primary's.
    pub(crate) async fn broker(&self, number: usize) -> Peer {
        let accepted = timeout(DEADLINE, self.brokers[number].accept()).await.expect("the proxy connects");
        Peer(accepted.expect("accepts").0)
    }

    /// Ends the process, as it were; returns how many connections were cut.
    pub(crate) async fn shut_down(self) -> usize {
        self.plane.shut_down(DEADLINE).await
    }

    /// Publishes a snapshot without an active cluster.
    pub(crate) fn deactivate(&self) {
        let mut first = snapshot(1, &self.chain, 0, &self.topic_ids);
        let main = Arc::get_mut(&mut first).and_then(|first| Arc::get_mut(&mut first.virtual_clusters[0]));
        main.expect("nobody else has it").chains[0].active = None;
        self.snapshots.send_replace(first);
    }

    pub(crate) fn switch(&self) {
        self.snapshots.send_replace(snapshot(2, &self.chain, 1, &self.topic_ids));
    }
}

fn snapshot(generation: u64, chain: &Chain, active: usize, topic_ids: &Arc<TopicIds>) -> Arc<Snapshot> {
    let slot = |port| Address { host: "127.0.0.1".into(), port };
    let epoch_base = if active == 0 { 0 } else { 1000 };
    let virtual_cluster = VirtualCluster {
        name: "main".into(),
        cluster_id: "main".into(),
        slots: [slot(1), slot(2)].into(),
        shared_port: true,
        routes: None,
        branches: Branches::default(),
        chains: vec![Chain {
            active: Some(Term {
                cluster: chain.clusters[active].clone(),
                since: generation,
                epoch_base,
                producer_ids: ProducerIds::default(),
                switch_point: Arc::default(),
            }),
            ..chain.clone()
        }],
        api_versions: Arc::new(rules::ours()),
        topic_ids: topic_ids.clone(),
        passthrough: None,
        realm: None,
        acls: None,
    };
    let virtual_clusters = vec![Arc::new(virtual_cluster)];
    Arc::new(Snapshot { generation, clusters: chain.clusters.clone(), virtual_clusters })
}

/// Moves the clock forward. It is not left paused, because it would then jump whenever a test waits for a socket.
pub(crate) async fn advance(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

/// One end of a connection.
pub(crate) struct Peer(pub(crate) TcpStream);

impl Peer {
    pub(crate) async fn write(&mut self, bytes: &[u8]) {
        timeout(DEADLINE, self.0.write_all(bytes)).await.expect("the other side reads").expect("writes");
    }

    /// Writes `len` zeros.
    pub(crate) async fn write_zeros(&mut self, mut len: usize) {
        while len > 0 {
            let n = len.min(ZEROS.len());
            self.write(&ZEROS[..n]).await;
            len -= n;
        }
    }

    /// Writes zeros until the other side takes no more, or `len` of them; returns how many.
    pub(crate) async fn write_until_full(&mut self, len: usize) -> usize {
        let mut written = 0;
        while written < len {
            let piece = &ZEROS[..ZEROS.len().min(len - written)];
            match timeout(FULL, self.0.write(piece)).await {
                Ok(n) => written += n.expect("writes"),
                Err(_) => break,
            }
        }
        written
    }

    pub(crate) async fn read(&mut self, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        timeout(DEADLINE, self.0.read_exact(&mut bytes)).await.expect("bytes come").expect("reads");
        bytes
    }

    /// Reads and drops `len` bytes; returns their sum, so that something is compared.
    pub(crate) async fn skip(&mut self, mut len: usize) -> u64 {
        let (mut piece, mut sum) = (vec![0; PIECE], 0);
        while len > 0 {
            let n = len.min(piece.len());
            let read =
                timeout(DEADLINE, self.0.read(&mut piece[..n])).await.expect("bytes come").expect("reads");
            assert!(read > 0, "the connection ended with {len} bytes to come");
            sum += piece[..read].iter().map(|b| u64::from(*b)).sum::<u64>();
            len -= read;
        }
        sum
    }

    /// Reads to the end of the connection; returns how many bytes came.
    pub(crate) async fn drain(&mut self) -> usize {
        let (mut piece, mut all) = (vec![0; PIECE], 0);
        loop {
            match timeout(DEADLINE, self.0.read(&mut piece)).await.expect("it ends") {
                Ok(0) | Err(_) => return all,
                Ok(n) => all += n,
            }
        }
    }

    /// Whether the connection stays open and silent while the proxy gets a moment to act.
    pub(crate) async fn is_quiet(&self) -> bool {
        timeout(Duration::from_millis(20), self.0.peek(&mut [0])).await.is_err()
    }

    /// Size of the next frame.
    pub(crate) async fn size(&mut self) -> usize {
        u32::from_be_bytes(self.read(4).await.try_into().expect("four")) as usize
    }

    /// A small request as a broker gets it: correlation id and body.
    pub(crate) async fn request(&mut self) -> (i32, Struct) {
        let size = self.size().await;
        let (_, _, correlation, _, body) =
            value::decode_request(&Bytes::from(self.read(size).await)).expect("decodes");
        (correlation, body)
    }

    /// An answer as the client gets it.
    pub(crate) async fn reply(&mut self, key: i16, version: i16) -> (i32, Struct) {
        let size = self.size().await;
        value::decode_response(key, version, &Bytes::from(self.read(size).await)).expect("decodes")
    }

    /// Asks for versions for as long as anybody reads that, and reads no answer.
    pub(crate) async fn ask_without_reading(&mut self) {
        let request = value::encode_request(18, 3, 9, Some("client"), &Struct::new()).expect("encodes");
        loop {
            self.0.write_all(&request).await.expect("writes");
        }
    }

    /// The connection still works.
    pub(crate) async fn is_served(&mut self) -> bool {
        let request = value::encode_request(18, 3, 9, Some("client"), &Struct::new()).expect("encodes");
        self.write(&request).await;
        let (correlation, body) = self.reply(18, 3).await;
        correlation == 9 && body.i16("ErrorCode") == 0
    }
}
