//! Zones with addresses and chains of their own.

use super::parse;
use crate::{
    config::{ChainConfig, VirtualClusterConfig},
    routes::{ChainIndex, Routes},
};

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
    for (text, words) in [
        (plain.replace("a.example.com", "a.example.com:1"), "zones.a.advertise: expected a host name or"),
        (plain.replace("networks", "network"), "did you mean `networks`?"),
        (plain.replace("chain:", "mode: passthrough, chain:"), "main.zones: `mode: passthrough`"),
    ] {
        assert_fault(&text, words);
    }
}

#[test]
fn a_certificate_for_server_names_needs_those_of_zones_and_of_the_instance() {
    let zones = "chain: [eu1], zones: { a: { networks: [10.0.0.0/8], advertise: 'a{slot}.example.com' } }";
    let sni = "listen: { sni: 127.0.0.1:9093, host: 'b{slot}.example.com', bootstrap: k.example.com }, \
               tls: { cert_file: c, key_file: k }";
    let dealt = "state: { etcd: { endpoints: [http://etcd:2379] }, fleet: { advertise: p1.example.com } }";
    let config = parse(&(file(&format!("{sni}, {zones}")) + dealt)).expect("valid");
    let all = config.virtual_clusters[0].all_slot_addresses();
    assert_eq!(
        Vec::from_iter(all.iter().map(|slots| &*slots[0].host)),
        ["b0.example.com", "p1.example.com", "a0.example.com"]
    );
}

#[test]
fn slots_that_share_an_address_in_one_zone_are_warned_of() {
    let main = "listen: 127.0.0.1:9092, slots: 2, advertise: 'b{slot}.example.com', chain: [eu1], \
                zones: { a: { networks: [10.0.0.0/8], advertise: a.example.com } }";
    let warnings = parse(&file(main)).expect("valid").warnings().join("\n");
    assert!(warnings.contains("2 slots share the address a.example.com:9092"), "{warnings}");
}

const REGIONS: &str = "listen: 127.0.0.1:9092, \
    zones: { eu: { networks: [10.1.0.0/16], groups: 'eu.*', client_ids: 'eu.*' }, paris: [10.3.0.0/16], \
             us: { networks: [10.2.0.0/16], groups: 'us.*' }, office: [10.4.0.0/16] }, \
    routes: [{ topics: clicks, chains: { eu: [eu1, eu2], paris: [eu1, eu2], us: [us1] } }, \
             { topics: '*', chain: [eu1, eu2], groups: us.billing }]";

fn routes(v: &VirtualClusterConfig) -> Routes {
    let chains = v.chains();
    let index = |chain: &ChainConfig| ChainIndex(chains.iter().position(|c| c == chain).expect("a chain"));
    v.topic_routes(index).expect("routes")
}

#[test]
fn a_route_with_chains_leads_each_zone_to_its_own_and_other_clients_nowhere() {
    let v = valid(REGIONS);
    let routes = routes(&v);

    let chains = |topic: &str| {
        ["eu", "paris", "us", "office"].map(|zone| routes.in_zone(zone).chain_of(topic).map(|chain| chain.0))
    };
    assert_eq!(chains("clicks"), [Some(0), Some(0), Some(1), None]);
    assert_eq!(chains("other"), [Some(0); 4]);
    assert_eq!(routes.chain_of("clicks"), None, "the later route does not stand in");
    assert!(routes.leads_to("clicks", ChainIndex(1)) && !routes.leads_to("other", ChainIndex(1)));
    assert_eq!((v.clusters().len(), v.slots), (3, 2));
    let words = "topics clicks on [eu1, eu2] in zone eu and [eu1, eu2] in zone paris and [us1] in zone us";
    assert_eq!(v.routes[0].to_string(), words);
}

#[test]
fn the_home_of_a_group_is_in_its_zone_for_all_clients_unless_a_route_names_it() {
    let routes = routes(&valid(REGIONS));
    for zone in ["eu", "us", "office"] {
        let homes =
            ["eu.a", "us.a", "us.billing", "other"].map(|id| routes.in_zone(zone).groups.chain_of(id).0);
        assert_eq!(homes, [0, 1, 0, 0], "{zone}");
    }
}

#[test]
fn chains_that_would_mix_logs_or_have_no_clients_are_refused() {
    for (from, to, words) in [
        ("us: [us1]", "usa: [us1]", "routes[0].chains.usa: unknown zone `usa`; did you mean `us`?"),
        ("us: [us1]", "us: [us1, eu2]", "chains.us: `eu2` is also in the chain of zone `eu`"),
        ("us: [us1]", "us: [us2]", "chains.us[0]: expected the name of a cluster"),
        (", us: [us1]", "", "zones.us: `groups` and `client_ids` choose the logs of a zone"),
        ("{ eu: [eu1, eu2], paris: [eu1, eu2], us: [us1] }", "{}", "a chain for each zone, found none"),
        ("topics: clicks", "topics: clicks, chain: [us1]", "`chain` cannot be combined with `chains`"),
        ("topics: clicks", "topics: clicks, groups: g", "`groups` cannot be combined with `chains`"),
    ] {
        assert_fault(&file(&REGIONS.replace(from, to)), words);
    }
}

#[test]
fn a_change_moves_clients_if_it_takes_the_logs_of_their_zone() {
    let before = valid(REGIONS);
    for (from, to, moved) in [
        ("[10.2.0.0/16]", "[10.2.0.0/16, 10.1.7.0/24]", Some("clients in 10.1.7.0/24")),
        ("client_ids: 'eu.*'", "client_ids: 'e*'", Some("clients that the changed `client_ids` match")),
        // To no zone, to a zone without logs, or a zone loses its chain: a second reload could give them any logs.
        ("[10.2.0.0/16]", "[10.2.0.0/17]", Some("clients in 10.2.0.0/16")),
        ("[10.4.0.0/16]", "[10.4.0.0/16, 10.2.7.0/24]", Some("clients in 10.2.7.0/24")),
        ("paris: [eu1, eu2], ", "", Some("clients in 10.3.0.0/16")),
        // The same logs, none before, or a wider network that takes nobody from a smaller one.
        ("[10.3.0.0/16]", "[10.3.0.0/16, 10.1.7.0/24]", None),
        ("[10.2.0.0/16]", "[10.2.0.0/16, 10.4.7.0/24, 10.0.0.0/8]", None),
        (", office: [10.4.0.0/16]", "", None),
        ("groups: 'us.*'", "groups: ['us.*', more]", None),
    ] {
        assert_eq!(before.moved_clients(&valid(&REGIONS.replace(from, to))).as_deref(), moved, "{to}");
    }
}

#[test]
fn docs_zones_md_shows_valid_files() {
    let blocks = super::yaml_blocks(include_str!("../../../../../docs/reference/zones.md"));
    let has_chains = |text: &&str| {
        parse(text).unwrap_or_else(|errors| panic!("{errors}")).virtual_clusters[0].has_zone_chains()
    };
    assert_eq!(blocks.iter().map(has_chains).collect::<Vec<_>>(), [false, true]);
}
