//! When an answer came, which is not when it is read: on a busy machine the reader's turn comes late.
//!
//! Who compares the moments of two answers needs this, or takes a late reader for a late broker.

use std::{future::Future, io::ErrorKind, net::TcpStream, os::fd::AsFd, pin::pin, time::Duration};

use bytes::Bytes;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::client::ClientError;

/// How often a connection that waits for an answer looks whether something has come.
const LOOK: Duration = Duration::from_millis(5);

/// An answer.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) frame: Bytes,
    /// It had not arrived at this moment.
    pub(super) after: Instant,
}

/// What the kernel has received of a connection and nobody has read.
#[derive(Debug, Default)]
pub(super) struct Inbox(Option<TcpStream>);

impl Inbox {
    /// Without a further descriptor nothing is known but when the request was made.
    pub(super) fn of(stream: &tokio::net::TcpStream) -> Self {
        Self(stream.as_fd().try_clone_to_owned().ok().map(TcpStream::from))
    }

    /// Waits for the answer to a request that was made at this moment.
    pub(super) async fn arrival(
        &self,
        asked: Instant,
        answer: impl Future<Output = Result<Bytes, ClientError>>,
    ) -> Result<Arrival, ClientError> {
        let mut answer = pin!(answer);
        let mut looks = interval(LOOK);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut after = asked;
        loop {
            tokio::select! {
                // What was received is read first: then an empty inbox means that the answer is still on its way.
                biased;
                frame = &mut answer => return Ok(Arrival { frame: frame?, after }),
                _ = looks.tick(), if self.0.is_some() => {
                    let now = Instant::now();
                    if self.is_empty() {
                        after = now;
                    }
                }
            }
        }
    }

    fn is_empty(&self) -> bool {
        let seen = self.0.as_ref().map(|stream| stream.peek(&mut [0]));
        matches!(seen, Some(Err(error)) if error.kind() == ErrorKind::WouldBlock)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{future::poll_fn, task::Poll};
    use tokio::{io::AsyncWriteExt, net};

    /// An answer that is read when it was looked for several times: while it is missing, and then while it waits to be read.
    async fn dated(inbox: &Inbox) -> (Instant, Instant) {
        let asked = Instant::now();
        let mut looks = 0;
        let answer = poll_fn(|_| {
            looks += 1;
            if looks > 3 { Poll::Ready(Ok(Bytes::new())) } else { Poll::Pending }
        });
        (asked, inbox.arrival(asked, answer).await.expect("an answer").after)
    }

    #[tokio::test]
    async fn a_late_answer_is_told_from_a_late_reader() {
        let listener = net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let (client, peer) = tokio::join!(net::TcpStream::connect(address), listener.accept());
        let (client, mut peer) = (client.expect("connected"), peer.expect("accepted").0);
        let inbox = Inbox::of(&client);
        let (asked, after) = dated(&inbox).await;
        assert!(after > asked, "nothing had come");
        peer.write_all(b"answer").await.expect("sent");
        client.peek(&mut [0]).await.expect("received");
        let (asked, after) = dated(&inbox).await;
        assert_eq!(after, asked, "it had come already");
    }
}
