//! The limits of migrations.

use std::time::Duration;

/// How long the topics of a transactional producer can be migrated only together: Kafka's default of `producer.id.expiration.ms`, for which
/// brokers remember it.
pub const PRODUCER_TOPICS: Duration = Duration::from_secs(86_400);
/// How long a step of a migration is retried. Each attempt of the cut holds produces for [`SETTLE_WAIT`](super::SETTLE_WAIT) at most.
pub const MIGRATION_STEP: Duration = Duration::from_secs(30);
/// How long the first request of a transaction waits for a migration: twice [`SETTLE_WAIT`](super::SETTLE_WAIT), and a second for the store and the renewal.
/// Clients give up after 20 s (franz-go) or more.
pub const BEGINNING_WAIT: Duration = Duration::from_secs(5);
/// How often it is looked at meanwhile.
pub const BEGINNING_POLL: Duration = Duration::from_millis(10);
/// The longest pause between two requests for the renewal that it waits for. Pauses begin at [`BEGINNING_POLL`] and double after every second
/// request, because a refused renewal is followed by a lookup of the coordinator. That makes 28 requests at most in [`BEGINNING_WAIT`].
pub const RENEWAL_PAUSE_MAX: Duration = Duration::from_millis(250);
/// Time between two looks for emptied spans. Each drop stores the state and ends fetch sessions, so the time doubles while looks find some.
pub const EMPTIED_PAUSE: Duration = Duration::from_secs(5);
/// The longest such time: Kafka's default of `log.retention.check.interval.ms`.
pub const EMPTIED_PAUSE_MAX: Duration = Duration::from_secs(300);
/// Topics that one look asks a cluster about, with three requests each.
pub const EMPTIED_TOPICS: usize = 100;
/// Time for these three requests. With one log, each cluster with records gets them too in this time.
pub const EMPTIED_ANSWER: Duration = Duration::from_secs(5);
/// Migration jobs that a process remembers.
pub const MIGRATION_JOBS: usize = 20;
/// Bytes per second that the copy of a compacted topic writes by default. In the 12 hours that Kafka's default of `delete.retention.ms` leaves,
/// that is 420 GiB.
pub const MIGRATION_RATE: u64 = 10 << 20;
/// Bytes that one round of a copy fetches from each broker. The copy has them in memory twice.
pub const MIGRATION_FETCH: u64 = 2 << 20;
