//! The metrics of each API.

use super::{Input, number, text::Page};
use pointsman_core::observe::metrics::{ApiMetrics, LATENCY_BOUNDS_US};

/// The APIs that clients have used.
pub(super) fn apis(
    input: &Input<'_>,
    page: &mut Page,
    sample: impl Fn(&mut Page, &[(&str, &str)], &ApiMetrics),
) {
    for (name, metrics) in input.metrics {
        used(&metrics.apis, &[("virtual_cluster", name)], page, &sample);
    }
}

type Sample<'a> = &'a dyn Fn(&mut Page, &[(&str, &str)], &ApiMetrics);

fn used(apis: &[ApiMetrics], labels: &[(&str, &str)], page: &mut Page, sample: Sample<'_>) {
    for (key, api) in (0_i16..).zip(apis).filter(|(_, api)| api.requests.value() > 0) {
        let key_text = key.to_string();
        let word = pointsman_wire::tables::api(key).map_or(&*key_text, |api| api.name);
        sample(page, &[labels, &[("api", word)]].concat(), api);
    }
}

/// The APIs that clients have used on each chain of a mesh.
fn of_chains(input: &Input<'_>, page: &mut Page, sample: Sample<'_>) {
    for (name, metrics) in input.metrics {
        for (chain, apis) in metrics.chain_apis.all() {
            used(&apis, &[("virtual_cluster", name), ("chain", &chain)], page, sample);
        }
    }
}

pub(super) fn chain_requests(input: &Input<'_>, page: &mut Page) {
    of_chains(input, page, &|page, labels, api| page.sample(labels, number(api.requests.value())));
}

pub(super) fn chain_errors(input: &Input<'_>, page: &mut Page) {
    of_chains(input, page, &|page, labels, api| page.sample(labels, number(api.local_errors.value())));
}

pub(super) fn chain_latency(input: &Input<'_>, page: &mut Page) {
    of_chains(input, page, &latency);
}

pub(super) fn refused_batches(input: &Input<'_>, page: &mut Page) {
    for (name, metrics) in input.metrics {
        page.sample(&[("virtual_cluster", name)], number(metrics.refused_batches.value()));
    }
}

pub(super) fn dropped_commits(input: &Input<'_>, page: &mut Page) {
    for (name, metrics) in input.metrics {
        page.sample(&[("virtual_cluster", name)], number(metrics.dropped_commits.value()));
    }
}

pub(super) fn zone_refusals(input: &Input<'_>, page: &mut Page) {
    for (name, metrics) in input.metrics {
        page.sample(&[("virtual_cluster", name)], number(metrics.zone_refusals.value()));
    }
}

pub(super) fn latency(page: &mut Page, labels: &[(&str, &str)], api: &ApiMetrics) {
    let (buckets, sum_us) = api.latency.values();
    let mut total = 0;
    for (bucket, bound_us) in buckets.iter().zip(LATENCY_BOUNDS_US) {
        total += bucket;
        page.bucket(labels, &(number(bound_us) / 1e6).to_string(), number(total));
    }
    total += buckets[LATENCY_BOUNDS_US.len()];
    page.bucket(labels, "+Inf", number(total));
    page.part("_sum", labels, number(sum_us) / 1e6);
    page.part("_count", labels, number(total));
}
