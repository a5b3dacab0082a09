//! A queue of frames for a socket.

use bytes::Bytes;
use pointsman_core::limits;
use pointsman_socket::Transport;
use std::{
    collections::VecDeque,
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
};
use tokio::io::AsyncWrite;

/// Frames that wait to be sent. One system call writes many of them.
#[derive(Debug, Default)]
pub(crate) struct WriteQueue {
    frames: VecDeque<Bytes>,
    /// Number of bytes of the first frame that have been sent.
    written: usize,
    /// Number of bytes that wait.
    pub(crate) len: usize,
    /// Number of bytes that have been sent in total.
    pub(crate) sent: u64,
    /// The last write did not succeed because the socket was full.
    is_blocked: bool,
}

/// Largest number of frames in one system call.
const BATCH: usize = 32;

impl WriteQueue {
    pub(crate) fn push(&mut self, frame: Bytes) {
        self.len += frame.len();
        let copies = self.is_blocked && frame.len() < limits::QUEUED_COPY;
        self.frames.push_back(if copies { Bytes::copy_from_slice(&frame) } else { frame });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Writes as much as the socket accepts, and registers the task for the rest. Returns the number of frames that
    /// have been sent completely.
    pub(crate) fn poll_write(&mut self, stream: &mut Transport, cx: &mut Context<'_>) -> io::Result<usize> {
        self.poll_write_first(self.frames(), stream, cx)
    }

    /// Number of frames that wait.
    pub(crate) fn frames(&self) -> usize {
        self.frames.len()
    }

    /// Like [`poll_write`](Self::poll_write), for the first `count` frames.
    pub(crate) fn poll_write_first(
        &mut self,
        count: usize,
        stream: &mut Transport,
        cx: &mut Context<'_>,
    ) -> io::Result<usize> {
        let mut sent = 0;
        while sent < count && !self.is_empty() {
            let written = self.poll_write_once(count - sent, Pin::new(&mut *stream), cx);
            self.is_blocked = written.is_pending();
            match written {
                Poll::Pending => break,
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(Ok(n)) => sent += self.advance(n),
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::Interrupted => {}
                Poll::Ready(Err(error)) => return Err(error),
            }
        }
        Ok(sent)
    }

    fn poll_write_once(
        &self,
        count: usize,
        stream: Pin<&mut Transport>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let first = &self.frames[0][self.written..];
        if count == 1 {
            // `send` has a shorter path through the kernel than `writev`.
            return stream.poll_write(cx, first);
        }
        let mut slices = [IoSlice::new(first); BATCH];
        for (slice, frame) in slices.iter_mut().zip(&self.frames).skip(1) {
            *slice = IoSlice::new(frame);
        }
        stream.poll_write_vectored(cx, &slices[..count.min(BATCH)])
    }

    fn advance(&mut self, n: usize) -> usize {
        self.len -= n;
        self.sent += n as u64;
        self.written += n;
        let mut sent = 0;
        while self.frames.front().is_some_and(|f| f.len() <= self.written) {
            let Some(frame) = self.frames.pop_front() else { break };
            self.written -= frame.len();
            sent += 1;
        }
        sent
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{future::poll_fn, time::Duration};
    use tokio::{
        io::{copy, sink},
        net::{TcpListener, TcpStream},
        time::timeout,
    };

    const DEADLINE: Duration = Duration::from_secs(120);

    #[tokio::test]
    async fn a_small_frame_keeps_no_read_buffer_while_the_socket_is_full() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
        let (mut near, mut queue) = (Transport::from(near.expect("connects")), WriteQueue::default());
        let keeps_buffer = |queue: &mut WriteQueue, len: usize| {
            let buffer = Bytes::from(vec![7; limits::STREAM_CHUNK]);
            queue.push(buffer.slice(..len));
            assert_eq!(queue.frames.back(), Some(&buffer.slice(..len)));
            !buffer.is_unique()
        };
        assert!(keeps_buffer(&mut queue, 100));
        // when nobody reads
        let filler = Bytes::from(vec![0; 1 << 20]);
        (0..256).for_each(|_| queue.push(filler.clone()));
        poll_fn(|cx| Poll::Ready(queue.poll_write(&mut near, cx))).await.expect("writes");
        // then
        assert!(!keeps_buffer(&mut queue, limits::QUEUED_COPY - 1));
        assert!(keeps_buffer(&mut queue, limits::QUEUED_COPY));
        // when everything has been read
        let (mut far, _) = far.expect("accepts");
        tokio::spawn(async move { copy(&mut far, &mut sink()).await });
        let emptied = poll_fn(|cx| {
            queue.poll_write(&mut near, cx).expect("writes");
            if queue.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        });
        timeout(DEADLINE, emptied).await.expect("the socket takes everything");
        // then
        assert!(keeps_buffer(&mut queue, 100));
    }
}
