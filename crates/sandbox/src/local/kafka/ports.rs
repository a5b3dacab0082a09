//! Ports that stay free while their broker is dead.
//!
//! A broker is killed and started again on the same port, so the port must not be one that the system hands to
//! outgoing connections in between. They are taken below the usual ephemeral range, never twice in a process.
//! Other processes do not get them either: a socket holds each of them until this process ends.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Mutex;

use socket2::{Domain, Socket, Type};

const FIRST: u16 = 12_000;
const COUNT: u16 = 18_000;

/// `count` consecutive free ports on 127.0.0.1, not given out before. Until a program listens on them, connections are refused.
pub fn free_ports(count: u16) -> Result<Vec<u16>, String> {
    static HELD: Mutex<Vec<Socket>> = Mutex::new(Vec::new());
    // A program with hundreds of tests holds more ports than the usual 1,024 files.
    crate::local::process::allow_files();
    let (ports, sockets) = reserve_ports(count)?;
    HELD.lock().unwrap_or_else(std::sync::PoisonError::into_inner).extend(sockets);
    Ok(ports)
}

/// Consecutive free ports, which are reserved until their sockets are dropped. Each socket is an open file.
pub fn reserve_ports(count: u16) -> Result<(Vec<u16>, Vec<Socket>), String> {
    let mut at = start();
    for _ in 0..COUNT {
        let range: Vec<u16> = (0..count).map(|i| FIRST + (at + i) % COUNT).collect();
        let consecutive = range.windows(2).all(|w| w[1] == w[0] + 1);
        if consecutive
            && let Ok(sockets) = range.iter().map(|port| hold(*port)).collect::<Result<Vec<_>, _>>()
        {
            return Ok((range, sockets));
        }
        at = (at + count) % COUNT;
    }
    Err(format!("no {count} consecutive free ports from {FIRST}"))
}

/// Processes that run at once begin at different places.
fn start() -> u16 {
    let spread = std::process::id().wrapping_mul(0x9E37_79B9) >> 16;
    u16::try_from(spread % u32::from(COUNT)).unwrap_or(0)
}

/// Fails if any other socket has the port.
fn hold(port: u16) -> std::io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())?;
    // From now on a listener may share the port, as long as it sets this option too. Servers do.
    socket.set_reuse_address(true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::{free_ports, hold};
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn ports_are_given_once() {
        let (a, b) = (free_ports(5).unwrap(), free_ports(5).unwrap());
        assert!(a.iter().all(|p| !b.contains(p)), "{a:?} {b:?}");
        assert_eq!(a[4], a[0] + 4);
    }

    #[test]
    fn a_port_stays_with_this_process_whether_a_program_listens_or_not() {
        let port = free_ports(1).unwrap()[0];
        for _ in 0..2 {
            assert!(TcpStream::connect(("127.0.0.1", port)).is_err(), "nobody listens");
            hold(port).expect_err("another process finds it taken");
            let listener = TcpListener::bind(("127.0.0.1", port)).expect("the program that gets it");
            TcpStream::connect(("127.0.0.1", port)).expect("it listens");
            drop(listener);
        }
    }
}
