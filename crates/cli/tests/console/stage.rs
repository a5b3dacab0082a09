//! A Pointsman with something to show: a failover under load, stranded records, old and refused clients, certificates, and 1,000 topics.

use crate::support::{Proxy, ground::LIMIT};
use pointsman_core::access::auth::{
    admins::{Admin, Admins, Password, Role, token_hash},
    scram::{Credential, Hash},
    users::{User, Users},
};
use pointsman_sandbox::{
    Cluster, ClusterSpec,
    client::{
        ClientConfig, Consumer, ConsumerConfig, Producer, ProducerConfig,
        batch::{self, Record, Stamp},
    },
};
use pointsman_testkit::{kafka::free_ports, process::wait_for};
use pointsman_wire::{Struct, decode_response, encode_request};
use serde_json::Value;
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    time::Duration,
};
use tokio::{
    task::{JoinSet, block_in_place},
    time::{MissedTickBehavior, interval, timeout},
};

/// Each is the name of a topic, a group and a client. `test/harness.js` has them too.
pub(crate) const ODD_NAMES: [&str; 2] = ["<img src=x onerror=alert(1)>", "=cmd()"];
/// Records that each of these groups leaves on the primary.
pub(crate) const UNREAD: usize = 40;
/// Topic, producer and group.
const APPLICATIONS: [[&str; 3]; 2] = [["orders", "checkout", "billing"], ["payments", "gateway", "ledger"]];
const ACLS: &str = "\
- { allow: User:acme, operations: [READ, WRITE], topic: acme., pattern: prefixed }
- { deny: 'User:*', operations: WRITE, topic: acme.prices, host: 192.0.2.7 }
- { allow: 'User:<img src=x onerror=alert(1)>', operations: READ, group: '=cmd()' }
";

pub(crate) struct Stage {
    pub(crate) applications: JoinSet<()>,
    pub(crate) old_clients: Vec<TcpStream>,
    pub(crate) proxy: Proxy,
    clusters: [Cluster; 4],
}

impl Stage {
    pub(crate) async fn after_failover() -> Self {
        let mut stage = Self::start().await;
        for name in ODD_NAMES {
            stage.leave_unread(name).await;
        }
        APPLICATIONS
            .into_iter()
            .for_each(|names| run_application(&mut stage.applications, &stage.proxy, names));
        stage.until("/v1/groups", |page| {
            let lags = |row: usize| page["groups"][row]["lag"] == UNREAD;
            page["total"] == 4 && lags(0) && lags(1)
        });
        stage.until("/v1/topics?topic=orders", |page| page["topics"][0]["records"].as_u64() > Some(150));

        (0..2).for_each(|broker| stage.clusters[0].kill(broker));
        stage.until("/v1/status", |status| status["virtual_clusters"][0]["active"] == "secondary");
        for broker in 0..2 {
            stage.clusters[0].restart(broker).await.expect("its port");
        }
        stage.until("/v1/status", |status| status["clusters"][0]["healthy"] == 3);
        stage.old_clients = ODD_NAMES.map(|name| old_consumer(stage.proxy.ports[0], name, name)).into();
        for (stream, name) in stage.old_clients.iter_mut().zip(ODD_NAMES) {
            produce_with_weak_acks(stream, name);
        }
        // A client without TLS on a port with TLS.
        let plain = encode_request(18, 0, 1, Some("plain"), &Struct::new()).expect("a request");
        connect(stage.proxy.ports[3]).write_all(&plain).expect("an open connection");
        stage.until("/v1/connections", |closed| closed.to_string().contains("this port speaks TLS"));
        stage
    }

    async fn start() -> Self {
        let clusters = [
            cluster("primary", 3).await,
            cluster("secondary", 3).await,
            cluster("archive", 1).await,
            cluster("edge", 1).await,
        ];
        for topic in APPLICATIONS.map(|[topic, ..]| topic).into_iter().chain(ODD_NAMES) {
            clusters[..2].iter().for_each(|cluster| cluster.create_topic(topic, 3, 3, &[]).expect("a topic"));
        }
        (0..1_000)
            .for_each(|n| clusters[2].create_topic(&format!("sensor-{n:03}"), 1, 1, &[]).expect("a topic"));
        let ports = free_ports(5).expect("ports");
        let proxy = Proxy::start_prepared(ports.clone(), |admin, directory| {
            write_files(directory);
            configuration(admin, &ports, clusters.each_ref().map(servers))
        });
        let stage = Self { applications: JoinSet::new(), old_clients: Vec::new(), proxy, clusters };
        stage.until("/v1/topics?search=sensor&limit=0", |page| page["total"] == 1_000);
        stage.until("/v1/status", |status| {
            status["virtual_clusters"][0]["active"] == "primary"
                && status["clusters"][1]["offsets_age_s"].is_number()
        });
        stage
    }

    /// Writes to a topic, and commits offset 0 for the group of the same name.
    async fn leave_unread(&self, name: &str) {
        let producer = Producer::start(ProducerConfig::new(client(&self.proxy, "loader"), name));
        for _ in 0..UNREAD {
            let delivery = producer.queue(0, record()).await.expect("queued");
            timeout(LIMIT, delivery).await.expect("in time").expect("acknowledged");
        }
        producer.close(LIMIT).await.expect("closed");
        commit_start(&mut connect(self.proxy.ports[0]), name, name, 1);
    }

    pub(crate) fn servers(&self, cluster: usize) -> String {
        servers(&self.clusters[cluster])
    }

    pub(crate) fn until(&self, path: &str, good: impl Fn(&Value) -> bool) -> Value {
        until(&self.proxy, path, good)
    }
}

fn client(proxy: &Proxy, id: &str) -> ClientConfig {
    ClientConfig::new([proxy.bootstrap()]).client_id(id)
}

pub(crate) fn run_application(
    applications: &mut JoinSet<()>,
    proxy: &Proxy,
    [topic, producer, group]: [&str; 3],
) {
    let producer = Producer::start(ProducerConfig::new(client(proxy, producer), topic));
    applications.spawn(async move {
        let mut ticks = interval(Duration::from_millis(25));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        for partition in (0..3).cycle() {
            ticks.tick().await;
            drop(producer.queue(partition, record()).await);
        }
    });
    let mut config = ConsumerConfig::new(client(proxy, &format!("{group}-1")), group, topic);
    (config.commit_interval, config.heartbeat_interval) =
        (Duration::from_millis(500), Duration::from_millis(500));
    let mut consumer = Consumer::start(config);
    applications.spawn(async move {
        loop {
            consumer.next().await;
        }
    });
}

/// Commits offset 0 of the first partitions.
pub(crate) fn commit_start(stream: &mut TcpStream, group: &str, topic: &str, partitions: i32) {
    let partition = |index: i32| Struct::new().with("PartitionIndex", index).with("CommittedOffset", 0);
    let topic = Struct::new()
        .with("Name", topic)
        .with("Partitions", (0..partitions).map(partition).collect::<Vec<_>>());
    let commit = Struct::new()
        .with("GroupId", group)
        .with("GenerationIdOrMemberEpoch", -1)
        .with("Topics", vec![topic]);
    let committed = || {
        let answer = call(stream, "loader", (8, 7), &commit);
        let done =
            answer.structs("Topics").flat_map(|t| t.structs("Partitions")).any(|p| p.i16("ErrorCode") == 0);
        done.then_some(()).ok_or(format!("{answer:?}"))
    };
    block_in_place(|| wait_for(LIMIT, committed)).expect("a commit");
}

/// Sends a request as a viewer.
pub(crate) fn request(proxy: &Proxy, path: &str) -> TcpStream {
    request_as("viewer", proxy, path)
}

fn request_as(role: &str, proxy: &Proxy, path: &str) -> TcpStream {
    let mut stream = connect(proxy.admin);
    write!(stream, "GET {path} HTTP/1.0\r\nAuthorization: Bearer {role}-token\r\n\r\n")
        .expect("an open connection");
    stream
}

/// Waits for an answer of the admin API.
pub(crate) fn until(proxy: &Proxy, path: &str, good: impl Fn(&Value) -> bool) -> Value {
    until_as("viewer", proxy, path, good)
}

pub(crate) fn until_as(role: &str, proxy: &Proxy, path: &str, good: impl Fn(&Value) -> bool) -> Value {
    let look = || {
        let text = std::io::read_to_string(request_as(role, proxy, path)).map_err(|e| e.to_string())?;
        let body = text.split_once("\r\n\r\n").and_then(|(_, body)| serde_json::from_str(body).ok());
        body.filter(&good).ok_or(text)
    };
    block_in_place(|| wait_for(LIMIT, look)).unwrap_or_else(|e| panic!("{path}: {e}\n{}", proxy.log()))
}

pub(crate) async fn cluster(name: &str, brokers: usize) -> Cluster {
    Cluster::start(ClusterSpec::new(name, brokers)).await.expect("a sandbox")
}

/// A cluster in the configuration. A busy machine must not cause a failover.
pub(crate) fn servers(cluster: &Cluster) -> String {
    format!(
        "{{ bootstrap_servers: [{}], health: {{ timeout: 20s }} }}",
        cluster.bootstrap().replace(',', ", ")
    )
}

fn configuration(admin: u16, ports: &[u16], [primary, secondary, archive, edge]: [String; 4]) -> String {
    let (first, last, telemetry, partners) = (ports[0], ports[2], ports[3], ports[4]);
    format!(
        "admin: {{ listen: 127.0.0.1:{admin}, users_file: admin.users, audit_file: audit.log }}
clusters:
  primary: {primary}
  secondary: {secondary}
  archive: {archive}
  edge: {edge}
virtual_clusters:
  main:
    listen: 127.0.0.1:{first}-{last}
    chain: [primary, secondary]
    failover: {{ failback: manual }}
    usage: true
    advice: true
    limits: [{{ topic: orders, produce: 5MB/s }}, {{ principal: '*', connections: 500 }}]
    breakers: [{{ topic: 'pay*', when: {{ rate: 50MB/s }} }}]
  telemetry:
    listen: 127.0.0.1:{telemetry}
    chain: [archive]
    positions: one_log
    tls: {{ cert_file: telemetry.pem, key_file: telemetry.key }}
  partners:
    listen: 127.0.0.1:{partners}
    chain: [edge]
    tls: {{ cert_file: partners.pem, key_file: partners.key }}
    sasl: {{ mechanisms: [SCRAM-SHA-512], users_file: users.scram }}
    authorization: {{ acls_file: acls.yaml, super_users: [User:root] }}
"
    )
}

pub(crate) fn write_admins(directory: &Path) {
    let password = Some(Password::derive("correct hörse", b"salt".to_vec()));
    let alice = Admin { role: Role::Operator, password, token: Some(token_hash("operator-token")) };
    let victor = Admin { role: Role::Viewer, password: None, token: Some(token_hash("viewer-token")) };
    let admins = Admins([("alice".into(), alice), ("victor".into(), victor)].into());
    fs::write(directory.join("admin.users"), admins.to_string()).expect("a writable directory");
}

fn write_files(directory: &Path) {
    let write =
        |name: &str, text: String| fs::write(directory.join(name), text).expect("a writable directory");
    write_admins(directory);
    write("acls.yaml", ACLS.into());
    let mut user = User::default();
    user.set(Credential::derive(Hash::Sha512, "secret", b"salt".to_vec(), 4096.try_into().expect("not 0")));
    let users = ["acme", "root"].into_iter().chain(ODD_NAMES).map(|name| (name.to_owned(), user.clone()));
    write("users.scram", Users(users.collect()).to_string());
    for (name, days) in [("telemetry", 200), ("partners", 12)] {
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
        params.not_after = time::OffsetDateTime::now_utc() + time::Duration::hours(days * 24 + 6);
        write(&format!("{name}.pem"), params.self_signed(&key).expect("a certificate").pem());
        write(&format!("{name}.key"), key.serialize_pem());
    }
}

fn record() -> Record {
    Record::now(None, Some(vec![0; 300].into()))
}

/// A connection that has fetched a topic with the version of Kafka 0.11.
pub(crate) fn old_consumer(port: u16, client_id: &str, topic: &str) -> TcpStream {
    let topic =
        Struct::new().with("Topic", topic).with("Partitions", vec![Struct::new().with("Partition", 0)]);
    let mut stream = connect(port);
    call(&mut stream, client_id, (1, 4), &Struct::new().with("ReplicaId", -1).with("Topics", vec![topic]));
    stream
}

/// Gives the advice something to find.
pub(crate) fn produce_with_weak_acks(stream: &mut TcpStream, client_id: &str) {
    let partition = Struct::new().with("Index", 0).with("Records", batch::encode(&[record()], Stamp::NONE));
    let topic = Struct::new().with("Name", "payments").with("PartitionData", vec![partition]);
    let body = Struct::new().with("Acks", 1).with("TimeoutMs", 30_000).with("TopicData", vec![topic]);
    call(stream, client_id, (0, 8), &body);
}

pub(crate) fn connect(port: u16) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("an open port");
    stream.set_read_timeout(Some(LIMIT)).expect("a socket");
    stream
}

fn call(stream: &mut TcpStream, client_id: &str, (key, version): (i16, i16), body: &Struct) -> Struct {
    stream
        .write_all(&encode_request(key, version, 1, Some(client_id), body).expect("a request"))
        .expect("sent");
    let mut size = [0; 4];
    stream.read_exact(&mut size).expect("an answer");
    let mut frame = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut frame).expect("an answer");
    decode_response(key, version, &frame.into()).expect("a valid answer").1
}
