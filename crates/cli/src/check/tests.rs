//! The summary and the live report, exactly.

use super::*;
use pointsman_core::{
    cluster::{
        api_versions::ApiVersions,
        topology::{Broker, Partition, Topic, Topology},
    },
    config::Address,
};
use pointsman_testkit::process::run_dir;
use std::collections::BTreeMap;

const FILE: &str = "
clusters:
  primary:   { bootstrap_servers: [a0:9092, a1:9092], health: { quorum: 2 } }
  secondary: { bootstrap_servers: { srv: _kafka._tcp.example.com } }
virtual_clusters:
  main: { listen: 127.0.0.1:9092-9096, chain: [primary, secondary], failover: { failback: manual } }
state: { file: pointsman-check.json }
";

fn given(name: &str, text: &str) -> std::path::PathBuf {
    let path = run_dir().join(format!("check-{name}.yaml"));
    std::fs::write(&path, text).expect("a writable directory");
    path
}

#[test]
fn a_good_file_is_summed_up() {
    let file = given("good", &FILE.replace("chain:", "replication: none, chain:"));

    let (_, summary) = check(&file).expect("a valid file");

    let expected = format!(
        "ok: {}
  cluster primary: 2 bootstrap servers, quorum 2, probe kafka every 500ms
  cluster secondary: bootstrap servers from srv _kafka._tcp.example.com every 30s, quorum majority, \
  probe kafka every 500ms
  virtual cluster main: 127.0.0.1:9092-9096, 5 slots, advertised as 127.0.0.1
    chain primary → secondary, automatic failover, failback by command, replication none, positions switch_point
  admin API on 127.0.0.1:9901
  state in {}
",
        file.display(),
        file.with_file_name("pointsman-check.json").display()
    );
    assert_eq!(summary, expected.replace("majority,   probe", "majority, probe"));
    std::fs::remove_file(file).expect("the file");
}

#[test]
fn what_is_allowed_and_seldom_right_is_warned_of_last() {
    let file = given("warned", &FILE.replace("9092-9096", "9092, replication: none"));

    let (_, summary) = check(&file).expect("a valid file");

    let warning = summary.lines().last().expect("a line");
    assert!(warning.starts_with("warning: virtual_clusters.main: 3 slots share the address"), "{summary}");
    std::fs::remove_file(file).expect("the file");
}

#[test]
fn of_passthrough_it_is_said_what_brokers_must_advertise() {
    let text = FILE.replace("srv: _kafka._tcp.example.com", "file: b.txt").replace(
        "listen: 127.0.0.1:9092-9096",
        "mode: passthrough, slots: 2, listen: { sni: 127.0.0.1:9092, host: 'b{slot}.k', bootstrap: k }",
    );
    let list = given("brokers", "b0:9092\n");
    let file = given("passthrough", &text.replace("b.txt", &list.display().to_string()));

    let (_, summary) = check(&file).expect("a valid file");

    let expected = "\
  virtual cluster main: 127.0.0.1:9092, 2 slots, passthrough; brokers advertise b{slot}.k, slot by slot
    chain primary → secondary, automatic failover, failback by command, on a switch close
";
    assert!(summary.contains(expected), "{summary}");
    [file, list].iter().for_each(|file| std::fs::remove_file(file).expect("the file"));
}

#[test]
fn a_list_of_brokers_that_cannot_be_used_is_a_fault() {
    let list = given("list", "");
    let name = list.display().to_string();
    let servers = format!("{{ file: {name} }}, health: {{ quorum: 2 }}");
    let file = given("of-list", &FILE.replace("{ srv: _kafka._tcp.example.com }", &servers));
    let faults = |text: &str| {
        std::fs::write(&list, text).expect("a writable directory");
        check(&file).map(|_| ()).expect_err(text).replace(&file.display().to_string(), "FILE")
    };
    let place = "FILE:4:43: clusters.secondary.bootstrap_servers.file: ";
    let remedy = "; name a file with one host:port a line";

    let none = format!("{place}{name}: expected a host:port in a line, found none{remedy}");
    assert_eq!(faults("# nobody yet\n"), none);
    let bad = format!("{place}{name}: line 2: expected host:port, e.g. kafka-1:9092{remedy}");
    assert_eq!(faults("b0:9092\nb1\n"), bad);
    let few =
        "clusters.secondary.health.quorum: expected at most the number of servers in the file, 1, found `2`";
    assert!(faults("b0:9092\n").contains(few));
    std::fs::write(&list, "b0:9092\nb1:9092\n").expect("a writable directory");
    assert!(check(&file).is_ok());
    std::fs::remove_file(&list).expect("the file");
    let missing = check(&file).map(|_| ()).expect_err("a missing list");
    assert!(missing.contains(&format!("{name}: No such file")), "{missing}");
    std::fs::remove_file(file).expect("the file");
}

#[test]
fn passthrough_has_no_more_brokers_than_slots_by_a_list_either() {
    let list = given("many", "b0:9092\nb1:9092\nb2:9092\n");
    let text = FILE
        .replace("srv: _kafka._tcp.example.com", &format!("file: {}", list.display()))
        .replace("9092-9096", "9092-9093, mode: passthrough");
    let file = given("slots", &text);

    let faults = check(&file).map(|_| ()).expect_err("three brokers, two slots");

    let expected = "virtual_clusters.main.chain: the file of cluster `secondary` has 3 brokers, but the slots are enough for 2";
    assert!(faults.contains(expected), "{faults}");
    [file, list].iter().for_each(|file| std::fs::remove_file(file).expect("the file"));
}

#[test]
fn every_fault_of_a_bad_file_is_printed() {
    let file = given("bad", "clusters: {}\nvirtual_clusters: []\n");

    let faults = check(&file).expect_err("an invalid file");

    let place = file.display();
    let lines: Vec<&str> = faults.lines().collect();
    assert_eq!(lines.len(), 2, "{faults}");
    assert!(lines[0].starts_with(&format!("{place}:1:11: clusters: expected")), "{faults}");
    assert!(lines[1].starts_with(&format!("{place}:2:19: virtual_clusters: expected")), "{faults}");
    std::fs::remove_file(file).expect("the file");
}

fn topology(topics: &[(&str, usize)]) -> Topology {
    let topic = |(name, count): &(&str, usize)| {
        let partitions = vec![Partition { leader: 1, epoch: 0 }; *count];
        let topic = Topic { name: (*name).into(), id: Default::default(), partitions };
        (topic.name.clone(), Arc::new(topic))
    };
    let address: Address = "a0:9092".parse().expect("an address");
    let broker = Broker { address, rack: None, listed: true, seen: Duration::ZERO };
    Topology {
        brokers: Arc::new([(1, broker)].into()),
        topics: topics.iter().map(topic).collect(),
        ..Topology::default()
    }
}

fn versions(apis: &[i16]) -> ApiVersions {
    ApiVersions { apis: apis.iter().map(|key| (*key, (0, 20))).collect(), ..ApiVersions::default() }
}

#[tokio::test]
async fn two_clusters_of_a_chain_that_are_one_are_a_fault() {
    let file = given("one", FILE);
    let (config, _) = check(&file).expect("a valid file");

    let ask = async |_: &ClusterConfig| Report {
        servers: vec![("a0:9092".parse().expect("an address"), Ok(()))],
        topology: Some(Arc::new(Topology { cluster_id: Some("x".into()), ..topology(&[("orders", 6)]) })),
        ..Report::default()
    };
    let (report, good) = ask_live(&config, ask, async |_| None).await;

    assert!(report.contains("secondary and primary are one cluster: both have the id x"), "{report}");
    assert!(!good);
    std::fs::remove_file(file).expect("the file");
}

#[tokio::test]
async fn a_live_check_shows_who_answers_and_what_a_standby_lacks() {
    let file = given("live", FILE);
    let (config, _) = check(&file).expect("a valid file");
    let server = |text: &str| text.parse::<Address>().expect("an address");

    let settings = |retention: &str, replicas: &str| {
        let known = [("retention.ms", retention.to_owned()), ("replication.factor", replicas.to_owned())];
        [("orders".into(), BTreeMap::from(known)), ("same".into(), BTreeMap::new())].into()
    };
    let ask = async |cluster: &ClusterConfig| match &*cluster.name {
        "primary" => Report {
            servers: vec![(server("a0:9092"), Ok(())), (server("a1:9092"), Err("connection refused".into()))],
            topology: Some(Arc::new(topology(&[("orders", 6), ("users", 3), ("same", 1)]))),
            api_versions: Some(versions(&[0, 1, 71, 72])),
            unreachable: vec![(7, server("a7:9092"), "the name does not resolve".into())],
            settings: settings("604800000", "3"),
            notes: vec!["these credentials may not ask for the metadata quorum".into()],
            ..Report::default()
        },
        _ => Report {
            servers: vec![(server("b0:9092"), Ok(()))],
            topology: Some(Arc::new(topology(&[("orders", 1), ("same", 1)]))),
            api_versions: Some(versions(&[0, 1])),
            settings: settings("86400000", "1"),
            ..Report::default()
        },
    };
    let (report, good) = ask_live(&config, ask, async |_| None).await;

    let expected = "  \
  cluster primary: 1 of 2 bootstrap servers reachable, 1 broker, 3 topics
    a1:9092: connection refused
    broker 7 advertises a7:9092, which cannot be reached: the name does not resolve
    note: these credentials may not ask for the metadata quorum
  cluster secondary: 1 of 1 bootstrap servers reachable, 1 broker, 2 topics
  virtual cluster main: secondary differs from primary in 2 topics
    orders: 1 partition, expected 6
    users: missing
  virtual cluster main: secondary has 1 topic with other settings than primary
    orders: replication.factor 1, expected 3; retention.ms 86400000, expected 604800000
  virtual cluster main: secondary lacks features: client telemetry; clients do not get them
";
    assert_eq!(report, expected);
    assert!(!good);
    std::fs::remove_file(file).expect("the file");
}

#[tokio::test]
async fn one_log_fails_the_live_check_unless_each_cluster_says_which_topics_are_compacted() {
    let one_log = FILE.replace("listen:", "positions: one_log, listen:");
    for (text, silent, expected) in
        [(&*one_log, "secondary", false), (&one_log, "", true), (FILE, "secondary", true)]
    {
        let file = given("policies", text);
        let (config, _) = check(&file).expect("a valid file");
        let policy = || ("orders".into(), BTreeMap::from([("cleanup.policy", "delete".to_owned())]));
        let ask = async |cluster: &ClusterConfig| Report {
            topology: Some(Arc::new(topology(&[("orders", 1), ("__consumer_offsets", 1)]))),
            settings: (*cluster.name != *silent).then(policy).into_iter().collect(),
            ..Report::default()
        };

        let (report, good) = ask_live(&config, ask, async |_| None).await;

        assert_eq!(
            (good, !report.contains("give its user DescribeConfigs")),
            (expected, expected),
            "{report}"
        );
        std::fs::remove_file(file).expect("the file");
    }
}

#[tokio::test]
async fn advertised_names_that_do_not_resolve_are_warned_of() {
    let file = given("names", &FILE.replace("listen:", "advertise: 'b{slot}.example.com', listen:"));
    let (config, _) = check(&file).expect("a valid file");

    let resolve = async |host: Arc<str>| (&*host == "b3.example.com").then(|| "no such name".to_owned());
    let (report, _) = ask_live(&config, async |_: &ClusterConfig| Report::default(), resolve).await;

    let warnings: Vec<&str> = report.lines().filter(|line| line.starts_with("warning")).collect();
    let expected = "warning: virtual_clusters.main.advertise: b3.example.com does not resolve here: no such name; clients must be \
                    able to resolve it";
    assert_eq!(warnings, [expected]);
    std::fs::remove_file(file).expect("the file");
}

#[tokio::test]
async fn brokers_that_speak_tls_behind_passthrough_are_no_fault() {
    let text = FILE.replace("srv: _kafka._tcp.example.com", "file: b.txt");
    let list = given("unread", "b0:9092\n");
    let text =
        text.replace("b.txt", &list.display().to_string()).replace("listen:", "mode: passthrough, listen:");
    let file = given("of-unread", &text);
    let (config, _) = check(&file).expect("a valid file");

    let servers = || vec![("a0:9093".parse().expect("an address"), Ok(()))];
    let ask =
        async |_: &ClusterConfig| Report { servers: servers(), forwarded_tls: true, ..Report::default() };
    let (report, good) = ask_live(&config, ask, async |_| None).await;

    assert!(good && report.contains("1 of 1 bootstrap servers reachable, TLS, forwarded unread"), "{report}");
    [file, list].iter().for_each(|file| std::fs::remove_file(file).expect("the file"));
}

#[tokio::test]
async fn an_etcd_without_a_usable_endpoint_fails_the_live_check() {
    let port = pointsman_testkit::kafka::free_ports(1).expect("a port")[0];
    let state = format!("etcd: {{ endpoints: ['http://127.0.0.1:{port}'] }}");
    let text = FILE.replace("file: pointsman-check.json", &state);
    let mut config = Config::parse(&text, "pointsman.yaml", Path::new("")).expect("a valid file");
    config.clusters.clear();
    config.virtual_clusters.clear();

    let found = ask_live(&config, async |_| panic!("there is no cluster"), async |_| None).await;

    let expected =
        format!("  etcd: 0 of 1 endpoint usable\n    http://127.0.0.1:{port}/: connection refused\n");
    assert_eq!(found, (expected, false));
}
