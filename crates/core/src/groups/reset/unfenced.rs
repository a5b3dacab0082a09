//! Commits in flight that no coordinator would refuse: in a mesh a member's offsets go to other chains without its id.
//!
//! The member is checked before. A reset that removes it afterwards has to wait for the commit, or be overwritten by it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Their groups, numbered in the order of their start.
#[derive(Debug, Clone, Default)]
pub struct UnfencedCommits(Arc<Mutex<Numbered>>);

/// The last number, and the commits.
type Numbered = (u64, BTreeMap<u64, Box<str>>);

/// A commit is in flight until this is dropped.
pub(crate) struct UnfencedCommit(UnfencedCommits, u64);

impl UnfencedCommits {
    fn lock(&self) -> MutexGuard<'_, Numbered> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(&self, group: &str) -> UnfencedCommit {
        let (last, groups) = &mut *self.lock();
        *last += 1;
        groups.insert(*last, group.into());
        UnfencedCommit(self.clone(), *last)
    }

    /// Returns a check of whether any of the group's present commits is still in flight.
    pub fn watch<'a>(&self, group: &'a str) -> impl Fn() -> bool + use<'a> {
        let (all, last) = (self.clone(), self.lock().0);
        move || all.lock().1.range(..=last).any(|(_, of)| **of == *group)
    }
}

impl Drop for UnfencedCommit {
    fn drop(&mut self) {
        self.0.lock().1.remove(&self.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_earlier_commits_of_the_same_group_are_awaited() {
        let all = UnfencedCommits::default();
        let (earlier, _other) = (all.begin("billing"), all.begin("audit"));
        let (is_in_flight, _later) = (all.watch("billing"), all.begin("billing"));
        assert!(is_in_flight());
        drop(earlier);
        assert!(!is_in_flight());
    }
}
