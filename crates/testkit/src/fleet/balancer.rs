//! A TCP load balancer on loopback. Each connection goes to the next instance that accepts it, so that a client uses several at once.

use crate::drill::pump;
use std::{
    io,
    net::{Ipv4Addr, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    thread::{self, JoinHandle},
};

/// A running load balancer. Dropping it closes its ports.
#[derive(Debug)]
pub struct Balancer {
    shared: Arc<Shared>,
    acceptors: Vec<(u16, JoinHandle<()>)>,
}

#[derive(Debug)]
struct Shared {
    hosts: Vec<Ipv4Addr>,
    next: AtomicUsize,
    ended: AtomicBool,
}

impl Balancer {
    /// Forwards these ports of 127.0.0.1 to the same ports of so many instances.
    pub fn start(ports: &[u16], instances: u8) -> Result<Self, String> {
        let hosts = (0..instances).map(super::host).collect();
        let shared = Arc::new(Shared { hosts, next: AtomicUsize::new(0), ended: AtomicBool::new(false) });
        let mut balancer = Self { shared, acceptors: Vec::new() };
        for &port in ports {
            let listener =
                TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|e| format!("port {port}: {e}"))?;
            let shared = balancer.shared.clone();
            let accept = move || {
                let clients = listener.incoming().take_while(|_| !shared.ended.load(SeqCst));
                clients.flatten().for_each(|client| drop(shared.forward(client, port)));
            };
            balancer.acceptors.push((port, thread::spawn(accept)));
        }
        Ok(balancer)
    }
}

impl Shared {
    fn forward(&self, client: TcpStream, port: u16) -> io::Result<()> {
        let first = self.next.fetch_add(1, SeqCst) % self.hosts.len();
        let mut hosts = self.hosts.iter().cycle().skip(first).take(self.hosts.len());
        let instance = hosts.find_map(|host| TcpStream::connect((*host, port)).ok());
        let instance = instance.ok_or(io::ErrorKind::ConnectionRefused)?;
        for (from, to) in [(client.try_clone()?, instance.try_clone()?), (instance, client)] {
            to.set_nodelay(true)?;
            thread::spawn(move || pump(&from, &to));
        }
        Ok(())
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        self.shared.ended.store(true, SeqCst);
        for (port, acceptor) in self.acceptors.drain(..) {
            // Wakes the thread, which then sees the end.
            drop(TcpStream::connect((Ipv4Addr::LOCALHOST, port)));
            drop(acceptor.join());
        }
    }
}
