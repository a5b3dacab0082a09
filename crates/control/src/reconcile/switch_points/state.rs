//! The switch point of a chain, and the progress of its drain.

use super::{super::handover::Handover, DRAIN_INTERVAL, Drained};
use pointsman_core::{
    Now,
    cluster::{Cluster, LogOffsets},
    failover::{SwitchPoint, Term},
    fleet::Progress,
    observe::status::{Stranded, SwitchPointStatus},
    producers::producer_ids::ProducerIds,
    snapshot::{self, Draining},
};
use std::sync::Arc;

impl Handover {
    /// Freezes the end offsets of a cluster that becomes active, if another cluster was active before or none. Returns
    /// that switch point.
    pub(crate) fn activated(
        &mut self,
        cluster: &Cluster,
        generation: u64,
        epoch_base: i32,
    ) -> Option<Arc<SwitchPoint>> {
        if self.point.cluster == cluster.name {
            return None;
        }
        let ends = cluster.ends.freeze();
        let topology = cluster.topology.load();
        let partitions = topology.topics.values().filter(|t| !t.name.starts_with("__"));
        let all: usize = partitions.map(|t| t.partitions.len()).sum();
        if ends.len() < all && epoch_base > 0 {
            tracing::warn!(
                cluster = &*cluster.name,
                "the end offsets of {} of {all} partitions were not known at the switch; groups begin there at the \
                 beginning of the log",
                all - ends.len()
            );
        }
        self.point = Arc::new(SwitchPoint { generation, cluster: cluster.name.clone(), epoch_base, ends });
        Some(self.point.clone())
    }

    /// The switch point between clusters with identical offsets. Consumers keep their positions and leader epochs; the
    /// end offsets show how far the replica was when it took over. So a cluster that stays active keeps them.
    pub(crate) fn replicated(&mut self, cluster: &Cluster, generation: u64) {
        // A point with an epoch base was stored under another `replication`.
        if self.point.cluster == cluster.name && self.point.epoch_base == 0 {
            return;
        }
        let (cluster, ends) = (cluster.name.clone(), cluster.ends.freeze());
        self.point = Arc::new(SwitchPoint { generation, cluster, epoch_base: 0, ends });
    }

    /// Takes the switch point that the leader of a fleet has stored. `draining`: the term that consumers stay in, with its cluster.
    pub(crate) fn adopt(&mut self, point: Option<&SwitchPoint>, draining: Option<(&Term, &Arc<Cluster>)>) {
        let stored = Arc::new(point.cloned().unwrap_or_default());
        match draining {
            None => self.drained = None,
            Some((on, _)) if self.drained.as_ref().is_some_and(|d| d.cluster.name == on.cluster) => {}
            Some((on, cluster)) => {
                // An instance that has missed the term does not know its ends. Consumers then skip nothing.
                let (generation, epoch_base, ends) = (on.since, on.epoch_base, LogOffsets::default());
                let unknown =
                    || Arc::new(SwitchPoint { generation, cluster: on.cluster.clone(), epoch_base, ends });
                let known = [&stored, &self.point].into_iter().find(|point| point.cluster == on.cluster);
                self.point = known.cloned().unwrap_or_else(unknown);
                self.stay(cluster.clone());
            }
        }
        self.point = stored;
    }

    /// The switch point for the state store.
    pub(crate) fn saved(&self) -> Option<SwitchPoint> {
        (self.point.generation > 0).then(|| SwitchPoint::clone(&self.point))
    }

    pub(crate) fn point_status(&self) -> Option<SwitchPointStatus> {
        (self.point.generation > 0).then(|| SwitchPointStatus {
            generation: self.point.generation,
            cluster: self.point.cluster.clone(),
            partitions: self.point.ends.len(),
        })
    }

    /// Prepares a drain of the cluster that producers are about to leave.
    pub(crate) fn stay(&mut self, cluster: Arc<Cluster>) {
        let (point, readers) = (self.point.clone(), Arc::default());
        self.drained =
            Some(Drained { cluster, point, readers, begun: Now::MAX, ends: None, checked: Now::ZERO });
    }

    /// Starts the drain: all producers have left the cluster.
    pub(crate) fn begin_drain(&mut self, now: Now) {
        if let Some(drained) = &mut self.drained {
            drained.begun = now;
        }
    }

    /// Whether [`begin_drain`](Self::begin_drain) was called for the present drain.
    pub(crate) fn is_draining(&self) -> bool {
        self.drained.as_ref().is_some_and(|drained| drained.begun != Now::MAX)
    }

    /// The old cluster of a drain, for snapshots.
    pub(crate) fn draining(&self, name: &str, on: &Term, leaving: bool) -> Option<Box<Draining>> {
        let drained = self.drained.as_ref()?;
        let on = snapshot::Term {
            cluster: drained.cluster.clone(),
            since: on.since,
            epoch_base: on.epoch_base,
            producer_ids: ProducerIds::new(name, on.number),
            switch_point: drained.point.clone(),
        };
        Some(Box::new(Draining { on, leaving, readers: drained.readers.clone() }))
    }

    /// Returns a check of the drain's progress, if [`DRAIN_INTERVAL`] has passed since the last one ended. The check reads
    /// all groups, so it must not run on the reconcile loop. `since`: the generation in which the old cluster became
    /// active.
    pub(crate) fn check(
        &mut self,
        since: u64,
        is_leaving: bool,
        now: Now,
    ) -> Option<impl FnOnce() -> Progress + Send + use<>> {
        let drained = self.drained.as_mut().filter(|d| now >= d.checked)?;
        let ends = &drained.cluster.ends;
        if drained.ends.is_none() && ends.polled().is_some_and(|at| at >= drained.begun) {
            drained.ends = Some(ends.freeze().into());
        }
        let ends = drained.ends.clone()?;
        drained.checked = Now::MAX;
        let (groups, readers, name) =
            (self.groups.clone(), drained.readers.clone(), drained.cluster.name.clone());
        let of_peers = self.fetched.clone();
        Some(move || {
            let mut fetched = readers.fetched();
            let has_peers = of_peers.unite(since, &mut fetched);
            let may_fetch =
                || groups.is_rebalancing() || groups.has_unfetched(&name, &ends, &fetched, has_peers);
            if (!is_leaving && may_fetch()) || readers.behind(&ends) > 0 {
                return Progress::Behind;
            }
            let done = groups.members() == 0 && groups.uncommitted(&name, since, &ends) == 0;
            if done { Progress::Committed } else { Progress::Read }
        })
    }

    /// A check has ended.
    pub(crate) fn checked(&mut self, now: Now) {
        if let Some(drained) = &mut self.drained {
            drained.checked = now + DRAIN_INTERVAL;
        }
    }

    /// Ends the drain. Returns the records that are stranded.
    pub(crate) fn drained(&mut self) -> Option<Stranded> {
        let cluster = self.drained.as_ref()?.cluster.clone();
        let stranded = self.left(&cluster);
        self.drained = None;
        Some(stranded)
    }

    /// Consumers have moved to the active cluster. Leader epochs below this base are those of the old one.
    pub(crate) fn consumers_moved(&mut self, epoch_base: i32) {
        self.point = Arc::new(SwitchPoint { epoch_base, ..SwitchPoint::clone(&self.point) });
    }

    /// The end offsets of a cluster that traffic has left. After a drain they are exact.
    pub(crate) fn final_ends(&self, cluster: &Cluster) -> Arc<LogOffsets> {
        let exact = self.drained.as_ref().filter(|d| d.cluster.name == cluster.name);
        exact.and_then(|d| d.ends.clone()).unwrap_or_else(|| cluster.ends.freeze().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The end limits the commits of the former cluster, so a later one would let groups skip the records between both.
    #[test]
    fn a_replica_that_stays_active_keeps_the_end_offsets_at_which_it_took_over() {
        let (mut handover, topic) = (Handover::new(None), Arc::<str>::from("orders"));
        let mut activate = |name: &str, generation: u64, end: i64| {
            let cluster = Cluster { name: name.into(), ..Cluster::default() };
            cluster.ends.take_ends([(&topic, 0, end)].into_iter());
            handover.replicated(&cluster, generation);
            (handover.point.generation, handover.point.ends.get("orders", 0))
        };
        assert_eq!(activate("secondary", 3, 900), (3, Some(900)));
        assert_eq!(activate("secondary", 5, 2_000), (3, Some(900)), "a failback was given up");
        assert_eq!(activate("primary", 7, 2_100), (7, Some(2_100)));
    }
}
