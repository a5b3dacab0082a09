//! Patterns that have to be tried in order: globs and regular expressions.
//!
//! Clients name the same topics again and again. So where there are many patterns, the result for each name is cached for all connections.
//! It depends on the name and the patterns only, so an entry never becomes stale.

use super::pattern::{LONGEST, TopicPattern};
use crate::limits;
use foldhash::fast::FixedState;
use std::{
    collections::HashMap,
    hash::BuildHasher,
    sync::{PoisonError, RwLock},
};

/// So many patterns are tried without the cache.
const FEW: usize = 4;
/// Parts of the cache, so that threads seldom take the same lock.
const SHARDS: u8 = 16;

/// For each name, the index of the first pattern that matches it. Clients choose the names, so the hash is keyed.
type Shard = RwLock<HashMap<Box<str>, Option<usize>>>;

/// Patterns with a value each. The values ascend.
#[derive(Debug)]
pub(super) struct Ordered<T> {
    patterns: Vec<(TopicPattern, T)>,
    cache: [Shard; SHARDS as usize],
}

impl<T> Default for Ordered<T> {
    fn default() -> Self {
        Self::new(Vec::new())
    }
}

impl<T> Ordered<T> {
    pub(super) fn new(patterns: Vec<(TopicPattern, T)>) -> Self {
        Self { patterns, cache: Default::default() }
    }

    fn scan(&self, topic: &str, count: usize) -> Option<usize> {
        self.patterns.iter().take(count).position(|(pattern, _)| pattern.matches(topic))
    }

    fn cached(&self, topic: &str) -> Option<usize> {
        let [hash, ..] = FixedState::default().hash_one(topic).to_be_bytes();
        let shard = &self.cache[usize::from(hash % SHARDS)];
        let known = shard.read().unwrap_or_else(PoisonError::into_inner).get(topic).copied();
        if let Some(found) = known {
            return found;
        }
        let found = self.scan(topic, self.patterns.len());
        if topic.len() <= LONGEST {
            let mut shard = shard.write().unwrap_or_else(PoisonError::into_inner);
            if shard.len() >= limits::ROUTED_TOPICS / usize::from(SHARDS) {
                shard.clear();
            }
            shard.insert(topic.into(), found);
        }
        found
    }
}

impl<T: Copy + Ord> Ordered<T> {
    /// The least of `other` and the values of the patterns that match.
    pub(super) fn first(&self, topic: &str, other: Option<T>) -> Option<T> {
        let many_may_win =
            self.patterns.get(FEW).is_some_and(|(_, value)| other.is_none_or(|other| *value < other));
        let found = if many_may_win { self.cached(topic) } else { self.scan(topic, FEW) };
        found.map(|at| self.patterns[at].1).into_iter().chain(other).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn teams(count: usize) -> Ordered<usize> {
        Ordered::new((0..count).map(|team| (format!("*-team-{team}").parse().unwrap(), team)).collect())
    }

    fn cached_names(ordered: &Ordered<usize>) -> usize {
        ordered.cache.iter().map(|shard| shard.read().unwrap().len()).sum()
    }

    #[test]
    fn many_patterns_are_tried_once_for_each_topic() {
        let mut ordered = teams(100);
        let answers = |ordered: &Ordered<usize>| -> Vec<_> {
            (0..500).map(|team| ordered.first(&format!("orders-team-{team}"), None)).collect()
        };
        let expected: Vec<_> = (0..500).map(|team| (team < 100).then_some(team)).collect();
        assert_eq!(answers(&ordered), expected);

        // Another try would find the first of these.
        ordered.patterns.iter_mut().for_each(|(pattern, _)| *pattern = TopicPattern::all());

        assert_eq!(answers(&ordered), expected);
    }

    #[test]
    fn the_cache_is_bounded() {
        let ordered = teams(FEW + 1);
        assert_eq!(ordered.first(&format!("{}-team-1", "a".repeat(LONGEST)), None), Some(1));
        assert_eq!(cached_names(&ordered), 0);

        for number in 0..2 * limits::ROUTED_TOPICS {
            assert_eq!(ordered.first(&format!("{number}-team-{}", number % 3), None), Some(number % 3));
        }

        assert!((1..=limits::ROUTED_TOPICS).contains(&cached_names(&ordered)));
    }
}
