//! Digests of the configuration that all instances of a fleet must share. They are only compared: a rolling change has to stay possible.
//!
//! What a digest covers must not change between releases. Give a new part a new name.

use crate::{
    config::{Config, RouteConfig, VirtualClusterConfig},
    routes::TopicPattern,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};
use uuid::Uuid;

/// By virtual cluster, the digest of each part of its configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digests(BTreeMap<Arc<str>, Parts>);

type Parts = BTreeMap<Arc<str>, Arc<str>>;

/// The digest of each part of a configuration file, by its path. They are only shown, and decide nothing.
pub type FileDigests = BTreeMap<Arc<str>, Arc<str>>;

/// A part of the configuration in which two instances differ.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct DifferingPart {
    /// The virtual cluster that has it.
    pub virtual_cluster: Arc<str>,
    /// `chains`, `mode`, `positions`, `replication`, `routes`, `scope` or `zones`.
    pub part: Arc<str>,
}

impl Digests {
    /// Those of this configuration.
    pub fn of(config: &Config) -> Self {
        Self(config.virtual_clusters.iter().map(|of| (of.name.clone(), parts(of))).collect())
    }

    /// The parts that both have, and that differ. A new virtual cluster or a new release may have more.
    pub fn differences(&self, other: &Self) -> Vec<DifferingPart> {
        let mut found = Vec::new();
        for (name, parts) in &self.0 {
            let Some(others) = other.0.get(name) else { continue };
            for (part, digest) in parts {
                if others.get(part).is_some_and(|theirs| theirs != digest) {
                    found.push(DifferingPart { virtual_cluster: name.clone(), part: part.clone() });
                }
            }
        }
        found
    }
}

/// Addresses are left out, because each instance may have its own.
fn parts(of: &VirtualClusterConfig) -> Parts {
    let chains: Value = of.chains().iter().map(|chain| json!([chain.name, chain.clusters])).collect();
    let zones = of.traffic.zones.0.iter().map(|zone| {
        let networks: Vec<String> = zone.networks.iter().map(ToString::to_string).collect();
        json!([zone.name, networks, texts(&zone.groups), texts(&zone.client_ids)])
    });
    let parts: [(&str, Value); 7] = [
        ("chains", chains),
        ("mode", json!(of.mode.passthrough().is_some())),
        ("positions", json!(of.positions.word())),
        ("replication", replication(of)),
        ("routes", of.routes.iter().map(route).collect()),
        ("scope", json!(of.mode.passthrough().map(|rules| rules.scope))),
        ("zones", zones.collect()),
    ];
    parts.iter().map(|(name, value)| (Arc::<str>::from(*name), digest(value))).collect()
}

/// Without `copy.exclude` and keys on routes it is the word alone, as every release has it.
fn replication(of: &VirtualClusterConfig) -> Value {
    let chains = of.chains();
    let others: Vec<_> = chains
        .iter()
        .filter(|chain| of.replication_of(&chain.clusters) != of.replication)
        .map(|chain| &chain.name)
        .collect();
    if of.copy.synchronous.is_used() {
        let scopes = Vec::from_iter(chains.iter().map(|chain| of.copy.synchronous_scope(&chain.clusters)));
        return json!([
            of.replication.word(),
            others,
            scopes,
            of.copy.synchronous.refuses,
            of.copy.synchronous.unclean_failover
        ]);
    }
    if others.is_empty() && of.copy.exclude.is_empty() {
        return json!(of.replication.word());
    }
    json!([of.replication.word(), others, texts(&of.copy.exclude)])
}

fn route(of: &RouteConfig) -> Value {
    let chains: Value = of.chains().map(|(zone, chain)| json!([zone, chain.name])).collect();
    json!([texts(&of.topics), texts(&of.groups), texts(&of.transactions), chains])
}

fn texts(patterns: &[TopicPattern]) -> Vec<String> {
    patterns.iter().map(ToString::to_string).collect()
}

fn digest(value: &Value) -> Arc<str> {
    Uuid::new_v5(&Uuid::NAMESPACE_OID, value.to_string().as_bytes()).simple().to_string().into()
}

#[cfg(test)]
mod tests {
    use super::{Config, Digests};
    use std::path::Path;

    const FILE: &str = "\
clusters:
  a: { bootstrap_servers: [a:9092] }
  b: { bootstrap_servers: [b:9092] }
  c: { bootstrap_servers: [c:9092] }
virtual_clusters:
  main:
    listen: 127.0.0.1:9092-9094
    chain: [a, b]
";
    const ROUTES: &str = "routes: [{ topics: \"orders*\", chain: [c] }, { topics: \"*\", chain: [a, b] }]";

    fn parts(one: &str, other: &str) -> Vec<String> {
        let of = |text| Digests::of(&Config::parse(text, "pointsman.yaml", Path::new("")).expect("valid"));
        of(one).differences(&of(other)).iter().map(|found| found.part.to_string()).collect()
    }

    #[test]
    fn each_part_that_endangers_data_is_named() {
        let with = |line: &str| format!("{FILE}    {line}\n");
        assert_eq!(parts(FILE, &FILE.replace("[a, b]", "[b, a]")), ["chains"]);
        assert_eq!(parts(FILE, &with("mode: passthrough")).first().map(String::as_str), Some("mode"));
        assert_eq!(parts(FILE, &with("positions: earliest")), ["positions"]);
        assert_eq!(parts(FILE, &with("replication: identical_offsets")), ["positions", "replication"]);
        let through = with("mode: passthrough");
        assert_eq!(parts(&through, &format!("{through}    failover: {{ scope: broker }}\n")), ["scope"]);
        let routed = FILE.replace("chain: [a, b]", ROUTES);
        assert_eq!(parts(&routed, &routed.replace("orders*", "bills*")), ["routes"]);
        let zoned = with("zones: { eu: { networks: [10.1.0.0/16] } }");
        assert_eq!(parts(&zoned, &zoned.replace("10.1.", "10.2.")), ["zones"]);
    }

    #[test]
    fn what_is_copied_counts_as_replication_but_its_rate_does_not() {
        let file = FILE.replace("chain: [a, b]", ROUTES) + "    replication: asynchronous\n";
        assert_eq!(parts(&file, &format!("{file}    copy: {{ exclude: tmp }}\n")), ["replication"]);
        assert_eq!(parts(&file, &file.replace("[a, b]", "[a, b], replication: none")), ["replication"]);
        assert!(parts(&file, &format!("{file}    copy: {{ rate: 1MB/s }}\n")).is_empty());
        let plain = Config::parse(FILE, "pointsman.yaml", Path::new("")).expect("valid");
        assert_eq!(super::replication(&plain.virtual_clusters[0]), "none");
    }

    #[test]
    fn addresses_and_virtual_clusters_that_one_side_lacks_are_no_difference() {
        let moved = FILE.replace("127.0.0.1", "127.0.0.2").replace("a:9092", "a2:9092");
        assert!(parts(FILE, &moved).is_empty());
        assert!(parts(FILE, &FILE.replace("main:", "other:").replace("[a, b]", "[b, a]")).is_empty());
    }
}
