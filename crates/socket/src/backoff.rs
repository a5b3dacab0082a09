//! The back-off from a broker that accepts connections, but is too slow with TLS and logins.
//!
//! Probes and polls give up after about a second, and try again. Each handshake adds to the load that has made the last one slow. So callers
//! that wait less than the broker needs take turns. This must never delay a TCP connection, which shows whether a broker refuses or is silent,
//! nor a caller that has the time to succeed.

use pointsman_core::{config::Address, limits::ENTRY_TIMEOUT};
use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::Instant;

/// A handshake that takes less is not slow, however impatient the caller is.
const SLOW: Duration = Duration::from_secs(1);
/// A turn ends with a handshake, or after this time: the connection of one may be dead while new ones work.
const TURN: Duration = Duration::from_secs(1);

/// The slow brokers.
#[derive(Debug, Default)]
pub(crate) struct Backoff(Mutex<HashMap<Address, Slow>>);

#[derive(Debug)]
struct Slow {
    /// How long a handshake has taken, or has been waited for.
    took: Duration,
    /// When that was noted. It counts for [`ENTRY_TIMEOUT`].
    noted: Instant,
    next_turn: Instant,
}

impl Backoff {
    fn brokers(&self, now: Instant) -> MutexGuard<'_, HashMap<Address, Slow>> {
        let mut brokers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        brokers.retain(|_, slow| now < slow.noted + ENTRY_TIMEOUT);
        brokers
    }

    /// Whether a caller that gives up after `patience` may begin a handshake now. If it needs a turn for that, it has taken it.
    pub(crate) fn admits(&self, broker: &Address, patience: Duration, now: Instant) -> bool {
        let mut brokers = self.brokers(now);
        let Some(slow) = brokers.get_mut(broker).filter(|slow| slow.took >= patience) else { return true };
        let is_due = now >= slow.next_turn;
        if is_due {
            slow.next_turn = now + TURN;
        }
        is_due
    }

    /// A caller has given up a handshake of this age.
    pub(crate) fn note_unfinished(&self, broker: &Address, took: Duration, now: Instant) {
        if took < SLOW {
            return;
        }
        let mut brokers = self.brokers(now);
        let slow = brokers.entry(broker.clone()).or_insert(Slow { took, noted: now, next_turn: now });
        (slow.took, slow.noted) = (slow.took.max(took), now);
    }

    /// A handshake has succeeded or failed after this time.
    pub(crate) fn note_end(&self, broker: &Address, took: Duration, now: Instant) {
        let mut brokers = self.brokers(now);
        if took < SLOW {
            brokers.remove(broker);
        } else {
            brokers.insert(broker.clone(), Slow { took, noted: now, next_turn: now });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROBE: Duration = Duration::from_secs(1);
    const COPIER: Duration = Duration::from_secs(15);

    fn broker(port: u16) -> Address {
        Address { host: "broker".into(), port }
    }

    /// The first broker has left a handshake unanswered for 3 s, and its turn is taken.
    fn struggling() -> (Backoff, Instant) {
        let (backoff, now) = (Backoff::default(), Instant::now());
        backoff.note_unfinished(&broker(1), 3 * SLOW, now);
        assert!(backoff.admits(&broker(1), PROBE, now));
        (backoff, now)
    }

    #[test]
    fn only_impatient_callers_of_a_slow_broker_take_turns() {
        let (backoff, now) = struggling();

        let asked = [(1, PROBE, now), (1, COPIER, now), (2, PROBE, now), (1, PROBE, now + TURN)];
        let admitted = asked.map(|(port, patience, at)| backoff.admits(&broker(port), patience, at));

        assert_eq!(admitted, [false, true, true, true]);
    }

    #[test]
    fn a_slow_handshake_passes_the_turn_on_and_a_quick_one_ends_the_back_off() {
        for (took, expected) in [(2 * SLOW, [true, false]), (SLOW / 2, [true, true])] {
            let (backoff, now) = struggling();

            backoff.note_end(&broker(1), took, now);

            assert_eq!([(); 2].map(|()| backoff.admits(&broker(1), PROBE, now)), expected);
        }
    }

    #[test]
    fn an_old_slowness_is_forgotten() {
        let (backoff, now) = struggling();

        let admitted = [(); 2].map(|()| backoff.admits(&broker(1), PROBE, now + ENTRY_TIMEOUT));

        assert_eq!(admitted, [true, true]);
    }
}
