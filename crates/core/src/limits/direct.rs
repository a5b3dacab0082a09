//! The search for clients that bypass Pointsman.

use std::time::Duration;

/// Time between two rounds. The first one takes the baseline, and two sightings name a client: 15 s.
pub const DIRECT_ROUND: Duration = Duration::from_secs(5);
/// Fingerprints are kept at least so long, so two rounds must not be further apart.
pub const FORWARDED_KEPT: Duration = Duration::from_secs(30);
/// 512 KiB for each half. At 20,000 batches a second without a producer id, a quarter of its bits are set.
pub const FORWARDED_WORDS: usize = 1 << 16;
/// What a round reads of one partition, and of one broker: at most 1.7 MB/s for each broker.
pub const DIRECT_BYTES: [i32; 2] = [256 << 10, 8 << 20];
/// Partitions of one broker that a round looks at, and groups without members.
pub const DIRECT_WINDOW: usize = 500;
/// Batches and producers of one partition that a round looks at: 250,000 of all brokers, or a question of 6 MB to the peers.
pub const DIRECT_SUSPECTS: usize = 500;
/// Longest list of topics, groups or hosts.
pub const DIRECT_LISTED: usize = 50;
