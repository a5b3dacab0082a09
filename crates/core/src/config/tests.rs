//! Tests of the configuration: the documented examples, the defaults, and the exact words of every kind of fault.

use super::*;
use std::path::Path;

mod env;
mod faults;
mod manual;
mod probe;
mod replication;
mod routes;
mod zones;

/// The smallest file with two clusters and automatic failover.
const SMALL: &str = "\
clusters:
  primary:   { bootstrap_servers: [kafka-a0:9092, kafka-a1:9092, kafka-a2:9092] }
  secondary: { bootstrap_servers: [kafka-b0:9092, kafka-b1:9092, kafka-b2:9092] }
virtual_clusters:
  main:
    listen: 0.0.0.0:9092-9096          # one port per slot; bootstrap from any of them
    advertise: kafka.example.com
    chain: [primary, secondary]
";

fn parse(text: &str) -> Result<Config, ConfigErrors> {
    Config::parse(text, "pointsman.yaml", Path::new("/etc/pointsman"))
}

fn address(host: &str) -> Address {
    Address { host: host.into(), port: 9092 }
}

#[test]
fn the_small_example_has_the_documented_defaults() {
    let config = parse(SMALL).expect("the example of the documentation");

    let cluster = |name: &str, hosts: [&str; 3]| ClusterConfig {
        name: name.into(),
        bootstrap: Bootstrap::Static(hosts.map(address).to_vec()),
        region: None,
        produce: None,
        health: HealthConfig {
            probe: ProbeKind::Kafka,
            interval: Duration::from_millis(500),
            edge_interval: Duration::from_millis(50),
            jitter: Duration::ZERO,
            timeout: Duration::from_secs(1),
            unhealthy_after: 3,
            healthy_after: 2,
            quorum: Quorum::Majority,
            forget_after: None,
        },
        health_listeners: Vec::new(),
        access: ClusterAccess::default(),
    };
    let expected = Config {
        admin: SocketAddr::from(([127, 0, 0, 1], 9901)).into(),
        metrics: None,
        state: StateConfig::Default("/etc/pointsman/pointsman.yaml".into()),
        log: LogConfig::default(),
        limits: LimitsConfig::default(),
        readiness: Default::default(),
        clusters: vec![
            cluster("primary", ["kafka-a0", "kafka-a1", "kafka-a2"]),
            cluster("secondary", ["kafka-b0", "kafka-b1", "kafka-b2"]),
        ],
        virtual_clusters: vec![VirtualClusterConfig {
            name: "main".into(),
            mode: Mode::Kafka,
            bind: IpAddr::from([0, 0, 0, 0]),
            ports: (9092, 9096),
            slots: 5,
            advertise: "kafka.example.com".into(),
            unrouted: Vec::new(),
            routes: Vec::new(),
            chain: vec!["primary".into(), "secondary".into()],
            failover: FailoverConfig {
                automatic: true,
                failback: Failback::Automatic,
                hold: Duration::from_secs(30),
                catch_up: Duration::ZERO,
                consumer_drain: Duration::from_secs(2),
                transaction_wait: Duration::from_secs(10),
                unavailable_after: None,
            },
            replication: Replication::None,
            copy: CopyConfig::default(),
            positions: Positions::SwitchPoint,
            max_connections: None,
            traffic: Default::default(),
            security: Security::default(),
        }],
    };
    assert_eq!(config, expected);
}

#[test]
fn the_admin_api_may_be_an_address_alone() {
    let listen = |admin: &str| {
        parse(&format!("admin: {admin}\n{SMALL}")).map(|config| config.admin.listen.to_string())
    };
    assert_eq!(listen("127.0.0.1:9000").as_deref(), Ok("127.0.0.1:9000"));
    assert!(listen("0.0.0.0:9000").is_err(), "it has no users");
    let open = parse(&format!("admin: {{ listen: 0.0.0.0:9000, users_file: u }}\n{SMALL}")).expect("users");
    assert!(
        open.warnings()
            .iter()
            .any(|w| w.starts_with("admin: passwords and tokens cross the network in clear text"))
    );
}

#[test]
fn every_key_of_this_release_is_read() {
    let config = parse(
        "
admin: { listen: '[::]:9000', tls: { cert_file: a.pem, key_file: a.key }, users_file: admin.users, audit_file: /var/log/a }
log: { format: json }
metrics: { listen: 0.0.0.0:9902 }
state: { file: /var/lib/pointsman/state.json }
clusters:
  srv:
    bootstrap_servers: { srv: _kafka._tcp.example.com, refresh: 10s, resolver: 127.0.0.1:5353 }
    health: { probe: tcp, edge_interval: 20ms, timeout: 1m, forget_after: 1h, quorum: 7 }
  file:
    bootstrap_servers: { file: servers.txt, refresh: 500ms }
    health:
      probe: { http: { port: 8081, path: /schemas/types } }
      interval: 20ms
      unhealthy_after: 1
      healthy_after: 5
virtual_clusters:
  main:
    mode: kafka
    listen: 127.0.0.1:9092
    slots: 8
    chain: [srv, file]
    failover: { automatic: false, scope: cluster, failback: manual, hold: 0s, consumer_drain: 500ms }
    positions: earliest
  other: { listen: '[::1]:9092', chain: [file] }
  mirrored: { listen: '[::1]:9099', chain: [srv, file], replication: identical_offsets, failover: { catch_up: 2s } }
",
    )
    .expect("a valid configuration");

    let AdminConfig { listen, tls, users_file, audit_file } = &config.admin;
    assert_eq!(listen.to_string(), "[::]:9000");
    assert_eq!(tls.as_ref().map(|tls| &*tls.key_file), Some(Path::new("/etc/pointsman/a.key")));
    let files = [users_file, audit_file].map(|file| file.as_deref().and_then(Path::to_str));
    assert_eq!(files, [Some("/etc/pointsman/admin.users"), Some("/var/log/a")]);
    assert_eq!(config.log.format, LogFormat::Json);
    assert_eq!(config.metrics.map(|m| m.listen.to_string()).as_deref(), Some("0.0.0.0:9902"));
    assert_eq!(config.state, StateConfig::File("/var/lib/pointsman/state.json".into()));
    let [srv, file] = &config.clusters[..] else { panic!("expected two clusters") };
    let resolver = Some(SocketAddr::from(([127, 0, 0, 1], 5353)));
    let refresh = Duration::from_secs(10);
    assert_eq!(srv.bootstrap, Bootstrap::Srv { name: "_kafka._tcp.example.com".into(), refresh, resolver });
    assert_eq!((&srv.health.probe, srv.health.quorum), (&ProbeKind::Tcp, Quorum::AtLeast(7)));
    assert_eq!(srv.health.edge_interval, Duration::from_millis(20));
    assert_eq!(srv.health.timeout, Duration::from_secs(60));
    assert_eq!(srv.health.forget_after, Some(Duration::from_secs(3600)));
    let refresh = Duration::from_millis(500);
    assert_eq!(file.bootstrap, Bootstrap::File { path: "/etc/pointsman/servers.txt".into(), refresh });
    assert_eq!(
        file.health.probe,
        ProbeKind::Http { port: 8081, path: "/schemas/types".into(), status: (200, 299), tls: None }
    );
    assert_eq!(file.health.edge_interval, Duration::from_millis(20), "never above the interval");
    assert_eq!((file.health.unhealthy_after, file.health.healthy_after), (1, 5));
    let [main, other, mirrored] = &config.virtual_clusters[..] else { panic!("expected three") };
    assert_eq!((main.ports, main.slots, &*main.advertise), ((9092, 9092), 8, "127.0.0.1"));
    assert_eq!((main.failover.automatic, main.failover.failback), (false, Failback::Manual));
    assert_eq!(main.failover.hold, Duration::ZERO);
    assert_eq!(main.failover.consumer_drain, Duration::from_millis(500));
    assert_eq!((main.positions, other.positions), (Positions::Earliest, Positions::SwitchPoint));
    assert_eq!((main.replication, main.failover.catch_up), (Replication::None, Duration::ZERO));
    assert_eq!(
        (mirrored.replication, mirrored.positions),
        (Replication::IdenticalOffsets, Positions::Committed)
    );
    assert_eq!(mirrored.failover.catch_up, Duration::from_secs(2));
    assert_eq!((&*other.advertise, other.slots), ("::1", 3), "a file may name any number; 3 are assumed");
}

#[test]
fn with_one_port_slots_can_have_names_of_their_own() {
    let hosts = |advertise: &str| -> Vec<String> {
        let one = SMALL.replace("9092-9096", "9092").replace("kafka.example.com", advertise);
        let slots = parse(&one).expect("a valid configuration").virtual_clusters[0].slot_addresses();
        slots.iter().map(ToString::to_string).collect()
    };
    let names = ["b0.kafka.example.com:9092", "b1.kafka.example.com:9092", "b2.kafka.example.com:9092"];
    assert_eq!(hosts("'b{slot}.kafka.example.com'"), names);
    assert_eq!(hosts("'10.0.0.1{slot}'"), ["10.0.0.10:9092", "10.0.0.11:9092", "10.0.0.12:9092"]);
    let range = SMALL.replace("kafka.example.com", "'b{slot}.k'");
    let slots = parse(&range).expect("a valid configuration").virtual_clusters[0].slot_addresses();
    assert_eq!(slots[4].to_string(), "b4.k:9096");
}

#[test]
fn slots_have_server_names_on_one_port_which_may_be_another_one_outside() {
    let listen = "listen: { sni: 0.0.0.0:9093, host: 'B{slot}.kafka.example.com', bootstrap: kafka.example.com, port: 443 }\n    \
                  tls: { cert_file: c, key_file: k }\n    proxy_protocol: { trusted: [0.0.0.0/0] }";
    let text =
        SMALL.replace("listen: 0.0.0.0:9092-9096", listen).replace("    advertise: kafka.example.com\n", "");
    let of = |text: &str| parse(text).expect("a valid configuration");
    let (config, inside) = (of(&text), of(&text.replace(", port: 443", "").replace("0.0.0.0/0", "10.0.0.1")));
    let advertised = |config: &Config| config.virtual_clusters[0].slot_addresses()[2].to_string();
    assert_eq!(advertised(&config), "b2.kafka.example.com:443");
    assert_eq!(advertised(&inside), "b2.kafka.example.com:9093");
    assert_eq!(inside.warnings(), Vec::<String>::new());
    assert!(config.warnings()[0].contains("every client may claim any address"), "{:?}", config.warnings());
}

#[test]
fn slots_at_one_address_are_warned_of() {
    let warnings = |text: &str| parse(text).expect("a valid configuration").warnings();
    let one = SMALL.replace("9092-9096", "9092");
    let warned = warnings(&one);
    let expected =
        "virtual_clusters.main: 3 slots share the address kafka.example.com:9092: kafkajs loses records";
    assert_eq!(warned.len(), 1);
    assert!(warned[0].starts_with(expected), "{warned:?}");
    for fine in [
        SMALL.to_owned(),
        one.replace("    chain:", "    slots: 1\n    chain:"),
        one.replace("kafka.example.com", "'b{slot}.kafka.example.com'"),
        one.replace("    advertise: kafka.example.com\n", "    mode: passthrough\n")
            .replace(", kafka-a1:9092, kafka-a2:9092", "")
            .replace(", kafka-b1:9092, kafka-b2:9092", ""),
    ] {
        assert_eq!(warnings(&fine), Vec::<String>::new(), "{fine}");
    }
}

#[test]
fn what_one_log_does_not_do_yet_is_warned_of() {
    let config = parse(&format!("{SMALL}    positions: one_log\n")).expect("a valid configuration");
    assert_eq!(config.virtual_clusters[0].positions, Positions::OneLog);
    let expected = "virtual_clusters.main.positions: one_log is not tested with ";
    assert!(config.warnings()[0].starts_with(expected), "{:?}", config.warnings());
}

#[test]
fn server_names_that_java_does_not_send_are_warned_of() {
    let warnings = |host: &str, bootstrap: &str| {
        let listen = format!("{{ sni: 0.0.0.0:9093, host: '{host}', bootstrap: {bootstrap} }}");
        let main = format!("main: {{ mode: passthrough, listen: {listen}, chain: [p] }}");
        let cluster = "p: { bootstrap_servers: [k:1], health: { probe: tcp } }";
        let text = format!("clusters: {{ {cluster} }}\nvirtual_clusters: {{ {main} }}\n");
        parse(&text).expect("a valid configuration").warnings()
    };
    assert_eq!(warnings("b{slot}.k.example", "k.example"), Vec::<String>::new());
    for (host, bootstrap, short) in
        [("b{slot}", "k.example", "b{slot}"), ("b{slot}.k", "k", "k"), ("b{slot}", "k", "b{slot}, k")]
    {
        let warned = warnings(host, bootstrap);
        let start =
            format!("virtual_clusters.main.listen: server names without a dot: {short}; Java clients");
        assert!(warned.len() == 1 && warned[0].starts_with(&start), "{warned:?}");
    }
}

#[test]
fn every_key_of_passthrough_is_read() {
    let config = parse(
        "
clusters:
  a:
    bootstrap_servers: [a0:1, a1:1, a2:1]
    health_listeners: [127.0.0.1:9101, '[::1]:9101']
    health: { probe: { http: { port: 8081, status: 200-204 } }, jitter: 100ms }
  b:
    bootstrap_servers: { file: b.txt }
    health:
      probe:
        http:
          port: 8082
          tls: { ca_file: ca.pem, cert_file: /p.pem, key_file: p.key, server_name: registry.example.com }
virtual_clusters:
  ports:
    mode: passthrough
    listen: 0.0.0.0:9092-9094
    chain: [a, b]
  names:
    mode: passthrough
    listen: { sni: 0.0.0.0:9095, host: 'B{slot}.kafka.example.com', bootstrap: Kafka.example.com }
    slots: 4
    chain: [a, b]
    failover: { scope: broker }
    on_switch: { drain: 10s }
    connect_timeout: 500ms
    idle_timeout: 1h
    outliers: { failures: 1, eject_for: 10s, max_ejected: 0 }
",
    )
    .expect("a valid configuration");

    let a = &config.clusters[0];
    assert_eq!(
        a.health_listeners.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["127.0.0.1:9101", "[::1]:9101"]
    );
    let http = |port, status, tls| ProbeKind::Http { port, path: "/".into(), status, tls };
    assert_eq!(a.health.probe, http(8081, (200, 204), None));
    let tls = ClientTls {
        ca_file: Some("/etc/pointsman/ca.pem".into()),
        identity: Some(("/p.pem".into(), "/etc/pointsman/p.key".into())),
        server_name: ServerNameRule::Named("registry.example.com".into()),
        ..ClientTls::default()
    };
    let b = &config.clusters[1].health.probe;
    assert_eq!(*b, http(8082, (200, 299), Some(tls)));
    assert_eq!(
        (a.health.probe.to_string(), b.to_string()),
        ("http :8081/ status 200-204".into(), "https :8082/".into())
    );
    assert_eq!(a.health.jitter, Duration::from_millis(100));
    let [ports, names] = &config.virtual_clusters[..] else { panic!("expected two virtual clusters") };
    assert_eq!((ports.slots, ports.mode.passthrough()), (3, Some(&Passthrough::default())));
    let advertised =
        |v: &VirtualClusterConfig| v.slot_addresses().iter().map(ToString::to_string).collect::<Vec<_>>();
    assert_eq!(advertised(ports), ["0.0.0.0:9092", "0.0.0.0:9093", "0.0.0.0:9094"]);
    let sni = SniNames {
        host: "b{slot}.kafka.example.com".into(),
        bootstrap: "kafka.example.com".into(),
        port: None,
        instance: None,
    };
    let expected = Passthrough {
        sni: Some(sni),
        scope: Scope::Broker,
        on_switch: OnSwitch::Drain(Duration::from_secs(10)),
        connect_timeout: Duration::from_millis(500),
        idle_timeout: Duration::from_secs(3600),
        outliers: OutlierRules { failures: 1, eject_for: Duration::from_secs(10), max_ejected: 0 },
    };
    assert_eq!(names.mode, Mode::Passthrough(expected));
    assert_eq!(advertised(names)[3], "b3.kafka.example.com:9095");
}

#[test]
fn an_idle_timeout_of_0s_is_never() {
    let idle = |text: &str| {
        let main =
            format!("main: {{ mode: passthrough, listen: 127.0.0.1:1, chain: [p], idle_timeout: {text} }}");
        parse(&format!("clusters: {{ p: {{ bootstrap_servers: [k:1] }} }}\nvirtual_clusters: {{ {main} }}\n"))
            .map(|config| config.virtual_clusters[0].mode.passthrough().expect("passthrough").idle_timeout)
    };
    assert_eq!(idle("0s"), Ok(Duration::ZERO));
    assert_eq!(idle("1s"), Ok(Duration::from_secs(1)));
    assert!(idle("500ms").expect_err("too short").to_string().contains("expected a duration from 1s to 24h"));
}

#[test]
fn one_port_has_as_many_slots_as_the_largest_cluster_has_servers() {
    let config = parse(
        "
clusters:
  a: { bootstrap_servers: [a0:1, a1:1] }
  b: { bootstrap_servers: [b0:1, b1:1, b2:1, b3:1] }
virtual_clusters:
  main: { listen: 127.0.0.1:9092, chain: [a, b] }
  only: { listen: 127.0.0.1:9093, chain: [a] }
",
    )
    .expect("a valid configuration");

    let slots: Vec<u16> = config.virtual_clusters.iter().map(|v| v.slots).collect();
    assert_eq!(slots, [4, 2]);
}

#[test]
fn json_is_read_with_its_escapes() {
    let region = |text: &str| {
        let json = r#"{ "clusters": { "p": { "bootstrap_servers": ["k:1"], "region": "R" } },
                        "virtual_clusters": { "main": { "listen": "127.0.0.1:9092", "chain": ["p"] } } }"#;
        let config = parse(&json.replace("\"R\"", text)).unwrap_or_else(|e| panic!("{e}"));
        config.clusters[0].region.clone().expect("a region")
    };
    assert_eq!(&*region(r#""\ud83d\uDE00 \u00fc \\ud83d\\ude00""#), r"😀 ü \ud83d\ude00");
}

#[test]
fn an_alias_repeats_what_its_anchor_holds() {
    let config = parse(
        "
clusters:
  a: { bootstrap_servers: [a0:1], health: &fast { interval: 100ms } }
  b: { bootstrap_servers: [b0:1], health: *fast }
virtual_clusters:
  main: { listen: 127.0.0.1:9092, chain: [a, b] }
",
    )
    .expect("a valid configuration");

    assert_eq!(config.clusters[0].health, config.clusters[1].health);
    assert_eq!(config.clusters[1].health.interval, Duration::from_millis(100));
}

/// The YAML blocks of a page.
fn yaml_blocks(page: &str) -> Vec<&str> {
    page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect()
}

#[test]
fn docs_configuration_md_shows_a_valid_file_and_the_true_defaults() {
    let page = include_str!("../../../../docs/reference/configuration.md");
    let blocks = yaml_blocks(page);
    let [small, every_key, tls, passthrough] = blocks[..] else { panic!("expected four files") };
    let small = parse(small).expect("the page shows a valid file");
    assert_eq!(
        small.virtual_clusters[0].replication,
        Replication::Asynchronous,
        "the first file strands no records"
    );
    assert!(small.warnings().is_empty(), "{:?}", small.warnings());

    let mut shown = parse(every_key).expect("the page shows a valid file");

    let probe = &parse(tls).expect("the page shows a valid file").clusters[0].health.probe;
    let ProbeKind::Http {
        tls: Some(ClientTls { identity: Some(_), server_name: ServerNameRule::Named(_), .. }),
        ..
    } = probe
    else {
        panic!("expected every key of `tls`, found {probe:?}")
    };
    let least = "
clusters: { primary: { bootstrap_servers: [kafka-a0:9092] } }
virtual_clusters: { main: { listen: 127.0.0.1:9092, chain: [primary] } }
";
    let defaults = parse(passthrough).expect("the page shows a valid file");
    assert_eq!(defaults.virtual_clusters[0].mode, Mode::Passthrough(Passthrough::default()));
    let listeners = std::mem::take(&mut shown.clusters[0].health_listeners);
    assert_eq!(listeners.len(), 1, "a key without a default");
    let most =
        [std::mem::take(&mut shown.limits).max_connections, shown.virtual_clusters[0].max_connections.take()];
    assert_eq!(most, [Some(20_000), Some(5_000)], "keys without a default");
    assert!(shown.metrics.take().is_some(), "a key without a default");
    let admin = std::mem::replace(&mut shown.admin, SocketAddr::from(([127, 0, 0, 1], 9901)).into());
    let AdminConfig { listen, tls: Some(_), users_file: Some(_), audit_file: Some(_) } = admin else {
        panic!("expected every key of `admin`, found {admin:?}")
    };
    assert_eq!(listen, shown.admin.listen);
    assert_eq!(shown.state, StateConfig::File("/etc/pointsman/pointsman-state.json".into()));
    shown.state = StateConfig::Default("/etc/pointsman/pointsman.yaml".into());
    assert_eq!(shown.clusters[0].region.take().as_deref(), Some("eu-west"), "a key without a default");
    assert!(shown.clusters[0].health.forget_after.take().is_some(), "a key without a default");
    assert_eq!(shown, parse(least).expect("a valid file"));
}

#[test]
fn docs_passthrough_md_shows_a_valid_file() {
    let page = include_str!("../../../../docs/reference/passthrough.md");
    let blocks = yaml_blocks(page);
    let [ports, names] = blocks[..] else { panic!("expected a file and a part of it") };
    assert_eq!(parse(ports).expect("a valid file").virtual_clusters[0].slots, 5);
    let listen = "    listen: 0.0.0.0:9092-9096          # a port for each broker of the largest cluster\n";
    let by_name = parse(&ports.replace(listen, names)).expect("a valid file");
    assert_eq!(by_name.virtual_clusters[0].slot_addresses()[4].to_string(), "b4.kafka.example.com:9093");
}

#[test]
fn going_without_a_state_is_said_in_the_file_and_warned_of() {
    let config = parse(&format!("state: none\n{SMALL}")).expect("a valid file");
    assert_eq!(config.state, StateConfig::None);
    assert!(config.warnings()[0].starts_with("state: none: after a restart"), "{:?}", config.warnings());
    assert!(parse(SMALL).expect("a valid file").warnings().is_empty());
    let error = parse(&format!("state: never\n{SMALL}")).expect_err("no such word").to_string();
    assert!(error.contains("or state: none to keep none"), "{error}");
}

#[test]
fn docs_show_the_recommended_set_up_with_no_warning_for_each_kind_of_broker() {
    let whole = yaml_blocks(include_str!("../../../../docs/guide/configure.md"))[0];
    let rest = &whole[whole.find("virtual_clusters:").expect("a whole file")..];
    let hosted = yaml_blocks(include_str!("../../../../docs/reference/brokers.md"));
    assert!(hosted.len() >= 3, "{hosted:?}");
    for file in hosted.iter().map(|clusters| format!("{clusters}{rest}")).chain([whole.to_owned()]) {
        let set = |name: &str| Some(format!("value of {name}"));
        let config = Config::parse_with(&file, "pointsman.yaml", Path::new("/etc/pointsman"), &set);
        let config = config.unwrap_or_else(|e| panic!("{e}\n{file}"));
        let (warnings, security) = (config.warnings(), &config.virtual_clusters[0].security);
        assert!(
            security.tls.is_some() && security.sasl.is_some() && security.authorization.rules().is_some(),
            "{file}"
        );
        assert!(warnings.is_empty(), "{warnings:?}\n{file}");
        assert!(matches!(&config.state, StateConfig::Etcd(etcd) if etcd.fleet.is_some()), "{file}");
    }
}

#[test]
fn docs_fleet_md_shows_every_key_of_the_state_in_etcd() {
    let blocks = yaml_blocks(include_str!("../../../../docs/reference/fleet.md"));
    let [shown] = blocks[..] else { panic!("expected one part of a file") };
    let config = parse(&format!("{shown}{SMALL}")).expect("a valid part");
    let StateConfig::Etcd(etcd) = &config.state else { panic!("expected etcd") };
    assert_eq!((etcd.endpoints.len(), &*etcd.prefix, config.warnings().len()), (3, "/pointsman", 0));
    assert!(etcd.login.is_some() && etcd.endpoints[0].tls.ca_file.is_some());
}

#[test]
fn the_state_in_etcd_has_members_a_prefix_and_a_login() {
    let of = |etcd: &str| {
        let config = parse(&format!("state: {{ etcd: {{ {etcd} }} }}\n{SMALL}")).expect("a valid file");
        let warnings = config.warnings();
        let StateConfig::Etcd(etcd) = config.state else { panic!("expected etcd") };
        (*etcd, warnings)
    };
    let urls = |etcd: &EtcdConfig| etcd.endpoints.iter().map(|e| e.url.to_string()).collect::<Vec<_>>();
    let (least, _) = of("endpoints: [\"a:2379\", \"https://b\"]");
    assert_eq!(urls(&least), ["http://a:2379/", "https://b/"]);
    assert_eq!((&*least.prefix, &least.login), ("/pointsman", &None));
    let (secure, warnings) = of("endpoints: [\"a:2379\"], prefix: /eu/1/, tls: { ca_file: ca.pem }, \
                                 username: me, password: { file: secret }");
    assert_eq!((urls(&secure), &*secure.prefix), (vec!["https://a:2379/".to_owned()], "/eu/1"));
    assert_eq!(secure.endpoints[0].tls.ca_file.as_deref(), Some(Path::new("/etc/pointsman/ca.pem")));
    let login = ("me".to_owned(), SecretSource::File("/etc/pointsman/secret".into()));
    assert_eq!((secure.login, warnings.len()), (Some(login), 0), "{warnings:?}");
    let (_, warnings) = of("endpoints: [\"a:2379\"], username: me, password: hunter2");
    assert!(warnings[0].starts_with("state.etcd.password: the secret stands in this file"), "{warnings:?}");
    assert!(
        warnings[1].starts_with("state.etcd: the password is sent to http://a:2379/ in clear"),
        "{warnings:?}"
    );
}
