//! The requests that wait for a broker. The queue can stop between any two of them, so that a login can be renewed.

use crate::queue::WriteQueue;
use pointsman_core::session::Outgoing;
use pointsman_socket::Transport;
use pointsman_wire::ApiKey;
use std::{collections::VecDeque, io, task::Context};

/// The requests that repeat or undo something if they arrive after their retry.
const WRITES: [ApiKey; 4] =
    [ApiKey::PRODUCE, ApiKey::OFFSET_COMMIT, ApiKey::TXN_OFFSET_COMMIT, ApiKey::END_TXN];

/// A request, or a piece of a large one.
struct Piece {
    /// The API of the request, if this is its first piece.
    begins: Option<ApiKey>,
    answered: bool,
}

#[derive(Default)]
pub(super) struct Requests {
    bytes: WriteQueue,
    pieces: VecDeque<Piece>,
    /// Number of pieces at the front that may be written. They cannot be taken back: TLS may have encrypted them.
    released: usize,
    /// Bytes of the last request that have been neither queued nor spliced.
    missing: usize,
    /// The responses that are still to come.
    unanswered: usize,
    /// How many of them it takes to answer the last of the [`WRITES`]. At most `unanswered`.
    until_written: usize,
}

impl Requests {
    pub(super) fn push(&mut self, Outgoing { frame, answered, .. }: Outgoing) {
        let mut begins = None;
        if let (0, Some(&[a, b, c, d, high, low])) = (self.missing, frame.first_chunk()) {
            self.missing = u32::from_be_bytes([a, b, c, d]) as usize + 4;
            begins = Some(ApiKey(i16::from_be_bytes([high, low])));
        } else if self.released == self.pieces.len() {
            self.released += 1;
        }
        self.unanswered += usize::from(answered);
        if answered && begins.is_some_and(|key| WRITES.contains(&key)) {
            self.until_written = self.unanswered;
        }
        self.note_passed(frame.len());
        self.pieces.push_back(Piece { begins, answered });
        self.bytes.push(frame);
    }

    /// The next response has arrived.
    pub(super) fn note_answer(&mut self) {
        self.unanswered = self.unanswered.saturating_sub(1);
        self.until_written = self.until_written.saturating_sub(1);
    }

    /// Whether a write still waits for its response.
    pub(super) fn has_unanswered_write(&self) -> bool {
        self.until_written > 0
    }

    /// Notes that more bytes of the last request are on their way.
    pub(super) fn note_passed(&mut self, len: usize) {
        self.missing = self.missing.saturating_sub(len);
    }

    /// Number of bytes that wait.
    pub(super) fn len(&self) -> usize {
        self.bytes.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Number of queued requests that expect a response.
    pub(super) fn unsent(&self) -> usize {
        self.pieces.iter().filter(|piece| piece.answered).count()
    }

    /// Number of those that are not released.
    pub(super) fn held(&self) -> usize {
        self.pieces.range(self.released..).filter(|piece| piece.answered).count()
    }

    /// Whether every released request has been written completely.
    pub(super) fn is_between_requests(&self) -> bool {
        self.released == 0 && (self.missing == 0 || !self.pieces.is_empty())
    }

    /// Releases the next request. Returns its API, and whether it expects a response.
    pub(super) fn release_next(&mut self) -> Option<(ApiKey, bool)> {
        let mut held = self.pieces.range(self.released..);
        let first = held.next()?;
        self.released += 1 + held.take_while(|piece| piece.begins.is_none()).count();
        Some((first.begins?, first.answered))
    }

    pub(super) fn release_all(&mut self) {
        self.released = self.pieces.len();
    }

    /// Writes as much of the released requests as the socket accepts. Returns whether that was anything.
    pub(super) fn poll_write(&mut self, stream: &mut Transport, cx: &mut Context<'_>) -> io::Result<bool> {
        let before = self.bytes.len;
        let result = self.bytes.poll_write_first(self.released, stream, cx);
        // Also after an error: the broker may have carried out what was written before it.
        let written = self.pieces.len() - self.bytes.frames();
        self.pieces.drain(..written);
        self.released -= written;
        result.map(|_| self.bytes.len < before)
    }
}
