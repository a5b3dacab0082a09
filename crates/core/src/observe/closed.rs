//! The latest client connections that were closed or refused.
//!
//! Similar ones share an entry with a count, so that one client that retries all the time does not displace the others.

use crate::{
    limits::CLOSED_CONNECTIONS,
    observe::close_reason::{CloseReason, Refusal},
};
use schemars::JsonSchema;
use serde::Serialize;
use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
};

/// Connections of one client that ended for the same reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Closed {
    /// When the last one ended: Unix time in milliseconds.
    pub at_ms: u64,
    /// When the first one ended.
    pub since_ms: u64,
    /// The number of connections.
    pub count: u64,
    /// Whether they were refused at once.
    pub refused: bool,
    /// The address of the client.
    pub client: IpAddr,
    /// The principal of the client, without `User:`.
    pub principal: Option<Arc<str>>,
    /// The slot of the port; `None`: one port stands for all slots.
    pub slot: Option<usize>,
    /// The word in metrics, logs and documentation.
    pub reason: &'static str,
    /// A description of the last one.
    pub detail: String,
    /// The side that caused it: `client`, `cluster` or `pointsman`.
    #[schemars(extend("enum" = ["client", "cluster", "pointsman"]))]
    pub leg: &'static str,
    /// What an operator can do; empty: nothing.
    pub remedy: &'static str,
}

/// The client of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Visitor {
    /// The address of the client.
    pub client: IpAddr,
    /// The principal of the client.
    pub principal: Option<Arc<str>>,
    /// The slot of the port.
    pub slot: Option<usize>,
}

/// The list. If it is full, it drops entries that need no action first, and then the oldest ones.
#[derive(Debug, Default)]
pub struct ClosedList(Mutex<HashMap<(Visitor, &'static str), Closed>>);

impl ClosedList {
    /// Adds a connection that was closed.
    pub fn closed(&self, visitor: Visitor, reason: CloseReason, detail: &str, now_ms: u64) {
        let (word, leg, remedy) = (reason.word(), reason.leg(), reason.remedy());
        self.note(visitor, [word, leg, remedy], detail, false, now_ms);
    }

    /// Adds a connection that was refused.
    pub fn refused(&self, visitor: Visitor, why: Refusal, now_ms: u64) {
        self.note(visitor, [why.word(), "pointsman", why.remedy()], "a limit is reached", true, now_ms);
    }

    fn note(
        &self,
        visitor: Visitor,
        [reason, leg, remedy]: [&'static str; 3],
        detail: &str,
        refused: bool,
        now_ms: u64,
    ) {
        let mut list = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (visitor, reason);
        if list.len() >= CLOSED_CONNECTIONS && !list.contains_key(&key) {
            let oldest = list
                .iter()
                .min_by_key(|(_, closed)| (!closed.remedy.is_empty(), closed.at_ms))
                .map(|(key, _)| key.clone());
            oldest.map(|key| list.remove(&key));
        }
        let Visitor { client, principal, slot } = key.0.clone();
        let closed = list.entry(key).or_insert_with(|| Closed {
            at_ms: now_ms,
            since_ms: now_ms,
            count: 0,
            refused,
            client,
            principal,
            slot,
            reason,
            detail: String::new(),
            leg,
            remedy,
        });
        (closed.at_ms, closed.count) = (now_ms, closed.count + 1);
        if closed.detail != detail {
            detail.clone_into(&mut closed.detail);
        }
    }

    /// All entries, newest first.
    pub fn newest(&self) -> Vec<Closed> {
        let list = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut all: Vec<Closed> = list.values().cloned().collect();
        drop(list);
        all.sort_by_key(|closed| std::cmp::Reverse(closed.at_ms));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn visitor(number: u32) -> Visitor {
        Visitor {
            client: IpAddr::from(number.to_be_bytes()),
            principal: Some("billing".into()),
            slot: Some(1),
        }
    }

    #[test]
    fn who_tries_again_and_again_has_one_entry_and_pushes_nobody_out() {
        let list = ClosedList::default();
        list.refused(visitor(1), Refusal::Process, 5);
        for at in 10..5_000 {
            list.closed(visitor(2), CloseReason::BadRequest, &format!("a size of {at}"), at);
        }

        let [noisy, quiet] = &list.newest()[..] else { panic!("two clients") };
        assert_eq!((noisy.count, noisy.since_ms, noisy.at_ms), (4_990, 10, 4_999));
        assert_eq!((&*noisy.detail, noisy.reason, noisy.leg), ("a size of 4999", "bad_request", "client"));
        assert!(quiet.refused && quiet.reason == "limits.max_connections" && !quiet.remedy.is_empty());
    }

    #[test]
    fn of_too_many_clients_the_last_are_kept() {
        let list = ClosedList::default();
        let most = u32::try_from(CLOSED_CONNECTIONS).expect("small");
        list.closed(visitor(0), CloseReason::NotAuthenticated, "", 0);
        (1..most + 10).for_each(|n| list.closed(visitor(n), CloseReason::Idle, "", u64::from(n)));
        let kept = list.newest();
        assert_eq!((kept.len(), kept[0].at_ms), (CLOSED_CONNECTIONS, u64::from(most) + 9));
        let oldest: Vec<u64> = kept.iter().rev().take(2).map(|closed| closed.at_ms).collect();
        assert_eq!(oldest, [0, 11], "what needs nothing makes room first");
    }
}
