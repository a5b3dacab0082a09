//! Metrics of `replication: asynchronous`. Only the worst topics of a standby have series of their own.

use super::{
    Family, Input,
    chains::{chains, each},
    family, flag, number,
    text::Page,
};
use pointsman_core::observe::replication::{Protection, StandbyCopy, TopicCopy};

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
pub(super) const JOURNAL_BYTES: Family = family(
    "pointsman_replication_journal_bytes",
    "gauge",
    "Bytes of batches in the journal of transactions; a failover reads them.",
    |i, p| {
        standbys(i, p, |standby| Some(number(standby.journal_bytes)));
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
    "1 if a standby has caught up, and no partition has stopped.",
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

pub(super) const PROTECTED: Family = family(
    "pointsman_replication_protected",
    "gauge",
    "1 if a chain with synchronous replication has a standby in sync that needs no operator.",
    |i, p| protection(i, p, |of| flag(of.protected)),
);
pub(super) const UNPROTECTED_TOPICS: Family = family(
    "pointsman_replication_unprotected_topics",
    "gauge",
    "Synchronous topics that the standby in sync may lack records of.",
    |i, p| protection(i, p, |chain| super::count(chain.unprotected_topics.len())),
);
pub(super) const WAITING_TOPICS: Family = family(
    "pointsman_replication_waiting_topics",
    "gauge",
    "Topics that are not served after a failover, until their cluster returns.",
    |i, p| protection(i, p, |chain| super::count(chain.waiting_topics.len())),
);
pub(super) const PROTECTION_CHANGED: Family = family(
    "pointsman_replication_protection_timestamp_seconds",
    "gauge",
    "Unix time since which the chain has been protected, or has not.",
    |i, p| protection(i, p, |of| number(of.since_ms) / 1e3),
);
pub(super) const IN_SYNC: Family = family(
    "pointsman_replication_in_sync",
    "gauge",
    "1 if a standby has all that was acknowledged or read.",
    in_sync,
);
pub(super) const WAITS: Family = family(
    "pointsman_replication_waits_total",
    "counter",
    "Acknowledgements that have waited for standbys.",
    |i, p| protection(i, p, |of| number(of.waits_total)),
);
pub(super) const WAIT_SECONDS: Family = family(
    "pointsman_replication_wait_seconds_total",
    "counter",
    "The time that they have waited.",
    |i, p| protection(i, p, |of| of.wait_seconds_total),
);

fn protection(input: &Input<'_>, page: &mut Page, value: impl Fn(&Protection) -> f64) {
    chains(input, page, |chain| chain.one_log.as_ref()?.synchronous.as_ref().map(&value));
}

fn in_sync(input: &Input<'_>, page: &mut Page) {
    each(input, |labels, chain| {
        for standby in chain.one_log.iter().flat_map(|of| &of.synchronous).flat_map(|of| &of.standbys) {
            page.sample(&[labels, &[("cluster", &*standby.cluster)]].concat(), flag(standby.in_sync));
        }
    });
}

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
