//! The move of a topic's groups from its originals to their clean copy.
//!
//! Their new positions are stored before the first one moves, and the standbys have them before the originals are deleted. So each group
//! continues at the same record, whichever cluster finishes the copy.

use super::{
    groups::{self, Group},
    job,
    progress::{self, Copies},
    readback::start_of,
    site::{Site, retried},
};
use crate::kafka::{
    Brokers, Fault,
    admin::groups::{Commit, Commits},
};
use pointsman_core::{
    TopicPartition,
    failover::{CopiedPosition, CopyProgress},
    limits::CLEAN_COPY_POSITIONS,
    log::{Entry, Stamp},
};
use std::{collections::BTreeSet, ops::Range, sync::Arc};

/// A group continues behind as many copies as it has read originals.
pub(super) async fn run(
    site: &mut Site<'_>,
    topic: &Arc<str>,
    progress: &mut CopyProgress,
    copies: &Copies,
) -> Result<(), Fault> {
    let (groups, mut all) = (groups::stopped(site, topic).await?, Vec::new());
    let limit = (CLEAN_COPY_POSITIONS / progress.partitions.len().max(1)).max(1);
    for (log, copy) in copies {
        let known = positions(site, progress, (log, copy), &groups).await?;
        progress::edit(progress, log, |of| {
            of.positions = known[known.len().saturating_sub(limit)..].to_vec();
        });
        all.push(known);
    }
    progress.is_replacing = true;
    job::advance(site, topic, progress).await?;
    let mut repeating = BTreeSet::new();
    for ((log, copy), known) in copies.iter().zip(all) {
        // A group is seen at the start of the log if it stands before it, and this cluster may begin later than the one that has copied.
        let is_former = progress::is_of_former_term(site, progress, log);
        let start = if is_former { Some(site.offsets(log).await?.start) } else { None };
        for group in &groups {
            let Some(position) = group.positions.get(log) else { continue };
            let mut commit = position.direct.clone();
            if commit.offset <= copy.start {
                let nearest = known.iter().rfind(|known| known.offset <= position.seen);
                let is_before_start = start.is_some_and(|start| commit.offset <= start);
                let read = nearest.filter(|_| !is_before_start).map_or(0, |nearest| nearest.read);
                if nearest.is_none_or(|nearest| (nearest.offset, nearest.read) != (position.seen, read)) {
                    repeating.insert(&group.name);
                }
                commit.offset = start_of(copy).saturating_add_unsigned(read).min(copy.end);
            }
            // Sessions show a group at the start of the log if its own record is deleted.
            if commit != position.direct || !position.is_stored {
                site.commit(&group.name, &Commits::from([(log.clone(), commit.clone())])).await?;
            }
            // A standby's lower commit would outweigh one without a stamp.
            let number = progress::number_of(&site.log(log), commit.offset);
            for standby in &site.chain.standbys {
                site.chain.logs.note_missed(standby.id, &group.name, Some(log.clone()), Some(number));
            }
        }
    }
    for group in repeating {
        site.warn(&format!("after the switch, group {group:?} can read records of topic {topic} again"));
    }
    retried!(site, check(site, topic, copies))
}

/// The stored positions of a partition, with those of the groups that are still among its originals.
async fn positions(
    site: &mut Site<'_>,
    progress: &CopyProgress,
    (log, copy): (&TopicPartition, &Range<i64>),
    groups: &[Group],
) -> Result<Vec<CopiedPosition>, Fault> {
    let mut known = progress::of(progress, log).map(|of| of.positions.clone()).unwrap_or_default();
    // A count of other originals could skip records.
    if progress::is_of_former_term(site, progress, log) {
        return Ok(known);
    }
    let all = groups.iter().filter_map(|group| group.positions.get(log));
    let due = Vec::from_iter(all.filter(|position| position.direct.offset <= copy.start));
    let offsets = Vec::from_iter(due.iter().map(|position| position.direct.offset));
    let start = site.offsets(log).await?.start;
    // If originals have vanished since the copy, a group only repeats records.
    let counts = kept_before(site, progress, log, start..copy.start, &offsets).await?;
    for (position, read) in due.into_iter().zip(counts) {
        if let Err(at) = known.binary_search_by_key(&position.seen, |known| known.offset) {
            known.insert(at, CopiedPosition { offset: position.seen, read });
        }
    }
    Ok(known)
}

/// For each of these offsets: how many originals before it belong in a copy.
pub(super) async fn kept_before(
    site: &mut Site<'_>,
    progress: &CopyProgress,
    log: &TopicPartition,
    originals: Range<i64>,
    offsets: &[i64],
) -> Result<Vec<u64>, Fault> {
    let mut unread = originals.start..offsets.iter().copied().max().unwrap_or(0);
    let (original, mut counts) =
        (progress::original(site, progress, log, originals)?, vec![0; offsets.len()]);
    while let Some(from) = unread.next() {
        let original = original.clone();
        let (kept, next) = site.read((log, from), true, move |fetched| original.kept(fetched, from)).await?;
        for (count, end) in counts.iter_mut().zip(offsets) {
            *count += kept.partition_point(|offset| offset < end) as u64;
        }
        unread.start = next;
    }
    Ok(counts)
}

/// A consumer without membership may have committed meanwhile, and would lose its position. And a standby's lower commit counts until its
/// correction is stored.
pub(super) async fn check(site: &mut Site<'_>, topic: &Arc<str>, copies: &Copies) -> Result<(), Fault> {
    for group in groups::stopped(site, topic).await? {
        for (log, copy) in copies {
            let is_behind = |commit: &Commit| commit.offset < start_of(copy);
            if !group.positions.get(log).is_some_and(|at| is_behind(&at.direct)) {
                continue;
            }
            return Err(if site.committed(&group.name).await?.get(log).is_none_or(is_behind) {
                Fault::lasting(format!("group {:?} has committed meanwhile: stop it", group.name))
            } else {
                Fault::transient(format!("a standby still has an older commit of group {:?}", group.name))
            });
        }
    }
    Ok(())
}

/// Waits until each group is in the copy on these standbys too. A failover would otherwise leave it before the start of the log.
pub(super) async fn await_standbys(
    site: &mut Site<'_>,
    topic: &Arc<str>,
    standbys: &mut [Brokers],
    copies: &Copies,
) -> Result<(), Fault> {
    let groups = groups::stopped(site, topic).await?;
    for standby in standbys {
        for group in &groups {
            retried!(site, check_standby(site, standby, group, copies))?;
        }
    }
    Ok(())
}

async fn check_standby(
    site: &mut Site<'_>,
    standby: &mut Brokers,
    group: &Group,
    copies: &Copies,
) -> Result<(), Fault> {
    let (side, mut admin) = standby.group_coordinator(&group.name).await?;
    let mut found = side.ask(admin.committed(&group.name)).await?;
    for (key, copy) in copies.iter().filter(|(key, _)| group.positions.contains_key(*key)) {
        let entry = found.remove(key).filter(|commit| commit.offset >= 0);
        let entry =
            entry.map(|Commit { offset, mut metadata }| Entry { offset, stamp: Stamp::take(&mut metadata) });
        let log = site.log(key);
        let is_in_copy = |entry| {
            log.last_commit(&[(side.id, entry)]) >= Some(progress::number_behind(&log, start_of(copy)))
        };
        // The commit of a direct consumer there is never replaced.
        let is_foreign = |entry| site.chain.logs.is_foreign_entry((&key.0, key.1), side.id, &entry);
        if !entry.is_some_and(|entry| is_in_copy(entry) || is_foreign(entry)) {
            return Err(side.transient(&format!("it lacks the new commit of group {:?}", group.name)));
        }
    }
    Ok(())
}
