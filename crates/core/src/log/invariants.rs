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

#[cfg(test)]
mod tests {
    use crate::log::{ChainSwitch, ClusterId, Log, Logs};

    fn logs(log: Option<Log>) -> Logs {
        let mut logs = Logs::default();
        log.into_iter().for_each(|log| logs.set("orders".into(), [log].into()));
        logs
    }

    #[test]
    fn a_switch_may_neither_lose_a_log_nor_leave_it_behind_nor_reuse_its_offsets() {
        let log = |text: &str| Some(text.parse::<Log>().expect("a log"));
        for (end, after, expected) in [
            (Some(20), log("100:1:0:20;120:1:20:"), None),
            (None, log("100:1:0:"), None),
            (None, None, Some("it is missing")),
            (None, log("100:0:0:"), Some("it is not open on the new cluster")),
            (None, log("99:1:0:"), Some("it would give offsets a second time")),
            (Some(20), log("100:1:0:19;119:1:19:"), Some("it would give offsets a second time")),
        ] {
            let mut switch = ChainSwitch { to: ClusterId(1), ..ChainSwitch::default() };
            end.into_iter().for_each(|end| switch.exact.set(&"orders".into(), 0, end));

            let found = switch.check(&logs(log("100:0:0:")), &logs(after.clone()));

            let text = found.err().map(|broken| broken.to_string());
            assert_eq!(text.as_ref().and_then(|text| text.rsplit(": ").next()), expected, "{after:?}");
        }
    }
}
