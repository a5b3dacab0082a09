//! Clusters of a Conduktor Gateway.

use super::{
    others::{Scratch, made},
    *,
};
use pointsman_core::{
    access::auth::Mechanism,
    config::{Login, SecretSource, ServerNameRule},
};

const CLUSTERS: &str = r#"
config:
  failover:
    bootstrap.servers: b0.example.com:9092
    security.protocol: SASL_PLAINTEXT
    sasl.mechanism: SCRAM-SHA-512
    sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required username="me" password="${B_SECRET}";
    gateway.roles: failover
  main:
    bootstrap.servers: a0.example.com:9092, a1.example.com:9092
    security.protocol: SASL_SSL
    ssl.truststore.type: PEM
    ssl.truststore.location: /etc/ca.pem
    ssl.endpoint.identification.algorithm: ''
    sasl.mechanism: PLAIN
    sasl.jaas.config: org.apache.kafka.common.security.plain.PlainLoginModule required username="KEY" password="hunter2";
    request.timeout.ms: 20000
"#;

#[test]
fn clusters_of_a_gateway_become_a_chain_without_its_secrets() {
    let file = Scratch::new("conduktor", CLUSTERS);
    let of = |advertise| made(&ConvertFrom::Conduktor(file.0.clone()), advertise);

    assert!(of(None).map(|_| ()).expect_err("a name is missing").contains("add --advertise NAME"));
    let (config, Converted { text, missed, .. }) =
        of(Some("k.example.com")).unwrap_or_else(|e| panic!("{e}"));

    let main = &config.virtual_clusters[0];
    assert_eq!((main.listen(), &*main.advertise), ("0.0.0.0:6969".into(), "k.example.com"));
    assert_eq!(main.chain.iter().map(|name| &**name).collect::<Vec<_>>(), ["main", "failover"]);
    assert!(!main.failover.automatic, "as there");
    assert_eq!(config.admin.listen.port(), 8888);
    assert_eq!(servers(&config, 0), ["a0.example.com:9092", "a1.example.com:9092"]);
    let tls = config.clusters[0].access.tls.as_ref().expect("TLS");
    assert_eq!(
        (tls.ca_file.as_deref(), &tls.server_name),
        (Some(Path::new("/etc/ca.pem")), &ServerNameRule::Any)
    );
    let login = |cluster: usize| {
        let sasl = config.clusters[cluster].access.sasl.as_ref().expect("a login");
        let Login::Password { username, password: SecretSource::Env(name) } = &sasl.login else {
            panic!("{sasl:?}")
        };
        (sasl.mechanism, username.as_str(), name.as_str())
    };
    let [plain, scram] =
        ["PLAIN", "SCRAM-SHA-512"].map(|name| Mechanism::ALL.into_iter().find(|m| m.name() == name));
    assert_eq!(login(0), (plain.expect("it"), "KEY", "KAFKA_MAIN_PASSWORD"));
    assert_eq!(login(1), (scram.expect("it"), "me", "B_SECRET"));
    assert!(missed[0].contains("set the environment variable KAFKA_MAIN_PASSWORD"), "{missed:?}");
    assert!(!text.contains("hunter2") && text.contains("request.timeout.ms of main (line 17)"), "{text}");
}

#[test]
fn what_java_alone_reads_is_named_and_other_files_are_refused() {
    let environment = "KAFKA_BOOTSTRAP_SERVERS=k:9092\nKAFKA_SECURITY_PROTOCOL=SSL\nKAFKA_SSL_TRUSTSTORE_LOCATION=t.jks\n\
                       KAFKA_SSL_TRUSTSTORE_PASSWORD=hunter2\nGATEWAY_ADVERTISED_HOST=g.example.com\nGATEWAY_PORT_START=7000\n\
                       GATEWAY_PORT_COUNT=3\nGATEWAY_SECURITY_PROTOCOL=SASL_SSL\n";
    let file = Scratch::new("conduktor-env", environment);
    let (config, Converted { text, missed, .. }) =
        made(&ConvertFrom::Conduktor(file.0.clone()), None).unwrap_or_else(|e| panic!("{e}"));
    assert_eq!(config.virtual_clusters[0].listen(), "0.0.0.0:7000-7002");
    assert!(missed[0].starts_with("ssl.truststore.location of main (line 3): neither PEM"), "{missed:?}");
    assert!(!text.contains("hunter2") && text.contains("GATEWAY_SECURITY_PROTOCOL (line 8)"), "{text}");

    let file = Scratch::new("conduktor-p12", &environment.replace(".jks", ".p12"));
    let text = made(&ConvertFrom::Conduktor(file.0.clone()), None).unwrap_or_else(|e| panic!("{e}")).1.text;
    assert!(
        text.contains("ca_password: { env: KAFKA_MAIN_TRUSTSTORE_PASSWORD }") && !text.contains("hunter2"),
        "{text}"
    );

    let other = Scratch::new("conduktor-other", "a: 1\n");
    let error = made(&ConvertFrom::Conduktor(other.0.clone()), None).map(|_| ()).expect_err("no cluster");
    assert!(error.contains("expected `config` with clusters"), "{error}");
}

/// Whatever a file says, it becomes a configuration without its password, or an error without it.
#[test]
fn no_damaged_file_is_a_panic_or_gives_the_password_away() {
    let (mut seed, mut made) = (7_u64, 0);
    let mut below = |most: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(seed >> 33).expect("31 bits") % most
    };
    for _ in 0..2_000 {
        let mut bytes = CLUSTERS.as_bytes().to_vec();
        for _ in 0..=below(3) {
            let (at, from) = (below(bytes.len()), below(bytes.len()));
            bytes[at] = bytes[from];
        }
        let text = String::from_utf8(bytes).expect("ASCII");
        let file = Path::new("f");
        let message = match of_gateways(&text, file, Some("k")).and_then(|found| choose(found, None, file)) {
            Ok(converted) => {
                made += 1;
                converted.text + &converted.missed.concat()
            }
            Err(error) => error,
        };
        assert!(!message.contains("hunter2"), "{text}\n{message}");
    }
    assert!(made > 500, "{made}");
}
