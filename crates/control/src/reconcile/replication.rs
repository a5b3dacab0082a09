//! Changes of a running chain between `replication: asynchronous` and plain one log.

use super::{
    chain::Chain,
    chain_logs::ChainLogs,
    context::{Context, Local},
    effects::{Effect, Effects},
};
use pointsman_core::{
    Now,
    config::{Config, Replication},
    log::Log,
};
use std::{sync::Arc, time::Duration};

/// Time between two searches for places, each of which reads all logs. A former leader or a copier's last request can leave some.
const INTERVAL: Duration = Duration::from_secs(1);

impl Chain {
    /// Ends the copiers of a chain without `replication: asynchronous`, and drops its places. A follower keeps those of its leader.
    pub(super) fn end_replication(&mut self, cx: &Context<'_>, now: Now) -> Effects {
        let follows = cx.follows();
        // A switch must not take the places for a current copy.
        let is_due = now >= self.places_due || self.machine.active().is_none();
        let has_ended = self.replication != Replication::Asynchronous;
        let Some(logs) = self.one_log.as_mut().filter(|_| has_ended && is_due) else { return Effects::NONE };
        (logs.copiers, self.places_due) = (Default::default(), now + INTERVAL);
        if follows
            || logs.is_switching()
            || !logs.logs().iter().any(|(_, logs)| logs.iter().any(Log::is_replicated))
        {
            return Effects::NONE;
        }
        if let Some(why) = need_of_places(logs, &self.clusters) {
            tracing::error!(virtual_cluster = self.id.name(), "replication is off, but {why}");
            logs.distrust_places();
            return Effects::NONE;
        }
        logs.drop_places();
        tracing::info!(
            virtual_cluster = self.id.name(),
            "replication has ended: the copies on the standbys are no longer used"
        );
        Effects::of([Effect::PublishNext, Effect::Save])
    }
}

/// A line for each chain whose replication cannot change now as a new configuration says.
pub(super) fn toggled_copiers(local: &Local<'_>, new: &Config) -> Vec<String> {
    let line =
        |chain: &Chain| Some(format!("virtual cluster {}: replication: {}", chain.id, refusal(chain, new)?));
    local.chains.iter().filter_map(line).collect()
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
        places
            .find_map(|of| of.diverged().map(|_| LATE).or_else(|| log.end_on(of.cluster).map(|_| SCATTERED)))
    })
}

const SCATTERED: &str = "a standby has older records of a log before its copy, and consumers would get that copy too; \
    keep replication: asynchronous until after a planned switch";
const LATE: &str = "a standby may have records that are still to be delivered; keep replication: asynchronous until it has rejoined, or \
                    remove it from the chain and lose them";
