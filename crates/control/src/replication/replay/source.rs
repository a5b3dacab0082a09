//! What the active cluster has of the open transactions.

use crate::{
    kafka::{Brokers, admin::transactions::Ongoing},
    replication::{
        journal::pending,
        link::{Fault, Link, Owner},
    },
};
use pointsman_core::{
    TopicPartition,
    log::{
        copy::{Cursor, FetchedBatch, Unstable},
        journal::{GroupOffsets, Producer},
    },
    producers::holders::OpenTransaction,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

/// The transactions that can be replayed, and their partitions.
pub(super) struct Found {
    pub(super) transactions: Vec<(OpenTransaction, Ongoing)>,
    pub(super) tails: Vec<Tail>,
    pub(super) offsets: BTreeMap<Producer, GroupOffsets>,
}

/// A log from its last stable offset to its end. An empty one counts too, because the target may take offsets there.
#[derive(Clone)]
pub(super) struct Tail {
    pub(super) log: TopicPartition,
    pub(super) offsets: Range<i64>,
    pub(super) numbers: Range<i64>,
    pub(super) unstable: Unstable,
    /// The end of the copy.
    pub(super) cursor: Cursor,
    pub(super) batch_bytes: usize,
}

/// Fails until the copies of their partitions have all stable records.
pub(super) async fn find(
    link: &Arc<Link>,
    source: &mut Brokers,

    open: &[OpenTransaction],
) -> Result<Found, Fault> {
    let (mut transactions, mut tails) = (Vec::new(), Vec::new());
    let is_informed = shows_whole_transactions(source).await?;
    let offsets = Box::pin(pending::known(link, open)).await?;
    for open in open {
        let is_noted = offsets.contains_key(&open.alias.producer);
        let described = if is_informed || is_noted { describe(source, open).await? } else { None };
        let why = match described {
            None => "the cluster does not show it as open with all its partitions",
            Some(ongoing)
                if (is_noted || !ongoing.has_offsets)
                    && ongoing.partitions.iter().all(|log| is_copied(link, log)) =>
            {
                transactions.push((open.clone(), ongoing));
                continue;
            }
            Some(_) => "it has group offsets, or a topic without a copy",
        };
        tracing::info!(transactional_id = ?open.name, "an open transaction cannot be replayed: {why}");
    }
    let logs = BTreeSet::from_iter(transactions.iter().flat_map(|(_, ongoing)| ongoing.partitions.clone()));
    logs.iter().for_each(|log| link.take_over(log));
    let copies = logs.into_iter().map(|log| empty_tail(link, log)).collect::<Result<Vec<_>, _>>()?;
    for mut tail in copies {
        read(link, source, &mut tail).await?;
        let is_known = |producer| {
            transactions.iter().any(|(open, ongoing)| {
                open.alias.producer == producer && ongoing.partitions.contains(&tail.log)
            })
        };
        if let Some(((id, _), _)) = tail.unstable.open().find(|(producer, _)| !is_known(*producer)) {
            return Err(waiting(&tail.log, &format!("has one of producer {id}, which cannot be replayed")));
        }
        tails.push(tail);
    }
    Ok(Found { transactions, tails, offsets })
}

/// A request from before the fence can arrive late, and a transaction can time out.
pub(super) async fn check_unchanged(source: &mut Brokers, found: &Found) -> Result<(), Fault> {
    for (open, ongoing) in &found.transactions {
        if describe(source, open).await?.as_ref() != Some(ongoing) {
            return Err(source.side.transient(&format!("transaction {:?} has changed meanwhile", open.name)));
        }
    }
    let ends = source.offsets(&Vec::from_iter(found.tails.iter().map(|tail| tail.log.clone()))).await;
    let grown =
        found.tails.iter().find(|tail| ends.get(&tail.log).is_none_or(|now| now.end != tail.offsets.end));
    grown.map_or(Ok(()), |tail| Err(waiting(&tail.log, "has changed meanwhile")))
}

/// A prefix hides `__consumer_offsets` too.
pub(in crate::replication) async fn shows_whole_transactions(source: &mut Brokers) -> Result<bool, Fault> {
    let (side, mut admin) = source.controller().await?;
    Ok(side.dialer.renaming().is_none() && side.ask(admin.describes_whole_transactions()).await?)
}

async fn describe(source: &mut Brokers, open: &OpenTransaction) -> Result<Option<Ongoing>, Fault> {
    let Some((side, mut coordinator)) = source.transaction_coordinator(&open.name).await? else {
        return Ok(None);
    };
    side.ask(coordinator.ongoing(&open.name, open.alias.producer)).await
}

/// `None`: it is not committed.
pub(super) async fn committed_epoch(
    source: &mut Brokers,
    open: &OpenTransaction,
) -> Result<Option<i16>, Fault> {
    let Some((side, mut coordinator)) = source.transaction_coordinator(&open.name).await? else {
        return Ok(None);
    };
    side.ask(coordinator.committed_epoch(&open.name, open.alias.producer)).await
}

fn is_copied(link: &Link, log: &TopicPartition) -> bool {
    (link.view().wants)(&log.0)
        && link.partitions().get(log).is_none_or(|partition| partition.need().is_none())
}

/// Where the checked copy of a partition ends.
fn empty_tail(link: &Link, log: TopicPartition) -> Result<Tail, Fault> {
    let partition = link.partitions().get(&log).filter(|partition| partition.owner == Owner::Lane).cloned();
    let copy = partition
        .and_then(|partition| Some((partition.cursor?, partition.batch_bytes?, link.whole_place(&log)?)));
    let (cursor, batch_bytes, place) = copy.ok_or_else(|| waiting(&log, "is not in sync"))?;
    let (spans, number) = (link.log(&log), place.number(cursor.offset));
    // After an earlier replay the transaction begins before the open span.
    let (rest, open) = (spans.rest_from(number, |_| 0), spans.open());
    let adjoins = rest.real >= open.real || (rest.end, rest.number(rest.end)) == (open.real, open.first);
    if (rest.cluster, rest.first) != (open.cluster, number) || !adjoins {
        return Err(waiting(&log, "is not in sync"));
    }
    let (offsets, numbers) = (rest.real..rest.real, number..number);
    Ok(Tail { log, offsets, numbers, unstable: Unstable::default(), cursor, batch_bytes })
}

/// Extends an empty tail to the end of its log.
async fn read(link: &Link, source: &mut Brokers, tail: &mut Tail) -> Result<(), Fault> {
    let Tail { log, offsets, numbers, unstable, .. } = tail;
    let bounds = source.read(log, offsets.start, 1, true).await?;
    let has_stable_batch = bounds.batches()?.iter().any(|batch| !batch.is_stand_in());
    let is_passed = bounds.batches()?.last().map_or(offsets.start, FetchedBatch::end) >= bounds.stable;
    if has_stable_batch || !is_passed || link.log(log).shown_from(bounds.stable) < offsets.start {
        return Err(waiting(log, "is not in sync"));
    }
    (offsets.end, numbers.end) = (bounds.end, numbers.start + bounds.end - offsets.start);
    let scan = source.scan(log, offsets.clone(), false, |batch| {
        unstable.note(batch);
        Ok(())
    });
    scan.await
}

fn waiting(log @ (topic, index): &TopicPartition, why: &str) -> Fault {
    Fault::transient(format!("partition {index} of topic {topic} {why}")).at(log)
}
