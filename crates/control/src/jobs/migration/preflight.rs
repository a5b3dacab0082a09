//! Why a topic cannot be migrated.

use super::{
    job::{Stop, Topics, refuse},
    requests::{Requests, Settings},
    transactions,
};
use pointsman_core::{
    config::{can_hold, refusals},
    log::{migration::Extent, settings::UNCLEAN_ELECTION},
};

/// Settings that must not be lower on the target. −1 is no limit.
const AT_LEAST: [&str; 4] = ["min.insync.replicas", "max.message.bytes", "retention.ms", "retention.bytes"];
/// The same, for topics that are copied.
const AT_LEAST_COPIED: [&str; 2] = ["delete.retention.ms", "min.compaction.lag.ms"];
const EQUAL: [&str; 2] = ["cleanup.policy", "message.timestamp.type"];

/// Refuses a topic that would have no name on a renamed cluster.
pub(super) fn check_names(topics: &Topics, cluster: &str) -> Result<(), Stop> {
    topics.iter().find(|topic| !can_hold(cluster, topic)).map_or(Ok(()), |topic| {
        refuse(format!(
            "topic {topic}: it lacks the prefix that `as` strips on {cluster}: name another target"
        ))
    })
}

/// Checks a topic where it is.
pub(super) async fn source(requests: &mut Requests, topic: &str) -> Result<(Extent, Settings), Stop> {
    let extent = transactions::supported_extent(requests, topic).await?;
    let settings = requests.wanted_settings(topic).await?;
    for (group, kind) in requests.groups().await? {
        let reads = match &*kind {
            "share" => requests.share_group_reads(&group, topic).await?,
            "streams" => !requests.committed(&group, topic).await?.is_empty(),
            _ => false,
        };
        if reads {
            return refuse(
                refusals::COORDINATOR_OVER_CHAINS.after(format_args!("the {kind} group {group} reads it")),
            );
        }
    }
    Ok((extent, settings))
}

/// Fails if the target would refuse or delete records that the source keeps.
pub(super) fn compare(source: &Settings, target: &Settings, copies: bool) -> Result<(), Stop> {
    let limit = |of: &Settings, name: &str| value(of, name).parse::<u64>().unwrap_or(u64::MAX);
    let lower = at_least(copies).filter(|name| limit(target, name) < limit(source, name));
    let other = EQUAL.into_iter().filter(|name| value(target, name) != value(source, name));
    let is_unclean = |of: &Settings| value(of, UNCLEAN_ELECTION) == "true";
    let riskier = (is_unclean(target) && !is_unclean(source)).then_some(UNCLEAN_ELECTION);
    lower.chain(riskier).chain(other).next().map_or(Ok(()), |name| {
        refuse(format!(
            "{name} is {} on the target, expected {}: change it there",
            value(target, name),
            value(source, name)
        ))
    })
}

/// The settings for CreateTopics: the topic's own, and those that [`compare`] looks at. Throttles name brokers of the source.
pub(super) fn inherited(source: &Settings, copies: bool) -> Vec<(String, String)> {
    let is_kept = |name: &str, is_own: bool| {
        (is_own && !name.ends_with("throttled.replicas"))
            || at_least(copies).any(|known| known == name)
            || EQUAL.contains(&name)
            || name == UNCLEAN_ELECTION
    };
    let kept = source.iter().filter(|(name, (_, is_own))| is_kept(name, *is_own));
    kept.map(|(name, (value, _))| (name.clone(), value.clone())).collect()
}

/// Whether a topic has to be copied. Fails if the order does not allow that, or the copy would differ.
pub(super) fn needs_copy(source: &Settings, has_copy: bool, may_copy: bool) -> Result<bool, Stop> {
    if !has_copy && !value(source, "cleanup.policy").contains("compact") {
        Ok(false)
    } else if !may_copy {
        refuse("it is compacted, so its old records have to be copied: add --copy")
    } else if value(source, "message.timestamp.type") == "LogAppendTime" {
        refuse(refusals::COPY_WITH_APPEND_TIME.to_string())
    } else {
        Ok(true)
    }
}

fn at_least(copies: bool) -> impl Iterator<Item = &'static str> {
    AT_LEAST.into_iter().chain(AT_LEAST_COPIED.into_iter().filter(move |_| copies))
}

pub(super) fn value<'a>(settings: &'a Settings, name: &str) -> &'a str {
    settings.get(name).map_or("", |(value, _)| value)
}
