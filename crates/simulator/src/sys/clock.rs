//! The wall clocks of the simulated processes. Each is off by a constant, and all run at the rate of the virtual time.

use super::{EPOCH, now};
use pointsman_testkit::rng::Rng;
use std::{
    sync::{
        OnceLock,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

static CLOCKS: OnceLock<Clocks> = OnceLock::new();
/// That of the process that runs.
static OFFSET_MS: AtomicI64 = AtomicI64::new(0);

/// The offsets of all processes. By default the clocks agree.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clocks {
    /// With the name of a process it decides the offset.
    pub(crate) seed: u64,
    /// No clock is further ahead or behind.
    pub(crate) most_ms: u32,
    /// All instances of Pointsman have the clock of the first.
    pub(crate) instances_agree: bool,
}

/// Until this call all clocks are right.
pub(crate) fn set(clocks: Clocks) {
    CLOCKS.get_or_init(|| clocks);
}

/// Runs a turn of a process. Between turns the clock is right.
pub(crate) fn as_process(name: &str, run: impl FnOnce()) {
    OFFSET_MS.store(offset_ms(name), Relaxed);
    run();
    OFFSET_MS.store(0, Relaxed);
}

/// The Unix time on the clock of a process when the simulation began.
pub(crate) fn epoch_of(process: &str) -> Duration {
    epoch(offset_ms(process))
}

/// The Unix time of a clock that is right, in milliseconds.
pub(crate) fn true_ms() -> i64 {
    i64::try_from((EPOCH + now()).as_millis()).expect("a time of this age")
}

/// The Unix time of the process that runs.
pub(super) fn wall() -> Duration {
    epoch(OFFSET_MS.load(Relaxed)) + now()
}

fn epoch(offset_ms: i64) -> Duration {
    let offset = Duration::from_millis(offset_ms.unsigned_abs());
    if offset_ms < 0 { EPOCH - offset } else { EPOCH + offset }
}

fn offset_ms(process: &str) -> i64 {
    let Some(clocks) = CLOCKS.get().filter(|clocks| clocks.most_ms > 0) else { return 0 };
    let is_instance = process.strip_prefix('i').is_some_and(|number| number.parse::<u8>().is_ok());
    let name = if is_instance && clocks.instances_agree { "i0" } else { process };
    let bits = name.bytes().fold(clocks.seed, |bits, byte| Rng::new(bits ^ u64::from(byte)).bits());
    (bits % (2 * u64::from(clocks.most_ms) + 1)).cast_signed() - i64::from(clocks.most_ms)
}
