//! What Envoy does is what Pointsman does, or there is no configuration.

use super::*;
use pointsman_core::config::{Failback, Mode, OutlierRules, Passthrough, Scope, VirtualClusterConfig};

const FILTERS: &str = "type.googleapis.com/envoy.extensions.filters.network";

/// A bootstrap file with these listeners, and a cluster for each broker: `a0`, `a1`, each with a standby `b0`, `b1`.
fn envoy(listeners: &[String], rules: &str) -> String {
    let cluster = |n: usize| {
        let endpoint = |host: &str, priority| {
            let address = format!("{{ socket_address: {{ address: {host}{n}, port_value: 9092 }} }}");
            format!("{{ priority: {priority}, lb_endpoints: [{{ endpoint: {{ address: {address} }} }}] }}")
        };
        let endpoints = format!("{}, {}", endpoint("a", 0), endpoint("b", 1));
        format!("    - {{ name: c{n}, load_assignment: {{ endpoints: [{endpoints}] }}{rules} }}\n")
    };
    let clusters: String = (0..2).map(cluster).collect();
    format!("static_resources:\n  listeners:\n{}  clusters:\n{clusters}", listeners.concat())
}

/// A listener on a port, with more of itself and with these filter chains.
fn listener(port: u16, more: &str, chains: &[String]) -> String {
    let address = format!("{{ socket_address: {{ address: 0.0.0.0, port_value: {port} }} }}");
    format!("    - {{ address: {address}{more}, filter_chains: [{}] }}\n", chains.join(", "))
}

/// A filter chain to a cluster, with more of the chain, filters before its tcp_proxy, and more of that.
fn chain(cluster: usize, more: &str, filters: &str, proxy: &str) -> String {
    let config = format!("{{ '@type': {FILTERS}.tcp_proxy.v3.TcpProxy, cluster: c{cluster}{proxy} }}");
    format!("{{ filters: [{filters}{{ name: tcp, typed_config: {config} }}]{more} }}")
}

/// Two ports, each to its broker.
fn ports(more: &str, filters: &str, proxy: &str) -> Vec<String> {
    (0..2).map(|n| listener(9092 + n, more, &[chain(usize::from(n), "", filters, proxy)])).collect()
}

fn made(text: &str, advertise: Option<&str>) -> Result<(Config, String), String> {
    convert(text, Path::new("e.yaml"), advertise).map(|made| (parsed(&made.text), made.text))
}

fn main_of(text: &str) -> VirtualClusterConfig {
    made(text, None).unwrap_or_else(|e| panic!("{e}\n{text}")).0.virtual_clusters[0].clone()
}

fn rules_of(text: &str) -> Passthrough {
    main_of(text).mode.passthrough().expect("passthrough").clone()
}

fn refusal(text: &str) -> String {
    made(text, None).map(|(_, text)| text).expect_err(text)
}

#[test]
fn an_idle_timeout_of_0_is_never_and_none_is_an_hour() {
    let idle = |proxy: &str| rules_of(&envoy(&ports("", "", proxy), "")).idle_timeout;
    assert_eq!(idle(", idle_timeout: 0s"), Duration::ZERO);
    assert_eq!(idle(", idle_timeout: 90s"), Duration::from_secs(90));
    assert_eq!(idle(""), Duration::from_secs(3600));
}

const CHECKS: &str = ", health_checks: [{ interval: 2s, timeout: 1s, unhealthy_threshold: 2, healthy_threshold: 3, \
                      tcp_health_check: {} }]";

#[test]
fn what_the_file_leaves_out_has_envoy_s_defaults() {
    let (config, text) = made(&envoy(&ports("", "", ""), CHECKS), None).expect("a configuration");

    let main = &config.virtual_clusters[0];
    let outliers = OutlierRules { max_ejected: 0, ..OutlierRules::default() };
    let expected = Passthrough {
        scope: Scope::Broker,
        connect_timeout: Duration::from_secs(5),
        idle_timeout: Duration::from_secs(3600),
        outliers,
        ..Passthrough::default()
    };
    assert_eq!(main.mode, Mode::Passthrough(expected));
    assert_eq!((main.failover.failback, main.failover.hold), (Failback::Automatic, Duration::ZERO));
    let health = &config.clusters[1].health;
    assert_eq!((health.edge_interval, health.jitter), (Duration::from_secs(2), Duration::ZERO));
    for named in ["close_connections_on_host_health_failure", "healthy_panic_threshold"] {
        assert!(text.contains(&format!("# - {named}, which is ")), "{named} in {text}");
    }
}

#[test]
fn without_health_checks_nobody_is_moved() {
    let text = envoy(&ports("", "", ""), "");
    assert!(!main_of(&text).failover.automatic);
    assert_eq!(parsed(&made(&text, None).expect("it").1).clusters[0].health.probe, ProbeKind::Tcp);
}

#[test]
fn brokers_are_ejected_as_envoy_counts() {
    let outliers = |rules: &str| {
        let rules =
            rules_of(&envoy(&ports("", "", ""), &format!(", outlier_detection: {{ {rules} }}"))).outliers;
        (rules.failures, rules.eject_for.as_secs(), rules.max_ejected)
    };
    // One of two hosts is more than the default of 10 percent.
    assert_eq!(outliers("").2, 0);
    assert_eq!(outliers("max_ejection_percent: 50"), (5, 30, 50));
    assert_eq!(outliers("always_eject_one_host: true"), (5, 30, 50));
    let counted = "max_ejection_percent: 100, consecutive_5xx: 7, consecutive_local_origin_failure: 2";
    assert_eq!(outliers(&format!("{counted}, base_ejection_time: 60s")), (7, 60, 100));
    assert_eq!(outliers(&format!("{counted}, split_external_local_origin_errors: true")), (2, 30, 100));
    assert_eq!(outliers(&format!("{counted}, enforcing_consecutive_5xx: 0")).2, 0);
}

fn kafka_broker(more: &str) -> String {
    let config = format!("{{ '@type': {FILTERS}.kafka_broker.v3.KafkaBroker, stat_prefix: k{more} }}");
    format!("{{ name: envoy.filters.network.kafka_broker, typed_config: {config} }}, ")
}

fn rewriting(hosts: [&str; 2], ports: [u16; 2]) -> String {
    let rule = |n: usize| format!("{{ id: {n}, host: {}, port: {} }}", hosts[n], ports[n]);
    kafka_broker(&format!(", id_based_broker_address_rewrite_spec: {{ rules: [{}, {}] }}", rule(0), rule(1)))
}

#[test]
fn a_filter_that_rewrites_addresses_becomes_kafka_mode() {
    let of = |hosts, advertised| envoy(&ports("", &rewriting(hosts, advertised), ""), CHECKS);
    let main = main_of(&of(["k.example", "k.example"], [9092, 9093]));
    assert_eq!((&main.mode, &*main.advertise), (&Mode::Kafka, "k.example"));
    let main = main_of(&of(["b0.k.example", "b1.k.example"], [9092, 9093]));
    assert_eq!(main.slot_addresses()[1].to_string(), "b1.k.example:9093");

    let elsewhere = refusal(&of(["k.example", "k.example"], [9092, 19093]));
    assert!(
        elsewhere.contains("kafka_broker sends clients to k.example:19093, but no listener"),
        "{elsewhere}"
    );
    let names = refusal(&of(["x.example", "y.example"], [9092, 9093]));
    assert!(
        names.contains("kafka_broker sends clients to x.example, y.example: Pointsman tells one"),
        "{names}"
    );
}

#[test]
fn a_filter_that_only_counts_requests_is_passthrough() {
    let main = main_of(&envoy(&ports("", &kafka_broker(""), ""), CHECKS));
    assert!(main.mode.passthrough().is_some());
}

/// A listener whose filter chains go by server name.
fn by_name(names: &[(&str, usize)]) -> String {
    let matched =
        |name: &str| format!(", filter_chain_match: {{ server_names: [{name}], transport_protocol: tls }}");
    let chains: Vec<String> = names.iter().map(|(name, to)| chain(*to, &matched(name), "", "")).collect();
    let inspector = ", listener_filters: [{ name: envoy.filters.listener.tls_inspector, typed_config: {} }]";
    envoy(&[listener(9093, inspector, &chains)], CHECKS)
}

#[test]
fn every_server_name_becomes_a_slot() {
    let text = by_name(&[("kafka.example", 0), ("B1.kafka.example", 1), ("b0.kafka.example", 0)]);
    let (config, _) = made(&text, None).expect("a configuration");
    let main = &config.virtual_clusters[0];
    let names = main.mode.passthrough().and_then(|rules| rules.sni.clone()).expect("names");
    assert_eq!((&*names.host, &*names.bootstrap), ("b{slot}.kafka.example", "kafka.example"));
    assert_eq!((main.slots, main.ports), (2, (9093, 9093)));
    assert_eq!(servers(&config, 0), ["a0:9092", "a1:9092"]);
}

#[test]
fn server_names_that_are_no_slots_are_refused_or_asked_for() {
    let no_bootstrap = by_name(&[("b0.k.example", 0), ("b1.k.example", 1)]);
    assert!(refusal(&no_bootstrap).contains("add --advertise NAME"));
    let (config, _) = made(&no_bootstrap, Some("k.example")).expect("a configuration");
    let names = config.virtual_clusters[0].mode.passthrough().and_then(|rules| rules.sni.clone());
    assert_eq!(names.map(|names| names.bootstrap.to_string()).as_deref(), Some("k.example"));
    for (names, expected) in [
        (&[("b1.k.example", 0), ("b2.k.example", 1)][..], "expected server names that are numbered from 0"),
        (&[("b0.k.example", 0), ("x.example", 0), ("y.example", 1)], "found x.example, y.example"),
        (&[("b0.k.example", 0), ("x.example", 1)], "x.example leads to a1:9092, to which no slot leads"),
        (&[("'*.k.example'", 0)], "expected a name for each broker, found one for many"),
    ] {
        let error = refusal(&by_name(names));
        assert!(error.contains(expected), "expected {expected:?}, found {error}");
    }
}

#[test]
fn what_decides_who_connects_or_where_to_is_refused_by_name() {
    let rbac = format!("{{ name: rbac, typed_config: {{ '@type': {FILTERS}.rbac.v3.RBAC }} }}, ");
    let only =
        ", filter_chain_match: { source_prefix_ranges: [{ address_prefix: 10.0.0.0, prefix_len: 8 }] }";
    let chosen = vec![listener(9092, "", &[chain(0, only, "", "")])];
    let proxied = ", listener_filters: [{ name: envoy.filters.listener.proxy_protocol }]";
    for (listeners, path) in [
        (ports("", &rbac, ""), "filter_chains[0].filters[0]"),
        (ports("", &kafka_broker(", api_keys_denied: [0]"), ""), "filters[0].typed_config.api_keys_denied"),
        (ports(proxied, "", ""), "listener_filters[0]"),
        (ports(", use_original_dst: true", "", ""), "use_original_dst"),
        (ports("", "", ", tunneling_config: { hostname: h }"), "typed_config.tunneling_config"),
        (chosen, "filter_chain_match.source_prefix_ranges"),
    ] {
        let error = refusal(&envoy(&listeners, CHECKS));
        assert!(error.starts_with("e.yaml:3: static_resources.listeners[0]."), "{path}: {error}");
        assert!(error.contains(&format!("{path}: ")) && error.contains("Pointsman"), "{path}: {error}");
    }
    assert!(
        made(&envoy(&ports(", use_original_dst: false", "", ""), CHECKS), None).is_ok(),
        "as if it were not there"
    );
}

#[test]
fn a_name_that_the_file_does_not_say_is_asked_for() {
    let text = read(&fixture("tls.yaml")).expect("a fixture");
    assert!(refusal(&text).contains("by which name clients reach this machine: add --advertise NAME"));
    let passthrough = envoy(&ports("", "", ""), CHECKS);
    let error =
        made(&passthrough, Some("k")).map(|(_, text)| text).expect_err("brokers advertise themselves");
    assert!(error.contains("leave out --advertise"), "{error}");
    let wrong = made(&text, Some("k:9092")).map(|(_, text)| text).expect_err("no host name");
    assert!(wrong.contains("virtual_clusters.main.advertise: expected a host name"), "{wrong}");
}
