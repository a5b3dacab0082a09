//! Recent traffic of each virtual cluster, as samples of its counters.

use pointsman_core::{
    Now,
    limits::TRAFFIC_SAMPLES,
    observe::{
        metrics::{ApiMetrics, VirtualClusterMetrics},
        totals::Totals,
    },
};
use pointsman_wire::ApiKey;
use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex, PoisonError},
};

/// See [`SampleSchema`].
pub(crate) type Sample = [u64; 6];

/// Milliseconds since the process started, and the totals since then: Produce requests answered, Fetch requests answered, those of both that
/// Pointsman refused, bytes from clients, bytes to clients.
#[derive(schemars::JsonSchema)]
#[schemars(rename = "Sample", extend("type" = "array", "items" = { "type": "integer" }))]
pub(crate) struct SampleSchema;

/// The last [`TRAFFIC_SAMPLES`] by virtual cluster, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Traffic(Mutex<HashMap<Arc<str>, VecDeque<Sample>>>);

impl Traffic {
    pub(crate) fn sample(&self, name: &Arc<str>, metrics: &VirtualClusterMetrics, now: Now) {
        let [produces, fetches, refused] = records_requests(metrics);
        let sample =
            [millis(now), produces, fetches, refused, metrics.bytes_in.value(), metrics.bytes_out.value()];
        metrics.totals.offer(now, || totals(metrics, now));
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let samples = all.entry(name.clone()).or_default();
        // A refusal is counted before its answer leaves. Totals must not fall meanwhile.
        let last = samples.back().copied().unwrap_or_default();
        if samples.len() == TRAFFIC_SAMPLES {
            samples.pop_front();
        }
        samples.push_back(std::array::from_fn(|column| sample[column].max(last[column])));
    }

    /// The samples from this millisecond on.
    pub(crate) fn since(&self, name: &str, from_ms: u64) -> Vec<Sample> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let since = |samples: &VecDeque<Sample>| {
            samples.range(samples.partition_point(|s| s[0] < from_ms)..).copied().collect()
        };
        all.get(name).map(since).unwrap_or_default()
    }
}

fn api(metrics: &VirtualClusterMetrics, key: ApiKey) -> &ApiMetrics {
    &metrics.apis[usize::from(key.0.unsigned_abs())]
}

/// Produce requests answered, Fetch requests answered, and those of both that Pointsman refused.
fn records_requests(metrics: &VirtualClusterMetrics) -> [u64; 3] {
    let apis = [ApiKey::PRODUCE, ApiKey::FETCH, ApiKey::SHARE_FETCH].map(|key| api(metrics, key));
    let answered = |api: &ApiMetrics| {
        api.latency.values().0.iter().sum::<u64>().saturating_sub(api.local_errors.value())
    };
    let [produces, fetches, shares] = apis.map(answered);
    [produces, fetches + shares, apis.iter().map(|api| api.local_errors.value()).sum()]
}

fn totals(metrics: &VirtualClusterMetrics, at: Now) -> Totals {
    let [produces, fetches, refused] = records_requests(metrics);
    Totals {
        at,
        produces,
        fetches,
        refused,
        bytes_in: metrics.bytes_in.value(),
        bytes_out: metrics.bytes_out.value(),
        requests: metrics.apis.iter().map(|api| api.requests.value()).sum(),
        errors: metrics.apis.iter().map(|api| api.local_errors.value()).sum(),
        accepted: metrics.accepted.value(),
        produce_latency: api(metrics, ApiKey::PRODUCE).latency.values().0.to_vec(),
    }
}

pub(crate) fn millis(time: Now) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
