//! Failed logins and denials of Kafka clients in the audit log.

use crate::security::{
    LIMIT,
    support::{
        Proxy, Scratch,
        raw::{PASSWORD, Raw},
        security::pointsman,
    },
};
use bytes::Bytes;
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{ClientConfig, Tls, connection::Connection},
};
use pointsman_testkit::kafka::free_ports;
use pointsman_wire::Struct;
use serde_json::{Value, json};
use std::fs;
use tokio::task::block_in_place;

const CLIENT_ID: &str = "app\n\"1\"";

/// A process with an audit log. Its user `billing` has no rights, and `legacy` has no login.
fn start(files: &Scratch, bootstrap: &str) -> Proxy {
    start_with(files, bootstrap, "")
}

/// `more`: another key of the virtual cluster.
fn start_with(files: &Scratch, bootstrap: &str, more: &str) -> Proxy {
    pointsman(files, &["users", "add", "billing", "-f", "users.scram"], PASSWORD);
    fs::write(files.0.join("acls.yaml"), "[{ allow: 'User:legacy', operations: READ, topic: old }]\n")
        .expect("a writable file");
    let (port, dir) = (free_ports(1).expect("a port")[0], files.0.display());
    let proxy = Proxy::start_on(vec![port], |admin| {
        format!(
            "admin: {{ listen: 127.0.0.1:{admin}, audit_file: {dir}/audit.log }}
clusters: {{ primary: {{ bootstrap_servers: [{bootstrap}], health: {{ timeout: 20s }} }} }}
virtual_clusters:
  main:
    listen: 127.0.0.1:{port}
    chain: [primary]
    sasl: {{ mechanisms: [PLAIN], users_file: {dir}/users.scram }}
    authorization: {{ acls_file: {dir}/acls.yaml }}
    {more}
"
        )
    });
    proxy.wait_active("primary", LIMIT);
    proxy
}

fn client(proxy: &Proxy, user: Option<&str>) -> Raw {
    Raw::new(proxy.bootstrap().parse().expect("an address"), user)
}

fn fail_to_log_in(proxy: &Proxy, user: &str, password: &str) {
    let mut client = client(proxy, None);
    client.client_id = CLIENT_ID;
    client.call(17, 1, &Struct::new().with("Mechanism", "PLAIN")).expect("an answer");
    let login = Struct::new().with("AuthBytes", Bytes::from(format!("\0{user}\0{password}")));
    assert_eq!(client.call(36, 1, &login).expect("an answer").i16("ErrorCode"), 58);
}

/// Waits for an entry that has these fields.
fn until_audited(proxy: &Proxy, files: &Scratch, fields: &Value) {
    let fields = fields.as_object().expect("an object");
    proxy.until(|| {
        let text = fs::read_to_string(files.0.join("audit.log")).expect("an audit log");
        let mut entries = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let is_there = entries.any(|entry| fields.iter().all(|(key, value)| entry[key] == *value));
        if is_there { Ok(()) } else { Err(format!("no entry with {fields:?} in\n{text}")) }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_logins_name_the_client_id_and_known_users_only() {
    let cluster = Cluster::start(ClusterSpec::new("primary", 1)).await.expect("a cluster");
    let files = Scratch::new();
    let proxy = block_in_place(|| start(&files, &cluster.bootstrap()));

    block_in_place(|| {
        fail_to_log_in(&proxy, "billing", "planted-password");
        fail_to_log_in(&proxy, "legacy", "planted-password");
        fail_to_log_in(&proxy, "planted-in-the-wrong-field", "billing");
    });

    for user in [json!("User:billing"), json!("User:legacy"), Value::Null] {
        let expected = json!({ "user": user, "from": "127.0.0.1", "request": "login to virtual cluster main",
                               "status": 401, "error": "invalid credentials", "count": 1, "client_id": "app?\"1\"" });
        until_audited(&proxy, &files, &expected);
    }
    for user in [r#"user "billing""#, r#"user "legacy""#, "unknown user"] {
        let words = format!("invalid credentials ({user}, client id {CLIENT_ID:?})");
        proxy.until(|| if proxy.log().contains(&words) { Ok(()) } else { Err(words.clone()) });
    }
    let logs = fs::read_to_string(files.0.join("audit.log")).expect("an audit log") + &proxy.log();
    assert!(!logs.contains("planted"), "{logs}");
}

#[tokio::test(flavor = "multi_thread")]
async fn denials_are_audited() {
    let cluster = Cluster::start(ClusterSpec::new("primary", 1)).await.expect("a cluster");
    let files = Scratch::new();
    let proxy = block_in_place(|| start(&files, &cluster.bootstrap()));
    let request = Struct::new().with("Topics", vec![Struct::new().with("Name", "orders")]);

    block_in_place(|| client(&proxy, Some("billing")).call(3, 9, &request)).expect("an answer");

    let denied = json!({ "user": "User:billing", "from": "127.0.0.1", "request": "request to virtual cluster main",
                         "status": 403, "error": "no right to DESCRIBE on TOPIC orders", "count": 1 });
    until_audited(&proxy, &files, &denied);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_without_the_required_certificate_is_audited() {
    let cluster = Cluster::start(ClusterSpec::new("primary", 1)).await.expect("a cluster");
    let files = Scratch::new();
    pointsman(&files, &["certs", "--broker", "127.0.0.1", "--proxy", "localhost", "--out", "."], "");
    let dir = files.0.display();
    let tls = format!(
        "tls: {{ cert_file: {dir}/127.0.0.1.pem, key_file: {dir}/127.0.0.1.key, client_ca_file: {dir}/ca.pem }}"
    );
    let proxy = block_in_place(|| start_with(&files, &cluster.bootstrap(), &tls));
    let ca = fs::read_to_string(files.0.join("ca.pem")).expect("a CA");
    let config = ClientConfig::new([proxy.bootstrap()]).tls(Some(Tls::trusting(&ca).expect("a CA")));

    assert!(Connection::open(&proxy.bootstrap(), &config).await.is_err());

    let expected = json!({ "user": null, "from": "127.0.0.1", "request": "login to virtual cluster main",
                           "status": 401, "error": "no certificate", "count": 1 });
    until_audited(&proxy, &files, &expected);
}
