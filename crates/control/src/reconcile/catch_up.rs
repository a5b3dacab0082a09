//! Whether a replica of the active cluster has every record, while the fence of a planned switch holds traffic.
//!
//! It compares end offsets. It copies nothing, and trusts that logs with the same end have the same records.

use super::cluster::ClusterMonitor;
use crate::{chain_id::ChainId, offsets::Asker};
use pointsman_core::offsets::LogEndOffsets;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout_at};

/// Time between two comparisons. Requests that were in flight to the old cluster arrive meanwhile, and commits are copied.
const INTERVAL: Duration = Duration::from_millis(50);
/// Comparisons in a row that must find equal ends.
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

    /// Waits until both clusters have the same end offsets. Returns whether that was in time.
    pub(super) async fn reached(&self, chain: &ChainId) -> bool {
        let begun = Instant::now();
        let mut missing = None;
        let equal = async {
            let mut equal = 0;
            loop {
                let (from, to) = tokio::join!(self.from.poll(), self.to.poll());
                missing = (from && to).then(|| self.difference());
                equal = if missing == Some(0) { equal + 1 } else { 0 };
                if equal == CERTAIN {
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

    fn difference(&self) -> u64 {
        let (from, to) = (self.from.ends.all(), self.to.ends.all());
        from.distance(&to)
    }
}
