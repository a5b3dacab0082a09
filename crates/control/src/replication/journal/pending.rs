//! The group offsets of open transactions, on their way to the standby. No coordinator shows them, so a planned switch needs the journal too.

use super::topic::{INDEX, Partition};
use crate::{
    kafka::{
        ByGroup, Coordinators,
        admin::groups::{Commit, Commits},
    },
    replication::{
        commits::entry,
        link::{Fault, Link, denied},
    },
};
use pointsman_core::producers::holders::OpenTransaction;
use pointsman_core::{
    TopicPartition,
    log::{
        ReplayedTransaction,
        journal::{Coverage, Entry, GroupOffsets, Phase, Producer, Transaction},
    },
};
use std::{collections::BTreeMap, sync::Arc};

/// During a fence: those of each transaction that the journal knows and that can go on.
pub(in crate::replication) async fn known(
    link: &Arc<Link>,
    open: &[OpenTransaction],
) -> Result<BTreeMap<Producer, GroupOffsets>, Fault> {
    if link.has_manifests {
        let whole = open.iter().filter(|open| open.manifest.coverage == Coverage::Whole);
        let all = whole.map(|open| {
            (
                open.alias.producer,
                Transaction { offsets: open.manifest.offsets.clone(), ..Transaction::default() },
            )
        });
        return Ok(all
            .filter(|(_, known)| obstacle(link, known).is_none())
            .map(|(producer, known)| (producer, known.offsets))
            .collect());
    } else if !link.has_journal() || !link.is_in_sync() {
        return Ok(BTreeMap::new());
    }
    Partition::new(link, INDEX).enter(&Entry::Notes(Vec::new())).await?;
    Ok(link.journal.read(|journal| {
        let offsets = |producer: Producer| match journal
            .transactions
            .get(&producer.0)
            .filter(|known| known.producer >= producer)
        {
            Some(known)
                if known.producer > producer
                    || known.phase == Phase::Fenced
                    || obstacle(link, known).is_some() =>
            {
                None
            }
            // Without a note none of its requests was answered, so its client resends them.
            known => Some((producer, known.map(|known| known.offsets.clone()).unwrap_or_default())),
        };
        open.iter().filter(|_| journal.is_complete).filter_map(|open| offsets(open.alias.producer)).collect()
    }))
}

/// Adds them to transactions on the standby.
pub(in crate::replication) async fn write(
    link: Arc<Link>,
    all: Vec<(ReplayedTransaction, GroupOffsets)>,
) -> Result<(), Fault> {
    let mut target = Coordinators::new(&link.target);
    for (open, offsets) in all.into_iter().filter(|(_, offsets)| !offsets.is_empty()) {
        let (name, producer, groups) =
            (&*open.name, open.target.producer, Vec::from_iter(offsets.keys().cloned()));
        let found = target.read(&groups, false).await?;
        let (side, mut coordinator) =
            target.brokers.transaction_coordinator(name).await?.ok_or_else(|| denied(&link, name))?;
        let _writing = link.begin_write().await;
        for group in &groups {
            side.ask(coordinator.add_group(name, producer, group)).await?;
        }
        for (group, commits) in translated(&link, &offsets, &found, true) {
            let (side, mut coordinator) = target.brokers.group_coordinator(&group).await?;
            side.ask(coordinator.commit_in_transaction(name, producer, &group, &commits)).await?;
        }
    }
    Ok(())
}

/// Why a transaction cannot go on on the standby.
pub(super) fn obstacle(link: &Link, known: &Transaction) -> Option<String> {
    let view = link.view();
    let is_lacking = |(topic, _): &&TopicPartition| {
        !link.watches(topic) || link.is_unprotected(topic) || !(view.wants)(topic)
    };
    let offsets = known.offsets.values().flatten();
    let unplaced = offsets
        .clone()
        .find(|offset| view.published.recovered_commit(link.target.id, offset, (None, true)).is_none());
    let lacking = known.partitions.iter().chain(offsets.map(|offset| &offset.0)).find(is_lacking);
    lacking.or(unplaced.map(|offset| &offset.0)).map(|(topic, _)| {
        format!("topic {topic} has no {}copy", if link.has_manifests { "" } else { "synchronous " })
    })
}

pub(super) fn exists(link: &Link, (topic, index): &TopicPartition) -> bool {
    let count =
        link.target.cluster.topology.load().topics.get(topic).map_or(0, |topic| topic.partitions.len());
    usize::try_from(*index).is_ok_and(|index| index < count)
}

/// Groups without an offset are left out.
pub(super) fn translated(
    link: &Link,
    offsets: &GroupOffsets,
    found: &ByGroup<Commits>,
    are_originals: bool,
) -> ByGroup<Commits> {
    let (published, mut all) = (link.view().published.clone(), ByGroup::<Commits>::new());
    for (group, offsets) in offsets {
        for sent @ (log, ..) in offsets.iter().filter(|(log, ..)| link.watches(&log.0) && exists(link, log)) {
            let stamp = found.get(group).and_then(|found| entry(found.get(log)?.clone())?.0.stamp);
            if let Some((offset, metadata)) =
                published.recovered_commit(link.target.id, sent, (stamp, are_originals))
            {
                all.entry(group.clone()).or_default().insert(log.clone(), Commit { offset, metadata });
            }
        }
    }
    all
}
