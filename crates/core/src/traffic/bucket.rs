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
    burst: Duration,
    /// When the bucket is full again, in nanoseconds.
    full_at: AtomicU64,
}

impl Bucket {
    pub(crate) fn new(rate: u64, burst: Duration) -> Self {
        Self { rate: rate.max(1), burst, full_at: AtomicU64::new(0) }
    }

    pub(crate) fn take(&self, tokens: u64, now: Now) {
        let mut before = self.full_at.load(Relaxed);
        while let Err(changed) =
            self.full_at.compare_exchange_weak(before, self.after(before, tokens, now), Relaxed, Relaxed)
        {
            before = changed;
        }
    }

    pub(crate) fn debt(&self, now: Now) -> Duration {
        Duration::from_nanos(self.full_at.load(Relaxed)).saturating_sub(now + self.burst)
    }

    /// The debt if these tokens were taken.
    pub(crate) fn debt_with(&self, tokens: u64, now: Now) -> Duration {
        Duration::from_nanos(self.after(self.full_at.load(Relaxed), tokens, now))
            .saturating_sub(now + self.burst)
    }

    pub(crate) fn is_full(&self, now: Now) -> bool {
        Duration::from_nanos(self.full_at.load(Relaxed)) <= now
    }

    fn after(&self, full_at: u64, tokens: u64, now: Now) -> u64 {
        let now = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX);
        full_at.max(now).saturating_add(tokens.saturating_mul(1_000_000_000).div_ceil(self.rate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seeded::Seeded;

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
