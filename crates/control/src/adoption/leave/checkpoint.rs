//! How far the clean copy of a partition is. It is a committed offset on the cluster, so any instance can go on.
//!
//! The step that began last owns a topic's checkpoints, and an earlier one ends. Otherwise two instances could each make a copy, and one
//! would delete the originals that the other still reads.

use super::site::Site;
use crate::kafka::{
    Fault,
    admin::groups::{Commit, Commits},
};
use pointsman_core::{TopicPartition, access::reserved::COPY_GROUP};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range};

/// Settings of a topic; `None`: it has no override.
pub(super) type Overrides = BTreeMap<String, Option<String>>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// [`Site::id`] of the step that works on it.
    pub(super) owner: u64,
    /// What the topic gets back at the end.
    pub(super) restore: Overrides,
    /// The offsets of the copy, once it is whole.
    pub(super) copy: Option<Range<i64>>,
}

/// Those of all unfinished copies.
pub(super) async fn load(site: &mut Site<'_>) -> Result<BTreeMap<TopicPartition, Checkpoint>, Fault> {
    site.committed(COPY_GROUP).await.map(parse)
}

pub(super) fn parse(commits: Commits) -> BTreeMap<TopicPartition, Checkpoint> {
    commits
        .into_iter()
        .filter_map(|(log, commit)| Some((log, serde_json::from_str(&commit.metadata).ok()?)))
        .collect()
}

/// Fails if another step has taken over one of these copies.
pub(super) async fn check_owned(site: &mut Site<'_>, logs: &[TopicPartition]) -> Result<(), Fault> {
    let stored = load(site).await?;
    let is_owned = logs.iter().all(|log| stored.get(log).is_some_and(|known| known.owner == site.id));
    is_owned.then_some(()).ok_or_else(|| Fault::lasting("another instance has taken over: let it end"))
}

/// `None` marks a copy as finished.
pub(super) async fn store(
    site: &mut Site<'_>,
    logs: &[TopicPartition],
    checkpoint: impl Fn(&TopicPartition) -> Option<Checkpoint>,
) -> Result<(), Fault> {
    let commit =
        |log: &TopicPartition| Commit { offset: 0, metadata: serde_json::json!(checkpoint(log)).to_string() };
    site.commit(COPY_GROUP, &logs.iter().map(|log| (log.clone(), commit(log))).collect()).await
}
