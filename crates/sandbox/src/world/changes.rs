//! What has changed since a waiting Fetch last looked. Kafka wakes one only for its own partitions, so quiet ones cost a write nothing.

use super::LogKey;
use std::collections::VecDeque;

/// A Fetch that has missed more appends looks at all its partitions.
const KEPT: usize = 1_024;

/// The changes of one cluster.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    now: Seen,
    /// The logs of the last appends, oldest first.
    appended: VecDeque<LogKey>,
}

/// How many changes there have been.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Seen {
    appends: usize,
    others: usize,
}

impl Changes {
    pub(super) fn note_append(&mut self, key: LogKey) {
        if self.appended.len() == KEPT {
            self.appended.pop_front();
        }
        self.appended.push_back(key);
        self.now.appends += 1;
    }

    pub(super) fn note_other(&mut self) {
        self.now.others += 1;
    }

    pub(crate) fn seen(&self) -> Seen {
        self.now
    }

    /// Whether a change since then may concern one of these logs, which must be sorted.
    pub(crate) fn concern(&self, since: Seen, keys: &[LogKey]) -> bool {
        let missed = self.now.appends - since.appends;
        self.now.others != since.others
            || missed > self.appended.len()
            || self.appended.iter().rev().take(missed).any(|key| keys.binary_search(key).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    #[test]
    fn only_appends_to_other_logs_concern_no_fetch() {
        let (own, other) = ((Uuid::nil(), 0), (Uuid::nil(), 1));
        let concerns = |change: &dyn Fn(&mut Changes)| {
            let mut changes = Changes::default();
            changes.note_append(own);
            let since = changes.seen();
            change(&mut changes);
            changes.concern(since, &[own])
        };

        assert!(!concerns(&|changes| changes.note_append(other)));
        assert!(concerns(&|changes| [own, other].into_iter().for_each(|key| changes.note_append(key))));
        assert!(concerns(&|changes| (0..=KEPT).for_each(|_| changes.note_append(other))));
        assert!(concerns(&Changes::note_other));
    }
}
