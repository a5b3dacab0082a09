//! Chains with `positions: one_log`: their logs, and what switches make of them. The rules are in [`pointsman_core::log`].

pub(super) mod copiers;
mod exceptions;
pub(super) mod following;
pub(super) mod growth;
mod inquiries;
mod members;
mod plan;
mod preparation;
mod reads;
mod replica;
mod situation;
mod span_count;
mod start;
mod switch;
pub(super) mod synchronous;

use super::{chain_logs::ChainLogs, context::Local, publish};
use crate::{handle::topic_offsets::NoLogs, state::chain_id::ChainId};
use pointsman_core::{
    config::{Config, Positions},
    snapshot::OneLog,
};

pub(super) use following::check_others;
pub(super) use replica::copies_caught_up;
pub(super) use start::restore;

/// A line for each chain whose logs a new configuration would drop.
pub(super) fn dropped_logs(local: &Local<'_>, new: &Config) -> Vec<String> {
    let others = new.virtual_clusters.iter().filter(|v| v.positions != Positions::OneLog);
    let chains = others.flat_map(|v| local.chains.iter().filter(|chain| chain.is_of(&v.name)));
    let has_spans =
        |logs: &ChainLogs| !logs.without_migrated(logs.logs()).0.is_empty() || logs.is_switching();
    let dropped = chains.filter(|chain| chain.one_log.as_ref().is_some_and(has_spans));
    dropped.map(|chain| start::needs_one_log(&chain.id)).collect()
}

/// The logs of a chain, for operators.
pub(super) fn logs_of(local: &Local<'_>, id: &ChainId) -> Result<OneLog, NoLogs> {
    let known = || local.virtual_clusters.iter().map(|v| v.config.name.clone()).collect();
    let at = local.find(id).ok_or_else(|| NoLogs::NoVirtualCluster(known()))?;
    let chain = &local.chains[at];
    publish::one_log(chain, local.clusters).ok_or(NoLogs::Positions(chain.positions))
}
