//! Limits of traffic rules, usage and advice.

use std::time::Duration;

/// Limits, breakers and policies of a virtual cluster, each; as many limits and breakers again by command. A connection compares all of them
/// with each new topic.
pub const TRAFFIC_RULES: usize = 2_000;
/// Bytes of a principal, client id, group or zone in usage and in rules. Longer ones are cut.
pub const TRAFFIC_NAME: usize = 255;
/// Different lines about policies and quotas that wait to be logged: up to 1 KiB each.
pub const TRAFFIC_NOTICES: usize = 100;
/// Combinations of client, group, topic and cluster that are counted at once, per virtual cluster: about 330 bytes each, so 16 MB.
pub const USAGE_SERIES: usize = 50_000;
/// Rows of usage that stay in memory without a directory, or while it cannot be written: 64 bytes each, and up to 200 for keys.
pub const USAGE_BACKLOG: usize = 100_000;
/// Rows in the answer to a usage query: about 500 bytes each while it is made, so 50 MB.
pub const USAGE_ROWS: usize = 100_000;
/// Principals, client ids, groups, topics and pairs of zones that have their own Prometheus series, each.
pub const USAGE_LABELS: usize = 500;
/// Such a series ends so many minutes after its last connection, so that its last value is scraped.
pub const USAGE_LABEL_MINUTES: u64 = 5;
/// Budgets of limits per virtual cluster: 80 bytes each and 40 in the table, so 6 MB; up to 450 each if no two differ in their
/// last name alone. Further clients of a principal share one.
pub const QUOTAS: usize = 50_000;
/// Combinations of principal, client id and address per virtual cluster: about 400 bytes each, and 1 KiB with advice.
pub const APPLICATIONS: usize = 20_000;
/// Topics, and partitions, whose rules and counters a connection caches for each direction: 64 and 72 bytes, and some 40 more for
/// each in a cache of more than 16. A full cache is emptied.
pub const METERED_PARTITIONS: usize = 20_000;
/// Partitions of a response that get the message of a circuit breaker: up to 800 bytes each.
pub const EXPLAINED_PARTITIONS: usize = 1_000;
/// Longest pause in reading a connection that may also carry heartbeats.
pub const MUTE: Duration = Duration::from_secs(1);
/// Longest pause after a Produce request. Clients have timed out by then; with more debt, requests are held as by a breaker.
pub const PRODUCE_MUTE: Duration = Duration::from_secs(60);
/// How long a Produce request waits for a circuit breaker: half of the 30 s after which clients resend it.
pub const HOLD_WAIT: Duration = Duration::from_secs(15);
/// How long a Produce request of sarama or kafkajs waits unread during a pause. With a [`HOLD_WAIT`] after it, 5 s of its time-out are left.
pub const UNREAD_WAIT: Duration = Duration::from_secs(10);
/// How often a waiting request looks at its breaker.
pub const HOLD_POLL: Duration = Duration::from_millis(100);
/// No breaker opens for so long after a switch, while clients send their backlog to a cold cluster.
pub const BREAKER_GRACE: Duration = Duration::from_secs(30);
/// How long a follower is read before its leader is asked again: the default of `metadata.max.age.ms`, as in the Java client.
pub const FOLLOWER_AGE: Duration = Duration::from_secs(300);
/// How long leaders are read after a follower has failed. They name it until it leaves the in-sync replicas (`replica.lag.time.max.ms`).
pub const FOLLOWER_PAUSE: Duration = Duration::from_secs(30);
/// Advice is based on the present window of this length and on the one before it.
pub const ADVICE_WINDOW: Duration = Duration::from_secs(600);
