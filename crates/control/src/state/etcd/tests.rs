//! Members that a healthy etcd does not have: learners, overloaded ones, and those with other settings.

use super::*;
use axum::{
    Router,
    http::{StatusCode, Uri},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use pointsman_core::config::StateConfig;
use serde_json::json;
use std::{
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
};
use tokio::net::TcpListener;

/// A member that answers by the last word of the path. It ends with the runtime of its test. Returns its URL.
async fn member(answer: impl Fn(&str) -> (u16, String) + Send + Sync + 'static) -> String {
    let (port, answer) = (TcpListener::bind("127.0.0.1:0").await.expect("a port"), Arc::new(answer));
    let url = format!("http://{}", port.local_addr().expect("bound"));
    let router = Router::new().fallback(move |uri: Uri, _body: String| async move {
        let (status, body) = answer(uri.path().rsplit('/').next().expect("a word"));
        (StatusCode::from_u16(status).expect("a status"), body)
    });
    tokio::spawn(axum::serve(port, router).into_future());
    url
}

/// The answer of an empty etcd that grants leases of so many seconds.
fn empty(method: &str, seconds: u32) -> (u16, String) {
    let lease = json!({ "ID": "7", "TTL": seconds.to_string() });
    (200, if method == "grant" { lease } else { json!({ "succeeded": true, "result": lease }) }.to_string())
}

fn held_by(holder: &Holder) -> (u16, String) {
    let value = STANDARD.encode(json!(holder).to_string());
    (200, json!({ "kvs": [{ "key": "", "value": value, "lease": "7" }] }).to_string())
}

fn configured(endpoints: &[String]) -> (EtcdConfig, Config) {
    let text = format!(
        "state: {{ etcd: {{ endpoints: {endpoints:?} }} }}\n\
         clusters: {{ a: {{ bootstrap_servers: [k:1] }} }}\n\
         virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [a] }} }}\n"
    );
    let config = Config::parse(&text, "pointsman.yaml", Path::new("")).expect("valid");
    let StateConfig::Etcd(etcd) = config.state.clone() else { panic!("expected etcd") };
    (*etcd, config)
}

async fn start(endpoints: &[String]) -> Result<(), String> {
    let (etcd, config) = configured(endpoints);
    EtcdStore::open(&etcd, &config).await.map(drop).map_err(|error| error.to_string())
}

#[tokio::test]
async fn a_learner_or_a_busy_member_is_passed_over_and_reported() {
    for (status, why) in
        [(400, "etcdserver: rpc not supported for learner"), (429, "etcdserver: too many requests")]
    {
        let first = member(move |_| (status, json!({ "message": why }).to_string())).await;
        let both = [first, member(|method| empty(method, 2)).await];
        assert_eq!(start(&both).await, Ok(()));
        let report = EtcdReport::ask(&configured(&both).0).await;
        assert_eq!(
            (report.usable, report.faults, report.warning),
            (1, vec![format!("{}/: {why}", both[0])], None)
        );
    }
}

#[tokio::test]
async fn a_refusal_in_plain_text_gets_its_own_remedy() {
    for (status, text, remedy) in [
        (400, "CommonName of client sending a request against gateway will be ignored", "-subj /O=pointsman"),
        (404, "404 page not found", "--enable-grpc-gateway"),
        (502, "<html>", "any proxy"),
    ] {
        let error = start(&[member(move |_| (status, text.into())).await]).await.expect_err(text);
        assert!(error.contains(remedy), "{error}");
    }
}

#[tokio::test]
async fn the_granted_lease_decides_the_wait_for_a_crashed_process() {
    for (granted, wait) in [(1, None), (2, Some(4)), (8, Some(16))] {
        let (etcd, config) = configured(&[member(move |method| empty(method, granted)).await]);
        let store = EtcdStore::open(&etcd, &config).await.ok();
        assert_eq!(store.map(|store| store.space.client.crash_wait().as_secs()), wait);
        assert_eq!(EtcdReport::ask(&etcd).await.warning.is_some(), granted == 8);
    }
}

#[tokio::test]
async fn a_claim_whose_answer_was_lost_is_kept() {
    let own = Holder::new("own".into());
    let (held, has_key) = (held_by(&own), Arc::new(AtomicBool::new(false)));
    let answer = move |method: &str| match method {
        "txn" if has_key.swap(true, Ordering::Relaxed) => (200, "{}".into()),
        "txn" => (503, json!({ "message": "etcdserver: request timed out" }).to_string()),
        "range" if has_key.load(Ordering::Relaxed) => held.clone(),
        _ => {
            has_key.fetch_and(method != "revoke", Ordering::Relaxed);
            empty(method, 2)
        }
    };
    let client = Client::new(&configured(&[member(answer.clone()).await, member(answer).await]).0);

    let claimed = claim::Claim::take(&client, "leader", &own, Vec::new()).await;

    assert!(matches!(claimed, Ok(Claimed::Ours(_))), "{claimed:?}");
}
