//! The snapshots that client connections use. A switch waits until none of them uses an old one.

use pointsman_core::{Now, fleet::Permit, observe::metrics::CloseReason, session::Close};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::sync::Notify;

/// The number of client connections by virtual cluster and adopted generation.
#[derive(Debug, Default)]
pub struct Generations {
    counts: Mutex<BTreeMap<(Arc<str>, u64), usize>>,
    changed: Notify,
}

/// The permit of an instance in a fleet, with the clock that it is measured by.
pub type TimedPermit = (Arc<Permit>, fn() -> Now);

/// The end of a connection whose instance has no permit.
pub(crate) fn no_permit() -> Close {
    Close { reason: CloseReason::NoCluster, detail: "this instance has no lease in etcd".into() }
}

/// The end of a connection whose instance leaves its clients to the others.
pub(crate) fn stepped_aside() -> Close {
    let detail = "this instance is cut off from a cluster, and another instance can serve the client";
    Close { reason: CloseReason::SteppedAside, detail: detail.into() }
}

/// The entry of one connection. It is removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Mark {
    generations: Arc<Generations>,
    at: (Arc<str>, u64),
}

impl Generations {
    /// Waits until no connection of the virtual cluster uses a snapshot older than `generation`.
    pub async fn passed(&self, virtual_cluster: &str, generation: u64) {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if self.oldest(virtual_cluster).is_none_or(|oldest| oldest >= generation) {
                return;
            }
            changed.await;
        }
    }

    pub(crate) fn mark(self: &Arc<Self>, virtual_cluster: &Arc<str>, generation: u64) -> Mark {
        let at = (virtual_cluster.clone(), generation);
        self.count(&at, true);
        Mark { generations: self.clone(), at }
    }

    fn oldest(&self, virtual_cluster: &str) -> Option<u64> {
        let counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        counts.keys().find(|(name, _)| **name == *virtual_cluster).map(|(_, generation)| *generation)
    }

    fn count(&self, at: &(Arc<str>, u64), enter: bool) {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(at.clone()).or_default();
        *count = if enter { *count + 1 } else { count.saturating_sub(1) };
        if *count == 0 {
            counts.remove(at);
        }
        drop(counts);
        if !enter {
            self.changed.notify_waiters();
        }
    }
}

impl Mark {
    /// The connection has adopted a newer snapshot, and has sent all responses that are older.
    pub(crate) fn advance(&mut self, generation: u64) {
        if generation != self.at.1 {
            let next = (self.at.0.clone(), generation);
            self.generations.count(&next, true);
            self.generations.count(&self.at, false);
            self.at = next;
        }
    }
}

impl Drop for Mark {
    fn drop(&mut self) {
        self.generations.count(&self.at, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Poll;

    #[tokio::test]
    async fn a_fence_is_passed_when_the_last_old_connection_of_its_virtual_cluster_has_moved_or_gone() {
        let generations = Arc::new(Generations::default());
        let (main, other) = ("main".into(), "other".into());
        let (mut moving, leaving) = (generations.mark(&main, 1), generations.mark(&main, 1));
        let _stuck = generations.mark(&other, 1);
        let passed = generations.passed("main", 2);
        tokio::pin!(passed);
        assert_eq!(futures_poll(passed.as_mut()).await, Poll::Pending);
        moving.advance(2);
        assert_eq!(futures_poll(passed.as_mut()).await, Poll::Pending);
        drop(leaving);
        assert_eq!(futures_poll(passed.as_mut()).await, Poll::Ready(()));
    }

    async fn futures_poll<F: Future>(mut future: std::pin::Pin<&mut F>) -> Poll<F::Output> {
        std::future::poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx))).await
    }
}
