//! Answers for many names, of which each round renews only some.

use pointsman_core::{Now, limits::READINESS_SWEEP};
use std::{collections::BTreeMap, sync::Arc};
use tokio::time::Instant;

/// The last answer for each name, with its time. `None`: it was not asked for yet.
#[derive(Debug, Default)]
pub(super) struct Sweep<T>(BTreeMap<Arc<str>, Option<(Now, T)>>);

impl<T> Sweep<T> {
    /// Forgets all other names.
    pub(super) fn set_names(&mut self, names: impl IntoIterator<Item = Arc<str>>) {
        let mut former = std::mem::take(&mut self.0);
        self.0 = names.into_iter().map(|name| former.remove_entry(&name).unwrap_or((name, None))).collect();
    }

    /// At most so many names without an answer from `since` on: new ones first, and then the oldest.
    pub(super) fn due(&self, most: usize, since: Now) -> Vec<Arc<str>> {
        let all = self.0.iter().map(|(name, known)| (known.as_ref().map(|(at, _)| *at), name));
        let mut due = Vec::from_iter(all.filter(|(at, _)| *at < Some(since)));
        due.sort_by_key(|(at, _)| *at);
        due.into_iter().take(most).map(|(_, name)| name.clone()).collect()
    }

    pub(super) fn set(&mut self, name: &str, now: Now, answer: T) {
        if let Some(known) = self.0.get_mut(name) {
            *known = Some((now, answer));
        }
    }

    pub(super) fn answer(&self, name: &str) -> Option<&T> {
        Some(&self.0.get(name)?.as_ref()?.1)
    }

    pub(super) fn answers(&self) -> impl Iterator<Item = (&Arc<str>, &T)> {
        self.0.iter().filter_map(|(name, known)| Some((name, &known.as_ref()?.1)))
    }

    /// The number of names without an answer.
    pub(super) fn pending(&self) -> usize {
        self.0.values().filter(|known| known.is_none()).count()
    }
}

/// Chunks of these names until their time is spent. So a distant or busy cluster gets fewer requests, and its round still ends.
pub(super) fn in_time(names: &[Arc<str>], size: usize) -> impl Iterator<Item = &[Arc<str>]> + Send {
    let end = Instant::now() + READINESS_SWEEP;
    names.chunks(size).take_while(move |_| Instant::now() < end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn every_name_is_renewed_within_its_share_of_rounds(count in 1_usize..60, most in 1_usize..20) {
            let (mut sweep, turn) = (Sweep::default(), count.div_ceil(most));
            for round in 1..=3 * turn {
                let now = Now::from_secs(round as u64);
                sweep.set_names((0..count).map(|name| name.to_string().into()));
                let due = sweep.due(most, now);
                due.iter().for_each(|name| sweep.set(name, now, round));

                prop_assert!(due.len() <= most);
                prop_assert_eq!(sweep.pending(), count.saturating_sub(round * most));
                prop_assert!(sweep.answers().all(|(_, asked)| round - asked < turn));
            }
        }
    }
}
