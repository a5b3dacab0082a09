//! A connection to a broker. It belongs to one client connection.
//!
//! The kernel goes on sending for minutes after an orderly close. A write that was given up could then reach a cluster that is active again,
//! behind its retry. So the socket is set to reset from the start, which also holds if the process is killed. It closes in order only when
//! no write lacks its answer.

mod login;
mod requests;

use crate::{
    dial,
    input::{self, Reader, Room},
    pipes::Pipes,
    splice::{Splice, SpliceError, Spliced},
    workers::WorkerSlot,
};
use bytes::BytesMut;
use login::Login;
use pointsman_core::{
    limits,
    rules::renaming::Renamer,
    session::{
        Outgoing, Peer,
        stream::{Intake, Stream},
    },
};
use pointsman_socket::{Dialer, Opened, Transport};
use requests::Requests;
use socket2::SockRef;
use std::{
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

/// A connection to a broker with its queues.
pub(crate) struct Upstream {
    peer: Peer,
    state: State,
    /// Bytes from the broker that are not processed yet.
    pub(crate) input: BytesMut,
    pub(crate) reader: Reader,
    /// The response that is being streamed to the client.
    pub(crate) stream: Option<Stream>,
    /// The splices of records to the client and to the broker.
    down: Splice,
    up: Splice,
    /// The kernel has moved records of the last large response.
    pub(crate) spliced: bool,
    /// The session has decided to collect the response that `input` begins with.
    pub(crate) collects: bool,
    /// The next response has to wait for its turn. Meanwhile nothing is read.
    pub(crate) paused: bool,
    output: Requests,
    login: Login,
    /// Only for a renamed cluster.
    renamer: Option<Box<Renamer>>,
}

impl Drop for Upstream {
    fn drop(&mut self) {
        if let State::Open(transport) = &self.state
            && !self.output.has_unanswered_write()
        {
            // Writes with acks=0 are still delivered. This fails only if the connection has ended already.
            let _ = SockRef::from(transport.socket()).set_linger(None);
        }
    }
}

impl State {
    /// Takes the socket out, if it is open.
    fn take_open(&mut self) -> Option<Transport> {
        if matches!(self, Self::Connecting(_)) {
            return None;
        }
        let gone: Connecting = Box::pin(async { Err(io::ErrorKind::NotConnected.into()) });
        match std::mem::replace(self, Self::Connecting(gone)) {
            Self::Open(transport) => Some(transport),
            Self::Connecting(_) => None,
        }
    }
}

impl Upstream {
    /// `is_clients`: the login uses the credentials of the client.
    pub(crate) fn new(
        peer: Peer,
        connecting: Connecting,
        is_clients: bool,
        renamer: Option<Renamer>,
    ) -> Self {
        Self {
            peer,
            state: State::Connecting(connecting),
            input: BytesMut::new(),
            reader: Reader::default(),
            stream: None,
            down: Splice::default(),
            up: Splice::default(),
            spliced: false,
            collects: false,
            paused: false,
            output: Requests::default(),
            login: Login::new(is_clients),
            renamer: renamer.map(Box::new),
        }
    }

    /// Whether the login has to be renewed at some time.
    pub(crate) fn has_renewal(&self) -> bool {
        self.login.has_renewal()
    }

    /// Notes that the client has sent new credentials. If the login expires, it is renewed with them.
    pub(crate) fn outdate_login(&mut self) {
        self.login.outdate();
    }

    /// Notes that the session waits for a login with the present credentials of the client.
    pub(crate) fn await_login(&mut self) {
        self.login.await_result();
    }

    /// The lifetime of a new login, if the session waits for it.
    pub(crate) fn take_login(&mut self) -> Option<Option<Duration>> {
        matches!(self.state, State::Open(_)).then(|| self.login.take_result())?
    }

    /// Releases the requests for which the login lasts, or starts to renew it. Returns whether it started. `awaited`: the
    /// number of missing responses, including those to queued requests.
    pub(crate) fn pace(&mut self, awaited: usize, dialer: impl FnOnce() -> Option<Dialer>) -> bool {
        if !matches!(self.state, State::Open(_)) {
            return false;
        }
        let (now, mut in_flight) = (Instant::now(), awaited.saturating_sub(self.output.held()));
        if self.login.is_due(!self.output.is_empty(), now) {
            // Kafka accepts no other request during a login.
            return in_flight == 0 && self.is_between_frames() && self.renew(dialer);
        }
        while self.login.outlasts(in_flight, now)
            && let Some((key, answered)) = self.output.release_next()
        {
            self.login.note_request(key, in_flight);
            in_flight += usize::from(answered);
        }
        false
    }

    /// Whether no request is partly written, and no response partly read.
    fn is_between_frames(&self) -> bool {
        self.output.is_between_requests() && !self.up.is_holding() && self.stream.is_none()
    }

    fn renew(&mut self, dialer: impl FnOnce() -> Option<Dialer>) -> bool {
        let Some(dialer) = dialer() else { return false };
        if let Some(transport) = self.state.take_open() {
            let renewing = async move { dial::renew(&dialer, transport).await };
            self.state = State::Connecting(Box::pin(renewing));
        }
        self.login.begin();
        true
    }

    /// Queues a frame. An error says why it cannot be renamed.
    pub(crate) fn push(&mut self, mut outgoing: Outgoing) -> Result<(), String> {
        if let Some(renamer) = &mut self.renamer {
            outgoing.frame = renamer.request(outgoing.frame, outgoing.answered)?;
        }
        self.output.push(outgoing);
        Ok(())
    }

    /// How to take in the next response, for which the session has `wanted`.
    pub(crate) fn intake(&self, wanted: Intake, size: usize) -> Intake {
        self.renamer.as_ref().map_or(wanted, |renamer| renamer.intake(wanted, size))
    }

    /// Takes a complete response of `len` bytes from the input. An error says why it cannot be renamed.
    pub(crate) fn take_response(&mut self, len: usize) -> Result<BytesMut, String> {
        self.collects = false;
        self.output.note_answer();
        let frame = self.input.split_to(len);
        match &mut self.renamer {
            Some(renamer) => renamer.response(frame),
            None => Ok(frame),
        }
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
        self.output.unsent()
    }

    /// The socket, once it is open.
    fn poll_open<'a>(
        state: &'a mut State,
        login: &mut Login,
        output: &mut Requests,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<&'a mut Transport>> {
        if let State::Connecting(connecting) = state {
            let opened = ready!(connecting.as_mut().poll(cx))?;
            opened.transport.socket().set_zero_linger()?;
            login.accepted(&opened);
            // Each login serves one request, however short it is.
            if let Some((key, _)) = output.release_next() {
                login.note_request(key, 0);
            }
            if login.has_renewal() {
                // Waiting requests and newer credentials need another round.
                cx.waker().wake_by_ref();
            }
            *state = State::Open(opened.transport);
        }
        match state {
            State::Open(stream) => Poll::Ready(Ok(stream)),
            State::Connecting(_) => Poll::Pending,
        }
    }

    /// Writes as much as the socket accepts. Returns whether that was anything.
    pub(crate) fn poll_write(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        // Bytes in the pipe have to be sent first.
        if self.output.is_empty() || self.up.is_holding() {
            return Ok(false);
        }
        let Poll::Ready(stream) = Self::poll_open(&mut self.state, &mut self.login, &mut self.output, cx)?
        else {
            return Ok(false);
        };
        if !self.login.has_renewal() {
            self.output.release_all();
        }
        self.output.poll_write(stream, cx)
    }

    /// Reads once. The end of the stream is an error. `keeps_up`: the client probably takes a large write at once.
    pub(crate) fn poll_read(&mut self, keeps_up: bool, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let stream = ready!(Self::poll_open(&mut self.state, &mut self.login, &mut self.output, cx))?;
        let room = match &self.stream {
            None if self.spliced && self.input.is_empty() => Room::Head,
            None if self.collects => Room::Response(input::missing(&self.input)),
            None => Room::Frame(input::missing(&self.input)),
            Some(_) if self.spliced => Room::Head,
            Some(response) if keeps_up && response.reads_batches() && stream.plain().is_some() => {
                Room::Stream
            }
            Some(_) => Room::Frame(0),
        };
        self.reader.poll_read(stream, cx, &mut self.input, room)
    }

    /// Reads more at once after a full small read, if there are no records to splice.
    pub(crate) fn has_read(&mut self, n: usize) {
        self.spliced &= n < limits::HEAD_CHUNK || self.moves_down();
    }

    /// Starts to stream a response.
    pub(crate) fn begin_stream(&mut self, stream: Stream) {
        if let Some(renamer) = &mut self.renamer {
            renamer.skip_response();
        }
        self.output.note_answer();
        self.stream = Some(stream);
        (self.spliced, self.collects) = (false, false);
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
        if let Err(error) = self.poll_write(cx) {
            return (Spliced::default(), Err(SpliceError::Sink(error)));
        }
        let waits = !self.output.is_empty() && !self.up.is_holding();
        let (false, State::Open(Transport::Plain(broker))) = (waits, &self.state) else {
            return (Spliced::default(), Ok(()));
        };
        let (moved, result) = self.up.advance(client, broker, left, pipes, cx);
        self.output.note_passed(moved.read);
        if let Some(renamer) = &mut self.renamer {
            renamer.moved(moved.read);
        }
        (moved, result)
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

    /// Whether all of them are open.
    pub(crate) fn are_open(&self) -> bool {
        self.0.iter().all(|u| matches!(u.state, State::Open(_)))
    }

    /// Registers the sockets with another thread.
    pub(crate) fn register_with(mut self, worker: &WorkerSlot) -> io::Result<Self> {
        for upstream in &mut self.0 {
            if let Some(transport) = upstream.state.take_open() {
                upstream.state = State::Open(transport.with_socket(|socket| worker.register(socket))?);
            }
        }
        Ok(self)
    }

    /// Whether closing them would give up a write.
    pub(crate) fn have_unanswered_write(&self) -> bool {
        self.0.iter().any(|upstream| upstream.output.has_unanswered_write())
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
        self.0.iter().map(|u| u.output.len() + u.up.held()).sum()
    }
}

#[cfg(test)]
mod tests;
