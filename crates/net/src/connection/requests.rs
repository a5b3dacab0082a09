//! The client's side of a connection: it reads bytes, and passes requests to the session.

use super::Connection;
use crate::input::{self, Room};
use pointsman_core::{Now, access::foreign, limits, observe::metrics::CloseReason, session::Session};
use pointsman_wire::frame;
use std::{
    io,
    task::{Context, Poll},
};

impl Connection {
    /// Whether the client is read now.
    pub(super) fn reads(&self) -> bool {
        let leaving = self.draining && !self.session.is_receiving();
        let gone = self.linger_until.is_some();
        self.session.reads() && !leaving && !gone && self.has_room()
    }

    /// Whether the brokers accept more data. Before a new request the client must also have read enough of its
    /// responses.
    fn has_room(&self) -> bool {
        let answers = self.session.is_receiving() || self.output.len < limits::DOWNSTREAM_QUEUE;
        answers && self.upstreams.queued() < limits::UPSTREAM_QUEUE
    }

    /// The api key of the next request.
    fn next_key(&self) -> Option<i16> {
        self.input.get(4..6).map(|b| i16::from_be_bytes([b[0], b[1]]))
    }

    /// Returns whether any data came.
    pub(super) fn serve_client(&mut self, cx: &mut Context<'_>) -> bool {
        if self.closing.is_some() {
            return false;
        }
        self.requests();
        if self.wait.is_on() {
            return true;
        }
        if let Some(moved) = self.move_up(cx) {
            return moved;
        }
        let reads = self.reads();
        if !std::mem::replace(&mut self.reading, reads) {
            // The client has not been able to send meanwhile, so its time starts again.
            self.waiting_since = self.now;
        }
        if !reads {
            self.watch_client(cx);
            return false;
        }
        if let Some(error) = self.end.take() {
            self.client_failed(&error);
            return true;
        }
        let room = match self.session.is_receiving() {
            true if self.spliced => Room::Head,
            true => Room::Frame(0),
            false if self.spliced && self.input.is_empty() => Room::Head,
            false => Room::Frame(input::missing(&self.input)),
        };
        match self.reader.poll_read(&mut self.client, cx, &mut self.input, room) {
            Poll::Pending => return false,
            Poll::Ready(Ok(n)) => {
                self.shared.metrics.bytes_in.add(n as u64);
                self.last_active = self.now;
                if self.input.len() == n {
                    self.waiting_since = self.now;
                }
                self.requests();
                self.spliced &= n < limits::HEAD_CHUNK || self.session.movable().is_some();
            }
            Poll::Ready(Err(error)) => self.client_failed(&error),
        }
        true
    }

    /// Reads a little ahead while the session takes no request, to learn whether the client still waits for the one that is held.
    fn watch_client(&mut self, cx: &mut Context<'_>) {
        if self.session.accepts() || self.session.is_receiving() || self.draining {
            return;
        }
        while self.end.is_none() && self.input.len() < self.read_ahead() {
            match self.reader.poll_read(&mut self.client, cx, &mut self.input, Room::Head) {
                Poll::Pending => return,
                Poll::Ready(Ok(n)) => self.shared.metrics.bytes_in.add(n as u64),
                Poll::Ready(Err(error)) => self.end = Some(error),
            }
        }
        if self.end.is_some() {
            self.drop_held_request();
        }
    }

    /// Closes the connection of a client that has left, once nothing of it is to be delivered any more.
    pub(super) fn linger(&mut self) {
        // A mesh reads on while one of its chains holds a request.
        self.drop_held_request();
        if self.is_delivered() {
            self.close(CloseReason::ClientClosed, "the client closed its connection".into());
        }
    }

    fn drop_held_request(&mut self) {
        if self.session.held().is_some_and(Session::is_harmful_when_late) {
            self.drop_late_request();
        }
    }

    /// The end of the stream lies behind the next request, so one that would be dropped is read whole.
    fn read_ahead(&self) -> usize {
        let prefix = self
            .input
            .first_chunk::<4>()
            .filter(|_| self.next_key().is_some_and(Session::is_harmful_when_late));
        let largest = self.session.largest_request().min(limits::MAX_CONTROL_REQUEST);
        prefix.and_then(|prefix| frame::frame_size(*prefix, largest).ok()).unwrap_or(0) + limits::HEAD_CHUNK
    }

    fn drop_late_request(&mut self) {
        let detail = "the client closed its connection while its request was held, which is dropped";
        self.close(CloseReason::ClientClosed, detail.into());
    }

    pub(super) fn client_failed(&mut self, error: &io::Error) {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            self.linger_until = Some(self.now + limits::LINGER);
        } else {
            self.close(CloseReason::ClientError, error.to_string());
        }
    }

    /// Whether everything that the client sent before it closed has been delivered to brokers. Clients close at once
    /// after requests without a response that matters: a Produce with acks=0, or LeaveGroup. Other writes count when they are answered,
    /// because until then a close discards them.
    fn is_delivered(&self) -> bool {
        let more = input::missing(&self.input) == 0 && !self.session.is_receiving();
        let is_sent = !more && !self.session.is_routing() && self.upstreams.queued() == 0;
        is_sent && !self.upstreams.have_unanswered_write()
    }

    /// Passes requests to the session as long as it accepts them: large ones in parts, others when they are complete.
    fn requests(&mut self) {
        if self.input.is_empty() && !self.session.is_receiving() {
            return;
        }
        while self.closing.is_none() && self.has_room() {
            let fed = if self.session.is_receiving() { self.receive() } else { self.request() };
            if !fed {
                return;
            }
        }
    }

    /// Passes on the available part of a large request. Returns whether the request is complete.
    fn receive(&mut self) -> bool {
        let complete = self.session.receive(&mut self.input, self.now, &mut self.effects);
        self.apply();
        if complete {
            self.waiting_since = self.now;
        }
        complete
    }

    /// Passes on the next request, or begins a large one. Returns whether there may be another one.
    fn request(&mut self) -> bool {
        let Some(prefix) = self.input.first_chunk::<4>().filter(|_| self.session.accepts()) else {
            return false;
        };
        let size = match frame::frame_size(*prefix, limits::MAX_REQUEST) {
            Ok(size) => size,
            Err(error) => {
                match foreign::on_plain_port(&self.input) {
                    Some(known) => self.close(CloseReason::NotKafka, known.into()),
                    None => self.close(CloseReason::BadRequest, error.to_string()),
                }
                return false;
            }
        };
        let Some(key) = self.next_key() else { return false };
        if self.end.is_some() && Session::is_harmful_when_late(key) {
            self.drop_late_request();
            return false;
        }
        let passes = Session::passes(key, size);
        self.spliced &= passes;
        if passes {
            self.session.begin(size);
            return true;
        }
        if size > limits::MAX_CONTROL_REQUEST {
            let most = limits::MAX_CONTROL_REQUEST;
            let detail = format!("{size} bytes for api key {key}; only Produce may exceed {most}");
            self.close(CloseReason::TooLarge, detail);
            return false;
        }
        if size > self.session.largest_request() {
            let detail = format!("{size} bytes for api key {key} before a login, too large for a login");
            self.close(CloseReason::NotAuthenticated, detail);
            return false;
        }
        if self.input.len() < size + 4 {
            return false;
        }
        let frame = self.input.split_to(size + 4);
        self.waiting_since = self.now;
        self.session.request(frame, self.now, &mut self.effects);
        self.apply();
        true
    }

    /// When the client counts as stalled because a request is incomplete. Large requests pass through without being
    /// collected, so they do not count.
    pub(super) fn stalled_at(&self) -> Option<Now> {
        let collects = !self.input.is_empty() && !self.session.is_receiving();
        (collects && self.reading && self.reads()).then(|| self.waiting_since + limits::FRAME_TIMEOUT)
    }

    /// When the connection is closed because it is idle.
    pub(super) fn idle_at(&self) -> Now {
        self.last_active + limits::IDLE_TIMEOUT
    }

    pub(super) fn check_timeouts(&mut self) {
        if self.stalled_at().is_some_and(|at| at <= self.now) {
            let (waited, held) = (limits::FRAME_TIMEOUT, self.input.len());
            let detail =
                format!("a request is still incomplete after {waited:?}, with {held} bytes received");
            self.close(CloseReason::Stalled, detail);
        }
        if self.idle_at() <= self.now {
            self.close(CloseReason::Idle, format!("nothing moved for {:?}", limits::IDLE_TIMEOUT));
        }
    }
}
