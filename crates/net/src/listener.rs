//! The listening sockets of virtual clusters, and the data plane that serves them.

use crate::{
    acceptor::Acceptor,
    fence::{Generations, TimedPermit},
    jobs::Jobs,
    memory::MemoryGuard,
    pipes::Pipes,
    shared::Shared,
    signals::Signals,
    spread::Spread,
    wake_list::WakeList,
    workers::WorkerPool,
};
use pointsman_core::{
    config::{LimitsConfig, ListenerTls, ProxyProtocol, VirtualClusterConfig},
    observe::{
        metrics::{Gauge, VirtualClusterMetrics},
        signal::Signal,
    },
    snapshot::Snapshot,
};
use pointsman_socket::{Dialer, Invitations, Ports, tls::Watched};
use std::{
    fmt, io,
    net::{SocketAddr, TcpListener},
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};
use tokio_util::{
    sync::CancellationToken,
    task::{AbortOnDropHandle, TaskTracker},
};
use tracing::{Instrument, info_span};

/// An error at opening a port.
#[derive(Debug, thiserror::Error)]
#[error(
    "virtual cluster {virtual_cluster}: cannot listen on {address}: {cause}{}",
    if cause.kind() == io::ErrorKind::AddrInUse { "; end the process that uses the port, or change `listen`" } else { "" }
)]
pub struct BindError {
    /// The address.
    pub address: SocketAddr,
    /// The virtual cluster that the port belongs to.
    pub virtual_cluster: Arc<str>,
    /// The cause.
    pub cause: io::Error,
}

/// The open ports of one virtual cluster.
#[derive(Debug)]
pub struct VirtualListener {
    name: Arc<str>,
    /// Passthrough mode.
    passthrough: bool,
    max_connections: Option<u32>,
    tls: Option<ListenerTls>,
    proxy_protocol: Option<ProxyProtocol>,
    /// `None`: everybody may connect.
    invitations: Option<Arc<Invitations>>,
    /// The sockets with their slots; `None`: one port stands for all slots.
    sockets: Vec<(Option<usize>, TcpListener)>,
}

impl VirtualListener {
    /// Opens all ports or none.
    pub fn bind(config: &VirtualClusterConfig) -> Result<Self, BindError> {
        Self::bind_in(config, &mut Ports::default())
    }

    /// Like [`Self::bind`], with ports that pass from one process to the next.
    pub fn bind_in(config: &VirtualClusterConfig, ports: &mut Ports) -> Result<Self, BindError> {
        let (first, last) = config.ports;
        let rules = config.mode.passthrough();
        let shared_port = rules.map_or(first == last, |rules| rules.sni.is_some());
        let open = |port: u16| {
            let address = SocketAddr::new(config.bind, port);
            let slot = (!shared_port).then(|| usize::from(port - first));
            let failed = |cause| BindError { address, virtual_cluster: config.name.clone(), cause };
            ports
                .listen(address)
                .and_then(tokio::net::TcpListener::into_std)
                .map(|socket| (slot, socket))
                .map_err(failed)
        };
        let sockets = (first..=last).map(open).collect::<Result<_, _>>()?;
        let (name, tls) = (config.name.clone(), config.security.tls.clone());
        let (passthrough, max_connections) = (rules.is_some(), config.max_connections);
        let proxy_protocol = config.security.proxy_protocol.clone();
        Ok(Self { name, passthrough, max_connections, tls, proxy_protocol, invitations: None, sockets })
    }

    /// Closes every connection that is not invited.
    #[must_use]
    pub fn only_for(self, invitations: Arc<Invitations>) -> Self {
        Self { invitations: Some(invitations), ..self }
    }

    /// The listening addresses in the order of the ports. For port 0: the port that the system has chosen.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.sockets.iter().filter_map(|(_, socket)| socket.local_addr().ok()).collect()
    }
}

/// All client connections of the process.
pub struct DataPlane {
    tasks: TaskTracker,
    /// The threads start at their first use.
    workers: OnceLock<Arc<WorkerPool>>,
    stop: CancellationToken,
    abort: CancellationToken,
    wake_list: Arc<WakeList>,
    _waking: [AbortOnDropHandle<()>; 2],
    generations: Arc<Generations>,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    signals: Arc<Signals>,
    dialer: Dialer,
    /// The pipes of all virtual clusters, because the system limits them for each user.
    pipes: Pipes,
    clients: Arc<Gauge>,
    max_connections: Option<u32>,
    permit: Option<TimedPermit>,
    memory: Arc<MemoryGuard>,
    started: std::time::Instant,
}

impl fmt::Debug for DataPlane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DataPlane").field("tasks", &self.tasks.len()).finish()
    }
}

impl DataPlane {
    /// A data plane without listeners. `started` is the origin of [`Now`](pointsman_core::Now). It must be created within a runtime.
    pub fn new(
        snapshots: watch::Receiver<Arc<Snapshot>>,
        generations: Arc<Generations>,
        signals: mpsc::Sender<Signal>,
        started: std::time::Instant,
        dialer: Dialer,
    ) -> Self {
        let (tasks, stop, abort) = (TaskTracker::new(), CancellationToken::new(), CancellationToken::new());
        let wake_list = Arc::<WakeList>::default();
        // Not among `tasks`: they have to run until the last of them has ended.
        let waking = wake_list.clone().run(snapshots.clone(), stop.clone(), abort.clone());
        let _waking =
            [tokio::spawn(waking), tokio::spawn(wake_list.clone().remind())].map(AbortOnDropHandle::new);
        let pipes = Pipes::default();
        Self {
            tasks,
            workers: OnceLock::new(),
            stop,
            abort,
            wake_list,
            _waking,
            generations,
            snapshots,
            signals: Arc::new(Signals::new(signals)),
            dialer,
            pipes,
            clients: Arc::default(),
            max_connections: None,
            permit: None,
            memory: Arc::default(),
            started,
        }
    }

    /// Sets the limits for new clients of all virtual clusters.
    #[must_use]
    pub fn with_limits(self, limits: LimitsConfig) -> Self {
        Self {
            max_connections: limits.max_connections,
            memory: Arc::new(MemoryGuard::new(limits.memory)),
            ..self
        }
    }

    /// Serves clients only while this permit is valid.
    #[must_use]
    pub fn with_permit(self, permit: Option<TimedPermit>) -> Self {
        Self { permit, ..self }
    }

    /// Serves a virtual cluster.
    pub fn serve(&self, listener: VirtualListener, metrics: Arc<VirtualClusterMetrics>) {
        let shared = Arc::new(Shared {
            jobs: Arc::new(Jobs::new(listener.name.clone(), self.tasks.clone())),
            name: listener.name,
            dialer: self.dialer.clone(),
            metrics,
            signals: self.signals.clone(),
            pipes: self.pipes.clone(),
            spread: Spread::default(),
            // Read now, so that there is a certificate to keep if the files break before the first client comes.
            tls: listener.tls.map(Watched::from).inspect(|files| drop(files.current())),
            proxy_protocol: listener.proxy_protocol,
            permit: self.permit.clone(),
            listeners: tokio::runtime::Handle::current(),
            started: Instant::from_std(self.started),
        });
        for (slot, socket) in listener.sockets {
            let acceptor = Acceptor {
                shared: shared.clone(),
                slot,
                passthrough: listener.passthrough,
                invitations: listener.invitations.clone(),
                clients: self.clients.clone(),
                max_connections: [listener.max_connections, self.max_connections],
                memory: self.memory.clone(),
                tasks: self.tasks.clone(),
                workers: self.workers().clone(),
                stop: self.stop.clone(),
                wake_list: self.wake_list.clone(),
                generations: self.generations.clone(),
                snapshots: self.snapshots.clone(),
            };
            let span = info_span!("listener", virtual_cluster = %shared.name, slot);
            self.tasks.spawn(Arc::new(acceptor).run(socket).instrument(span));
        }
    }

    /// Runs connections on the current runtime, for a rehearsal, and for tests that advance its clock.
    #[must_use]
    pub fn on_current_runtime(self) -> Self {
        Self { workers: Arc::new(WorkerPool::on_current_runtime()).into(), ..self }
    }

    fn workers(&self) -> &Arc<WorkerPool> {
        self.workers.get_or_init(|| Arc::new(WorkerPool::start()))
    }

    /// Makes connections change their thread after each round of work, for tests.
    #[doc(hidden)]
    pub fn move_always(&self) {
        self.workers().set_always_move();
    }

    /// How often connections have changed their thread, for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn moves(&self) -> u64 {
        self.workers().moves()
    }

    /// How many connections have begun on the login thread, for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn assigned_for_login(&self) -> u64 {
        self.workers().assigned_for_login()
    }

    /// Stops accepting, waits for requests in flight, and closes the remaining connections at the deadline. Returns
    /// their number.
    pub async fn shut_down(self, deadline: Duration) -> usize {
        self.stop.cancel();
        self.tasks.close();
        if tokio::time::timeout(deadline, self.tasks.wait()).await.is_ok() {
            return 0;
        }
        let left = self.tasks.len();
        self.abort.cancel();
        self.tasks.wait().await;
        left
    }
}
