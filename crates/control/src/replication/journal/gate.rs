//! What the copy waits for. It must not show a part of a commit of which a failover would not find the rest.

use super::{IDLE, shared::Round};
use crate::replication::link::Link;
use pointsman_core::{
    TopicPartition,
    log::{
        OPEN, Position, Rule,
        journal::{Journal, Manifest},
    },
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::timeout;

/// Waits briefly until a lane may copy the transactions before these numbers. Returns the limit of each partition for which it may not.
pub(in crate::replication) async fn await_records(
    link: &Link,
    ends: &[(TopicPartition, i64)],
) -> BTreeMap<TopicPartition, i64> {
    ends.iter().for_each(|((topic, _), _)| link.note_transactional(topic));
    let short = |journal: &Journal, round: &Round| {
        let limit = |log: &TopicPartition| {
            if round.exempt.contains(log) || link.is_excepted(&log.0) {
                OPEN
            } else {
                journal.decided(log).unwrap_or(0)
            }
        };
        let due = ends.iter().filter(|_| !round.has_failed && Rule::WholeRecords.holds());
        BTreeMap::from_iter(
            due.filter(|(log, end)| limit(log) < *end).map(|(log, _)| (log.clone(), limit(log))),
        )
    };
    wait(link, IDLE, |journal, round| short(journal, round).is_empty()).await;
    link.journal.read(|journal| short(journal, &link.journal.round.borrow()))
}

/// Whether [`await_offsets`] may have to wait for a group.
pub(in crate::replication) fn has_offsets(link: &Link, group: &str) -> bool {
    let has_group = |manifest: &Manifest| manifest.offsets.contains_key(group);
    let is_new = || {
        let seen = link.journal.round.borrow().commits;
        link.commits_after(seen).0.iter().any(|manifest| has_group(manifest))
    };
    let is_withheld = |journal: &Journal| journal.withheld.iter().any(|commit| has_group(&commit.manifest));
    link.has_manifests && (is_new() || link.journal.read(is_withheld))
}

/// As [`await_records`] for the positions of a group, as just read. Returns whether they may be copied.
pub(in crate::replication) async fn await_offsets(
    link: &Link,
    group: &str,
    position: impl Fn(&TopicPartition) -> Option<i64>,
) -> bool {
    if !link.has_manifests || !Rule::WholeOffsets.holds() {
        return true;
    }
    let is_source = |manifest: &Manifest| {
        let mut offsets = manifest.offsets.get(group).into_iter().flatten();
        offsets.any(|(log, offset, _)| position(log) == Some(Position::from_client(*offset).number))
    };
    let (mut sources, count) = link.commits_after(link.journal.round.borrow().commits);
    sources.retain(|manifest| is_source(manifest));
    link.journal.read(|journal| {
        let withheld = journal.withheld.iter().filter(|commit| is_source(&commit.manifest));
        sources.extend(withheld.map(|commit| Arc::new(commit.manifest.clone())));
    });
    let are_whole = |journal: &Journal, round: &Round| {
        let is_whole = |manifest: &Manifest| {
            round.commits >= count && journal.withheld.iter().all(|commit| commit.manifest != *manifest)
        };
        round.has_failed || sources.iter().all(|manifest| is_whole(manifest))
    };
    // A busy group always has a new commit, so this has to outlast two seals on a distant standby.
    wait(link, 4 * IDLE, are_whole).await
}

async fn wait(link: &Link, patience: Duration, is_met: impl Fn(&Journal, &Round) -> bool) -> bool {
    let shared = &link.journal;
    let is_met = |journal: &Journal| is_met(journal, &shared.round.borrow());
    if shared.read(is_met) {
        return true;
    }
    shared.due.notify_one();
    timeout(patience, shared.until(is_met)).await.is_ok()
}
