//! The checkpoints of clean copies that a release without jobs has left unfinished. Each is a committed offset on the cluster.

use super::site::Site;
use crate::kafka::{
    Fault,
    admin::groups::{Commit, Commits},
};
use pointsman_core::{TopicPartition, access::reserved::COPY_GROUP};
use serde::Deserialize;
use std::{collections::BTreeMap, ops::Range};

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Checkpoint {
    /// The settings that the topic gets back at the end; `None`: it has no override.
    pub(super) restore: BTreeMap<String, Option<String>>,
    /// The offsets of the copy, once it is whole.
    pub(super) copy: Option<Range<i64>>,
}

pub(super) type Checkpoints = BTreeMap<TopicPartition, Checkpoint>;

/// Those of all unfinished copies.
pub(super) async fn load(site: &mut Site<'_>) -> Result<Checkpoints, Fault> {
    site.committed(COPY_GROUP).await.map(parse)
}

pub(super) fn parse(commits: Commits) -> Checkpoints {
    commits
        .into_iter()
        .filter_map(|(log, commit)| Some((log, serde_json::from_str(&commit.metadata).ok()?)))
        .collect()
}

/// Voids them, once a job has their content.
pub(super) async fn clear(site: &mut Site<'_>, all: &Checkpoints) -> Result<(), Fault> {
    let void = |log: &TopicPartition| (log.clone(), Commit { offset: 0, metadata: "null".into() });
    if all.is_empty() { Ok(()) } else { site.commit(COPY_GROUP, &all.keys().map(void).collect()).await }
}
