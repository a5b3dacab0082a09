//! Metrics of `replication: asynchronous`. Only the worst topics of a standby have series of their own.

use super::{Family, Input, chains::each, family, flag, number, text::Page};
use pointsman_core::observe::replication::{StandbyCopy, TopicCopy};

pub(super) const LAG_RECORDS: Family =
    family("pointsman_replication_lag_records", "gauge", "Offsets that a standby lacks.", |i, p| {
        standbys(i, p, |of| Some(number(of.lag_records)));
    });
pub(super) const LAG_SECONDS: Family = family(
    "pointsman_replication_lag_seconds",
    "gauge",
    "For how long the oldest record that a standby lacks has been known.",
    |i, p| {
        standbys(i, p, |of| Some(number(of.lag_seconds)));
    },
);
pub(super) const LATE_RECORDS: Family = family(
    "pointsman_replication_late_records",
    "gauge",
    "Offsets that a failover has left only on a standby.",
    |i, p| {
        standbys(i, p, |of| Some(number(of.late_records)));
    },
);
pub(super) const COMMITS_AGE_SECONDS: Family = family(
    "pointsman_replication_commits_age_seconds",
    "gauge",
    "Time since committed offsets were last copied; absent before the first time.",
    |i, p| {
        standbys(i, p, |of| of.commits_age_seconds.map(number));
    },
);
pub(super) const FIRST_COPY_RATIO: Family = family(
    "pointsman_replication_first_copy_ratio",
    "gauge",
    "Progress of a first copy; 1 if none is running.",
    |i, p| {
        standbys(i, p, |of| Some(number(of.first_copy_percent.unwrap_or(100)) / 100.0));
    },
);
pub(super) const STOPPED_PARTITIONS: Family = family(
    "pointsman_replication_stopped_partitions",
    "gauge",
    "Partitions whose copy needs an operator.",
    |i, p| {
        standbys(i, p, |of| Some(number(of.stopped_partitions)));
    },
);
pub(super) const READY: Family = family(
    "pointsman_replication_ready",
    "gauge",
    "1 if a standby has caught up, so that a failback may go there.",
    |i, p| {
        standbys(i, p, |of| Some(flag(of.ready)));
    },
);
pub(super) const TOPIC_LAG_RECORDS: Family = family(
    "pointsman_replication_topic_lag_records",
    "gauge",
    "Offsets that a standby lacks, for its 20 worst topics.",
    |i, p| {
        topics(i, p, |of| of.lag_records);
    },
);
pub(super) const TOPIC_LAG_SECONDS: Family = family(
    "pointsman_replication_topic_lag_seconds",
    "gauge",
    "The lag of a standby in time, for its 20 worst topics.",
    |i, p| {
        topics(i, p, |of| of.lag_seconds);
    },
);

fn standbys(input: &Input<'_>, page: &mut Page, value: impl Fn(&StandbyCopy) -> Option<f64>) {
    measured(input, |labels, standby| {
        if let Some(value) = value(standby) {
            page.sample(labels, value);
        }
    });
}

fn topics(input: &Input<'_>, page: &mut Page, value: impl Fn(&TopicCopy) -> u64) {
    measured(input, |labels, standby| {
        for of in &standby.topics {
            page.sample(&[labels, &[("topic", &*of.topic)]].concat(), number(value(of)));
        }
    });
}

fn measured(input: &Input<'_>, mut visit: impl FnMut(&[(&str, &str)], &StandbyCopy)) {
    each(input, |labels, chain| {
        for standby in chain.one_log.iter().flat_map(|of| &of.standbys).filter(|of| of.state.is_some()) {
            visit(&[labels, &[("cluster", &*standby.cluster)]].concat(), standby);
        }
    });
}
