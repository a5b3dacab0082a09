//! Faults in lists of bootstrap servers, for `pointsman check`.

use super::file;
use pointsman_core::config::{Address, Bootstrap, ClusterConfig, Config, ConfigError, Quorum, fault_at};

/// Lists that cannot be read, are empty, or have the wrong number of servers.
pub(crate) fn faults(config: &Config, text: &str, file: &str) -> Vec<ConfigError> {
    let mut faults = Vec::new();
    for cluster in &config.clusters {
        let Bootstrap::File { path, .. } = &cluster.bootstrap else { continue };
        let mut add = |keys: &[&str], problem: String, remedy: &str| {
            faults.push(fault_at(text, file, keys, problem, remedy.into()));
        };
        match file::read(path) {
            Ok(servers) => check(config, cluster, &servers, &mut add),
            Err(reason) => add(
                &["clusters", &cluster.name, "bootstrap_servers", "file"],
                reason,
                "name a file with one host:port a line",
            ),
        }
    }
    faults
}

/// The checks that the parser does for servers in the configuration itself.
fn check(
    config: &Config,
    cluster: &ClusterConfig,
    servers: &[Address],
    add: &mut impl FnMut(&[&str], String, &str),
) {
    let (name, count) = (&cluster.name, servers.len());
    if let Quorum::AtLeast(least) = cluster.health.quorum
        && usize::try_from(least).is_ok_and(|least| least > count)
    {
        let problem = format!("expected at most the number of servers in the file, {count}, found `{least}`");
        let remedy = "write majority, a smaller number, or name all brokers";
        add(&["clusters", name, "health", "quorum"], problem, remedy);
    }
    for v in config.virtual_clusters.iter().filter(|v| v.mode.passthrough().is_some()) {
        if v.chain.contains(name) && count > usize::from(v.slots) {
            let problem = format!(
                "the file of cluster `{name}` has {count} brokers, but the slots are enough for {} only, so clients \
                 could not reach the others",
                v.slots
            );
            let remedy =
                "give `listen` a port for each broker of the largest cluster (with `sni`: raise `slots`)";
            add(&["virtual_clusters", &v.name, "chain"], problem, remedy);
        }
    }
}
