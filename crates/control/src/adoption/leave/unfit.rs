//! The topics that are unfit for direct readers, found by the stored state while no instance runs.

use super::{site, topics};
use crate::{
    kafka::{Brokers, Fault, Side},
    state::State,
};
use pointsman_core::{
    Now, TopicPartition,
    cluster::{
        Cluster,
        topology::{Observation, TopologyCell, is_cluster_local},
    },
    log::{self, ClusterId, Logs, copy::Original},
};
use pointsman_socket::Dialer;
use std::{collections::BTreeMap, ops::Range, sync::Arc};

/// The configured clusters, by the numbers that some logs have for them.
struct Holders(BTreeMap<ClusterId, Brokers>);

/// A cluster that nothing watches, so its leaders stay as they were seen.
pub(super) fn side(name: &Arc<str>, dialer: Dialer, seen: &Observation) -> Side {
    let topology = Arc::new(TopologyCell::new(Default::default()));
    topology.merge(seen, Now::ZERO);
    let cluster = Cluster { name: name.clone(), bootstrap: Vec::new(), topology, ends: Arc::default() };
    Side::detached(cluster.into(), dialer)
}

/// A line for each.
pub(super) async fn find(sides: &[&Side], state: &State) -> Result<Vec<String>, Fault> {
    let mut lines = Vec::new();
    for saved in state.chains.values().filter_map(|chain| chain.one_log.as_ref()) {
        let mut holders = Holders::new(sides, saved.ids.iter().map(|(name, id)| (id, name)));
        let is_live = |id| saved.clusters.as_ref().is_none_or(|clusters| clusters.is_live(id));
        lines.extend(holders.unfit(&saved.logs, &is_live).await?);
    }
    let migrated = state.virtual_clusters.values().map(|virtual_cluster| &virtual_cluster.migrated);
    for placements in migrated.filter(|placements| placements.has_one_log) {
        lines.extend(
            Holders::new(sides, placements.clusters.iter()).unfit(&placements.logs, &|_| true).await?,
        );
    }
    Ok(lines)
}

impl Holders {
    fn new<'a>(sides: &[&Side], names: impl Iterator<Item = (&'a ClusterId, &'a Arc<str>)>) -> Self {
        let known = names.filter_map(|(id, name)| {
            Some((*id, Brokers::new(sides.iter().find(|side| side.cluster.name == *name)?)))
        });
        Self(known.collect())
    }

    async fn unfit(&mut self, all: &Logs, is_live: &dyn Fn(ClusterId) -> bool) -> Result<Vec<String>, Fault> {
        let mut lines = Vec::new();
        for (topic, logs) in all.iter().filter(|(topic, _)| !is_cluster_local(topic)) {
            for (index, log) in (0..).zip(logs.iter()) {
                if let Some(flaw) = self.flaw(&(topic.clone(), index), log, is_live).await? {
                    lines.push(format!("topic {topic}: {flaw}"));
                    break;
                }
            }
        }
        Ok(lines)
    }

    async fn flaw(
        &mut self,
        key: &TopicPartition,
        log: &log::Log,
        is_live: &dyn Fn(ClusterId) -> bool,
    ) -> Result<Option<String>, Fault> {
        let active = log.open().cluster;
        for (id, other) in self.0.iter_mut().filter(|(id, _)| **id != active) {
            let Some(present) = offsets(other, key).await? else { continue };
            let name = &other.side.cluster.name;
            let mut spans = log.spans().iter().filter(|span| span.cluster == *id && !span.is_dropped);
            if topics::may_have_late(log, *id, is_live(*id)) {
                return Ok(Some(format!("{name} may have late records")));
            } else if spans.any(|span| span.end.min(present.end) > span.real.max(present.start)) {
                return Ok(Some(format!("older records are on {name}")));
            }
        }
        let Some(brokers) = self.0.get_mut(&active) else { return Ok(None) };
        let Some(present) = offsets(brokers, key).await? else { return Ok(None) };
        let Some(original) = Original::new(log, present) else { return Ok(Some(topics::REORDERED.into())) };
        let needs_copy = original.hidden().next().is_some()
            || topics::fillers(brokers, key, original.offsets.start..original.copies_end).await?.0 > 0;
        Ok(needs_copy.then(|| format!("it has fillers or hidden records on {}", brokers.side.cluster.name)))
    }
}

/// `None`: the cluster has no such partition.
async fn offsets(
    brokers: &mut Brokers,
    log @ (topic, index): &TopicPartition,
) -> Result<Option<Range<i64>>, Fault> {
    let count =
        brokers.side.cluster.topology.load().topics.get(topic).map_or(0, |topic| topic.partitions.len());
    if usize::try_from(*index).is_ok_and(|index| index < count) {
        site::offsets(brokers, log).await.map(Some)
    } else {
        Ok(None)
    }
}
