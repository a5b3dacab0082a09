//! The key that says which chunks are the state, and whose state it is.

use crate::state::State;
use pointsman_core::config::{Bootstrap, Config};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The layout of the keys. The text in the chunks has a format of its own.
const LAYOUT: u64 = 1;
/// Most servers that are named. Some are enough to recognise a fleet.
const SERVERS: usize = 100;

/// The value of the key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Root {
    layout: u64,
    /// For people: the generation of the state.
    generation: u64,
    #[serde(flatten)]
    pub(super) owner: Owner,
    /// The names of the chunks, in order.
    pub(super) chunks: Vec<String>,
}

/// Only this much is read of a newer layout.
#[derive(Deserialize)]
struct Version {
    layout: u64,
}

/// Why the value is not used.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unusable {
    Damaged(String),
    Newer(u64),
}

impl Root {
    pub(super) fn new(state: &State, owner: &Owner, chunks: Vec<String>) -> Self {
        Self { layout: LAYOUT, generation: state.generation, owner: owner.with_brokers(state), chunks }
    }

    pub(super) fn parse(text: &str) -> Result<Self, Unusable> {
        let damaged = |error: serde_json::Error| Unusable::Damaged(error.to_string());
        let Version { layout } = serde_json::from_str(text).map_err(damaged)?;
        if layout > LAYOUT {
            return Err(Unusable::Newer(layout));
        }
        if layout < LAYOUT {
            return Err(Unusable::Damaged(format!("layout {layout} is older than that of any release")));
        }
        serde_json::from_str(text).map_err(damaged)
    }
}

/// Whose state it is, by what an instance knows before it has reached any cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Owner {
    virtual_clusters: BTreeSet<String>,
    servers: BTreeSet<String>,
}

impl Owner {
    pub(super) fn of(config: &Config) -> Self {
        let servers = config.clusters.iter().flat_map(|cluster| match &cluster.bootstrap {
            Bootstrap::Static(servers) => servers.iter().map(ToString::to_string).collect(),
            source => vec![source.to_string()],
        });
        Self {
            virtual_clusters: config.virtual_clusters.iter().map(|v| v.name.to_string()).collect(),
            servers: servers.take(SERVERS).collect(),
        }
    }

    /// A reload may have replaced all bootstrap servers since the start. The brokers are known by their present addresses.
    fn with_brokers(&self, state: &State) -> Self {
        let mut owner = self.clone();
        let brokers = state.clusters.values().flat_map(|cluster| cluster.api_versions.keys());
        owner.servers.extend(brokers.take(SERVERS).cloned());
        owner
    }

    /// What is different if this is another fleet; `None`: it is the same one. A fleet may change its names and servers, but not all of them at
    /// once.
    pub(super) fn difference(&self, stored: &Self) -> Option<String> {
        let words = |set: &BTreeSet<String>| set.iter().take(5).cloned().collect::<Vec<_>>().join(", ");
        let pairs = [
            ("virtual clusters", &self.virtual_clusters, &stored.virtual_clusters),
            ("bootstrap servers", &self.servers, &stored.servers),
        ];
        let (what, _, theirs) =
            pairs.into_iter().find(|(_, own, theirs)| !theirs.is_empty() && own.is_disjoint(theirs))?;
        Some(format!("its {what} are {}", words(theirs)))
    }
}

#[cfg(test)]
mod tests {
    use super::{Owner, Root, Unusable};
    use crate::state::{ClusterState, State};
    use pointsman_core::config::Config;
    use std::path::Path;

    fn owner(name: &str, server: &str) -> Owner {
        let text = format!(
            "clusters: {{ a: {{ bootstrap_servers: [{server}] }} }}\n\
             virtual_clusters: {{ {name}: {{ listen: 127.0.0.1:9092, chain: [a] }} }}\n"
        );
        Owner::of(&Config::parse(&text, "pointsman.yaml", Path::new("")).expect("valid"))
    }

    #[test]
    fn a_fleet_is_another_one_if_all_of_its_names_or_servers_differ() {
        let own = owner("main", "k1:9092, k2:9092");
        assert_eq!(own.difference(&owner("main", "k2:9092, k3:9092")), None);
        assert_eq!(own.difference(&Owner::default()), None, "nothing is stored");
        let other = own.difference(&owner("eu", "k1:9092"));
        assert_eq!(other.as_deref(), Some("its virtual clusters are eu"));
        let other = own.difference(&owner("main", "x1:9092"));
        assert_eq!(other.as_deref(), Some("its bootstrap servers are x1:9092"));
        // The file was reloaded with other servers while the fleet ran.
        let mut state = State::default();
        let mut cluster = ClusterState::default();
        cluster.api_versions.insert("k2:9092".into(), pointsman_core::rules::ours());
        state.clusters.insert("a".into(), cluster);
        assert_eq!(own.difference(&owner("main", "old:9092").with_brokers(&state)), None);
    }

    #[test]
    fn what_is_damaged_or_newer_is_told_apart() {
        let root = Root::new(&State::default(), &owner("main", "k:1"), vec!["c".into()]);
        let text = serde_json::to_string(&root).expect("JSON");
        assert_eq!(Root::parse(&text), Ok(root));
        assert_eq!(Root::parse(r#"{"layout":2,"more":[]}"#), Err(Unusable::Newer(2)));
        for damaged in ["", "{}", r#"{"layout":1}"#, &text[..text.len() - 1], &text.replace("[\"c\"]", "1")] {
            assert!(matches!(Root::parse(damaged), Err(Unusable::Damaged(_))), "{damaged}");
        }
    }
}
