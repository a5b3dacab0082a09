//! `copy.synchronous.journal`: the tasks that keep a standby's [`Journal`] (`docs/decisions/0053-journal.md`).
//!
//! | file | runs on | task |
//! | --- | --- | --- |
//! | `index.rs` | each instance | follows the index, which raises the marks, and appends notes |
//! | `notes.rs` | each instance | serves the answers that wait for a note |
//! | `writer.rs` | the leader | writes and seals what `source.rs` reads |
//! | `join.rs` | the leader | deals with the transactions that began before answers waited |
//! | `recovery.rs` | the leader | replays the journal at a failover |

mod index;
mod join;
mod notes;
pub(in crate::replication) mod pending;
mod recovery;
mod source;
mod topic;
mod writer;

pub(super) use join::{join, prepare};
pub(crate) use recovery::{Recovered, Recovery};

use super::Standby;
use crate::kafka::Log;
use pointsman_core::log::journal::Journal;
use std::{sync::atomic::AtomicU64, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::timeout,
};

/// The longest wait of a Fetch, and of a task without work.
const IDLE: Duration = Duration::from_millis(250);

/// What the tasks of a copier share of it.
#[derive(Default)]
pub(in crate::replication) struct Shared {
    /// As far as this instance has read it.
    known: watch::Sender<Journal>,
    /// Why it cannot be written.
    pub(super) fault: watch::Sender<Option<String>>,
    /// Wakes the writer.
    due: Notify,
    /// How often the writer was asked for a whole seal, and the last such request that it has served.
    asked: AtomicU64,
    served: watch::Sender<u64>,
}

pub(super) fn start(standby: &Standby) {
    let tasks = &standby.link.around.tasks;
    tasks.spawn(Box::pin(index::follow(standby.clone())));
    tasks.spawn(Box::pin(notes::run(standby.clone())));
    tasks.spawn(Box::pin(writer::run(standby.clone())));
}

impl Shared {
    /// Waits briefly until it has the markers of all transactions before these numbers. A lane must not show a commit that a failover would not know.
    /// Returns the partitions for which it has not.
    pub(in crate::replication) async fn await_markers(&self, ends: &[(Log, i64)]) -> Vec<Log> {
        let lacks = |journal: &Journal, (log, end): &(Log, i64)| {
            journal.tails.get(log).is_none_or(|tail| tail.stable() < *end)
        };
        let _ = timeout(IDLE, self.until(|journal| !ends.iter().any(|end| lacks(journal, end)))).await;
        let known = self.known.borrow();
        ends.iter().filter(|end| lacks(&known, end)).map(|(log, _)| log.clone()).collect()
    }

    async fn until(&self, is_met: impl FnMut(&Journal) -> bool) {
        let mut known = self.known.subscribe();
        drop(known.wait_for(is_met).await);
    }

    fn read<T>(&self, read: impl FnOnce(&Journal) -> T) -> T {
        read(&self.known.borrow())
    }
}
