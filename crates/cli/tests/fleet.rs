//! Several processes on a real etcd, in front of two clusters of the sandbox.

mod broker_scope;
mod changes;
mod demo;
mod empty_partitions;
mod failsafe;
mod identical;
mod lockstep;
mod migration;
mod one_log;
mod peers;
mod recreated;
mod rejoin;
mod replicated;
mod reset;
mod routing;
mod sharing;
mod store;
mod switches;
mod takeover;

use crate::support;
use crate::support::{
    BINARY, Scratch,
    ground::{self, LIMIT, PARTITIONS, TOPIC, produce, read},
};
use pointsman_sandbox::{
    Cluster,
    client::{Admin, ClientConfig, Consumer, ConsumerConfig, Producer, ProducerConfig, Reset, batch::Record},
};
use pointsman_testkit::{
    etcd::{Etcd, etcd_or_skip},
    fleet::{self, Balancer, Instance, host},
    kafka::free_ports,
};
use serde_json::{Value, json};
use std::{collections::BTreeSet, net::SocketAddr, path::Path, process::Command, time::Duration};
use tokio::{
    io::AsyncReadExt,
    net::TcpStream,
    sync::watch,
    task::block_in_place,
    time::{interval, timeout},
};

const FENCE: &str = "on_state_loss: fence";

struct World {
    instances: Vec<Instance>,
    etcd: [Etcd; 1],
    primary: Cluster,
    secondary: Cluster,
    /// Three slots, then the admin API.
    ports: Vec<u16>,
    scratch: Scratch,
}

impl World {
    async fn new(test: &str) -> Option<Self> {
        let etcd = [block_in_place(|| etcd_or_skip(test))?];
        let (primary, secondary) = (ground::start("primary").await, ground::start("secondary").await);
        let ports = free_ports(4).expect("ports");
        Some(Self { instances: Vec::new(), etcd, primary, secondary, ports, scratch: Scratch::new() })
    }

    /// Starts an instance that advertises itself, so that its clients use no other. `fleet`: more keys. `edit` changes its configuration.
    fn spawn(&mut self, fleet: &str, edit: impl Fn(String) -> String) {
        let host = host(self.instances.len().try_into().expect("few"));
        let admin = SocketAddr::from((host, self.ports[3]));
        let cluster = |of: &Cluster| {
            format!("{{ bootstrap_servers: [{}], health: {{ timeout: 30s }} }}", of.bootstrap())
        };
        let text = format!(
            "admin: {{ listen: {admin} }}\nstate: {}\nclusters:\n  primary: {}\n  secondary: {}\nvirtual_clusters:\n  main:\n    \
             listen: {host}:{}-{}\n    chain: [primary, secondary]\n    failover: {{ failback: manual, consumer_drain: 20s }}\n",
            fleet::state(&self.etcd, host, &fleet.replace("HOST", &host.to_string())),
            cluster(&self.primary),
            cluster(&self.secondary),
            self.ports[0],
            self.ports[2],
        );
        self.instances.push(
            Instance::start(Path::new(BINARY), &self.scratch.0, admin, &edit(text)).expect("it starts"),
        );
    }

    /// Starts so many, one after the other: the first one leads. `main`: more lines of the virtual cluster.
    fn add(&mut self, count: usize, fleet: &str, main: &str) {
        for _ in 0..count {
            self.spawn(fleet, |text| text + main);
            self.until_active(self.instances.len() - 1, "primary");
        }
    }

    fn until(&self, number: usize, good: impl Fn(&Value) -> bool) -> Value {
        block_in_place(|| self.instances[number].until(good))
            .unwrap_or_else(|e| panic!("instance {number}: {e}"))
    }

    fn until_active(&self, number: usize, cluster: &str) -> Value {
        let is_there = |main: &Value| main["active"] == cluster && main["draining"].is_null();
        self.until(number, |s| is_there(&s["virtual_clusters"][0]) && s["fleet"]["leader"].is_string())["virtual_clusters"][0].take()
    }

    fn switch(&self, through: usize, to: &str) {
        let instance = &self.instances[through];
        block_in_place(|| fleet::switch(Path::new(BINARY), &[instance.admin], to))
            .unwrap_or_else(|e| panic!("{e}\n{}", instance.log()));
    }

    /// What a command of the binary prints.
    fn ask(&self, number: usize, words: &[&str]) -> String {
        let admin = self.instances[number].admin.to_string();
        let output = block_in_place(|| Command::new(BINARY).args(words).args(["--admin", &admin]).output())
            .expect("it starts");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    /// The leader of three instances, and the two others.
    fn roles(&self) -> [u8; 3] {
        let status = self.until(0, |s| s["fleet"]["leader"].is_string());
        let leads = |number: &u8| status["fleet"]["leader"] == host(*number).to_string().as_str();
        let leader = (0..3).find(leads).expect("one of them");
        [leader, (leader + 1) % 3, (leader + 2) % 3]
    }

    fn client(&self, number: u8) -> ClientConfig {
        ClientConfig::new([format!("{}:{}", host(number), self.ports[0])])
    }

    /// Starts an instance that is in no fleet, with its state in a file.
    fn add_single(&mut self) {
        let number = self.instances.len();
        let state = fleet::state(&self.etcd, host(number.try_into().expect("few")), "");
        self.spawn("", |text| text.replace(&state, "{ file: state.json }"));
        self.until(number, |s| s["virtual_clusters"][0]["active"] == "primary");
    }

    /// Registers an instance that confirms nothing, so that each fence lasts as long as a lease.
    fn add_mute(&self) {
        self.register("mute", "no report");
    }

    /// Registers an instance that is only this report. Returns its lease, which cannot end on a busy machine.
    fn register(&self, name: &str, report: &str) -> Value {
        let lease = self.etcd[0].call("/v3/lease/grant", &json!({ "TTL": "900" })).expect("a lease");
        self.put(&format!("/pointsman/fleet/instances/{name}"), report, &lease["ID"]);
        lease["ID"].clone()
    }

    fn put(&self, key: &str, value: &str, lease: &Value) {
        let body = json!({ "key": encoded(key), "value": encoded(value), "lease": lease });
        self.etcd[0].call("/v3/kv/put", &body).expect("written");
    }
}

fn encoded(text: &str) -> String {
    base64::Engine::encode(&base64::engine::general_purpose::STANDARD, text)
}

fn consumer(client: ClientConfig, reset: Reset) -> Consumer {
    let (commit_interval, heartbeat_interval) = (Duration::from_millis(50), Duration::from_millis(200));
    Consumer::start(ConsumerConfig {
        reset,
        commit_interval,
        heartbeat_interval,
        ..ConsumerConfig::new(client, "billing", TOPIC)
    })
}

/// Whether each of so many live records came once, and in the order of its partition.
fn is_exact(got: &[String], count: usize) -> bool {
    (0..PARTITIONS).all(|partition| {
        let numbers = got.iter().filter_map(|value| value.strip_prefix("live-")?.parse::<usize>().ok());
        numbers.filter(|number| number % PARTITIONS == partition).eq((partition..count).step_by(PARTITIONS))
    })
}

/// The values in a partition of a cluster.
async fn log(cluster: &Cluster, partition: i32) -> Vec<String> {
    let admin = Admin::new(ClientConfig::new(cluster.bootstrap().split(',')));
    let records = admin.read_partition(TOPIC, partition).await.expect("the log");
    records
        .into_iter()
        .map(|r| String::from_utf8_lossy(&r.record.value.unwrap_or_default()).into_owned())
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn switches_behind_one_address_lose_skip_and_reorder_nothing() {
    let Some(mut world) = World::new("switches_behind_one_address_lose_skip_and_reorder_nothing").await
    else {
        return;
    };
    world.add(3, "on_state_loss: fence", "    advertise: 127.0.0.1\n");
    let _balancer = Balancer::start(&world.ports[..3], 3).expect("free ports");
    let client = ClientConfig::new([format!("127.0.0.1:{}", world.ports[0])]);
    let (stop, stopped) = watch::channel(false);
    let producing = ground::produce_live(client.clone(), stopped);
    let (mut consumer, (got, mut consumed)) =
        (consumer(client.clone(), Reset::Earliest), watch::channel(BTreeSet::new()));
    let reading = tokio::spawn(async move {
        loop {
            if let pointsman_sandbox::client::Event::Records { records, .. } = consumer.next().await {
                got.send_modify(|got| got.extend(records.into_iter().filter_map(|r| r.record.value)));
            }
        }
    });
    let mut until_read = async |values: BTreeSet<String>| {
        let all = consumed.wait_for(|got| values.iter().all(|value| got.contains(value.as_bytes())));
        timeout(LIMIT, all).await.expect("the consumer skips nothing").map(drop).expect("it reads");
    };

    for (turn, to) in ["secondary", "primary", "secondary", "primary"].into_iter().enumerate() {
        until_read(produce(client.clone(), &format!("mark{turn}"), PARTITIONS).await).await;
        world.switch(turn % 3, to);
    }

    stop.send_replace(true);
    let count = producing.await.expect("all are acknowledged");
    let mut written = BTreeSet::new();
    for (cluster, partition) in
        [&world.primary, &world.secondary].into_iter().flat_map(|c| [(c, 0), (c, 1), (c, 2)])
    {
        let values = log(cluster, partition).await;
        let mut seen = BTreeSet::new();
        let numbers = values.iter().filter_map(|value| value.strip_prefix("live-")?.parse::<usize>().ok());
        assert!(numbers.filter(|number| seen.insert(*number)).is_sorted(), "{values:?}");
        written.extend(seen);
    }
    assert_eq!(written.len(), count);
    let switches = world.until_active(0, "primary")["switches"].take();
    assert_eq!(switches.as_array().map(Vec::len), Some(5), "{switches:#}");
    (1..3).for_each(|number| {
        drop(world.until(number, |s| {
            s["virtual_clusters"][0]["switches"][0]["generation"] == switches[0]["generation"]
        }));
    });
    // On a machine that is too busy for a drain, records stay on the secondary until traffic returns.
    if switches[0]["drain"]["ended"] != "complete" {
        until_read(produce(client, "last", PARTITIONS).await).await;
        world.switch(0, "secondary");
    }
    until_read((0..count).map(|number| format!("live-{number}")).collect()).await;
    reading.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_group_skips_nothing_when_its_instance_dies_with_the_primary() {
    let Some(mut world) = World::new("a_group_skips_nothing_when_its_instance_dies_with_the_primary").await
    else {
        return;
    };
    world.add(3, "", "");
    let mut member = consumer(world.client(0), Reset::Earliest);
    read(&mut member, &produce(world.client(1), "before", 9).await).await;
    drop(timeout(Duration::from_millis(100), member.next()).await);
    member.close(LIMIT).await.expect("it commits");
    // The others know all three commits when they count one unread record in each partition.
    produce(world.client(1), "unread", PARTITIONS).await;
    world.until(2, |s| s["virtual_clusters"][0]["groups_seen"] == 1);
    world.until(2, |_| world.ask(2, &["switch", "--to", "secondary", "--dry-run"]).contains("billing: 3\n"));

    (0..3).for_each(|broker| world.primary.kill(broker));
    world.instances[0].process.kill();

    world.until_active(1, "secondary");
    let after = produce(world.client(1), "after", 9).await;
    read(&mut consumer(world.client(2), Reset::Latest), &after).await;
    world.instances[0].restart().expect("it starts");
    assert_eq!(world.until_active(0, "secondary")["switches"][0]["to"], "secondary");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_stopped_leader_sends_nothing_to_the_old_cluster_when_it_goes_on() {
    let Some(mut world) =
        World::new("a_stopped_leader_sends_nothing_to_the_old_cluster_when_it_goes_on").await
    else {
        return;
    };
    world.add(2, "on_state_loss: fence", "");
    let producer = Producer::start(ProducerConfig::new(world.client(0), TOPIC));
    let record = |value: &'static str| Record {
        key: None,
        value: Some(value.into()),
        headers: Vec::new(),
        timestamp: 1_700_000_000_000,
    };
    producer.queue(0, record("before")).await.expect("queued").await.expect("acknowledged");
    world.instances[0].process.pause();
    let delivery = producer.queue(0, record("meanwhile")).await.expect("queued");
    world.switch(1, "secondary");

    world.instances[0].process.resume();

    timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
    assert_eq!([log(&world.primary, 0).await, log(&world.secondary, 0).await], [["before"], ["meanwhile"]]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn without_etcd_instances_serve_or_fence_and_nobody_switches() {
    let Some(mut world) = World::new("without_etcd_instances_serve_or_fence_and_nobody_switches").await
    else {
        return;
    };
    world.add(1, "", "");
    world.add(1, "on_state_loss: fence", "");
    let mut idle = TcpStream::connect((host(1), world.ports[0])).await.expect("it listens");

    world.etcd[0].kill();

    world.until(0, |s| s["fleet"]["lease"] == "serving_without");
    world.until(1, |s| s["fleet"]["lease"] == "fenced");
    produce(world.client(0), "served", 9).await;
    timeout(LIMIT, idle.read_u8()).await.expect("closed in time").expect_err("closed");
    assert!(world.ask(1, &["status", "--ready"]).contains("has no lease"));
    let refused = world.ask(0, &["switch", "--to", "secondary", "--force"]);
    assert!(refused.contains("no leader of the fleet"), "{refused}");
    block_in_place(|| world.etcd[0].restart()).expect("it starts");
    assert_eq!(world.until_active(1, "primary")["switches_total"], 1);
    produce(world.client(1), "back", 9).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_fleet_overwrites_no_damaged_state_and_stores_a_deleted_one_again() {
    let Some(mut world) =
        World::new("a_fleet_overwrites_no_damaged_state_and_stores_a_deleted_one_again").await
    else {
        return;
    };
    world.add(2, "", "");
    world.switch(1, "secondary");
    let generation = world.until(1, |_| true)["fleet"]["generation"].as_u64();

    world.put("/pointsman/state", "{", &json!("0"));

    world.until(0, |s| {
        s["fleet"]["lease"] == "serving_without" && s["fleet"]["problem"].to_string().contains("damaged")
    });
    let stored =
        world.etcd[0].call("/v3/kv/range", &json!({ "key": encoded("/pointsman/state") })).expect("read");
    assert_eq!(stored["kvs"][0]["value"], encoded("{"));
    let all = json!({ "key": encoded("/pointsman/"), "range_end": encoded("/pointsman0") });
    world.etcd[0].call("/v3/kv/deleterange", &all).expect("deleted");
    world.until(0, |s| s["fleet"]["lease"] == "held" && s["fleet"]["generation"].as_u64() > generation);
    world.spawn("", |text| text);
    assert_eq!(world.until_active(2, "secondary")["pinned"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn an_instance_that_confirms_nothing_is_named_and_waited_out_and_partitions_keep_their_slots() {
    let Some(mut world) = World::new("an_instance_that_confirms_nothing_is_named_and_waited_out").await
    else {
        return;
    };
    world.add(2, "", "");
    world.add_mute();
    world.until(1, |s| s["fleet"]["instances"][2]["behind"] == true);
    world.until(1, |_| {
        world.ask(1, &["switch", "--to", "secondary", "--dry-run"]).contains("instance mute is behind")
    });
    let admin = Admin::new(world.client(1));
    let leaders = async || {
        admin
            .describe(TOPIC)
            .await
            .expect("metadata")
            .partitions
            .iter()
            .map(|p| p.leader.node)
            .collect::<Vec<_>>()
    };
    let before = leaders().await;
    let broker = world.primary.leader(TOPIC, 0).expect("a leader");
    world.secondary.kill(broker);
    world.until(1, |_| {
        (0..3).all(|p| world.secondary.leader(TOPIC, p).is_some_and(|leader| leader != broker))
    });

    let begun = std::time::Instant::now();
    world.switch(1, "secondary");

    let after = leaders().await;
    assert!(after == before || begun.elapsed() > Duration::from_secs(29), "{before:?} {after:?}");
    world.until(0, |_| {
        world.instances.iter().any(|i| i.log().contains("instance mute did not confirm the fence"))
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_slots_of_an_instance_that_dies_are_dealt_to_the_others() {
    let Some(mut world) = World::new("the_slots_of_an_instance_that_dies_are_dealt_to_the_others").await
    else {
        return;
    };
    world.add(3, "advertise: HOST", "");
    let client = world.client(1);
    let until_hosts = async |expected: &[u8]| {
        let (expected, mut tick): (BTreeSet<_>, _) =
            (expected.iter().map(|n| host(*n).to_string()).collect(), interval(Duration::from_millis(50)));
        let host_of = |address: String| address.split(':').next().unwrap_or_default().to_owned();
        while !Admin::new(client.clone())
            .brokers()
            .await
            .is_ok_and(|all| expected == all.into_values().map(host_of).collect())
        {
            tick.tick().await;
        }
    };
    timeout(LIMIT, until_hosts(&[0, 1, 2])).await.expect("each instance has a slot");
    let (stop, stopped) = watch::channel(false);
    let producing = ground::produce_live(client.clone(), stopped);
    produce(client.clone(), "before", 9).await;

    world.instances[0].process.kill();

    timeout(LIMIT, until_hosts(&[1, 2])).await.expect("the others have its slot");
    stop.send_replace(true);
    let (count, mut written) = (producing.await.expect("all are acknowledged"), 0);
    for partition in 0..3 {
        written +=
            log(&world.primary, partition).await.iter().filter(|value| value.starts_with("live-")).count();
    }
    assert_eq!(written, count);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_leader_that_reaches_no_broker_of_the_primary_moves_nobody() {
    let Some(mut world) = World::new("a_leader_that_reaches_no_broker_of_the_primary_moves_nobody").await
    else {
        return;
    };
    world.add(1, "", "");
    // Two instances that never lead, and whose leases cannot end on a busy machine.
    let lease = world.etcd[0].call("/v3/lease/grant", &json!({ "TTL": "900" })).expect("a lease");
    let vote = |name: &str, standing: &str| {
        let clusters = json!({ "primary": { "standing": standing, "max_epoch": 0 }, "secondary": { "standing": "quorum", "max_epoch": 0 } });
        world.put(
            &format!("/pointsman/fleet/instances/{name}"),
            &json!({ "clusters": clusters }).to_string(),
            &lease["ID"],
        );
    };
    ["x", "y"].into_iter().for_each(|name| vote(name, "quorum"));
    world.until(0, |s| s["fleet"]["instances"][2]["name"] == "y");

    (0..3).for_each(|broker| world.primary.kill(broker));

    let status = world.until(0, |s| s["fleet"]["instances"][0]["clusters"]["primary"] == "lost");
    assert_eq!(status["virtual_clusters"][0]["active"], "primary");
    world.until(0, |_| world.ask(0, &["status", "--ready"]).contains("does not reach a quorum of primary"));
    vote("x", "lost");
    assert_eq!(world.until_active(0, "secondary")["switches"][0]["cause"], "quorum_lost");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn the_same_name_another_fleet_and_a_single_instance_do_not_start() {
    let Some(mut world) = World::new("the_same_name_another_fleet_and_a_single_instance_do_not_start").await
    else {
        return;
    };
    world.add(1, "", "");
    world.register("127.0.0.3", "{}");

    world.spawn("", |text| text);
    world.spawn("", |text| text.replace("  main:", "  other:"));
    world.spawn("", |text| text.replace(", fleet: { instance: 127.0.0.5,  }", ""));

    let expected = [
        "already has an instance with the name 127.0.0.3",
        "is that of another fleet",
        "a fleet: two instances",
    ];
    for (instance, expected) in world.instances[1..].iter_mut().zip(expected) {
        let exit = block_in_place(|| instance.process.wait_exit(LIMIT)).expect("it ends");
        assert!(exit.code() == Some(1) && instance.log().contains(expected), "{exit}: {}", instance.log());
    }
    assert_eq!(world.until_active(0, "primary")["switches_total"], 1);
}

#[test]
fn the_demo_of_a_fleet_names_a_missing_etcd() {
    let output = Command::new(BINARY)
        .args(["demo", "--fleet", "--json"])
        .env("PATH", "/nowhere")
        .output()
        .expect("it starts");
    assert!(
        !output.status.success()
            && String::from_utf8_lossy(&output.stderr).contains("needs the program `etcd`"),
        "{output:?}"
    );
}
