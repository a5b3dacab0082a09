//! Events of Kafka clients on their way to the audit log: sessions note them, and the control plane takes and writes them.
//!
//! A session never waits for the disk, and a flood of events costs it one atomic addition for each.

use crate::limits;
use serde_json::Value;
use std::{
    net::IpAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

/// The events of one virtual cluster. Each kind has its own queue, so that a flood of one kind hides no other.
#[derive(Debug, Default)]
pub struct Events {
    /// Logins that failed, and client certificates that were refused.
    pub failed_logins: Queue<Refused, { limits::AUDIT_CLIENT_REFUSALS }>,
    /// Rights that clients lacked.
    pub denials: Queue<Refused, { limits::AUDIT_CLIENT_REFUSALS }>,
    /// Limits that clients have changed with AlterClientQuotas. One request always fits.
    pub quota_changes: Queue<QuotaChange, { limits::TRAFFIC_RULES }>,
}

/// A failed login or a denied request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Refused {
    /// With its type. `None`: the client has named no known user. Other names are never kept, because they may be passwords.
    pub principal: Option<Arc<str>>,
    /// The client id; `None`: the client has sent none.
    pub client_id: Option<Arc<str>>,
    /// The client's address.
    pub host: IpAddr,
    /// The reason, without a secret.
    pub why: String,
}

/// A limit that a client has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuotaChange {
    /// The client, with its type.
    pub principal: Arc<str>,
    /// The client's address.
    pub host: IpAddr,
    /// The former limit, as a command.
    pub before: Value,
    /// The new limit, as a command.
    pub after: Value,
}

/// Keeps the first `MOST` events after each [`take`](Self::take), and only counts the others.
#[derive(Debug)]
pub struct Queue<T, const MOST: usize> {
    noted: AtomicUsize,
    events: Mutex<Vec<T>>,
}

impl<T, const MOST: usize> Default for Queue<T, MOST> {
    fn default() -> Self {
        Self { noted: AtomicUsize::new(0), events: Mutex::default() }
    }
}

impl<T, const MOST: usize> Queue<T, MOST> {
    /// Notes an event. Without room it takes no lock, and does not call `event`.
    pub fn note(&self, event: impl FnOnce() -> T) {
        if self.noted.fetch_add(1, Ordering::Relaxed) < MOST {
            let event = event();
            self.events.lock().unwrap_or_else(PoisonError::into_inner).push(event);
        }
    }

    /// Takes the events that were kept, and the number of those that found no room.
    pub fn take(&self) -> (Vec<T>, usize) {
        let mut events = self.events.lock().unwrap_or_else(PoisonError::into_inner);
        (std::mem::take(&mut *events), self.noted.swap(0, Ordering::Relaxed).saturating_sub(MOST))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_without_room_are_counted_and_not_made() {
        let queue = Queue::<u8, 2>::default();
        queue.note(|| 1);
        queue.note(|| 2);
        queue.note(|| panic!("there is no room"));
        assert_eq!(queue.take(), (vec![1, 2], 1));
        queue.note(|| 3);
        assert_eq!(queue.take(), (vec![3], 0));
    }
}
