//! How many passwords an address may guess: checking one costs CPU time, and that is what a guesser spends.
//!
//! Never counted by user alone: that would let anybody lock an application out.

use crate::{Now, limits};
use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    net::{IpAddr, Ipv4Addr},
    sync::{Mutex, PoisonError},
    time::Duration,
};

/// Stands for all addresses for which there is no room.
const OTHERS: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// Guesses by address. Each takes an interval to be forgotten.
#[derive(Debug)]
pub struct Attempts {
    interval: Duration,
    most: u32,
    guessers: Mutex<HashMap<IpAddr, Now>>,
}

/// Failed logins by address and user name, whether or not the user exists.
///
/// Pairs that find no room are limited by their address only. With a shared entry, invented names could lock everybody out.
#[derive(Debug)]
pub(super) struct UserFailures {
    interval: Duration,
    most: u32,
    /// Pairs are stored as keyed hashes, so that a long name takes no more memory.
    hasher: RandomState,
    forgotten: Mutex<HashMap<u64, Now>>,
}

/// For logins of clients.
impl Default for Attempts {
    fn default() -> Self {
        Self::new(limits::GUESS_INTERVAL, limits::GUESSES)
    }
}

impl Attempts {
    /// So many at once, and one more each `interval`.
    pub fn new(interval: Duration, most: u32) -> Self {
        Self { interval, most, guessers: Mutex::default() }
    }

    /// Whether no other password from this address would be checked now.
    pub fn is_stopped(&self, from: IpAddr, now: Now) -> bool {
        let table = self.guessers.lock().unwrap_or_else(PoisonError::into_inner);
        let others = || table.get(&OTHERS).filter(|_| table.len() >= limits::GUESSERS);
        let forgotten = table.get(&from).or_else(others);
        forgotten.is_some_and(|at| at.saturating_sub(now) + self.interval > self.interval * self.most)
    }

    /// Whether another password from this address is checked now; then it counts.
    pub fn allow(&self, from: IpAddr, now: Now) -> bool {
        let mut table = self.guessers.lock().unwrap_or_else(PoisonError::into_inner);
        if table.len() >= limits::GUESSERS && !table.contains_key(&from) {
            table.retain(|_, forgotten| *forgotten > now);
        }
        let full = table.len() >= limits::GUESSERS && !table.contains_key(&from);
        let forgotten = table.entry(if full { OTHERS } else { from }).or_insert(now);
        let next = (*forgotten).max(now) + self.interval;
        let allowed = next.saturating_sub(now) <= self.interval * self.most;
        if allowed {
            *forgotten = next;
        }
        allowed
    }
}

impl UserFailures {
    /// Allows `most` at once, and one more each `interval`.
    pub(super) fn new(interval: Duration, most: u32) -> Self {
        Self { interval, most, hasher: RandomState::new(), forgotten: Mutex::default() }
    }

    /// Whether the pair has reached its limit.
    pub(super) fn is_stopped(&self, from: IpAddr, user: &str, now: Now) -> bool {
        let pair = self.hasher.hash_one((from, user));
        let table = self.forgotten.lock().unwrap_or_else(PoisonError::into_inner);
        table.get(&pair).is_some_and(|at| at.saturating_sub(now) + self.interval > self.interval * self.most)
    }

    /// Counts a failure.
    pub(super) fn count(&self, from: IpAddr, user: &str, now: Now) {
        let pair = self.hasher.hash_one((from, user));
        let mut table = self.forgotten.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(forgotten) = table.get_mut(&pair) {
            *forgotten = (*forgotten).max(now) + self.interval;
            return;
        }
        if table.len() >= limits::GUESSERS {
            table.retain(|_, forgotten| *forgotten > now);
        }
        if table.len() < limits::GUESSERS {
            table.insert(pair, now + self.interval);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_guesses_is_stopped_and_others_are_not() {
        let (attempts, guesser, other) =
            (Attempts::default(), IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let allowed = (0..1000).filter(|_| attempts.allow(guesser, Now::ZERO)).count();
        assert_eq!(allowed, limits::GUESSES as usize);
        let stopped = |from, now| attempts.is_stopped(from, now);
        assert!(stopped(guesser, Now::ZERO) && !stopped(guesser, limits::GUESS_INTERVAL));
        assert!(!stopped(other, Now::ZERO) && attempts.allow(other, Now::ZERO));
        assert!(attempts.allow(guesser, limits::GUESS_INTERVAL));
        assert!(!attempts.allow(guesser, limits::GUESS_INTERVAL));
    }

    #[test]
    fn invented_names_take_bounded_memory_and_lock_nobody_out() {
        let (second, from) = (Duration::from_secs(1), IpAddr::from([10, 0, 0, 1]));
        let failures = UserFailures::new(second, 1);
        for number in 0..limits::GUESSERS + 10 {
            failures.count(from, &number.to_string(), Now::ZERO);
        }
        assert_eq!(failures.forgotten.lock().expect("no panic").len(), limits::GUESSERS);
        assert!(failures.is_stopped(from, "0", Now::ZERO) && !failures.is_stopped(from, "alice", Now::ZERO));
        failures.count(from, "alice", second);
        assert!(failures.is_stopped(from, "alice", second), "expired entries make room");
    }

    #[test]
    fn many_addresses_share_what_is_left() {
        let attempts = Attempts::default();
        for number in 0..limits::GUESSERS + 1000 {
            attempts.allow(IpAddr::from(u32::try_from(number + 1).expect("small").to_be_bytes()), Now::ZERO);
        }
        assert!(attempts.guessers.lock().expect("no panic").len() <= limits::GUESSERS + 1);
    }
}
