//! What a direct reader of the active cluster finds in a topic.

use super::{
    report::{TopicReport, TopicState},
    site::{self, Site},
};
use crate::kafka::{Brokers, Fault};
use pointsman_core::{
    TopicPartition,
    log::{
        self, ClusterId, OPEN, Places, Stage,
        copy::{Fetched, Original},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
};

/// For each unfit partition: the offset from which on a direct reader gets what a client of Pointsman gets.
pub(super) type Flaws = BTreeMap<TopicPartition, i64>;

pub(super) const REORDERED: &str =
    "the cluster has its records in another order than clients get them: wait until those expire";

pub(super) async fn inspect(
    site: &mut Site<'_>,
    topic: &Arc<str>,
    unfinished: &BTreeSet<TopicPartition>,
    flaws: &mut Flaws,
) -> Result<TopicReport, Fault> {
    let active = &site.chain.active.cluster;
    let mut report =
        TopicReport { topic: topic.clone(), cluster: active.name.clone(), ..TopicReport::default() };
    let present = active.topology.load().topics.get(topic).map_or(0, |topic| topic.partitions.len());
    let count = present.max(site.chain.logs.logs.of(topic).unwrap_or_default().len());
    let (logs, mut originals) =
        (Vec::from_iter((0..).take(count).map(|index| (topic.clone(), index))), Vec::new());
    report.reason = logs.iter().find_map(|log| obstacle(site, log, None));
    report.reason = report
        .reason
        .or((present < count).then(|| "the cluster lacks the topic, or some of its partitions".into()));
    for log in logs.iter().filter(|_| report.reason.is_none()) {
        originals.extend(Original::new(&site.log(log), site.offsets(log).await?));
    }
    if originals.len() < logs.len() {
        flaws.extend(logs.into_iter().map(|log| (log, OPEN)));
        return Ok(TopicReport { reason: report.reason.or(Some(REORDERED.into())), ..report });
    }
    (report.state, report.same_offsets) =
        (TopicState::Fit, originals.iter().all(|original| original.has_same_offsets));
    for (log, original) in logs.into_iter().zip(originals) {
        let (fillers, after_fillers) =
            fillers(&mut site.brokers, &log, original.offsets.start..original.copies_end).await?;
        report.fillers += fillers;
        report.same_offsets = report.same_offsets && !begins_with_copy(site, &log, &original.offsets).await?;
        report.hidden += original.hidden().map(|hidden| hidden.end.abs_diff(hidden.start)).sum::<u64>();
        let mut fit_from = after_fillers.max(original.hidden().last().map(|hidden| hidden.end));
        if unfinished.contains(&log) {
            (fit_from, report.reason) = (
                Some(OPEN),
                Some("its clean copy is unfinished: wait for it, or repeat it if it has failed".into()),
            );
        }
        if let Some(offset) = fit_from {
            report.state = TopicState::NeedsCopy;
            flaws.insert(log, offset);
        }
    }
    Ok(report)
}

/// A clean copy has given its records new offsets.
async fn begins_with_copy(
    site: &mut Site<'_>,
    log: &TopicPartition,
    offsets: &Range<i64>,
) -> Result<bool, Fault> {
    if offsets.start == 0 || offsets.is_empty() {
        return Ok(false);
    }
    let is_copy =
        |fetched: &Fetched| Ok(fetched.batches()?.first().is_some_and(|batch| batch.clean_base().is_some()));
    Ok(site.read((log, offsets.start), false, is_copy).await?.0)
}

/// Why the active cluster may lack records of a partition. Those from the number `end` on do not count.
pub(super) fn obstacle(
    site: &Site<'_>,
    key @ (topic, index): &TopicPartition,
    end: Option<i64>,
) -> Option<String> {
    let (chain, log) = (site.chain, site.log(key));
    let is_behind_end = |standby| end.is_some() && log.places(standby).and_then(Places::diverged) >= end;
    let is_late =
        |standby| may_have_late(&log, standby, chain.logs.is_reachable(standby)) && !is_behind_end(standby);
    if let Some(standby) = chain.standbys.iter().find(|standby| is_late(standby.id)) {
        let name = &standby.cluster.name;
        return Some(format!(
            "{name} may have late records: wait until it has rejoined, or remove it from the chain and lose them"
        ));
    }
    log.spans().iter().filter(|span| span.cluster != chain.active.id).find_map(|span| {
        let name = &chain.logs.term(span.cluster)?.cluster.name;
        let remedy = match span.cluster.is_foreign() {
            true => "retire the migration",
            false => "replicate the topic and make a planned switch",
        };
        let has_records = span.end > span.real.max(chain.logs.start(span.cluster, topic, *index));
        has_records.then(|| format!("older records are on {name}: {remedy}, or wait until they expire"))
    })
}

pub(super) fn may_have_late(log: &log::Log, standby: ClusterId, is_live: bool) -> bool {
    let is_awaited = !log.is_replicated() && log.end_on(standby).is_some() && !is_live;
    is_awaited || matches!(log.places(standby).map(Places::stage), Some(Stage::Late(_) | Stage::Foreign(_)))
}

/// The number of fillers among these offsets, and the offset after the last one.
pub(super) async fn fillers(
    brokers: &mut Brokers,
    log: &TopicPartition,
    mut offsets: Range<i64>,
) -> Result<(u64, Option<i64>), Fault> {
    // The copy of a plain topic takes one Fetch for each run.
    while !offsets.is_empty() {
        match site::read(brokers, (log, offsets.end - 1), false, |fetched| Ok(fetched.plain_run_start()))
            .await?
        {
            (Some(start), _) if start < offsets.end => offsets.end = start,
            _ => break,
        }
    }
    let (mut count, mut after) = (0, None);
    while let Some(from) = offsets.next() {
        let (found, next) =
            site::read(brokers, (log, from), false, move |fetched| fetched.fillers(from)).await?;
        count += found.len() as u64;
        (after, offsets.start) = (found.last().map(|last| last + 1).or(after), next);
    }
    Ok((count, after))
}
