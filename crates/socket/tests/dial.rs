//! Brokers are found although DNS servers are silent and addresses are dead.

use pointsman_core::config::Address;
use pointsman_socket::{DialError, Dialer};
use socket2::{Domain, Socket, Type};
use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    time::{Duration, Instant},
};
use tokio::{net::TcpListener, sync::Notify, time::timeout};

const DEADLINE: Duration = Duration::from_secs(150);
/// How long dialling may take at most; far more than it takes.
const PATIENCE: Duration = Duration::from_secs(120);

fn ip(text: &str) -> IpAddr {
    text.parse().expect("an address")
}

fn broker(port: u16) -> Address {
    Address { host: "broker".into(), port }
}

async fn listener(at: &str) -> (TcpListener, u16) {
    let listener = TcpListener::bind((ip(at), 0)).await.expect("a port");
    let port = listener.local_addr().expect("bound").port();
    (listener, port)
}

async fn dial(dialer: &Dialer, port: u16) -> Result<SocketAddr, DialError> {
    let dialled = timeout(DEADLINE, dialer.dial(&broker(port), PATIENCE)).await.expect("in time")?;
    Ok(dialled.peer_addr().expect("connected"))
}

/// A port on `at` that drops what comes, as a firewall does: its queue has room for one connection, and nobody accepts.
fn silent_port(at: &str, port: u16) -> Vec<Socket> {
    let address = SocketAddr::new(ip(at), port).into();
    let socket = || Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    let listener = socket();
    listener.bind(&address).expect("the port is free on this address");
    listener.listen(0).expect("listens");
    let mut held = vec![listener];
    for _ in 0..4 {
        let waiting = socket();
        waiting.set_nonblocking(true).expect("it is open");
        // Those beyond the queue never connect.
        drop(waiting.connect(&address));
        held.push(waiting);
    }
    held
}

#[tokio::test]
async fn a_resolver_that_goes_silent_does_not_keep_anybody_from_connecting() {
    // given a name that was resolved once, and a resolver that hangs from then on
    let (_listener, port) = listener("127.0.0.1").await;
    let (release, hangs) = mpsc::channel::<()>();
    let (asked, hangs) = (Arc::new(AtomicUsize::new(0)), std::sync::Mutex::new(hangs));
    let (count, hanging) = (asked.clone(), Arc::new(Notify::new()));
    let begins = hanging.clone();
    let dialer = Dialer::with_resolver(move |_| {
        if count.fetch_add(1, Ordering::SeqCst) > 0 {
            begins.notify_one();
            let _ = hangs.lock().expect("no panic").recv();
        }
        Ok(vec![ip("127.0.0.1")])
    });
    dial(&dialer, port).await.expect("the first connection");
    // when many connect
    for _ in 0..8 {
        dial(&dialer, port).await.expect("the address is known");
    }
    // then they have all waited for the same look-up, whose thread may begin late
    timeout(DEADLINE, hanging.notified()).await.expect("a second look-up");
    assert_eq!(asked.load(Ordering::SeqCst), 2, "one thread hangs, not one for each connection");
    drop(release);
}

#[tokio::test]
async fn an_address_that_drops_packets_does_not_hide_the_next_one() {
    let (_listener, port) = listener("127.0.0.1").await;
    let _silent = silent_port("127.0.0.2", port);
    let dialer = Dialer::with_resolver(|_| Ok(vec![ip("127.0.0.2"), ip("127.0.0.1")]));
    let connected = dial(&dialer, port).await.expect("the second address works");
    assert_eq!(connected.ip(), ip("127.0.0.1"));
}

#[tokio::test]
async fn a_host_that_moved_is_found_at_its_new_address() {
    let (_listener, port) = listener("127.0.0.1").await;
    let asked = AtomicUsize::new(0);
    let addresses = [ip("127.0.0.3"), ip("127.0.0.1")];
    let dialer =
        Dialer::with_resolver(move |_| Ok(vec![addresses[asked.fetch_add(1, Ordering::SeqCst).min(1)]]));
    assert!(matches!(dial(&dialer, port).await, Err(DialError::Refused)), "nobody listens at the old one");
    // It is resolved anew, but nobody waits long for that.
    let begun = Instant::now();
    while let Err(error) = dial(&dialer, port).await {
        assert!(begun.elapsed() < DEADLINE, "{error}");
    }
}

#[tokio::test]
async fn a_name_that_never_had_an_address_is_told_from_a_dead_broker() {
    let dialer = Dialer::with_resolver(|_| Err(io::Error::other("no such host")));
    let error = dial(&dialer, 9092).await.expect_err("no address");
    assert!(matches!(error, DialError::Unresolved(_)), "{error}");
    assert_eq!(error.to_string(), "the name does not resolve: no such host");
}
