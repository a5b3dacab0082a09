//! What a step of `pointsman leave` is asked to do, and what it reports.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

/// A step towards direct clients. Each can be repeated.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "LeaveOrder")]
pub(crate) struct Order {
    /// Only report.
    pub(crate) dry_run: bool,
    /// Give the named topics a clean copy where they need one. Their applications must be stopped.
    pub(crate) clean: bool,
    /// End the clean copies of the named topics with the partitions that they have begun. The step does nothing else.
    pub(crate) cancel: bool,
    /// Finish a clean copy although the topic has lost records since it began, or give up one that is cancelled or cannot go on after a forced switch.
    pub(crate) accept_loss: bool,
    /// The attempt that this step continues by itself. It makes no copy if that one has ended.
    #[serde(skip)]
    pub(crate) resumes: Option<u64>,
    /// Only these topics; default: all.
    pub(crate) topics: BTreeSet<Arc<str>>,
    /// Only these groups, and the topics in which they have committed; default: all.
    pub(crate) groups: BTreeSet<Arc<str>>,
}

/// What direct clients find after the step.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
#[schemars(rename = "LeaveReport")]
pub(crate) struct Report {
    /// The id of the step.
    pub(crate) id: u64,
    pub(crate) state: Outcome,
    pub(crate) topics: Vec<TopicReport>,
    pub(crate) groups: Vec<GroupReport>,
    /// The records that clean copies have got so far.
    pub(crate) copied_records: u64,
    pub(crate) warnings: Vec<String>,
    /// Why it has failed.
    pub(crate) error: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub(crate) enum Outcome {
    #[default]
    Running,
    Ready,
    NotReady,
    Failed,
}

#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
#[schemars(rename = "LeaveTopic")]
pub(crate) struct TopicReport {
    pub(super) topic: Arc<str>,
    /// The cluster that direct clients connect to.
    pub(super) cluster: Arc<str>,
    pub(super) state: TopicState,
    /// Whether direct readers see the offsets that clients of Pointsman have stored. A clean copy changes them.
    pub(super) same_offsets: bool,
    /// Tombstones that only take an offset.
    pub(super) fillers: u64,
    /// Offsets that Pointsman hides. Their records are in the log again, or were discarded.
    pub(super) hidden: u64,
    /// What to do first.
    pub(super) reason: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub(super) enum TopicState {
    Fit,
    NeedsCopy,
    #[default]
    Blocked,
}

#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(rename = "LeaveGroup")]
pub(crate) struct GroupReport {
    pub(super) group: Arc<str>,
    pub(super) cluster: Arc<str>,
    pub(super) state: GroupState,
    /// Whether its commits have the same offsets there as through Pointsman.
    pub(super) same_offsets: bool,
    /// The topics that are blocked, or in which fillers or hidden records lie ahead of it.
    pub(super) unfit_topics: BTreeSet<Arc<str>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub(super) enum GroupState {
    Ready,
    Running,
    Unprepared,
    Blocked,
}

impl Report {
    /// Ends it with its verdict. For named groups only what lies ahead of them counts.
    pub(crate) fn end(&mut self, order: &Order, result: Result<(), String>) {
        let is_ready = match order.groups.is_empty() {
            true => self.topics.iter().all(|topic| topic.state == TopicState::Fit),
            false => self.groups.iter().all(|group| group.state == GroupState::Ready),
        };
        self.state = match result {
            Ok(()) if is_ready => Outcome::Ready,
            Ok(()) => Outcome::NotReady,
            Err(_) => Outcome::Failed,
        };
        self.error = result.err();
    }
}
