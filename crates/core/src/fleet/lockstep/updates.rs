//! The changes of this instance's tables on their way to its peers, and the connections that wait for them.

use crate::Now;
use serde::{Deserialize, Serialize};
use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    task::{Poll, Waker},
};

/// A table that all instances have.
pub trait Replica: Send + Sync {
    /// From now on its changes go here.
    fn connect(&self, outlet: Outlet);

    /// Applies a change of this process. It may be a repeated one, or one of a later release.
    fn merge(&self, change: &str, from: u64, now: Now);

    /// Announces all that it has, for a peer that may lack some of it.
    fn announce_all(&self, _now: Now) {}

    /// Drops what may be outdated.
    fn forget(&self, _scope: Scope) {}

    /// This process has left the fleet.
    fn release(&self, _process: u64) {}
}

/// Whose knowledge is outdated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// That of this instance. Peers still know better.
    Instance,
    /// That of all.
    Fleet,
}

/// Whether an instance knows what the others know.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Pace {
    /// It gets the tables of its peers, and serves no transaction meanwhile.
    #[default]
    CatchingUp,
    /// Transactions and resets by client id work as on one instance.
    InStep,
    /// Some instances do not reach each other. They work as in a fleet without `peer_listen`.
    OutOfStep,
}

/// The name of a table, and a change in that table's own format.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Update(pub(super) Arc<str>, pub(super) Arc<str>);

/// Updates are numbered from 1.
#[derive(Debug, Default)]
pub struct Updates {
    /// Grows, under the lock, whenever earlier decisions may rest on outdated tables.
    period: AtomicU64,
    queue: Mutex<Queue>,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    pace: Pace,
    /// All peers have the updates up to this one.
    pub(super) confirmed: u64,
    /// Those after it. Their connections wait, and a silent peer is given up, which bounds them.
    pub(super) unconfirmed: VecDeque<Update>,
    pub(super) has_peers: bool,
    /// The last update that concerns all producers.
    floor: u64,
    connections: Vec<Waker>,
    links: Vec<Waker>,
}

/// Where one table announces its changes.
#[derive(Debug, Clone)]
pub struct Outlet {
    pub(super) updates: Arc<Updates>,
    pub(super) table: Arc<str>,
    /// The id of this process.
    pub(crate) process: u64,
}

/// What a connection waits for before it sends anything.
#[derive(Debug, Clone, Copy)]
pub struct Awaited {
    number: u64,
    period: u64,
}

impl Updates {
    /// Stands for the newest update.
    pub const ALL: u64 = u64::MAX;

    pub(super) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A connection reads this before it looks at any table.
    pub fn period(&self) -> u64 {
        self.period.load(SeqCst)
    }

    /// Whether this instance knows what the others know.
    pub fn pace(&self) -> Pace {
        self.queue().pace
    }

    /// The wait for an update, after a decision in this period. It includes an `earlier` wait.
    pub fn awaited(&self, number: u64, period: u64, earlier: Option<Awaited>) -> Awaited {
        let queue = self.queue();
        let number = number.clamp(queue.floor, queue.head());
        earlier.map_or(Awaited { number, period }, |of| Awaited { number: number.max(of.number), ..of })
    }

    /// Ready with true when all peers have the update. With false the decision is void, and nothing of it may be sent.
    pub fn poll(&self, awaited: Awaited, waker: &Waker) -> Poll<bool> {
        let mut queue = self.queue();
        if awaited.period != self.period() || queue.pace == Pace::CatchingUp {
            Poll::Ready(false)
        } else if awaited.number <= queue.confirmed {
            Poll::Ready(true)
        } else {
            queue.connections.push(waker.clone());
            Poll::Pending
        }
    }

    /// Voids all decisions that still wait.
    pub(super) fn begin_period(&self, pace: Pace) {
        let mut queue = self.queue();
        queue.pace = pace;
        self.period.fetch_add(1, SeqCst);
        queue.connections.drain(..).for_each(Waker::wake);
    }
}

impl Queue {
    pub(super) fn head(&self) -> u64 {
        self.confirmed + self.unconfirmed.len() as u64
    }

    /// All peers have the updates up to this one; `None`: there is no peer.
    pub(super) fn confirm(&mut self, least: Option<u64>) {
        self.has_peers = least.is_some();
        while least.is_none_or(|least| self.confirmed < least) && self.unconfirmed.pop_front().is_some() {
            self.confirmed += 1;
        }
        self.connections.drain(..).for_each(Waker::wake);
    }

    pub(super) fn park_link(&mut self, waker: &Waker) {
        if !self.links.iter().any(|known| known.will_wake(waker)) {
            self.links.push(waker.clone());
        }
    }

    pub(super) fn wake_links(&mut self) {
        self.links.drain(..).for_each(Waker::wake);
    }
}

impl Outlet {
    /// Sends a change to all peers, and returns its number. The caller holds the lock of its table, so changes keep their order.
    pub(crate) fn announce(&self, change: &impl Serialize) -> u64 {
        let text = serde_json::to_string(change);
        debug_assert!(text.is_ok(), "{text:?}");
        let mut queue = self.updates.queue();
        if queue.has_peers {
            queue.unconfirmed.push_back(Update(self.table.clone(), text.unwrap_or_default().into()));
            queue.wake_links();
        } else {
            queue.confirmed += 1;
        }
        queue.head()
    }

    /// Announces a change that every later request of a transaction waits for.
    pub(crate) fn announce_for_all(&self, change: &impl Serialize) {
        let number = self.announce(change);
        let mut queue = self.updates.queue();
        queue.floor = queue.floor.max(number);
    }

    /// Whether all peers have an update.
    pub(crate) fn is_confirmed(&self, number: u64) -> bool {
        number <= self.updates.queue().confirmed
    }

    /// Whether requests may have passed other instances without a trace in the table.
    pub(crate) fn is_out_of_step(&self) -> bool {
        self.updates.pace() == Pace::OutOfStep
    }
}
