//! The channel on loopback: who gets a stream, and what it carries.

use super::Peers;
use crate::tasks::Tasks;
use pointsman_core::{
    fleet::{Peer, PeerSet},
    limits::PEER_FRAME,
};
use std::io::ErrorKind;
use tokio::net::TcpListener;

async fn process() -> Peers {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound").to_string().into();
    let peers = Peers::new(Peer { address, ..Peer::default() }, listener).expect("a key");
    peers.start(&Tasks::default());
    peers
}

fn trust(peers: &Peers, other: &Peer) {
    peers.update(PeerSet::default(), vec![other.clone()]);
}

#[tokio::test]
async fn peers_exchange_bounded_frames_for_a_purpose_that_is_accepted() {
    let (a, b) = (process().await, process().await);
    trust(&a, b.own());
    trust(&b, a.own());
    let (mut streams, large) = (b.accept("test"), vec![7; 300_000]);

    let mut opened = a.open(b.own().id, "test").await.expect("a stream");

    let mut accepted = streams.recv().await.expect("its other end");
    assert_eq!((&opened.peer, &accepted.peer), (b.own(), a.own()));
    let (sent, received) = tokio::join!(opened.writer.send_bytes(&large), accepted.reader.receive_bytes());
    assert!(sent.is_ok() && received.expect("a frame") == large);
    accepted.writer.send_bytes(&vec![0; PEER_FRAME + 1]).await.expect_err("too long");
    accepted.writer.send(&[1, 2]).await.expect("sent");
    assert_eq!(opened.reader.receive::<Vec<u8>>().await.expect("a frame"), [1, 2]);
    assert_eq!(a.open(b.own().id, "other").await.expect_err("refused").kind(), ErrorKind::Unsupported);
}

#[tokio::test]
async fn a_process_whose_key_is_not_in_etcd_gets_no_stream_in_either_direction() {
    let (member, other, stranger) = (process().await, process().await, process().await);
    trust(&member, &Peer { key: other.own().key.clone(), ..stranger.own().clone() });
    trust(&stranger, member.own());
    let streams = [member.accept("test"), stranger.accept("test")];

    stranger.open(member.own().id, "test").await.expect_err("refused");
    let outgoing = member.open(stranger.own().id, "test").await.expect_err("refused");

    assert_eq!((member.refused(), outgoing.kind()), (1, ErrorKind::PermissionDenied));
    assert!(streams.iter().all(tokio::sync::mpsc::Receiver::is_empty));
}
