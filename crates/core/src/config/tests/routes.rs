//! Several chains in one virtual cluster.

use super::parse;
use crate::{
    config::{ChainConfig, VirtualClusterConfig},
    routes::ChainIndex,
};

const CLUSTERS: &str = "clusters:
  c1: { bootstrap_servers: [a:9092] }
  c1-standby: { bootstrap_servers: [b:9092] }
  c2: { bootstrap_servers: [c:9092, d:9092] }
  c3: { bootstrap_servers: [e:9092] }
virtual_clusters:
";

fn main(text: &str) -> VirtualClusterConfig {
    let text = format!("{CLUSTERS}  main:\n    listen: 127.0.0.1:9092\n{text}");
    parse(&text).unwrap_or_else(|errors| panic!("{errors}")).virtual_clusters.remove(0)
}

/// The number of the chain that has a topic.
fn chain_of(v: &VirtualClusterConfig, topic: &str) -> Option<usize> {
    let chains = v.chains();
    let index = |chain: &ChainConfig| ChainIndex(chains.iter().position(|c| c == chain).expect("a chain"));
    v.topic_routes(index).expect("routes").chain_of(topic).map(|chain| chain.0)
}

#[test]
fn routes_lead_to_chains_and_the_first_one_is_home() {
    let v = main(
        "    routes:
      - { topics: \"app*\", chain: [c1, c1-standby] }
      - { topics: \"a*\",   chain: [c2] }
      - { topics: [\"b*\", \"/plum-[0-9]{1,3}/\"], chain: [c3], name: blue }
      - { topics: quince, chain: [c1, c1-standby] }
",
    );

    let chains = v.chains();
    let names: Vec<&str> = chains.iter().map(|chain| &*chain.name).collect();
    assert_eq!(names, ["c1", "c2", "blue"], "routes to the same clusters share a chain");
    assert_eq!((&v.home(), &v.chain), (&chains[0], &chains[0].clusters));
    assert_eq!(v.slots, 2, "as many as the largest cluster has servers");
    let all = ["apples", "apricots", "bananas", "plum-17", "quince", "__consumer_offsets", "cherries"];
    let expected = [Some(0), Some(1), Some(2), Some(2), Some(0), Some(0), None];
    assert_eq!(all.map(|topic| chain_of(&v, topic)), expected);
}

#[test]
fn a_chain_beside_routes_has_the_other_topics() {
    let v = main("    chain: [c1]\n    routes: [{ topics: 'b*', chain: [c3] }]\n");
    assert_eq!(v.home().clusters, ["c1".into()]);
    assert_eq!(["bananas", "cherries"].map(|topic| chain_of(&v, topic)), [Some(1), Some(0)]);
}

#[test]
fn one_chain_without_routes_has_all_topics() {
    let v = main("    chain: [c1, c2]\n");
    assert!(v.topic_routes(|_| ChainIndex::HOME).is_none());
    assert_eq!(v.chains(), [v.home()]);
}

/// The faults of a virtual cluster in one line, from its column on.
fn faults(text: &str) -> Vec<String> {
    let text = format!("{CLUSTERS}  main: {{ listen: 127.0.0.1:9092, {text} }}\n");
    let errors = parse(&text).expect_err("a fault").0;
    errors
        .iter()
        .map(|e| e.to_string().replace("pointsman.yaml:7:", "").replace("virtual_clusters.main.", ""))
        .collect()
}

#[test]
fn routes_are_checked() {
    let expected = "39: routes: expected a list of routes, found an empty list; write routes: [{ topics: \"orders*\", chain: [primary, \
                    secondary] }, …]";
    assert!(faults("routes: []").concat().contains(&expected[4..]), "{:?}", faults("routes: []"));

    let faults = |route: &str| faults(&format!("routes: [{{ topics: a, chain: [c1] }}, {route}]")).join("\n");
    for (route, problem) in [
        (
            "{ topics: b }",
            "routes[1].chain: this key is required, but missing; write chain: [primary, secondary]",
        ),
        ("{ chain: [c2] }", "routes[1].topics: this key is required, but missing; write e.g. topics: orders"),
        (
            "{ topics: b, chain: [c4] }",
            "routes[1].chain[0]: expected the name of a cluster, found `c4`; did you mean",
        ),
        (
            "{ topics: [b, 'ä'], chain: [c2] }",
            "routes[1].topics[1]: names of topics have letters, digits, `.`, `_` and `-`, but no `ä`",
        ),
        (
            "{ topics: '/(/', chain: [c2] }",
            "routes[1].topics: this regular expression cannot be used: unclosed group",
        ),
        (
            "{ topics: b, chain: [c1, c2] }",
            "routes[1].chain: two chains are called `c1`: [c1] and [c1, c2]; give this one another `name`",
        ),
        (
            "{ topics: b, chain: [c1], name: x }",
            "routes[1].name: the chain [c1] is already called `c1`; remove `name`",
        ),
        ("{ topics: b, chain: [c2], name: 'x y' }", "routes[1].name: expected a name of letters, digits"),
        ("{ topic: b, chain: [c2] }", "routes[1].topic: unknown key `topic`; did you mean `topics`?"),
    ] {
        let found = faults(route);
        assert!(found.contains(problem), "{route}: {found}");
    }
    let mode = super::routes::faults("mode: passthrough, routes: [{ topics: a, chain: [c1] }]").join("\n");
    let problem = "routes: `mode: passthrough` with a feature that reads or changes requests is not possible";
    assert!(mode.contains(problem), "{mode}");
}

#[test]
fn groups_and_transactions_have_rules_of_their_own() {
    let v = main(
        "    chain: [c1]\n    routes: [{ topics: 'b*', chain: [c2], groups: [bills, '/x:.*/'], transactions: 'tx-*' }]",
    );
    let routes = v.topic_routes(|chain| ChainIndex(usize::from(*chain.name == *"c2"))).expect("routes");
    assert_eq!(["bills", "x:1", "b", "tx-1"].map(|id| routes.groups.chain_of(id).0), [1, 1, 0, 0]);
    assert_eq!(["bills", "tx-1"].map(|id| routes.transactions.chain_of(id).0), [0, 1]);
    assert_eq!(v.routes[0].to_string(), "topics b*; groups bills, /x:.*/; transactions tx-* on [c2]");
}

#[test]
fn produce_settings_are_read_or_refused_with_their_key() {
    let read = |settings: &str| {
        let clusters =
            format!("clusters: {{ a: {{ bootstrap_servers: [a:1], produce: {{ {settings} }} }} }}");
        parse(&format!("{clusters}\nvirtual_clusters: {{ m: {{ listen: 127.0.0.1:9092, chain: [a] }} }}"))
    };
    let config = read("min_acks: all, max_batch_bytes: 1MiB, compression: [zstd, none]").expect("valid");
    let words = config.clusters[0].produce.expect("settings").to_string();
    assert_eq!(words, "min_acks all, max_batch_bytes 1048576, compression [none, zstd]");
    let sizes = ["0", "-1MB", "1mb", "MiB", "99999999999999999MiB"].map(|size| ("max_batch_bytes", size));
    for (key, value) in sizes.into_iter().chain([
        ("min_acks", "2"),
        ("compression", "[]"),
        ("compression", "[zip]"),
        ("linger", "5ms"),
    ]) {
        assert!(read(&format!("{key}: {value}")).expect_err(value).to_string().contains(key));
    }
}
