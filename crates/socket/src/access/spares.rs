//! Connections to a standby that have passed TLS and the login before any client needs them.
//!
//! At a switch all clients need new connections at once. Each costs up to five round trips, and a handshake on a broker that was idle.

use super::Opened;
use pointsman_core::{config::Address, limits::SPARE_AGE};
use std::{
    collections::HashMap,
    pin::Pin,
    sync::{Mutex, MutexGuard, PoisonError},
    task::{Context, Waker},
};
use tokio::{
    io::{AsyncRead, ReadBuf},
    net::TcpStream,
    time::Instant,
};

/// The spare connections of one cluster, by broker, the newest last. All have Pointsman's own credentials.
#[derive(Debug, Default)]
pub struct Spares(Mutex<HashMap<Address, Vec<Spare>>>);

#[derive(Debug)]
struct Spare {
    opened: Opened,
    since: Instant,
}

impl Spare {
    fn is_young(&self) -> bool {
        self.since.elapsed() < self.opened.renews_after().map_or(SPARE_AGE, |after| after.min(SPARE_AGE))
    }

    /// A broker sends nothing unasked, so anything that can be read is the end of the connection.
    fn is_open(&mut self) -> bool {
        let (mut byte, mut cx) = ([0], Context::from_waker(Waker::noop()));
        Pin::new(&mut self.opened.transport).poll_read(&mut cx, &mut ReadBuf::new(&mut byte)).is_pending()
    }

    /// The connection, registered with the caller's runtime.
    fn into_opened(self) -> Option<Opened> {
        let Opened { transport, lifetime, renaming } = self.opened;
        let transport = transport.with_socket(|socket| TcpStream::from_std(socket.into_std()?)).ok()?;
        let lifetime = lifetime.map(|whole| whole.saturating_sub(self.since.elapsed()));
        Some(Opened { transport, lifetime, renaming })
    }
}

impl Spares {
    fn all(&self) -> MutexGuard<'_, HashMap<Address, Vec<Spare>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps a connection that has just logged in.
    pub fn add(&self, broker: &Address, opened: Opened) {
        self.all().entry(broker.clone()).or_default().push(Spare { opened, since: Instant::now() });
    }

    /// Takes the newest usable connection to a broker.
    pub(crate) fn take(&self, broker: &Address) -> Option<Opened> {
        loop {
            let mut spare = self.all().get_mut(broker)?.pop()?;
            if spare.is_young() && spare.is_open() {
                return spare.into_opened();
            }
        }
    }

    /// Closes connections that are too old, and those to other brokers than these. Returns the brokers that have closed one themselves.
    pub fn retain(&self, brokers: &[Address]) -> Vec<Address> {
        let (mut all, mut closing) = (self.all(), Vec::new());
        all.retain(|broker, _| brokers.contains(broker));
        for (broker, spares) in all.iter_mut() {
            spares.retain(Spare::is_young);
            if spares.extract_if(.., |spare| !spare.is_open()).count() > 0 {
                closing.push(broker.clone());
            }
        }
        closing
    }

    /// The number of connections to a broker.
    pub fn count(&self, broker: &Address) -> usize {
        self.all().get(broker).map_or(0, Vec::len)
    }

    /// The number of connections to all brokers.
    pub fn total(&self) -> usize {
        self.all().values().map(Vec::len).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
        time::{advance, pause},
    };

    fn broker(port: u16) -> Address {
        Address { host: "127.0.0.1".into(), port }
    }

    /// A connection, and the broker's end of it.
    async fn open(lifetime: Option<Duration>) -> (Opened, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let near = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("connects");
        (
            Opened { transport: near.into(), lifetime, renaming: None },
            listener.accept().await.expect("accepts").0,
        )
    }

    #[tokio::test]
    async fn a_connection_that_the_broker_has_closed_is_passed_over() {
        let (spares, (alive, mut far), (closed, gone)) =
            (Spares::default(), open(None).await, open(None).await);
        drop(gone);
        closed.transport.socket().readable().await.expect("the end arrives");
        spares.add(&broker(1), alive);
        spares.add(&broker(1), closed);

        assert!(spares.take(&broker(2)).is_none(), "another broker");
        let mut taken = spares.take(&broker(1)).expect("the older one");

        far.write_u8(7).await.expect("written");
        assert_eq!(taken.transport.read_u8().await.expect("it works"), 7);
        assert_eq!(spares.total(), 0);
    }

    #[tokio::test]
    async fn a_login_is_handed_out_in_the_first_half_of_its_life_with_the_time_that_is_left() {
        let (spares, minute) = (Spares::default(), Some(Duration::from_secs(60)));
        let [(first, _a), (second, _b), (endless, _c)] =
            [open(minute).await, open(minute).await, open(None).await];
        pause();
        spares.add(&broker(1), first);
        spares.add(&broker(1), second);
        spares.add(&broker(2), endless);

        advance(Duration::from_secs(20)).await;
        assert_eq!(spares.take(&broker(1)).expect("young").lifetime, Some(Duration::from_secs(40)));
        advance(Duration::from_secs(10)).await;
        assert!(spares.take(&broker(1)).is_none());
        spares.retain(&[broker(2)]);
        assert_eq!(spares.count(&broker(2)), 1);
        advance(SPARE_AGE).await;
        assert!(spares.retain(&[broker(2)]).is_empty(), "its age is no fault of the broker");
        assert_eq!(spares.total(), 0);
    }

    #[tokio::test]
    async fn a_broker_that_closes_a_connection_is_reported_once() {
        let (spares, (opened, far)) = (Spares::default(), open(None).await);
        drop(far);
        opened.transport.socket().readable().await.expect("the end arrives");
        spares.add(&broker(1), opened);

        assert_eq!(spares.retain(&[broker(1)]), [broker(1)]);
        assert_eq!((spares.retain(&[broker(1)]), spares.total()), (Vec::new(), 0));
    }

    #[tokio::test]
    async fn connections_to_a_broker_that_is_no_longer_named_are_closed() {
        let (spares, (opened, mut far)) = (Spares::default(), open(None).await);
        spares.add(&broker(1), opened);

        spares.retain(&[broker(2)]);

        assert_eq!(far.read(&mut [0]).await.expect("the end"), 0);
    }
}
