//! One log in a fleet (docs/decisions/0021-fleet.md). Only the leader changes the logs, and they take effect when etcd has them.
//!
//! The activation is stored together with the logs, unless these take long.

use super::super::{
    chain::Chain,
    chain_logs::ChainLogs,
    cluster::ClusterMonitor,
    context::{Context, Local},
    membership::Fleet,
    publish,
};
use crate::state::ChainState;
use pointsman_core::{
    Now,
    config::{Config, Positions, Replication},
    fleet::View,
    log::{Clusters, SavedLogs},
};

impl Chain {
    /// Copies the logs of a stored state. The machine has adopted that state already.
    pub(in super::super) fn follow_logs(
        &mut self,
        stored: &ChainState,
        clusters: &[ClusterMonitor],
        now: Now,
    ) {
        let active = clusters.iter().find(|cluster| Some(&cluster.config.name) == self.machine.active());
        let term = active.map(|cluster| publish::term(self, &cluster.shared));
        let Some(logs) = &mut self.one_log else { return };
        let nothing = SavedLogs::default();
        let before = clusters.iter().find(|cluster| logs.is_home(&cluster.config.name));
        logs.follow(stored.one_log.as_deref().unwrap_or(&nothing), now);
        if let Some(left) = before.filter(|cluster| !logs.is_home(&cluster.config.name)) {
            logs.raise_ends(&left.shared);
        }
        let Some(term) = term else { return };
        logs.begin(&term.cluster.name);
        if logs.is_on(&term.cluster.name) {
            logs.serve(term);
        }
    }

    /// The work of an instance in a fleet on the logs of a chain, in each round.
    pub(super) fn check_shared_logs(&mut self, cx: &Context<'_>, now: Now) {
        let follows = cx.follows();
        let Self { one_log: Some(logs), handover, .. } = self else { return };
        logs.check_rejoined(&handover.members, now);
        cx.clusters.iter().for_each(|cluster| logs.forget_grown(&cluster.config.name, cluster.listed_at));
        if follows {
            cx.clusters.iter().for_each(|cluster| logs.share_replaced(&cluster.shared));
            cx.clusters.iter().filter(|of| of.has_topics).for_each(|of| logs.share_new_topics(&of.shared));
        }
    }

    /// Whether the members on all other instances have joined again since a cluster was taken in.
    pub(super) fn have_others_rejoined(&self, cx: &Context<'_>) -> bool {
        let clusters = self.one_log.as_ref().and_then(ChainLogs::clusters);
        let newest = clusters.map_or(0, Clusters::newest);
        self.reports_on(cx).all(|report| report.rejoined.is_none_or(|rejoined| rejoined >= newest))
    }
}

/// Whether the next proposal waits for the logs of a switch. An activation without them serves nobody, and theirs would wait behind it.
pub(in super::super) fn awaits_logs(local: &Local<'_>) -> bool {
    let now = local.now();
    let mut all = local.chains.iter().filter_map(|chain| chain.one_log.as_ref());
    all.any(|logs| logs.measuring().is_some() && now < logs.awaited_until)
}

/// A line for each virtual cluster whose one log a new configuration would turn on or off in a running fleet.
pub(in super::super) fn toggled_logs(local: &Local<'_>, fleet: Option<&Fleet>, new: &Config) -> Vec<String> {
    let toggled = new.virtual_clusters.iter().filter(|of| {
        let differs = |chain: &Chain| chain.one_log.is_some() != (of.positions == Positions::OneLog);
        fleet.is_some() && local.chains.iter().any(|chain| chain.is_of(&of.name) && differs(chain))
    });
    toggled.map(|of| must_agree(&of.name)).collect()
}

/// Checks that the running instances have one log and MirrorMaker 2 where this one has them, and nowhere else.
///
/// # Errors
/// One of them differs.
pub(in super::super) fn check_others(config: &Config, view: &View) -> Result<(), String> {
    for of in &config.virtual_clusters {
        for (instance, report) in &view.instances {
            let theirs = report.chains.get(&of.name).map(|chain| chain.rejoined.is_some());
            if theirs.is_some_and(|theirs| theirs != (of.positions == Positions::OneLog)) {
                return Err(format!("{} (instance {instance} differs)", must_agree(&of.name)));
            }
            let theirs = report.chains.get(&of.name).map(|chain| chain.is_replicated);
            if theirs.is_some_and(|theirs| theirs != (of.replication == Replication::MirrorMaker2)) {
                return Err(format!(
                    "virtual cluster {}: replication: all instances of a fleet must agree on mirrormaker2; stop all of them before you \
                     change it (instance {instance} differs)",
                    of.name
                ));
            }
        }
    }
    Ok(())
}

fn must_agree(name: &str) -> String {
    format!(
        "virtual cluster {name}: positions: all instances of a fleet must agree on one_log; stop all of them before you change it"
    )
}
