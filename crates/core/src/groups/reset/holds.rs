//! The groups that are being reset, or were reset recently.

use crate::{
    Now,
    fleet::lockstep::{Outlet, Replica},
    limits,
};
use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
};

/// The last [`limits::RESETS`] groups that were reset, each with the time until which nobody may join it.
#[derive(Debug, Default)]
pub struct Holds {
    groups: Mutex<VecDeque<(Box<str>, Now)>>,
    outlet: OnceLock<Outlet>,
}

impl Holds {
    fn groups(&self) -> MutexGuard<'_, VecDeque<(Box<str>, Now)>> {
        self.groups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps new members out of a group until this time. A hold ends by itself, whatever becomes of its reset.
    pub fn hold(&self, group: &str, until: Now) {
        let mut groups = self.groups();
        groups.retain(|(name, _)| **name != *group);
        groups.push_front((group.into(), until));
        groups.truncate(limits::RESETS);
    }

    /// Holds a group for one step of a reset, here and on all peers.
    pub fn hold_everywhere(&self, group: &str, now: Now) {
        self.hold(group, now + limits::RESET_STEP);
        self.outlet.get().into_iter().for_each(|outlet| _ = outlet.announce(&(group, true)));
    }

    /// Lets members join again.
    pub fn release(&self, group: &str) {
        self.outlet.get().into_iter().for_each(|outlet| _ = outlet.announce(&(group, false)));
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

impl Replica for Holds {
    fn connect(&self, outlet: Outlet) {
        self.outlet.get_or_init(|| outlet);
    }

    fn merge(&self, change: &str, _: u64, now: Now) {
        if let Ok((group, is_held)) = serde_json::from_str::<(String, bool)>(change) {
            self.hold(&group, if is_held { now + limits::RESET_STEP } else { Now::ZERO });
        }
    }
}
