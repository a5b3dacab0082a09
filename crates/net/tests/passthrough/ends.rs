//! How connections end: half, whole, by force, and by silence.

use crate::world::{End, PRIMARY, Peer, World, wait_for};
use pointsman_core::{
    config::Passthrough,
    observe::{
        metrics::CloseReason,
        signal::{Failure, Signal},
    },
};
use socket2::{SockFilter, SockRef};
use std::time::{Duration, Instant};

#[tokio::test]
async fn the_end_of_one_direction_is_passed_on_and_the_other_goes_on() {
    let world = World::new([1, 1], Passthrough::default()).await;
    let (mut client, mut broker) = world.pair(0, PRIMARY).await;

    client.send(b"the last request").await;
    client.end_writing().await;
    assert_eq!(broker.rest().await, (b"the last request".to_vec(), End::Closed));
    broker.send(b"its answer").await;
    assert_eq!(client.take(10).await, b"its answer");
    drop(broker);

    assert_eq!(client.rest().await, (Vec::new(), End::Closed));
    world.wait_closed(CloseReason::ClientClosed, 1).await;
}

#[tokio::test]
async fn the_broker_may_end_first() {
    let world = World::new([1, 1], Passthrough::default()).await;
    let (mut client, mut broker) = world.pair(0, PRIMARY).await;

    broker.send(b"bye").await;
    broker.end_writing().await;
    assert_eq!(client.rest().await, (b"bye".to_vec(), End::Closed));
    client.send(b"one more").await;
    assert_eq!(broker.take(8).await, b"one more");
    drop(client);

    assert_eq!(broker.rest().await, (Vec::new(), End::Closed));
    world.wait_closed(CloseReason::BrokerClosed, 1).await;
}

#[tokio::test]
async fn a_client_that_is_gone_takes_its_connection_to_the_broker_along() {
    let world = World::new([1, 1], Passthrough::default()).await;
    let (mut client, mut broker) = world.pair(0, PRIMARY).await;
    client.greet(&mut broker).await;

    client.reset();

    assert_eq!(broker.rest().await.1, End::Reset);
    world.wait_closed(CloseReason::ClientError, 1).await;
    assert_eq!(world.metrics.upstreams.value(), 0);
}

#[tokio::test]
async fn a_reset_in_the_middle_of_a_stream_reaches_the_client_and_the_control_plane() {
    let mut world = World::new([1, 1], Passthrough::default()).await;
    let (mut client, mut broker) = world.pair(0, PRIMARY).await;
    broker.send(&[1; 1000]).await;
    assert_eq!(client.take(1000).await, [1; 1000]);

    broker.reset();

    assert_eq!(client.rest().await.1, End::Reset);
    world.wait_closed(CloseReason::UpstreamFailed, 1).await;
    let Some(Signal::BrokerFailed { cluster, failure, .. }) = world.signals.recv().await else {
        panic!("expected a signal")
    };
    assert_eq!((&*cluster, failure), ("primary", Failure::Reset));
}

const IDLE: Duration = Duration::from_millis(600);

/// Lets both sides talk for twice the idle timeout. Returns when their last greeting began, and whether they could talk to the end. If not,
/// they were silent for too long, because this machine stood still.
async fn talk(opened: Instant, client: &mut Peer, broker: &mut Peer) -> (Instant, bool) {
    let (mut moved, mut ticks) = (opened, tokio::time::interval(Duration::from_millis(50)));
    while opened.elapsed() < IDLE * 2 {
        let asked = Instant::now();
        if client.try_greet(broker).await.is_err() {
            return (moved, false);
        }
        moved = asked;
        ticks.tick().await;
    }
    (moved, true)
}

#[tokio::test]
async fn a_connection_on_which_nothing_moves_is_closed_after_the_idle_timeout_and_not_before() {
    let rules = Passthrough { idle_timeout: IDLE, ..Passthrough::default() };
    let world = World::new([1, 1], rules).await;
    for closed in 1..=100 {
        let opened = Instant::now();
        let (mut client, mut broker) = world.pair(0, PRIMARY).await;
        let (moved, talked) = talk(opened, &mut client, &mut broker).await;

        let ends = (client.rest().await, broker.rest().await);

        assert!(moved.elapsed() >= IDLE, "closed after {:?}", moved.elapsed());
        world.wait_closed(CloseReason::Idle, closed).await;
        if talked {
            let end = || (Vec::new(), End::Closed);
            return assert_eq!(ends, (end(), end()));
        }
    }
    panic!("this machine never runs for {:?} without a pause", IDLE * 2);
}

#[tokio::test]
async fn an_idle_timeout_of_zero_closes_nothing() {
    let rules = Passthrough { idle_timeout: Duration::ZERO, ..Passthrough::default() };
    let world = World::new([1, 1], rules).await;
    let (mut client, mut broker) = world.pair(0, PRIMARY).await;
    let mut ticks = tokio::time::interval(Duration::from_millis(20));
    for _ in 0..10 {
        client.greet(&mut broker).await;
        ticks.tick().await;
    }
}

#[tokio::test]
async fn half_open_connections_are_watched_by_the_kernel_on_both_sides() {
    let world = World::new([1, 1], Passthrough::default()).await;
    let (mut client, mut broker) = world.pair(0, PRIMARY).await;
    client.greet(&mut broker).await;

    // Both of Pointsman's sockets, seen from outside: each shows a keep-alive timer.
    let local = |peer: &crate::world::Peer| peer.0.peer_addr().expect("connected").port();
    let table = || std::fs::read_to_string("/proc/self/net/tcp").expect("the kernel's table");
    for (port, peer) in [(local(&client), &client), (local(&broker), &broker)] {
        let own = peer.0.local_addr().expect("connected").port();
        let ends = format!("0100007F:{port:04X} 0100007F:{own:04X} 01");
        // 02: keep-alive. At first it may be 01: something is not acknowledged yet.
        let is_watched = |line: &str| {
            line.contains(&ends)
                && line.split_whitespace().nth(5).is_some_and(|timer| timer.starts_with("02:"))
        };
        // While other connections come and go, a reading of the table may lack some lines.
        wait_for(|| table().lines().any(is_watched), || format!("{ends} in\n{}", table())).await;
    }
}

/// From now on a peer's kernel drops what comes for it, unseen: nothing is acknowledged, nothing reset.
fn vanish(peer: &Peer) {
    // BPF_RET with 0: of no segment anything is kept.
    let keep_nothing = SockFilter::new(6, 0, 0, 0);
    SockRef::from(&peer.0).attach_filter(&[keep_nothing]).expect("a filter");
}

#[tokio::test]
async fn a_half_open_peer_with_bytes_in_flight_is_given_up_after_the_idle_timeout_on_both_sides() {
    let rules = Passthrough { idle_timeout: Duration::from_secs(2), ..Passthrough::default() };
    let world = World::new([1, 1], rules).await;
    let (mut gone, mut broker) = world.pair(0, PRIMARY).await;
    gone.greet(&mut broker).await;
    let (mut client, mut dead) = world.pair(0, PRIMARY).await;
    client.greet(&mut dead).await;
    vanish(&gone);
    vanish(&dead);

    broker.send(b"an answer that nobody gets").await;
    client.send(b"a request that nobody gets").await;

    assert_eq!((broker.rest().await.1, client.rest().await.1), (End::Closed, End::Closed));
    world.wait_closed(CloseReason::Idle, 2).await;
}

#[tokio::test]
async fn at_the_end_of_the_process_connections_end_in_order_and_within_their_time() {
    let mut world = World::new([2, 1], Passthrough::default()).await;
    let mut pairs = Vec::new();
    for n in 0..10 {
        let (mut client, mut broker) = world.pair(n % 2, PRIMARY).await;
        client.greet(&mut broker).await;
        pairs.push((client, broker));
    }

    let cut = world.shut_down(Duration::from_secs(20)).await;

    assert_eq!(cut, 0);
    for (mut client, mut broker) in pairs {
        assert_eq!((client.rest().await.1, broker.rest().await.1), (End::Closed, End::Closed));
    }
    world.wait_closed(CloseReason::Drained, 10).await;
}
