//! `replication: asynchronous` on virtual clusters and routes, and `copy`.

use super::*;
use crate::config::plan::{apply, plan};

const ON: &str = "replication: asynchronous";
const WAITING: &str = "replication: synchronous";

fn with(keys: &str) -> Result<Config, ConfigErrors> {
    let clusters = ["a", "b", "c", "d"]
        .map(|name| format!("  {name}: {{ bootstrap_servers: [{name}:9092] }}\n"))
        .concat();
    parse(&format!(
        "clusters:\n{clusters}virtual_clusters:\n  main: {{ listen: 127.0.0.1:9092, chain: [a, b], {keys} }}\n"
    ))
}

fn main(keys: &str) -> VirtualClusterConfig {
    with(keys).unwrap().virtual_clusters.remove(0)
}

fn routes(words: &[&str]) -> String {
    let each = words.iter().map(|word| format!("{{ topics: {word}, chain: [c, d], replication: {word} }}"));
    format!("routes: [{}]", each.collect::<Vec<_>>().join(", "))
}

#[test]
fn copy_has_a_rate_and_excluded_topics() {
    let copy = main(&format!("{ON}, copy: {{ rate: 2MiB/s, exclude: [logs, 'tmp-*'] }}")).copy;
    assert_eq!(copy.rate.map(u64::from), Some(2 << 20));
    assert_eq!(["logs", "tmp-1", "logs-2"].map(|topic| copy.excludes(topic)), [true, true, false]);
    assert_eq!(main(&format!("{ON}, copy: {{ exclude: [] }}")), main(ON));
}

#[test]
fn a_route_decides_for_its_chain_and_only_copied_chains_wait() {
    let (copied, plain) = ((Replication::Asynchronous, 5), (Replication::None, 0));
    for (keys, expected) in [
        (routes(&["asynchronous"]), [plain, copied]),
        (format!("{ON}, {}", routes(&["none"])), [copied, plain]),
    ] {
        let v = main(&keys);
        let rules = |of: &ChainConfig| {
            (v.replication_of(&of.clusters), v.failover_of(&of.clusters).catch_up.as_secs())
        };
        assert_eq!(v.chains().iter().map(rules).collect::<Vec<_>>(), expected);
        assert_eq!(v.positions, Positions::OneLog);
    }
    assert_eq!(main(&routes(&["none"])).positions, Positions::SwitchPoint);
}

#[test]
fn each_fault_names_its_key() {
    for (keys, expected) in [
        ("copy: { rate: 1MB/s }".into(), "copy: this key needs `replication: asynchronous`"),
        (format!("{ON}, copy: {{ rate: 0MB/s }}"), "copy.rate: expected bytes per second"),
        (format!("{ON}, copy: {{ exclude: ['/(/'] }}"), "copy.exclude[0]: "),
        (format!("{ON}, copy: {{ exlude: a }}"), "`exclude`"),
        (format!("{ON}, failover: {{ catch_up: 0s }}"), "always waits for the copy"),
        (routes(&["mirrormaker2"]), "routes[0].replication: expected none, asynchronous or synchronous"),
        (routes(&["synchronous", "asynchronous"]), "routes[1].replication: an earlier route"),
        (
            format!("{ON}, copy: {{ synchronous: {{ topics: a }} }}"),
            "this key needs `replication: synchronous`",
        ),
        (format!("{WAITING}, copy: {{ synchronous: {{ timeout: 1m }} }}"), "copy.synchronous.timeout: "),
        (format!("{WAITING}, copy: {{ synchronous: {{ topics: [] }} }}"), "copy.synchronous.topics: "),
        (format!("{WAITING}, copy: {{ synchronous: {{ without_standby: no }} }}"), "continue or refuse"),
        (routes(&["none", "asynchronous"]), "routes[1].replication: an earlier route"),
        (routes(&["none"]) + ", replication: mirrormaker2", "applies to all its chains"),
        (routes(&["asynchronous"]) + ", positions: earliest", "positions: `earliest` cannot be combined"),
    ] {
        let found = with(&keys).unwrap_err().to_string();
        assert!(found.contains(expected), "{keys}: {found}");
    }
}

#[test]
fn only_replication_by_another_program_needs_a_restart() {
    let (limited, routed) = (format!("{ON}, copy: {{ rate: 1MB/s }}"), routes(&["asynchronous"]));
    let all = ["replication: none", "positions: one_log", ON, WAITING, &limited, &routed]
        .map(|keys| with(keys).unwrap());
    let external = with("replication: mirrormaker2").unwrap();
    for old in &all {
        for new in &all {
            let plan = plan(old, new);
            assert_eq!((plan.refused(), &apply(&plan, old)), (Vec::new(), new));
        }
        assert_eq!([plan(old, &external), plan(&external, old)].map(|plan| plan.refused().len()), [1, 1]);
    }
}

#[test]
fn replication_without_a_standby_gives_a_warning() {
    let warns =
        |keys: &str| with(keys).unwrap().warnings().iter().any(|line| line.contains("nothing is copied"));
    assert!(warns(&routes(&["asynchronous"]).replace("[c, d]", "[c]")));
    assert!(!warns(ON));
}

#[test]
fn synchronous_is_a_property_of_copied_chains() {
    for (keys, expected) in [
        (routes(&["synchronous"]), ["none", "synchronous"]),
        (format!("{WAITING}, {}", routes(&["asynchronous"])), ["synchronous", "asynchronous"]),
        (format!("{ON}, {}", routes(&["synchronous"])), ["asynchronous", "synchronous"]),
    ] {
        let v = main(&keys);
        assert_eq!(Vec::from_iter(v.chains().iter().map(|of| v.replication_word(&of.clusters))), expected);
        assert_eq!(v.replication_of(&v.chains()[1].clusters), Replication::Asynchronous);
    }
    let copy = main(&format!("{WAITING}, copy: {{ exclude: ab, synchronous: {{ topics: 'a*' }} }}")).copy;
    assert_eq!(["aa", "ab", "b"].map(|topic| copy.is_synchronous(topic)), [true, false, false]);
}
