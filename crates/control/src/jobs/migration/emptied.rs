//! Drops the spans of migrated topics that retention or DeleteRecords has emptied.
//!
//! The polled first offsets say where to look, which costs no request. They may be those of another topic of the same name, so the cluster
//! is asked again, with the topic's id. This is no job: it changes no commit, and an order that arrives meanwhile is not refused.

use super::{Migrations, placements, requests::Requests};
use crate::{
    handle::{Handle, MigrationStep},
    tasks::catch_panic,
};
use pointsman_core::{
    limits,
    log::{
        ClusterId, Span,
        migration::{Extent, Placements},
    },
    snapshot::{ChainIndex, OneLog, VirtualCluster},
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::time::{sleep, timeout};

type Suspect = (Arc<str>, ClusterId);

impl Migrations {
    /// Runs until the process ends. The pause grows for as long as each look finds something.
    pub(crate) async fn drop_emptied_spans(self, handle: Handle) {
        let mut pause = limits::EMPTIED_PAUSE;
        for look in 0_usize.. {
            sleep(pause).await;
            let all = self.snapshots.borrow().virtual_clusters.clone();
            let mut has_found = false;
            for of in &all {
                let may_look = self.leads() && self.turn.try_lock().is_ok();
                let suspects = if may_look { suspects(of, look) } else { Vec::new() };
                if !suspects.is_empty() {
                    has_found = true;
                    catch_panic(self.drop_confirmed(of, suspects, &handle)).await;
                }
            }
            pause = match has_found {
                true => (2 * pause).min(limits::EMPTIED_PAUSE_MAX),
                false => limits::EMPTIED_PAUSE,
            };
        }
    }

    fn leads(&self) -> bool {
        self.relay().is_none_or(|relay| relay.leads)
    }

    async fn drop_confirmed(&self, of: &VirtualCluster, suspects: Vec<Suspect>, handle: &Handle) {
        let before = placements(of);
        let (mut after, mut dropped) = (Placements::clone(&before), Vec::new());
        for (topic, cluster) in suspects {
            let found = timeout(limits::EMPTIED_ANSWER, Box::pin(self.extent(of, &topic, cluster))).await;
            let count = found.ok().flatten().map_or(0, |found| after.drop_emptied(&topic, cluster, &found));
            if count > 0 {
                dropped.push((topic, cluster, count));
            }
        }
        let after = Arc::new(after);
        if !dropped.is_empty() && self.store_between_jobs(of, before, after.clone(), handle).await {
            for (topic, cluster, count) in dropped {
                log(of, &after, (&*topic, cluster), count);
            }
        }
    }

    /// What the chain of a cluster has of a topic. `None`: that is not known.
    async fn extent(&self, of: &VirtualCluster, topic: &str, cluster: ClusterId) -> Option<Extent> {
        let migrated = of.migrated()?;
        let chain = migrated.chain_of(cluster)?;
        let mut found = ask(Requests::new(of, chain, &self.dialer, self.clock).ok()?, topic).await?;
        for (index, offsets) in (0..).zip(&mut found.partitions) {
            offsets.start = offsets.start.min(polled_start(of, cluster, topic, index).unwrap_or(0));
        }
        if let Some(inner) = migrated.logs_on(cluster, topic) {
            let answers = Box::pin(self.ask_holders(of, chain, inner, topic)).await;
            confirm_starts(&mut found, inner, topic, &answers);
        }
        Some(found)
    }

    /// What the clusters of a chain with one log have, in their own offsets. The chain itself answers from polled offsets.
    async fn ask_holders(
        &self,
        of: &VirtualCluster,
        chain: ChainIndex,
        inner: &OneLog,
        topic: &str,
    ) -> BTreeMap<ClusterId, Extent> {
        let mut answers = BTreeMap::new();
        for (id, term) in &inner.terms {
            if *id == inner.clusters.home || inner.holds(*id, topic) {
                let answer = ask(Requests::direct(of, chain, term, &self.dialer, self.clock), topic).await;
                // The answer has renewed the topic's id in the topology.
                answers.extend(answer.filter(|_| !inner.is_replaced(*id, topic)).map(|found| (*id, found)));
            }
        }
        answers
    }

    /// Returns whether the new placements are in effect. They are not if a job is running, or has changed the old ones.
    async fn store_between_jobs(
        &self,
        of: &VirtualCluster,
        before: Arc<Placements>,
        after: Arc<Placements>,
        handle: &Handle,
    ) -> bool {
        let Ok(_turn) = self.turn.try_lock() else { return false };
        for step in [MigrationStep::Check, MigrationStep::Store { before, after }, MigrationStep::Release] {
            let result = handle.migrate(of.name.clone(), step).await;
            if !matches!(result, Ok(Ok(()))) {
                tracing::debug!(virtual_cluster = &*of.name, ?result, "no span is dropped");
                return false;
            }
        }
        true
    }
}

/// `None`: there is no answer, or no such topic.
async fn ask(mut requests: Requests, topic: &str) -> Option<Extent> {
    let found = requests.extent(topic).await;
    found.inspect_err(|why| tracing::debug!(topic, ?why, "no span is dropped")).ok()?
}

/// Lowers the starts of a chain with one log to what its clusters have confirmed. One without an answer counts as having all its records.
fn confirm_starts(found: &mut Extent, inner: &OneLog, topic: &str, answers: &BTreeMap<ClusterId, Extent>) {
    for (index, (at, offsets)) in (0..).zip(found.partitions.iter_mut().enumerate()) {
        let start =
            |on: ClusterId| answers.get(&on).and_then(|of| of.partitions.get(at)).map_or(0, |of| of.start);
        offsets.start = offsets.start.min(inner.logs.get(topic, index).map_or(0, |log| log.earliest(start)));
    }
}

/// Each look begins with others, so that those that are never confirmed keep none waiting.
fn suspects(of: &VirtualCluster, look: usize) -> Vec<Suspect> {
    let Some(migrated) = of.migrated().filter(|all| all.barrier.is_none()) else { return Vec::new() };
    let all = migrated.placements.emptied(|cluster, topic, index| polled_start(of, cluster, topic, index));
    let first = look.wrapping_mul(limits::EMPTIED_TOPICS) % all.len().max(1);
    all.iter().cycle().skip(first).take(all.len().min(limits::EMPTIED_TOPICS)).cloned().collect()
}

/// Where a partition begins on a chain. `None`: it is not known.
fn polled_start(of: &VirtualCluster, cluster: ClusterId, topic: &str, index: i32) -> Option<i64> {
    let migrated = of.migrated()?;
    if migrated.logs_on(cluster, topic).is_some() {
        // Spans then lie over the numbers of that log, which no offset of a cluster can be compared with.
        let inner = migrated.one_log.inner_log(cluster, topic, index);
        return inner.map(|_| migrated.one_log.start(cluster, topic, index));
    }
    // A standby may have records that the active cluster lacks.
    let chain = of.chain(migrated.chain_of(cluster)?);
    chain.clusters.iter().try_fold(i64::MAX, |least, on| Some(least.min(on.ends.start(topic, index)?)))
}

fn log(of: &VirtualCluster, all: &Placements, (topic, cluster): (&str, ClusterId), spans: usize) {
    let (virtual_cluster, name) = (&*of.name, all.name(cluster));
    if all.partitions_with(topic, cluster, Span::is_read) > 0 {
        tracing::info!(virtual_cluster, spans, "topic {topic}: empty spans on {name} were dropped");
    } else {
        tracing::info!(
            virtual_cluster,
            spans,
            "topic {topic}: its last spans on {name} were empty and were dropped; run `pointsman migrate retire` before you delete it there"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_a_fleet_only_the_leader_looks() {
        let instance = Migrations { relay: Some(Arc::default()), ..Migrations::default() };
        let looks = |is_self| {
            let leader = pointsman_core::fleet::Addressee { election: Some(1), is_recent: true, is_self };
            let peers = crate::jobs::migration::Peers { notices: Vec::new(), leader };
            instance.exchange(&peers, &Handle::new().0);
            instance.leads()
        };
        assert_eq!([false, true, false].map(looks), [false, true, false]);
        assert!(Migrations::default().leads());
    }

    #[test]
    fn a_chain_with_one_log_begins_at_the_first_record_that_no_cluster_has_confirmed_as_deleted() {
        let extent =
            |start: i64| Extent { partitions: std::iter::once(start..start).collect(), ..Extent::default() };
        let mut inner = OneLog::default();
        // The second span has the generation that marks a dropped span in the log of a migration.
        let log: pointsman_core::log::Log = "0:0:0:10;11:1:70:74:2;15:1:74:".parse().unwrap();
        inner.logs.set("orders".into(), [log].into());
        let start = |starts: [Option<i64>; 2]| {
            let answers = (0..).zip(starts).filter_map(|(id, start)| Some((ClusterId(id), extent(start?))));
            let mut found = extent(15);
            confirm_starts(&mut found, &inner, "orders", &answers.collect());
            found.partitions[0].start
        };

        assert_eq!(start([Some(10), Some(74)]), 15);
        assert_eq!([[Some(9), Some(74)], [Some(10), Some(73)]].map(start), [9, 14]);
        assert_eq!([[None, Some(74)], [Some(10), None]].map(start), [0, 11]);
    }
}
