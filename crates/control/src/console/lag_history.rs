//! The lag of each group in the last hour. It is in memory only.

use pointsman_core::limits::{LAG_GROUPS, LAG_SAMPLES};
use schemars::JsonSchema;
use serde::Serialize;
use std::{
    cmp::Reverse,
    collections::{HashMap, VecDeque},
    hash::{BuildHasher, RandomState},
    sync::{Mutex, MutexGuard, PoisonError},
};

#[derive(Debug, Default)]
pub(crate) struct LagHistory {
    hasher: RandomState,
    samples: Mutex<Samples>,
}

#[derive(Debug, Default)]
struct Samples {
    /// Unix times in milliseconds.
    times: VecDeque<u64>,
    /// Each series ends at the last of `times`. NaN: the lag was unknown.
    series: HashMap<Key, VecDeque<f32>>,
}

/// A hash of a group's name, whose length clients choose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Key(u64);

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
pub(super) struct Point {
    /// Unix time in milliseconds.
    at_ms: u64,
    /// Uncommitted records on all clusters, to seven digits; `None`: unknown.
    unread: Option<f32>,
}

impl LagHistory {
    pub(super) fn key(&self, virtual_cluster: &str, group: &str) -> Key {
        Key(self.hasher.hash_one((virtual_cluster, group)))
    }

    /// Adds a sample of all groups, and forgets others. Of too many groups it keeps those with most lag.
    pub(super) fn add(&self, at_ms: u64, mut lags: Vec<(Key, Option<u64>)>) {
        let mut samples = self.samples();
        let mut before = std::mem::take(&mut samples.series);
        if lags.len() > LAG_GROUPS {
            lags.select_nth_unstable_by_key(LAG_GROUPS, |(key, lag)| {
                Reverse((*lag, before.contains_key(key)))
            });
            lags.truncate(LAG_GROUPS);
        }
        push(&mut samples.times, at_ms);
        for (key, lag) in lags {
            let mut series = before.remove(&key).unwrap_or_else(|| VecDeque::with_capacity(LAG_SAMPLES));
            push(&mut series, lag.map_or(f32::NAN, |lag| lag as f32));
            samples.series.insert(key, series);
        }
    }

    /// The oldest first.
    pub(super) fn of(&self, key: Key) -> Vec<Point> {
        let samples = self.samples();
        let Some(series) = samples.series.get(&key) else { return Vec::new() };
        let times = samples.times.iter().skip(samples.times.len() - series.len());
        times
            .zip(series)
            .map(|(&at_ms, &lag)| Point { at_ms, unread: (!lag.is_nan()).then_some(lag) })
            .collect()
    }

    fn samples(&self) -> MutexGuard<'_, Samples> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn push<T>(series: &mut VecDeque<T>, value: T) {
    if series.len() == LAG_SAMPLES {
        series.pop_front();
    }
    series.push_back(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_group_has_its_newest_samples_at_their_times() {
        let history = LagHistory::default();
        (0..999).for_each(|at| history.add(at, vec![(Key(0), Some(at)), (Key(1), Some(0))]));

        history.add(999, vec![(Key(0), Some(999)), (Key(2), None)]);

        let [old, deleted, new] = [0, 1, 2].map(|key| history.of(Key(key)));
        assert_eq!((old.len(), deleted.len()), (LAG_SAMPLES, 0));
        assert!(old.iter().all(|point| point.unread == Some(point.at_ms as f32)));
        assert!(matches!(new[..], [Point { at_ms: 999, unread: None }]));
    }

    #[test]
    fn of_too_many_groups_those_with_most_lag_are_kept() {
        let history = LagHistory::default();

        history.add(0, (0..LAG_GROUPS as u64 + 5).map(|n| (Key(n), Some(n))).collect());

        assert_eq!(history.samples().series.len(), LAG_GROUPS);
        assert_eq!([4, 5].map(|key| history.of(Key(key)).len()), [0, 1]);
    }
}
