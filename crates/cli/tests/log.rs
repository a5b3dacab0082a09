//! The log: nobody waits for who reads it, and what repeats is a count.

use crate::support::{Listen, Proxy, ground::Ground, raw::Raw};
use pointsman_core::limits::LOG_INTERVAL;
use pointsman_testkit::{kafka::free_ports, metrics::Metrics};
use pointsman_wire::Struct;
use std::{
    io::{Read, Write},
    net::TcpStream,
    process::Stdio,
    time::{Duration, Instant},
};

const LIMIT: Duration = Duration::from_secs(180);
const CLIENTS: usize = 300;

fn nobody() -> [(&'static str, String); 1] {
    let port = free_ports(1).expect("a port")[0];
    [("a", format!("{{ bootstrap_servers: [127.0.0.1:{port}] }}"))]
}

/// Connections that send what is no frame, one after the other; each is closed.
fn send_nonsense(proxy: &Proxy) {
    for _ in 0..CLIENTS {
        let mut client = TcpStream::connect(("127.0.0.1", proxy.ports[0])).expect("the port is open");
        client.set_read_timeout(Some(LIMIT)).expect("a socket");
        client.write_all(&[0xff; 4]).expect("sent");
        let end = client.read(&mut [0; 1]);
        assert!(
            !matches!(&end, Err(e) if e.kind() == std::io::ErrorKind::WouldBlock),
            "a connection was not closed"
        );
    }
}

#[test]
fn a_full_pipe_as_standard_error_holds_nobody_up() {
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    let room = rustix::pipe::fcntl_getpipe_size(&writer).expect("a pipe");
    writer.write_all(&vec![b'\n'; room]).expect("an empty pipe takes that much");

    let mut proxy = Proxy::start_with_stderr(Stdio::from(writer), &nobody());
    send_nonsense(&proxy);

    proxy.until_metric(
        r#"pointsman_connections_closed_total{virtual_cluster="main",reason="bad_request"} 300"#,
    );
    let closed = proxy.get("/v1/connections?state=closed").expect("an answer");
    let closed: serde_json::Value = serde_json::from_str(&closed).expect("JSON");
    let [one] = &closed["connections"].as_array().expect("a list")[..] else { panic!("{closed}") };
    assert_eq!(
        (&one["reason"], &one["count"], &one["leg"]),
        (&"bad_request".into(), &CLIENTS.into(), &"client".into())
    );
    proxy.process.terminate();
    let status = proxy.process.wait_exit(LIMIT).expect("it ends");
    assert!(status.success(), "{status}");
    drop(reader);
}

#[test]
fn what_hundreds_of_clients_do_wrong_has_a_few_lines_and_a_count() {
    let mut proxy = Proxy::start(&nobody(), &Listen::One, "");
    send_nonsense(&proxy);

    let log = proxy.final_log();
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("expected a frame")).collect();
    assert!(lines.len() < 10, "{} lines:\n{log}", lines.len());
    let counted: usize = lines.iter().filter_map(|l| l.split_once(" more lines like this")).map(before).sum();
    let logged = lines.iter().filter(|line| !line.contains("more lines like this")).count();
    assert_eq!(logged + counted, CLIENTS, "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_total_outage_with_hundreds_of_clients_has_few_lines() {
    let mut ground = Ground::new("").await;
    let address = ground.proxy.bootstrap().parse().expect("an address");
    let mut clients: Vec<Raw> = (0..CLIENTS / 2).map(|_| Raw::new(address, None)).collect();
    for client in &mut clients {
        client.call(3, 1, &Struct::new()).expect("metadata");
    }
    let (before, begun) = (ground.proxy.flushed_log().lines().count(), Instant::now());

    for cluster in [&ground.secondary, &ground.primary] {
        (0..3).for_each(|broker| cluster.kill(broker));
    }
    ground.proxy.until_logged(&["no quorum", "primary"]);
    clients.resize_with(CLIENTS, || Raw::new(address, None));
    for client in &mut clients {
        // Metadata, FindCoordinator, ListGroups and DescribeConfigs: each is answered or closes the connection.
        for key in [3, 10, 16, 32] {
            let _ = client.call(key, 1, &Struct::new());
        }
    }

    let errors = Metrics::read(ground.proxy.admin).expect("metrics").sum("pointsman_request_errors_total");
    assert!(errors >= CLIENTS as f64, "only {errors} requests met the outage");
    let log = ground.proxy.final_log();
    let lines = (log.lines().count() - before) as u64;
    let summaries = 4 * (begun.elapsed().as_secs() / LOG_INTERVAL.as_secs());
    println!("{lines} lines for {errors} failed requests");
    assert!(lines <= 50 + summaries, "{lines} lines:\n{log}");
}

/// The number before the rest of a line.
fn before((start, _): (&str, &str)) -> usize {
    start.rsplit(' ').next().and_then(|number| number.parse().ok()).expect("a number")
}

#[test]
fn a_json_log_has_an_object_in_each_line() {
    let port = free_ports(1).expect("a port")[0];
    let mut proxy = Proxy::start_on(vec![port], |admin| {
        let (_, cluster) = &nobody()[0];
        format!(
            "log: {{ format: json }}\nadmin: 127.0.0.1:{admin}\nclusters: {{ a: {cluster} }}\n\
             virtual_clusters: {{ main: {{ listen: 127.0.0.1:{port}, chain: [a] }} }}\n"
        )
    });
    send_nonsense(&proxy);

    let log = proxy.final_log();
    let lines: Vec<serde_json::Value> = log
        .lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|e| panic!("{e}: {line}")))
        .collect();
    let message = |line: &serde_json::Value| line["message"].as_str().unwrap_or_default().to_owned();
    assert!(lines.iter().all(|line| line["level"].is_string() && !message(line).is_empty()), "{log}");
    let started = format!("admin API on 127.0.0.1:{}, main on 127.0.0.1:{port}", proxy.admin);
    assert!(lines.iter().any(|line| message(line).ends_with(&started)), "{log}");
    let closed =
        lines.iter().find(|line| message(line).contains("expected a frame")).expect("a closed connection");
    assert_eq!(closed["spans"][0]["virtual_cluster"], "main", "{closed}");
}
