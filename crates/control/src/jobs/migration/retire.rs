//! The end of a migration: the former clusters of a topic are let go when nothing there is needed any more.

use super::{
    Run,
    copy::checkpoint,
    job::{Stop, refuse},
    one_log, placements,
    requests::Requests,
    standbys,
};
use crate::{
    handle::MigrationStep,
    kafka::admin::groups::{Commit, Commits},
};
use pointsman_core::{
    log::{
        ClusterId,
        migration::{Committed, Extent, Placement, Placements},
    },
    snapshot::VirtualCluster,
};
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
    /// Fails if a former cluster has records that were not copied. Copies the commits that only former clusters have.
    async fn empty(&self, of: &VirtualCluster) -> Result<(), Stop> {
        let connect = |cluster| match of.migrated().and_then(|all| all.chain_of(cluster)) {
            Some(chain) => self.run.requests(of, chain),
            None => refuse("one of its clusters is in no chain"),
        };
        let (mut clusters, mut groups) = (Vec::new(), BTreeSet::new());
        for cluster in self.placement.former() {
            let mut requests = connect(cluster)?;
            let with_log = of.migrated().filter(|all| all.logs_on(cluster, self.topic).is_some());
            let known = match with_log.and_then(|all| all.chain_of(cluster)) {
                Some(chain) => Box::pin(one_log::check_empty(self.run, of, chain, self.topic)).await?,
                None => self.check_active(of, cluster, &mut requests).await?,
            };
            let known =
                known.into_iter().filter(|(group, kind)| kind != "share" && group != checkpoint::GROUP);
            groups.extend(known.map(|(group, _)| group));
            clusters.push((cluster, requests));
        }
        let mut present = connect(self.placement.on)?;
        if self.placement.copied.is_some() {
            let found = present.extent(self.topic).await?;
            if found.is_none_or(|found| self.placement.is_replaced(self.placement.on, found.id)) {
                return refuse(format!("its copy on {} was deleted", present.cluster.name));
            }
        }
        clusters.push((self.placement.on, present));
        for group in groups.iter().filter(|_| !self.run.order.dry_run) {
            self.copy_commits(of, group, &mut clusters).await.map_err(|stop| match stop {
                Stop::Refused(why) => Stop::Refused(format!(
                    "the offsets of group {group} cannot be copied ({why}): let it commit, or stop it"
                )),
                other => other,
            })?;
        }
        Ok(())
    }

    /// Checks a former chain whose active cluster has all its records. Returns its groups with their types.
    async fn check_active(
        &self,
        of: &VirtualCluster,
        cluster: ClusterId,
        requests: &mut Requests,
    ) -> Result<Vec<(String, String)>, Stop> {
        let extent = requests.extent(self.topic).await?;
        let extent =
            extent.filter(|found| !self.placement.is_replaced(cluster, found.id)).unwrap_or_default();
        if of.migrated().is_some_and(|all| all.has_standby(cluster)) {
            standbys::check_complete(
                self.placements,
                (self.topic, cluster),
                (&*requests.cluster.name, &extent),
            )?;
        }
        self.check_rest(requests, &extent).await?;
        requests.groups().await
    }

    /// Fails if the records of a former cluster are still needed.
    async fn check_rest(&self, requests: &mut Requests, extent: &Extent) -> Result<(), Stop> {
        let copied = self.placement.copied.as_ref();
        let rest = |(index, offsets): (i32, &std::ops::Range<i64>)| {
            (offsets.end - copied.map_or(0, |copied| copied.end(index)).max(offsets.start)).max(0)
        };
        let (left, name): (i64, _) =
            ((0..).zip(&extent.partitions).map(rest).sum(), requests.cluster.name.clone());
        if left == 0 {
            Ok(())
        } else if copied.is_none() {
            refuse(format!("{name} still has {left} records: wait for their retention, or delete them"))
        } else if checkpoint::exists(requests, self.topic, self.placement.moves).await? {
            // They are of a return that was not completed.
            Ok(())
        } else {
            refuse(format!("{name} has {left} stray records that the copy lacks: save them, and add --force"))
        }
    }

    /// `clusters`: the present one is the last.
    async fn copy_commits(
        &self,
        of: &VirtualCluster,
        group: &str,
        clusters: &mut [(ClusterId, Requests)],
    ) -> Result<(), Stop> {
        let mut found = Vec::new();
        for (cluster, requests) in &mut *clusters {
            let partitions = requests.committed(group, self.topic).await?;
            found.extend(partitions.into_iter().map(|partition| (*cluster, partition)));
        }
        let commits = found.iter().filter_map(|(cluster, (index, commit))| {
            let commit =
                of.migrated()?.committed((self.topic, *index), *cluster, commit.offset, &commit.metadata)?;
            Some(Found { cluster: *cluster, index: *index, commit })
        });
        let copies = copies(self.placements, (self.topic, self.placement), &commits.collect::<Vec<_>>());
        match clusters.last_mut() {
            Some((_, present)) if !copies.is_empty() => present.commit(group, &copies).await,
            _ => Ok(()),
        }
    }
}

/// The commit of a partition on a cluster.
#[derive(Clone, Copy)]
struct Found<'a> {
    cluster: ClusterId,
    index: i32,
    commit: Committed<'a>,
}

/// The newest commits that the present cluster lacks, chosen as for the OffsetFetch of a client. Its own are the last of `all`.
fn copies(placements: &Placements, (topic, placement): (&str, &Placement), all: &[Found<'_>]) -> Commits {
    let mut newest: BTreeMap<i32, (ClusterId, Committed<'_>)> = BTreeMap::new();
    for &Found { cluster, index, commit } in all {
        if newest
            .get(&index)
            .is_none_or(|(_, known)| (known.moves, known.number) <= (commit.moves, commit.number))
        {
            newest.insert(index, (cluster, commit));
        }
    }
    newest.retain(|_, (on, _)| *on != placement.on);
    let copy = |(index, (_, commit)): (i32, (ClusterId, Committed<'_>))| {
        let offset =
            placements.logs.get(topic, index).and_then(|log| log.unread_on(placement.on, commit.number));
        let metadata = placement.stamped(commit.number, commit.metadata);
        ((topic.into(), index), Commit { offset: offset.unwrap_or(commit.number), metadata })
    };
    newest.into_iter().map(copy).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn an_older_commit_is_not_copied_over_one_without_a_stamp() {
        let extent = |cluster: &str, end: i64| Extent {
            cluster: cluster.into(),
            partitions: std::iter::once(0..end).collect(),
            ..Extent::default()
        };
        let mut placements = Placements::default();
        placements.migrate(&Arc::from("orders"), &extent("old", 10), &extent("new", 0)).unwrap();
        let placement = &placements.topics["orders"];
        let found = |cluster, offset: i64| {
            let commit = placements.committed_after_switch(("orders", 0), cluster, offset, "")?;
            Some(Found { cluster, index: 0, commit })
        };
        let copied = |present: i64| {
            let all: Vec<_> =
                [found(placement.before, 4), found(placement.on, present)].into_iter().flatten().collect();
            copies(&placements, ("orders", placement), &all).len()
        };
        assert_eq!([-1, 3].map(copied), [1, 0]);
    }
}
