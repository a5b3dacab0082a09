//! `pointsman check --live` against clusters of the sandbox.

use crate::support::{BINARY, Scratch, ground};
use pointsman_sandbox::{Action, Cluster, ClusterSpec, Injected, client::ClientConfig};
use pointsman_testkit::kafka::free_ports;
use std::{
    fs,
    io::{Read, Write},
    net::TcpListener,
    process::Command,
    sync::Arc,
    thread,
};
use tokio::task::block_in_place;

/// The exit code, and what is printed.
pub(crate) fn check_live(config: &str) -> (Option<i32>, String) {
    let scratch = Scratch::new();
    let file = scratch.0.join("pointsman.yaml");
    fs::write(&file, config).expect("a writable directory");
    let output = Command::new(BINARY).args(["check", "--live", "-c"]).arg(file).output().expect("the binary");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

async fn cluster(name: &str, topic: &[(&str, &str)], replicas: usize) -> Cluster {
    let cluster = Cluster::start(ClusterSpec::new(name, 2)).await.expect("a sandbox");
    cluster.create_topic("orders", 1, replicas, topic).expect("a topic");
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_that_differ_are_listed_and_addresses_that_lead_nowhere_are_a_fault() {
    let primary =
        cluster("primary", &[("retention.ms", "3600000"), ("max.message.bytes", "2000000")], 2).await;
    let secondary =
        cluster("secondary", &[("retention.ms", "60000"), ("max.message.bytes", "2000000")], 1).await;
    let servers = |cluster: &Cluster| cluster.addresses()[0].to_string();
    let config = format!(
        "clusters:\n  a: {{ bootstrap_servers: ['{}'] }}\n  b: {{ bootstrap_servers: ['{}'] }}\n\
         virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092-9094, chain: [a, b] }} }}\n",
        servers(&primary),
        servers(&secondary)
    );

    let (code, printed) = block_in_place(|| check_live(&config));
    assert_eq!(code, Some(0), "{printed}");
    let difference = "virtual cluster main: b has 1 topic with other settings than a\n    \
                      orders: replication.factor 1, expected 2; retention.ms 60000, expected 3600000\n";
    assert!(printed.contains(difference), "{printed}");

    // The second broker is not among the bootstrap servers; Pointsman sends requests to the address that it advertises.
    let dead = free_ports(1).expect("a port")[0];
    secondary.advertise(&[secondary.addresses()[0].port(), dead]);
    let (code, printed) = block_in_place(|| check_live(&config));
    assert_eq!(code, Some(1), "{printed}");
    let advertised = format!("advertises 127.0.0.1:{dead}, which cannot be reached: connection refused");
    assert!(printed.contains(&advertised), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn producer_ids_that_cannot_be_passed_on_are_a_fault() {
    let primary = cluster("primary", &[], 2).await;
    let config = format!(
        "clusters: {{ a: {{ bootstrap_servers: ['{}'] }} }}\nvirtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [a] }} }}\n",
        primary.addresses()[0]
    );
    for (id, is_fault) in [((1_i64 << 36) - 1, false), (1 << 36, true), (i64::MAX, true)] {
        let action = Action::Alter(Arc::new(move |answer| answer.set("ProducerId", id)));
        primary.inject(Injected { api: 22, broker: None, times: 1, action });

        let (code, printed) = block_in_place(|| check_live(&config));

        let is_named = printed.contains(&format!("it assigns producer ids of 2^36 or more, such as {id}:"));
        assert_eq!((code, is_named), (Some(is_fault.into()), is_fault), "{printed}");
    }
}

fn check_copies(clusters: [&Cluster; 2], exclude: &str) -> (Option<i32>, String) {
    let [a, b] = clusters.map(|cluster| cluster.addresses()[0].to_string());
    let config = format!(
        "clusters:\n  a: {{ bootstrap_servers: ['{a}'] }}\n  b: {{ bootstrap_servers: ['{b}'] }}\nvirtual_clusters:\n  \
         main: {{ listen: 127.0.0.1:9092, chain: [a, b], replication: asynchronous, copy: {{ exclude: [{exclude}] }} }}\n"
    );
    block_in_place(|| check_live(&config))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_the_copier_adds_is_no_fault_unless_it_is_excluded() {
    let primary = cluster("primary", &[("max.message.bytes", "100000000")], 2).await;
    let secondary = cluster("secondary", &[], 2).await;
    primary.create_topic("table", 1, 2, &[("cleanup.policy", "compact")]).expect("a topic");

    let (code, printed) = check_copies([&primary, &secondary], "");
    assert_eq!(code, Some(0), "{printed}");
    for words in ["create or grow 1 topic on b", "b has a lower max.message.bytes than a", "can stop a copy"]
    {
        assert!(printed.contains(words), "expected {words:?} in\n{printed}");
    }
    assert!(!printed.contains("has no copy") && !printed.contains("were checked"), "{printed}");

    let (code, printed) = check_copies([&primary, &secondary], "table");
    assert!(code == Some(1) && printed.contains("table: missing"), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_on_a_standby_are_a_fault_of_a_copy_and_log_append_time_is_none() {
    let (primary, secondary) = (ground::start("primary").await, ground::start("secondary").await);
    primary.create_topic("stamped", 1, 2, &[("message.timestamp.type", "LogAppendTime")]).expect("a topic");
    ground::produce(ClientConfig::new([secondary.addresses()[0].to_string()]), "own", 3).await;

    let (code, printed) = check_copies([&primary, &secondary], "");

    assert_eq!(code, Some(1), "{printed}");
    assert!(
        printed.lines().any(|line| line.contains("b has records of its own") && line.ends_with(": orders")),
        "{printed}"
    );
    assert!(!printed.contains("LogAppendTime"), "{printed}");
}

/// Answers everything with an alert, as a TLS server answers a bad handshake.
fn tls_port() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let _ = client.read(&mut [0; 512]);
            let _ = client.write_all(&[0x15, 3, 3, 0, 2, 2, 40]);
        }
    });
    port
}

#[test]
fn brokers_that_speak_tls_are_recognised() {
    let server = format!("127.0.0.1:{}", tls_port());
    let config = |cluster: &str, main: &str| {
        format!(
            "clusters: {{ a: {{ bootstrap_servers: ['{server}']{cluster} }} }}\n\
             virtual_clusters: {{ main: {{ listen: 127.0.0.1:9092, chain: [a]{main} }} }}\n"
        )
    };

    let (code, printed) = check_live(&config("", ""));
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains(&format!("{server}: it speaks TLS: set `tls` of the cluster\n")), "{printed}");

    // A `kafka` probe without TLS would never find such a cluster healthy.
    let (code, printed) = check_live(&config("", ", mode: passthrough"));
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains("or write `health: { probe: tcp }`"), "{printed}");

    let (code, printed) = check_live(&config(", health: { probe: tcp }", ", mode: passthrough"));
    assert_eq!(code, Some(0), "{printed}");
    assert!(printed.contains("1 of 1 bootstrap servers reachable, TLS, forwarded unread"), "{printed}");
}
