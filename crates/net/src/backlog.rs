//! The connections that wait at a listening socket, and when they are taken.
//!
//! A refused login costs less CPU time than the four wake-ups that it causes. So while logins fail, connections are taken in batches:
//! those of a batch are then read, refused and closed together.

use crate::sys;
use pointsman_core::{limits, observe::metrics::Counter};
use std::{
    io,
    net::{SocketAddr, TcpListener, TcpStream},
    os::fd::AsFd,
};
use tokio::{task::coop, time::sleep};

/// A non-blocking listening socket. The runtime watches it only while [`Backlog::accept`] waits for it, because each new connection
/// would end a pause's sleep in the kernel.
pub(crate) struct Backlog<'a> {
    socket: TcpListener,
    failed_logins: &'a Counter,
    /// The value of `failed_logins` when the backlog was last empty.
    seen: u64,
    /// It had grown since the time before.
    logins_fail: bool,
}

impl<'a> Backlog<'a> {
    pub(crate) fn new(socket: TcpListener, failed_logins: &'a Counter) -> Self {
        Self { socket, failed_logins, seen: failed_logins.value(), logins_fail: false }
    }

    /// Whether connections are taken in batches now.
    pub(crate) fn logins_fail(&self) -> bool {
        self.logins_fail
    }

    /// The next connection, non-blocking. Cancelling this loses none.
    pub(crate) async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        coop::consume_budget().await;
        loop {
            match self.socket.accept() {
                Ok((stream, peer)) => return stream.set_nonblocking(true).map(|()| (stream, peer)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.wait().await?,
                Err(error) => return Err(error),
            }
        }
    }

    async fn wait(&mut self) -> io::Result<()> {
        let failed = self.failed_logins.value();
        self.logins_fail = std::mem::replace(&mut self.seen, failed) != failed;
        if !self.logins_fail {
            return sys::readable(self.socket.as_fd()).await;
        }
        sleep(limits::ACCEPT_INTERVAL).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    /// By the runtime's clock, how long a client waits that connects once the backlog has been found empty.
    async fn wait_of_a_client(backlog: &mut Backlog<'_>) -> std::time::Duration {
        let (address, start) = (backlog.socket.local_addr().expect("bound"), Instant::now());
        let (accepted, client) =
            tokio::join!(biased; backlog.accept(), async { TcpStream::connect(address) });
        assert_eq!(accepted.expect("accepts").1, client.expect("connects").local_addr().expect("bound"));
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn clients_wait_for_the_next_batch_only_while_logins_fail() {
        let socket = TcpListener::bind("127.0.0.1:0").expect("a port");
        socket.set_nonblocking(true).expect("an option");
        let failed_logins = Counter::default();
        let mut backlog = Backlog::new(socket, &failed_logins);
        assert!(wait_of_a_client(&mut backlog).await.is_zero());
        failed_logins.add(1);
        assert_eq!(wait_of_a_client(&mut backlog).await, limits::ACCEPT_INTERVAL);
        assert!(backlog.logins_fail());
        assert!(wait_of_a_client(&mut backlog).await.is_zero() && !backlog.logins_fail());
    }
}
