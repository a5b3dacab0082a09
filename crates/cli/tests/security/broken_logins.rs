//! Broken SASL frames, SCRAM messages and tokens: each gets Kafka's error, a closed connection, a log line and a count.

use crate::security::{
    LIMIT,
    support::{
        Listen, Proxy, Scratch,
        provider::Provider,
        raw::{PASSWORD, Raw},
        security::pointsman,
    },
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_wire::{Struct, encode_request};
use std::time::Duration;
use tokio::task::block_in_place;

const UNSUPPORTED_SASL_MECHANISM: i16 = 33;
const ILLEGAL_SASL_STATE: i16 = 34;
const SASL_AUTHENTICATION_FAILED: i16 = 58;

/// A SaslAuthenticate request.
fn frame(message: &[u8]) -> Vec<u8> {
    let body = Struct::new().with("AuthBytes", Bytes::copy_from_slice(message));
    encode_request(36, 1, 1, None, &body).expect("encodes")
}

/// Runs a test against a process with three mechanisms. Afterwards a good client must still log in.
async fn with_process(test: impl FnOnce(&Proxy)) {
    let (files, provider) = (Scratch::new(), Provider::start(Duration::from_secs(600)));
    let cluster = Cluster::start(ClusterSpec::new("primary", 1)).await.expect("a cluster");
    let servers = format!("{{ bootstrap_servers: [{}], health: {{ timeout: 20s }} }}", cluster.bootstrap());
    let rules = format!(
        "    sasl: {{ mechanisms: [PLAIN, SCRAM-SHA-256, OAUTHBEARER], users_file: {}/users.scram, \
         oauthbearer: {{ jwks_url: \"http://127.0.0.1:{}/keys\", expected_audience: kafka }} }}\n    \
         authorization: allow_everything\n",
        files.0.display(),
        provider.port
    );
    block_in_place(|| {
        pointsman(&files, &["users", "add", "billing", "-f", "users.scram"], PASSWORD);
        let proxy = Proxy::start(&[("primary", servers)], &Listen::One, &rules);
        proxy.wait_active("primary", LIMIT);
        test(&proxy);
        let metadata = client(&proxy, Some("billing")).call(3, 9, &Struct::new()).expect("a good client");
        assert!(!metadata.array("Brokers").is_empty(), "{metadata:?}");
    });
}

fn client(proxy: &Proxy, user: Option<&str>) -> Raw {
    Raw::new(proxy.bootstrap().parse().expect("an address"), user)
}

/// Sends frames after a handshake until one is refused, and asserts the error and the end of the connection.
fn assert_refused(proxy: &Proxy, mechanism: &str, frames: &[Vec<u8>]) {
    let mut client = client(proxy, None);
    let handshake = client.call(17, 1, &Struct::new().with("Mechanism", mechanism)).expect("an answer");
    assert_eq!(handshake.i16("ErrorCode"), 0);
    let error = frames
        .iter()
        .map(|frame| client.exchange_frame(36, 1, frame).expect("an answer").i16("ErrorCode"))
        .find(|code| *code != 0);
    assert_eq!(error, Some(SASL_AUTHENTICATION_FAILED), "{frames:?}");
    client.offered().expect_err("the connection is closed");
}

/// Waits for this many closed connections with a log line each, and for this many failed logins.
fn until_counted(proxy: &Proxy, closed: usize, failed: usize) {
    proxy.until_metric(&format!(
        r#"pointsman_connections_closed_total{{virtual_cluster="main",reason="not_authenticated"}} {closed}"#
    ));
    proxy.until_metric(&format!(r#"pointsman_failed_logins_total{{virtual_cluster="main"}} {failed}"#));
    proxy.until(|| match proxy.log().matches("authentication failed: ").count() {
        lines if lines == closed => Ok(()),
        lines => Err(format!("{lines} log lines, expected {closed}")),
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_sasl_frames_are_refused_logged_and_counted() {
    with_process(|proxy| {
        // `AuthBytes` is the last field, and its length says 2 GiB.
        let mut truncated = frame(b"");
        let length_at = truncated.len() - 4;
        truncated[length_at..].copy_from_slice(&i32::MAX.to_be_bytes());
        assert_refused(proxy, "PLAIN", &[truncated]);
        assert_refused(proxy, "PLAIN", &[frame(b"billing")]);
        proxy.until_logged(&["malformed SASL message: expected identity, user and password"]);
        until_counted(proxy, 2, 2);

        let mut client = client(proxy, None);
        let answer = client.call(36, 1, &Struct::new().with("AuthBytes", Bytes::new())).expect("an answer");
        assert_eq!(answer.i16("ErrorCode"), ILLEGAL_SASL_STATE);
        client.offered().expect_err("the connection is closed");
        proxy.until_logged(&["SaslAuthenticate without a SaslHandshake"]);
        until_counted(proxy, 3, 2);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_scram_messages_are_refused_logged_and_counted() {
    with_process(|proxy| {
        for (frames, reason) in [
            (vec![frame(b"\xff\xfe")], "the SCRAM message is not UTF-8"),
            (vec![frame(b"n,,n=billing")], "the nonce is missing"),
            (vec![frame(b"n,,n=billing,r=nonce"), frame(b"c=biws")], "the proof is missing"),
        ] {
            assert_refused(proxy, "SCRAM-SHA-256", &frames);
            proxy.until_logged(&["malformed SASL message", reason]);
        }
        until_counted(proxy, 3, 3);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_tokens_are_refused_logged_and_counted() {
    with_process(|proxy| {
        assert_refused(proxy, "OAUTHBEARER", &[frame(b"n,,")]);
        proxy.until_logged(&["malformed SASL message", "auth=Bearer TOKEN"]);
        let claims = r#"{"sub":"billing","aud":"kafka","exp":9999999999}"#;
        for parts in [
            vec!["not", "JSON"],
            vec![r#"{"alg":"none"}"#, claims, ""],
            vec![r#"{"alg":"ES256","kid":"1"}"#, claims, "no signature"],
        ] {
            let token = parts.iter().map(|part| URL_SAFE_NO_PAD.encode(part)).collect::<Vec<_>>().join(".");
            let message = format!("n,,\x01auth=Bearer {token}\x01\x01");
            // The error comes after the client has acknowledged the refusal (RFC 7628, section 3.2.3).
            assert_refused(proxy, "OAUTHBEARER", &[frame(message.as_bytes()), frame(b"\x01")]);
        }
        until_counted(proxy, 4, 4);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unsupported_mechanisms_are_refused_logged_and_counted() {
    with_process(|proxy| {
        for (mechanism, logged) in [
            ("SCRAM-SHA-512", "got SCRAM-SHA-512"),
            ("GSSAPI", "got GSSAPI"),
            ("planted", "got an unknown one"),
        ] {
            let mut client = client(proxy, None);
            let answer = client.call(17, 1, &Struct::new().with("Mechanism", mechanism)).expect("an answer");
            assert_eq!(answer.i16("ErrorCode"), UNSUPPORTED_SASL_MECHANISM);
            assert_eq!(answer.array("Mechanisms").len(), 3);
            client.offered().expect_err("the connection is closed");
            proxy.until_logged(&["expected the SASL mechanism", logged]);
        }
        until_counted(proxy, 3, 3);
        assert!(!proxy.log().contains("planted"), "{}", proxy.log());
    })
    .await;
}
