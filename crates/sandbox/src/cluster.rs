//! A running cluster, and what can be done to it.

use crate::{
    fault::Injected,
    log::ReplicaLog,
    server,
    spec::ClusterSpec,
    tls::server_tls,
    world::{Partition, Shared, Topic, World},
};
use bytes::Bytes;
use rustls::ServerConfig;
use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::{
    net::{TcpListener, TcpSocket},
    runtime::Handle,
    sync::watch,
    task::{AbortHandle, JoinHandle},
};
use uuid::Uuid;

/// A cluster skips one tick for each time that it has this many partitions.
const PARTITIONS_PER_TICK: usize = 200;

/// How long a restarted broker waits for the quorum.
const PATIENCE: Duration = Duration::from_secs(24 * 3600);

/// A cluster of brokers in this process. Dropping it ends them.
#[derive(Debug)]
pub struct Cluster {
    shared: Arc<Shared>,
    runtime: Handle,
    running: Mutex<Vec<Running>>,
    ticker: AbortHandle,
}

/// One broker's process, as it were.
#[derive(Debug)]
struct Running {
    port: u16,
    /// Keeps the port while the broker is dead.
    _reserved: TcpSocket,
    tls: Option<Arc<ServerConfig>>,
    paused: watch::Sender<bool>,
    task: Option<JoinHandle<()>>,
}

/// What a broker is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerState {
    /// It serves.
    Up,
    /// It was killed.
    Down,
    /// It was started again, and waits for the cluster's metadata.
    Starting,
    /// It was paused: connections stay, nothing is answered.
    Paused,
    /// It is cut off from the other brokers, and serves clients with what it knows.
    Isolated,
}

impl Cluster {
    /// Starts all brokers. They serve when this returns.
    ///
    /// # Errors
    /// A port that is taken, or a specification without brokers.
    pub async fn start(spec: ClusterSpec) -> io::Result<Self> {
        let invalid = |what: &str| io::Error::new(io::ErrorKind::InvalidInput, what);
        let wrong = |what: &str| Err(invalid(what));
        if spec.brokers == 0 {
            return wrong("a cluster needs at least one broker");
        }
        if !spec.ports.is_empty() && spec.ports.len() != spec.brokers {
            return wrong("give a port for each broker, or none at all");
        }
        if !spec.keystores.is_empty() && spec.keystores.len() != spec.brokers {
            return wrong("give a keystore for each broker, or none at all");
        }
        let tls = spec.keystores.iter().map(|keystore| server_tls(keystore).map_err(|e| invalid(&e)));
        let tls = tls.collect::<io::Result<Vec<_>>>()?;
        let (mut reserved, mut ports, mut listeners) = (Vec::new(), Vec::new(), Vec::new());
        for broker in 0..spec.brokers {
            let place = reserve(spec.ports.get(broker).copied().unwrap_or(0))?;
            let port = place.local_addr()?.port();
            listeners.push(bind(port).await?);
            reserved.push(place);
            ports.push(port);
        }
        let cluster_id = spec.cluster_id.clone().unwrap_or_else(random_id);
        let shared = Arc::new(Shared::new(spec, &ports, cluster_id));
        let running = ports.iter().zip(reserved).enumerate().map(|(broker, (port, reserved))| Running {
            port: *port,
            _reserved: reserved,
            tls: tls.get(broker).cloned(),
            paused: watch::Sender::new(false),
            task: None,
        });
        let ticker = tokio::spawn(tick(Arc::clone(&shared))).abort_handle();
        let cluster =
            Self { shared, runtime: Handle::current(), running: Mutex::new(running.collect()), ticker };
        for (broker, listener) in listeners.into_iter().enumerate() {
            cluster.serve(broker, listener);
        }
        Ok(cluster)
    }

    fn serve(&self, broker: usize, listener: TcpListener) {
        let running = &mut self.running()[broker];
        let (tls, paused) = (running.tls.clone(), running.paused.subscribe());
        let server = server::serve(Arc::clone(&self.shared), broker, listener, tls, paused);
        running.task = Some(self.runtime.spawn(server));
    }

    fn running(&self) -> MutexGuard<'_, Vec<Running>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Number of brokers.
    pub fn brokers(&self) -> usize {
        self.running().len()
    }

    /// The addresses of all brokers.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.running().iter().map(|r| SocketAddr::from((Ipv4Addr::LOCALHOST, r.port))).collect()
    }

    /// The addresses of all brokers, separated by commas.
    pub fn bootstrap(&self) -> String {
        self.addresses().iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }

    /// What brokers tell clients to connect to instead of their own ports, by place: the ports of a proxy that does not change
    /// what it forwards. Brokers without an entry tell their own again.
    pub fn advertise(&self, ports: &[u16]) {
        let own: Vec<u16> = self.running().iter().map(|r| r.port).collect();
        for (broker, own) in own.into_iter().enumerate() {
            let advertised = ports.get(broker).copied().unwrap_or(own);
            self.change_broker(broker, |b| b.port = advertised);
        }
    }

    /// The cluster id that clients are told.
    pub fn cluster_id(&self) -> String {
        self.shared.lock().cluster_id.clone()
    }

    /// What each broker is doing.
    pub fn states(&self) -> Vec<BrokerState> {
        let state = |b: &crate::world::Broker| match b {
            _ if !b.up => BrokerState::Down,
            _ if b.paused => BrokerState::Paused,
            _ if !b.serving => BrokerState::Starting,
            _ if b.isolated => BrokerState::Isolated,
            _ => BrokerState::Up,
        };
        self.shared.lock().brokers.iter().map(state).collect()
    }

    /// Kills a broker as SIGKILL does: connections end, nobody listens. Its log stays, as page cache does.
    pub fn kill(&self, broker: usize) {
        if let Some(running) = self.running().get(broker) {
            if let Some(task) = &running.task {
                task.abort();
            }
            running.paused.send_replace(false);
        }
        self.change_broker(broker, |b| {
            (b.up, b.paused, b.serving) = (false, false, false);
            b.sessions = crate::sessions::Sessions::default();
        });
    }

    /// Starts a killed broker again. As in Kafka its port opens when it has the cluster's metadata, so not without a quorum of
    /// the controllers.
    ///
    /// # Errors
    /// The port was taken meanwhile.
    pub async fn restart(&self, broker: usize) -> io::Result<()> {
        let old = self.running().get_mut(broker).map(|r| (r.port, r.task.take()));
        let Some((port, task)) = old else { return Ok(()) };
        if let Some(task) = task {
            task.abort();
            // Its sockets are closed when it has ended, not before.
            let _ = task.await;
        }
        // Whether the port is free is told at once; it is opened when the broker has caught up.
        drop(bind(port).await?);
        // A broker that registers again leads in a new epoch, also if no controller has seen it die.
        self.shared.change(|world| world.reelect(|_, leader| leader == broker));
        self.change_broker(broker, |b| {
            b.up = true;
            b.view = Arc::default();
        });
        let mut running = self.running();
        let (tls, paused) = (running[broker].tls.clone(), running[broker].paused.subscribe());
        let server = serve_when_caught_up(Arc::clone(&self.shared), broker, port, tls, paused);
        running[broker].task = Some(self.runtime.spawn(server));
        Ok(())
    }

    /// Waits until a broker that was started again serves; false: not within `limit`.
    pub async fn wait_serving(&self, broker: usize, limit: Duration) -> bool {
        let serving = |world: &mut World| world.brokers.get(broker).is_none_or(|b| b.serving).then_some(());
        self.shared.wait(Instant::now() + limit, serving).await.is_some()
    }

    /// Stops a broker as SIGSTOP does: the kernel still accepts connections, and nothing is answered.
    pub fn pause(&self, broker: usize) {
        self.set_paused(broker, true);
    }

    /// Lets a paused broker go on.
    pub fn resume(&self, broker: usize) {
        self.set_paused(broker, false);
    }

    fn set_paused(&self, broker: usize, paused: bool) {
        self.change_broker(broker, |b| b.paused = paused && b.up);
        if let Some(running) = self.running().get(broker) {
            running.paused.send_replace(paused);
        }
    }

    /// Cuts a broker off from the others, though not from clients, or ends that.
    pub fn isolate(&self, broker: usize, isolated: bool) {
        self.change_broker(broker, |b| b.isolated = isolated);
    }

    /// Each answer of the broker takes so much longer.
    pub fn slow(&self, broker: usize, delay: Duration) {
        self.change_broker(broker, |b| b.delay = delay);
    }

    /// The controllers lose their quorum while all brokers live, or find it again.
    pub fn lose_quorum(&self, lost: bool) {
        self.shared.change(|world| world.quorum_lost = lost);
    }

    /// No password is right any more, or all are again.
    pub fn refuse_credentials(&self, refuse: bool) {
        self.shared.change(|world| world.refuse_credentials = refuse);
    }

    /// A topic refuses records with `acks=all`, as if it had too few replicas in sync. `None` ends that.
    pub fn refuse_produces(&self, topic: Option<&str>) {
        self.shared.change(|world| world.refused_topic = topic.map(Into::into));
    }

    /// Every Produce gets this error, as on Redpanda with a full disk (8) or in recovery mode (44). `None` ends that.
    pub fn fail_produces(&self, code: Option<i16>) {
        self.shared.change(|world| world.produce_error = code);
    }

    /// Requests that give a topic this setting, or change it, fail with `POLICY_VIOLATION`. `None` ends that.
    pub fn refuse_setting(&self, name: Option<&str>) {
        self.shared.change(|world| world.refused_setting = name.map(Into::into));
    }

    /// Every client has used up its fetch quota (KIP-219): a Fetch gets an empty response with this throttle time, and its connection is
    /// muted for so long. [`Duration::ZERO`] ends that.
    pub fn throttle_fetches(&self, time: Duration) {
        self.shared.change(|world| world.fetch_throttle = time);
    }

    /// Every replica loses the batch that holds the offset `end`, and all later ones. While the brokers are down that is a lost file tail,
    /// and otherwise an unclean election. Later batches have a higher leader epoch.
    pub fn truncate(&self, topic: &str, partition: i32, end: i64) {
        self.shared.change(|world| world.lose_tail(topic, partition, end));
    }

    /// An unclean election of a group's coordinator: its offsets go back to `kept`, or with `None` it has none. Commits take no offsets in the
    /// coordinator's log here, so that shows a cut only if it was [filled](Self::restore) before.
    pub fn lose_commits(&self, group: &str, kept: Option<i64>) {
        self.shared.change(|world| world.lose_commits(group, kept));
    }

    /// Runs retention once on all topics by their settings, as if the clock said `now_ms`, also on brokers that are down. Each batch
    /// counts as a segment. No broker runs retention by itself.
    pub fn expire(&self, now_ms: i64) {
        self.shared.change(|world| world.expire(now_ms));
    }

    /// Does something to answers to come.
    pub fn inject(&self, injected: Injected) {
        self.shared.change(|world| world.injected.push(injected));
    }

    /// Ends all of that.
    pub fn clear_injected(&self) {
        self.shared.change(|world| world.injected.clear());
    }

    /// Makes a topic without asking any broker.
    ///
    /// # Errors
    /// It is there already, or there are too few brokers.
    pub fn create_topic(
        &self,
        name: &str,
        partitions: usize,
        replication: usize,
        configs: &[(&str, &str)],
    ) -> Result<(), String> {
        self.create_topic_with_id(name, Uuid::new_v4().into_bytes(), partitions, replication, configs)
    }

    /// Like [`create_topic`](Self::create_topic), for a topic that stored data knows by its id.
    ///
    /// # Errors
    /// It is there already, or there are too few brokers.
    pub fn create_topic_with_id(
        &self,
        name: &str,
        id: [u8; 16],
        partitions: usize,
        replication: usize,
        configs: &[(&str, &str)],
    ) -> Result<(), String> {
        let configs: BTreeMap<String, String> =
            configs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        self.shared.change(|world| {
            if world.image.topics.contains_key(name) {
                return Err(format!("topic {name} is there already"));
            }
            let first = world.image.topics.len();
            let placed: Option<Vec<Partition>> = world.place(first, partitions, replication);
            let partitions =
                placed.ok_or_else(|| format!("{replication} replicas need as many live brokers"))?;
            world.add_topic(name, Topic { id: Uuid::from_bytes(id), partitions, configs });
            Ok(())
        })
    }

    /// Fills a partition of a new topic with batches that were fetched from another cluster. They keep their offsets, leader epochs,
    /// producers and transaction markers. The log starts at the first one.
    ///
    /// # Errors
    /// The partition has no leader, or a batch is cut off or out of order.
    pub fn restore(&self, topic: &str, index: i32, batches: &[u8]) -> Result<(), String> {
        let mut log = ReplicaLog::restored(batches).ok_or("a batch is cut off or out of order")?;
        self.shared.change(|world| {
            let led = world.edit(|image| {
                let topic = image.topics.get_mut(topic)?;
                let partition = topic.partitions.get_mut(usize::try_from(index).ok()?)?;
                partition.leader_epoch = partition.leader_epoch.max(log.last_epoch());
                log.lead(partition.leader_epoch);
                Some((partition.leader?, topic.id))
            });
            let (leader, id) = led.ok_or_else(|| format!("topic {topic} has no leader"))?;
            *world.log(leader, (id, index)) = log;
            Ok(())
        })
    }

    /// Compacts all replicas of a topic once, whatever its settings. Tombstones stay. No broker compacts by itself.
    pub fn compact(&self, topic: &str) {
        self.compact_before(topic, i64::MIN);
    }

    /// Like [`compact`](Self::compact), and removes the tombstones with an earlier timestamp.
    pub fn compact_before(&self, topic: &str, horizon: i64) {
        self.compact_within(topic, horizon, |_| i64::MAX);
    }

    /// The same for the tombstones before an offset, which `end` gives for each partition.
    pub fn compact_within(&self, topic: &str, horizon: i64, end: impl Fn(i32) -> i64) {
        self.shared.change(|world| {
            let id = world.image.topics.get(topic).map(|topic| topic.id);
            for ((of, index), log) in world.brokers.iter_mut().flat_map(|broker| &mut broker.logs) {
                if Some(*of) == id {
                    log.compact((horizon, end(*index)), i64::MAX, 1);
                }
            }
        });
    }

    /// For how long a topic keeps tombstones; `None`: the cluster lacks it.
    pub fn tombstones_ms(&self, topic: &str) -> Option<i64> {
        self.shared.lock().tombstones_ms(topic)
    }

    /// Runs the log cleaner once on all topics by their settings, as if the clock said `now_ms`. The last `active` batches of a log stand for
    /// its active segment, which Kafka never reads for that.
    pub fn clean(&self, now_ms: i64, active: usize) {
        self.shared.change(|world| world.clean(now_ms, active));
    }

    /// The offsets of a partition's longest replica, also on a broker that is down.
    pub fn offsets(&self, topic: &str, partition: i32) -> Option<Range<i64>> {
        let world = self.shared.lock();
        let key = (world.image.topics.get(topic)?.id, partition);
        let logs = world.brokers.iter().filter_map(|broker| broker.logs.get(&key));
        logs.map(|log| log.start()..log.end()).max_by_key(|offsets| offsets.end)
    }

    /// The first offset and the batches of each replica of a topic, also on brokers that are down.
    pub fn batches(&self, topic: &str) -> Vec<(i64, Bytes)> {
        self.replicas(topic, |log| {
            (log.start(), log.read(log.start(), log.end(), usize::MAX, true).unwrap_or_default())
        })
    }

    /// The highest end offset among the replicas of each partition of a topic.
    pub fn ends(&self, topic: &str) -> std::collections::BTreeMap<i32, i64> {
        let world = self.shared.lock();
        let id = world.image.topics.get(topic).map(|topic| topic.id);
        let logs =
            world.brokers.iter().flat_map(|broker| &broker.logs).filter(|((of, _), _)| Some(*of) == id);
        let mut ends = Vec::from_iter(logs.map(|((_, index), log)| (*index, log.end())));
        ends.sort_unstable();
        ends.into_iter().collect()
    }

    /// A number that grows whenever a Fetch finds records of a topic.
    pub fn fetches(&self, topic: &str) -> usize {
        self.replicas(topic, |log| log.fetches).into_iter().sum()
    }

    /// How often a Fetch has looked for records in a partition of a topic. That is what a quiet partition costs a broker.
    pub fn reads(&self, topic: &str) -> usize {
        self.replicas(topic, |log| log.reads).into_iter().sum()
    }

    fn replicas<T>(&self, topic: &str, look: impl Fn(&ReplicaLog) -> T) -> Vec<T> {
        let world = self.shared.lock();
        let id = world.image.topics.get(topic).map(|topic| topic.id);
        let logs = world.brokers.iter().flat_map(|broker| &broker.logs);
        logs.filter(|((of, _), _)| Some(*of) == id).map(|(_, log)| look(log)).collect()
    }

    /// The broker that leads a partition, by its index.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<usize> {
        self.shared.lock().image.partition(topic, partition)?.leader
    }

    /// Replicas in sync of a partition, as indexes of brokers.
    pub fn in_sync(&self, topic: &str, partition: i32) -> Vec<usize> {
        self.shared.lock().image.partition(topic, partition).map_or_else(Vec::new, |p| p.isr.clone())
    }

    /// How many partitions each broker leads.
    pub fn led(&self) -> Vec<usize> {
        let world = self.shared.lock();
        let mut led = vec![0; world.brokers.len()];
        for leader in world.image.topics.values().flat_map(|t| &t.partitions).filter_map(|p| p.leader) {
            led[leader] += 1;
        }
        led
    }

    fn change_broker(&self, broker: usize, change: impl FnOnce(&mut crate::world::Broker)) {
        self.shared.change(|world| {
            if let Some(broker) = world.brokers.get_mut(broker) {
                change(broker);
            }
        });
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.ticker.abort();
        for running in self.running().iter() {
            if let Some(task) = &running.task {
                task.abort();
            }
        }
    }
}

async fn serve_when_caught_up(
    shared: Arc<Shared>,
    broker: usize,
    port: u16,
    tls: Option<Arc<ServerConfig>>,
    paused: watch::Receiver<bool>,
) {
    let caught_up = |world: &mut World| (world.brokers[broker].view.offset > 0).then_some(());
    if shared.wait(Instant::now() + PATIENCE, caught_up).await.is_none() {
        return;
    }
    match bind(port).await {
        Ok(listener) => {
            shared.change(|world| world.brokers[broker].serving = true);
            server::serve(shared, broker, listener, tls, paused).await;
        }
        Err(error) => tracing::warn!(broker, %error, "a restarted broker cannot listen"),
    }
}

/// Reserves a port of 127.0.0.1, or a free one (0). Nobody listens on it, and no other process gets it, until the owner of this socket
/// opens a [`TcpListener`] there.
///
/// # Errors
/// The port is taken.
pub fn reserve(port: u16) -> io::Result<TcpSocket> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let socket = TcpSocket::new_v4()?;
    // Without this option the listener could not share the port.
    socket.set_reuseaddr(true)?;
    socket.bind(address).map_err(|e| named(address, &e))?;
    Ok(socket)
}

async fn bind(port: u16) -> io::Result<TcpListener> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    TcpListener::bind(address).await.map_err(|e| named(address, &e))
}

fn named(address: SocketAddr, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{address}: {error}"))
}

/// Late ticks are not made up for: on a busy machine they would leave no time for requests.
async fn tick(shared: Arc<Shared>) {
    let pause = shared.lock().spec.tick;
    loop {
        shared.change(|world| world.tick(Instant::now()));
        // A tick visits every partition, so a large cluster would do nothing else.
        let partitions: usize = shared.lock().image.topics.values().map(|of| of.partitions.len()).sum();
        tokio::time::sleep(pause).await;
        for _ in 0..partitions / PARTITIONS_PER_TICK {
            shared.lock().write_noop(Instant::now());
            tokio::time::sleep(pause).await;
        }
    }
}

/// 22 characters of URL-safe base64, as cluster ids are.
fn random_id() -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let bits = Uuid::new_v4().as_u128();
    let digit = |shift: u32| {
        let index = usize::try_from((bits >> shift) & 63).unwrap_or(0);
        char::from(DIGITS[index])
    };
    (0..21).map(|n| digit(n * 6)).chain([digit(122)]).collect()
}
