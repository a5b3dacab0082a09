//! The groups that are being reset, or were reset recently.

use crate::{Now, limits};
use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The last [`limits::RESETS`] groups that were reset, each with the time until which nobody may join it.
#[derive(Debug, Default)]
pub struct Holds(Mutex<VecDeque<(Box<str>, Now)>>);

impl Holds {
    fn groups(&self) -> MutexGuard<'_, VecDeque<(Box<str>, Now)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps new members out of a group until this time. A hold ends by itself, whatever becomes of its reset.
    pub fn hold(&self, group: &str, until: Now) {
        let mut groups = self.groups();
        groups.retain(|(name, _)| **name != *group);
        groups.push_front((group.into(), until));
        groups.truncate(limits::RESETS);
    }

    /// Lets members join again.
    pub fn release(&self, group: &str) {
        self.groups()
            .iter_mut()
            .filter(|(name, _)| **name == *group)
            .for_each(|(_, until)| *until = Now::ZERO);
    }

    pub(crate) fn is_held(&self, group: &str, now: Now) -> bool {
        self.groups().iter().any(|(name, until)| **name == *group && now < *until)
    }

    pub(crate) fn was_reset(&self, group: &str) -> bool {
        self.groups().iter().any(|(name, _)| **name == *group)
    }
}
