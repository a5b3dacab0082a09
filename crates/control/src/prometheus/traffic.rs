//! Metrics of traffic governance. Labels that clients choose have a limited number of values; the rest is `(other)`.

use super::{Family, Input, family, flag, number, text::Page};
use pointsman_core::traffic::{
    breaker::{Breaker, State},
    usage::{DIMENSIONS, Measure, Total},
};
use std::{collections::BTreeMap, sync::atomic::Ordering};

const BYTES: [Measure; 2] = [Measure::BytesIn, Measure::BytesOut];

/// The first of the usage families: it brings the totals up to date for all of them.
pub(super) const TOPIC_BYTES: Family =
    family("pointsman_topic_bytes_total", "counter", "Bytes of batches by topic.", |i, p| {
        i.metrics.iter().for_each(|(_, metrics)| metrics.traffic.usage.collect());
        usage(i, p, Total::Topic, BYTES);
    });
pub(super) const TOPIC_RECORDS: Family =
    family("pointsman_topic_records_total", "counter", "Records by topic.", |i, p| {
        usage(i, p, Total::Topic, [Measure::RecordsIn, Measure::RecordsOut]);
    });
pub(super) const PRINCIPAL_BYTES: Family =
    family("pointsman_principal_bytes_total", "counter", "Bytes of batches by principal.", |i, p| {
        usage(i, p, Total::Principal, BYTES);
    });
pub(super) const CLIENT_BYTES: Family =
    family("pointsman_client_bytes_total", "counter", "Bytes of batches by client id.", |i, p| {
        usage(i, p, Total::Client, BYTES);
    });
pub(super) const GROUP_BYTES: Family =
    family("pointsman_group_bytes_total", "counter", "Bytes of batches by group.", |i, p| {
        usage(i, p, Total::Group, BYTES);
    });
pub(super) const ZONE_BYTES: Family =
    family("pointsman_zone_bytes_total", "counter", "Bytes of batches between zones.", |i, p| {
        usage(i, p, Total::Zones, BYTES);
    });
pub(super) const WRITE_FAILURES: Family =
    family("pointsman_usage_write_failures_total", "counter", "Failed writes of usage files.", |i, p| {
        for (name, metrics) in i.metrics {
            let failures = metrics.traffic.usage.write_failures.load(Ordering::Relaxed);
            p.sample(&[("virtual_cluster", name)], number(failures));
        }
    });
pub(super) const THROTTLED: Family =
    family("pointsman_throttled_total", "counter", "Times that a limit was exceeded.", |i, p| {
        for (name, metrics) in i.metrics {
            let rules = metrics.traffic.rules();
            let limits: BTreeMap<_, _> =
                rules.limits.iter().map(|limit| (&limit.name, limit.throttled())).collect();
            for (limit, count) in limits {
                p.sample(&[("virtual_cluster", name), ("limit", limit)], number(count));
            }
        }
    });
pub(super) const BREAKER_OPEN: Family =
    family("pointsman_breaker_open", "gauge", "1 unless the circuit breaker is closed.", |i, p| {
        breakers(i, p, |breaker| flag(breaker.state() != State::Closed));
    });
pub(super) const BREAKER_TRIPS: Family =
    family("pointsman_breaker_trips_total", "counter", "Times that the breaker opened.", |i, p| {
        breakers(i, p, |breaker| number(breaker.status().trips));
    });
pub(super) const VIOLATIONS: Family =
    family("pointsman_policy_violations_total", "counter", "Violations of a policy.", |i, p| {
        for (name, metrics) in i.metrics {
            for policy in &metrics.traffic.rules().config.policies {
                let count = metrics.traffic.violations(&policy.name);
                p.sample(&[("virtual_cluster", name), ("policy", &policy.name)], number(count));
            }
        }
    });

fn usage(input: &Input<'_>, page: &mut Page, total: Total, measures: [Measure; 2]) {
    let recorded = input.metrics.iter().filter(|(_, metrics)| metrics.traffic.rules().config.usage.is_some());
    for (name, metrics) in recorded {
        for (values, counts) in metrics.traffic.usage.totals(total) {
            let mut labels = vec![("virtual_cluster", &**name)];
            labels.extend(
                DIMENSIONS[total.dimensions()].iter().zip(&values).map(|(key, value)| (*key, &**value)),
            );
            if matches!(total, Total::Zones) {
                // PromQL cannot compare two labels.
                labels.push(("path", if values[0] == values[1] { "local" } else { "remote" }));
            }
            for (direction, measure) in ["in", "out"].into_iter().zip(measures) {
                page.sample(
                    &[&labels[..], &[("direction", direction)]].concat(),
                    number(counts[measure as usize]),
                );
            }
        }
    }
}

fn breakers(input: &Input<'_>, page: &mut Page, value: fn(&Breaker) -> f64) {
    for (name, metrics) in input.metrics {
        for breaker in &metrics.traffic.rules().breakers {
            let (rule, source) = (&breaker.rule, if breaker.by_command() { "command" } else { "file" });
            let labels = [
                ("virtual_cluster", &**name),
                ("breaker", &rule.name),
                ("side", rule.flow.word()),
                ("source", source),
            ];
            page.sample(&labels, value(breaker));
        }
    }
}
