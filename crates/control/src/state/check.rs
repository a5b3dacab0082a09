//! Plausibility checks of a stored state. The checksum detects damage, but not impossible values.

use super::{ChainState, State};
use pointsman_core::{limits::MAX_GENERATION, log::Clusters};
use std::sync::Arc;

impl State {
    /// Checks the state. Every store calls this before it returns a state, and every writer before it writes one.
    ///
    /// # Errors
    /// A number is too large for any process, a part is newer than the whole state, or a log is malformed.
    pub fn check(&self) -> Result<(), String> {
        if self.generation > MAX_GENERATION {
            return Err(format!("generation {} is impossible", self.generation));
        }
        for (name, cluster) in &self.clusters {
            if cluster.max_epoch < -1 {
                return Err(format!("cluster {name}: leader epoch {} is impossible", cluster.max_epoch));
            }
        }
        for (id, chain) in &self.chains {
            let wrong = |what: String| format!("virtual cluster {id}: {what}");
            let newest = newest(chain);
            if newest > self.generation {
                return Err(wrong(format!(
                    "generation {newest} is beyond {}, the last one",
                    self.generation
                )));
            }
            if let Some(saved) = &chain.one_log {
                saved.logs.check().map_err(|broken| wrong(broken.to_string()))?;
            }
            let bases =
                [chain.failover.epoch_base, chain.switch_point.as_ref().map_or(0, |point| point.epoch_base)];
            if let Some(base) = bases.into_iter().find(|base| *base < 0) {
                return Err(wrong(format!("leader epoch base {base} is impossible")));
            }
        }
        for (name, of) in &self.virtual_clusters {
            let checked = of.migrated.logs.check().and_then(|()| of.migrated.originals.check());
            checked.map_err(|broken| format!("virtual cluster {name}: {broken}"))?;
        }
        Ok(())
    }

    /// A copy without the tables that grow with the number of clients, for the case that the state is too large.
    #[must_use]
    pub fn essential(&self) -> Self {
        let mut state = self.clone();
        state.virtual_clusters.values_mut().for_each(|v| v.topic_ids = Arc::default());
        for chain in state.chains.values_mut() {
            chain.groups = Arc::default();
            chain.stale_members = Arc::default();
            chain.switches.iter_mut().for_each(|switch| (switch.stranded, switch.interrupted) = (None, None));
        }
        state
    }
}

/// The highest generation in the state of a chain.
fn newest(state: &ChainState) -> u64 {
    let switches = state.switches.iter().map(|switch| switch.generation);
    let point = state.switch_point.iter().map(|point| point.generation);
    let groups = state.groups.newest_generation();
    let logs = state.one_log.iter().filter_map(|logs| logs.clusters.as_ref()).map(Clusters::newest);
    switches.chain(point).chain(logs).chain([state.failover.since, groups]).max().unwrap_or(0)
}
