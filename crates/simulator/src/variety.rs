//! How the clocks and the applications of a whole day differ from the plainest ones.

use crate::sys::clock::Clocks;
use pointsman_sandbox::client::GroupProtocol;
use pointsman_testkit::rng::Rng;

pub(crate) const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 24 * 60 * MINUTE_MS;
/// What producers add to their clocks. Brokers accept all of it, as those before Kafka 4.0 do by default.
const SKEWS_MS: [i64; 5] = [0, 2 * MINUTE_MS, -2 * MINUTE_MS, 3 * DAY_MS, -3 * DAY_MS];
/// How far the clocks of a day may be off. Peers refuse each other at an hour.
const CLOCK_ERRORS_MS: [u32; 5] = [0, 0, 2_000, 60_000, 600_000];

/// By default all clocks are right, each partition has a busy writer, and all groups are classic ones with dynamic members.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Variety {
    pub(crate) clocks: Clocks,
    /// If they differ, each writer has two producers that take turns at each switch or failover. They add this to their timestamps.
    pub(crate) skews_ms: [i64; 2],
    /// The partitions of a further topic.
    pub(crate) idle: Option<[Idle; 2]>,
    pub(crate) protocol: GroupProtocol,
    /// Members have a `group.instance.id`.
    pub(crate) is_static: bool,
    /// The readers that ask for the ends of logs.
    pub(crate) end_readers: [Option<EndReader>; 2],
}

/// When a partition without a busy writer gets its few records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Idle {
    Never,
    AtStart,
    AfterFailover,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndReader {
    /// Like Spark, it stores offsets outside Kafka, and restarts from them. Each step reads up to the end, or at most `limit` offsets.
    Engine { limit: Option<u64> },
    /// Like the `KafkaBasedLog` of Connect, it reads all the time, and waits for its position to reach the end.
    Follower,
}

impl Variety {
    /// It takes nothing from `rng`, so the other draws of a seed do not depend on it.
    pub(crate) fn draw(rng: &Rng) -> Self {
        let rng = &mut Rng::new(rng.clone().bits());
        let limit = [None, Some(100), Some(1_000)][rng.below(3)];
        let idle = [(); 2].map(|()| [Idle::Never, Idle::AtStart, Idle::AfterFailover][rng.below(3)]);
        let skews_ms = [(); 2].map(|()| SKEWS_MS[rng.below(SKEWS_MS.len())]);
        Self {
            clocks: Clocks {
                seed: rng.bits(),
                most_ms: CLOCK_ERRORS_MS[rng.below(CLOCK_ERRORS_MS.len())],
                instances_agree: false,
            },
            skews_ms: if rng.chance(60) { skews_ms } else { [0; 2] },
            idle: rng.chance(40).then_some(idle),
            protocol: if rng.chance(35) { GroupProtocol::Consumer } else { GroupProtocol::Classic },
            is_static: rng.chance(50),
            end_readers: [EndReader::Engine { limit }, EndReader::Follower]
                .map(|kind| rng.chance(35).then_some(kind)),
        }
    }

    pub(crate) fn has_handovers(&self) -> bool {
        self.skews_ms[0] != self.skews_ms[1]
    }
}
