//! `replication: asynchronous`: one copier for each standby of a chain (`docs/decisions/0037-replication.md`).
//!
//! | file | task |
//! | --- | --- |
//! | `survey.rs` | finds out where the copy of a partition continues, and has its places stored. `topics.rs` prepares its topic |
//! | `lane.rs` | copies the partitions of one pair of brokers. After any error a partition goes back to the survey |
//! | `late.rs` | delivers the records that a failover has left on the standby |
//! | `commits.rs` | copies committed offsets |
//! | `lag.rs` | says how far the copy is |
//!
//! A copier passes no session, and changes no log: it asks the reconcile loop for that.

mod brokers;
mod commits;
mod lag;
mod lane;
mod late;
mod link;
mod survey;
mod topics;

pub(crate) use link::{Around, Change, Hold, Request, Side, View};

use link::Link;
use pointsman_core::{cluster::Cluster, cluster::LogOffsets, limits::ENDS_WAIT};
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// The tasks that keep one standby up to date. They end when this is dropped.
pub(crate) struct Copier(Arc<Link>);

impl Copier {
    pub(crate) fn start(source: Side, target: Side, around: Around) -> Self {
        let link = Arc::new(Link::new(source, target, around));
        let tasks = &link.around.tasks;
        tasks.spawn(Box::pin(survey::run(link.clone())));
        tasks.spawn(Box::pin(late::run(link.clone())));
        tasks.spawn(Box::pin(commits::run(link.clone())));
        tasks.spawn(lag::run(link.clone()));
        Self(link)
    }

    /// The active cluster and the standby.
    pub(crate) fn clusters(&self) -> [&Arc<Cluster>; 2] {
        [&self.0.source.cluster, &self.0.target.cluster]
    }

    /// Whether a planned switch would have to wait only briefly.
    pub(crate) fn is_ready(&self) -> bool {
        self.0.progress.borrow().is_ready
    }

    /// Waits until the standby has all records. Nobody may write meanwhile. The error says what it lacks.
    pub(crate) fn caught_up(
        &self,
        patience: Duration,
    ) -> impl Future<Output = Result<(), String>> + Send + use<> {
        lag::caught_up(self.0.clone(), patience)
    }

    /// Ends the copy when its writes are answered. Returns where the standby's logs end, as far as that is known.
    pub(crate) fn close(self) -> impl Future<Output = LogOffsets> + Send + use<> {
        self.0.writes.close();
        async move {
            let Self(link) = &self;
            if timeout(ENDS_WAIT, link.writes.wait()).await.is_err() {
                tracing::warn!(
                    cluster = &*link.target.cluster.name,
                    "copies are still in flight, and the switch goes on; consumers may get their records twice"
                );
            }
            link.around.tasks.stop.cancel();
            let mut ends = timeout(ENDS_WAIT, link.target.asker.present_ends()).await.unwrap_or_default();
            for ((topic, index), partition) in link.partitions().iter() {
                if let (None, Some(cursor)) = (ends.get(topic, *index), partition.cursor) {
                    ends.set(topic, *index, cursor.offset);
                }
            }
            ends
        }
    }
}

impl Drop for Copier {
    fn drop(&mut self) {
        self.0.around.tasks.stop.cancel();
    }
}
