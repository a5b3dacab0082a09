//! A token bucket in one atomic number (the generic cell rate algorithm).
//!
//! As with Kafka's quotas it can be overdrawn, because a batch cannot be divided. The debt is the time that the rate needs to cover it.

use crate::Now;
use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

#[derive(Debug)]
pub(crate) struct Bucket {
    /// Tokens per second, above 0.
    pub(crate) rate: u64,
    /// In nanoseconds.
    burst: u64,
    /// When the bucket is full again, in nanoseconds.
    full_at: AtomicU64,
    /// Tokens that other instances do not know of.
    unshared: AtomicU64,
    /// Until when they may not have learned of the last report, in nanoseconds.
    unknown_until: AtomicU64,
}

/// The tokens that an instance has taken since its last report, and the nanoseconds until its bucket is full.
pub(super) type Spending = (u64, u64);

/// Longest time until other instances have taken a report in.
const REPORT_DELAY: Duration = Duration::from_secs(1);

impl Bucket {
    pub(crate) fn new(rate: u64, burst: Duration) -> Self {
        Self {
            rate: rate.max(1),
            burst: nanos(burst),
            full_at: 0.into(),
            unshared: 0.into(),
            unknown_until: 0.into(),
        }
    }

    pub(crate) fn take(&self, tokens: u64, now: Now) {
        self.unshared.fetch_add(tokens, Relaxed);
        self.charge(tokens, now);
    }

    /// The time that the rate needs for the tokens that other instances do not know of.
    pub(super) fn unshared(&self) -> Duration {
        Duration::from_nanos(self.after(0, self.unshared.load(Relaxed), Now::ZERO))
    }

    pub(super) fn report(&self, now: Now) -> Option<Spending> {
        let tokens = Some(self.unshared.swap(0, Relaxed)).filter(|tokens| *tokens > 0)?;
        self.unknown_until.store(nanos(now + REPORT_DELAY), Relaxed);
        Some((tokens, self.full_at.load(Relaxed).saturating_sub(nanos(now))))
    }

    /// Takes the report of another instance in. A bucket that was not used lately copies its level: after a restart or a lost report the levels
    /// differ, and the instance with more debt would never get a token.
    pub(super) fn learn(&self, (tokens, level): Spending, now: Now) {
        if nanos(now) < self.unknown_until.load(Relaxed) {
            return self.charge(tokens, now);
        }
        let full_at = self.after(nanos(now).saturating_add(level), self.unshared.load(Relaxed), now);
        self.full_at.store(full_at, Relaxed);
    }

    fn charge(&self, tokens: u64, now: Now) {
        let mut before = self.full_at.load(Relaxed);
        while let Err(changed) =
            self.full_at.compare_exchange_weak(before, self.after(before, tokens, now), Relaxed, Relaxed)
        {
            before = changed;
        }
    }

    pub(crate) fn debt(&self, now: Now) -> Duration {
        self.debt_at(self.full_at.load(Relaxed), now)
    }

    /// The debt if these tokens were taken.
    pub(crate) fn debt_with(&self, tokens: u64, now: Now) -> Duration {
        self.debt_at(self.after(self.full_at.load(Relaxed), tokens, now), now)
    }

    fn debt_at(&self, full_at: u64, now: Now) -> Duration {
        Duration::from_nanos(full_at.saturating_sub(nanos(now).saturating_add(self.burst)))
    }

    pub(crate) fn is_full(&self, now: Now) -> bool {
        Duration::from_nanos(self.full_at.load(Relaxed)) <= now
    }

    fn after(&self, full_at: u64, tokens: u64, now: Now) -> u64 {
        full_at.max(nanos(now)).saturating_add(tokens.saturating_mul(1_000_000_000).div_ceil(self.rate))
    }
}

fn nanos(time: Now) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::support::seeded::Seeded;

    #[test]
    fn a_sender_that_waits_for_its_debt_gets_the_rate_and_one_burst() {
        for seed in 1..50 {
            let mut random = Seeded(seed);
            let rate = 1_000 + random.below(9_000_000);
            let bucket = Bucket::new(rate as u64, Duration::from_secs(2));
            let begin = Duration::from_secs(seed);
            let (mut now, mut sent) = (begin, 0);
            for _ in 0..200 {
                let size = random.below(rate) as u64;
                let expected = bucket.debt_with(size, now);
                bucket.take(size, now);
                assert_eq!(bucket.debt(now), expected);
                (now, sent) = (now + expected, sent + size);
            }
            let allowed = ((now - begin).as_secs_f64() + 2.0) * rate as f64;
            assert!((sent as f64 - allowed).abs() < 10.0, "seed {seed}: {sent} of {allowed}");
        }
    }
}
