//! The invariants that logs must satisfy before they are stored.
//!
//! A false alarm would stop a failover, so each of them holds for every log of every release.

use super::{ChainSwitch, Log, Logs};
use std::sync::Arc;

/// A log that must neither be stored nor take effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the log of partition {partition} of topic {topic} breaks an invariant: {violation}")]
pub struct BrokenLog {
    topic: Arc<str>,
    partition: i32,
    violation: Violation,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
enum Violation {
    #[error("no start could read its spans")]
    Malformed,
    #[error("it is missing")]
    Missing,
    #[error("it is not open on the new cluster")]
    OpenElsewhere,
    #[error("it would give offsets a second time")]
    Reused,
}

impl Logs {
    /// Checks that a start could read them. This takes one step for each topic.
    ///
    /// # Errors
    /// The first log that it could not.
    pub fn check(&self) -> Result<(), BrokenLog> {
        let Some((topic, partition)) = self.first_malformed() else { return Ok(()) };
        Err(BrokenLog { topic: topic.clone(), partition, violation: Violation::Malformed })
    }
}

impl ChainSwitch {
    /// Checks the logs that were made for this switch. This takes one step for each partition.
    ///
    /// # Errors
    /// The first log that breaks an invariant.
    pub fn check(&self, before: &Logs, after: &Logs) -> Result<(), BrokenLog> {
        after.check()?;
        let unswitched = Log::new(self.from);
        for (topic, partitions) in self.moved_topics(before) {
            let [old, new] = [before, after].map(|logs| logs.of(&topic).unwrap_or_default());
            let end = self.exact.in_topic(&topic);
            for (partition, at) in (0..).zip(0..partitions) {
                self.check_log(old.get(at).unwrap_or(&unswitched), new.get(at), end(partition))
                    .map_err(|violation| BrokenLog { topic: topic.clone(), partition, violation })?;
            }
        }
        Ok(())
    }

    /// `end`: the exact one on `from`.
    fn check_log(&self, before: &Log, after: Option<&Log>, end: Option<i64>) -> Result<(), Violation> {
        let (old, new) = (before.open(), after.ok_or(Violation::Missing)?.open());
        if self.is_in_place() && old == new {
            return Ok(());
        }
        if new.cluster != self.to {
            return Err(Violation::OpenElsewhere);
        }
        let end = end.filter(|_| old.cluster == self.from && self.to != self.from);
        if new.first < end.map_or(old.first, |end| old.number(end)) { Err(Violation::Reused) } else { Ok(()) }
    }
}
