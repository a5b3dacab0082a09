//! One client connection: a task that owns the client's socket, its session and its connections to brokers.
//!
//! ```text
//!   ┌──▶ adopt snapshot ─▶ client: read, request ─▶ brokers: write, read, response ─▶ client: write ──┐
//!   └────────────── repeat while anything makes progress, then wait for the sockets ◀─────────────────┘
//! ```
//!
//! Both directions run on one task, so no data passes between threads. The task is one hand-written `poll`. Each
//! operation that is not ready has registered the task's waker, so waiting needs no further work. If a queue is full,
//! the other side is not read: its data stays in the kernel, and TCP slows the sender down.

mod deadlines;
mod lockstep;
mod moves;
mod paused;
mod permit;
mod records;
mod requests;

use crate::{
    dial,
    fence::Mark,
    input::{self, Reader},
    queue::WriteQueue,
    shared::Shared,
    timer::Timer,
    upstream::{Upstream, Upstreams},
    wake_list::Subscription,
    workers::WorkerSlot,
};
use bytes::BytesMut;
use moves::{End, Logins, Stop};
use paused::Paused;
use pointsman_core::{
    Now,
    access::auth::client::OnBehalf,
    limits,
    observe::{
        metrics::{CloseReason, Side},
        signal::Failure,
    },
    rules::renaming::Renamer,
    session::{
        Close, Output, Peer, Session, Switched,
        stream::{Intake, STREAM_HEAD},
    },
    snapshot::Snapshot,
};
use pointsman_socket::{Dialer, Transport};
use pointsman_wire::frame;
use std::{
    future::poll_fn,
    io,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::{sync::watch, time::timeout};

/// Rounds before the task yields to others.
const ROUNDS: usize = 16;

pub(crate) struct Connection {
    shared: Arc<Shared>,
    worker: WorkerSlot,
    client: Transport,
    session: Session,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Wakes the task for a new snapshot or a shutdown.
    subscription: Subscription,
    mark: Mark,
    /// The newest snapshot, until the responses that are older than the switch have been sent.
    adopted: Option<Adopted>,
    /// Position in the output, in bytes, behind the last response to a producer.
    produces_end: u64,
    /// The period of the instance's permit in which the current round began.
    period: u64,
    /// [`Permit::losses`](pointsman_core::fleet::Permit::losses) when it was accepted.
    losses: u64,
    /// When it next looks for a Produce without an answer. [`Now::MAX`]: none is waiting.
    silence_at: Now,
    /// What peers must know before anything is sent.
    wait: lockstep::Wait,
    input: BytesMut,
    reader: Reader,
    output: WriteQueue,
    upstreams: Upstreams,
    /// The cluster of the newest connection to a broker.
    dialed: Option<Arc<str>>,
    /// The output of the session. It is reused to save allocations.
    effects: Output,
    timer: Timer,
    closing: Option<Close>,
    /// The time at the begin of the current round, or of the one before it.
    now: Now,
    /// When the first byte of the present request came, or reading began.
    waiting_since: Now,
    /// When the client last sent or received a byte.
    last_active: Now,
    /// Whether the client was read in the last round.
    reading: bool,
    draining: bool,
    /// The broker whose splice holds records that it has not taken yet.
    splicing_to: Option<Peer>,
    /// The kernel has moved records of the last large request.
    spliced: bool,
    /// The client has closed its side. Until then its last requests are still delivered.
    linger_until: Option<Now>,
    /// How the client's stream ends behind `input`, if that was read while the session took no request.
    end: Option<std::io::Error>,
    /// Since when each side accepts no more data.
    paused: Paused,
}

/// A snapshot that counts as adopted when the output has been sent up to `after`.
struct Adopted {
    generation: u64,
    after: u64,
    /// The connection is closed if that takes longer.
    by: Now,
    /// It also has to be [settled](Session::is_settled).
    is_settling: bool,
}

impl Connection {
    pub(crate) fn new(
        shared: Arc<Shared>,
        worker: WorkerSlot,
        client: Transport,
        session: Session,
        snapshots: watch::Receiver<Arc<Snapshot>>,
        subscription: Subscription,
        mark: Mark,
    ) -> Self {
        let now = shared.now();
        Self {
            losses: shared.losses(),
            silence_at: Now::MAX,
            shared,
            worker,
            client,
            session,
            snapshots,
            subscription,
            mark,
            adopted: None,
            produces_end: 0,
            period: 0,
            wait: lockstep::Wait::default(),
            input: BytesMut::new(),
            reader: Reader::default(),
            output: WriteQueue::default(),
            upstreams: Upstreams::default(),
            dialed: None,
            effects: Output::default(),
            timer: Timer::default(),
            closing: None,
            now,
            waiting_since: now,
            last_active: now,
            reading: false,
            draining: false,
            splicing_to: None,
            spliced: false,
            linger_until: None,
            end: None,
            paused: Paused::default(),
        }
    }

    async fn run(mut self: Box<Self>) -> End {
        let close = match poll_fn(|cx| self.poll(cx)).await {
            Stop::Close(close) => close,
            Stop::Move(worker) => return End::Moves(self, worker),
        };
        let overdue = self.adopted.as_ref().is_some_and(|adopted| adopted.by <= self.now);
        if !self.subscription.is_aborting() && !overdue {
            self.flush().await;
        }
        if self.adopted.as_ref().is_some_and(|adopted| self.output.sent < adopted.after) {
            // The kernel may still hold responses that are older than a switch. They must not reach the client.
            let _ = self.client.socket().set_zero_linger();
        }
        self.shared.metrics.upstreams.sub(self.upstreams.len() as u64);
        self.paused.end(self.now, &self.shared.metrics);
        End::Closed(
            self.session.close_reason(close),
            Logins { client: self.session.identity().map(Into::into), upstream: self.upstream_login() },
        )
    }

    fn upstream_login(&self) -> Option<String> {
        let cluster = self.dialed.as_ref()?;
        let login = self.shared.dialer.of(cluster).access()?.describe_login(&self.session.on_behalf())?;
        Some(format!("{cluster}: {login}"))
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Stop> {
        // Registered first, so that no later event is missed.
        self.subscription.listen(cx.waker());
        self.reader.wake();
        self.upstreams.each(|upstream| upstream.reader.wake());
        for round in 0..ROUNDS {
            // The second round rarely finds anything to do, so it uses the time of the first.
            if round != 1 {
                self.now = self.shared.now();
            }
            if !self.may_begin() {
                return self.closing.take().map_or(Poll::Pending, |close| Poll::Ready(Stop::Close(close)));
            }
            let moved = self.round(cx);
            if let Some(close) = self.closing.take() {
                return Poll::Ready(Stop::Close(close));
            }
            if !moved && !self.poll_timer(cx) {
                self.release_buffers();
                let less_busy = if round > 0 { self.less_busy_worker() } else { None };
                return less_busy.map_or(Poll::Pending, |worker| Poll::Ready(Stop::Move(worker)));
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Advances everything once. Returns whether anything has changed, so that another round may find more to do.
    fn round(&mut self, cx: &mut Context<'_>) -> bool {
        self.note_period();
        self.check_shutdown();
        self.adopt_snapshot();
        if self.wait.is_on() && !self.end_wait(cx) {
            return self.write_client(cx);
        }
        let mut moved = false;
        if self.session.poll_news(cx.waker()) {
            self.tick();
            // A late answer is encoded by a job, which must wake this task too.
            moved = self.session.poll_work(cx.waker());
        }
        moved |= self.serve_client(cx);
        let mut next = 0;
        while let Some(peer) = self.upstreams.peer(next) {
            moved |= self.serve_upstream(peer, cx);
            next += 1;
        }
        moved |= self.write_client(cx);
        self.note_pauses();
        if self.linger_until.is_some() {
            self.linger();
        }
        let is_idle = || self.session.is_drained() && self.output.is_empty() && self.upstreams.queued() == 0;
        if self.draining && is_idle() {
            self.close(CloseReason::Drained, "the process is shutting down".into());
        }
        moved || self.wait.is_on()
    }

    fn note_pauses(&mut self) {
        let full = [
            (Side::Clients, self.output.len >= limits::DOWNSTREAM_QUEUE),
            (Side::Brokers, self.upstreams.queued() >= limits::UPSTREAM_QUEUE),
        ];
        for (side, full) in full {
            self.paused.note(side, full, self.now, &self.shared.metrics);
        }
    }

    /// Adopts a new snapshot before any bytes move, so that no response of a cluster is delivered after the switch away
    /// from it.
    fn adopt_snapshot(&mut self) {
        if self.snapshots.has_changed().unwrap_or(false) {
            let snapshot = self.snapshots.borrow_and_update().clone();
            let answered_before = self.output.sent + self.output.len as u64;
            match snapshot.virtual_cluster(&self.shared.name) {
                Some(virtual_cluster) => {
                    let switched = self.session.adopt(virtual_cluster.clone(), self.now, &mut self.effects);
                    // The fence waits only for responses of the side that was switched. During a drain, responses to
                    // consumers do not delay it.
                    let after = match switched {
                        Switched { consume: true, .. } => answered_before,
                        Switched { produce: true, .. } => self.produces_end,
                        _ => 0,
                    };
                    let before = self.adopted.take();
                    // While the old cluster answers, nothing has to leave in time.
                    let is_settling = self.session.is_settling();
                    let is_patient = is_settling && after <= self.output.sent;
                    let by = if is_patient { Now::MAX } else { self.now + limits::FLUSH_WAIT };
                    self.adopted = Some(Adopted {
                        generation: snapshot.generation,
                        after: before.as_ref().map_or(after, |b| b.after.max(after)),
                        by: before.map_or(by, |b| b.by.min(by)),
                        is_settling,
                    });
                    self.apply();
                }
                None => self.close(CloseReason::Drained, "the virtual cluster was removed".into()),
            }
        }
        if self.session.topology_moved() {
            self.tick();
        }
    }

    /// Checks whether the process shuts down.
    fn check_shutdown(&mut self) {
        self.draining |= self.subscription.is_stopping();
        if self.subscription.is_aborting() {
            self.close(CloseReason::Drained, "closed at the shutdown deadline".into());
        }
    }

    fn tick(&mut self) {
        self.session.tick(self.now, &mut self.effects);
        self.apply();
        self.check_timeouts();
        if self.adopted.as_ref().is_some_and(|adopted| adopted.by <= self.now) {
            let detail = "the client did not read the responses from before the switch";
            self.close(CloseReason::Switched, detail.into());
        }
        if self.linger_until.is_some_and(|until| until <= self.now) {
            let detail = "the client closed its connection before its last requests were delivered";
            self.close(CloseReason::ClientClosed, detail.into());
        }
    }

    /// Releases the buffers, because the task is about to wait.
    fn release_buffers(&mut self) {
        input::release(&mut self.input);
        self.upstreams.each(|upstream| input::release(&mut upstream.input));
    }

    fn deadline(&self) -> Now {
        let others = [
            self.session.deadline().filter(|_| !self.wait.is_on()),
            self.stalled_at(),
            self.linger_until,
            self.adopted.as_ref().map(|a| a.by),
        ];
        others.into_iter().flatten().fold(self.idle_at(), Now::min)
    }

    fn serve_upstream(&mut self, peer: Peer, cx: &mut Context<'_>) -> bool {
        let Some(upstream) = self.upstreams.get_mut(peer).filter(|_| !self.wait.is_on()) else {
            return false;
        };
        let (session, shared) = (&self.session, &self.shared);
        let renews = upstream.has_renewal()
            && upstream.pace(session.responses_awaited(peer), || dialer(peer, session, shared));
        let written = match upstream.poll_write(cx) {
            Ok(written) => written,
            Err(error) => return self.upstream_failed(peer, &error),
        };
        // Requests that waited for the renewal can be sent now.
        let mut written = written || renews;
        if self.output.len >= limits::DOWNSTREAM_QUEUE {
            return written;
        }
        // Responses that were held back are processed now if their turn has come.
        if std::mem::take(&mut upstream.paused) {
            self.consume(peer);
            // A request may have waited for these responses.
            written |= self.upstreams.get_mut(peer).is_some_and(|upstream| !upstream.paused);
        }
        if let Some(moved) = self.move_down(peer, cx) {
            return moved || written;
        }
        let Some(upstream) = self.upstreams.get_mut(peer).filter(|u| !u.paused) else { return written };
        // TLS splits a large write into small ones.
        let keeps_up = self.output.is_empty() && self.client.plain().is_some();
        match upstream.poll_read(keeps_up, cx) {
            Poll::Pending => self.report_login(peer) || written,
            Poll::Ready(Ok(n)) => {
                self.report_login(peer);
                self.consume(peer);
                if let Some(upstream) = self.upstreams.get_mut(peer) {
                    upstream.has_read(n);
                }
                true
            }
            Poll::Ready(Err(error)) => self.upstream_failed(peer, &error),
        }
    }

    /// Reports a login at a broker to the session, if it has asked for that. Returns whether it did.
    fn report_login(&mut self, peer: Peer) -> bool {
        let Some(lifetime) = self.upstreams.get_mut(peer).and_then(Upstream::take_login) else {
            return false;
        };
        self.session.logged_in(peer, lifetime, self.now, &mut self.effects);
        self.apply();
        true
    }

    /// Processes the input of a broker, frame by frame.
    fn consume(&mut self, peer: Peer) {
        while self.closing.is_none() {
            let Some(upstream) = self.upstreams.get_mut(peer) else { return };
            if upstream.stream.is_some() {
                if !self.pass_through(peer) {
                    return;
                }
                continue;
            }
            let Some(prefix) = upstream.input.first_chunk::<4>() else { return };
            let size = match frame::frame_size(*prefix, limits::MAX_RESPONSE) {
                Ok(size) => size,
                Err(error) => return self.close(CloseReason::BadResponse, format!("broker {peer}: {error}")),
            };
            match upstream.intake(self.session.intake(peer, size), size) {
                Intake::Collect if upstream.input.len() >= size + 4 => {
                    upstream.spliced = false;
                    match upstream.take_response(size + 4) {
                        Ok(frame) => self.session.response(peer, frame, self.now, &mut self.effects),
                        Err(error) => self.close(CloseReason::BadResponse, format!("broker {peer}: {error}")),
                    }
                    self.apply();
                }
                Intake::Collect => {
                    upstream.collects = true;
                    return;
                }
                Intake::Stream if upstream.input.len() >= STREAM_HEAD => self.begin_stream(peer),
                Intake::Stream => return,
                Intake::Wait => {
                    upstream.paused = true;
                    return;
                }
                Intake::TooLarge => {
                    let detail = format!(
                        "broker {peer} sent a response of {size} bytes, which is too large for the request"
                    );
                    return self.close(CloseReason::BadResponse, detail);
                }
            }
        }
    }

    fn begin_stream(&mut self, peer: Peer) {
        let Some(upstream) = self.upstreams.get_mut(peer) else { return };
        match self.session.begin_stream(peer, &mut upstream.input) {
            Ok(stream) => {
                self.output.push(upstream.input.split_to(stream.body_at).freeze());
                upstream.begin_stream(stream);
            }
            Err(error) => self.close(CloseReason::BadResponse, format!("broker {peer}: {error}")),
        }
    }

    /// Passes on the available part of a streamed response. Returns whether the response is complete.
    fn pass_through(&mut self, peer: Peer) -> bool {
        let Some(upstream) = self.upstreams.get_mut(peer) else { return false };
        let Some(stream) = &mut upstream.stream else { return true };
        match stream.advance(&mut upstream.input) {
            Ok(n) => {
                if n > 0 {
                    self.output.push(upstream.input.split_to(n).freeze());
                }
                if !stream.is_done() {
                    return false;
                }
                self.session.count_stream(stream, self.now);
                upstream.stream = None;
                self.session.end_stream(peer, self.now, &mut self.effects);
                self.apply();
                true
            }
            Err(error) => {
                self.close(CloseReason::BadResponse, format!("broker {peer}: {error}"));
                false
            }
        }
    }

    /// Carries out what the session has decided.
    fn apply(&mut self) {
        if let Some(number) = self.effects.awaits.take() {
            self.begin_wait(number);
        }
        let Self { effects, upstreams, shared, session, dialed, .. } = self;
        let mut open = |peer| {
            *dialed = session.cluster(peer).cloned();
            connect(peer, session, shared)
        };
        for peer in effects.drop_links.drain(..) {
            if upstreams.remove(peer).is_some() {
                shared.metrics.upstreams.dec();
            }
        }
        if let Some(peer) = effects.log_in.take() {
            upstreams.each(Upstream::outdate_login);
            upstreams.get_or_insert(peer, || open(peer)).await_login();
        }
        for outgoing in effects.sends.drain(..) {
            let to = outgoing.to;
            if let Err(detail) = upstreams.get_or_insert(to, || open(to)).push(outgoing) {
                effects.close.get_or_insert(Close { reason: CloseReason::BadRequest, detail });
            }
        }
        for reply in effects.replies.drain(..) {
            self.output.push(reply);
        }
        if std::mem::take(&mut effects.of_produces) {
            self.produces_end = self.output.sent + self.output.len as u64;
        }
        for signal in effects.signals.drain(..) {
            shared.signals.send(signal);
        }
        if let Some(close) = effects.close.take() {
            self.closing.get_or_insert(close);
        }
    }

    /// Always returns `true`: something has changed.
    fn upstream_failed(&mut self, peer: Peer, error: &io::Error) -> bool {
        let Some(upstream) = self.upstreams.remove(peer) else { return true };
        self.shared.metrics.upstreams.dec();
        let ended = error.kind() == io::ErrorKind::UnexpectedEof && upstream.is_idle();
        if ended && self.session.link_ended(peer) {
            return true;
        }
        if upstream.stream.is_some() {
            let detail = format!("the connection to broker {peer} failed during a response: {error}");
            self.close(CloseReason::UpstreamFailed, detail);
            return true;
        }
        if let Some(why) = dial::denial(error) {
            self.session.denied(peer, why, self.now, &mut self.effects);
            self.apply();
            return true;
        }
        let failure: Failure = dial::failure(error);
        self.session.link_failed(peer, upstream.unsent(), failure, self.now, &mut self.effects);
        self.apply();
        true
    }

    fn write_client(&mut self, cx: &mut Context<'_>) -> bool {
        if !self.output.is_empty() && !self.may_write() {
            return true;
        }
        let before = self.output.len;
        match (!self.wait.is_on()).then(|| self.output.poll_write(&mut self.client, cx)).transpose() {
            Ok(_) => {}
            // The client no longer reads.
            Err(_) if self.linger_until.is_some() => self.output = WriteQueue::default(),
            Err(error) => self.close(CloseReason::ClientError, error.to_string()),
        }
        let written = before - self.output.len;
        if written > 0 {
            self.shared.metrics.bytes_out.add(written as u64);
            self.last_active = self.now;
        }
        let is_adopted = |adopted: &mut Adopted| {
            self.output.sent >= adopted.after && (!adopted.is_settling || self.session.is_settled())
        };
        if let Some(adopted) = self.adopted.take_if(is_adopted) {
            self.mark.advance(adopted.generation);
        }
        written > 0
    }

    fn close(&mut self, reason: CloseReason, detail: String) {
        self.closing.get_or_insert(Close { reason, detail });
    }

    async fn flush(&mut self) {
        if self.wait.is_on()
            && timeout(limits::FLUSH_WAIT, poll_fn(|cx| self.poll_peers(cx))).await != Ok(true)
        {
            return;
        }
        let flush =
            poll_fn(|cx| match self.may_write().then(|| self.output.poll_write(&mut self.client, cx)) {
                Some(Ok(_)) if !self.output.is_empty() => Poll::Pending,
                _ => Poll::Ready(()),
            });
        // A client that does not read loses these responses.
        let _ = timeout(limits::FLUSH_WAIT, flush).await;
    }
}

/// A dialer for the cluster of a broker, with the credentials of the client.
fn dialer(peer: Peer, session: &Session, shared: &Shared) -> Option<Dialer> {
    Some(shared.dialer.of(session.cluster(peer)?).on_behalf(session.on_behalf()))
}

/// Starts a connection to a broker.
fn connect(peer: Peer, session: &Session, shared: &Arc<Shared>) -> Upstream {
    shared.metrics.upstreams.inc();
    let broker = session.address(peer).zip(dialer(peer, session, shared));
    let renamer = broker.as_ref().and_then(|(_, dialer)| dialer.frame_renaming()).map(Renamer::new);
    let connecting = async move {
        let (address, dialer) =
            broker.ok_or_else(|| io::Error::other("the address of the broker is unknown"))?;
        dial::open(&dialer, &address).await
    };
    let is_clients = matches!(session.on_behalf(), OnBehalf::Client(_));
    Upstream::new(peer, Box::pin(connecting), is_clients, renamer)
}
