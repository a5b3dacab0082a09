//! The stored progress of a clean copy, in the offsets of the cluster that is active now.
//!
//! The copier gives batches its own producer ids. So after a switch only the stored end of the originals says which records are copies.

use super::{
    checkpoint::Checkpoints,
    site::Site,
    topics::{self, REORDERED},
};
use crate::kafka::Fault;
use pointsman_core::{
    TopicPartition,
    failover::{CopyProgress, PartitionProgress, WholeCopy},
    log::{Log, Span, copy::Original},
};
use std::{collections::BTreeMap, ops::Range, sync::Arc};

/// The offsets of each partition's copy, with its doubled first record.
pub(super) type Copies = BTreeMap<TopicPartition, Range<i64>>;

/// That of a new job, which takes over what a release without jobs has left.
pub(super) fn first(site: &Site<'_>, logs: &[TopicPartition], left: &Checkpoints) -> CopyProgress {
    let partition = |log: &TopicPartition| PartitionProgress {
        index: log.1,
        originals_end: left.get(log).map(|_| site.log(log).open().first),
        whole: left.get(log).and_then(|known| Some(whole(site, log, known.copy.as_ref()?))),
        positions: Vec::new(),
    };
    CopyProgress {
        restore: left.values().flat_map(|known| known.restore.clone()).collect(),
        partitions: logs.iter().map(partition).collect(),
        is_mixed: !left.is_empty(),
        ..CopyProgress::default()
    }
}

pub(super) fn logs(topic: &Arc<str>, progress: &CopyProgress) -> Vec<TopicPartition> {
    progress.partitions.iter().map(|of| (topic.clone(), of.index)).collect()
}

pub(super) fn edit(
    progress: &mut CopyProgress,
    log: &TopicPartition,
    change: impl FnOnce(&mut PartitionProgress),
) {
    if let Some(known) = progress.partitions.iter_mut().find(|of| of.index == log.1) {
        change(known);
    }
}

/// A copy that was written in the present term.
pub(super) fn whole(site: &Site<'_>, log: &TopicPartition, offsets: &Range<i64>) -> WholeCopy {
    let open = *site.log(log).open();
    WholeCopy { term: site.chain.term, first: open.number(offsets.start), end: open.number(offsets.end) }
}

/// Whether any cluster may have a batch of a partition's copy.
pub(super) async fn is_begun(
    site: &mut Site<'_>,
    progress: &CopyProgress,
    log: &TopicPartition,
) -> Result<bool, Fault> {
    let Some(start) = copies_start(site, progress, log) else { return Ok(false) };
    let is_whole = of(progress, log).is_some_and(|known| known.whole.is_some());
    Ok(is_whole || progress.has_moved || progress.is_mixed || site.offsets(log).await?.end > start)
}

/// Whether the whole copy of a partition was made of another cluster's originals.
pub(super) fn is_of_former_term(site: &Site<'_>, progress: &CopyProgress, log: &TopicPartition) -> bool {
    of(progress, log).and_then(|known| known.whole).is_some_and(|whole| whole.term != site.chain.term)
}

/// The offset behind the originals, once that is stored.
pub(super) fn copies_start(site: &Site<'_>, progress: &CopyProgress, log: &TopicPartition) -> Option<i64> {
    Some(offset_of(&site.log(log), of(progress, log)?.originals_end?))
}

/// The records at these offsets that belong in a copy.
pub(super) fn original(
    site: &Site<'_>,
    progress: &CopyProgress,
    log: &TopicPartition,
    offsets: Range<i64>,
) -> Result<Original, Fault> {
    let all = Original::new(&site.log(log), offsets).ok_or_else(|| Fault::lasting(REORDERED))?;
    Ok(match copies_start(site, progress, log).filter(|_| progress.has_moved) {
        Some(start) => all.without_copies(start..site.log(log).open().real),
        None => all,
    })
}

/// The whole copies that the active cluster has. The inner error says why the job cannot go on there.
pub(super) async fn find_copies(
    site: &mut Site<'_>,
    topic: &Arc<str>,
    progress: &CopyProgress,
    is_cancelled: bool,
) -> Result<Result<Copies, String>, Fault> {
    let mut copies = Copies::new();
    for &PartitionProgress { index, originals_end, whole, .. } in &progress.partitions {
        let log = (topic.clone(), index);
        if is_cancelled && originals_end.is_none() {
            continue;
        } else if let Some(why) = topics::obstacle(site, &log, originals_end) {
            return Ok(Err(why));
        }
        let present = site.offsets(&log).await?;
        // Each cluster has compacted and expired other originals, so groups get their places only in a copy of this one's.
        let whole = whole.filter(|whole| whole.term == site.chain.term || progress.is_replacing);
        match whole.and_then(|whole| find(site, &log, whole, present.start)) {
            Some(copy) => drop(copies.insert(log, copy)),
            None if whole.is_some() && progress.is_replacing => {
                return Ok(Err(format!("the cluster lacks a part of the copy of partition {index}")));
            }
            None if progress.has_moved && progress.has_several_standbys && originals_end.is_some() => {
                return Ok(Err(format!(
                    "another standby may deliver a part of the copy of partition {index} late"
                )));
            }
            None if progress.has_moved && has_other_records(site, progress, &log, present).await? => {
                return Ok(Err(format!("a producer has written to partition {index} amid its copy")));
            }
            None => {}
        }
    }
    Ok(Ok(copies))
}

/// The number of an offset of the active cluster.
pub(super) fn number_of(log: &Log, offset: i64) -> i64 {
    let span = own_spans(log).rfind(|span| span.real <= offset).or_else(|| own_spans(log).next());
    span.unwrap_or(log.open()).number(offset)
}

/// The number behind the record before an offset. A gap can lie between it and the [number of that offset](number_of).
pub(super) fn number_behind(log: &Log, end: i64) -> i64 {
    own_spans(log).rfind(|span| span.real < end).map_or_else(|| number_of(log, end), |span| span.number(end))
}

fn offset_of(log: &Log, number: i64) -> i64 {
    own_spans(log).find(|span| span.number(span.end) > number).unwrap_or(log.open()).offset(number)
}

fn own_spans(log: &Log) -> impl DoubleEndedIterator<Item = &Span> {
    log.spans().iter().filter(|span| span.cluster == log.open().cluster)
}

pub(super) fn of<'a>(progress: &'a CopyProgress, log: &TopicPartition) -> Option<&'a PartitionProgress> {
    progress.partitions.iter().find(|of| of.index == log.1)
}

/// The offsets with what earlier terms have appended.
fn carried(site: &Site<'_>, progress: &CopyProgress, log: &TopicPartition) -> Range<i64> {
    let start = copies_start(site, progress, log).filter(|_| progress.has_moved);
    start.map_or(0..0, |start| start..site.log(log).open().real)
}

/// A copy of an earlier term counts if one span has all of it. `start`: that of the partition, which deletes the doubled record.
fn find(site: &Site<'_>, key: &TopicPartition, whole: WholeCopy, start: i64) -> Option<Range<i64>> {
    let (log, WholeCopy { term, first, end }) = (site.log(key), whole);
    if term == site.chain.term || first == end {
        return Some(offset_of(&log, first)..offset_of(&log, first) + (end - first));
    }
    let has_all = |span: &&Span| {
        let has_start = span.first <= first + 1 || span.real <= start;
        *span != log.open() && has_start && (span.first + 1..=span.number(span.end)).contains(&end)
    };
    own_spans(&log).find(has_all).map(|span| span.offset(end) - (end - first)..span.offset(end))
}

/// An attempt notices each record before its last batch. Of a later one only a timestamp can show that it is no copy.
async fn has_other_records(
    site: &mut Site<'_>,
    progress: &CopyProgress,
    log: &TopicPartition,
    present: Range<i64>,
) -> Result<bool, Fault> {
    let copies = carried(site, progress, log);
    if copies.is_empty() || progress.is_mixed {
        return Ok(!copies.is_empty());
    }
    let originals = present.start..copies.start;
    Ok(newest(site, log, copies.start.max(present.start)..copies.end).await?
        > newest(site, log, originals).await?)
}

async fn newest(
    site: &mut Site<'_>,
    log: &TopicPartition,
    mut unread: Range<i64>,
) -> Result<Option<i64>, Fault> {
    let records = Original::new(&site.log(log), unread.clone()).ok_or_else(|| Fault::lasting(REORDERED))?;
    let mut newest = None;
    while let Some(from) = unread.next() {
        let records = records.clone();
        let (found, next) =
            site.read((log, from), true, move |fetched| records.newest(fetched, from)).await?;
        (newest, unread.start) = (newest.max(found), next);
    }
    Ok(newest)
}
