//! `/metrics`: the status and the counters of the data plane, in the Prometheus text format 0.0.4.
//!
//! [`FAMILIES`] lists all metrics. `docs/reference/metrics.md` describes them, and a test compares the two. All labels have a
//! bounded number of values: names in the configuration, addresses of brokers, API names and close reasons.

mod apis;
mod availability;
mod chains;
mod direct;
mod fleet;
mod lags;
mod process;
mod readiness;
mod replication;
mod reports;
mod samples;
mod text;
mod traffic;

pub use crate::metrics::AllMetrics;
use apis::{apis, latency};
use chains::{
    active, chains, differences, drains, last_switch, lost, read_again, stranded, switches, uncopied, unread,
};
pub use lags::Lags;
use pointsman_core::observe::{
    metrics::{PROCESS, VirtualClusterMetrics},
    status::{ChainStatus, Status},
};
use samples::{
    brokers, certificates, closed, clusters, counters, denials, passed, paused, refused, slots, tables,
    virtuals,
};
use std::sync::{Arc, atomic::Ordering};
use text::{Page, count, flag, number};

/// A metric family.
#[derive(Debug)]
pub struct Family {
    /// Name with its unit.
    pub name: &'static str,
    /// `counter`, `gauge` or `histogram`.
    pub kind: &'static str,
    /// Help text.
    pub help: &'static str,
    samples: fn(&Input<'_>, &mut Page),
}

/// The source of the samples.
#[derive(Debug, Clone, Copy)]
pub struct Input<'a> {
    /// The present status.
    pub status: &'a Status,
    /// The counters.
    pub metrics: &'a [(Arc<str>, Arc<VirtualClusterMetrics>)],
    /// By virtual cluster.
    pub lags: &'a [Lags],
}

/// Renders all metrics.
pub fn render(input: Input<'_>) -> String {
    let mut page = Page::default();
    for family in FAMILIES {
        page.family(family.name, family.kind, family.help);
        (family.samples)(&input, &mut page);
    }
    page.finish()
}

const fn family(
    name: &'static str,
    kind: &'static str,
    help: &'static str,
    samples: fn(&Input<'_>, &mut Page),
) -> Family {
    Family { name, kind, help, samples }
}

/// All metrics, in order.
pub const FAMILIES: &[Family] = &[
    family("pointsman_build_info", "gauge", "Always 1; the version is a label.", |i, p| {
        p.sample(&[("version", i.status.version)], 1.0);
    }),
    family("pointsman_uptime_seconds", "gauge", "Time since the process started.", |i, p| {
        p.sample(&[], i.status.uptime_s);
    }),
    family("pointsman_state_write_failures_total", "counter", "Failed writes of the state store.", |i, p| {
        p.sample(&[], number(i.status.state_write_failures));
    }),
    family(
        "pointsman_log_lines_dropped_total",
        "counter",
        "Log lines dropped, because standard error was not read fast enough or could not be written.",
        |_, p| p.sample(&[], number(PROCESS.log_lines_dropped.value())),
    ),
    family(
        "pointsman_admin_connections_cut_total",
        "counter",
        "Connections to the admin API or a health listener that were closed to make room for newer ones.",
        |_, p| p.sample(&[], number(PROCESS.admin_connections_cut.value())),
    ),
    family(
        "pointsman_admin_refused_total",
        "counter",
        "Requests to the admin API that were refused: failed logins, roles, web pages.",
        |_, p| p.sample(&[], number(PROCESS.admin_refused.value())),
    ),
    family(
        "pointsman_audit_failures_total",
        "counter",
        "Entries that the audit log lacks, because its file could not be written.",
        |_, p| p.sample(&[], number(PROCESS.audit_failures.value())),
    ),
    family(
        "pointsman_offset_resets_total",
        "counter",
        "Offset resets of groups that were committed.",
        |_, p| p.sample(&[], number(PROCESS.offset_resets.value())),
    ),
    family(
        "pointsman_config_last_reload_success",
        "gauge",
        "0 when the last reload of the configuration applied nothing.",
        |_, p| p.sample(&[], flag(!PROCESS.reload_failed.load(Ordering::Relaxed))),
    ),
    family("pointsman_generation", "gauge", "Generation of the newest snapshot.", |i, p| {
        p.sample(&[], number(i.status.generation));
    }),
    fleet::INSTANCES,
    fleet::BEHIND,
    fleet::CUT_OFF,
    fleet::DIFFERS,
    fleet::ROUTING_PENDING,
    fleet::HAS_LEASE,
    fleet::FAILSAFE,
    fleet::ARMED,
    fleet::IN_STEP,
    fleet::AWAITED,
    fleet::UNREACHABLE,
    fleet::REFUSED,
    fleet::HAS_LEADER,
    fleet::IS_LEADER,
    fleet::WAITED_OUT,
    fleet::FACTS_DROPPED,
    family(
        "pointsman_cluster_quorum",
        "gauge",
        "1 when enough brokers of the cluster are healthy.",
        |i, p| {
            clusters(i, p, |c| flag(c.quorum));
        },
    ),
    availability::ALL,
    availability::IN_USE,
    family("pointsman_cluster_healthy_brokers", "gauge", "Healthy brokers of the cluster.", |i, p| {
        clusters(i, p, |c| count(c.healthy));
    }),
    family("pointsman_cluster_needed_brokers", "gauge", "Healthy brokers that quorum needs.", |i, p| {
        clusters(i, p, |c| count(c.needed));
    }),
    family("pointsman_cluster_topics", "gauge", "Topics known of the cluster.", |i, p| {
        clusters(i, p, |c| count(c.topics));
    }),
    family(
        "pointsman_broker_healthy",
        "gauge",
        "1 when the broker is healthy; 0 also while unknown.",
        |i, p| {
            brokers(i, p, |b| Some(flag(b.state == "healthy")));
        },
    ),
    family(
        "pointsman_broker_recovery",
        "gauge",
        "1 when the broker is in recovery mode: unhealthy, but its Kafka port is open.",
        |i, p| {
            brokers(i, p, |b| Some(flag(b.state == "recovery")));
        },
    ),
    family(
        "pointsman_broker_denied",
        "gauge",
        "1 when the broker is unhealthy because it refuses Pointsman's credentials.",
        |i, p| {
            brokers(i, p, |b| Some(flag(b.denied)));
        },
    ),
    family("pointsman_broker_probe_seconds", "gauge", "Duration of the last successful probe.", |i, p| {
        brokers(i, p, |b| b.probe_ms.map(|ms| ms / 1e3));
    }),
    family(
        "pointsman_active_cluster",
        "gauge",
        "1 for the cluster that serves, 0 for the others of its chain.",
        active,
    ),
    family(
        "pointsman_active_cluster_position",
        "gauge",
        "Place of the active cluster in its chain; 0 is the preferred one.",
        |i, p| {
            let place = |of: &ChainStatus| of.chain.iter().position(|c| Some(c) == of.active.as_ref());
            chains(i, p, |chain| place(chain).map(count));
        },
    ),
    family(
        "pointsman_cluster_pinned",
        "gauge",
        "1 while an operator's command holds the active cluster.",
        |i, p| {
            chains(i, p, |chain| Some(flag(chain.pinned)));
        },
    ),
    family(
        "pointsman_failover_held",
        "gauge",
        "1 while an operator or a clean copy holds automatic failover.",
        |i, p| {
            chains(i, p, |chain| Some(flag(chain.holds.is_some())));
        },
    ),
    family("pointsman_switches_total", "counter", "Changes of the active cluster, by cause.", switches),
    family(
        "pointsman_last_switch_timestamp_seconds",
        "gauge",
        "When the active cluster last changed.",
        |i, p| {
            last_switch(i, p, |s| Some(number(s.at_ms) / 1e3));
        },
    ),
    family(
        "pointsman_last_switch_decision_seconds",
        "gauge",
        "From the first sign of trouble to the decision.",
        |i, p| {
            last_switch(i, p, |s| s.decided_in_ms.map(|ms| ms / 1e3));
        },
    ),
    family(
        "pointsman_topic_differences",
        "gauge",
        "Topics that a standby lacks or has otherwise.",
        differences,
    ),
    family("pointsman_group_lag", "gauge", "Records that a group has not committed.", lags::groups),
    family("pointsman_stray_records", "gauge", "Records written where a topic has left.", lags::stray),
    family("pointsman_shadowed_topics", "gauge", "Topics hidden by another chain's.", chains::shadowed),
    family(
        "pointsman_offsets_age_seconds",
        "gauge",
        "Time since end offsets of the cluster were last polled.",
        |i, p| {
            i.status
                .clusters
                .iter()
                .filter_map(|c| c.offsets_age_s.map(|age| (c, age)))
                .for_each(|(c, age)| p.sample(&[("cluster", &c.name)], age));
        },
    ),
    family("pointsman_spare_connections", "gauge", "Connections that wait for a switch.", |i, p| {
        for cluster in &i.status.clusters {
            p.sample(&[("cluster", &cluster.name)], count(cluster.spare_connections));
        }
    }),
    family("pointsman_open_transactions", "gauge", "Transactions of clients that are open now.", |i, p| {
        chains(i, p, |chain| Some(count(chain.open_transactions)));
    }),
    family(
        "pointsman_consumers_draining",
        "gauge",
        "1 while consumers stay on a cluster that produces have left.",
        |i, p| {
            chains(i, p, |chain| Some(flag(chain.draining.is_some())));
        },
    ),
    family(
        "pointsman_consumer_drains_total",
        "counter",
        "Times that consumers stayed on a cluster that produces had left, by how it ended.",
        drains,
    ),
    family(
        "pointsman_clusters_left_out",
        "gauge",
        "Clusters whose part of the logs consumers pass over until it is taken in again.",
        |i, p| {
            chains(i, p, |chain| chain.one_log.as_ref().map(|logs| count(logs.left_out.len())));
        },
    ),
    family(
        "pointsman_migration_copies_failing",
        "gauge",
        "Clusters to which the state of migrated topics cannot be copied.",
        |i, p| virtuals(i, p, |v| Some(count(v.migration_copy_faults.len()))),
    ),
    family(
        "pointsman_state_copies_failing",
        "gauge",
        "Live clusters to which the state of one log cannot be copied.",
        |i, p| chains(i, p, |chain| chain.one_log.as_ref().map(|logs| count(logs.copy_faults.len()))),
    ),
    family(
        "pointsman_uncopied_records",
        "gauge",
        "Records that a replication has not copied, estimated.",
        uncopied,
    ),
    family(
        "pointsman_lost_records",
        "gauge",
        "Records that a replication had not copied at the last failover, estimated.",
        lost,
    ),
    family(
        "pointsman_read_again_records",
        "gauge",
        "Records that groups read again after the last switch to a copy.",
        read_again,
    ),
    readiness::READY,
    readiness::FINDINGS,
    direct::DIRECT,
    reports::OPEN,
    reports::RECORDS,
    replication::LAG_RECORDS,
    replication::LAG_SECONDS,
    replication::LATE_RECORDS,
    replication::COMMITS_AGE_SECONDS,
    replication::JOURNAL_BYTES,
    replication::FIRST_COPY_RATIO,
    replication::STOPPED_PARTITIONS,
    replication::READY,
    replication::PROTECTED,
    replication::UNPROTECTED_TOPICS,
    replication::WAITING_TOPICS,
    replication::PROTECTION_CHANGED,
    replication::IN_SYNC,
    replication::WAITS,
    replication::WAIT_SECONDS,
    replication::TOPIC_LAG_RECORDS,
    replication::TOPIC_LAG_SECONDS,
    family(
        "pointsman_stranded_records",
        "gauge",
        "Records that groups have not read on a cluster that traffic left, estimated.",
        stranded,
    ),
    family(
        "pointsman_unread_records",
        "gauge",
        "Records on a cluster that producers left and that groups still read there, estimated.",
        unread,
    ),
    family(
        "pointsman_compacted_topics_without_copy",
        "gauge",
        "Compacted topics of which a standby has no copy.",
        chains::without_copy,
    ),
    family(
        "pointsman_compacted_topics_reordered",
        "gauge",
        "Compacted topics with older records behind newer ones.",
        chains::reordered,
    ),
    family(
        "pointsman_passed_over_records",
        "gauge",
        "Records of compacted topics that running consumers may have passed over in the last 7 days.",
        chains::passed_over,
    ),
    family(
        "pointsman_awaited_topics",
        "gauge",
        "Topics in which a reader has had to wait for a cluster that is left out.",
        chains::awaited,
    ),
    family(
        "pointsman_spans_used_ratio",
        "gauge",
        "Spans of the logs as a share of their limit. At 1 planned moves are refused.",
        |i, p| virtuals(i, p, |v| Some(count(v.spans.used_percent) / 100.0)),
    ),
    family(
        "pointsman_groups_absent",
        "gauge",
        "Groups that were there at the last switch and have not come back.",
        |i, p| {
            chains(i, p, |chain| Some(count(chain.absent_groups.total)));
        },
    ),
    family("pointsman_groups_seen", "gauge", "Groups seen since the process started.", |i, p| {
        chains(i, p, |chain| Some(count(chain.groups_seen)));
    }),
    family(
        "pointsman_group_positions_given_total",
        "counter",
        "Partitions for which a group was given a position that the active cluster does not have.",
        |i, p| {
            counters(i, p, |m| m.positions_given.value());
        },
    ),
    family(
        "pointsman_older_epochs_answered_total",
        "counter",
        "Partitions of which an epoch of an older generation was answered with the switch point.",
        |i, p| {
            counters(i, p, |m| m.epochs_answered.value());
        },
    ),
    family(
        "pointsman_redirects_total",
        "counter",
        "Batches that were refused after a switch to move their partition to its slot.",
        |i, p| {
            counters(i, p, |m| m.redirects.value());
        },
    ),
    family("pointsman_table_entries", "gauge", "Entries of a table of what is remembered.", |i, p| {
        tables(i, p, |t| number(t.entries));
    }),
    family("pointsman_table_bytes", "gauge", "Bytes of a table of what is remembered.", |i, p| {
        tables(i, p, |t| number(t.bytes));
    }),
    family("pointsman_table_limit_bytes", "gauge", "Bytes that the table may have.", |i, p| {
        tables(i, p, |t| count(t.limit));
    }),
    family(
        "pointsman_table_evictions_total",
        "counter",
        "Entries that a table forgot before their time, because it was full.",
        |i, p| {
            tables(i, p, |t| number(t.evicted));
        },
    ),
    family(
        "pointsman_certificate_expiry_timestamp_seconds",
        "gauge",
        "When a certificate or revocation list expires.",
        |i, p| certificates(i, p, |c| c.expires_at_ms),
    ),
    family(
        "pointsman_certificate_renewal_timestamp_seconds",
        "gauge",
        "From when on it is time to renew a certificate.",
        |i, p| certificates(i, p, |c| c.renew_at_ms),
    ),
    family(
        "pointsman_token_keys_last_fetch_success",
        "gauge",
        "0 when the keys for clients' tokens could not be fetched last.",
        |i, p| virtuals(i, p, |v| Some(flag(v.token_keys.as_ref()?.fault.is_none()))),
    ),
    family("pointsman_connections", "gauge", "Open client connections.", |i, p| {
        counters(i, p, |m| m.connections.value());
    }),
    family("pointsman_connections_accepted_total", "counter", "Client connections accepted.", |i, p| {
        counters(i, p, |m| m.accepted.value());
    }),
    family(
        "pointsman_memory_limit_bytes",
        "gauge",
        "Resident memory above which new clients are refused; 0: no limit.",
        |_, p| p.sample(&[], number(PROCESS.memory_limit.value())),
    ),
    family(
        "pointsman_connections_refused_total",
        "counter",
        "Client connections refused at once, by reason.",
        refused,
    ),
    family("pointsman_failed_logins_total", "counter", "Logins of clients that were refused.", |i, p| {
        counters(i, p, |m| m.failed_logins.value());
    }),
    family(
        "pointsman_denials_total",
        "counter",
        "Rights that clients lacked for what they asked, by the type of resource.",
        denials,
    ),
    family("pointsman_connections_closed_total", "counter", "Client connections closed, by reason.", closed),
    family("pointsman_upstream_connections", "gauge", "Open connections to brokers.", |i, p| {
        counters(i, p, |m| m.upstreams.value());
    }),
    family("pointsman_received_bytes_total", "counter", "Bytes from clients.", |i, p| {
        counters(i, p, |m| m.bytes_in.value());
    }),
    family("pointsman_sent_bytes_total", "counter", "Bytes to clients.", |i, p| {
        counters(i, p, |m| m.bytes_out.value());
    }),
    family(
        "pointsman_reads_paused",
        "gauge",
        "Client connections that are not read because clients or brokers accept no more data.",
        |i, p| paused(i, p, |side| number(side.connections.value())),
    ),
    family(
        "pointsman_reads_paused_seconds_total",
        "counter",
        "Time for which connections were not read because clients or brokers accepted no more data.",
        |i, p| paused(i, p, |side| number(side.time_us.value()) / 1e6),
    ),
    family("pointsman_slots", "gauge", "Passthrough: slots that lead to the cluster.", slots),
    family(
        "pointsman_slots_ejected",
        "gauge",
        "Passthrough: slots whose broker has lost them, because connections to it failed.",
        |i, p| {
            passed(i, p, |v| Some(count(v.slots.iter().filter(|s| s.ejected.is_some()).count())));
        },
    ),
    family(
        "pointsman_ejections_total",
        "counter",
        "Passthrough: how often a broker has lost its slots.",
        |i, p| {
            counters(i, p, |m| m.ejections.value());
        },
    ),
    traffic::TOPIC_BYTES,
    traffic::TOPIC_RECORDS,
    traffic::PRINCIPAL_BYTES,
    traffic::CLIENT_BYTES,
    traffic::GROUP_BYTES,
    traffic::ZONE_BYTES,
    traffic::WRITE_FAILURES,
    traffic::THROTTLED,
    traffic::BREAKER_OPEN,
    traffic::BREAKER_TRIPS,
    traffic::VIOLATIONS,
    family(
        "pointsman_split_requests_total",
        "counter",
        "Requests that were split over several brokers.",
        |i, p| {
            counters(i, p, |m| m.splits.value());
        },
    ),
    family(
        "pointsman_refused_batches_total",
        "counter",
        "Batches that a cluster's produce settings refused.",
        apis::refused_batches,
    ),
    family("pointsman_dropped_commits_total", "counter", "Commits not written.", apis::dropped_commits),
    family(
        "pointsman_zone_refusals_total",
        "counter",
        "Requests refused for their zone.",
        apis::zone_refusals,
    ),
    family("pointsman_chain_requests_total", "counter", "Requests sent to a chain.", apis::chain_requests),
    family(
        "pointsman_chain_request_errors_total",
        "counter",
        "Requests that no broker of a chain answered.",
        apis::chain_errors,
    ),
    family(
        "pointsman_chain_request_duration_seconds",
        "histogram",
        "From a request to a chain to its response.",
        apis::chain_latency,
    ),
    family(
        "pointsman_fetch_sessions_evicted_total",
        "counter",
        "Fetch sessions evicted because their connection had too many.",
        |i, p| counters(i, p, |m| m.fetch_sessions_evicted.value()),
    ),
    family("pointsman_requests_total", "counter", "Requests received from clients, by api.", |i, p| {
        apis(i, p, |p, labels, api| p.sample(labels, number(api.requests.value())));
    }),
    family(
        "pointsman_request_errors_total",
        "counter",
        "Requests that Pointsman answered with an error itself.",
        |i, p| {
            apis(i, p, |p, labels, api| p.sample(labels, number(api.local_errors.value())));
        },
    ),
    family(
        "pointsman_request_duration_seconds",
        "histogram",
        "From a complete request to its complete response.",
        |i, p| {
            apis(i, p, latency);
        },
    ),
    family("process_cpu_seconds_total", "counter", "CPU time of the process.", process::cpu),
    family("process_open_fds", "gauge", "Open files and sockets.", process::open_files),
    family("process_max_fds", "gauge", "Files and sockets that may be open.", process::most_files),
    family("process_resident_memory_bytes", "gauge", "Memory in use.", process::resident),
    family("process_start_time_seconds", "gauge", "When the process started.", process::started),
];

#[cfg(test)]
mod tests;
