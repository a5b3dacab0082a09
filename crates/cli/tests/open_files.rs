//! More clients than the limits of open files, connections or memory allow: some are refused, and no broker is taken for dead.

use crate::support::{BINARY, Listen, Proxy, Scratch, raw::Raw};
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_testkit::{
    kafka::free_ports,
    metrics::Metrics,
    process::{Process, wait_for},
};
use std::{
    fs::{self, File},
    io::{ErrorKind, Read, Write},
    net::{TcpListener, TcpStream},
    process::{Command, Stdio},
    time::Duration,
};

const LIMIT: Duration = Duration::from_secs(180);

#[test]
fn clients_beyond_the_limit_of_open_files_are_refused_and_nothing_switches() {
    // given a process that may open 160 files, and brokers that are asked by new connections
    let mut brokers: Vec<TcpListener> =
        (0..3).map(|_| TcpListener::bind("127.0.0.1:0").expect("a port")).collect();
    let servers: Vec<String> = brokers.iter().map(|b| b.local_addr().expect("bound").to_string()).collect();
    let (scratch, ports) = (Scratch::new(), free_ports(2).expect("ports"));
    let config = scratch.0.join("pointsman.yaml");
    let text = format!(
        "admin: {{ listen: 127.0.0.1:{} }}\nclusters: {{ a: {{ bootstrap_servers: [{}], health: {{ probe: tcp }} }} }}\n\
         virtual_clusters: {{ main: {{ listen: 127.0.0.1:{}, chain: [a] }} }}\n",
        ports[0],
        servers.join(", "),
        ports[1]
    );
    fs::write(&config, text).expect("a writable file");
    let log = File::create(scratch.0.join("log")).expect("a writable file");
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -n 160; exec \"$0\" run -c \"$1\"", BINARY]).arg(&config);
    command.current_dir(&scratch.0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
    let process = Process::spawn("pointsman", &mut command).expect("pointsman starts");
    let proxy = Proxy { process, admin: ports[0], ports: vec![ports[1]], scratch };
    proxy.wait_active("a", LIMIT);

    // when there are more clients than that
    let clients: Vec<TcpStream> =
        (0..200).filter_map(|_| TcpStream::connect(("127.0.0.1", ports[1])).ok()).collect();
    let refused = "pointsman_connections_refused_total{virtual_cluster=\"main\",reason=\"open_files\"} ";
    let count = |page: &str| {
        let line = page.lines().find_map(|line| line.strip_prefix(refused));
        line.and_then(|number| number.parse::<u32>().ok()).unwrap_or(0)
    };
    wait_for(LIMIT, || match proxy.get("/metrics").map(|page| count(&page)) {
        Ok(refused) if refused > 100 => Ok(()),
        other => Err(format!("refused: {other:?}")),
    })
    .unwrap_or_else(|e| panic!("{e}\n{}", proxy.log()));

    // then brokers are probed as before: one that dies now is noticed, and the others stay healthy
    let state = |number: usize| {
        let status = proxy.status();
        let all = status["clusters"][0]["brokers"].as_array().cloned().unwrap_or_default();
        let broker = all.iter().find(|b| b["address"] == servers[number].as_str());
        broker.map(|b| b["state"].as_str().unwrap_or_default().to_owned()).unwrap_or_default()
    };
    drop(brokers.remove(0));
    wait_for(LIMIT, || if state(0) == "unhealthy" { Ok(()) } else { Err(state(0)) })
        .unwrap_or_else(|e| panic!("{e}\n{}", proxy.log()));
    assert_eq!([state(1), state(2)], ["healthy", "healthy"], "{}", proxy.log());
    assert_eq!(proxy.switches(), 1, "the start only");
    let lines = proxy.flushed_log().lines().filter(|line| line.contains("connection refused:")).count();
    assert!((1..=10).contains(&lines), "{lines} lines\n{}", proxy.log());
    drop(clients);
}

#[test]
fn a_client_above_max_connections_is_disconnected_at_once() {
    let limit = "    max_connections: 2\n";
    let clusters = [("a", "{ bootstrap_servers: [127.0.0.1:1] }".to_owned())];
    for (reason, more) in
        [("max_connections", limit), ("limits.max_connections", "limits:\n  max_connections: 2\n")]
    {
        let proxy = Proxy::start(&clusters, &Listen::One, more);
        let connect = || TcpStream::connect(("127.0.0.1", proxy.ports[0])).expect("the port is open");
        let _first = [connect(), connect()];
        let mut third = connect();
        third.set_read_timeout(Some(LIMIT)).expect("a socket");
        let end = third.read(&mut [0; 1]);
        assert!(!end.is_err_and(|e| e.kind() == ErrorKind::WouldBlock), "{reason}: still open");
        let refused =
            format!("pointsman_connections_refused_total{{virtual_cluster=\"main\",reason=\"{reason}\"}} 1");
        proxy.until_metric(&refused);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_clients_are_refused_above_the_memory_limit_until_memory_is_free_again() {
    // given a limit of 20 MB more than an idle process needs
    let cluster = Cluster::start(ClusterSpec::new("a", 1)).await.expect("a cluster");
    let clusters = [("a", format!("{{ bootstrap_servers: [{}] }}", cluster.bootstrap()))];
    let start = |limit: &str| {
        let proxy = Proxy::start(&clusters, &Listen::One, &format!("limits: {{ memory: {limit} }}\n"));
        proxy.wait_active("a", LIMIT);
        proxy
    };
    let metric = |proxy: &Proxy, name| Metrics::read(proxy.admin).expect("metrics").sum(name);
    let limit = (metric(&start("none"), "process_resident_memory_bytes") / 1e6).ceil().max(14.0) + 20.0;
    let proxy = start(&format!("{limit}MB"));
    proxy.until_metric(&format!("pointsman_memory_limit_bytes {limit}000000"));
    let client = || Raw::new(proxy.bootstrap().parse().expect("an address"), None);
    let mut connected = client();
    connected.offered().expect("served");

    // when clients hold 40 MB in incomplete requests, in buffers so small that the allocator keeps them when freed
    let connect = |_| TcpStream::connect(proxy.bootstrap()).expect("the port is open");
    let mut holders: Vec<TcpStream> = (0..400).map(connect).collect();
    proxy.until_metric(r#"pointsman_connections{virtual_cluster="main"} 401"#);
    let request = [&100_001_u32.to_be_bytes()[..], &vec![0; 100_000]].concat();
    holders.iter_mut().for_each(|holder| holder.write_all(&request).expect("sent"));

    // then
    proxy.until(|| client().offered().err().ok_or_else(|| "new clients are served".into()));
    proxy.until_logged(&["client connection refused", "reason=\"limits.memory\""]);
    assert!(metric(&proxy, "pointsman_connections_refused_total") >= 1.0);
    connected.offered().expect("an open connection is still served");
    // The buffers of those that stay lie between the free ones.
    let _kept: Vec<TcpStream> = holders.into_iter().rev().step_by(19).collect();
    proxy.until(|| client().offered());
}
