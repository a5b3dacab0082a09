//! Input buffers of sockets.
//!
//! The buffers belong to the thread. A connection takes one to read, and returns it before it waits. So idle
//! connections use no memory, and steady traffic allocates none.

use bytes::{Buf, BufMut, BytesMut};
use pointsman_core::limits;
use pointsman_socket::Transport;
use std::{
    cell::RefCell,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio_util::io::poll_read_buf;

/// Number of free buffers that a thread keeps.
const SPARES: usize = 4;
/// Larger buffers are freed.
const LARGEST_SPARE: usize = 1 << 20;
/// Up to this size an incomplete frame is copied to a buffer of its own, so that it does not occupy a whole one.
const SMALL: usize = limits::READ_CHUNK / 8;
const PAGE: usize = 4096;

thread_local! {
    static SPARE: RefCell<Vec<BytesMut>> = const { RefCell::new(Vec::new()) };
}

/// How much to read.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Room {
    /// As much as possible. The value is the number of missing bytes of the first frame.
    Frame(usize),
    /// As much as possible of a collected response. It gets its memory at once, so that it is not copied while it grows.
    Response(usize),
    /// [`limits::STREAM_CHUNK`], for batches that are too small to splice.
    Stream,
    /// Little, because the next bytes are probably records, which the kernel can splice.
    Head,
}

/// Reads a socket. Once the socket has nothing, it is left alone until the task is polled again, because it has the task's waker.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    is_waiting: bool,
}

impl Reader {
    /// Call this at the begin of each poll of the task.
    pub(crate) fn wake(&mut self) {
        self.is_waiting = false;
    }

    /// See [`poll_read`].
    #[inline]
    pub(crate) fn poll_read(
        &mut self,
        stream: &mut Transport,
        cx: &mut Context<'_>,
        input: &mut BytesMut,
        room: Room,
    ) -> Poll<io::Result<usize>> {
        if self.is_waiting {
            return Poll::Pending;
        }
        let read = poll_read(stream, cx, input, room);
        self.is_waiting = read.is_pending();
        read
    }
}

/// Reads once into `input`. It reserves room for the missing bytes of a client's frame, but never more than have already
/// arrived, so that a false length costs no memory. The end of the stream is [`io::ErrorKind::UnexpectedEof`].
fn poll_read(
    stream: &mut Transport,
    cx: &mut Context<'_>,
    input: &mut BytesMut,
    room: Room,
) -> Poll<io::Result<usize>> {
    let (is_frame, before) = (matches!(room, Room::Frame(_)), input.as_ptr());
    let (room, most) = match room {
        Room::Frame(missing) => (limits::READ_CHUNK.max(missing.min(input.len())), usize::MAX),
        Room::Response(missing) if input.len() + missing > limits::READ_CHUNK && missing > 0 => {
            (missing.min(input.len().max(limits::SPLIT_FETCH.unsigned_abs() as usize)), usize::MAX)
        }
        Room::Response(_) => (limits::READ_CHUNK, usize::MAX),
        // With room for more than this, the buffer would double whenever a read ends within a batch header.
        Room::Stream => {
            (limits::STREAM_CHUNK.saturating_sub(input.len()).max(limits::READ_CHUNK), limits::STREAM_CHUNK)
        }
        Room::Head => (limits::HEAD_CHUNK, limits::HEAD_CHUNK),
    };
    if input.capacity() == 0 {
        // A task is mostly woken for one of its sockets. The others need no buffer.
        if let Some(socket) = stream.plain() {
            ready!(socket.poll_read_ready(cx))?;
        }
        *input = SPARE.with_borrow_mut(Vec::pop).unwrap_or_default();
    }
    input.reserve(room);
    if is_frame && input.capacity() > 2 * limits::READ_CHUNK && input.as_ptr() != before {
        align(input, room);
    }
    match ready!(poll_read_buf(Pin::new(stream), cx, &mut input.limit(most))) {
        Ok(0) => Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
        read => Poll::Ready(read),
    }
}

/// Moves a short content to the next page, if `room` remains.
///
/// On AMD's Zen 3 the kernel's `rep movsb` is 14 times slower if the target lies 1 to 31 bytes further into its page than the source. Without
/// this, the cost of large requests would depend on where the heap had room for their buffer.
fn align(input: &mut BytesMut, room: usize) {
    let (len, padding) = (input.len(), input.as_ptr().addr().wrapping_neg() % PAGE);
    if len <= limits::READ_CHUNK && len + padding + room <= input.capacity() {
        input.resize(len + padding, 0);
        input.copy_within(..len, padding);
        input.advance(padding);
    }
}

/// Returns a buffer that is empty or nearly empty to the thread.
pub(crate) fn release(input: &mut BytesMut) {
    if input.capacity() == 0 || input.len() > SMALL {
        return;
    }
    let kept = if input.is_empty() { BytesMut::new() } else { BytesMut::from(&input[..]) };
    if kept.capacity() >= input.capacity() {
        return;
    }
    let mut spare = std::mem::replace(input, kept);
    spare.clear();
    // A buffer can be reused only if nothing else refers to its memory.
    if !spare.try_reclaim(LARGEST_SPARE + 1) && spare.try_reclaim(limits::READ_CHUNK) {
        SPARE.with_borrow_mut(|spares| {
            if spares.len() < SPARES {
                spares.push(spare);
            }
        });
    }
}

/// Number of missing bytes of the first frame, as far as its size is known.
pub(crate) fn missing(input: &BytesMut) -> usize {
    let size = input.first_chunk::<4>().map_or(0, |prefix| u32::from_be_bytes(*prefix) as usize);
    (size + 4).saturating_sub(input.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use tokio::{
        io::AsyncWriteExt,
        net::{TcpListener, TcpStream},
    };

    async fn pair() -> (Transport, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
        (Transport::from(near.expect("connects")), far.expect("accepts").0)
    }

    #[test]
    fn an_aligned_buffer_keeps_its_bytes_and_its_room() {
        for (len, skipped) in [(0, 1), (100, 0), (3 * PAGE, 17)] {
            let content = Vec::from_iter((0..251).cycle().take(len));
            let mut input = BytesMut::with_capacity(4 * limits::READ_CHUNK).split_off(skipped);
            input.extend_from_slice(&content);
            let whole = input.capacity();
            align(&mut input, whole - len);
            assert_eq!(input.capacity(), whole);
            align(&mut input, limits::READ_CHUNK);
            assert_eq!((input.as_ptr().addr() % PAGE, &input[..]), (0, &content[..]));
        }
    }

    #[tokio::test]
    async fn a_silent_socket_takes_no_buffer_and_is_read_again_in_the_next_poll() {
        let (mut near, mut far) = pair().await;
        let (mut reader, mut input) = (Reader::default(), BytesMut::new());
        let first = poll_fn(|cx| Poll::Ready(reader.poll_read(&mut near, cx, &mut input, Room::Frame(0))));
        assert!(first.await.is_pending());
        assert_eq!(input.capacity(), 0);
        far.write_all(b"x").await.expect("writes");
        let next = poll_fn(|cx| {
            reader.wake();
            reader.poll_read(&mut near, cx, &mut input, Room::Frame(0))
        });
        assert_eq!(next.await.expect("reads"), 1);
    }

    #[tokio::test]
    async fn the_begin_of_a_batch_header_does_not_double_the_buffer_of_a_stream() {
        let (mut near, mut far) = pair().await;
        let mut input = BytesMut::new();
        for _ in 0..2 {
            far.write_all(b"x").await.expect("writes");
            poll_fn(|cx| poll_read(&mut near, cx, &mut input, Room::Stream)).await.expect("reads");
            assert_eq!(input.capacity(), limits::STREAM_CHUNK);
        }
    }
}
