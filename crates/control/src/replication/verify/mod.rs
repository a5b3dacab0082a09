//! `pointsman replication verify`: compares the committed records of the active cluster with those of each standby. It never writes.
//!
//! | file | task |
//! | --- | --- |
//! | `jobs.rs` | keeps the reports, and ends comparisons that nobody asks for |
//! | `partitions.rs` | decides whether a partition can be compared, and up to where |
//! | `audit.rs` | uses the same comparison for a copy that compaction may have changed |
//! | `reader.rs` | reads one cluster through its spans or places |
//! | `compare.rs` | tells differences from retention and compaction |

pub(super) mod audit;
mod compare;
mod jobs;
mod partitions;
mod reader;

pub(crate) use jobs::Verifications;

use super::{
    link::{Fault, Link},
    standby::Standby,
};
use compare::Outcome;
use partitions::Comparer;
use pointsman_core::{
    TopicPartition,
    observe::replication::{Finding, FindingKind, Verification},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{sync::watch, time::sleep};

/// Attempts at something that should end by itself, such as a change of leaders, and the pause between two.
const ATTEMPTS: usize = 10;
const PAUSE: Duration = Duration::from_secs(1);
/// Partitions whose offsets are read together.
const CHUNK: usize = 200;
/// Longest list of findings.
const LISTED: usize = 100;

type Report = watch::Sender<Verification>;

/// Compares these topics, or all if none is named.
pub(crate) async fn run(standbys: &[Standby], topics: &[Arc<str>], report: &Report) -> Result<(), String> {
    let mut all = Vec::new();
    for Standby { link, .. } in standbys {
        all.push(list(link, topics).await?);
    }
    let found: BTreeSet<&Arc<str>> = all.iter().flatten().map(|(topic, _)| topic).collect();
    if let Some(topic) = topics.iter().find(|topic| !found.contains(topic)) {
        return Err(format!("topic {topic:?} does not exist, or is not copied"));
    }
    report.send_modify(|report| report.partitions = all.iter().map(Vec::len).sum());
    for (Standby { link, .. }, logs) in standbys.iter().zip(all) {
        let compared = link.around.tasks.stop.run_until_cancelled(Box::pin(compare_all(link, logs, report)));
        compared.await.ok_or("a switch or a reload has interrupted the comparison: run it again")?;
    }
    Ok(())
}

/// The partitions that the standby should have, whatever the copier knows of them.
async fn list(link: &Link, topics: &[Arc<str>]) -> Result<Vec<TopicPartition>, String> {
    let mut views = link.around.view.clone();
    let is_up = async { views.wait_for(|view| view.up.contains(&link.source.id)).await.is_ok() };
    if tokio::time::timeout(10 * PAUSE, is_up).await != Ok(true) {
        return Err(format!("{} has no quorum, or has not listed its topics", link.source.cluster.name));
    }
    let (view, topology) = (link.view(), link.source.cluster.topology.load());
    let wanted = topology
        .topics
        .values()
        .filter(|of| (view.wants)(&of.name) && (topics.is_empty() || topics.contains(&of.name)));
    let mut logs = Vec::from_iter(
        wanted.flat_map(|of| (0..).take(of.partitions.len()).map(|index| (of.name.clone(), index))),
    );
    logs.sort();
    Ok(logs)
}

/// A difference has to show twice: the copier may be about to hide a misplaced batch, and a cleaner may overtake a reader.
async fn compare_all(link: &Link, mut pending: Vec<TopicPartition>, report: &Report) {
    let (mut comparer, mut suspected) = (Comparer::new(link), BTreeSet::new());
    for attempt in 1.. {
        for chunk in std::mem::take(&mut pending).chunks(CHUNK) {
            let mut bounds = comparer.bounds(chunk).await;
            for log in chunk {
                match comparer.compare(log, bounds.remove(log)).await {
                    Ok(Outcome::Different(..)) if suspected.insert(log.clone()) => pending.push(log.clone()),
                    Err(fault) if fault.is_transient() && attempt < ATTEMPTS => pending.push(log.clone()),
                    outcome => {
                        report.send_modify(|report| note(report, &link.target.cluster.name, log, outcome));
                    }
                }
            }
        }
        if pending.is_empty() {
            return;
        }
        sleep(PAUSE).await;
    }
}

fn note(
    report: &mut Verification,
    cluster: &Arc<str>,
    (topic, partition): &TopicPartition,
    outcome: Result<Outcome, Fault>,
) {
    let (kind, offset, reason) = match outcome {
        Ok(Outcome::Equal(counts)) => {
            report.equal += 1;
            report.records += counts.records;
            report.lag_records += counts.lag;
            report.trimmed_records += counts.trimmed;
            return;
        }
        Ok(Outcome::Different(number, kind, why)) => {
            report.different += 1;
            (kind, Some(number), why.into())
        }
        Err(fault) => {
            report.not_compared += 1;
            (FindingKind::NotCompared, None, fault.to_string())
        }
    };
    report.findings.push(Finding {
        cluster: cluster.clone(),
        topic: topic.clone(),
        partition: *partition,
        kind,
        offset,
        reason,
    });
    report.findings.sort_by_key(|of| of.kind == FindingKind::NotCompared);
    report.findings.truncate(LISTED);
}

#[cfg(test)]
mod tests;
