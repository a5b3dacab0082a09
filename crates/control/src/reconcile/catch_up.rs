//! Whether a replica of the active cluster has every record, while the fence of a planned switch holds traffic.
//!
//! It compares end offsets. It copies nothing, and trusts that logs with the same end have the same records.

use super::cluster::ClusterMonitor;
use crate::{kafka::client::asker::Asker, state::chain_id::ChainId};
use pointsman_core::cluster::{LogEndOffsets, LogOffsets};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout_at};

/// Time between two comparisons.
const INTERVAL: Duration = Duration::from_millis(25);
/// How long the logs of the old cluster must not have grown beyond the copy. Requests that were in flight to it arrive meanwhile, and the copy goes on.
const QUIET: Duration = Duration::from_millis(100);
/// Least number of polls in that time, however long each takes.
const CERTAIN: usize = 3;

/// The two clusters of a planned switch.
pub(super) struct CatchUp {
    from: Side,
    to: Side,
    patience: Duration,
}

struct Side {
    name: Arc<str>,
    ends: Arc<LogEndOffsets>,
    asker: Asker,
}

/// The polls since the old cluster last got records that the copy lacked. Others may write to it directly, so it may never stand still.
#[derive(Default)]
struct Quiet {
    /// Of the old cluster, at the last poll.
    ends: LogOffsets,
    /// The end of the first of these polls.
    since: Option<Instant>,
    polls: usize,
}

impl Quiet {
    /// Takes a poll with its start and its end. Returns whether the switch can go on.
    fn note(&mut self, ends: LogOffsets, is_copied: bool, [begun, ended]: [Instant; 2]) -> bool {
        if ends != self.ends && !is_copied {
            *self = Self::default();
        }
        (self.ends, self.polls) = (ends, self.polls + 1);
        let since = *self.since.get_or_insert(ended);
        is_copied && self.polls >= CERTAIN && begun >= since + QUIET
    }
}

impl Side {
    fn of(cluster: &ClusterMonitor) -> Self {
        let (name, ends) = (cluster.config.name.clone(), cluster.shared.ends.clone());
        Self { name, ends, asker: cluster.poller.asker() }
    }

    /// Polls every broker. Returns whether all of them have answered.
    async fn poll(&self) -> bool {
        let before = self.ends.polled();
        self.asker.poll().await;
        self.ends.polled() != before
    }
}

impl CatchUp {
    pub(super) fn new([from, to]: [&ClusterMonitor; 2], patience: Duration) -> Self {
        Self { from: Side::of(from), to: Side::of(to), patience }
    }

    /// Waits until the old cluster is quiet, and both have the same end offsets. Returns whether that was in time.
    pub(super) async fn reached(&self, chain: &ChainId) -> bool {
        let begun = Instant::now();
        let mut missing = None;
        let equal = async {
            let mut quiet = Quiet::default();
            loop {
                let asked = Instant::now();
                let (from, to) = tokio::join!(self.from.poll(), self.to.poll());
                let ends = (from && to).then(|| self.from.ends.all());
                missing = ends.as_ref().map(|ends| ends.distance(&self.to.ends.all()));
                if ends.is_some_and(|ends| quiet.note(ends, missing == Some(0), [asked, Instant::now()])) {
                    break;
                }
                sleep(INTERVAL).await;
            }
        };
        let in_time = timeout_at(begun + self.patience, equal).await.is_ok();
        let (virtual_cluster, from, to) = (chain.name(), &*self.from.name, &*self.to.name);
        if in_time {
            tracing::info!(
                virtual_cluster,
                from,
                to,
                "both clusters have the same end offsets after {:?}",
                begun.elapsed()
            );
        } else {
            let what = match missing {
                Some(records) => format!("{to} and {from} differ by about {records} records"),
                None => "not every broker reported its end offsets".into(),
            };
            tracing::error!(
                virtual_cluster,
                "the switch was cancelled after {:?}: {what}; check the replication, or force the switch and lose these records",
                self.patience
            );
        }
        in_time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each poll: its start and its end in milliseconds, and the ends of the old and the new log. Returns the first that ends the wait.
    fn last_poll(polls: &[(u64, u64, i64, i64)]) -> Option<usize> {
        let (mut quiet, zero) = (Quiet::default(), Instant::now());
        polls.iter().position(|&(begun, ended, old, new)| {
            let mut ends = LogOffsets::default();
            ends.set(&"orders".into(), 0, old);
            quiet.note(ends, old == new, [begun, ended].map(|ms| zero + Duration::from_millis(ms)))
        })
    }

    #[test]
    fn a_switch_waits_for_the_copy_and_for_three_polls_and_100_ms_after_the_last_record() {
        assert_eq!(last_poll(&[(0, 5, 7, 7), (30, 35, 7, 7), (100, 110, 7, 7), (135, 140, 7, 7)]), Some(3));
        assert_eq!(last_poll(&[(0, 200, 7, 7), (400, 600, 7, 7), (625, 800, 7, 7)]), Some(2), "slow polls");
        let slow_copy = [(0, 5, 7, 1), (60, 65, 7, 3), (120, 125, 7, 6), (150, 155, 7, 7)];
        assert_eq!(last_poll(&slow_copy), Some(3));
        let late_record =
            [(0, 5, 7, 7), (110, 115, 8, 7), (140, 145, 8, 8), (170, 175, 8, 8), (215, 220, 8, 8)];
        assert_eq!(last_poll(&late_record), Some(4));
        assert_eq!(last_poll(&[(0, 5, 7, 7), (60, 65, 8, 8), (120, 125, 9, 9)]), Some(2), "a direct writer");
    }
}
