//! A group's entries for one partition on the active cluster and on a standby: which one counts, and what the copier writes
//! (`docs/decisions/0049-commits.md`).
//!
//! An entry is an *original* if a client committed it on that cluster through Pointsman, a *copy* if it has another stamp, and *direct* without a
//! stamp. A standby is *settled* once the active cluster has all that its copies and direct entries said at the last switch.

use super::{ClusterId, Entry, Generation, Log, OPEN, Position, Rule, Stamp};

/// The commits of a replicated partition on two clusters.
#[derive(Debug, Clone, Copy)]
pub struct CommitCopy<'a> {
    /// Its log, which is open on the active cluster.
    pub log: &'a Log,
    /// The standby.
    pub standby: ClusterId,
    /// The generation in which the active cluster took over.
    pub term: Generation,
    /// Whether the standby is settled.
    pub is_settled: bool,
}

/// What the copier does next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitStep {
    /// Nothing.
    Keep,
    /// The standby gets this copy.
    Copy(Entry),
    /// The standby's entry is deleted.
    Delete,
    /// The standby's entry is newer.
    HandOver {
        /// What the active cluster gets.
        copy: Entry,
        /// What the standby gets if the active cluster refuses that. Its stamp outlasts the standby's places.
        original: Entry,
    },
    /// The active cluster has the standby's entry, which becomes this copy.
    Release(Entry),
    /// A copy would replace the commit of a consumer that reads the standby directly.
    Conflict,
}

impl Entry {
    /// Whether a client has committed it on its cluster through Pointsman.
    pub fn is_original(&self) -> bool {
        self.stamp.is_some_and(|stamp| stamp.home)
    }

    /// Orders the entries of several clusters. A direct one is newer than the copy of a direct one.
    fn age(&self) -> (u32, Generation, bool) {
        self.stamp.map_or((0, 0, true), |stamp| (self.moves(), stamp.generation, stamp.home))
    }
}

impl CommitCopy<'_> {
    /// Whether somebody has committed this entry on the standby since it is one. Pointsman never changes it.
    pub fn is_foreign(&self, found: &Entry) -> bool {
        self.is_settled && found.stamp.is_none() && Rule::DirectReader.holds()
    }

    /// Whether the standby's entry must be ignored, although it may look newer than that of the `active` cluster.
    pub fn is_void(&self, active: Option<&Entry>, found: &Entry) -> bool {
        let is_known = self.is_settled && !found.is_original();
        let Some(active) = active else { return is_known };
        let Some(stamp) = active.stamp else {
            // A direct commit has no age. The lower position skips nothing.
            let direct = self.log.read_at_least(self.log.open().cluster, active.offset);
            return found.stamp.is_none_or(|stamp| !stamp.home || stamp.at.number >= direct);
        };
        // The generation falls when a cluster is left out, so an older entry can have a higher one.
        let is_last = stamp.home && (is_known || stamp.generation >= self.term);
        is_last && found.moves() == active.moves() && found.age() > active.age()
    }

    /// `is_overruled`: the standby has missed a deletion or a reset. `end`: of the copy.
    pub fn step(
        &self,
        active: Option<Entry>,
        found: Option<Entry>,
        is_overruled: bool,
        end: i64,
    ) -> CommitStep {
        let copy = active.and_then(|active| self.log.copied_entry(active, (self.standby, None), end));
        let Some(found) = found else { return copy.map_or(CommitStep::Keep, CommitStep::Copy) };
        let counts = !is_overruled && !self.is_void(active.as_ref(), &found);
        let stamp = self.stamp(found);
        let is_newer = |stamp: &Stamp| {
            counts && active.is_none_or(|active| Entry { stamp: Some(*stamp), ..found }.age() > active.age())
        };
        if let Some(stamp) = stamp.filter(is_newer) {
            return self.hand_over(active, found, stamp);
        }
        match copy {
            Some(copy) if self.is_foreign(&found) && copy.offset != found.offset => CommitStep::Conflict,
            _ if self.is_foreign(&found) => CommitStep::Keep,
            Some(copy) if copy != found => CommitStep::Copy(copy),
            None if active.is_none() || is_overruled => CommitStep::Delete,
            Some(_) | None => CommitStep::Keep,
        }
    }

    fn hand_over(&self, active: Option<Entry>, found: Entry, stamp: Stamp) -> CommitStep {
        let entry = |offset, home| Entry { offset, stamp: Some(Stamp { home, ..stamp }) };
        let copy = entry(self.log.unread_on(self.log.open().cluster, stamp.at.number).unwrap_or(0), false);
        match active {
            // Nobody knows which of the two came last.
            Some(Entry { stamp: None, .. }) => CommitStep::Keep,
            _ if active != Some(copy) => CommitStep::HandOver { copy, original: entry(found.offset, true) },
            _ if self.is_foreign(&found) => CommitStep::Keep,
            _ => CommitStep::Release(entry(found.offset, false)),
        }
    }

    /// The position of the standby's entry. Other records may have got the numbers of its late ones.
    fn stamp(&self, found: Entry) -> Option<Stamp> {
        found.stamp.or_else(|| {
            let stamp = self.log.last_stamp(&[(self.standby, found)])?;
            let late = self.log.places(self.standby)?.diverged().unwrap_or(OPEN);
            let late = self.log.replayed_number(self.standby, found.offset).unwrap_or(late);
            Some(Stamp { at: Position::main(stamp.at.number.min(late)), ..stamp })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries() -> Vec<Option<Entry>> {
        let mut all = vec![None];
        for offset in [3, 7] {
            let stamp = |(generation, home)| Stamp {
                generation,
                home,
                at: Position::main(offset),
                began: 0,
                moves: None,
            };
            let stamps =
                [0, 2, 5, 9].into_iter().flat_map(|generation| [(generation, false), (generation, true)]);
            all.extend(stamps.map(stamp).map(Some).chain([None]).map(|stamp| Some(Entry { offset, stamp })));
        }
        all
    }

    /// Carries out the steps until none is left.
    fn run(
        rules: &CommitCopy<'_>,
        [mut active, mut found]: [Option<Entry>; 2],
        is_overruled: bool,
    ) -> [Option<Entry>; 2] {
        for _ in 0..3 {
            match rules.step(active, found, is_overruled, 10) {
                CommitStep::Keep | CommitStep::Conflict => return [active, found],
                CommitStep::Copy(entry) | CommitStep::Release(entry) => found = Some(entry),
                CommitStep::Delete => found = None,
                CommitStep::HandOver { copy, .. } => active = Some(copy),
            }
        }
        panic!("the steps do not end: {active:?}, {found:?}")
    }

    #[test]
    fn all_pairs_come_to_rest_and_keep_direct_commits_and_those_that_nobody_deleted() {
        let log: Log = "0:0:0:|1/1//0:1:0:".parse().expect("a log");
        let pairs =
            entries().into_iter().flat_map(|active| entries().into_iter().map(move |found| [active, found]));
        let is_direct = |entry: Option<Entry>| entry.is_some_and(|entry| entry.stamp.is_none());
        for before in pairs {
            for (is_settled, is_overruled) in [(false, false), (false, true), (true, false), (true, true)] {
                let rules = CommitCopy { log: &log, standby: ClusterId(1), term: 5, is_settled };

                let after = run(&rules, before, is_overruled);

                let case =
                    format!("{before:?} becomes {after:?}; settled {is_settled}, overruled {is_overruled}");
                assert!(after[0] == before[0] || !(is_overruled || is_direct(before[0])), "{case}");
                assert!(after[0].is_some() || before[1].is_none() || is_settled || is_overruled, "{case}");
                if is_settled && is_direct(before[1]) {
                    assert_eq!(after[1], before[1], "{case}");
                } else if is_overruled || !is_direct(before[0]) {
                    let [active, found] = after.map(|entry| entry.map(|entry| entry.offset));
                    assert_eq!(active, found, "{case}");
                }
            }
        }
    }
}
