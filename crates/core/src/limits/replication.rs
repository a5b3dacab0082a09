//! Limits of `replication: asynchronous`.

use std::time::Duration;

/// How long a reader waits for the span of a cut that it has read already. Then its position is out of range.
pub const CUT_WAIT: Duration = Duration::from_secs(10);
/// The most bytes of one batch after decompression: 64 times what a broker accepts by default.
pub const COPY_PLAIN_BATCH: usize = 64 << 20;
/// Batches of a partition in flight. A broker recognises only the last five of a producer.
pub const COPY_WINDOW: usize = 5;
/// Bytes that one Fetch reads of a partition, and the most that is merged into one batch.
pub const COPY_PARTITION_BYTES: usize = 1 << 20;
/// Further lanes of one standby: up to so many to keep synchronous ones narrow, and as many for backlogs. Each has two connections.
pub const COPY_LANES: usize = 32;
/// Partitions of a synchronous lane while further lanes may be opened. Each acknowledgement waits for a Fetch that names all of them.
pub const COPY_LANE_PARTITIONS: usize = 32;
/// Bytes of all fetches for one standby. Its lanes share them, can borrow half as many, and hold about as much again as batches to write.
pub const COPY_FETCH_BYTES: usize = 32 << 20;
/// The longest gap that is filled in a copy without a closed place. Each place doubles it, so 10¹⁰ offsets have at most 24 places.
pub const COPY_FILLED_GAP: i64 = 1_024;
/// Fillers for one fetch of a partition: about 3 MB before compression.
pub const COPY_FILLERS: i64 = 100_000;
/// Plain bytes of late records that are read before they are delivered.
pub const COPY_LATE_BYTES: usize = 16 << 20;
/// Ranges of a log that each pass of a delivery reads again. The last one takes in all further ones. 4 KiB.
pub const COPY_SEARCHED_RANGES: usize = 256;
/// Producers whose first batches a delivery tells from their others. All batches of further ones are read again. About 40 KiB.
pub const COPY_SEARCHED_PRODUCERS: usize = 1_024;
/// Keys with a new value that the deliveries to one cluster remember. Batches with further keys are read again. 16 bytes each, in a tree
/// that is two thirds full: about 26 MiB.
pub const COPY_SEARCHED_KEYS: usize = 1 << 20;
/// A log with no more offsets needs no first copy. After an early failover its records are late, like any others.
pub const COPY_SHORT_HISTORY: i64 = 10_000;
/// The longest time for a request of the copier, with its connection.
pub const COPY_REQUEST: Duration = Duration::from_secs(15);
/// An automatic failback waits until no partition lags more than this. Ends are polled each second.
pub const COPY_READY_LAG: Duration = Duration::from_secs(2);
/// The age up to which the commits on a standby count as current: three reports of a fleet's leader.
pub const COPY_READY_COMMITS: Duration = Duration::from_secs(15);
/// A shorter lag never costs a table its copy, however soon its tombstones expire.
pub const COPY_REBUILT_AFTER: Duration = Duration::from_secs(60);
/// Batches that a check passes in search of a record. Each takes a Fetch on both clusters.
pub const COPY_PROBES: usize = 16;
/// Misplaced batches that are hidden at once: what a lane can write in the second until it learns of a new place.
pub const COPY_MISPLACED: usize = 2_000;
/// Time between two deliveries for a producer that writes to a standby. Each costs the active cluster a producer id.
pub const COPY_QUIET: Duration = Duration::from_secs(1);
/// The longest pause of such a producer that a copy waits for. So it causes at most 144 places a day.
pub const COPY_LONGEST_QUIET: Duration = Duration::from_secs(600);
/// Reports of discarded records that a chain keeps for its status. The log has all.
pub const COPY_DISCARDS: usize = 20;
/// Topics with a deletion that the control plane has not taken yet, which it does each second: at most 30 MB.
pub const COPY_DELETIONS: usize = 100_000;
/// The stored deletions and resets of offsets that the standbys of a chain have missed: about 6,000 groups, or 12,000 partitions.
pub const COPY_CORRECTION_BYTES: usize = 256 << 10;
/// Longest wait of the answer to DeleteTopics for the state store and the standbys. Admin clients wait for 30 s or more.
pub const COPY_DELETION_WAIT: Duration = Duration::from_secs(5);

/// The default of `copy.synchronous.timeout`. An answer waits a quarter longer at most, and the most impatient clients give up after 10 s.
pub const SYNC_TIMEOUT: Duration = Duration::from_secs(5);
/// Its range. With [`SYNC_DECISION`] the longest wait is the 30 s after which most clients give up.
pub const SYNC_TIMEOUTS: std::ops::RangeInclusive<Duration> =
    Duration::from_millis(500)..=Duration::from_secs(20);
/// How much longer an answer waits for the decision to go on without a standby, or for a failover. Then its client has to retry.
pub const SYNC_DECISION: Duration = Duration::from_secs(10);
/// An instance whose probes have not ended so long after a check has missed that cluster. By then the waiting clients retry anyway.
pub const CHECK_WAIT: Duration = SYNC_DECISION;
/// Hashes in each of the three sets of partitions that an instance reports for a standby. At 11 bytes of JSON each, a set has under 6 KB.
pub const REPORTED_PARTITIONS: usize = 512;
/// Topics in each of its lists. With names of 249 bytes and reasons of 1,000 characters, the longest list has about 20 KB.
pub const REPORTED_TOPICS: usize = 16;
/// Time between two equal questions to the helper of an instance that is cut off from a standby.
pub const DELEGATION_REPEAT: Duration = Duration::from_millis(250);
/// A helper stops working for an instance that has not asked for so long: eight repetitions.
pub const DELEGATION_SILENCE: Duration = Duration::from_secs(2);
/// Bytes of one part of their letters in etcd, and the pause after it: at most 320 kB/s for each instance and chain.
pub const LETTER_PART: usize = 16_000;
/// See [`LETTER_PART`].
pub const LETTER_PAUSE: Duration = Duration::from_millis(50);
/// After this time a Fetch is answered with the records that are copied. Most consumers allow a broker as much.
pub const SYNC_FETCH: Duration = Duration::from_millis(500);
/// The same if it has only records of open transactions. Its other partitions wait meanwhile.
pub const SYNC_UNSTABLE_FETCH: Duration = Duration::from_millis(100);
/// Pairs of producer and partition whose last batches are remembered at least. Twice as many take 25 MB.
pub const SYNC_PRODUCERS: usize = 50_000;
/// Those that an instance passes to the others at a failover: 8 writes to etcd.
pub const SYNC_SHARED_PRODUCERS: usize = 2_000;
/// The largest record of [origins](crate::log::copy::Origins): 20,000 batches, and half of Kafka's default `max.message.bytes`.
pub const ORIGINS_RECORD: usize = 512 << 10;
/// After a switch an instance reads about so many of their newest bytes from each broker: up to 40,000 batches.
pub const ORIGINS_READ: usize = 1 << 20;
/// A producer's earlier batches are forgotten after such a pause, as the topic of origins does. Brokers remember them for a day by default.
pub const ORIGINS_KEPT: Duration = Duration::from_hours(1);
/// After a failover that was never completed it reads up to so many of the last records of each log.
pub const ORIGINS_RESUMED: i64 = 10_000;
/// How long resent batches wait for that. Afterwards they can be written twice.
pub const ORIGINS_WAIT: Duration = Duration::from_secs(2);
/// How often they look whether it has ended. It takes a connection and a few requests.
pub const ORIGINS_POLL: Duration = Duration::from_millis(5);
/// Time between two replays of a Produce without idempotence, as the back-off of most clients.
pub const SYNC_REPLAY: Duration = Duration::from_millis(100);
/// Different hashes of topics with transactions. All of them take 4 KB in the report of an instance.
pub const SYNC_TOPIC_HASHES: u32 = 1_024;
/// Bytes of interrupted transactions in the history of a chain: 400 with ids of 40 bytes. Further ones are not aborted before their time-out.
pub const INTERRUPTED_BYTES: usize = 64 << 10;
/// Open transactions that an instance reports at a fence, or remembers beside its table: more than [`INTERRUPTED_BYTES`] can list.
pub const INTERRUPTED_NOTES: usize = 550;
/// Renewals that are still kept for commits after they have ended, beside those that a fleet has last forgotten at once. Each takes 100 bytes.
pub const FORMER_RENEWALS: usize = 10_000;
/// Bytes of a stored replay: about 5,000 pairs of a transaction and a partition. A switch with more is cancelled.
pub const REPLAY_BYTES: usize = 256 << 10;
/// Partitions that a replay writes at once.
pub const REPLAY_WRITERS: usize = 8;
/// Batches that each of them has in flight.
pub const REPLAY_WINDOW: usize = 64;
/// Bytes of batches in the journal of a standby. With more it is no longer in sync.
pub const JOURNAL_BYTES: u64 = 4 << 30;
/// Bytes of batches in one record of its data, unless one fetch of a partition has more. Hosted clusters take 8 MiB.
pub const JOURNAL_RECORD_BYTES: usize = 4 * COPY_PARTITION_BYTES;
/// Such records that are written in one round trip: 16 MiB. At 50 ms that bounds the data to 335 MB/s.
pub const JOURNAL_WINDOW: usize = 4;
/// Transactions that a journal describes at a time. With more the standby is no longer in sync.
pub const JOURNAL_TRANSACTIONS: usize = 10_000;
/// How long it keeps one that has ended. Its producer repeats a commit whose answer was lost.
pub const JOURNAL_ENDED_MS: i64 = 30_000;
/// How long it keeps one beyond its time-out. Coordinators look for such ones every 10 s.
pub const JOURNAL_OVERDUE_MS: i64 = 60_000;
/// The most time that it counts between two entries of the leader.
pub const JOURNAL_STEP_MS: i64 = 5_000;
/// How long an asynchronous one withholds a commit for a missing marker. Kafka replaces a silent broker within 9 s.
pub const JOURNAL_WITHHELD_MS: i64 = 30_000;
/// It takes a partition in when the copy lacks no more stable offsets. A larger backlog is not written twice.
pub const JOURNAL_BACKLOG: i64 = 100_000;
/// Bytes of one manifest: about 10,000 partitions and offsets.
pub const MANIFEST_BYTES: usize = 800_000;
/// Bytes for the manifests of commits: 10,000 with 10 partitions each.
pub const MANIFESTS_BYTES: usize = 8 << 20;
/// How long they wait for a copier.
pub const MANIFESTS_KEPT: Duration = Duration::from_secs(30);
/// Bytes for the group members that commit in transactions: 20,000 with usual names. Beyond that all are forgotten until their next commit.
pub const COMMITTERS_BYTES: usize = 4 << 20;
/// Instances remember the [growth](crate::cluster::Growth) of logs for one to two such periods. One lasts longer if a poll of all ends does.
pub const GROWTH_PERIOD: Duration = Duration::from_secs(5);
/// They remember the largest batches for one to two such times: longer than clients wait for an answer.
pub const GROWTH_BATCHES: Duration = Duration::from_secs(300);
/// A report names no more offsets of that growth: up to 200 kB, and only during a fence.
pub const GROWTH_REPORTED: usize = 20_000;
/// The most records that count for a partition, and so many count for a batch that does not give their number.
pub const GROWTH_UNKNOWN: i64 = 1_000_000;
