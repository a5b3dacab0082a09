//! Zones with addresses and chains of their own.

use super::parse;
use crate::config::VirtualClusterConfig;

const CLUSTERS: &str = "clusters:
  eu1: { bootstrap_servers: [a:9092] }
  eu2: { bootstrap_servers: [b:9092] }
  us1: { bootstrap_servers: [c:9092, d:9092] }
";

fn file(main: &str) -> String {
    format!("{CLUSTERS}virtual_clusters:\n  main: {{ {main} }}\n")
}

fn valid(main: &str) -> VirtualClusterConfig {
    parse(&file(main)).unwrap_or_else(|errors| panic!("{errors}")).virtual_clusters.remove(0)
}

fn assert_fault(text: &str, words: &str) {
    let found = parse(text).expect_err(words).to_string();
    assert!(found.contains(words), "{words}: {found}");
}

#[test]
fn a_zone_has_its_own_host_and_the_ports_of_the_virtual_cluster() {
    let v = valid(
        "listen: 127.0.0.1:9092-9093, chain: [eu1], \
         zones: { a: [10.0.0.0/8], b: { networks: [10.1.0.0/16], advertise: 'b{slot}.example.com' } }",
    );

    let last: Vec<String> = v.all_slot_addresses().iter().map(|slots| slots[1].to_string()).collect();
    assert_eq!(last, ["127.0.0.1:9093", "b1.example.com:9093"]);
    let zone = |host: &str| v.traffic.zones.of_address(host.parse().expect("an address"));
    assert_eq!(
        ["10.2.0.1", "10.1.0.1", "::ffff:10.1.0.1", "::1"].map(zone),
        [Some(0), Some(1), Some(1), None]
    );
}

#[test]
fn the_host_of_a_zone_is_refused_where_slots_cannot_have_it() {
    let zones = "chain: [eu1], zones: { a: { networks: [10.0.0.0/8], advertise: a.example.com } }";
    let plain = file(&format!("listen: 127.0.0.1:9092, {zones}"));
    let sni = "listen: { sni: 127.0.0.1:9093, host: 'b{slot}.example.com', bootstrap: k.example.com }, \
               tls: { cert_file: c, key_file: k }";
    let dealt = "state: { etcd: { endpoints: [http://etcd:2379] }, fleet: { advertise: p1.example.com } }";
    for (text, words) in [
        (plain.replace("a.example.com", "a.example.com:1"), "zones.a.advertise: expected a host name or"),
        (plain.replace("networks", "network"), "did you mean `networks`?"),
        (plain.replace("chain:", "mode: passthrough, chain:"), "main.zones: with `mode: passthrough`"),
        (file(&format!("{sni}, {zones}")), "main.zones.a: with `listen.sni` a slot has one name"),
        (format!("{plain}{dealt}"), "cannot be dealt: a zone has `advertise`"),
    ] {
        assert_fault(&text, words);
    }
}

#[test]
fn slots_that_share_an_address_in_one_zone_are_warned_of() {
    let main = "listen: 127.0.0.1:9092, slots: 2, advertise: 'b{slot}.example.com', chain: [eu1], \
                zones: { a: { networks: [10.0.0.0/8], advertise: a.example.com } }";
    let warnings = parse(&file(main)).expect("valid").warnings().join("\n");
    assert!(warnings.contains("2 slots share the address a.example.com:9092"), "{warnings}");
}
