//! The traffic of a whole fleet. Each instance measures its rates by its own clock, and the one that is asked adds them up.

use super::{
    query::{Accepted, Query, passes},
    traffic::millis,
};
use crate::{handle::lists::Others, metrics::AllMetrics};
use pointsman_core::{
    limits::RATE_STEP,
    observe::{
        metrics::{LATENCY_BOUNDS_US, VirtualClusterMetrics},
        totals::Totals,
    },
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

pub(crate) const ACCEPTED: Accepted = Accepted { parameters: &["scope"], orders: &[] };

/// The traffic of all instances that have answered.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Rates")]
pub(crate) struct Page {
    /// Unix time in milliseconds.
    at_ms: u64,
    /// The length of a step.
    step_ms: u64,
    /// The instances that are counted. It is empty without a fleet, and with the scope `instance`.
    instances: Vec<Arc<str>>,
    /// The instances of the fleet that are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    virtual_clusters: Vec<Shown>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "VirtualClusterRates")]
struct Shown {
    name: Arc<str>,
    /// Client connections now.
    connections: u64,
    /// Requests of all APIs per second, in the last step.
    requests_per_s: f64,
    /// Those that Pointsman answered with an error itself.
    errors_per_s: f64,
    /// New connections.
    accepted_per_s: f64,
    /// Seconds that 99 % of the last step's Produce requests did not exceed; `None`: there were none.
    produce_p99_s: Option<f64>,
    /// The last 3 minutes, the oldest step first. Each has five rates per second: Produce requests answered, Fetch requests answered, those of
    /// both that Pointsman refused, bytes from clients, bytes to clients.
    steps: Vec<Vec<f64>>,
}

/// The rates of one instance, by virtual cluster.
pub(crate) type Measured = BTreeMap<Arc<str>, Rates>;

/// See [`Shown`].
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rates {
    connections: u64,
    requests: f64,
    errors: f64,
    accepted: f64,
    /// The last step's Produce requests in each bucket of [`LATENCY_BOUNDS_US`].
    produce_latency: Vec<u64>,
    /// The newest first, so that those of instances with different ages line up.
    steps: Vec<[f64; 5]>,
}

/// For the other instances of a fleet.
pub(crate) fn measured(all: &AllMetrics) -> Measured {
    let rates = |metrics: &VirtualClusterMetrics| Rates {
        connections: metrics.connections.value(),
        ..Rates::of(&metrics.totals.all())
    };
    all.iter().map(|(name, metrics)| (name.clone(), rates(metrics))).collect()
}

pub(crate) fn list(all: &AllMetrics, query: &Query, others: &Others, at_ms: u64) -> Page {
    let (mut sums, (lists, warnings)) = (measured(all), others.lists::<Measured>());
    sums.retain(|name, _| passes(query.virtual_cluster.as_deref(), name));
    for (name, sum) in &mut sums {
        lists.iter().filter_map(|(_, list)| list.get(name)).for_each(|rates| sum.add(rates));
    }
    let mut instances: Vec<_> = lists.into_iter().map(|(name, _)| name).chain(others.own.clone()).collect();
    instances.sort_unstable();
    let virtual_clusters = sums.into_iter().map(|(name, sum)| sum.show(name)).collect();
    Page { at_ms, step_ms: millis(RATE_STEP), instances, warnings, virtual_clusters }
}

impl Rates {
    fn of(readings: &[Totals]) -> Self {
        let [.., then, now] = readings else { return Self::default() };
        let step = |pair: &[Totals]| {
            let counters: [Counter; 5] = [
                |totals| totals.produces,
                |totals| totals.fetches,
                |totals| totals.refused,
                |totals| totals.bytes_in,
                |totals| totals.bytes_out,
            ];
            counters.map(|counter| per_second(&pair[0], &pair[1], counter))
        };
        let buckets = now.produce_latency.iter().zip(&then.produce_latency);
        Self {
            connections: 0,
            requests: per_second(then, now, |totals| totals.requests),
            errors: per_second(then, now, |totals| totals.errors),
            accepted: per_second(then, now, |totals| totals.accepted),
            produce_latency: buckets.map(|(now, then)| now.saturating_sub(*then)).collect(),
            steps: readings.windows(2).rev().map(step).collect(),
        }
    }

    fn add(&mut self, other: &Self) {
        self.connections = self.connections.saturating_add(other.connections);
        self.requests += other.requests;
        self.errors += other.errors;
        self.accepted += other.accepted;
        self.produce_latency.resize(LATENCY_BOUNDS_US.len() + 1, 0);
        for (sum, count) in self.produce_latency.iter_mut().zip(&other.produce_latency) {
            *sum = sum.saturating_add(*count);
        }
        self.steps.resize(self.steps.len().max(other.steps.len()), [0.0; 5]);
        for (sum, rate) in self.steps.iter_mut().flatten().zip(other.steps.iter().flatten()) {
            *sum += rate;
        }
    }

    fn show(self, name: Arc<str>) -> Shown {
        Shown {
            name,
            connections: self.connections,
            requests_per_s: rounded(self.requests),
            errors_per_s: rounded(self.errors),
            accepted_per_s: rounded(self.accepted),
            produce_p99_s: p99(&self.produce_latency),
            steps: self.steps.iter().rev().map(|step| step.map(rounded).to_vec()).collect(),
        }
    }
}

type Counter = fn(&Totals) -> u64;

fn per_second(then: &Totals, now: &Totals, counter: Counter) -> f64 {
    let seconds = now.at.saturating_sub(then.at).as_secs_f64().max(0.001);
    rounded(counter(now).saturating_sub(counter(then)) as f64 / seconds)
}

fn rounded(rate: f64) -> f64 {
    (rate * 10.0).round() / 10.0
}

/// In seconds. Requests count as spread evenly over their bucket, and those beyond the last bound as that bound.
fn p99(buckets: &[u64]) -> Option<f64> {
    let all: f64 = buckets.iter().map(|count| *count as f64).sum();
    let (mut left, mut lower) = (Some(all * 0.99).filter(|wanted| *wanted > 0.0)?, 0.0);
    for (count, bound_us) in buckets.iter().zip(LATENCY_BOUNDS_US) {
        let (count, bound) = (*count as f64, bound_us as f64 / 1e6);
        if count >= left {
            return Some(lower + (bound - lower) * left / count);
        }
        (left, lower) = (left - count, bound);
    }
    Some(lower)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pointsman_core::Now;

    /// Readings at these seconds, with so many Produce requests, all in one bucket.
    fn rates(readings: &[(u64, u64)], bucket: usize) -> Rates {
        let totals = |&(second, produces): &(u64, u64)| {
            let mut produce_latency = vec![0; LATENCY_BOUNDS_US.len() + 1];
            produce_latency[bucket] = produces;
            let at = Now::from_secs(second);
            Totals { at, produces, requests: 2 * produces, produce_latency, ..Totals::default() }
        };
        Rates::of(&readings.iter().map(totals).collect::<Vec<_>>())
    }

    #[test]
    fn instances_of_any_age_add_up_from_their_newest_steps() {
        let mut sum = rates(&[(0, 0)], 0);

        sum.add(&rates(&[(900, 5_000), (902, 5_020), (904, 5_060), (908, 5_180)], 0));
        sum.add(&rates(&[(0, 0), (2, 200)], 3));

        let shown = sum.show("main".into());
        assert_eq!(shown.steps.iter().map(|step| step[0]).collect::<Vec<_>>(), [10.0, 20.0, 130.0]);
        assert_eq!(shown.requests_per_s, 260.0);
        let slowest = LATENCY_BOUNDS_US[2] as f64 / 1e6..LATENCY_BOUNDS_US[3] as f64 / 1e6;
        assert!(shown.produce_p99_s.is_some_and(|p99| slowest.contains(&p99)));
    }

    #[test]
    fn an_idle_step_has_no_latency() {
        assert_eq!(rates(&[(0, 7), (2, 7)], 0).show("main".into()).produce_p99_s, None);
    }
}
