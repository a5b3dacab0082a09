//! The clocks of the control plane. All decisions get their time from here.
//!
//! Decisions use the monotonic clock, so that changes of the system time do not matter. The system time is only used to
//! date the switch history.

use pointsman_core::Now;
use rustix::time::{ClockId, clock_gettime};
use std::{
    sync::OnceLock,
    time::{SystemTime, UNIX_EPOCH},
};
use tokio::time::Instant;

/// The simulator's source of [`Clock::boot_time`].
static BOOT_TIME: OnceLock<fn() -> Now> = OnceLock::new();

/// The clock of the process.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    started: Instant,
}

impl Clock {
    /// A clock that starts now.
    pub fn start() -> Self {
        Self { started: Instant::now() }
    }

    /// Time since the process started.
    pub fn now(&self) -> Now {
        self.started.elapsed()
    }

    /// The start of the process: the origin of [`Now`].
    pub fn origin(&self) -> Instant {
        self.started
    }

    /// The point in time, for timers.
    pub fn instant(&self, now: Now) -> Instant {
        self.started + now
    }

    /// Time since the machine started, for leases. Unlike the monotonic clock it goes on while the machine is suspended.
    pub fn boot_time() -> Now {
        match BOOT_TIME.get() {
            Some(simulated) => simulated(),
            None => Now::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default(),
        }
    }

    /// For the simulator. It replaces the clocks of the C library, and rustix does not use that.
    #[doc(hidden)]
    pub fn simulate_boot_time(source: fn() -> Now) {
        BOOT_TIME.get_or_init(|| source);
    }

    /// Unix time in milliseconds.
    pub fn unix_ms() -> u64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }

    /// The Unix time of a past or future moment, in milliseconds.
    pub fn unix_ms_at(&self, moment: Now) -> u64 {
        let now = self.now();
        let ms = |time: Now| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let (past, to_come) = (now.saturating_sub(moment), moment.saturating_sub(now));
        Self::unix_ms().saturating_sub(ms(past)).saturating_add(ms(to_come))
    }
}
