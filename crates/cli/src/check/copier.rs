//! With `replication: asynchronous`: what would stop the copies.

use pointsman_control::live::{CopyFindings, Report, check_copier, copied_topics};
use pointsman_core::config::{Config, Replication, VirtualClusterConfig};
use std::sync::Arc;

/// Returns false if a topic would get no copy.
pub(super) async fn lines(
    config: &Config,
    v: &VirtualClusterConfig,
    reports: &[(Arc<str>, Report)],
    out: &mut String,
) -> bool {
    let known = |name: &Arc<str>| {
        config
            .clusters
            .iter()
            .zip(reports.iter().map(|(_, report)| report))
            .find(|(cluster, _)| cluster.name == *name)
    };
    let mut good = true;
    for chain in
        v.chains().iter().filter(|chain| v.replication_of(&chain.clusters) == Replication::Asynchronous)
    {
        let clusters: Vec<_> = chain.clusters.iter().filter_map(known).collect();
        let CopyFindings { faults, mut notes } = check_copier(&clusters, copied_topics(v, chain)).await;
        good &= faults.is_empty();
        if v.replication_word(&chain.clusters) == "synchronous" {
            notes.extend(
                pointsman_core::observe::replication::not_covered(v.copy.has_journal())
                    .iter()
                    .map(|what| format!("not covered on chain {}: {what}", chain.name)),
            );
        }
        out.extend(faults.iter().map(|fault| format!("  virtual cluster {}: {fault}\n", v.name)));
        out.extend(notes.iter().map(|note| format!("  virtual cluster {}: note: {note}\n", v.name)));
    }
    good
}
