//! Probes and metrics as a kubelet and Prometheus use them: a listener of their own, and a command.

use crate::support::{BINARY, Listen, Proxy, ground::Ground, request};
use pointsman_testkit::kafka::free_ports;
use std::process::Command;

fn ready(proxy: &Proxy) -> (Option<i32>, String) {
    let admin = format!("127.0.0.1:{}", proxy.admin);
    let output =
        Command::new(BINARY).args(["status", "--ready", "--admin", &admin]).output().expect("it runs");
    let printed = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&printed).into_owned())
}

#[test]
fn without_a_cluster_the_process_is_alive_and_not_ready() {
    let [metrics, nobody] = free_ports(2).expect("ports")[..] else { panic!("two ports") };
    let cluster = [("a", format!("{{ bootstrap_servers: ['127.0.0.1:{nobody}'] }}"))];
    let proxy =
        Proxy::start(&cluster, &Listen::One, &format!("metrics: {{ listen: 127.0.0.1:{metrics} }}\n"));

    let get = |path: &str| request(metrics, "GET", path).expect("an answer");
    assert!(get("/healthz").contains("ok"));
    assert!(get("/readyz").contains("virtual cluster main has no active cluster"));
    assert!(
        get("/metrics").contains("\npointsman_active_cluster{virtual_cluster=\"main\",cluster=\"a\"} 0\n")
    );
    assert!(get("/v1/status").contains("unknown path /v1/status"));
    let (code, printed) = ready(&proxy);
    assert_eq!(code, Some(1), "{printed}");
    assert!(
        printed.starts_with("pointsman: not ready: virtual cluster main has no active cluster"),
        "{printed}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn with_a_cluster_it_is_ready() {
    let ground = Ground::new("").await;
    assert_eq!(tokio::task::block_in_place(|| ready(&ground.proxy)), (Some(0), "ready\n".into()));
}
