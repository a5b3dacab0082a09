//! The end of a migration: the former clusters of a topic are let go when nothing there is needed any more.

use super::{
    Run, chain_checks,
    copy::checkpoint,
    job::{Stop, refuse},
    placements, replicas,
    requests::Requests,
    standbys,
};
use crate::{handle::MigrationStep, kafka::admin::groups::Commits};
use pointsman_core::{
    log::{
        ClusterId,
        migration::{Extent, Offsets, Placement, Placements},
    },
    snapshot::{Migrated, OneLog, VirtualCluster},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub(super) async fn attempt(run: &Run) -> Result<(), Stop> {
    let (of, order) = (run.virtual_cluster()?, &run.order);
    let before = placements(&of);
    let mut after = Placements::clone(&before);
    for topic in order.topics.iter().filter(|topic| !run.is_resumed || before.topics.contains_key(*topic)) {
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
    for topic in &order.topics {
        let outcome = match placements(&of).topics.get(topic) {
            _ if order.dry_run => "can be retired",
            Some(of) if of.shares_clusters() => {
                "is retired: keep it on all clusters of its current chain, and delete it only on others"
            }
            _ => "is retired: it may be deleted on its former clusters",
        };
        run.report(topic, outcome);
    }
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
        let mut groups = BTreeSet::new();
        for cluster in self.placement.former() {
            let mut requests = connect(cluster)?;
            let with_log =
                of.migrated().filter(|_| self.placements.has_one_log).and_then(|all| all.chain_of(cluster));
            let mut known = Vec::new();
            if let Some(chain) = with_log {
                known = Box::pin(chain_checks::check_empty(self.run, of, chain, self.topic)).await?;
            }
            // What a shared cluster or a replica has beyond the original are no stray records.
            let is_replica = |logs: &OneLog| {
                logs.migrated.offsets == Offsets::Mirrored && !logs.holds(logs.clusters.home, self.topic)
            };
            let has_more = self.placements.alias(self.topic, cluster, &requests.cluster.name).is_some()
                || with_log.and_then(|chain| of.chain(chain).one_log.as_deref()).is_some_and(is_replica);
            if with_log.is_none() || (self.placements.has_copy(self.topic) && !has_more) {
                known.extend(self.check_active(of, cluster, &mut requests).await?);
            }
            let known =
                known.into_iter().filter(|(group, kind)| kind != "share" && group != checkpoint::GROUP);
            groups.extend(known.map(|(group, _)| group));
        }
        let mut present = connect(self.placement.on)?;
        if self.placements.has_copy(self.topic) {
            let found = present.extent(self.topic).await?;
            // Just after a switch the id is still that on the cluster before.
            let is_known =
                self.placements.id_read_on(self.placement, self.placement.on) == present.cluster.name;
            if found.is_none_or(|found| is_known && self.placement.is_replaced(self.placement.on, found.id)) {
                return refuse(format!("its copy on {} was deleted", present.cluster.name));
            }
            // A standby gets no copy of such a topic.
            if super::preflight::value(&present.settings(self.topic).await?, "message.timestamp.type")
                != "LogAppendTime"
            {
                Box::pin(replicas::check_first_copy(self.run, of, self.topic)).await?;
            }
        }
        let mut clients = Box::new(self.as_clients(of)?);
        for group in groups.iter().filter(|_| !self.run.order.dry_run) {
            self.copy_commits(group, &mut clients).await.map_err(|stop| match stop {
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
        if of
            .migrated()
            .and_then(|all| all.holder(cluster))
            .is_some_and(|(_, logs)| logs.migrated.offsets == Offsets::Identical)
        {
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
        let copied = self.placements.cluster_of(extent).filter(|_| self.placements.has_copy(self.topic));
        let rest = |(index, offsets): (i32, &std::ops::Range<i64>)| {
            let end = copied.map_or(0, |cluster| self.placements.former_end(self.topic, index, cluster));
            (offsets.end - end.max(offsets.start)).max(0)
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

    /// Requests to the present chain as clients make them: now, and when its former chains are not asked any more.
    fn as_clients(&self, of: &VirtualCluster) -> Result<[Requests; 2], Stop> {
        let Some(chain) = of.chain_of(self.topic) else {
            return refuse("one of its clusters is in no chain");
        };
        if let Some(logs) = of.chain(chain).logs() {
            let former = self.placement.former().flat_map(|holder| self.placement.clusters_of(holder));
            if let Some(lost) =
                former.filter_map(|id| logs.migrated.foreign(id.foreign())).find(|of| !of.is_reachable)
            {
                return Err(Stop::Failed(format!("cluster {} is not available", lost.term.cluster.name)));
            }
        }
        let (mut placements, mut alone) = (self.placements.clone(), of.unrestricted());
        for of in placements.topics.values_mut() {
            of.holders.retain(|holder, _| *holder == of.on);
            of.stays.clear();
        }
        let migrated = Migrated::new(&Arc::new(placements), None, &mut alone.chains);
        let connect = |mut view: VirtualCluster, mut migrated: Option<Arc<Migrated>>| {
            // A commit that is missed here is lost for good.
            if let Some(migrated) = &mut migrated {
                Arc::make_mut(migrated).awaits_copies = true;
            }
            view.branches = view.branches.with_migrated(migrated);
            Requests::translated(&view, chain, &self.run.all.dialer, self.run.all.clock)
        };
        Ok([connect(of.unrestricted(), of.migrated().cloned())?, connect(alone, migrated)?])
    }

    /// Commits the positions of a group that would change without the former chains.
    async fn copy_commits(&self, group: &str, [now, retired]: &mut [Requests; 2]) -> Result<(), Stop> {
        // A partition whose own commit changes meanwhile needs no copy, and none must replace that commit.
        let before = retired.committed(group, self.topic).await?;
        let newest = now.committed(group, self.topic).await?;
        let after = retired.committed(group, self.topic).await?;
        let [before, after] = [before, after].map(BTreeMap::from_iter);
        let lacking = newest.into_iter().filter(|(index, commit)| {
            before.get(index) == after.get(index) && after.get(index) != Some(commit)
        });
        let copies: Commits = lacking.map(|(index, commit)| ((self.topic.into(), index), commit)).collect();
        if copies.is_empty() { Ok(()) } else { now.commit(group, &copies).await }
    }
}
