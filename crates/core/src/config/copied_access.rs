//! What `copy.access` needs of the rest of the file.

use super::{
    Authorization, ChainConfig, ClusterConfig, Config, Replication, VirtualClusterConfig, error::Problems,
    read::Table, renaming::split_cluster_name,
};

/// The copy must know whose ACLs to leave alone.
pub(super) fn check_principals(
    root: &Table<'_>,
    clusters: &[ClusterConfig],
    virtual_clusters: &[VirtualClusterConfig],
    problems: &mut Problems,
) {
    let Some(field) = root.get("clusters") else { return };
    let copied = Vec::from_iter(virtual_clusters.iter().flat_map(chains).flat_map(|chain| chain.clusters));
    for cluster in clusters {
        if copied.contains(&cluster.name) && cluster.access.own_principal().is_none() {
            problems.add(
                field.key,
                &format!("clusters.{}.principal", split_cluster_name(&cluster.name).0),
                "`copy.access` needs the principal that the brokers give to Pointsman's certificate or token",
                "write e.g. principal: \"User:CN=pointsman\"",
            );
        }
    }
}

pub(super) fn warnings(config: &Config) -> Vec<String> {
    let all = config.virtual_clusters.iter().flat_map(VirtualClusterConfig::chains);
    let used = Vec::from_iter(all.flat_map(|chain| chain.clusters));
    let is_shared = |name: &str| used.iter().filter(|other| split_cluster_name(other).0 == name).count() != 1;
    let mut warnings = Vec::new();
    for of in config.virtual_clusters.iter().filter(|of| of.copy.access) {
        let key = format!("virtual_clusters.{}.copy.access", of.name);
        warnings.extend(chains(of).flat_map(|chain| chain.clusters).filter(|name| is_shared(name)).map(|name| {
            format!("{key}: {name} has another chain or `as`, so it gets no ACLs and quotas; set them there yourself")
        }));
        let forwards = of.security.sasl.as_ref().is_some_and(|sasl| sasl.forward);
        if of.security.authorization == Authorization::Everything && !forwards {
            warnings.push(format!(
                "{key}: Pointsman's user may change the clusters' ACLs, and so may every client; write \
                 authorization: {{ acls_file: acls.yaml }}"
            ));
        }
    }
    warnings
}

fn chains(of: &VirtualClusterConfig) -> impl Iterator<Item = ChainConfig> {
    of.chains().into_iter().filter(|chain| {
        of.copy.access
            && chain.clusters.len() > 1
            && of.replication_of(&chain.clusters) == Replication::Asynchronous
    })
}
