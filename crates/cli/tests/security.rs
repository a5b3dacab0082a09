//! Clients and clusters over TLS and SASL, with two processes one behind the other: the outer one logs in to the inner one, as it would to
//! a cluster, and serves clients that know nothing of it.

mod audit;
mod broken_logins;
mod changes;
mod spares;

use crate::support;
use crate::support::{
    Listen, Proxy, Scratch, ground,
    raw::Raw,
    security::{closed, pointsman},
};
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{ClientConfig, Consumer, ConsumerConfig, Reset},
};
use pointsman_testkit::{kafka::free_ports, process::wait_for};
use std::{
    io::{Read, Write},
    net::TcpStream,
    time::{Duration, Instant},
};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);

struct Stage {
    cluster: Cluster,
    files: Scratch,
    inner: Proxy,
}

impl Stage {
    /// `more`: keys of `sasl`.
    async fn start(more: &str) -> Self {
        let files = Scratch::new();
        pointsman(&files, &["certs", "--broker", "127.0.0.1", "--proxy", "localhost", "--out", "."], "");
        pointsman(&files, &["users", "add", "billing", "-f", "users.scram"], "secret\r\n");
        let cluster = Cluster::start(ClusterSpec::new("primary", 3)).await.expect("a cluster");
        cluster.create_topic(ground::TOPIC, ground::PARTITIONS, 3, &[]).expect("a topic");
        let servers =
            format!("{{ bootstrap_servers: [{}], health: {{ timeout: 20s }} }}", cluster.bootstrap());
        let dir = files.0.display();
        let rules = format!(
            "    tls: {{ cert_file: {dir}/127.0.0.1.pem, key_file: {dir}/127.0.0.1.key }}\n    \
             sasl: {{ mechanisms: [SCRAM-SHA-512, PLAIN], users_file: {dir}/users.scram{more} }}\n    \
             authorization: allow_everything\n"
        );
        let inner = block_in_place(|| Proxy::start(&[("primary", servers)], &Listen::Range, &rules));
        block_in_place(|| inner.wait_active("primary", LIMIT));
        Self { cluster, files, inner }
    }

    /// A process whose cluster is the inner one, with these credentials.
    fn outer(&self, mechanism: &str, password: &str) -> Proxy {
        let dir = self.files.0.display();
        let cluster = format!(
            "{{ bootstrap_servers: [{}], tls: {{ ca_file: {dir}/ca.pem }}, \
             sasl: {{ mechanism: {mechanism}, username: billing, password: {{ exec: [printf, \"%s\\n\", {password}] }} }} }}",
            self.inner.bootstrap()
        );
        let port = free_ports(1).expect("a port")[0];
        let text = |admin| {
            format!(
                "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters: {{ inner: {cluster} }}\n\
                 virtual_clusters: {{ outer: {{ listen: 127.0.0.1:{port}, slots: 5, chain: [inner] }} }}\n"
            )
        };
        block_in_place(|| Proxy::start_on(vec![port], text))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_pass_over_tls_and_a_login_on_both_sides() {
    let stage = Stage::start("").await;
    for mechanism in ["SCRAM-SHA-512", "PLAIN"] {
        let outer = stage.outer(mechanism, "secret");
        block_in_place(|| outer.wait_active("inner", LIMIT));
        let client = |id: &str| ClientConfig::new([outer.bootstrap()]).client_id(id);
        let sent = ground::produce(client("producer"), mechanism, 300).await;
        let mut reader = ConsumerConfig::new(client("reader"), mechanism, ground::TOPIC);
        reader.reset = Reset::Earliest;
        ground::read(&mut Consumer::start(reader), &sent).await;
        let log = outer.flushed_log() + &stage.inner.flushed_log();
        assert!(!log.contains("secret"), "{log}");
    }
    drop(stage.cluster);
}

/// The inner process closes a connection whose login has ended: the producer of this test would have to connect again.
#[tokio::test(flavor = "multi_thread")]
async fn logins_are_renewed_under_traffic() {
    // A machine that stands still for half of a lifetime renews its logins too late, so longer lifetimes are tried too.
    let mut log = String::new();
    for lifetime in [1, 4, 16] {
        match renew_logins(Duration::from_secs(lifetime)).await {
            Ok(()) => return,
            Err(found) => log = found,
        }
    }
    panic!("logins have ended:\n{log}");
}

/// Writes for three lifetimes of a login. The error is the log, if a login ended before its renewal.
async fn renew_logins(lifetime: Duration) -> Result<(), String> {
    let stage = Stage::start(&format!(", max_reauth: {}s", lifetime.as_secs())).await;
    let outer = stage.outer("SCRAM-SHA-512", "secret");
    block_in_place(|| outer.wait_active("inner", LIMIT));
    let begun = Instant::now();
    let mut round = 0;
    while begun.elapsed() < lifetime * 3 {
        round += 1;
        let client = ClientConfig::new([outer.bootstrap()]).client_id("producer");
        ground::produce(client, &round.to_string(), 300).await;
    }
    let ended = closed(&stage.inner, "not_authenticated") + closed(&outer, "upstream_failed");
    if ended < 0.5 { Ok(()) } else { Err(stage.inner.log() + &outer.log()) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_refuses_the_credentials_is_unhealthy_for_that_reason() {
    let stage = Stage::start("").await;
    let outer = stage.outer("SCRAM-SHA-512", "guess");
    let expected =
        "the broker refuses the SCRAM-SHA-512 credentials: compare `sasl` with the cluster's users";
    let found = || {
        let status = outer.status()["clusters"][0].to_string();
        if status.contains(expected) { Ok(()) } else { Err(status) }
    };
    block_in_place(|| wait_for(LIMIT, found)).unwrap_or_else(|e| panic!("{e}\n{}", stage.inner.log()));
    let guess = stage.inner.until(|| {
        let text = stage.inner.get("/v1/connections?state=closed")?;
        let closed: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        let mut connections = closed["connections"].as_array().into_iter().flatten();
        connections.find(|c| c["reason"] == "not_authenticated").cloned().ok_or(text)
    });
    let remedy = guess["remedy"].as_str().unwrap_or_default();
    assert!(remedy.starts_with("compare the client's mechanism, user and password"), "{guess:#}");
    // The log names a client that does not speak TLS.
    let mut plain = Raw::new(stage.inner.bootstrap().parse().expect("an address"), None);
    block_in_place(|| plain.offered()).expect_err("no answer");
    stage.inner.until_logged(&["security.protocol=SSL"]);
}

/// Whoever has not logged in cannot make the process hold memory for requests that never end.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_request_before_a_login_is_refused_by_its_size() {
    let files = Scratch::new();
    pointsman(&files, &["users", "add", "billing", "-f", "users.scram"], "secret\n");
    let cluster = Cluster::start(ClusterSpec::new("primary", 1)).await.expect("a cluster");
    let rules = format!(
        "    sasl: {{ mechanisms: [PLAIN], users_file: {}/users.scram }}\n    authorization: allow_everything\n",
        files.0.display()
    );
    let servers = format!("{{ bootstrap_servers: [{}] }}", cluster.bootstrap());
    let proxy = block_in_place(|| Proxy::start(&[("primary", servers)], &Listen::Range, &rules));
    block_in_place(|| {
        let mut client = TcpStream::connect(proxy.bootstrap()).expect("a listener");
        client.set_read_timeout(Some(LIMIT)).expect("a socket");
        // The beginning of a SaslAuthenticate of 1 MiB.
        let start = [&(1_u32 << 20).to_be_bytes()[..], &[0, 36, 0, 0]].concat();
        client.write_all(&start).expect("an open connection");

        assert_eq!(client.read(&mut [0; 1]).expect("an end"), 0);
        proxy.until_logged(&["before a login"]);
    });
}
