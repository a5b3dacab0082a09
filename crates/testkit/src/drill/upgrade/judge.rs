//! The judge of an upgrade: it compares acknowledgements, the log at the end, and what each group has read.

use super::PARTITIONS;
use std::collections::{BTreeMap, BTreeSet};

/// A record with its place. Numbers count from 0, and go to the partitions in turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) partition: i32,
    /// −1: the acknowledgement of a resent batch has none.
    pub(super) offset: i64,
    pub(super) number: usize,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Group {
    pub(super) name: String,
    pub(super) read: BTreeSet<Entry>,
    /// By partition: how many of its records the group has passed.
    pub(super) passed: [usize; PARTITIONS],
    /// By partition: what Pointsman reported when the group last stopped.
    pub(super) commits: BTreeMap<i32, i64>,
    /// Stops at which that did not cover all that it had read. A member tries its last commit only once.
    pub(super) unconfirmed: usize,
    /// Records that came again before they were known to be committed.
    pub(super) repeats: usize,
    /// The first one.
    pub(super) fault: Option<String>,
}

impl Group {
    pub(super) fn add(&mut self, entry: Entry) {
        let (partition, place) = (entry.number % PARTITIONS, entry.number / PARTITIONS);
        if place > self.passed[partition] {
            self.fault.get_or_insert(format!(
                "skipped {} records before {entry:?}",
                place - self.passed[partition]
            ));
        } else if self.has_committed(&entry) {
            self.fault.get_or_insert(format!("went behind its commits {:?}, to {entry:?}", self.commits));
        }
        self.passed[partition] = self.passed[partition].max(place + 1);
        self.repeats += usize::from(!self.read.insert(entry));
    }

    pub(super) fn has_committed(&self, entry: &Entry) -> bool {
        self.commits.get(&entry.partition).is_some_and(|commit| entry.offset < *commit)
    }

    /// Whether it has passed the first `count` records.
    pub(super) fn has_reached(&self, count: usize) -> bool {
        self.passed.iter().enumerate().all(|(partition, passed)| passed * PARTITIONS + partition >= count)
    }

    pub(super) fn stuck(&self, count: usize) -> String {
        let Self { name, passed, fault, .. } = self;
        format!(
            "group {name} has read only {passed:?} of {count} records. {}",
            fault.as_deref().unwrap_or_default()
        )
    }
}

/// The figures of a topic, or its faults. `log`: a group that began after the last step.
pub(super) fn verdict(acks: &[Entry], log: &Group, groups: &[Group]) -> Result<String, String> {
    let lost = acks.iter().find(|ack| ack.offset >= 0 && !log.read.contains(ack));
    let mut faults = Vec::from_iter(lost.map(|ack| format!("{} lacks the acknowledged {ack:?}", log.name)));
    for group in groups.iter().chain([log]) {
        let changed = group.read.difference(&log.read).next();
        let changed = changed.map(|entry| format!("read {entry:?}, which the log does not have at the end"));
        faults.extend(group.fault.clone().or(changed).map(|fault| format!("group {} {fault}", group.name)));
        faults.extend((!group.has_reached(acks.len())).then(|| group.stuck(acks.len())));
    }
    let sum = |count: fn(&Group) -> usize| groups.iter().map(count).sum::<usize>();
    if 2 * sum(|group| group.unconfirmed) > groups.len() {
        faults.push(format!("{} commits were not reported back", sum(|group| group.unconfirmed)));
    }
    if !faults.is_empty() {
        return Err(faults.join("\n"));
    }
    Ok(format!(
        "{} records, {} groups, none lost or skipped; {} written twice, {} read again, {} stops without a commit",
        acks.len(),
        groups.len(),
        log.read.len() - acks.len(),
        sum(|group| group.repeats),
        sum(|group| group.unconfirmed),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A group that reads these numbers, at offsets from `first` on.
    fn read(mut group: Group, first: i64, numbers: &[u8]) -> Group {
        for number in numbers.iter().copied() {
            group.add(Entry {
                partition: (number % 2).into(),
                offset: first + i64::from(number / 2),
                number: number.into(),
            });
        }
        group
    }

    #[test]
    fn each_fault_is_found() {
        let new = |first, numbers| read(Group::default(), first, numbers);
        let (whole, shifted) = (new(0, &[0, 1, 2, 3]), new(5, &[0, 1, 2, 3]));
        let acks = Vec::from_iter(whole.read.clone());
        assert!(verdict(&acks, &whole, &[new(0, &[0, 1, 0, 2, 3])]).unwrap().contains("1 read again"));
        for (log, group, fault) in [
            (&shifted, shifted.clone(), "lacks the acknowledged"),
            (&whole, shifted.clone(), "which the log does not have"),
            (&whole, new(0, &[1, 2, 3]), "skipped 1 records"),
            (&whole, new(0, &[0, 1, 2]), "has read only"),
            (
                &whole,
                read(Group { commits: [(0, 1)].into(), ..whole.clone() }, 0, &[0]),
                "behind its commits",
            ),
            (&whole, Group { unconfirmed: 1, ..whole.clone() }, "not reported back"),
        ] {
            assert!(verdict(&acks, log, &[group]).unwrap_err().contains(fault), "{fault}");
        }
    }
}
