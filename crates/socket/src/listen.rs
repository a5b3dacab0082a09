//! Opens ports, for clients and for operators alike.

use rustix::io::Errno;
use socket2::SockRef;
use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    os::fd::{AsFd, OwnedFd},
};
use tokio::net::{TcpListener, TcpSocket};

/// Connections the kernel may hold before they are accepted. Linux lowers it to `net.core.somaxconn`, 4,096 by default. A client that finds
/// the queue full retries only after a second.
const BACKLOG: u32 = 65_535;

/// The ports of a process, in a form that another process can take over.
#[derive(Debug, Default)]
pub struct Ports {
    inherited: Vec<std::net::TcpListener>,
    /// A second descriptor for each port in use. It keeps the port open while nobody accepts.
    open: Vec<OwnedFd>,
}

impl Ports {
    /// Starts with the listening sockets of another process.
    pub fn inherit(sockets: Vec<OwnedFd>) -> Self {
        Self { inherited: sockets.into_iter().map(Into::into).collect(), open: Vec::new() }
    }

    /// The inherited socket with this address, or else a new one.
    ///
    /// # Errors
    /// As [`listen`].
    pub fn listen(&mut self, address: SocketAddr) -> io::Result<TcpListener> {
        let has = |own: SocketAddr| {
            own == address
                || (own.port() == address.port() && own.ip().is_unspecified() && is_everywhere(address))
        };
        let socket = match self.inherited.iter().position(|socket| socket.local_addr().is_ok_and(has)) {
            Some(at) => TcpListener::from_std(self.inherited.swap_remove(at))?,
            None => listen(address)?,
        };
        self.open.push(socket.as_fd().try_clone_to_owned()?);
        Ok(socket)
    }

    /// The sockets in use. Inherited ones that nobody has asked for are closed.
    pub fn into_sockets(self) -> Vec<OwnedFd> {
        self.open
    }
}

fn is_everywhere(address: SocketAddr) -> bool {
    address.is_ipv6() && address.ip().is_unspecified()
}

/// Opens a port. `[::]` stands for every address of this machine: those of IPv4 too, and these alone where the system has no IPv6.
///
/// # Errors
/// The port is taken or not allowed, or this machine does not have the address.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    match open(address) {
        Err(error) if is_everywhere(address) && Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT) => {
            open(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port()))
        }
        opened => opened,
    }
}

fn open(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address.ip() {
        IpAddr::V4(_) => TcpSocket::new_v4()?,
        IpAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if is_everywhere(address) {
        SockRef::from(&socket).set_only_v6(false)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpStream;

    #[tokio::test]
    async fn every_address_includes_those_of_ipv4() {
        let listener = listen("[::]:0".parse().expect("an address")).expect("a port");
        let port = listener.local_addr().expect("bound").port();
        TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.expect("it listens there");
    }
}
