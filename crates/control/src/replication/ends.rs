//! Where the logs of a standby end when its copy has ended. Clients wait meanwhile, so idle partitions cost no work.

use super::link::{Link, Partition};
use pointsman_core::{TopicPartition, cluster::LogOffsets, fleet::InUse, observe::replication::CopyState};
use std::collections::{BTreeMap, BTreeSet};

/// Reads them. `elsewhere`: what other instances have in use; `None`: any topic.
pub(super) async fn read(link: &Link, elsewhere: Option<InUse>) -> LogOffsets {
    let copies = link.progress.borrow().topics.clone();
    let is_current = !copies.is_empty() && (link.around.has_permit)();
    let Some((own, elsewhere)) = in_use(link).zip(elsewhere).filter(|_| is_current) else {
        return link.target.asker.present_ends().await;
    };
    let (in_use, topology) = (own.with(&elsewhere), link.target.cluster.topology.load());
    let mut idle = BTreeSet::from_iter(topology.topics.keys().filter(|topic| !in_use.has(topic)).cloned());
    for copy in copies.iter().filter(|of| of.state != CopyState::Following) {
        idle.remove(&copy.topic);
    }
    link.target.asker.ends_beside(idle, in_use.quiet_since(link.now())).await
}

/// What this copier has in use; `None`: it is so small that all ends are read.
pub(super) fn in_use(link: &Link) -> Option<InUse> {
    link.is_large().then(|| {
        note_poll(link);
        link.activity().in_use(link.now())
    })
}

/// Where the acknowledged copies of the topics in use end.
pub(super) fn vouched(link: &Link) -> LogOffsets {
    let (in_use, mut ends) = (link.activity().topics_in_use(), LogOffsets::default());
    let all = link.partitions();
    for topic in in_use {
        let partitions = all.range((topic.clone(), 0)..=(topic.clone(), i32::MAX));
        ends.set_all(&topic, partitions.filter_map(|((_, index), of)| Some((*index, of.cursor?.offset))));
    }
    ends
}

/// Returns the number of topics in use.
pub(super) fn note_poll(link: &Link) -> usize {
    let (polled, topology) = (link.target.cluster.ends.all(), link.target.cluster.topology.load());
    link.activity().note_poll(polled, |topic| topology.topics.contains_key(topic), link.now())
}

/// The partitions that have none of these ends. A topic that has all is passed over.
pub(super) fn lacking(
    all: &BTreeMap<TopicPartition, Partition>,
    ends: &LogOffsets,
) -> Vec<(TopicPartition, Partition)> {
    let (mut found, mut next) = (Vec::new(), all.last_key_value());
    while let Some((last @ (topic, index), _)) = next {
        let (first, end) = ((topic.clone(), 0), ends.in_topic(topic));
        if end(*index).is_none() || ends.row(topic).iter().any(|end| *end < 0) {
            let unread = all.range(&first..=last).filter(|(log, _)| end(log.1).is_none());
            found.extend(unread.map(|(log, of)| (log.clone(), of.clone())));
        }
        next = all.range(..&first).next_back();
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_partition_without_an_end_is_found() {
        let logs = Vec::from_iter(["a", "b", "c"].into_iter().flat_map(|t| [0, 1].map(|i| (t.into(), i))));
        let all =
            BTreeMap::from_iter(logs.iter().map(|log: &TopicPartition| (log.clone(), Partition::default())));
        for bits in 0..1 << logs.len() {
            let (mut ends, mut expected) = (LogOffsets::default(), BTreeSet::new());
            for (at, log) in logs.iter().enumerate() {
                match bits >> at & 1 {
                    0 => ends.set(&log.0, log.1, 0),
                    _ => _ = expected.insert(log.clone()),
                }
            }
            assert_eq!(BTreeSet::from_iter(lacking(&all, &ends).into_iter().map(|of| of.0)), expected);
        }
    }
}
