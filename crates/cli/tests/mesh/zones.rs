//! A topic with a log in each of two zones. A client's zone is its address on loopback.

use super::{
    Raw, cluster, direct, first, produce,
    support::{BINARY, Proxy, ground::LIMIT},
    written,
};
use pointsman_sandbox::{
    Cluster,
    client::{ClientConfig, Consumer, ConsumerConfig, Event},
};
use pointsman_testkit::kafka::free_ports;
use pointsman_wire::{Struct, Value};
use std::{fs, net::Ipv4Addr, process::Command, time::Duration};
use tokio::{
    task::block_in_place,
    time::{Instant, timeout, timeout_at},
};

const TOPIC: &str = "clicks";
const EU: u8 = 2;
const US: u8 = 3;
const OFFICE: u8 = 4;
const MAIN: &str = "    zones:
      eu: { networks: [127.0.0.2], groups: 'eu.*', client_ids: 'eu.*' }
      us: { networks: [127.0.0.3], groups: 'us.*' }
      office: { networks: [127.0.0.4], advertise: first.invalid }
    routes: [{ topics: clicks, chains: { eu: [eu1], us: [us1] } }]
";

struct Stage {
    proxy: Proxy,
    eu: Cluster,
    us: Cluster,
}

impl Stage {
    async fn start() -> Self {
        Self::start_with(MAIN, TOPIC).await
    }

    /// `topic`: its name on the clusters.
    async fn start_with(main: &str, topic: &str) -> Self {
        let (eu, us) = (cluster("eu1", &[topic]).await, cluster("us1", &[topic]).await);
        let ports = free_ports(1).expect("a port");
        let listen = ports[0];
        let servers = |name: &str, cluster: &Cluster| {
            let servers = cluster.bootstrap().replace(',', ", ");
            format!("  {name}: {{ bootstrap_servers: [{servers}], health: {{ timeout: 20s }} }}\n")
        };
        let clusters = [servers("eu1", &eu), servers("us1", &us)].concat();
        let text = |admin: u16| {
            format!(
                "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters:\n{clusters}virtual_clusters:\n  main:\n    \
                 listen: 127.0.0.1:{listen}\n{main}"
            )
        };
        let proxy = block_in_place(|| Proxy::start_on(ports, text));
        proxy.until(|| {
            let status = proxy.status();
            let main = &status["virtual_clusters"][0];
            let serves = main["active"].is_string() && main["further_chains"][0]["active"].is_string();
            let knows_topics = (0..2_usize).all(|at| status["clusters"][at]["topics"].as_u64() > Some(0));
            if serves && knows_topics { Ok(()) } else { Err(format!("{status:#}")) }
        });
        Self { proxy, eu, us }
    }

    fn client(&self, host: u8, id: &str) -> ClientConfig {
        let source = Some(Ipv4Addr::new(127, 0, 0, host));
        ClientConfig { source, ..ClientConfig::new([self.proxy.bootstrap()]).client_id(id) }
    }

    fn member(&self, host: u8, id: &str, group: &str) -> Consumer {
        let config = ConsumerConfig::new(self.client(host, id), group, TOPIC);
        Consumer::start(ConsumerConfig { heartbeat_interval: Duration::from_millis(100), ..config })
    }

    /// Runs a command, and returns what it has printed.
    fn command(&self, words: &str) -> Result<String, String> {
        let admin = format!("127.0.0.1:{}", self.proxy.admin);
        let output =
            block_in_place(|| Command::new(BINARY).args(words.split(' ')).args(["--admin", &admin]).output())
                .expect("the binary");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    /// Reloads the first configuration with one change, and returns the answer.
    fn reload(&self, from: &str, to: &str) -> String {
        let file = self.proxy.scratch.0.join("pointsman.yaml");
        let text = fs::read_to_string(&file).expect("the configuration");
        fs::write(&file, text.replace(from, to)).expect("a writable file");
        let answer = block_in_place(|| self.proxy.post("/v1/config/reload")).expect("an answer");
        fs::write(&file, text).expect("a writable file");
        answer
    }
}

/// The next event of either member, with the number of that member.
async fn next([one, other]: &mut [Consumer; 2], deadline: Instant) -> (usize, Event) {
    let either = async {
        tokio::select! {
            event = one.next() => (0, event),
            event = other.next() => (1, event),
        }
    };
    timeout_at(deadline, either).await.expect("an event in time")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_with_members_in_two_zones_reads_every_record_of_its_log_once() {
    // given: each member has one of the two partitions, and the other zone's log has records at the same offsets
    let stage = Stage::start().await;
    produce(stage.client(US, "writer"), TOPIC, "us").await;
    let mut members = [stage.member(EU, "near", "eu.billing"), stage.member(US, "eu.far", "eu.billing")];
    let (mut owned, deadline) = ([0, 0], Instant::now() + LIMIT);
    while owned != [1, 1] {
        match next(&mut members, deadline).await {
            (member, Event::Assigned(partitions)) => owned[member] = partitions.len(),
            (_, Event::Note(_)) => {}
            (member, event) => panic!("member {member}: {event:?}"),
        }
    }

    // when
    let expected = produce(stage.client(EU, "writer"), TOPIC, "eu").await;

    // then
    let mut read: [Vec<String>; 2] = Default::default();
    while read[0].len() + read[1].len() < expected.len() {
        if let (member, Event::Records { records, .. }) = next(&mut members, deadline).await {
            let values = records.into_iter().filter_map(|stored| stored.record.value);
            read[member].extend(values.map(|value| String::from_utf8_lossy(&value).into_owned()));
        }
    }
    assert_eq!((read[0].len(), read[1].len()), (5, 5), "{read:?}");
    let mut all = read.concat();
    all.sort();
    assert_eq!(all, Vec::from_iter(expected));
    assert_eq!((written(&stage.eu, TOPIC).await, written(&stage.us, TOPIC).await), (10, 10));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_of_another_zone_is_refused_with_the_reason_in_the_log() {
    let stage = Stage::start().await;
    let stray = Raw::open(&stage.client(US, "stray")).await;

    let answer =
        stray.call(9, 7, Struct::new().with("GroupId", "eu.billing").with("Topics", Value::Null)).await;

    assert_eq!(answer.i16("ErrorCode"), 30);
    stage.proxy.until_logged(&["group eu.billing belongs to zone eu", "127.0.0.3", "stray"]);
    stage.proxy.until_metric("pointsman_zone_refusals_total{virtual_cluster=\"main\"} 1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_takes_its_targets_from_the_log_of_the_groups_zone() {
    let stage = Stage::start().await;
    let values = produce(stage.client(US, "writer"), TOPIC, "us").await;
    let mut member = stage.member(US, "near", "us.billing");
    super::read(&mut member, values).await;
    let admin = format!("127.0.0.1:{}", stage.proxy.admin);
    let words = "reset-offsets us.billing --topic clicks:0 --to latest --dry-run --json --admin";

    let report: serde_json::Value = stage.proxy.until(|| {
        let output = Command::new(BINARY).args(words.split(' ')).arg(&admin).output().expect("the binary");
        serde_json::from_slice(&output.stdout)
            .ok()
            .filter(|_| output.status.success())
            .ok_or(format!("{output:?}"))
    });

    assert_eq!(report["partitions"][0]["target"], 5, "{report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_changes_the_host_of_a_zone_but_gives_no_client_other_logs() {
    let stage = Stage::start().await;
    let office = Raw::open(&stage.client(OFFICE, "tool")).await;
    let all = || Struct::new().with("Topics", Value::Null);
    assert_eq!(first(&office.call(3, 12, all()).await, "Brokers").str("Host"), "first.invalid");
    assert_eq!(stage.proxy.status()["virtual_clusters"][0]["routes"][1]["zone"], "us");

    let moved = stage.reload("[127.0.0.3]", "[127.0.0.3, 127.0.0.2]");
    let rerouted = stage.reload("us: [us1]", "us: [eu1]");
    let renamed = stage.reload("first.invalid", "second.invalid");

    assert!(moved.contains("clients in 127.0.0.2/32 would lose the logs of their zone"), "{moved}");
    assert!(rerouted.contains("clicks would move from chain main/us1 to main,"), "{rerouted}");
    assert!(renamed.contains("changed zones"), "{renamed}");
    let adopted =
        async { while first(&office.call(3, 12, all()).await, "Brokers").str("Host") != "second.invalid" {} };
    timeout(LIMIT, adopted).await.expect("the open connection gets the new host");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn as_renames_topics_and_groups_on_the_chain_of_each_zone() {
    let main = MAIN.replace("topics: clicks", "topics: '*', as: 'web.*'");
    let stage = Stage::start_with(&main, "web.clicks").await;

    for (host, zone, cluster) in [(EU, "eu", &stage.eu), (US, "us", &stage.us)] {
        let values = produce(stage.client(host, "writer"), TOPIC, zone).await;
        let mut member = stage.member(host, "near", &format!("{zone}.billing"));
        super::read(&mut member, values).await;
        member.close(LIMIT).await.expect("it commits");

        let lag = direct(cluster).lag(&format!("web.{zone}.billing"), "web.clicks").await.expect("offsets");
        assert_eq!(Vec::from_iter(lag.values().map(|of| (of.committed, of.end))), [(Some(5), 5); 2]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_id_is_reset_in_the_log_of_the_zone_that_names_it() {
    let stage = Stage::start().await;
    produce(stage.client(EU, "writer"), TOPIC, "old").await;
    let reset = |id: &str| {
        stage.command(&format!("reset-offsets --client-id {id} --topic clicks --to latest --json"))
    };

    stage.proxy.until(|| reset("eu.far"));

    produce(stage.client(EU, "writer"), TOPIC, "new").await;
    let (mut reader, deadline) = (stage.member(US, "eu.far", "eu.billing"), Instant::now() + LIMIT);
    let first = loop {
        if let Event::Records { records, .. } = timeout_at(deadline, reader.next()).await.expect("in time") {
            break records[0].offset;
        }
    };
    assert_eq!(first, 5, "the other zone's log ends at 0");
    assert!(reset("near").is_err_and(|why| why.contains("a client id of no zone")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_of_a_zone_moves_by_a_switch_to_a_cluster_that_a_reload_has_added() {
    let stage = Stage::start_with(&format!("{MAIN}    positions: one_log\n"), TOPIC).await;
    let mut values = produce(stage.client(US, "writer"), TOPIC, "before").await;
    let (new, file) = (cluster("us2", &[TOPIC]).await, stage.proxy.scratch.0.join("pointsman.yaml"));
    let listed = format!("  us2: {{ bootstrap_servers: [{}] }}\n  us1:", new.bootstrap().replace(',', ", "));
    let text = fs::read_to_string(&file).expect("the configuration").replace("  us1:", &listed);
    fs::write(&file, text.replace("[us1]", "[us1, us2]")).expect("a writable file");
    stage.command("reload").expect("a reload");
    assert!(
        stage
            .command("migrate clicks --to us2")
            .is_err_and(|why| why.contains("add the new cluster to its chain"))
    );

    stage.proxy.until(|| stage.command("switch --to us2"));

    values.extend(produce(stage.client(US, "writer"), TOPIC, "after").await);
    assert_eq!(written(&new, TOPIC).await, 10);
    super::read(&mut stage.member(US, "near", "us.billing"), values).await;
}
