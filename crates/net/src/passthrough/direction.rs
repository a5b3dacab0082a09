//! One direction of a passthrough connection: it moves bytes from the source to the sink, and passes on the end of the
//! stream.
//!
//! ```text
//!  source ─▶ pipe (or buffer) ─▶ sink        the source is read only while nothing waits to be written
//! ```

use super::copy::Buffer;
use crate::pipes::{Pipes, PooledPipe, is_unsupported, unless_blocked};
use pointsman_core::{limits, observe::metrics::Counter};
use socket2::SockRef;
use std::{
    io,
    net::Shutdown,
    task::{Context, Poll, ready},
};
use tokio::net::TcpStream;

/// Rounds before the task yields to others.
const ROUNDS: usize = 4;

/// The state of one direction.
#[derive(Debug, Default)]
pub(super) struct Direction {
    /// Bytes that were read before the broker was known.
    head: Vec<u8>,
    held: Held,
    /// Number of bytes in `held`.
    pending: usize,
    /// The source has ended.
    ended: bool,
    /// The end has been passed on to the sink.
    shut: bool,
}

/// Where the bytes are that wait to be written.
#[derive(Debug, Default)]
enum Held {
    #[default]
    Nothing,
    Pipe(PooledPipe),
    Copied(Box<Buffer>),
}

/// What a direction waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WaitFor {
    /// Data from the source.
    Source,
    /// Room in the sink.
    Sink,
    /// Its next turn.
    Turn,
    /// Nothing: the end has been passed on.
    Done,
}

/// The socket that has failed.
#[derive(Debug)]
pub(super) enum Failed {
    Source(io::Error),
    Sink(io::Error),
}

impl Direction {
    pub(super) fn new(head: Vec<u8>) -> Self {
        Self { head, ..Self::default() }
    }

    /// Moves bytes until a socket is not ready. `moved` counts bytes that the sink has accepted.
    pub(super) fn advance(
        &mut self,
        from: &TcpStream,
        to: &TcpStream,
        pipes: &Pipes,
        moved: &Counter,
    ) -> Result<WaitFor, Failed> {
        for _ in 0..ROUNDS {
            if !self.drain(to, moved).map_err(Failed::Sink)? {
                return Ok(WaitFor::Sink);
            }
            if self.ended {
                return self.shut(to).map_err(Failed::Sink);
            }
            if !self.fill(from, pipes).map_err(Failed::Source)? {
                self.release();
                return Ok(WaitFor::Source);
            }
        }
        Ok(WaitFor::Turn)
    }

    /// Returns whether nothing is left to write.
    fn drain(&mut self, to: &TcpStream, moved: &Counter) -> io::Result<bool> {
        while !self.head.is_empty() {
            let Some(n) = unless_blocked(to.try_write(&self.head))? else { return Ok(false) };
            moved.add(n as u64);
            self.head.drain(..n);
            if self.head.is_empty() {
                self.head = Vec::new();
            }
        }
        while self.pending > 0 {
            let pending = self.pending;
            let drained = match &mut self.held {
                Held::Pipe(pipe) => pipe.drain(to, pending),
                Held::Copied(buffer) => buffer.drain(to),
                Held::Nothing => Ok(pending),
            };
            let Some(n) = unless_blocked(drained)? else { return Ok(false) };
            moved.add(n as u64);
            self.pending = pending.saturating_sub(n);
        }
        Ok(true)
    }

    /// Returns whether the source was ready. Its end counts too.
    fn fill(&mut self, from: &TcpStream, pipes: &Pipes) -> io::Result<bool> {
        if matches!(self.held, Held::Nothing) {
            self.held = pipes.acquire().map_or_else(|| Held::Copied(Box::new(Buffer::new())), Held::Pipe);
        }
        let filled = match &mut self.held {
            Held::Pipe(pipe) => pipe.fill(from, limits::SPLICE_CHUNK),
            Held::Copied(buffer) => buffer.fill(from),
            Held::Nothing => Ok(0),
        };
        match filled {
            Err(error) if is_unsupported(&error) && matches!(self.held, Held::Pipe(_)) => {
                self.held = Held::Copied(Box::new(Buffer::new()));
                Ok(true)
            }
            filled => {
                let Some(n) = unless_blocked(filled)? else { return Ok(false) };
                (self.pending, self.ended) = (n, n == 0);
                Ok(true)
            }
        }
    }

    fn shut(&mut self, to: &TcpStream) -> io::Result<WaitFor> {
        self.release();
        if !self.shut {
            self.shut = true;
            match SockRef::from(to).shutdown(Shutdown::Write) {
                Err(error) if error.kind() != io::ErrorKind::NotConnected => return Err(error),
                _ => {}
            }
        }
        Ok(WaitFor::Done)
    }

    /// Releases the pipe or the buffer.
    fn release(&mut self) {
        if let Held::Pipe(pipe) = std::mem::take(&mut self.held) {
            pipe.release();
        }
    }
}

impl WaitFor {
    /// Waits until the direction can continue.
    pub(super) fn poll(self, from: &TcpStream, to: &TcpStream, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Source => from.poll_read_ready(cx),
            Self::Sink => to.poll_write_ready(cx),
            Self::Turn => {
                // Yields to other tasks first.
                ready!(tokio::task::coop::poll_proceed(cx)).made_progress();
                Poll::Ready(Ok(()))
            }
            Self::Done => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests;
