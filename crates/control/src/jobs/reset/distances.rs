//! The figures of a reset, in records. Offsets also count the gaps that switches leave in a log.

use pointsman_core::{
    log::Position,
    snapshot::{OneLog, VirtualCluster},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

/// What a reset means for one partition.
#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
pub(crate) struct Figures {
    /// Records from the target to the committed offset; `None`: the position before the reset is not known.
    read_again: Option<i64>,
    /// Records from the committed offset to the target.
    skipped: Option<i64>,
    /// Records from the target to the end.
    lag_after: i64,
}

/// Measures in the logs of a virtual cluster.
pub(super) struct Distances<'a> {
    of: &'a VirtualCluster,
}

impl<'a> Distances<'a> {
    pub(super) fn new(of: &'a VirtualCluster) -> Self {
        Self { of }
    }

    pub(super) fn figures(
        &self,
        (topic, index): (&str, i32),
        committed: Option<i64>,
        target: i64,
        end: i64,
    ) -> Figures {
        let log = self.logs(topic).and_then(|all| Some((all, all.logs.get(topic, index)?)));
        let between = |from: i64, to: i64| match log {
            Some((all, log)) => log.records(number(from)..number(to), |on| all.start(on, topic, index)),
            None => to.saturating_sub(from).max(0),
        };
        Figures {
            read_again: committed.map(|committed| between(target, committed)),
            skipped: committed.map(|committed| between(committed, target)),
            lag_after: between(target, end),
        }
    }

    /// The offset that lies so many records after another one; `None`: the log has no gaps.
    pub(super) fn shifted(&self, (topic, index): (&str, i32), offset: i64, by: i64) -> Option<i64> {
        let all = self.logs(topic)?;
        Some(all.logs.get(topic, index)?.shifted(number(offset), by, |on| all.start(on, topic, index)))
    }

    fn logs(&self, topic: &str) -> Option<&Arc<OneLog>> {
        self.of.chain(self.of.chain_of(topic)?).logs()
    }
}

fn number(offset: i64) -> i64 {
    Position::from_client(offset).number
}
