//! The permit to serve clients. The control plane extends it, and each connection checks it before it moves bytes.
//!
//! It ends by itself. So a process that was paused serves nobody, whichever of its threads wakes up first.

use super::lockstep::Updates;
use crate::Now;
use crate::limits::LOST_LEASE;
use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
};

/// The permit of one instance. It begins expired.
#[derive(Debug, Default)]
pub struct Permit {
    /// Its end, in microseconds of boot time.
    until: AtomicU64,
    period: AtomicU64,
    /// The latest end that it has had.
    latest: AtomicU64,
    losses: AtomicU64,
    refuses: AtomicBool,
    /// Clients are to use other instances. The permit goes on, and with it the copies that this instance can make.
    is_aside: AtomicBool,
    /// With peers: what they must have before a connection sends its results.
    pub updates: OnceLock<Arc<Updates>>,
}

/// What a connection may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Permission {
    /// Serve. The number grows after each gap in the permit: acknowledgements from before a gap must not be sent.
    Serve(u64),
    /// Move no bytes. A snapshot is published when that changes.
    Wait,
    /// Close.
    Refuse,
}

impl Permit {
    /// The permission at this boot time.
    pub fn at(&self, now: Now) -> Permission {
        if micros(now) < self.until.load(SeqCst) {
            Permission::Serve(self.period.load(SeqCst))
        } else if self.refuses.load(SeqCst) {
            Permission::Refuse
        } else {
            Permission::Wait
        }
    }

    /// The same for a client's connection.
    #[inline]
    pub fn for_clients(&self, now: Now) -> Permission {
        if self.is_aside() { Permission::Refuse } else { self.at(now) }
    }

    /// Whether clients are refused because other instances can serve them.
    #[inline]
    pub fn is_aside(&self) -> bool {
        self.is_aside.load(SeqCst)
    }

    /// Begins or ends to refuse clients that other instances can serve. Returns whether that has changed.
    pub fn set_aside(&self, is_aside: bool) -> bool {
        self.is_aside.swap(is_aside, SeqCst) != is_aside
    }

    /// How many gaps were longer than [`LOST_LEASE`].
    pub fn losses(&self) -> u64 {
        self.losses.load(SeqCst)
    }

    /// Moves the end of the permit, and says whether clients are refused after it. Returns whether connections may wait for that.
    pub fn set(&self, until: Now, refuses: bool, clock: impl Fn() -> Now) -> bool {
        let (before, until) = (self.until.load(SeqCst), micros(until));
        let has_gap = || until > before && micros(clock()) >= before;
        let latest = self.latest.fetch_max(until, SeqCst);
        if has_gap() {
            let is_lost =
                (1..until).contains(&latest) && micros(clock()) >= latest.saturating_add(micros(LOST_LEASE));
            self.losses.fetch_add(is_lost.into(), SeqCst);
            self.period.fetch_add(1, SeqCst);
        }
        self.until.store(until, SeqCst);
        // The clock is read again: the permit may have ended just before it was extended.
        (self.refuses.swap(refuses, SeqCst) != refuses) | has_gap()
    }
}

fn micros(time: Now) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
