//! A connection to a broker. It belongs to one client connection.

use crate::{
    dial,
    input::{self, Room},
    pipes::Pipes,
    queue::WriteQueue,
    splice::{Splice, SpliceError, Spliced},
    workers::WorkerSlot,
};
use bytes::BytesMut;
use pointsman_core::{
    limits,
    session::{Outgoing, Peer, stream::Stream},
};
use pointsman_socket::{Dialer, Opened, Transport};
use std::{
    collections::VecDeque,
    future::Future,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{net::TcpStream, time::Instant};

/// The future that connects and logs in. A renewal of the login uses it too.
pub(crate) type Connecting = Pin<Box<dyn Future<Output = io::Result<Opened>> + Send>>;

/// The socket, once it is open.
enum State {
    Connecting(Connecting),
    Open(Transport),
}

/// The login at the broker.
#[derive(Default)]
struct Login {
    /// The login has the credentials of the client, so only the client can renew it.
    is_clients: bool,
    /// Whether the login expires.
    ends: bool,
    /// When it has to be renewed.
    renews_at: Option<Instant>,
    /// The session waits for the result.
    awaited: bool,
    /// The lifetime of the last login, until the session has read it. The inner `None`: it does not expire.
    lifetime: Option<Option<Duration>>,
}

/// A connection to a broker with its queues.
pub(crate) struct Upstream {
    peer: Peer,
    state: State,
    /// Bytes from the broker that are not processed yet.
    pub(crate) input: BytesMut,
    /// The response that is being streamed to the client.
    pub(crate) stream: Option<Stream>,
    /// The splices of records to the client and to the broker.
    down: Splice,
    up: Splice,
    /// The kernel has moved records of the last large response.
    pub(crate) spliced: bool,
    /// The next response has to wait for its turn. Meanwhile nothing is read.
    pub(crate) paused: bool,
    output: WriteQueue,
    /// Whether each queued frame gets a response.
    answered: VecDeque<bool>,
    login: Login,
    /// Nothing is sent until all responses have come, so that the login can be renewed.
    renewing: bool,
    /// Part of a request may have been sent.
    mid_request: bool,
}

impl Upstream {
    /// `is_clients`: the login uses the credentials of the client.
    pub(crate) fn new(peer: Peer, connecting: Connecting, is_clients: bool) -> Self {
        Self {
            peer,
            state: State::Connecting(connecting),
            input: BytesMut::new(),
            stream: None,
            down: Splice::default(),
            up: Splice::default(),
            spliced: false,
            paused: false,
            output: WriteQueue::default(),
            answered: VecDeque::new(),
            login: Login { is_clients, ..Login::default() },
            renewing: false,
            mid_request: false,
        }
    }

    /// Whether the login has to be renewed at some time.
    pub(crate) fn has_renewal(&self) -> bool {
        self.login.renews_at.is_some()
    }

    /// Logs in again with new credentials of the client, when all responses have come. `awaited`: the session waits for
    /// the result.
    pub(crate) fn reauthenticate(&mut self, awaited: bool) {
        if awaited {
            (self.login.awaited, self.login.lifetime) = (true, None);
        }
        if matches!(self.state, State::Open(_)) && (awaited || self.login.ends) {
            self.login.renews_at = Some(Instant::now());
        }
    }

    /// The lifetime of a new login, if the session waits for it.
    pub(crate) fn take_login(&mut self) -> Option<Option<Duration>> {
        let lifetime = self.login.lifetime.take().filter(|_| self.login.awaited)?;
        self.login.awaited = false;
        Some(lifetime)
    }

    /// Whether the login has to be renewed now.
    fn is_renewal_due(&self) -> bool {
        self.login.renews_at.is_some_and(|at| at <= Instant::now())
    }

    /// Starts to renew the login when half of its lifetime has passed, and returns whether it did. Kafka
    /// accepts no other request during a login (KIP-368), so no request may be in flight. `awaited`: the number of
    /// missing responses, including those to queued requests.
    pub(crate) fn renew(&mut self, awaited: usize, dialer: impl FnOnce() -> Option<Dialer>) -> bool {
        self.renewing |= self.is_renewal_due() && !self.mid_request && !self.up.is_holding();
        if !self.renewing || awaited > self.unsent() || !matches!(self.state, State::Open(_)) {
            return false;
        }
        let Some(dialer) = dialer() else { return false };
        let gone: Connecting = Box::pin(async { Err(io::ErrorKind::NotConnected.into()) });
        if let State::Open(transport) = std::mem::replace(&mut self.state, State::Connecting(gone)) {
            let renewing = async move { dial::renew(&dialer, transport).await };
            self.state = State::Connecting(Box::pin(renewing));
        }
        (self.renewing, self.login.renews_at) = (false, None);
        true
    }

    pub(crate) fn push(&mut self, outgoing: Outgoing) {
        self.answered.push_back(outgoing.answered);
        self.output.push(outgoing.frame);
    }

    /// Whether nothing is in flight in either direction.
    pub(crate) fn is_idle(&self) -> bool {
        let open = matches!(self.state, State::Open(_));
        open && self.output.is_empty()
            && self.input.is_empty()
            && self.stream.is_none()
            && !self.up.is_holding()
    }

    /// Number of queued requests that expect a response and have not been sent completely. No broker has carried them
    /// out.
    pub(crate) fn unsent(&self) -> usize {
        self.answered.iter().filter(|answered| **answered).count()
    }

    /// The socket, once it is open.
    fn poll_open<'a>(
        state: &'a mut State,
        login: &mut Login,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<&'a mut Transport>> {
        if let State::Connecting(connecting) = state {
            let opened = ready!(connecting.as_mut().poll(cx))?;
            login.ends = opened.lifetime.is_some();
            let renews_after = opened.renews_after().filter(|_| !login.is_clients);
            login.renews_at = renews_after.map(|time| Instant::now() + time);
            login.lifetime = Some(opened.lifetime);
            *state = State::Open(opened.transport);
        }
        match state {
            State::Open(stream) => Poll::Ready(Ok(stream)),
            State::Connecting(_) => Poll::Pending,
        }
    }

    /// Writes as much as the socket accepts. Returns whether that was anything. `receiving`: the client is still
    /// sending a request.
    pub(crate) fn poll_write(&mut self, receiving: bool, cx: &mut Context<'_>) -> io::Result<bool> {
        let written = self.write_queued(cx)?;
        self.mid_request = receiving || (self.mid_request && !self.output.is_empty());
        Ok(written)
    }

    fn write_queued(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let before = self.output.len;
        // Bytes in the pipe have to be sent first.
        if before == 0 || self.renewing || self.up.is_holding() {
            return Ok(false);
        }
        let Poll::Ready(stream) = Self::poll_open(&mut self.state, &mut self.login, cx) else {
            return Ok(false);
        };
        let stream = stream?;
        // Also a request of which the socket takes nothing now has begun: TLS has encrypted it.
        self.mid_request = true;
        let frames = self.output.poll_write(stream, cx)?;
        self.answered.drain(..frames);
        Ok(self.output.len < before)
    }

    /// Reads once. The end of the stream is an error.
    pub(crate) fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let stream = ready!(Self::poll_open(&mut self.state, &mut self.login, cx))?;
        let room = match &self.stream {
            None if self.spliced && self.input.is_empty() => Room::Head,
            None => Room::Frame(input::missing(&self.input)),
            Some(_) if self.spliced => Room::Head,
            Some(_) => Room::Frame(0),
        };
        input::poll_read(stream, cx, &mut self.input, room)
    }

    /// Reads more at once after a full small read, if there are no records to splice.
    pub(crate) fn has_read(&mut self, n: usize) {
        self.spliced &= n < limits::HEAD_CHUNK || self.moves_down();
    }

    /// Starts to stream a response.
    pub(crate) fn begin_stream(&mut self, stream: Stream) {
        self.stream = Some(stream);
        self.spliced = false;
    }

    /// Whether the kernel can splice this connection.
    fn is_plain(&self) -> bool {
        matches!(self.state, State::Open(Transport::Plain(_)))
    }

    /// Whether the next bytes of the streamed response should be spliced.
    pub(crate) fn moves_down(&self) -> bool {
        let left = self.stream.as_ref().map_or(0, Stream::movable);
        self.down.is_holding() || (self.is_plain() && self.input.is_empty() && self.down.should_splice(left))
    }

    /// Splices records to the client.
    pub(crate) fn move_down(
        &mut self,
        client: &TcpStream,
        pipes: &Pipes,
        cx: &mut Context<'_>,
    ) -> (Spliced, Result<(), SpliceError>) {
        let (State::Open(Transport::Plain(broker)), Some(stream)) = (&self.state, &mut self.stream) else {
            return (Spliced::default(), Ok(()));
        };
        let (moved, result) = self.down.advance(broker, client, stream.movable(), pipes, cx);
        stream.moved(moved.read);
        self.spliced = true;
        (moved, result)
    }

    /// Whether the next `left` bytes of a request should be spliced.
    pub(crate) fn moves_up(&self, left: usize) -> bool {
        self.up.is_holding() || (self.is_plain() && self.up.should_splice(left))
    }

    /// Whether the broker does not accept more data now.
    pub(crate) fn is_held_up(&self) -> bool {
        self.up.is_holding() || !self.output.is_empty()
    }

    /// Splices records to the broker, after the frames that are queued before them.
    pub(crate) fn move_up(
        &mut self,
        client: &TcpStream,
        left: usize,
        pipes: &Pipes,
        cx: &mut Context<'_>,
    ) -> (Spliced, Result<(), SpliceError>) {
        // Writes nothing while the pipe holds bytes.
        if let Err(error) = self.poll_write(true, cx) {
            return (Spliced::default(), Err(SpliceError::Sink(error)));
        }
        let waits = !self.output.is_empty() && !self.up.is_holding();
        let (false, State::Open(Transport::Plain(broker))) = (waits, &self.state) else {
            return (Spliced::default(), Ok(()));
        };
        self.up.advance(client, broker, left, pipes, cx)
    }
}

/// The connections to brokers of one client connection, sorted by broker. There are few.
#[derive(Default)]
pub(crate) struct Upstreams(Vec<Upstream>);

impl Upstreams {
    fn find(&self, peer: Peer) -> Result<usize, usize> {
        self.0.binary_search_by_key(&peer, |u| u.peer)
    }

    pub(crate) fn get_mut(&mut self, peer: Peer) -> Option<&mut Upstream> {
        self.find(peer).ok().map(|at| &mut self.0[at])
    }

    /// The connection to a broker. `begin` creates it if there is none.
    pub(crate) fn get_or_insert(&mut self, peer: Peer, begin: impl FnOnce() -> Upstream) -> &mut Upstream {
        let at = self.find(peer).unwrap_or_else(|at| {
            self.0.insert(at, begin());
            at
        });
        &mut self.0[at]
    }

    pub(crate) fn remove(&mut self, peer: Peer) -> Option<Upstream> {
        self.find(peer).ok().map(|at| self.0.remove(at))
    }

    /// Whether one of them has to renew its login before the next request.
    pub(crate) fn is_renewal_due(&self) -> bool {
        self.0.iter().any(Upstream::is_renewal_due)
    }

    /// Whether all of them are open.
    pub(crate) fn are_open(&self) -> bool {
        self.0.iter().all(|u| matches!(u.state, State::Open(_)))
    }

    /// Registers the sockets with another thread.
    pub(crate) fn register_with(self, worker: &WorkerSlot) -> io::Result<Self> {
        let moved = |upstream: Upstream| {
            let state = match upstream.state {
                State::Open(stream) => State::Open(stream.with_socket(|socket| worker.register(socket))?),
                connecting @ State::Connecting(_) => connecting,
            };
            Ok(Upstream { state, ..upstream })
        };
        self.0.into_iter().map(moved).collect::<io::Result<_>>().map(Self)
    }

    /// The broker of a connection, by its position.
    pub(crate) fn peer(&self, number: usize) -> Option<Peer> {
        self.0.get(number).map(|u| u.peer)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn each(&mut self, visit: impl FnMut(&mut Upstream)) {
        self.0.iter_mut().for_each(visit);
    }

    /// Number of bytes that wait for brokers, including those in pipes.
    pub(crate) fn queued(&self) -> usize {
        self.0.iter().map(|u| u.output.len + u.up.held()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_socket::tls::{self, TlsStream};
    use rustls::{ClientConfig, RootCertStore, ServerConfig, crypto::ring::default_provider};
    use std::{sync::Arc, task::Waker};
    use tokio::net::TcpListener;

    /// Both ends of a connection.
    async fn encrypted() -> (TlsStream, TlsStream) {
        let made = rcgen::generate_simple_self_signed(vec!["localhost".into()]).expect("a certificate");
        let (certificate, key) = (made.cert.der().clone(), made.signing_key.serialize_der());
        let provider = Arc::new(default_provider());
        let server =
            ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let server = server.expect("versions").with_no_client_auth();
        let server = server.with_single_cert(vec![certificate.clone()], key.try_into().expect("a key"));
        let mut roots = RootCertStore::empty();
        roots.add(certificate).expect("a root");
        let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let client = client.expect("versions").with_root_certificates(roots).with_no_client_auth();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
        let name = "localhost".try_into().expect("a name");
        let near = tls::connect(near.expect("connects"), client.into(), name);
        let far = tls::accept(far.expect("accepts").0, server.expect("a pair").into(), &[]);
        let (near, far) = tokio::join!(near, far);
        (near.expect("a client"), far.expect("a server"))
    }

    #[tokio::test]
    async fn a_login_is_not_renewed_while_tls_holds_a_part_of_a_request() {
        let (near, _reads_nothing) = encrypted().await;
        let (peer, mut cx) = (Peer { since: 1, node: 1, chain: 0 }, Context::from_waker(Waker::noop()));
        // given a login that is over at once
        let opened = Opened { transport: near.into(), lifetime: Some(Duration::ZERO) };
        let mut upstream = Upstream::new(peer, Box::pin(async { Ok(opened) }), false);
        // when requests come until the socket takes no more
        while upstream.output.is_empty() {
            upstream.push(Outgoing { to: peer, frame: vec![0; 4096].into(), answered: true });
            upstream.poll_write(false, &mut cx).expect("it is open");
        }
        // then
        assert!(!upstream.renew(upstream.unsent(), || panic!("only between two requests")));
    }
}
