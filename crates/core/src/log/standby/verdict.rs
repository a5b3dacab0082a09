//! The verdict on a copy. Readiness, switches, failbacks, `verify` and the console all take it from here.

use crate::{
    limits::{COPY_READY_COMMITS, COPY_READY_LAG},
    log::Stage,
};
use schemars::JsonSchema;
use serde::Serialize;
use std::time::Duration;

/// What is known of the copy of a partition.
#[derive(Debug, Clone, Copy)]
pub struct Evidence {
    /// As it is stored.
    pub stage: Stage,
    /// Whether a step has ended in something that no retry changes.
    pub needs_operator: bool,
    /// Whether the last step has found identity, start, end and stable offset right, and nothing has failed since.
    pub is_checked: bool,
    /// Whether the standby's settings keep all that those of the active cluster keep.
    pub has_settings: bool,
    /// For how long it has lacked a record.
    pub lag: Duration,
    /// The age of the standby's commits; `None`: it may lack some altogether.
    pub commits_age: Option<Duration>,
}

/// Why a copy is not ready, from the least to the worst. A topic has the worst flaw of its partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Flaw {
    /// The committed offsets on the standby are old or incomplete.
    Commits,
    /// It is 2 s or more behind.
    Lag,
    /// It could not be compared with the active cluster yet.
    Unchecked,
    /// The standby would delete what the active cluster keeps.
    Settings,
    /// The standby has records that are still to be delivered.
    Rejoining,
    /// Its history is being copied.
    FirstCopy,
    /// It needs an operator.
    Stopped,
}

impl Evidence {
    /// `None`: a loss of the active cluster now would keep the promises of the mode.
    pub fn flaw(&self) -> Option<Flaw> {
        let of_stage = match self.stage {
            Stage::Following => None,
            Stage::Absent | Stage::Closed | Stage::FirstCopy => Some(Flaw::FirstCopy),
            Stage::Late(_) | Stage::Void(_) | Stage::Foreign(_) => Some(Flaw::Rejoining),
        };
        let others = [
            (self.needs_operator, Flaw::Stopped),
            (!self.has_settings, Flaw::Settings),
            (!self.is_checked, Flaw::Unchecked),
            (self.lag >= COPY_READY_LAG, Flaw::Lag),
            (self.commits_age.is_none_or(|age| age > COPY_READY_COMMITS), Flaw::Commits),
        ];
        others.into_iter().filter_map(|(is_found, flaw)| is_found.then_some(flaw)).max().max(of_stage)
    }
}

impl Flaw {
    /// Whether the copy is right as far as it goes.
    pub fn is_delay(self) -> bool {
        self <= Self::Lag
    }
}
