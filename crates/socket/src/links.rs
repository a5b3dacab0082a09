//! Connections that their owner can cut, and a port that only its owner can use. Both are for rehearsals
//! (`docs/decisions/0069-rehearsal.md`).

use crate::{error::DialError, options::tune};
use std::{
    collections::HashMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpSocket, TcpStream},
    sync::watch,
};

const LOOPBACK: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);

/// Whether each cluster is cut off from the dialers that [use these links](crate::Dialer::over). Other dialers notice nothing.
#[derive(Debug, Default)]
pub struct Links(Mutex<HashMap<Arc<str>, watch::Sender<bool>>>);

impl Links {
    /// Resets all connections to a cluster, and refuses new ones.
    pub fn cut(&self, cluster: &Arc<str>) {
        self.link(cluster).send_replace(true);
    }

    /// Lets new connections reach it again.
    pub fn restore(&self, cluster: &Arc<str>) {
        self.link(cluster).send_if_modified(|is_cut| std::mem::replace(is_cut, false));
    }

    fn link(&self, cluster: &Arc<str>) -> watch::Sender<bool> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(cluster.clone()).or_default().clone()
    }

    /// A connection whose bytes a task relays to the broker until the next cut. TLS and logins pass through it.
    pub(crate) async fn relay(
        &self,
        cluster: &Arc<str>,
        connect: impl Future<Output = Result<TcpStream, DialError>>,
    ) -> Result<TcpStream, DialError> {
        let mut link = self.link(cluster).subscribe();
        if *link.borrow_and_update() {
            return Err(DialError::Refused);
        }
        let mut broker = connect.await?;
        let (near, mut far) = pair().await?;
        tokio::spawn(async move {
            let has_closed = tokio::select! {
                biased;
                _ = link.changed() => false,
                relayed = copy_bidirectional(&mut far, &mut broker) => relayed.is_ok(),
            };
            if !has_closed {
                _ = (far.set_zero_linger(), broker.set_zero_linger());
            }
        });
        Ok(near)
    }
}

/// Both ends of a new connection within this process.
async fn pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind(LOOPBACK).await?;
    let near = TcpStream::connect(listener.local_addr()?).await?;
    loop {
        let (far, peer) = listener.accept().await?;
        if peer == near.local_addr()? {
            tune(&near).and(tune(&far))?;
            return Ok((near, far));
        }
    }
}

/// The connections that a private port on the loopback interface expects. Other users of the machine can reach that port too.
#[derive(Debug, Default)]
pub struct Invitations(Mutex<Vec<SocketAddr>>);

impl Invitations {
    /// Opens a connection that the port admits.
    ///
    /// # Errors
    /// The port is closed, or the process is out of resources.
    pub async fn connect(&self, port: SocketAddr) -> io::Result<TcpStream> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(LOOPBACK.into())?;
        let own = socket.local_addr()?;
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(own);
        let stream = socket.connect(port).await.inspect_err(|_| _ = self.redeem(own))?;
        tune(&stream).map(|()| stream)
    }

    /// Whether this peer is invited. An invitation counts once.
    pub fn redeem(&self, peer: SocketAddr) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extract_if(.., |own| *own == peer).count() > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Dialer;
    use pointsman_core::config::Address;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    const PATIENCE: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_cut_ends_only_the_connections_of_its_links_to_its_cluster() {
        let broker = TcpListener::bind(LOOPBACK).await.unwrap();
        let address = Address { host: "127.0.0.1".into(), port: broker.local_addr().unwrap().port() };
        let (links, lost, other) = (Arc::<Links>::default(), "lost".into(), "other".into());
        let linked = Dialer::default().over(links.clone());
        let mut ends = Vec::new();
        for dialer in [linked.of(&lost), linked.of(&other), Dialer::default().of(&lost)] {
            ends.push((dialer.dial(&address, PATIENCE).await.unwrap(), broker.accept().await.unwrap().0));
        }

        links.cut(&lost);

        let mut arrives = Vec::new();
        for (near, far) in &mut ends {
            _ = far.write_u8(7).await;
            arrives.push(near.read_u8().await.is_ok());
        }
        assert_eq!(arrives, [false, true, true]);
        assert!(matches!(linked.of(&lost).dial(&address, PATIENCE).await, Err(DialError::Refused)));
        links.restore(&lost);
        linked.of(&lost).dial(&address, PATIENCE).await.expect("it is back");
    }

    #[tokio::test]
    async fn only_an_invited_connection_is_admitted_and_only_once() {
        let (port, invitations) = (TcpListener::bind(LOOPBACK).await.unwrap(), Invitations::default());
        let invited = invitations.connect(port.local_addr().unwrap()).await.unwrap();
        let stranger = TcpStream::connect(port.local_addr().unwrap()).await.unwrap();

        let admitted = [&stranger, &invited, &invited].map(|of| invitations.redeem(of.local_addr().unwrap()));

        assert_eq!(admitted, [false, true, false]);
    }
}
