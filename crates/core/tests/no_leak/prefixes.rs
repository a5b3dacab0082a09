//! `as` in the configuration, and the mistakes by which tenants would see each other.

use pointsman_core::config::{Config, ConfigErrors, plan::plan};
use std::path::Path;

/// With one or two virtual clusters that have these keys.
fn parse(keys: &[&str]) -> Result<Config, ConfigErrors> {
    let mut text = "clusters: { c1: { bootstrap_servers: [a:1] }, c2: { bootstrap_servers: [b:1, c:1] } }\nvirtual_clusters:\n".to_owned();
    for ((name, port), keys) in [("main", 9092), ("second", 9093)].iter().zip(keys) {
        text += &format!("  {name}: {{ listen: 127.0.0.1:{port}, {keys} }}\n");
    }
    Config::parse(&text, "pointsman.yaml", Path::new("/etc"))
}

fn routes(topics: &str, to: &str) -> String {
    format!("routes: [{{ topics: '{topics}', as: '{to}', chain: [c2] }}]")
}

fn faults(keys: &str) -> Vec<String> {
    parse(&[keys]).expect_err(keys).0.iter().map(ToString::to_string).collect()
}

#[test]
fn the_same_prefix_for_two_tenants_gets_a_warning() {
    for (second, warns) in [("a.*", true), ("b.*", false)] {
        let config = parse(&[&routes("*", "a.*"), &routes("*", second)]).expect("valid");
        assert_eq!(config.warnings().concat().contains("main also adds `a.` on c2"), warns);
    }
}

#[test]
fn as_replaces_a_cluster_with_a_renamed_one() {
    for (topics, to, name, renaming) in [
        ("*", "a.*", "c2@a.", Some("* as a.*")),
        ("app*", "a.app*", "c2@a.", Some("* as a.*")),
        ("eu.app*", "app*", "c2~eu.", Some("eu.* as *")),
        ("a.*", "beta.*", "c2~a.@beta.", Some("a.* as beta.*")),
        ("app*", "app*", "c2", None),
    ] {
        let config = parse(&[&routes(topics, to)]).expect("valid");
        let (cluster, main) = (&config.clusters[1], &config.virtual_clusters[0]);
        assert_eq!((&*cluster.name, &*main.chain[0], main.slots, config.clusters.len()), (name, name, 2, 2));
        assert_eq!(cluster.access.renaming.as_ref().map(ToString::to_string).as_deref(), renaming);
    }
}

#[test]
fn another_prefix_needs_a_restart() {
    for home in ["", "chain: [c1], "] {
        let [old, new] =
            ["a.*", "b.*"].map(|to| parse(&[&format!("{home}{}", routes("x.*", to))]).expect("valid"));
        let refused = plan(&old, &new).refused();
        assert_eq!(refused, ["virtual cluster main: another `as` in routes: needs a restart"]);
    }
}

#[test]
fn prefixes_are_checked() {
    for (route, problem) in [
        ("topics: '*', as: b.", "as: expected `*`, or a prefix and `*`"),
        ("topics: '*-eu', as: 'b.*'", "`as` needs one pattern"),
        ("topics: ['b*', 'c*'], as: 'b.*'", "`as` needs one pattern"),
        ("topics: '*', as: 'b*'", "ends with `.`"),
        ("topics: '*', as: '__b.*'", "begins with a letter"),
        ("topics: '*', as: 'b@.*'", "characters of a topic name"),
        ("topics: '*', as: 'a_b.*'", "the prefixes `a.` and `a_b.` overlap on the cluster c1"),
        ("topics: '*'", "with the prefix `a.` and without one"),
        ("topics: 'y.*', as: 'a.*'", "would share their groups"),
    ] {
        let found = faults(&format!(
            "routes: [{{ topics: 'x.*', as: 'a.*', chain: [c1] }}, {{ {route}, chain: [c1] }}]"
        ));
        assert!(found.len() == 1 && found[0].contains(problem), "{route}: {found:?}");
    }
}
