//! Changes of a running chain between `replication: asynchronous` and plain one log.

use super::{chain::Chain, chain_logs::ChainLogs, reconciler::Reconciler};
use pointsman_core::{
    Now,
    config::{Config, Replication},
    log::Log,
};
use std::{sync::Arc, time::Duration};

/// Time between two searches for places, each of which reads all logs. A former leader or a copier's last request can leave some.
const INTERVAL: Duration = Duration::from_secs(1);

impl Reconciler {
    /// A line for each chain whose replication cannot change now as a new configuration says.
    pub(super) fn toggled_copiers(&self, new: &Config) -> Vec<String> {
        let line = |chain: &Chain| {
            Some(format!("virtual cluster {}: replication: {}", chain.id, refusal(chain, new)?))
        };
        self.chains.iter().filter_map(line).collect()
    }

    /// Ends the copiers of a chain without `replication: asynchronous`, and drops its places. A follower keeps those of its leader.
    pub(super) fn end_replication(&mut self, at: usize, now: Now) {
        let (follows, chain) = (self.follows(), &mut self.chains[at]);
        // A switch must not take the places for a current copy.
        let is_due = now >= chain.places_due || chain.machine.active().is_none();
        let has_ended = chain.replication != Replication::Asynchronous;
        let Some(logs) = chain.one_log.as_mut().filter(|_| has_ended && is_due) else { return };
        (logs.copiers, chain.places_due) = (Default::default(), now + INTERVAL);
        if follows
            || logs.is_switching()
            || !logs.logs().iter().any(|(_, logs)| logs.iter().any(Log::is_replicated))
        {
            return;
        }
        if let Some(why) = need_of_places(logs, &chain.clusters) {
            tracing::error!(virtual_cluster = chain.id.name(), "replication is off, but {why}");
            logs.distrust_places();
            return;
        }
        logs.drop_places();
        tracing::info!(
            virtual_cluster = chain.id.name(),
            "replication has ended: the copies on the standbys are no longer used"
        );
        self.publish_next();
        self.save();
    }
}

fn refusal(chain: &Chain, new: &Config) -> Option<&'static str> {
    let of = new.virtual_clusters.iter().find(|of| chain.is_of(&of.name))?;
    let clusters = match chain.id.own_name() {
        Some(name) => of.chains().into_iter().find(|chain| *chain.name == *name)?.clusters,
        None => of.chain.clone(),
    };
    let [before, after] =
        [chain.replication, of.replication_of(&clusters)].map(|of| of == Replication::Asynchronous);
    let logs = chain.one_log.as_ref();
    if before != after && (chain.machine.planned().is_some() || logs.is_some_and(ChainLogs::is_switching)) {
        return Some("a switch is in progress; reload again when it has ended");
    }
    logs.filter(|_| before && !after).and_then(|logs| need_of_places(logs, &clusters))
}

/// Why the places cannot be dropped.
fn need_of_places(logs: &ChainLogs, clusters: &[Arc<str>]) -> Option<&'static str> {
    logs.logs().iter().flat_map(|(_, logs)| logs.iter()).find_map(|log| {
        let mut places = clusters.iter().filter_map(|name| log.places(logs.id(name)?));
        places.find_map(|of| of.diverged.map(|_| LATE).or_else(|| log.end_on(of.cluster).map(|_| SCATTERED)))
    })
}

const SCATTERED: &str = "a standby has older records of a log before its copy, and consumers would get that copy too; \
    keep replication: asynchronous until after a planned switch";
const LATE: &str = "a standby may have records that are still to be delivered; keep replication: asynchronous until it has rejoined, or \
                    remove it from the chain and lose them";
