//! The end of a migration: the former clusters of a topic are let go when nothing there is needed any more.

use super::{
    Run,
    job::{Stop, refuse},
    placements,
    requests::Requests,
};
use crate::handle::MigrationStep;
use pointsman_core::{
    migration::{Placement, Placements},
    one_log::ClusterId,
    snapshot::VirtualCluster,
};
use pointsman_wire::Struct;
use std::collections::{BTreeMap, BTreeSet};

pub(super) async fn attempt(run: &Run) -> Result<(), Stop> {
    let (of, order) = (run.virtual_cluster()?, &run.order);
    let before = placements(&of);
    let mut after = Placements::clone(&before);
    for topic in &order.topics {
        let Some(placement) = before.topics.get(topic) else {
            return refuse(format!("topic {topic} was not migrated"));
        };
        if !order.force {
            let topic_on = Retiring { run, placements: &before, topic, placement };
            topic_on.empty(&of).await.map_err(|stop| stop.of(topic))?;
        }
        after.retire(topic);
        if order.force
            && let Some(chain) = of.chain_of(topic)
            && run.requests(&of, chain)?.extent(topic).await?.is_none()
        {
            after.topics.remove(topic);
            after.logs.remove(topic);
        }
    }
    if !order.dry_run {
        run.store(before, after).await?;
        run.step(MigrationStep::Release).await?;
    }
    let outcome =
        if order.dry_run { "can be retired" } else { "is retired: it may be deleted on its former clusters" };
    order.topics.iter().for_each(|topic| run.report(topic, outcome));
    Ok(())
}

struct Retiring<'a> {
    run: &'a Run,
    placements: &'a Placements,
    topic: &'a str,
    placement: &'a Placement,
}

impl Retiring<'_> {
    /// Fails if a former cluster has records. Copies the commits that only former clusters have.
    async fn empty(&self, of: &VirtualCluster) -> Result<(), Stop> {
        let connect = |cluster| match of.migrated().and_then(|all| all.chain_of(cluster)) {
            Some(chain) => self.run.requests(of, chain),
            None => refuse("one of its clusters is in no chain"),
        };
        let (mut clusters, mut groups) = (Vec::new(), BTreeSet::new());
        for cluster in self.placement.former() {
            let mut requests = connect(cluster)?;
            let extent = requests
                .extent(self.topic)
                .await?
                .filter(|found| !self.placement.is_replaced(cluster, found.id));
            let left: i64 = extent
                .iter()
                .flat_map(|found| &found.partitions)
                .map(|offsets| offsets.end - offsets.start)
                .sum();
            if left > 0 {
                return refuse(format!(
                    "{} still has {left} records: wait for their retention, or delete them",
                    requests.cluster.name
                ));
            }
            groups.extend(
                requests
                    .groups()
                    .await?
                    .into_iter()
                    .filter(|(_, kind)| kind != "share")
                    .map(|(group, _)| group),
            );
            clusters.push((cluster, requests));
        }
        clusters.push((self.placement.on, connect(self.placement.on)?));
        for group in groups.iter().filter(|_| !self.run.order.dry_run) {
            self.copy_commits(group, &mut clusters).await.map_err(|stop| match stop {
                Stop::Refused(why) => Stop::Refused(format!(
                    "the offsets of group {group} cannot be copied ({why}): let it commit, or stop it"
                )),
                other => other,
            })?;
        }
        Ok(())
    }

    /// `clusters`: the present one is the last.
    async fn copy_commits(&self, group: &str, clusters: &mut [(ClusterId, Requests)]) -> Result<(), Stop> {
        let Self { placement, topic, .. } = *self;
        let mut newest: BTreeMap<i32, (u32, ClusterId, Struct)> = BTreeMap::new();
        for (cluster, requests) in &mut *clusters {
            for found in requests.committed(group, topic).await? {
                let index = found.i32("PartitionIndex");
                if let Some(commit) =
                    placement.committed(*cluster, found.int("CommittedOffset"), found.str("Metadata"))
                    && newest.get(&index).is_none_or(|(moves, ..)| *moves <= commit.moves)
                {
                    let offset = self
                        .placements
                        .logs
                        .get(topic, index)
                        .and_then(|log| log.unread_on(placement.on, commit.number));
                    let copy = Struct::new()
                        .with("PartitionIndex", index)
                        .with("CommittedOffset", offset.unwrap_or(commit.number))
                        .with("CommittedMetadata", placement.stamped(commit.number, commit.metadata));
                    newest.insert(index, (commit.moves, *cluster, copy));
                }
            }
        }
        let copies: Vec<Struct> =
            newest.into_values().filter(|(_, on, _)| *on != placement.on).map(|(.., copy)| copy).collect();
        match clusters.last_mut() {
            Some((_, present)) if !copies.is_empty() => present.commit(group, topic, copies).await,
            _ => Ok(()),
        }
    }
}
