//! Collects what all instances know of the [growth](Growth) of the cluster that a chain leaves.

use super::super::{
    chain::Chain,
    cluster::ClusterMonitor,
    context::{Context, Local},
};
use pointsman_core::{
    Now,
    cluster::{Growth, LogEndOffsets, LogOffsets, health::Standing},
    config::OnStateLoss,
    fleet::Report,
};
use std::{collections::BTreeMap, sync::Arc};

impl Chain {
    /// When its connections have adopted a snapshot. If that is a fence, clients learn nothing more of the cluster.
    pub(in super::super) fn keep_growth(&mut self, clusters: &[ClusterMonitor], now: Now) {
        let Some(logs) = &self.one_log else { return };
        let is_fenced = self.machine.active().is_none_or(|active| !logs.is_on(active));
        let home = clusters.iter().find(|cluster| is_fenced && logs.is_on(&cluster.config.name));
        let growth = home.and_then(|of| Some((of.config.name.clone(), of.shared.ends.growth(now)?)));
        if let Some(logs) = &mut self.one_log {
            logs.copiers.growth = growth.filter(|(_, growth)| growth.fits_report());
        }
    }

    /// After a fence: the ceilings of the logs on the former cluster. The error says who may know higher offsets.
    pub(super) fn ceilings(&self, cx: &Context<'_>, former: &ClusterMonitor) -> Result<LogOffsets, String> {
        let (now, ends) = (cx.now(), &former.shared.ends);
        let mut growth = ends.growth(now).ok_or("this instance has missed some of them")?;
        let fence = cx.fleet.map_or(0, |of| of.chains[cx.before.len()].passed);
        if may_miss_fence(cx) {
            return Err("with on_state_loss: serve, an instance can miss the fence".into());
        }
        for (name, report) in cx.others() {
            let has_stopped = (1..=report.confirmed).contains(&fence);
            let reported = self.growth_in(report, former).filter(|_| has_stopped);
            growth = growth.with(reported.ok_or_else(|| format!("instance {name} has not reported them"))?);
        }
        let unchanged = self.one_log.as_ref().and_then(|logs| logs.copiers.others.complete_since());
        let since = growth.since(now).max(cx.fleet.map_or(Now::ZERO, |_| unchanged.unwrap_or(now)));
        let ceilings = growth.ceilings(&ends.ends_since(since));
        if ceilings.is_empty() && !ends.all().is_empty() {
            return Err("the last poll is too old, or an instance has left since".into());
        }
        Ok(ceilings)
    }

    /// After a fence: see [`Situation::reported`](pointsman_core::log::switchover::Situation::reported).
    pub(super) fn reported_growth(&self, cx: &Context<'_>, former: &ClusterMonitor) -> Option<Growth> {
        let has_quorum = former.health.verdict().quorum()
            && self.machine.standing(&former.config.name) == Standing::Quorum;
        if !has_quorum || may_miss_fence(cx) {
            return None;
        }
        let own = former.shared.ends.growth(cx.now()).unwrap_or_default();
        Some(cx.others().filter_map(|(_, report)| self.growth_in(report, former)).fold(own, Growth::with))
    }

    fn growth_in<'a>(&self, report: &'a Report, former: &ClusterMonitor) -> Option<&'a Growth> {
        report.growth.get(self.id.name())?.get(&former.config.name)
    }
}

fn may_miss_fence(cx: &Context<'_>) -> bool {
    cx.fleet.is_some_and(|fleet| fleet.config.on_state_loss == OnStateLoss::Serve)
        || cx.others().any(|(_, report)| report.serves_without_etcd)
}

/// The ceilings if the other instances add nothing, as for idle topics.
pub(super) fn expected_ceilings(ends: &LogEndOffsets, now: Now) -> LogOffsets {
    ends.growth(now).map(|growth| growth.ceilings(&ends.ends_since(growth.since(now)))).unwrap_or_default()
}

/// See [`Report::growth`](pointsman_core::fleet::Report::growth).
pub(in super::super) fn growth_reports(local: &Local<'_>) -> BTreeMap<Arc<str>, BTreeMap<Arc<str>, Growth>> {
    let of_chain = |chain: &Chain| {
        Some((chain.id.name().into(), [chain.one_log.as_ref()?.copiers.growth.clone()?].into()))
    };
    local.chains.iter().filter_map(of_chain).collect()
}
