//! Which half of a [replay](Replay) the transactions of a term go on with.

use super::Snapshot;
use crate::{
    Now,
    log::{Replay, ReplayStage},
};

impl Snapshot {
    /// Gives producers their aliases for the active terms. Sessions may get the snapshot only afterwards.
    pub fn resume_transactions(&self, now: Now) {
        for virtual_cluster in &self.virtual_clusters {
            for (number, chain) in virtual_cluster.chains.iter().enumerate() {
                let Some((active, logs)) = chain.active.as_ref().zip(chain.one_log.as_ref()) else {
                    continue;
                };
                let (ids, commits) = (active.producer_ids.on_chain(number), &virtual_cluster.home().commits);
                if commits.holders.has_resumed(ids.term()) {
                    continue;
                }
                let follows = |replay: &Replay, terms| ids.in_term(replay.term.saturating_add(terms)) == ids;
                let accepted = logs
                    .topics
                    .replay(ReplayStage::Accepted)
                    .filter(|replay| replay.to == logs.clusters.home && follows(replay, 1));
                // A switch that is reverted skips a term, and so does a process that starts amid a fence.
                let begun = logs
                    .topics
                    .replay(ReplayStage::Begun)
                    .filter(|replay| replay.from == logs.clusters.home && follows(replay, 2));
                let stage = if accepted.is_some() { ReplayStage::Accepted } else { ReplayStage::Begun };
                let all = accepted.or(begun).map(|replay| replay.transactions).unwrap_or_default();
                all.iter().for_each(|open| commits.set_timeout(&open.name, open.timeout_ms));
                commits.holders.resume(ids.term(), (stage, all), now);
            }
        }
    }
}
