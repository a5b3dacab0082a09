//! The ten minutes that a connection may be idle, and that a request may take to arrive.
//!
//! Real time passes too, so connections that must stay open get seven minutes.

use crate::harness::{Peer, World, advance};
use pointsman_core::{limits, observe::metrics::CloseReason};
use pointsman_wire::value::{Struct, encode_request};
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

/// Sends one byte a minute.
async fn trickle(client: &mut Peer, bytes: &[u8]) {
    for byte in bytes {
        client.write(&[*byte]).await;
        assert!(client.is_quiet().await, "closed too early");
        advance(MINUTE).await;
    }
}

async fn assert_closed(world: World, mut client: Peer, reason: CloseReason) {
    assert_eq!(client.drain().await, 0);
    let metrics = world.metrics.clone();
    world.shut_down().await;
    assert_eq!(metrics.closed[reason as usize].value(), 1, "{reason:?}");
}

#[tokio::test]
async fn a_connection_is_closed_ten_minutes_after_its_last_byte() {
    assert_eq!(limits::IDLE_TIMEOUT, 10 * MINUTE);
    let world = World::with_test_clock().await;
    let mut client = world.client().await;
    for _ in 0..3 {
        assert!(client.is_served().await);
        advance(7 * MINUTE).await;
        assert!(client.is_quiet().await, "closed too early");
    }
    advance(3 * MINUTE).await;
    assert_closed(world, client, CloseReason::Idle).await;
}

#[tokio::test]
async fn each_request_has_ten_minutes_to_arrive() {
    assert_eq!(limits::FRAME_TIMEOUT, 10 * MINUTE);
    let world = World::with_test_clock().await;
    let mut client = world.client().await;
    client.0.set_nodelay(true).expect("a socket");
    let request = encode_request(18, 3, 9, Some("client"), &Struct::new()).expect("encodes");
    let (slow, rest) = request.split_at(7);
    for _ in 0..2 {
        trickle(&mut client, slow).await;
        client.write(rest).await;
        assert_eq!(client.reply(18, 3).await.0, 9);
    }
    trickle(&mut client, slow).await;
    advance(3 * MINUTE).await;
    assert_closed(world, client, CloseReason::Stalled).await;
}
