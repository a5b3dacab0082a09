//! The wake list: it wakes all connections for a new snapshot or a shutdown, and reminds those that wait for a broker.
//!
//! A connection registers its waker once, and reads a few atomics in each round. Waiting for each event separately
//! would cost several locks in each wait.

use pointsman_core::snapshot::Snapshot;
use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::Waker,
    time::Duration,
};
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

/// Time between two [reminders](WakeList::remind).
pub(crate) const REMINDER: Duration = Duration::from_secs(1);

/// The wakers of all connections, and the state of the shutdown.
#[derive(Debug, Default)]
pub(crate) struct WakeList {
    next: AtomicU64,
    entries: Mutex<HashMap<u64, Entry>>,
    stopping: AtomicBool,
    aborting: AtomicBool,
}

#[derive(Debug)]
struct Entry {
    waker: Waker,
    wants_reminder: Arc<AtomicBool>,
}

impl WakeList {
    /// Wakes the connections for each event until `abort`. It must run as long as there are connections.
    pub(crate) async fn run(
        self: Arc<Self>,
        mut snapshots: watch::Receiver<Arc<Snapshot>>,
        stop: CancellationToken,
        abort: CancellationToken,
    ) {
        let mut published = true;
        while !abort.is_cancelled() {
            let stopping = self.stopping.load(Ordering::Acquire);
            tokio::select! {
                changed = snapshots.changed(), if published => {
                    snapshots.mark_unchanged();
                    published = changed.is_ok();
                    // Without a control plane the process can only shut down.
                    if !published {
                        self.stopping.store(true, Ordering::Release);
                    }
                }
                () = stop.cancelled(), if !stopping => self.stopping.store(true, Ordering::Release),
                () = abort.cancelled() => self.aborting.store(true, Ordering::Release),
            }
            self.entries().values().for_each(|entry| entry.waker.wake_by_ref());
        }
    }

    /// Wakes the connections that have asked for it, for ever. So a wait that nearly always ends soon needs no timer.
    pub(crate) async fn remind(self: Arc<Self>) {
        loop {
            sleep(REMINDER).await;
            for entry in self.entries().values().filter(|entry| entry.wants_reminder.load(Ordering::Relaxed))
            {
                entry.waker.wake_by_ref();
            }
        }
    }

    /// Adds a connection.
    pub(crate) fn subscribe(self: &Arc<Self>) -> Subscription {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        Subscription { wake_list: self.clone(), number, waker: None, wants_reminder: Arc::default() }
    }

    fn entries(&self) -> MutexGuard<'_, HashMap<u64, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The entry of one connection. It is removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Subscription {
    wake_list: Arc<WakeList>,
    number: u64,
    /// The registered waker.
    waker: Option<Waker>,
    wants_reminder: Arc<AtomicBool>,
}

impl Subscription {
    /// Registers the waker of the task. Call this before you check for events, so that none is missed.
    pub(crate) fn listen(&mut self, waker: &Waker) {
        if self.waker.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            let entry = Entry { waker: waker.clone(), wants_reminder: self.wants_reminder.clone() };
            self.wake_list.entries().insert(self.number, entry);
            self.waker = Some(waker.clone());
        }
    }

    /// While this is set, the task is woken after each [`REMINDER`].
    #[inline]
    pub(crate) fn set_reminder(&self, is_wanted: bool) {
        self.wants_reminder.store(is_wanted, Ordering::Relaxed);
    }

    /// The process shuts down: begin nothing new.
    pub(crate) fn is_stopping(&self) -> bool {
        self.wake_list.stopping.load(Ordering::Acquire)
    }

    /// The deadline of the shutdown has passed.
    pub(crate) fn is_aborting(&self) -> bool {
        self.wake_list.aborting.load(Ordering::Acquire)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.wake_list.entries().remove(&self.number);
    }
}
