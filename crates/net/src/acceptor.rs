//! The accept loop of a listening socket: it refuses clients beyond a limit, and prepares the others for the task that
//! serves them.
//!
//! ```text
//!  accepted ─▶ [beyond a limit: refused] ─▶ [PROXY header] ─┬─▶ passthrough
//!                                                           └─▶ [TLS: the slot by its server name] ─▶ connection
//! ```

use crate::{
    backlog::Backlog,
    connection::Connection,
    fence::Generations,
    hello,
    memory::MemoryGuard,
    passthrough::{self, Incoming},
    proxy_header,
    shared::Shared,
    wake_list::WakeList,
    workers::{WorkerPool, WorkerSlot},
};
use pointsman_core::{
    access::audit::Refused,
    config::{ListenerTls, SniNames},
    limits,
    observe::{
        clients::Who,
        closed::Visitor,
        metrics::{CloseReason, Gauge, Refusal},
    },
    session::{Close, Session},
    snapshot::Snapshot,
};
use pointsman_socket::{
    Invitations, Transport, is_shortage, leaves_reserve,
    tls::{self, Watched},
    tune,
};
use std::{
    net::{self, SocketAddr},
    pin::Pin,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::{
    net::TcpStream,
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{Span, debug, field::display, info, info_span, warn};

/// Pause after a failed accept. Without it, a process without free descriptors would loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Accepts the clients of one socket.
pub(crate) struct Acceptor {
    pub(crate) shared: Arc<Shared>,
    /// The slot of the socket; `None`: the socket stands for all slots.
    pub(crate) slot: Option<usize>,
    pub(crate) passthrough: bool,
    pub(crate) invitations: Option<Arc<Invitations>>,
    /// Number of open client connections of the process.
    pub(crate) clients: Arc<Gauge>,
    /// `max_connections` of the virtual cluster and of the process.
    pub(crate) max_connections: [Option<u32>; 2],
    pub(crate) memory: Arc<MemoryGuard>,
    pub(crate) tasks: TaskTracker,
    pub(crate) workers: Arc<WorkerPool>,
    pub(crate) stop: CancellationToken,
    pub(crate) wake_list: Arc<WakeList>,
    pub(crate) generations: Arc<Generations>,
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
}

/// What is known of a client before it is served.
struct Client {
    /// The address of the client.
    peer: SocketAddr,
    /// The address of the load balancer, if the client came through one.
    via: Option<SocketAddr>,
    slot: Option<usize>,
    /// The principal of its certificate.
    certified: Option<String>,
    /// The principal that the client had when its connection ended.
    who: Option<Who>,
    /// The last login at a cluster for this client.
    upstream: Option<String>,
}

impl Client {
    /// Sets the address that a load balancer has reported. A load balancer that reports none is the client itself.
    fn set_address(&mut self, client: Option<SocketAddr>) {
        if let Some(client) = client {
            self.via = Some(std::mem::replace(&mut self.peer, client));
        }
    }
}

impl Acceptor {
    pub(crate) async fn run(self: Arc<Self>, socket: net::TcpListener) {
        self.stop.run_until_cancelled(self.await_cluster()).await;
        let mut backlog = Backlog::new(socket, &self.shared.metrics.failed_logins);
        loop {
            let accepted = tokio::select! {
                accepted = backlog.accept() => accepted,
                () = self.stop.cancelled() => return,
            };
            match accepted {
                Ok((_, peer)) if self.invitations.as_ref().is_some_and(|invited| !invited.redeem(peer)) => {}
                Ok((stream, peer)) => match self.refusal(&stream) {
                    Some(why) => self.refuse(why, Some(peer)),
                    None => self.spawn(stream, peer, self.worker(backlog.logins_fail())),
                },
                Err(error) if is_shortage(&error) => {
                    self.refuse(Refusal::OpenFiles, None);
                    sleep(ACCEPT_PAUSE).await;
                }
                Err(error) => {
                    warn!(%error, "cannot accept a connection; trying again in {ACCEPT_PAUSE:?}");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Leaves clients in the kernel's queue until a restart has found its cluster. A process that ended during a switch has stored none, and
    /// sessions would close at the first Metadata request. franz-go then fails its records and waits for 5 s, and librdkafka backs off.
    async fn await_cluster(&self) {
        let is_ready = |snapshot: &Arc<Snapshot>| {
            snapshot.virtual_cluster(&self.shared.name).is_none_or(|of| {
                let was_never_served = of.api_versions.apis.is_empty();
                self.passthrough || was_never_served || of.chains.iter().any(|chain| chain.active.is_some())
            })
        };
        let mut snapshots = self.snapshots.clone();
        // Without a cluster, sessions answer as in any outage.
        drop(timeout(limits::START_HOLD, snapshots.wait_for(is_ready)).await);
    }

    /// Why a new client is refused; `None`: it is served.
    fn refusal(&self, stream: &net::TcpStream) -> Option<Refusal> {
        let metrics = &self.shared.metrics;
        let (open, brokers) = (metrics.connections.value(), metrics.upstreams.value());
        // Each client also needs a connection to a broker.
        let to_come = open.saturating_sub(brokers) + 1;
        let full = |most: Option<u32>, open: u64| most.is_some_and(|most| open >= u64::from(most));
        match self.max_connections {
            _ if !leaves_reserve(stream, to_come) => Some(Refusal::OpenFiles),
            [own, _] if full(own, open) => Some(Refusal::VirtualCluster),
            [_, all] if full(all, self.clients.value()) => Some(Refusal::Process),
            _ if self.memory.is_exceeded() => Some(Refusal::Memory),
            _ => None,
        }
    }

    fn refuse(&self, why: Refusal, from: Option<SocketAddr>) {
        self.shared.metrics.refused[why as usize].add(1);
        if why == Refusal::Memory {
            self.memory.trim(self.shared.now(), &self.tasks);
        }
        if let Some(from) = from {
            let visitor = Visitor { client: from.ip(), principal: None, slot: self.slot };
            self.shared.metrics.closed_list.refused(visitor, why, unix_ms());
        }
        warn!(reason = why.word(), "client connection refused: {}", why.remedy());
    }

    fn worker(&self, logins_fail: bool) -> WorkerSlot {
        if self.passthrough {
            self.workers.assign_fixed()
        } else if logins_fail {
            self.workers.assign_for_login()
        } else {
            self.workers.assign()
        }
    }

    fn spawn(self: &Arc<Self>, stream: net::TcpStream, peer: SocketAddr, worker: WorkerSlot) {
        self.shared.metrics.accepted.add(1);
        let thread = worker.handle().clone();
        let Some(stream) = worker.adopt(stream).ok().filter(|stream| tune(stream).is_ok()) else { return };
        self.shared.metrics.connections.inc();
        self.clients.inc();
        let (acceptor, listener) = (self.clone(), Span::current());
        // The span is created for the last log message only: entering it at each wake-up would cost more than a small
        // frame.
        let connection = async move {
            let mut client =
                Client { peer, via: None, slot: acceptor.slot, certified: None, who: None, upstream: None };
            let (Ok(close) | Err(close)) = acceptor.serve(stream, &mut client, worker).await;
            let (metrics, name) = (&acceptor.shared.metrics, &acceptor.shared.name);
            metrics.connections.dec();
            acceptor.clients.dec();
            let Client { peer, via, slot, who, upstream, .. } = client;
            let visitor =
                Visitor { client: peer.ip(), principal: who.as_ref().map(|w| w.name.clone()), slot };
            metrics.closed_list.closed(visitor, close.reason, &close.detail, unix_ms());
            let (via, principal, mechanism) =
                (via.map(display), who.as_ref().map(|w| &*w.name), who.as_ref().map(|w| w.by));
            let span = info_span!(parent: &listener, "connection", virtual_cluster = %name, slot, %peer, via, principal, mechanism, upstream);
            span.in_scope(|| log_close(&close, acceptor.passthrough));
            // Counted last, so that a connection in this counter is also in the list and in the log's queue.
            metrics.closed[close.reason as usize].add(1);
        };
        self.tasks.spawn_on(connection, &thread);
    }

    /// Serves a client until its connection ends. Futures of very different sizes are boxed, so that no client pays for
    /// the largest.
    async fn serve(
        self: &Arc<Self>,
        mut stream: TcpStream,
        client: &mut Client,
        worker: WorkerSlot,
    ) -> Result<Close, Close> {
        if self.shared.proxy_protocol.as_ref().is_some_and(|rules| rules.trusts(client.peer.ip())) {
            let expects_tls = self.passthrough || self.shared.tls.is_some();
            let header = Box::pin(proxy_header::read(&mut stream, expects_tls));
            client.set_address(self.until_stopped(header).await?);
        }
        if self.passthrough {
            let incoming = Incoming {
                shared: self.shared.clone(),
                client: stream,
                slot: self.slot,
                snapshots: self.snapshots.clone(),
                generations: self.generations.clone(),
                subscription: self.wake_list.subscribe(),
            };
            return Ok(Box::pin(passthrough::run(incoming, self.stop.clone(), worker)).await);
        }
        let transport = match &self.shared.tls {
            None => stream.into(),
            Some(files) => self.until_stopped(Box::pin(self.accept_tls(files, stream, client))).await?,
        };
        let gone =
            || Close { reason: CloseReason::Drained, detail: "the virtual cluster was removed".into() };
        let connection = Box::new(self.connection(transport, client, worker).ok_or_else(gone)?);
        let (close, logins) = Box::pin(connection.serve()).await;
        (client.who, client.upstream) = (logins.client, logins.upstream);
        Ok(close)
    }

    /// Runs the steps before a client is served. They must not delay a shutdown.
    async fn until_stopped<T>(
        &self,
        handshake: Pin<Box<impl Future<Output = Result<T, Close>>>>,
    ) -> Result<T, Close> {
        let detail = || "the process is shutting down".into();
        let stopped = || Close { reason: CloseReason::Drained, detail: detail() };
        self.stop.run_until_cancelled(handshake).await.ok_or_else(stopped)?
    }

    /// Accepts TLS. The connection gets a session only after the handshake.
    async fn accept_tls(
        &self,
        files: &Watched<ListenerTls>,
        mut stream: TcpStream,
        client: &mut Client,
    ) -> Result<Transport, Close> {
        let failed = |detail: String| Close { reason: CloseReason::TlsFailed, detail };
        let config = files.current().map_err(|fault| failed(fault.to_string()))?;
        if let Some(fault) = files.fault() {
            warn!(virtual_cluster = %self.shared.name, "the former certificate stays: {fault}");
        }
        let peer = client.peer;
        let shaking = async {
            let (name, head) = hello::read(&mut stream).await?;
            if let Some((names, name)) = files.rules().names.as_ref().zip(name) {
                match self.slot_named(names, &name) {
                    Some(slot) => client.slot = slot,
                    None => {
                        tls::refuse_name(&mut stream).await;
                        return Err(hello::unknown_host(&name));
                    }
                }
            }
            tls::accept(stream, config, &head).await.map_err(|error| {
                if let Some(why) = error.certificate_refusal() {
                    self.audit_certificate(peer, why);
                }
                failed(error.to_string())
            })
        };
        let late = |_| failed(format!("no TLS handshake within {:?}", limits::LOGIN_WAIT));
        let stream = timeout(limits::LOGIN_WAIT, shaking).await.map_err(late)??;
        let certificate = stream.peer_certificates().and_then(<[_]>::first);
        if let Some((rules, certificate)) = files.rules().principal.as_ref().zip(certificate) {
            let nobody = |detail| Close { reason: CloseReason::NotAuthenticated, detail };
            let principal =
                tls::principal(certificate, rules).inspect_err(|why| self.audit_certificate(peer, why));
            client.certified = Some(principal.map_err(nobody)?);
        }
        Ok(stream.into())
    }

    /// Notes a refused client certificate for the audit log.
    fn audit_certificate(&self, peer: SocketAddr, why: &str) {
        let refused = || Refused { principal: None, client_id: None, host: peer.ip(), why: why.to_owned() };
        self.shared.metrics.audit.failed_logins.note(refused);
    }

    /// The slot with this server name. `Some(None)`: a name that stands for all slots. `None`: no slot
    /// has this name. A client without a server name may use any slot too, because every slot serves every partition.
    fn slot_named(&self, names: &SniNames, name: &str) -> Option<Option<usize>> {
        self.snapshots.borrow().virtual_cluster(&self.shared.name)?.slot_named(names, name)
    }

    fn connection(&self, stream: Transport, client: &mut Client, worker: WorkerSlot) -> Option<Connection> {
        let mut snapshots = self.snapshots.clone();
        let snapshot = snapshots.borrow_and_update().clone();
        let mark = self.generations.mark(&self.shared.name, snapshot.generation);
        let virtual_cluster = snapshot.virtual_cluster(&self.shared.name)?.clone();
        let session = Session::new(virtual_cluster, client.slot, self.shared.metrics.clone())
            .with_client(client.peer.ip(), self.shared.now())
            .with_executor(self.shared.jobs.clone())
            .with_certified(client.certified.take());
        let subscription = self.wake_list.subscribe();
        Some(Connection::new(self.shared.clone(), worker, stream, session, snapshots, subscription, mark))
    }
}

/// Unix time in milliseconds, for operators.
fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Logs why a connection was closed, at a level that depends on who has to act.
fn log_close(close: &Close, passthrough: bool) {
    let Close { reason, detail } = close;
    match reason {
        // Refused clients reconnect all the time.
        CloseReason::NoCluster | CloseReason::SteppedAside if passthrough => {
            debug!(reason = reason.word(), "{detail}");
        }
        CloseReason::ClientClosed
        | CloseReason::ClientError
        | CloseReason::Drained
        | CloseReason::BrokerClosed
        | CloseReason::Idle
        | CloseReason::HelloTimeout
        | CloseReason::BadHello
        | CloseReason::NoServerName => {
            debug!(reason = reason.word(), "{detail}");
        }
        CloseReason::BadRequest
        | CloseReason::TooLarge
        | CloseReason::BadResponse
        | CloseReason::Stalled
        | CloseReason::NotAuthenticated
        | CloseReason::NotKafka
        | CloseReason::NotTls
        | CloseReason::UnknownHost
        | CloseReason::ProxyHeader
        | CloseReason::TlsFailed
        | CloseReason::UpstreamDenied
        | CloseReason::OutOfResources => {
            warn!(reason = reason.word(), "{detail}");
        }
        _ => info!(reason = reason.word(), "{detail}"),
    }
}
