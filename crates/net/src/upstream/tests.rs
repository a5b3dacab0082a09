//! Logins that expire, on a connection whose broker is slow.

use super::*;
use pointsman_socket::tls::{self, TlsStream};
use pointsman_wire::ApiKey;
use rustls::{ClientConfig, RootCertStore, ServerConfig, crypto::aws_lc_rs::default_provider};
use std::{sync::Arc, task::Waker};
use tokio::{io::AsyncReadExt, net::TcpListener, time::advance};

/// Both ends of a connection.
async fn encrypted() -> (TlsStream, TlsStream) {
    let made = rcgen::generate_simple_self_signed(vec!["localhost".into()]).expect("a certificate");
    let (certificate, key) = (made.cert.der().clone(), made.signing_key.serialize_der());
    let provider = Arc::new(default_provider());
    let server = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
    let server = server.expect("versions").with_no_client_auth();
    let server = server.with_single_cert(vec![certificate.clone()], key.try_into().expect("a key"));
    let mut roots = RootCertStore::empty();
    roots.add(certificate).expect("a root");
    let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let client = client.expect("versions").with_root_certificates(roots).with_no_client_auth();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
    let name = "localhost".try_into().expect("a name");
    let near = tls::connect(near.expect("connects"), client.into(), name);
    let far = tls::accept(far.expect("accepts").0, server.expect("a pair").into(), &[]);
    let (near, far) = tokio::join!(near, far);
    (near.expect("a client"), far.expect("a server"))
}

const PEER: Peer = Peer { since: 1, node: 1, chain: 0 };
const LIFETIME: Duration = Duration::from_secs(30);

/// A connection whose login succeeds at the first poll, and the broker's end of it.
async fn connecting(is_clients: bool) -> (Upstream, TlsStream) {
    let (near, far) = encrypted().await;
    let opened = Opened { transport: near.into(), lifetime: Some(LIFETIME), renaming: None };
    (Upstream::new(PEER, Box::pin(async { Ok(opened) }), is_clients, None), far)
}

fn request(key: ApiKey, size: u32, answered: bool) -> Outgoing {
    let mut frame = [&size.to_be_bytes()[..], &key.0.to_be_bytes()].concat();
    frame.resize(size as usize + 4, 0);
    Outgoing { to: PEER, frame: frame.into(), answered }
}

/// Writes what may be written. Returns whether a renewal has begun.
fn round(upstream: &mut Upstream, awaited: usize) -> bool {
    let mut cx = Context::from_waker(Waker::noop());
    upstream.poll_write(&mut cx).expect("it is open");
    let renews = upstream.pace(awaited, || Some(Dialer::default()));
    upstream.poll_write(&mut cx).expect("it is open");
    renews
}

#[tokio::test(start_paused = true)]
async fn a_backlog_is_not_sent_to_a_broker_that_would_read_it_after_the_login_has_expired() {
    let (mut upstream, _broker) = connecting(false).await;
    (0..200).for_each(|_| upstream.push(request(ApiKey::PRODUCE, 10, true)).expect("queued"));
    // when the broker needs two seconds for each request
    let (begun, mut awaited) = (Instant::now(), 200);
    round(&mut upstream, awaited);
    assert_eq!(awaited - upstream.unsent(), 11, "requests are still pipelined");
    while !round(&mut upstream, awaited) {
        assert!(begun.elapsed() < LIFETIME, "{} requests are unread", awaited - upstream.unsent());
        advance(Duration::from_secs(2)).await;
        awaited -= 1;
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_behind_a_long_poll_waits_for_its_response_and_a_new_login() {
    let (mut upstream, _broker) = connecting(false).await;
    upstream.push(request(ApiKey::JOIN_GROUP, 10, true)).expect("queued");
    upstream.push(request(ApiKey::METADATA, 10, true)).expect("queued");
    assert!(!round(&mut upstream, 2));
    advance(2 * LIFETIME).await;
    assert!(!round(&mut upstream, 2));
    assert_eq!(upstream.unsent(), 1);
    // when the response has come
    assert!(round(&mut upstream, 1));
    assert_eq!(upstream.unsent(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_login_is_renewed_between_two_requests_of_a_queue_that_never_empties() {
    let (mut upstream, mut broker) = connecting(false).await;
    let mut sent = 0;
    while upstream.output.is_empty() {
        upstream.push(request(ApiKey::PRODUCE, 1 << 20, false)).expect("queued");
        sent += (1 << 20) + 4;
        round(&mut upstream, 0);
    }
    advance(LIFETIME / 2).await;
    upstream.push(request(ApiKey::PRODUCE, 10, false)).expect("queued");
    assert!(!upstream.pace(0, || panic!("TLS holds a part of a request")));
    // when the broker reads
    let mut received = vec![0; sent];
    let writing = std::future::poll_fn(|cx| {
        upstream.poll_write(cx).expect("it is open");
        if upstream.output.len() > 14 { Poll::Pending } else { Poll::Ready(()) }
    });
    tokio::join!(broker.read_exact(&mut received), writing).0.expect("whole requests");
    // then
    assert_eq!(upstream.output.len(), 14);
    assert!(round(&mut upstream, 0));
}

#[tokio::test(start_paused = true)]
async fn a_login_that_began_with_older_credentials_does_not_prove_new_ones() {
    let (mut upstream, _broker) = connecting(true).await;
    let mut cx = Context::from_waker(Waker::noop());
    upstream.outdate_login();
    upstream.await_login();
    // when the first login succeeds
    assert!(upstream.poll_read(true, &mut cx).is_pending());
    // then
    assert_eq!(upstream.take_login(), None);
    assert!(round(&mut upstream, 0));
    assert!(upstream.poll_read(true, &mut cx).is_pending());
    assert!(upstream.take_login().is_some());
}

/// How the broker's end of a connection ends when it is dropped after these requests and so many responses.
async fn end_after(requests: &[(ApiKey, bool)], responses: usize) -> Result<(), io::ErrorKind> {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (near, far) =
        tokio::join!(TcpStream::connect(listener.local_addr().expect("bound")), listener.accept());
    let (near, (mut broker, _)) = (near.expect("connects"), far.expect("accepts"));
    let opened = Opened { transport: Transport::Plain(near), lifetime: None, renaming: None };
    let mut upstream = Upstream::new(PEER, Box::pin(async { Ok(opened) }), false, None);
    for (key, answered) in requests {
        upstream.push(request(*key, 10, *answered)).expect("queued");
    }
    round(&mut upstream, 0);
    for _ in 0..responses {
        upstream.take_response(0).expect("no renamer");
    }
    drop(upstream);
    broker.read_to_end(&mut Vec::new()).await.map(drop).map_err(|error| error.kind())
}

#[tokio::test]
async fn a_connection_is_reset_if_a_write_lacks_its_answer() {
    let (write, read) = ((ApiKey::PRODUCE, true), (ApiKey::FETCH, true));

    assert_eq!(end_after(&[write], 0).await, Err(io::ErrorKind::ConnectionReset));
    assert_eq!(end_after(&[read, write], 1).await, Err(io::ErrorKind::ConnectionReset));
}

#[tokio::test]
async fn a_connection_closes_in_order_after_answered_writes_and_those_without_acknowledgement() {
    assert_eq!(end_after(&[(ApiKey::PRODUCE, true), (ApiKey::FETCH, true)], 1).await, Ok(()));
    assert_eq!(end_after(&[(ApiKey::PRODUCE, false)], 0).await, Ok(()));
}
