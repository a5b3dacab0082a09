//! Clusters that are named twice, not at all, or in a way in which they cannot answer.

use crate::config::{Address, Bootstrap, ClusterConfig, Config, ProbeKind, Quorum, VirtualClusterConfig};
use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

pub(super) fn warnings(config: &Config) -> impl Iterator<Item = String> + '_ {
    let of_cluster = |cluster| {
        [own_port(config, cluster), unused(config, cluster), both_needed(cluster)].into_iter().flatten()
    };
    let of_chain = |v| shared_servers(config, v).into_iter().chain(plain_probes(config, v));
    config.clusters.iter().flat_map(of_cluster).chain(config.virtual_clusters.iter().flat_map(of_chain))
}

/// The servers that the file itself names.
fn servers(cluster: &ClusterConfig) -> &[Address] {
    match &cluster.bootstrap {
        Bootstrap::Static(servers) => servers,
        Bootstrap::File { .. } | Bootstrap::Srv { .. } => &[],
    }
}

/// Pointsman would connect to itself.
fn own_port(config: &Config, cluster: &ClusterConfig) -> Option<String> {
    let found = servers(cluster)
        .iter()
        .find_map(|server| Some((server, config.virtual_clusters.iter().find(|v| listens_on(v, server))?)));
    found.map(|(server, v)| {
        format!(
            "clusters.{}.bootstrap_servers: {server} is where Pointsman itself listens, for virtual_clusters.{}; write the \
             address of a broker",
            cluster.name, v.name
        )
    })
}

fn listens_on(v: &VirtualClusterConfig, server: &Address) -> bool {
    let named = || v.slot_addresses().contains(server);
    let ip = if &*server.host == "localhost" {
        Some(Ipv4Addr::LOCALHOST.into())
    } else {
        server.host.parse().ok()
    };
    let bound = |ip: IpAddr| ip == v.bind || ip.is_loopback() && v.bind.is_unspecified();
    let (first, last) = v.ports;
    // Behind passthrough brokers advertise the same names as Pointsman, so a name can be either's.
    (first..=last).contains(&server.port)
        && (ip.is_some_and(bound) || v.mode.passthrough().is_none() && named())
}

fn unused(config: &Config, cluster: &ClusterConfig) -> Option<String> {
    let used = config.virtual_clusters.iter().any(|v| v.uses(&cluster.name));
    // Others may want to know its health.
    (!used && cluster.health_listeners.is_empty()).then(|| {
        format!(
            "clusters.{}: it is in no `chain`, so it serves only topics that are migrated to it",
            cluster.name
        )
    })
}

/// More than half of two is both.
fn both_needed(cluster: &ClusterConfig) -> Option<String> {
    let ClusterConfig { name, health, .. } = cluster;
    let counted = health.quorum == Quorum::Majority && health.forget_after.is_none();
    (counted && servers(cluster).len() == 2).then(|| {
        format!(
            "clusters.{name}.health.quorum: a majority of two servers is both, so the cluster is lost with either of them; name all its \
             brokers in `bootstrap_servers`, or write quorum: 1"
        )
    })
}

/// A switch between two names of one cluster helps nobody.
fn shared_servers(config: &Config, v: &VirtualClusterConfig) -> Option<String> {
    v.chains().iter().find_map(|chain| shared_servers_in(config, v, &chain.clusters))
}

fn shared_servers_in(config: &Config, v: &VirtualClusterConfig, chain: &[Arc<str>]) -> Option<String> {
    let chain: Vec<&ClusterConfig> =
        chain.iter().filter_map(|name| config.clusters.iter().find(|c| c.name == *name)).collect();
    chain.iter().enumerate().find_map(|(place, standby)| {
        chain[..place].iter().find_map(|before| {
            let shared = servers(standby).iter().find(|server| servers(before).contains(server))?;
            Some(format!(
                "virtual_clusters.{}.chain: {} and {} both have the server {shared}: they are one cluster, and a switch \
                 between them changes nothing; correct `bootstrap_servers` of one",
                v.name, before.name, standby.name
            ))
        })
    })
}

/// Server names are only in TLS, so that is what the brokers speak.
fn plain_probes(config: &Config, v: &VirtualClusterConfig) -> Option<String> {
    v.mode.passthrough()?.sni.as_ref()?;
    let plain = |c: &&ClusterConfig| c.health.probe == ProbeKind::Kafka && c.access.tls.is_none();
    let cluster = config.clusters.iter().filter(|c| v.chain.contains(&c.name)).find(plain)?;
    Some(format!(
        "clusters.{0}.health.probe: kafka, without `tls`: the brokers behind virtual_clusters.{1} speak TLS, so {0} would never be \
         healthy; write probe: tcp, or set clusters.{0}.tls",
        cluster.name, v.name
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// The warnings of a file with two clusters and one virtual cluster.
    fn of(primary: &str, secondary: &str, main: &str) -> Vec<String> {
        // More keys may follow the servers.
        let [primary, secondary] =
            [primary, secondary].map(|c| if c.contains(']') { c.to_owned() } else { format!("{c}]") });
        let text = format!(
            "clusters:\n  a: {{ bootstrap_servers: [{primary} }}\n  b: {{ bootstrap_servers: [{secondary} }}\n\
             virtual_clusters: {{ main: {{ {main} }} }}\n"
        );
        let config =
            Config::parse(&text, "pointsman.yaml", Path::new("/etc")).unwrap_or_else(|e| panic!("{e}"));
        warnings(&config).collect()
    }

    const MAIN: &str = "listen: 0.0.0.0:9092-9094, advertise: kafka.example.com, chain: [a, b]";

    #[test]
    fn each_cluster_has_servers_of_its_own() {
        assert_eq!(of("a0:9092", "b0:9092", MAIN), Vec::<String>::new());
        assert_eq!(of("a0:9092", "a0:9093", MAIN), Vec::<String>::new());
        let shared = of("a0:9092, a1:9092, a2:9092", "b0:9092, a1:9092, b2:9092", MAIN);
        assert!(
            shared.len() == 1 && shared[0].contains("a and b both have the server a1:9092"),
            "{shared:?}"
        );
    }

    #[test]
    fn a_listener_of_pointsman_is_no_broker() {
        for own in ["127.0.0.1:9093", "localhost:9092", "kafka.example.com:9094"] {
            let own = of(&format!("a0:9092, a1:9092, '{own}'"), "b0:9092", MAIN);
            assert!(own.len() == 1 && own[0].contains("where Pointsman itself listens"), "{own:?}");
        }
        for other in ["127.0.0.1:9095", "10.0.0.1:9092", "kafka.example.com:9095"] {
            assert_eq!(of(other, "b0:9092", MAIN), Vec::<String>::new(), "{other}");
        }
        let one = "listen: 10.0.0.1:9092, chain: [a, b]";
        assert_eq!(of("10.0.0.1:9092", "b0:9092", one).len(), 1);
        assert_eq!(of("127.0.0.1:9092", "b0:9092", one), Vec::<String>::new());
    }

    #[test]
    fn a_majority_of_two_is_both() {
        let warned = of("a0:9092, a1:9092", "b0:9092", MAIN);
        assert!(warned.len() == 1 && warned[0].starts_with("clusters.a.health.quorum: "), "{warned:?}");
        for enough in ["a0:9092, a1:9092, a2:9092", "a0:9092, a1:9092], health: { quorum: 1 }"] {
            assert_eq!(of(enough, "b0:9092", MAIN), Vec::<String>::new(), "{enough}");
        }
        let discovered = "a0:9092, a1:9092], health: { forget_after: 1h }";
        assert_eq!(of(discovered, "b0:9092", MAIN), Vec::<String>::new());
    }

    #[test]
    fn a_cluster_without_a_chain_is_named() {
        let unused = of("a0:9092", "b0:9092", "listen: 127.0.0.1:9092, chain: [a]");
        assert_eq!(
            unused,
            ["clusters.b: it is in no `chain`, so it serves only topics that are migrated to it"]
        );
    }

    #[test]
    fn plain_probes_do_not_reach_brokers_behind_server_names() {
        let sni = "mode: passthrough, chain: [a, b], \
                   listen: { sni: 0.0.0.0:9093, host: 'b{slot}.k.example.com', bootstrap: k.example.com }";
        let plain = of("a0:9093", "b0:9093", sni);
        assert!(
            plain.len() == 1 && plain[0].starts_with("clusters.a.health.probe: kafka, without `tls`"),
            "{plain:?}"
        );
        assert_eq!(of("a0:9093], tls: {}", "b0:9093], health: { probe: tcp }", sni).len(), 0);
    }
}
