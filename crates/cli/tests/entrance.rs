//! How clients get in: by server names on one port, through a load balancer, and not at all with what a port does not speak.

use crate::support::{BINARY, Proxy, Scratch};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use pointsman_sandbox::{Cluster, ClusterSpec};
use pointsman_testkit::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, Program, install},
    etcd::etcd_or_skip,
    fleet,
    kafka::free_ports,
    process::wait_for,
    skip::kafka_or_skip,
};
use pointsman_wire::value::{Struct, Value, decode_response, encode_request};
use rustls::{
    AlertDescription, ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};
use std::{
    fs,
    io::{self, Read, Write},
    net::TcpStream,
    path::Path,
    process::Command,
    sync::Arc,
    time::Duration,
};
use tokio::task::block_in_place;

const LIMIT: Duration = Duration::from_secs(180);
const METADATA: (i16, i16) = (3, 9);
/// A client far away, as its load balancer tells.
const FAR: &[u8] = b"PROXY TCP4 192.0.2.1 127.0.0.1 56324 9092\r\n";

/// Four doors of one process to a cluster of one broker, all behind a load balancer that may send headers.
struct Stage {
    proxy: Proxy,
    _cluster: Cluster,
    files: Scratch,
}

/// The doors, by their ports.
const NAMES: usize = 0;
const PLAIN: usize = 1;
const THROUGH: usize = 2;
const CERTIFIED: usize = 3;

impl Stage {
    async fn start() -> Self {
        Self::start_with(|text| text).await
    }

    /// `edit` changes the configuration.
    async fn start_with(edit: impl Fn(String) -> String) -> Self {
        let (files, cluster) =
            (Scratch::new(), Cluster::start(ClusterSpec::new("p", 1)).await.expect("a cluster"));
        cluster.create_topic("orders", 6, 1, &[]).expect("a topic");
        let names = ["kafka.test", "--proxy", "*.kafka.test", "--proxy", "127.0.0.1", "--client", "Billing"];
        let made =
            Command::new(BINARY).args(["certs", "--out"]).arg(&files.0).arg("--broker").args(names).output();
        assert!(made.expect("the binary").status.success());
        let (dir, servers, ports) = (files.0.display(), cluster.bootstrap(), free_ports(4).expect("ports"));
        let text = |admin| {
            let balancer = "proxy_protocol: { trusted: [127.0.0.0/8] }, chain: [p]";
            format!(
                "admin: {{ listen: 127.0.0.1:{admin} }}\nclusters: {{ p: {{ bootstrap_servers: [{servers}] }} }}\nvirtual_clusters:\n  \
                 names:\n    {{ listen: {{ sni: 127.0.0.1:{}, host: \"b{{slot}}.kafka.test\", bootstrap: kafka.test }}, slots: 3,\n      \
                 tls: {{ cert_file: {dir}/kafka.test.pem, key_file: {dir}/kafka.test.key }}, {balancer} }}\n  \
                 plain: {{ listen: 127.0.0.1:{}, {balancer} }}\n  \
                 through: {{ listen: 127.0.0.1:{}, mode: passthrough, {balancer} }}\n  \
                 certified: {{ listen: 127.0.0.1:{}, chain: [p], authorization: allow_everything,\n      \
                 tls: {{ cert_file: {dir}/kafka.test.pem, key_file: {dir}/kafka.test.key, client_ca_file: {dir}/ca.pem,\n      \
                 principal_mapping_rules: \"RULE:^.*CN=([^,]+).*$/$1/L\" }} }}\n",
                ports[NAMES], ports[PLAIN], ports[THROUGH], ports[CERTIFIED]
            )
        };
        let proxy = block_in_place(|| Proxy::start_on(ports.clone(), |admin| edit(text(admin))));
        block_in_place(|| proxy.wait_active("p", LIMIT));
        Self { proxy, _cluster: cluster, files }
    }

    fn connect(&self, door: usize) -> TcpStream {
        let stream = TcpStream::connect(("127.0.0.1", self.proxy.ports[door])).expect("it listens");
        stream.set_read_timeout(Some(LIMIT)).expect("it is open");
        stream
    }

    /// What a client over TLS is told of the brokers when it calls for this host.
    fn ask_named(&self, host: &str, before: &[u8]) -> io::Result<Vec<String>> {
        let mut stream = self.connect(NAMES);
        stream.write_all(before)?;
        ask(&mut self.secured(stream, host, None))
    }

    /// Makes a TLS connection to this host, with a certificate if one is named.
    fn secured(
        &self,
        stream: TcpStream,
        host: &str,
        own: Option<&str>,
    ) -> StreamOwned<ClientConnection, TcpStream> {
        let read = |name: &str| fs::read(self.files.0.join(name)).expect(name);
        let certificate = |name: &str| CertificateDer::from_pem_slice(&read(name)).expect("a certificate");
        let mut roots = RootCertStore::empty();
        roots.add(certificate("ca.pem")).expect("a root");
        let config = ClientConfig::builder_with_provider(Arc::new(default_provider()));
        let config =
            config.with_safe_default_protocol_versions().expect("versions").with_root_certificates(roots);
        let config = match own {
            None => config.with_no_client_auth(),
            Some(own) => {
                let key = PrivateKeyDer::from_pem_slice(&read(&format!("{own}.key"))).expect("a key");
                let chain = vec![certificate(&format!("{own}.pem"))];
                config.with_client_auth_cert(chain, key).expect("a pair")
            }
        };
        let name = ServerName::try_from(host.to_owned()).expect("a name");
        StreamOwned::new(ClientConnection::new(Arc::new(config), name).expect("a session"), stream)
    }

    /// Sends this, and reads until the connection ends.
    fn send(&self, door: usize, bytes: &[u8]) -> Vec<u8> {
        let (mut stream, mut answer) = (self.connect(door), Vec::new());
        stream.write_all(bytes).expect("written");
        // An end by a reset is one too.
        let _ = stream.read_to_end(&mut answer);
        answer
    }

    /// Waits until a virtual cluster has counted this many closed connections with this reason.
    fn until_closed(&self, name: &str, reason: &str, count: usize) {
        let labels = format!(r#"virtual_cluster="{name}",reason="{reason}""#);
        self.proxy.until_metric(&format!("pointsman_connections_closed_total{{{labels}}} {count}"));
    }
}

/// The addresses of the brokers, by Metadata.
fn ask(stream: &mut (impl Read + Write)) -> io::Result<Vec<String>> {
    let (key, version) = METADATA;
    let body = Struct::new().with("Topics", Value::Null);
    stream.write_all(&encode_request(key, version, 7, Some("test"), &body).expect("a request"))?;
    let mut size = [0; 4];
    stream.read_exact(&mut size)?;
    let mut frame = vec![0; usize::try_from(u32::from_be_bytes(size)).expect("small")];
    stream.read_exact(&mut frame)?;
    let (_, answer) = decode_response(key, version, &Bytes::from(frame)).expect("an answer");
    Ok(answer.structs("Brokers").map(|b| format!("{}:{}", b.str("Host"), b.int("Port"))).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_port_has_a_name_for_each_slot_and_refuses_others() {
    let stage = Stage::start().await;
    let port = stage.proxy.ports[NAMES];
    let advertised: Vec<String> = (0..3).map(|slot| format!("b{slot}.kafka.test:{port}")).collect();
    // The last one sends no name: any slot serves every partition.
    for host in ["kafka.test", "b0.kafka.test", "B2.kafka.test", "127.0.0.1"] {
        assert_eq!(stage.ask_named(host, b"").expect(host), advertised, "{host}");
    }
    for host in ["b3.kafka.test", "other.test"] {
        let refused = stage.ask_named(host, b"").expect_err(host);
        let alert = refused.get_ref().and_then(|e| e.downcast_ref::<rustls::Error>());
        assert_eq!(
            alert,
            Some(&rustls::Error::AlertReceived(AlertDescription::UnrecognisedName)),
            "{refused}"
        );
        stage.proxy.until_logged(&["WARN", "virtual_cluster=names", &format!("{host:?}"), "unknown_host"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_port_does_not_speak_is_closed_with_a_line_that_says_just_that() {
    let stage = Stage::start().await;
    let (key, version) = METADATA;
    let request =
        encode_request(key, version, 7, None, &Struct::new().with("Topics", Value::Null)).expect("a request");
    let hello = [22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3];
    let cases: [(usize, &[u8], &str, &str); 5] = [
        (NAMES, &request, "names", "this port speaks TLS, and the client does not"),
        (NAMES, b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", "names", "the client speaks HTTP"),
        (PLAIN, b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", "plain", "the client speaks HTTP"),
        (PLAIN, b"POST / HTTP/1.1\r\nHost: x\r\n\r\n", "plain", "the client speaks HTTP"),
        (PLAIN, &hello, "plain", "the client speaks TLS, and this port does not"),
    ];
    for (door, bytes, name, expected) in cases {
        assert_eq!(stage.send(door, bytes), b"", "{expected}");
        stage.proxy.until_logged(&["WARN", &format!("virtual_cluster={name}"), expected]);
    }
    stage.until_closed("names", "not_tls", 2);
    stage.until_closed("plain", "not_kafka", 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trusted_load_balancer_says_where_clients_come_from_on_every_kind_of_port() {
    let stage = Stage::start().await;
    for door in [PLAIN, THROUGH] {
        let mut stream = stage.connect(door);
        stream.write_all(FAR).expect("written");
        assert_eq!(ask(&mut stream).expect("served").len(), 1, "the header is not taken for a request");
        assert_eq!(ask(&mut stage.connect(door)).expect("served without a header").len(), 1);
    }
    assert_eq!(stage.ask_named("b1.kafka.test", FAR).expect("served").len(), 3);
    // The log has the client's own address.
    let wrong = [FAR, b"\x7f\xff\xff\xff"].concat();
    assert_eq!(stage.send(PLAIN, &wrong), b"");
    stage.proxy.until_logged(&["peer=192.0.2.1:56324", "via=127.0.0.1:", "bad_request"]);
    // A broken header ends the connection, and is counted.
    for door in [NAMES, PLAIN, THROUGH] {
        assert_eq!(stage.send(door, b"PROXY TCP4 somewhere 127.0.0.1 1 2\r\n"), b"");
    }
    stage
        .proxy
        .until_logged(&["virtual_cluster=through", "a load balancer sends a broken PROXY protocol header"]);
    for name in ["names", "plain", "through"] {
        stage.until_closed(name, "proxy_header", 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_log_say_who_a_client_with_a_certificate_is() {
    let stage = Stage::start().await;
    let mut client = stage.secured(stage.connect(CERTIFIED), "kafka.test", Some("Billing"));
    assert_eq!(ask(&mut client).expect("served").len(), 1);
    let status = stage.proxy.status();
    let all = status["virtual_clusters"].as_array().expect("virtual clusters");
    let certified = all.iter().find(|v| v["name"] == "certified").expect("it is listed");
    let expected =
        serde_json::json!([{ "principal": "billing", "mechanism": "certificate", "connections": 1 }]);
    assert_eq!(certified["principals"], expected);
    client.write_all(&[0x7f, 0xff, 0xff, 0xff]).expect("written");
    stage.proxy.until_logged(&[
        "virtual_cluster=certified",
        "principal=\"billing\"",
        "mechanism=\"certificate\"",
        "bad_request",
    ]);
    // Without a certificate there is no handshake.
    ask(&mut stage.secured(stage.connect(CERTIFIED), "kafka.test", None)).expect_err("refused");
    stage.proxy.until_logged(&["virtual_cluster=certified", "tls_failed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_client_certificate_is_refused_logged_and_counted() {
    let stage = Stage::start().await;
    // given a certificate with one wrong bit in its signature
    let path = |name: &str| stage.files.0.join(name);
    let pem = fs::read(path("Billing.pem")).expect("a file");
    let mut der = CertificateDer::from_pem_slice(&pem).expect("a certificate").to_vec();
    *der.last_mut().expect("a signature") ^= 1;
    let pem = format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der));
    fs::write(path("damaged.pem"), pem).expect("written");
    fs::copy(path("Billing.key"), path("damaged.key")).expect("copied");
    let ask_as = |own| ask(&mut stage.secured(stage.connect(CERTIFIED), "kafka.test", Some(own)));
    // when
    ask_as("damaged").expect_err("refused");
    // then
    stage.proxy.until_logged(&["WARN", "virtual_cluster=certified", "tls_failed"]);
    stage.until_closed("certified", "tls_failed", 1);
    assert_eq!(ask_as("Billing").expect("served").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_stays_when_its_file_breaks_and_status_and_log_say_so() {
    let stage = Stage::start().await;
    let certificate = || stage.proxy.status()["certificates"][0].clone();
    // when, before any client has connected
    fs::write(certificate()["file"].as_str().expect("a path"), "").expect("written");
    // then
    let noticed = || {
        let mut client = stage.secured(stage.connect(CERTIFIED), "kafka.test", Some("Billing"));
        ask(&mut client).expect("served");
        let (note, log) = (certificate()["note"].to_string(), stage.proxy.log());
        let is_named = [&note, &log].iter().all(|text| text.contains("kafka.test.pem has no certificate"));
        if is_named { Ok(()) } else { Err(note + &log) }
    };
    block_in_place(|| wait_for(LIMIT, noticed)).expect("status and log name the file");
    assert_eq!(certificate()["expires_at_ms"], 0);
}

/// Java, with its own table of hosts: the names lead nowhere else.
fn java_with_hosts(hosts: &Path) -> Result<Program, String> {
    let command = install(ClientKind::Java)?.command();
    let table = format!("-Djdk.net.hosts.file={}", hosts.display());
    let args = std::iter::once(table.into()).chain(command.get_args().map(Into::into)).collect();
    Ok(Program::Native(command.get_program().into(), args))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka"]
async fn a_java_client_finds_every_slot_by_its_name() {
    if kafka_or_skip("a_java_client_finds_every_slot_by_its_name").is_none() {
        return;
    }
    let stage = Stage::start().await;
    let hosts = stage.files.0.join("hosts");
    let names = "localhost kafka.test b0.kafka.test b1.kafka.test b2.kafka.test";
    fs::write(&hosts, format!("127.0.0.1 {names}\n")).expect("a writable directory");
    let program = java_with_hosts(&hosts).expect("a client");
    let bootstrap = format!("kafka.test:{}", stage.proxy.ports[NAMES]);
    let mut spec = DriverSpec::new(Mode::Produce, "java-names", &bootstrap, "orders");
    let ca = stage.files.0.join("ca.pem").display().to_string();
    let settings =
        [("security.protocol", "SSL"), ("ssl.truststore.type", "PEM"), ("ssl.truststore.location", &ca)];
    spec.settings.extend(settings.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let acknowledged = |events: &[Event]| events.iter().filter(|e| matches!(e, Event::Ack { .. })).count();
    block_in_place(|| {
        let driver = Driver::start(&program, &spec).expect("it starts");
        driver
            .wait(LIMIT, |events| acknowledged(events) >= 12)
            .unwrap_or_else(|e| panic!("{e}\n{}", stage.proxy.log()));
        let events = driver.finish(LIMIT);
        assert!(!events.iter().any(|e| matches!(e, Event::Err { .. })), "{events:?}");
    });
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn server_names_combine_with_the_hosts_of_zones_and_instances() {
    let test = "server_names_combine_with_the_hosts_of_zones_and_instances";
    let Some(etcd) = block_in_place(|| etcd_or_skip(test)).map(|etcd| [etcd]) else { return };
    let state = fleet::state(&etcd, fleet::host(0), "advertise: 'b{slot}-one.kafka.test'");
    let zones =
        "slots: 3, zones: { far: { networks: [192.0.2.0/24], advertise: 'b{slot}-far.kafka.test' } },";
    let edit = |text: String| {
        format!("state: {state}\n{}", text.replace("slots: 3,", zones).replace("mode: passthrough,", ""))
    };
    let stage = Stage::start_with(edit).await;
    let slots = |of| {
        Vec::from_iter((0..3).map(|slot| format!("b{slot}-{of}.kafka.test:{}", stage.proxy.ports[NAMES])))
    };

    for host in ["kafka.test", "b1.kafka.test", "b2-one.kafka.test", "b2-far.kafka.test"] {
        for (header, of) in [(&b""[..], "one"), (FAR, "far")] {
            stage.proxy.until(|| match stage.ask_named(host, header) {
                Ok(found) if found == slots(of) => Ok(()),
                other => Err(format!("{host}: {other:?}")),
            });
        }
    }
    for host in ["b3-one.kafka.test", "b3-far.kafka.test", "b0-two.kafka.test"] {
        stage.ask_named(host, b"").expect_err(host);
    }
}
