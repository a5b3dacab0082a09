//! Tokens of an identity provider on both sides: one process gets them and shows them to another one, which plays the cluster and checks
//! them.

use crate::support::{
    Listen, Proxy, ground,
    provider::{CLIENT, Provider, SECRET},
    security::closed,
};
use pointsman_sandbox::{Cluster, ClusterSpec, client::ClientConfig};
use pointsman_testkit::{kafka::free_ports, process::wait_for};
use std::time::{Duration, Instant};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);
/// Lifetimes of tokens, in seconds. They are renewed after four fifths. A machine that stands still for the rest renews them too late, so a
/// longer one is tried then.
const LIFETIMES: [u64; 2] = [10, 40];

struct Stage {
    provider: Provider,
    inner: Proxy,
    _cluster: Cluster,
}

impl Stage {
    /// With tokens of this lifetime.
    async fn start(lifetime: Duration) -> Self {
        let provider = Provider::start(lifetime);
        let cluster = Cluster::start(ClusterSpec::new("primary", 3)).await.expect("a cluster");
        cluster.create_topic(ground::TOPIC, ground::PARTITIONS, 3, &[]).expect("a topic");
        let servers = format!("{{ bootstrap_servers: [{}] }}", cluster.bootstrap().replace(',', ", "));
        let port = provider.port;
        let rules = format!(
            "    sasl: {{ mechanisms: [OAUTHBEARER], \
             oauthbearer: {{ jwks_url: \"http://127.0.0.1:{port}/keys\", expected_audience: kafka }} }}\n    \
             authorization: allow_everything\n"
        );
        let inner = block_in_place(|| Proxy::start(&[("primary", servers)], &Listen::Range, &rules));
        block_in_place(|| inner.wait_active("primary", LIMIT));
        Self { provider, inner, _cluster: cluster }
    }

    /// A process whose cluster is this one. `name`: of its virtual cluster; `rules`: of its clients.
    fn before(&self, cluster: &Proxy, secret: &str, name: &str, rules: &str) -> Proxy {
        let (inner, provider) = (cluster.bootstrap(), self.provider.port);
        let port = free_ports(1).expect("a port")[0];
        let text = |admin| {
            format!(
                "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters:\n  inner:\n    bootstrap_servers: [{inner}]\n    \
                 sasl:\n      mechanism: OAUTHBEARER\n      token_endpoint: {{ url: \"http://127.0.0.1:{provider}/token\", \
                 client_id: {CLIENT}, client_secret: {secret} }}\n\
                 virtual_clusters: {{ {name}: {{ listen: 127.0.0.1:{port}, slots: 5, chain: [inner]{rules} }} }}\n"
            )
        };
        block_in_place(|| Proxy::start_on(vec![port], text))
    }
}

/// Fails only if every lifetime does.
async fn with_any_lifetime(test: impl AsyncFn(Duration) -> Result<(), String>) {
    let mut faults = String::new();
    for lifetime in LIFETIMES {
        match test(Duration::from_secs(lifetime)).await {
            Ok(()) => return,
            Err(found) => faults = found,
        }
    }
    panic!("{faults}");
}

/// No connection may have been closed for these reasons.
fn none_closed(reasons: &[(&Proxy, &str)]) -> Result<(), String> {
    let was_closed = |(proxy, reason): &&(&Proxy, &str)| closed(proxy, reason) > 0.5;
    let found = reasons.iter().filter(was_closed);
    let faults: Vec<String> = found.map(|(proxy, reason)| format!("{reason}: {}", proxy.log())).collect();
    if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_are_renewed_under_traffic_whatever_becomes_of_the_issuers_keys() {
    with_any_lifetime(renew_tokens).await;
}

async fn renew_tokens(lifetime: Duration) -> Result<(), String> {
    let stage = Stage::start(lifetime).await;
    let outer = stage.before(&stage.inner, SECRET, "outer", "");
    block_in_place(|| outer.wait_active("inner", LIMIT));
    let begun = Instant::now();
    // For the life of a token, and until the key of the next one is known.
    let produce = async |name: &str| {
        let since = Instant::now();
        for round in 0.. {
            let client = ClientConfig::new([outer.bootstrap()]).client_id("producer");
            ground::produce(client, &format!("{name}-{round}"), 300).await;
            if since.elapsed() >= lifetime && stage.provider.is_key_seen() {
                return;
            }
        }
    };
    produce("first").await;
    stage.provider.change_key();
    produce("other key").await;
    stage.provider.hide_keys();
    produce("no keys").await;
    let given = stage.provider.tokens();
    // One for each four fifths of a life, and those that probes and polls asked for at the same moment share one.
    let most = 2 * (1 + begun.elapsed().as_secs() / (lifetime * 4 / 5).as_secs());
    assert!((3..=most).contains(&given), "{given} tokens, at most {most} are needed");
    let shown = outer.flushed_log() + &outer.status().to_string() + &stage.inner.flushed_log();
    assert!(!shown.contains(SECRET) && !shown.contains("eyJ"), "{shown}");
    none_closed(&[(&stage.inner, "not_authenticated"), (&outer, "upstream_failed")])
}

#[test]
fn status_and_metrics_say_that_the_keys_of_an_issuer_cannot_be_fetched() {
    let nobody = free_ports(1).expect("a port")[0];
    let rules = format!(
        "    sasl: {{ mechanisms: [OAUTHBEARER], \
         oauthbearer: {{ jwks_url: \"http://127.0.0.1:{nobody}/keys\", expected_audience: kafka }} }}\n    \
         authorization: allow_everything\n"
    );
    let servers = format!("{{ bootstrap_servers: [127.0.0.1:{nobody}] }}");
    let proxy = Proxy::start(&[("primary", servers)], &Listen::One, &rules);
    let expected = format!("no keys for tokens from http://127.0.0.1:{nobody}/keys: ");
    let reported = || {
        let (status, metrics) = (proxy.status(), proxy.get("/metrics")?);
        let keys = &status["virtual_clusters"][0]["token_keys"];
        let is_reported = keys["fault"].as_str().is_some_and(|fault| fault.starts_with(&expected));
        let counted =
            metrics.contains("pointsman_token_keys_last_fetch_success{virtual_cluster=\"main\"} 0\n");
        if is_reported && counted { Ok(()) } else { Err(keys.to_string()) }
    };
    wait_for(LIMIT, reported).unwrap_or_else(|e| panic!("{e}\n{}", proxy.log()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provider_that_refuses_is_the_reason_why_the_cluster_is_unhealthy() {
    let stage = Stage::start(Duration::from_secs(600)).await;
    let outer = stage.before(&stage.inner, "hunter2", "outer", "");
    let expected = format!("http://127.0.0.1:{}/token: HTTP status 401, invalid_client", stage.provider.port);
    let reported = || {
        let (status, metrics) = (outer.status()["clusters"][0].to_string(), outer.get("/metrics")?);
        let counted = metrics.lines().any(|l| l.starts_with("pointsman_broker_denied{") && l.ends_with(" 1"));
        if status.contains(&expected) && counted { Ok(()) } else { Err(status) }
    };
    block_in_place(|| wait_for(LIMIT, reported)).unwrap_or_else(|e| panic!("{e}\n{}", outer.log()));
    assert!(!(outer.flushed_log() + &outer.status().to_string()).contains("hunter2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_judges_tokens_that_are_forwarded() {
    with_any_lifetime(forward_tokens).await;
}

async fn forward_tokens(lifetime: Duration) -> Result<(), String> {
    let stage = Stage::start(lifetime).await;
    let middle = stage.before(&stage.inner, SECRET, "middle", ", sasl: forward");
    block_in_place(|| middle.wait_active("inner", LIMIT));
    let outer = stage.before(&middle, SECRET, "outer", "");
    block_in_place(|| outer.wait_active("inner", LIMIT));
    let begun = Instant::now();
    let mut round = 0;
    while begun.elapsed() < lifetime * 2 {
        round += 1;
        let client = ClientConfig::new([outer.bootstrap()]).client_id("producer");
        ground::produce(client, &round.to_string(), 300).await;
    }
    none_closed(&[
        (&stage.inner, "not_authenticated"),
        (&middle, "not_authenticated"),
        (&middle, "upstream_denied"),
        (&outer, "upstream_failed"),
    ])
}
