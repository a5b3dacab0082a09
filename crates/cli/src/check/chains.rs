//! Comparison of the clusters of a chain: what clients would miss after a switch.

use super::count;
use pointsman_control::live::{Report, Settings, copied_topics, schemas_apart, settings};
use pointsman_core::{
    cluster::{
        CleanupPolicies,
        api_versions::{FeatureDifferences, compare_offers},
        topology::{TopicDifference, compare_topics},
    },
    config::{ChainConfig, Positions, VirtualClusterConfig},
    rules,
};
use std::{fmt::Write, sync::Arc};

/// Differences of a standby that are listed.
const LISTED: usize = 20;

type Reports = [(Arc<str>, Report)];

// Writing to a string cannot fail: the results of `writeln!` are dropped below.

/// Returns whether clients can switch. Differing settings and features are no obstacle.
pub(super) fn lines(v: &VirtualClusterConfig, reports: &Reports, out: &mut String) -> bool {
    let mut good = true;
    for chain in v.chains() {
        good &= chain_lines(v, &chain, reports, out);
    }
    feature_lines(v, reports, out);
    good
}

fn chain_lines(v: &VirtualClusterConfig, chain: &ChainConfig, reports: &Reports, out: &mut String) -> bool {
    let (is_copied, chain) = (copied_topics(v, chain), &chain.clusters);
    let report =
        |name: &str| reports.iter().find(|(cluster, _)| **cluster == *name).map(|(_, report)| report);
    let Some((first, standbys)) = chain.split_first() else { return true };
    let Some(preferred) = report(first) else { return false };
    let mut good = preferred.topology.is_some() || preferred.forwarded_tls;
    for (name, standby) in standbys.iter().filter_map(|name| Some((name, report(name)?))) {
        good &= standby_lines(v, (first, preferred), (name, standby), &is_copied, out);
    }
    if v.positions == Positions::OneLog && !v.replication.is_external() && !standbys.is_empty() {
        for (name, report) in chain.iter().filter_map(|name| Some((name, report(name)?))) {
            good &= policy_lines(v, name, report, out);
        }
    }
    good
}

/// Returns whether a cluster says which of its topics are compacted. One log would treat the others as plain ones.
fn policy_lines(v: &VirtualClusterConfig, name: &str, report: &Report, out: &mut String) -> bool {
    let topics = report.topology.iter().flat_map(|topology| topology.topics.keys());
    let is_known =
        |topic: &str| report.settings.get(topic).is_some_and(|of| of.contains_key("cleanup.policy"));
    let is_good = topics.filter(|topic| !topic.starts_with("__")).all(|topic| is_known(topic));
    if !is_good {
        let title = format!(
            "{name} does not say which topics are compacted, so consumers can repeat records after an outage; give its user DescribeConfigs on all topics"
        );
        listed(v, &title, &[], out);
    }
    is_good
}

/// Compares a standby with the first cluster of the chain. `is_copied`: the topics that Pointsman creates and configures there.
fn standby_lines(
    v: &VirtualClusterConfig,
    (first, preferred): (&str, &Report),
    (name, standby): (&str, &Report),
    is_copied: &dyn Fn(&str) -> bool,
    out: &mut String,
) -> bool {
    let Some((expected, found)) = preferred.topology.as_ref().zip(standby.topology.as_ref()) else {
        return true;
    };
    if let Some(id) = expected.cluster_id.as_ref().filter(|id| found.cluster_id.as_ref() == Some(id)) {
        let _ = writeln!(
            out,
            "  virtual cluster {}: {name} and {first} are one cluster: both have the id {id}",
            v.name
        );
        return false;
    }
    let (added, topics): (Vec<_>, Vec<_>) = compare_topics(expected, found).into_iter().partition(|of| {
        is_copied(of.topic())
            && !matches!(of, TopicDifference::Partitions { expected, found, .. } if found > expected)
    });
    if !added.is_empty() {
        listed(
            v,
            &format!("the copier will create or grow {} on {name}", count(added.len(), "topic")),
            &[],
            out,
        );
    } else if topics.is_empty() {
        let _ = writeln!(out, "  virtual cluster {}: {name} has every topic of {first}", v.name);
    }
    if !topics.is_empty() {
        let title = format!("{name} differs from {first} in {}", count(topics.len(), "topic"));
        listed(v, &title, &topics.iter().map(ToString::to_string).collect::<Vec<_>>(), out);
    }
    let settings = settings_apart(&preferred.settings, &standby.settings, is_copied);
    if !settings.is_empty() {
        let title = format!("{name} has {} with other settings than {first}", count(settings.len(), "topic"));
        listed(v, &title, &settings, out);
    }
    let tables = preferred.settings.iter().filter(|(topic, settings)| {
        let is_missing = topics
            .iter()
            .any(|other| matches!(other, TopicDifference::Missing { topic: name } if name == *topic));
        settings.get("cleanup.policy").is_some_and(|policy| CleanupPolicies::compacts(policy))
            && !is_copied(topic)
            && (!v.replication.is_external() || is_missing)
    });
    let tables: Vec<String> = tables.map(|(topic, _)| topic.to_string()).collect();
    if !tables.is_empty() {
        let number = count(tables.len(), "compacted topic");
        let title = format!(
            "{name} has no copy of {number}; while {first} is down, no new reader gets the whole table"
        );
        listed(v, &title, &tables, out);
    }
    if let Some((expected, found)) = preferred.schemas.as_ref().zip(standby.schemas.as_ref()) {
        let apart = schemas_apart(expected, found);
        let (differing, all) = (apart.len(), count(expected.len(), "subject"));
        listed(
            v,
            &format!("the schema registry of {name} differs from that of {first} in {differing} of {all}"),
            &apart,
            out,
        );
    }
    topics.is_empty()
}

fn listed(v: &VirtualClusterConfig, title: &str, lines: &[String], out: &mut String) {
    let _ = writeln!(out, "  virtual cluster {}: {title}", v.name);
    for line in lines.iter().take(LISTED) {
        let _ = writeln!(out, "    {line}");
    }
    if lines.len() > LISTED {
        let _ = writeln!(out, "    … and {} more", lines.len() - LISTED);
    }
}

/// A line for each topic of both clusters whose settings differ. Of a copied topic only those count that depend on its replicas.
fn settings_apart(preferred: &Settings, standby: &Settings, is_copied: &dyn Fn(&str) -> bool) -> Vec<String> {
    let both = preferred.iter().filter_map(|(topic, expected)| Some((topic, expected, standby.get(topic)?)));
    both.filter_map(|(topic, expected, found)| {
        let apart: Vec<String> = settings::differences(expected, found)
            .filter(|of| !is_copied(topic) || ["replication.factor", "min.insync.replicas"].contains(&of.key))
            .map(|of| of.to_string())
            .collect();
        (!apart.is_empty()).then(|| format!("{topic}: {}", apart.join("; ")))
    })
    .collect()
}

/// What clients do not get although a cluster of the chain has it. That is no fault.
fn feature_lines(v: &VirtualClusterConfig, reports: &Reports, out: &mut String) {
    if v.mode.passthrough().is_some() {
        return;
    }
    let members = reports.iter().filter(|(name, _)| v.uses(name));
    let offers: Vec<_> =
        members.filter_map(|(name, r)| Some((name.clone(), r.api_versions.clone()?))).collect();
    for FeatureDifferences { cluster, missing } in compare_offers(&offers, &rules::ours()) {
        let missing: Vec<String> = missing.into_iter().collect();
        let _ = writeln!(
            out,
            "  virtual cluster {}: {cluster} lacks features: {}; clients do not get them",
            v.name,
            missing.join(", ")
        );
    }
}
