//! Buffers for TLS records. They belong to the thread, and a stream uses one only while it works.
//!
//! Their memory is zeroed once, when it is allocated. Behind the filled part lie old bytes of any connection, so only
//! bytes that were really written may be [committed](Buffer::commit).

use std::{
    cell::RefCell,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::{
    io::{AsyncRead, ReadBuf},
    net::TcpStream,
};

/// Largest number of plain bytes in a record.
pub(super) const RECORD: usize = 16 << 10;
/// A read fills a buffer up to this size: four full records with header, nonce and tag. With 64 KiB the fourth would be
/// incomplete, and would have to be moved.
const READ: usize = 4 * (RECORD + 29);
/// Size of a new buffer. A read or a write of four records fits.
const SIZE: usize = READ + 1024;
/// Number of free buffers that a thread keeps.
const SPARES: usize = 8;
/// Larger buffers are freed.
const LARGEST: usize = 4 * SIZE;

thread_local! {
    static SPARE: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// A queue of bytes: those from `start` to `end`.
#[derive(Default)]
pub(super) struct Buffer {
    bytes: Vec<u8>,
    start: usize,
    end: usize,
}

impl std::fmt::Debug for Buffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Buffer({} bytes)", self.filled().len())
    }
}

impl Buffer {
    pub(super) fn filled(&self) -> &[u8] {
        &self.bytes[self.start..self.end]
    }

    pub(super) fn filled_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[self.start..self.end]
    }

    pub(super) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Removes bytes from the front.
    pub(super) fn consume(&mut self, n: usize) {
        self.start += n;
        if self.is_empty() {
            (self.start, self.end) = (0, 0);
        }
    }

    /// Memory for `len` more bytes.
    pub(super) fn room(&mut self, len: usize) -> &mut [u8] {
        if self.bytes.is_empty() {
            self.bytes = SPARE.with_borrow_mut(Vec::pop).unwrap_or_else(|| vec![0; SIZE]);
        }
        if self.end + len > self.bytes.len() {
            self.bytes.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
            self.bytes.resize(self.bytes.len().max(self.end + len), 0);
        }
        &mut self.bytes[self.end..self.end + len]
    }

    /// Appends the first `n` bytes of the [room](Self::room).
    pub(super) fn commit(&mut self, n: usize) {
        self.end += n;
    }

    pub(super) fn extend(&mut self, data: &[u8]) {
        self.room(data.len()).copy_from_slice(data);
        self.commit(data.len());
    }

    /// Reads once, and returns the number of new bytes. An empty buffer has no memory while it waits.
    pub(super) fn poll_fill(
        &mut self,
        socket: &mut TcpStream,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        self.release();
        ready!(socket.poll_read_ready(cx))?;
        let len = READ.saturating_sub(self.filled().len()).max(RECORD);
        let mut room = ReadBuf::new(self.room(len));
        let read = Pin::new(socket).poll_read(cx, &mut room);
        let n = room.filled().len();
        self.commit(n);
        self.release();
        read.map_ok(|()| n)
    }

    /// Returns the memory to the thread if it is empty.
    pub(super) fn release(&mut self) {
        if self.is_empty() && !self.bytes.is_empty() {
            let spare = std::mem::take(self).bytes;
            SPARE.with_borrow_mut(|spares| {
                if spares.len() < SPARES && spare.capacity() <= LARGEST {
                    spares.push(spare);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_that_share_memory_show_only_their_own_bytes() {
        let mut state = 1;
        let mut below = |limit: usize| {
            state = state * 1021 % 1_000_003;
            state % limit
        };
        let mut queues: [(Buffer, Vec<u8>); 3] = Default::default();
        for step in (0..=u8::MAX).cycle().take(3000) {
            let (buffer, expected) = &mut queues[below(3)];
            let data = vec![step; below(SIZE)];
            buffer.extend(&data);
            expected.extend(data);
            buffer.room(below(RECORD)).fill(!step);
            assert!(buffer.filled() == expected.as_slice());
            let taken = below(2 * SIZE).min(expected.len());
            buffer.consume(taken);
            expected.drain(..taken);
            buffer.release();
            assert_eq!(buffer.bytes.is_empty(), expected.is_empty());
        }
    }
}
