//! The warning about a chain that fails over and copies nothing, unless its file asks for that.

use pointsman_control::text_file;
use pointsman_core::config::{
    Config, OnStateLoss, Replication, StateConfig, VirtualClusterConfig,
    yaml::{self, Node, Value},
};
use std::{path::Path, sync::Arc};

/// A line for each such chain.
pub(super) fn warnings(config: &Config, file: &Path) -> String {
    // The configuration does not tell a default from a written value. A pipe cannot be read again.
    let text = file.is_file().then(|| text_file::read(file).ok()).flatten().unwrap_or_default();
    let root = yaml::parse(&text).ok().flatten();
    let fence = match &config.state {
        StateConfig::Etcd(etcd)
            if etcd.fleet.as_ref().is_some_and(|fleet| fleet.on_state_loss == OnStateLoss::Serve) =>
        {
            ", and in state.fleet on_state_loss: fence"
        }
        _ => "",
    };
    let mut lines = String::new();
    for v in &config.virtual_clusters {
        let is_written = |key: &&str| {
            let path = ["virtual_clusters", &v.name, key];
            root.as_ref().and_then(|root| path.into_iter().try_fold(root, child)).is_some()
        };
        if ["replication", "positions"].iter().any(is_written) {
            continue;
        }
        for chain in v.chains().iter().filter(|chain| fails_over_without_copy(v, &chain.clusters)) {
            lines += &format!(
                "warning: virtual_clusters.{}: chain {} fails over and copies nothing, so clients find none of their records after a \
                 failover; write replication: asynchronous{fence}; if that is intended, write replication: none\n",
                v.name,
                chain.clusters.join(" → ")
            );
        }
    }
    lines
}

fn fails_over_without_copy(v: &VirtualClusterConfig, clusters: &[Arc<str>]) -> bool {
    let mut choosing = v.routes.iter().filter(|route| route.replication.is_some());
    let is_chosen = choosing.any(|route| route.chains().any(|(_, chain)| chain.clusters == clusters));
    let fails_over = v.mode.passthrough().is_none() && v.failover.automatic && clusters.len() > 1;
    fails_over && !is_chosen && v.replication == Replication::None
}

fn child<'a>(node: &'a Node, name: &str) -> Option<&'a Node> {
    let Value::Mapping(entries) = &node.value else { return None };
    entries.iter().find(|(key, _)| key.text == name).map(|(_, value)| value)
}
