//! Which instance of a fleet copies a partition. With rendezvous hashing, an instance that comes or goes moves only its own partitions.
//!
//! Two instances may copy a partition for a moment. Sequences and the check of each offset cover that.

use pointsman_core::TopicPartition;
use pointsman_wire::crc::crc32c;

/// The instances that copy a chain.
#[derive(Debug, Clone)]
pub(crate) struct Share {
    /// Checksums of their names.
    own: u32,
    others: Vec<u32>,
    /// Only the leader changes places, delivers late records, and copies commits and deletions.
    pub(super) leads: bool,
    /// It copies commits while the fleet serves without etcd, and so has no leader.
    is_deputy: bool,
}

impl Share {
    pub(crate) fn alone() -> Self {
        Self { own: 0, others: Vec::new(), leads: true, is_deputy: false }
    }

    pub(crate) fn new<'a>(own: &str, others: impl Iterator<Item = &'a str>, leads: bool) -> Self {
        Self {
            own: crc32c(own.as_bytes()),
            others: others.map(|name| crc32c(name.as_bytes())).collect(),
            leads,
            is_deputy: false,
        }
    }

    pub(crate) fn with_deputy(self, is_deputy: bool) -> Self {
        Self { is_deputy, ..self }
    }

    pub(super) fn has_commits(&self) -> bool {
        self.leads || self.is_deputy
    }

    pub(super) fn instances(&self) -> u64 {
        self.others.len() as u64 + 1
    }

    /// All releases must compute the same.
    pub(super) fn has(&self, (topic, index): &TopicPartition) -> bool {
        let weight = |instance: u32| {
            mix(mix(u64::from(instance) << 32 | u64::from(crc32c(topic.as_bytes())))
                ^ u64::from(index.cast_unsigned()))
        };
        self.others.iter().all(|other| weight(*other) <= weight(self.own))
    }
}

/// Fibonacci hashing, twice.
fn mix(bits: u64) -> u64 {
    (0..2).fold(bits, |bits, _| (bits ^ bits >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owners(all: &[&'static str], index: i32) -> Vec<&'static str> {
        let share = |own: &str| Share::new(own, all.iter().copied().filter(|other| *other != own), false);
        all.iter().copied().filter(|own| share(own).has(&("orders".into(), index))).collect()
    }

    #[test]
    fn each_partition_has_one_owner_and_a_lost_instance_moves_only_its_third() {
        let mut moved = 0;
        for index in 0..900 {
            let (before, after) = (owners(&["a", "b", "c"], index), owners(&["a", "b"], index));
            assert_eq!((before.len(), after.len()), (1, 1));
            assert!(before == after || before == ["c"]);
            moved += usize::from(before != after);
        }
        assert!((250..350).contains(&moved), "{moved}");
    }
}
