//! What a switch to a copy costs: the records that are lost with the former cluster, and those that groups read again.
//!
//! Both follow from one record whose offset is known on both clusters. From there on offsets are assumed to advance alike. They do not where
//! the source has markers of transactions, or where the replication has copied records twice.

use super::resumptions::Resumption;
use crate::{TopicPartition, cluster::LogOffsets};
use std::{collections::BTreeMap, sync::Arc};

/// The last measurement of the copy of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Copied {
    /// The offset of the newest copy minus that of its original.
    Shift(i64),
    /// No such pair was found. The target lacked so many records.
    Lacks(u64),
}

/// By topic and partition.
pub type Copies = BTreeMap<TopicPartition, Copied>;

/// The logs of both clusters at a switch.
#[derive(Debug, Default)]
pub struct Ends {
    /// Where those of the former cluster began, as last polled.
    pub source_starts: LogOffsets,
    /// Where they ended, without internal topics.
    pub source: LogOffsets,
    /// Where those of the new cluster end.
    pub target: LogOffsets,
    /// Empty: they were not measured.
    pub copies: Arc<Copies>,
}

impl Ends {
    /// The records of the former cluster that have no copy; `None`: too little is known of it.
    pub fn uncopied(&self) -> Option<u64> {
        let of = |(topic, partition, end): (&Arc<str>, i32, i64)| {
            let start = self.source_starts.get(topic, partition).unwrap_or(0);
            match (self.target.get(topic, partition), self.copies.get(&(topic.clone(), partition))) {
                (None | Some(0), _) => between(start, end),
                (Some(copied), Some(Copied::Shift(shift))) => between(copied.saturating_sub(*shift), end),
                (_, Some(Copied::Lacks(records))) => *records,
                (_, None) => 0,
            }
        };
        let is_known = !self.copies.is_empty() && !self.source.is_empty();
        is_known.then(|| self.source.known().map(of).fold(0, u64::saturating_add))
    }

    /// The copies that a group reads from its new position on: those of records that it had committed, and all.
    pub fn read_again(&self, of: &Resumption) -> (u64, u64) {
        let end = self.target.get(&of.log.0, of.log.1).unwrap_or(0);
        let committed = match self.copies.get(&of.log) {
            Some(Copied::Shift(shift)) => of.committed.saturating_add(*shift).min(end),
            Some(Copied::Lacks(_)) | None => 0,
        };
        (between(of.offset, committed), between(of.offset, end))
    }
}

fn between(from: i64, to: i64) -> u64 {
    u64::try_from(to.saturating_sub(from)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::mirror::ResumedAt;

    /// The source has the offsets 900 to 999.
    fn ends(target: i64, copied: Copied) -> Ends {
        let topic = Arc::<str>::from("orders");
        let copies = Arc::new(Copies::from([((topic.clone(), 0), copied)]));
        let mut ends = Ends { copies, ..Ends::default() };
        ends.source_starts.set(&topic, 0, 900);
        ends.source.set(&topic, 0, 1_000);
        ends.target.set(&topic, 0, target);
        ends
    }

    #[test]
    fn what_lies_behind_the_last_copy_is_uncopied() {
        for (target, copied, records) in [
            (80, Copied::Shift(-900), 20),
            (105, Copied::Shift(-900), 0),
            (0, Copied::Lacks(7), 100),
            (80, Copied::Lacks(7), 7),
        ] {
            assert_eq!(ends(target, copied).uncopied(), Some(records), "{target} {copied:?}");
        }
        assert_eq!(Ends::default().uncopied(), None);
    }

    #[test]
    fn only_copies_are_read_again() {
        for (committed, offset, copied, records) in [
            (950, 40, Copied::Shift(-900), (10, 40)),
            (995, 40, Copied::Shift(-900), (40, 40)),
            (950, 90, Copied::Shift(-900), (0, 0)),
            (950, 40, Copied::Lacks(0), (0, 40)),
        ] {
            let (group, log) = ("g".into(), ("orders".into(), 0));
            let resumption = Resumption { group, log, committed, offset, at: ResumedAt::Synced };
            assert_eq!(ends(80, copied).read_again(&resumption), records, "{committed} {offset}");
        }
    }
}
