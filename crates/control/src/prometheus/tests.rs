//! The metrics of a full status: exact lines, the linter of Prometheus, and the documentation.

use super::*;
use crate::example;
use pointsman_core::observe::metrics::CloseReason;
use pointsman_testkit::{skip::skipped, tools};
use std::{
    io::Write,
    process::{Command, Stdio},
    time::Duration,
};

fn page() -> String {
    let metrics = VirtualClusterMetrics::default();
    metrics.apis[1].requests.add(3);
    metrics.apis[1].local_errors.add(1);
    metrics.apis[1].latency.record(Duration::from_micros(200));
    metrics.apis[1].latency.record(Duration::from_secs(60));
    metrics.connections.inc();
    metrics.closed[CloseReason::Switched as usize].add(2);
    let lags = &[Lags {
        virtual_cluster: "main".into(),
        groups: vec![(7, "billing".into(), "orders".into())],
        stray: 0,
    }];
    render(Input { status: &example::status(), lags, metrics: &[("main".into(), Arc::new(metrics))] })
}

#[test]
fn a_full_status_is_shown() {
    let page = page();

    for line in [
        "pointsman_build_info{version=\"0.1.0\"} 1",
        "pointsman_uptime_seconds 12.5",
        "pointsman_state_write_failures_total 3",
        "pointsman_generation 7",
        "pointsman_fleet_instances_behind 1",
        "pointsman_fleet_instances_cut_off 1",
        "pointsman_fleet_configuration_differs{fleet_instance=\"proxy-2\",virtual_cluster=\"main\",part=\"routes\"} 1",
        "pointsman_fleet_is_leader 1",
        "pointsman_cluster_quorum{cluster=\"primary\"} 0",
        "pointsman_cluster_quorum{cluster=\"secondary\"} 1",
        "pointsman_broker_healthy{cluster=\"primary\",broker=\"a0:9092\"} 0",
        "pointsman_broker_healthy{cluster=\"secondary\",broker=\"b0:9092\"} 1",
        "pointsman_broker_probe_seconds{cluster=\"secondary\",broker=\"b0:9092\"} 0.0015",
        "pointsman_active_cluster{virtual_cluster=\"main\",cluster=\"primary\"} 0",
        "pointsman_active_cluster{virtual_cluster=\"main\",cluster=\"secondary\"} 1",
        "pointsman_active_cluster_position{virtual_cluster=\"main\"} 1",
        "pointsman_open_transactions{virtual_cluster=\"main\"} 2",
        "pointsman_consumers_draining{virtual_cluster=\"main\"} 1",
        "pointsman_consumer_drains_total{virtual_cluster=\"main\",ended=\"deadline\"} 1",
        "pointsman_consumer_drains_total{virtual_cluster=\"main\",ended=\"lost\"} 0",
        "pointsman_clusters_left_out{virtual_cluster=\"main\"} 1",
        "pointsman_replication_lag_seconds{virtual_cluster=\"main\",cluster=\"primary\"} 8",
        "pointsman_replication_first_copy_ratio{virtual_cluster=\"main\",cluster=\"primary\"} 0.75",
        "pointsman_spans_used_ratio{virtual_cluster=\"main\"} 0.85",
        "pointsman_cluster_pinned{virtual_cluster=\"main\"} 0",
        "pointsman_switches_total{virtual_cluster=\"main\",cause=\"command\"} 0",
        "pointsman_switches_total{virtual_cluster=\"main\",cause=\"quorum_lost\"} 1",
        "pointsman_last_switch_timestamp_seconds{virtual_cluster=\"main\"} 1700000000.5",
        "pointsman_last_switch_decision_seconds{virtual_cluster=\"main\"} 0.25",
        "pointsman_topic_differences{virtual_cluster=\"main\",cluster=\"secondary\"} 2",
        "pointsman_table_entries{virtual_cluster=\"main\",table=\"group_positions\"} 2",
        "pointsman_table_bytes{virtual_cluster=\"main\",table=\"group_positions\"} 900",
        "pointsman_table_limit_bytes{virtual_cluster=\"main\",table=\"group_positions\"} 1000",
        "pointsman_table_evictions_total{virtual_cluster=\"main\",table=\"group_positions\"} 3",
        "pointsman_certificate_expiry_timestamp_seconds{virtual_cluster=\"main\",key=\"tls.cert_file\"} 1702592000",
        "pointsman_certificate_renewal_timestamp_seconds{virtual_cluster=\"main\",key=\"tls.cert_file\"} 1700000000",
        "pointsman_token_keys_last_fetch_success{virtual_cluster=\"main\"} 0",
        "pointsman_connections{virtual_cluster=\"main\"} 1",
        "pointsman_connections_closed_total{virtual_cluster=\"main\",reason=\"switched\"} 2",
        "pointsman_requests_total{virtual_cluster=\"main\",api=\"Fetch\"} 3",
        "pointsman_request_errors_total{virtual_cluster=\"main\",api=\"Fetch\"} 1",
        "pointsman_request_duration_seconds_bucket{virtual_cluster=\"main\",api=\"Fetch\",le=\"0.0001\"} 0",
        "pointsman_request_duration_seconds_bucket{virtual_cluster=\"main\",api=\"Fetch\",le=\"0.00025\"} 1",
        "pointsman_request_duration_seconds_bucket{virtual_cluster=\"main\",api=\"Fetch\",le=\"5\"} 1",
        "pointsman_request_duration_seconds_bucket{virtual_cluster=\"main\",api=\"Fetch\",le=\"+Inf\"} 2",
        "pointsman_request_duration_seconds_sum{virtual_cluster=\"main\",api=\"Fetch\"} 60.0002",
        "pointsman_request_duration_seconds_count{virtual_cluster=\"main\",api=\"Fetch\"} 2",
    ] {
        assert!(page.lines().any(|l| l == line), "{line} is not in\n{page}");
    }
    assert!(!page.contains("api=\"Produce\""), "an api that was never asked for is not shown");
}

/// Metrics of a released version must not disappear (`released/README.md`).
#[test]
fn every_metric_of_a_released_version_is_still_there_with_its_labels() {
    let page = page();
    let labels = |line: &str| {
        let inside = line
            .split_once('{')
            .and_then(|(_, rest)| rest.split_once("\"}"))
            .map_or("", |(inside, _)| inside);
        let mut names: Vec<String> =
            inside.split("\",").filter_map(|l| Some(l.split_once('=')?.0.to_owned())).collect();
        names.sort();
        names.join(",")
    };
    for line in include_str!("../../../cli/tests/released/bab1836/admin/metrics.tsv").lines() {
        let (name, expected) = line.split_once('\t').expect("a name and its labels");
        let shown =
            page.lines().find(|l| l.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', ' '])));
        assert_eq!(shown.map(labels).as_deref(), Some(expected), "{name}");
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn promtool_finds_nothing_to_complain_about() {
    let promtool = match tools::prometheus() {
        Ok([_, promtool]) => promtool,
        Err(why) => return skipped("promtool_finds_nothing_to_complain_about", &why),
    };
    let mut command = Command::new(promtool);
    command.args(["check", "metrics"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    child.stdin.take().expect("piped").write_all(page().as_bytes()).expect("promtool reads");
    let output = child.wait_with_output().expect("promtool ends");
    let printed = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && printed.trim().is_empty(), "{printed}");
}

#[test]
fn docs_metrics_md_describes_exactly_the_families_that_are_shown() {
    let doc = include_str!("../../../../docs/reference/metrics.md");
    let of_a_family = |name: &&str| name.starts_with("pointsman_") || name.starts_with("process_");
    let documented: Vec<&str> = doc
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split('`').next())
        .filter(of_a_family)
        .collect();
    let shown: Vec<&str> = FAMILIES.iter().map(|f| f.name).collect();
    assert_eq!(documented, shown);
    for cause in pointsman_core::failover::Reason::ALL {
        assert!(doc.contains(&format!("`{}`", cause.word())), "{} is not described", cause.word());
    }
    for reason in CloseReason::ALL {
        assert!(doc.contains(&format!("`{}`", reason.word())), "{} is not described", reason.word());
    }
}
