//! Chains with `positions: one_log`: their logs, and what switches make of them. The rules are in [`pointsman_core::log`].

mod copiers;
mod exceptions;
mod following;
mod members;
mod plan;
mod preparation;
mod replica;
mod span_count;
mod start;
mod switch;
mod synchronous;

use super::{chain_logs::ChainLogs, publish, reconciler::Reconciler};
use crate::{handle::topic_offsets::NoLogs, state::chain_id::ChainId};
pub(super) use following::check_others;
use pointsman_core::{
    config::{Config, Positions},
    snapshot::OneLog,
};
pub(super) use replica::copies_caught_up;
pub(super) use start::restore;

impl Reconciler {
    /// A line for each chain whose logs a new configuration would drop.
    pub(super) fn dropped_logs(&self, new: &Config) -> Vec<String> {
        let others = new.virtual_clusters.iter().filter(|v| v.positions != Positions::OneLog);
        let chains = others.flat_map(|v| self.chains.iter().filter(|chain| chain.is_of(&v.name)));
        let has_spans =
            |logs: &ChainLogs| !logs.without_migrated(logs.logs()).0.is_empty() || logs.is_switching();
        let dropped = chains.filter(|chain| chain.one_log.as_ref().is_some_and(has_spans));
        dropped.map(|chain| start::needs_one_log(&chain.id)).collect()
    }

    /// The logs of a chain, for operators.
    pub(super) fn logs(&self, id: &ChainId) -> Result<OneLog, NoLogs> {
        let known = || self.virtual_clusters.iter().map(|v| v.config.name.clone()).collect();
        let at = self.find(id).ok_or_else(|| NoLogs::NoVirtualCluster(known()))?;
        let chain = &self.chains[at];
        publish::one_log(chain, &self.clusters).ok_or(NoLogs::Positions(chain.positions))
    }
}
