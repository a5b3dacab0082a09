//! What readers leave out around an asynchronous failover, to avoid the [known faults](crate::known) at the ends of logs.

use super::{Applications, lock};
use crate::{known, sys};
use pointsman_testkit::judge::{Day, Outcome, Write};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

const EMPTY: &str = "empty-partition-at-a-failover";
const END: &str = "end-goes-back-at-a-failover";
const GAP: &str = "small-steps-after-a-failover";

/// The index of a topic, and a partition.
type Partition = (usize, u32);

#[derive(Default)]
pub(super) struct Spared {
    /// Nobody asks for any end.
    is_failing_over: bool,
    /// Nobody asks for the ends of partitions that were empty on the standby.
    empty: BTreeSet<Partition>,
    /// Nor for those with uncopied records, until a record is acknowledged that was sent after this time.
    uncopied: BTreeMap<Partition, Duration>,
    /// Engines have no limit.
    pub(super) has_gap: bool,
}

impl Applications {
    /// An event begins that may have an asynchronous failover.
    pub(crate) fn begin_sparing(&self) {
        let mut spared = lock(&self.spared);
        spared.is_failing_over = known::avoids(EMPTY) || known::avoids(END);
        spared.has_gap = known::avoids(GAP);
    }

    /// That event has ended.
    pub(crate) fn end_sparing(&self) {
        let (day, mut spared) = (self.day(), lock(&self.spared));
        spared.is_failing_over = false;
        for (index, topic) in day.topics.iter().enumerate() {
            let is_copied =
                |write: &Write| topic.copies.last().is_some_and(|copied| copied.ids.contains(&write.id));
            let watched =
                topic.readers.iter().flat_map(|reader| &reader.lookups).map(|lookup| lookup.partition);
            for partition in BTreeSet::from_iter(watched) {
                if known::avoids(EMPTY) && !writes(&day, (index, partition)).any(is_copied) {
                    spared.empty.insert((index, partition));
                }
                if known::avoids(END) && !writes(&day, (index, partition)).all(is_copied) {
                    spared.uncopied.insert((index, partition), sys::now());
                }
            }
        }
    }
}

impl Spared {
    pub(super) fn covers(&self, day: &Day, partition: Partition) -> bool {
        let lacks_new_record = |since: &Duration| {
            !writes(day, partition)
                .any(|write| write.sent >= *since && matches!(write.outcome, Outcome::Acknowledged(_)))
        };
        self.is_failing_over
            || self.empty.contains(&partition)
            || self.uncopied.get(&partition).is_some_and(lacks_new_record)
    }
}

fn writes(day: &Day, (topic, partition): Partition) -> impl Iterator<Item = &Write> {
    let all = day.topics[topic].writers.iter().flat_map(|writer| &writer.writes);
    all.filter(move |write| write.partition == partition)
}
