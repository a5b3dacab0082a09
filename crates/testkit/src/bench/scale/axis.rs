//! The axes of `--scale`: what grows, how far, and the configuration of each point.

use std::net::SocketAddr;

use crate::pointsman::Place;

/// The most clusters that a point needs.
pub(super) const CLUSTERS: usize = 20;

/// What grows along a curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Axis {
    /// Clusters of one chain.
    Clusters,
    /// Partitions of one cluster.
    Partitions,
    /// Idle client connections.
    Connections,
    /// Chains of a mesh, each of one cluster.
    Chains,
    /// Routes by prefix, which are looked up.
    Prefixes,
    /// Routes by other patterns, whose result is cached for each topic if they are many.
    Patterns,
}

impl Axis {
    pub(super) const ALL: [Self; 6] =
        [Self::Clusters, Self::Partitions, Self::Connections, Self::Chains, Self::Prefixes, Self::Patterns];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Clusters => "clusters",
            Self::Partitions => "partitions",
            Self::Connections => "connections",
            Self::Chains => "chains",
            Self::Prefixes => "prefix routes",
            Self::Patterns => "pattern routes",
        }
    }

    /// The points of its curve, where at most `connections` are possible.
    pub(super) fn sizes(self, connections: usize, only_ends: bool) -> Vec<usize> {
        let mut sizes = match self {
            Self::Clusters | Self::Chains => vec![1, 5, CLUSTERS],
            Self::Partitions => vec![100, 1_000, 10_000, 60_000],
            Self::Connections => [100, 1_000, 10_000, 20_000].map(|size| connections.min(size)).to_vec(),
            Self::Prefixes => vec![1, 100, 1_000],
            Self::Patterns => vec![1, 10, 100, 1_000],
        };
        if only_ends {
            sizes = vec![sizes[0], sizes[sizes.len() - 1]];
        }
        sizes.dedup();
        sizes
    }

    /// The clusters that a point needs.
    pub(super) const fn clusters(self, size: usize) -> usize {
        if matches!(self, Self::Clusters | Self::Chains) { size } else { 1 }
    }

    /// The configuration of a point. `servers`: one for each of its clusters; the first has the measured topic.
    pub(super) fn config(self, size: usize, place: &Place, servers: &[SocketAddr]) -> String {
        let mut text =
            format!("admin: {{ listen: 127.0.0.1:{} }}\nstate: none\nclusters:\n", place.admin_port);
        for (number, server) in servers.iter().enumerate() {
            text +=
                &format!("  c{number}: {{ bootstrap_servers: [{server}], health: {{ timeout: 20s }} }}\n");
        }
        let (listen, chains) = (place.bootstrap(), self.chains(size));
        format!("{text}virtual_clusters:\n  main:\n    listen: {listen}\n    {chains}\n")
    }

    /// The key `chain` or `routes`.
    fn chains(self, size: usize) -> String {
        let route = |topics: &str, to: usize| format!("\n      - {{ topics: '{topics}', chain: [c{to}] }}");
        let other = |number: usize| match self {
            Self::Chains => route(&format!("team-{number}-*"), number),
            Self::Prefixes => route(&format!("team-{number}-*"), 0),
            _ => route(&format!("*-team-{number}"), 0),
        };
        let (measured, others) = (route("bench-*", 0), || (1..size).map(other).collect::<String>());
        match self {
            Self::Clusters | Self::Partitions | Self::Connections => {
                let names: Vec<String> =
                    (0..self.clusters(size)).map(|number| format!("c{number}")).collect();
                format!("chain: [{}]", names.join(", "))
            }
            // The measured topic stays on the home chain: on another one producer ids would be translated too.
            Self::Chains => format!("routes:{measured}{}", others()),
            Self::Prefixes | Self::Patterns => format!("routes:{}{measured}", others()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_curve_of_connections_ends_at_what_is_possible() {
        assert_eq!(Axis::Connections.sizes(20_000, false), [100, 1_000, 10_000, 20_000]);
        assert_eq!(Axis::Connections.sizes(9_600, false), [100, 1_000, 9_600]);
        assert_eq!(Axis::Connections.sizes(9_600, true), [100, 9_600]);
        assert_eq!(Axis::Connections.sizes(20, true), [20]);
    }

    #[cfg(feature = "sim")]
    #[test]
    fn pointsman_reads_each_configuration_as_it_is_meant() {
        use pointsman_core::config::Config;

        let place = Place { binary: "pointsman".into(), ports: vec![9092], admin_port: 9901, dir: "".into() };
        let servers: Vec<_> = (1..=5).map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect();
        // Clusters of the home chain, chains, and routes.
        let expected = [(5, 1, 0), (1, 1, 0), (1, 1, 0), (1, 5, 5), (1, 1, 5), (1, 1, 5)];
        for (axis, expected) in Axis::ALL.into_iter().zip(expected) {
            let text = axis.config(5, &place, &servers[..axis.clusters(5)]);
            let config = Config::parse(&text, "pointsman.yaml", std::path::Path::new("/tmp")).unwrap();
            let main = &config.virtual_clusters[0];
            assert_eq!((main.chain.len(), main.chains().len(), main.routes.len()), expected, "{text}");
        }
    }
}
