//! A broker that wants to see the credentials again and again, under large requests that follow each other.

use crate::{
    harness::{MIB, Peer, World, advance},
    produce::{heads, results, send, take_rest},
};
use bytes::Bytes;
use pointsman_core::{
    access::auth::Mechanism,
    config::{ClusterAccess, ClusterSasl, Login, SecretSource},
    support::secret::Secret,
};
use pointsman_wire::value::{self, Struct, Value};
use std::time::Duration;

const RECORDS: usize = 2 * MIB;
const SMALL: usize = 1000;
const REQUESTS: usize = 5;
const SMALL_REQUESTS: usize = 500;
const PRODUCE: i16 = 0;
const HANDSHAKE: i16 = 17;
const API_VERSIONS: i16 = 18;
const AUTHENTICATE: i16 = 36;

/// Takes in the next request, and answers it. A login counts for `lifetime`. Returns the api key.
async fn serve(broker: &mut Peer, lifetime: Duration) -> i16 {
    let size = broker.size().await;
    serve_rest(broker, size, lifetime).await
}

/// Serves a request whose size has been read.
async fn serve_rest(broker: &mut Peer, size: usize, lifetime: Duration) -> i16 {
    let head = broker.read(8).await;
    if head[..2] == PRODUCE.to_be_bytes() {
        take_rest(broker, size, &head, 1).await;
        return PRODUCE;
    }
    let frame = Bytes::from([head, broker.read(size - 8).await].concat());
    let (key, version, correlation, ..) = value::decode_request(&frame).expect("decodes");
    let answer = match key {
        API_VERSIONS => {
            let api = Struct::new().with("ApiKey", AUTHENTICATE).with("MaxVersion", 2_i16);
            Struct::new().with("ApiKeys", vec![api])
        }
        HANDSHAKE => Struct::new().with("Mechanisms", Value::Array(vec!["PLAIN".into()])),
        _ => Struct::new().with("SessionLifetimeMs", i64::try_from(lifetime.as_millis()).expect("short")),
    };
    broker.write(&value::encode_response(key, version, correlation, &answer).expect("encodes")).await;
    key
}

/// Brokers that want a login.
fn with_logins(world: World) -> World {
    let login = Login::Password {
        username: "pointsman".into(),
        password: SecretSource::Text(Secret::new("secret".into())),
    };
    let sasl = Some(ClusterSasl { mechanism: Mechanism::Plain, login });
    world.dialer.set_access("primary".into(), &ClusterAccess { sasl, ..ClusterAccess::default() });
    world
}

/// Kafka closes a connection on which a request comes after the end of its login.
#[tokio::test]
async fn a_request_after_a_long_pause_waits_for_a_new_login() {
    const LIFETIME: Duration = Duration::from_secs(600);
    let world = with_logins(World::with_test_clock().await);
    let mut client = world.client().await;
    let pieces = heads(&[1], SMALL, -1);
    let (mut broker, ()) = tokio::join!(world.broker(1), send(&mut client, &pieces, SMALL));
    while serve(&mut broker, LIFETIME).await != PRODUCE {}
    assert_eq!(results(&client.reply(0, 9).await.1), [(1, 0, 101)]);
    advance(LIFETIME / 2).await;
    assert!(broker.is_quiet().await, "an idle connection renews no login");
    // when
    send(&mut client, &pieces, SMALL).await;
    // then
    let mut keys = Vec::new();
    while keys.last() != Some(&PRODUCE) {
        keys.push(serve(&mut broker, LIFETIME).await);
    }
    assert_eq!(keys, [HANDSHAKE, AUTHENTICATE, PRODUCE]);
}

#[tokio::test]
async fn the_time_of_a_slow_login_counts_towards_its_lifetime() {
    const LIFETIME: Duration = Duration::from_secs(30);
    let world = with_logins(World::with_test_clock().await);
    let mut client = world.client().await;
    let pieces = heads(&[1], SMALL, -1);
    let (mut broker, ()) = tokio::join!(world.broker(1), send(&mut client, &pieces, SMALL));
    while serve(&mut broker, LIFETIME).await != HANDSHAKE {}
    // given a response to SaslAuthenticate that takes 6 s, so that 24 s are left
    let size = broker.size().await;
    advance(Duration::from_secs(6)).await;
    assert_eq!(serve_rest(&mut broker, size, LIFETIME).await, AUTHENTICATE);
    assert_eq!(serve(&mut broker, LIFETIME).await, PRODUCE);
    client.reply(0, 9).await;
    // when
    advance(Duration::from_secs(12)).await;
    send(&mut client, &pieces, SMALL).await;
    // then
    assert_eq!(serve(&mut broker, LIFETIME).await, HANDSHAKE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_is_renewed_between_large_requests() {
    renews_between(REQUESTS, RECORDS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_is_renewed_between_small_requests() {
    renews_between(SMALL_REQUESTS, SMALL).await;
}

/// A client sends requests with so many bytes of records, and does not wait for answers.
async fn renews_between(requests: usize, records: usize) {
    let world = with_logins(World::new().await);
    let mut client = world.client().await;
    let pieces = heads(&[1], records, -1);
    // when
    let sending = async {
        for _ in 0..requests {
            send(&mut client, &pieces, records).await;
        }
    };
    let serving = async {
        let (mut broker, mut taken, mut logins) = (world.broker(1).await, 0, 0);
        while taken < requests {
            match serve(&mut broker, Duration::from_millis(1)).await {
                PRODUCE => taken += 1,
                AUTHENTICATE => logins += 1,
                _ => {}
            }
        }
        (broker, logins)
    };
    let ((_open, logins), ()) = tokio::join!(serving, sending);
    // then
    for _ in 0..requests {
        assert_eq!(results(&client.reply(0, 9).await.1), [(1, 0, 101)]);
    }
    assert!(logins > 1, "{logins} logins");
}
