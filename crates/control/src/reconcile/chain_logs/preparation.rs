//! What is prepared of the next failover, and when that is renewed.

use pointsman_core::{Now, log::Prepared};
use std::{sync::Arc, time::Duration};

/// The least time between two rounds. A topic whose ends have not changed between them is idle.
const INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a round is so many times its length, up to [`LONGEST_PAUSE`].
const REST: u32 = 100;
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// The result of the last round.
#[derive(Default)]
pub(crate) struct Preparation {
    pub(crate) logs: Arc<Prepared>,
    /// Whether the next round has begun.
    pub(crate) is_renewing: bool,
    generation: u64,
    ended: Now,
    pause: Duration,
}

impl Preparation {
    pub(crate) fn new(logs: Prepared, generation: u64, [begun, ended]: [Now; 2]) -> Self {
        let pause = (ended.saturating_sub(begun) * REST).clamp(INTERVAL, LONGEST_PAUSE);
        Self { logs: logs.into(), is_renewing: false, generation, ended, pause }
    }

    /// A new generation shortens the pause, because it may have changed all logs.
    pub(crate) fn is_due(&self, generation: u64, now: Now) -> bool {
        let pause = if generation == self.generation { self.pause } else { INTERVAL };
        !self.is_renewing && now >= self.ended + pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_round_is_repeated_soon_only_after_a_decision() {
        let mut last = Preparation::new(Prepared::default(), 7, [0, 1].map(Now::from_secs));
        let due =
            |last: &Preparation, generation| (0..60).find(|at| last.is_due(generation, Now::from_secs(*at)));
        assert_eq!([due(&last, 7), due(&last, 8)], [Some(11), Some(2)]);

        last.is_renewing = true;
        assert_eq!(due(&last, 8), None);
    }
}
