//! What each instance reports of its copy to one standby (docs/decisions/0065-custody.md).
//!
//! A report lists only partitions in trouble, so one that is idle or well costs nothing. An entry stays while its cause does, and ends with
//! the lease of its instance. So a new leader or copier knows all of them from its first view.

use crate::limits::{REPORTED_PARTITIONS, REPORTED_TOPICS};
use pointsman_wire::crc::crc32c;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The state of one copier.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyReport {
    /// The term in which it copies. Reports of other terms do not count.
    pub term: u32,
    /// It has tried each of its partitions since it began, so this report lacks no trouble that was there then.
    pub has_tried_all: bool,
    /// The partitions that do not get further there. The leader [takes](super::Custody) those of a follower.
    pub troubled: PartitionSet,
    /// Those of them that need an operator.
    pub stopped: PartitionSet,
    /// Why they do, for the first topics.
    pub reasons: BTreeMap<Arc<str>, Arc<str>>,
    /// On the leader: the partitions that their own copiers are to leave to it. It also copies the false positives of the set.
    pub taken: PartitionSet,
    /// On a follower: topics that had a wrong `cleanup.policy` on the standby, and may lack records. It lists them until they are `audited`.
    pub unaudited: BTreeSet<Arc<str>>,
    /// On the leader: those of them that it has since found equal on both clusters, or has begun to copy anew.
    pub audited: BTreeSet<Arc<str>>,
}

/// Partitions by their hashes. Past [`REPORTED_PARTITIONS`] the hashes are truncated, so the set has false positives.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionSet {
    /// The number of low bits that the hashes lack.
    shift: u32,
    hashes: BTreeSet<u32>,
}

impl CopyReport {
    /// Whether a partition needs an operator. A complete list of reasons rules out false positives in other topics.
    pub(super) fn has_stopped(&self, topic: &str, index: i32) -> bool {
        self.stopped.has(topic, index)
            && (self.reasons.contains_key(topic) || self.reasons.len() >= REPORTED_TOPICS)
    }
}

impl PartitionSet {
    /// Takes topics and indexes.
    pub fn of<'a>(partitions: impl IntoIterator<Item = (&'a str, i32)>) -> Self {
        let hashes = partitions.into_iter().map(|(topic, index)| hash(topic, index)).collect();
        let mut set = Self { shift: 0, hashes };
        while set.hashes.len() > REPORTED_PARTITIONS {
            set = Self { shift: set.shift + 1, hashes: set.hashes.iter().map(|hash| hash >> 1).collect() };
        }
        set
    }

    /// Whether its hashes have all 32 bits.
    pub fn is_exact(&self) -> bool {
        self.shift == 0
    }

    /// It is true for each partition that was put in.
    pub fn has(&self, topic: &str, index: i32) -> bool {
        !self.hashes.is_empty()
            && self.hashes.contains(&hash(topic, index).checked_shr(self.shift).unwrap_or(0))
    }
}

/// All releases must compute the same. The factor is 2^32 divided by the golden ratio, which spreads neighbours over the high bits.
fn hash(topic: &str, index: i32) -> u32 {
    crc32c(topic.as_bytes()).wrapping_add(index.cast_unsigned().wrapping_mul(0x9e37_79b9))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_stops_in_one_topic_stop_no_other() {
        let stopped = PartitionSet::of((0..20_000).map(|index| ("orders", index)));
        let report = CopyReport {
            stopped,
            reasons: [("orders".into(), "denied".into())].into(),
            ..CopyReport::default()
        };

        assert_eq!(["orders", "payments"].map(|topic| report.has_stopped(topic, 0)), [true, false]);
    }

    #[test]
    fn a_set_of_any_size_has_its_partitions_and_fits_a_report() {
        for count in [1, 500, 20_000] {
            let set = PartitionSet::of((0..count).map(|index| ("orders", index)));

            assert!((0..count).all(|index| set.has("orders", index)));
            assert_eq!((0..1_000).any(|index| set.has("payments", index)), count > 500);
            assert!(serde_json::to_vec(&set).is_ok_and(|text| text.len() < 6_000));
        }
    }
}
