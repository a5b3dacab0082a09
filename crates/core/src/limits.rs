//! Every limit of the process, in one place, with its arithmetic.
//!
//! A client connection may hold at most: one request being collected ([`COLLECT_REQUEST`] of Produce,
//! [`MAX_CONTROL_REQUEST`] of others), the requests in flight ([`IN_FLIGHT`], a few hundred bytes each, and one with
//! [`STREAMED_PARTITIONS`]), what waits for the client ([`DOWNSTREAM_QUEUE`] and one read) and for brokers ([`UPSTREAM_QUEUE`] in all), and
//! per upstream one response being collected ([`COLLECT_RESPONSE`] of a Fetch that one broker answers, [`SPLIT_FETCH`] for all
//! parts of one that several answer, [`MAX_CONTROL_RESPONSE`] of others). Where the kernel moves records, it has a pipe for each
//! direction and upstream that is amid them ([`SPLICE_PIPES`] in all, of [`SPLICE_CHUNK`] or [`SPLICE_SMALL_CHUNK`] of the kernel's memory).
//!
//! The largest request costs its 8 MiB and what its [`REQUEST_ENTRIES`] take, 27 or 81 MiB; those before it hold [`HELD`] and what the
//! last of them took. So a client can make its connection take some 150 MiB, and the answers that brokers give it: 32 MiB from each,
//! and 56 times its bytes while one is decoded because text in it must change (configurations) or positions are put in (offsets of
//! groups).
//!
//! A mesh keeps its list of all topics for each version of Metadata that clients use, 14 at most: 34 bytes for each partition, and as much
//! and its name for each topic.
//!
//! N connections can take N times that. `max_connections` limits their number, and above `limits.memory` (by default
//! [`MEMORY_PERCENT`] of the cgroup's limit) new clients are refused. Open connections can still grow beyond it.

mod admission;
mod availability;
mod console;
mod direct;
mod http;
mod migration;
mod peers;
mod placeholders;
mod producers;
mod readiness;
mod rehearsal;
mod replication;
mod reports;
mod sharing;
mod spans;
mod tables;
mod traffic;

pub use self::http::*;
pub use admission::*;
pub use availability::*;
pub use console::*;
pub use direct::*;
pub use migration::*;
pub use peers::*;
pub use placeholders::*;
pub use producers::*;
pub use readiness::*;
pub use rehearsal::*;
pub use replication::*;
pub use reports::*;
pub use sharing::*;
pub use spans::*;
use std::{num::NonZeroU32, time::Duration};
pub use tables::*;
pub use traffic::*;

/// How much a table may hold, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bound {
    /// Bytes of all entries.
    pub bytes: usize,
    /// An entry that has not been used for so long is removed.
    pub unused: Duration,
}

/// Largest frame a client may send: Kafka's `socket.request.max.bytes`.
pub const MAX_REQUEST: usize = 104_857_600;
/// Largest frame a broker may send: `fetch.max.bytes` is 50 MiB by default, and one record may exceed it.
pub const MAX_RESPONSE: usize = 512 << 20;
/// Requests up to this size are read whole before they are routed; larger Produce requests are cut through.
pub const COLLECT_REQUEST: usize = 1 << 20;
/// Topics and partitions of a Produce request that is cut through: some 200 bytes each until all of it has been answered, so
/// 4 MiB. At 5 KiB a partition this is the largest frame.
pub const STREAMED_PARTITIONS: usize = 20_000;
/// Bytes of the header of a request that is cut through; a client id has at most 32,767.
pub const STREAMED_HEADER: usize = 64 << 10;
/// Largest request other than Produce.
pub const MAX_CONTROL_REQUEST: usize = 8 << 20;
/// Elements of arrays (topics, partitions, keys, what stands in them) and tags of one request that is not just passed on: what they name is
/// remembered until the answer, taken apart, or answered here. More than any client names: a Fetch of [`MAX_CONTROL_REQUEST`] has
/// 254,000 partitions. 110 bytes each at most, frame and answer included, so 27 MiB; 340 where the request is decoded because text in it
/// must change (CreateTopics, configurations), a Fetch is taken apart, or the answer is put together from parts, so 81 MiB. Where one log lies on
/// several clusters, each partition takes 64 more.
pub const REQUEST_ENTRIES: usize = 250_000;
/// Fetch responses up to this size are read whole; larger ones are cut through.
pub const COLLECT_RESPONSE: usize = 128 << 10;
/// Largest response other than Fetch: the Metadata of 200,000 partitions is about 10 MiB.
pub const MAX_CONTROL_RESPONSE: usize = 32 << 20;
/// Requests of one client connection that are not answered yet. The Java client has 5 per connection, librdkafka up to
/// 1,000 (`max.in.flight`); beyond this Pointsman stops reading.
pub const IN_FLIGHT: usize = 256;
/// Bytes that the requests in flight of one client connection may hold: what they name, and answers that wait for earlier ones. Beyond it no
/// further request is read, and no answer but the first; one request or answer may exceed it.
pub const HELD: usize = 16 << 20;
/// Bytes that may wait for the client before Pointsman stops reading from brokers.
pub const DOWNSTREAM_QUEUE: usize = 256 << 10;
/// Bytes that may wait for brokers before Pointsman stops reading from the client.
pub const UPSTREAM_QUEUE: usize = 2 << 20;
/// Bytes read at once from a socket.
pub const READ_CHUNK: usize = 64 << 10;
/// Bytes read at once of streamed batches whose headers are patched, while the client keeps up. Fewer writes wake it less often.
pub const STREAM_CHUNK: usize = 256 << 10;
/// Smaller frames are copied while their socket is full. A larger one keeps its whole read buffer, so the memory of a full queue can be
/// several times [`DOWNSTREAM_QUEUE`] or [`UPSTREAM_QUEUE`].
pub const QUEUED_COPY: usize = READ_CHUNK / 2;
/// From this size on, the entry of a partition is not copied into a merged Fetch response, but written from the broker's response. Below
/// it a copy costs less than one more piece in `writev`. A shared entry keeps the buffer of its whole part until it is sent; [`HELD`] counts
/// only the entry.
pub const SHARED_ENTRY: usize = 8 << 10;
/// Records from this size on are moved by the kernel, without a copy, where both sides are plain sockets. A region costs three or four
/// system calls more than to read and write it with what stands around it.
pub const SPLICE_LEAST: usize = 64 << 10;
/// Bytes of a pipe, and of one call that fills it: what Linux lets everybody have (`fs.pipe-max-size`). The more goes at once, the less
/// often the other side is woken.
pub const SPLICE_CHUNK: usize = 1 << 20;
/// Pipes of the process: two file descriptors, and their bytes in the kernel's memory while they are in flight. Beyond that bytes are
/// copied.
pub const SPLICE_PIPES: usize = 1024;
/// Pipes that hold [`SPLICE_CHUNK`]. A pipe is lent for longer than a call only where a reader is slow, and to a slow one large
/// pipes are of no use. They take half of the 64 MiB that Linux lets one user have in pipes before his next ones hold 8 KiB
/// (`fs.pipe-user-pages-soft`).
pub const SPLICE_LARGE_PIPES: usize = 32;
/// Bytes of the others.
pub const SPLICE_SMALL_CHUNK: usize = 128 << 10;
/// Idle pipes of each size that are kept for reuse.
pub const SPLICE_FREE_PIPES: usize = 32;
/// Bytes read at once where records that the kernel moves are expected next: what is read is copied.
pub const HEAD_CHUNK: usize = 4 << 10;
/// Deadline of a TCP connection to a broker.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Deadline of TLS and a login on it: the kernel accepts for a broker that is busy, but cannot do these. An attempt that is given up costs the
/// broker as much as one that succeeds, and the next one begins anew.
pub const ENTRY_TIMEOUT: Duration = LOGIN_WAIT;
/// Default of `spare_connections`: idle connections to all brokers of a standby together. With TLS each takes 16 KiB here.
pub const SPARE_CONNECTIONS: u32 = 128;
/// A spare connection is replaced at this age. Brokers close idle connections after 10 minutes, and load balancers from 4 minutes on.
pub const SPARE_AGE: Duration = Duration::from_secs(200);
/// Time between two new spare connections to a cluster. Hosted clusters limit the rate of new connections.
pub const SPARE_PACE: Duration = Duration::from_millis(25);
/// A request is sent behind others only if the login at the broker lasts this long for each of them. A login of 30 s is renewed with 15 s left,
/// so it always allows the 5 requests in flight of the Java client; one of 26 minutes allows [`IN_FLIGHT`].
pub const REQUEST_ALLOWANCE: Duration = Duration::from_secs(3);
/// The allowance if a request in flight is a long poll: by default a JoinGroup can take 5 minutes (`max.poll.interval.ms`).
pub const LONG_POLL_ALLOWANCE: Duration = Duration::from_secs(5 * 60 + 3);
/// Descriptors that traffic leaves free for probes (some six for each broker), the state file and [`ADMIN_CONNECTIONS`]; a quarter of them
/// where the process may have fewer than 1,024.
pub const RESERVED_DESCRIPTORS: u64 = 256;
/// The default of `limits.memory`, in percent of the cgroup's limit. The rest is for socket buffers, pipes and the growth
/// of open connections: 205 MiB of 1 GiB.
pub const MEMORY_PERCENT: u64 = 80;
/// The lowest `limits.memory`. With less, an idle process might refuse every client.
pub const MIN_MEMORY: u64 = 32 << 20;
/// Memory for each plain client connection that is idle or has one small request in flight, beyond [`MIN_MEMORY`]: 189 MiB in all for
/// 10,000 clients that reconnect at once. Nothing enforces it; `cargo xtask bench --scale` compares the peak with it.
pub const LIGHT_CONNECTION: u64 = 16 << 10;
/// Least time between two attempts to return free memory to the system, while clients are refused for lack of it. Each
/// attempt locks the heap.
pub const MEMORY_TRIM_GAP: Duration = Duration::from_secs(5);
/// Host names of brokers whose last addresses are remembered: some 200 bytes each, so 2 MB. Of more, the one that was asked for longest
/// ago is forgotten.
pub const HOST_NAMES: usize = 10_000;
/// Names that are looked up at once, each on a thread of its own (some 20 KiB): with a silent DNS server a look-up lasts half a minute.
pub const LOOK_UPS: usize = 256;
/// What a client sent before it closed its connection is still delivered for so long: a look-up ([`LOOKUP_WAIT`]), a
/// connection ([`CONNECT_TIMEOUT`]), and as long again for a broker that is slow to read. 2 × (0.5 + 2) s.
pub const LINGER: Duration = Duration::from_secs(5);
/// A client connection on which nothing moves for so long is closed, as brokers do (`connections.max.idle.ms`).
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// A request that is collected must be complete this long after its first byte: who sends slowly is served, and who never ends a request
/// does not hold its memory for ever.
pub const FRAME_TIMEOUT: Duration = Duration::from_secs(600);
/// What a client was answered before a switch, or before its connection closes, must have left this process by then. Less than
/// [`FENCE_WAIT`], so that a client that does not read holds up no switch.
pub const FLUSH_WAIT: Duration = Duration::from_millis(200);
/// How long a request waits for a topology that knows its topic or coordinator before any broker is asked.
pub const LOOKUP_WAIT: Duration = Duration::from_millis(500);
/// Coordinators that are asked for at once on behalf of one request, where a question can name only one.
pub const LOOKUPS: usize = 100;
/// Bytes that all parts of a split Fetch may answer together: parts are collected, and a client that wants more asks again.
/// One batch may exceed it.
pub const SPLIT_FETCH: i32 = 8 << 20;
/// Free memory that the allocator keeps at the end of each thread's heap: the parts of two merged Fetch responses.
pub const FREE_HEAP: i32 = 2 * SPLIT_FETCH;
/// Group and transaction coordinators that are remembered per cluster: about 200 bytes each, so 80,000.
pub const COORDINATORS: Bound = Bound { bytes: 16 << 20, unused: Duration::from_secs(3_600) };
/// How long the parts of a split Fetch wait for records, in milliseconds: twice what clients wait by default (`fetch.max.wait.ms`). A Fetch
/// may be answered without some of its parts, and what the client asks next of their brokers is served after them.
pub const SPLIT_FETCH_WAIT_MS: i32 = 1_000;
/// Bytes of a configuration file: a cluster is some 200 bytes, so this is thousands of them.
pub const MAX_CONFIG: usize = 1 << 20;
/// Slots of a virtual cluster: a listening socket each, and an entry each in every Metadata response.
pub const MAX_SLOTS: u16 = 1_000;
/// Least time between two rounds of probes over a whole cluster that passive signals ask for.
pub const PROBE_ROUND_GAP: Duration = Duration::from_millis(10);
/// Least time between two metadata refreshes of a cluster that stale routing asks for.
pub const METADATA_GAP: Duration = Duration::from_millis(100);
/// Topics that are asked for by name when routing met something unknown; of more than that all are asked for. 249 bytes each at most, so
/// 250 KiB in a request.
pub const STALE_TOPICS: usize = 1_000;
/// A refresh of all topics takes at most one part in so many of the time.
pub const ALL_TOPICS_SHARE: u32 = 10;
/// Time between two polls of all topics of a cluster, when nothing asks for one before.
pub const ALL_TOPICS_INTERVAL: Duration = Duration::from_secs(30);
/// How long a switch waits for connections that still use an older snapshot. They are cut off by then: a lease of a
/// request in flight is checked when its answer is released.
pub const FENCE_WAIT: Duration = Duration::from_millis(250);
/// How long a new process lets clients wait for an active cluster before it accepts them: a probe's default time-out, and a switch.
pub const START_HOLD: Duration = Duration::from_secs(2);
/// How long a planned switch waits for the old cluster's answers to produces. Brokers answer within milliseconds, unless
/// a follower is slow; clients give up after 30 s. A produce that is not answered by then is retried on the new cluster.
pub const SETTLE_WAIT: Duration = Duration::from_secs(2);
/// How long a switch by command waits for fresh metadata before it refuses over topics: one silent broker (2 s), and the next one's answer.
pub const SURVEY_WAIT: Duration = Duration::from_secs(4);
/// How long a switch waits for the final end offsets of the old cluster: two polls of 20,000 partitions of each broker take about 200 ms.
/// A partition without one leaves more room in its log.
pub const ENDS_WAIT: Duration = Duration::from_secs(1);

/// How long a failover completes [repeats](crate::log::Repeat). Each has the writes of the seconds between a switch and a stray batch.
pub const REPEAT_WAIT: Duration = Duration::from_secs(3);

/// How long a planned switch with one log asks a silent leader for its end offsets before it gives up: three attempts. Clients wait meanwhile.
pub const FENCED_ENDS_WAIT: Duration = Duration::from_secs(3);
/// How long after `hold` a cluster that is back stays left out while a partition has no leader to report its end offset. Groups can read
/// the last records of such a partition again.
pub const RETURN_WAIT: Duration = Duration::from_secs(10);
/// How long a switch waits until the logs that come of it are stored. With 60,000 partitions they are some megabytes. After a crash
/// without them an older state would give numbers a second meaning.
pub const LOGS_WAIT: Duration = Duration::from_secs(1);
/// A cluster without quorum for so long is left out: readers pass over what it holds, and get it when the cluster is taken in again.
/// Elections and restarts of single brokers take less.
pub const LEAVE_OUT_AFTER: Duration = Duration::from_secs(10);
/// How long a group waits for its coordinator on a standby cluster. With [`LOOKUP_WAIT`] a silent standby delays a request by 2 s.
pub const STANDBY_WAIT: Duration = Duration::from_millis(1_500);
/// How long it waits there if the request fails without the answer: brokers give a commit up after 5 s (`offsets.commit.timeout.ms`).
pub const STANDBY_TIMEOUT: Duration = Duration::from_secs(6);
/// How often between two switches a topic gets spans for records that appear on a standby. Each time takes two of [`LOG_SPANS`].
pub const LATE_ROUNDS: u8 = 3;
/// With `replication: mirrormaker2`, offsets of one partition that may lack on the target when `catch_up` ends. Markers of transactions
/// take offsets and are never copied.
pub const UNCOPIED_BOUND: u64 = 5;
/// Time between two measurements of a replication's lag. Brokers search the time index of each partition for one.
pub const UNCOPIED_INTERVAL: Duration = Duration::from_secs(10);
/// Bytes of MirrorMaker's checkpoints of one cluster, and of the positions that groups received after a switch: about 100,000
/// (group, partition) pairs each, at [`MIRROR_ENTRY`] and 40 bytes of names.
pub const MIRROR_BYTES: usize = 16 << 20;
/// What such a pair takes beside its names.
pub const MIRROR_ENTRY: usize = 128;
/// Bytes of one fetch of checkpoints.
pub const CHECKPOINTS_FETCH: i32 = 1 << 20;
/// Time between two fetches of checkpoints at the end of their topic, and between two counts of what groups read again.
pub const CHECKPOINTS_INTERVAL: Duration = Duration::from_secs(1);
/// Longest time after a start in which groups without a commit wait for the checkpoints: [`MIRROR_BYTES`] take 16 fetches.
pub const CHECKPOINTS_WAIT: Duration = Duration::from_secs(10);
/// Distinct commits that a clean copy stores for a switch, shared evenly by its partitions: 40 bytes each, so 160 KiB.
pub const CLEAN_COPY_POSITIONS: usize = 4_096;
/// Bytes of one record of a copy of the state: half of what brokers accept by default (`message.max.bytes`).
pub const COPY_CHUNK: usize = 512 << 10;
/// Bytes of copies that a cluster keeps: a complete one, and one whose writer was interrupted.
pub const COPY_RETENTION: usize = 2 * MAX_STATE;
/// Deadline of one request for a copy of the state. A silent cluster delays a start by this.
pub const COPY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long clients get to reconnect and resend when a migration has added a chain. franz-go may wait 5 s for its next metadata.
pub const MIGRATION_RECONNECT: Duration = Duration::from_secs(6);
/// How long a start without a state file waits until a cluster says whether it has a copy.
pub const COPY_START_WAIT: Duration = Duration::from_secs(60);
/// How long a start with a stored state waits for the copies of migrations. Slower clusters are checked while clients are served.
pub const COPY_CHECK_WAIT: Duration = Duration::from_secs(1);
/// Longest wait of readers before the records of a cluster that was taken in, while groups join again: three heartbeats of 3 s, the default.
pub const JOIN_WAIT: Duration = Duration::from_secs(9);
/// How long switches in quick succession may put off a revocation of a KIP-848 member. With a heartbeat interval of 5 s before and 15 s for the
/// revocation itself, that is below its session timeout of 45 s.
pub const REVOCATION_DELAY: Duration = Duration::from_secs(10);
/// Longest wait of a planned switch or a migration for a KIP-848 member that has got an assignment: a poll and a commit. Producers wait too,
/// so it is a quarter of [`SETTLE_WAIT`].
pub const RECONCILIATION_WAIT: Duration = Duration::from_millis(500);
/// Longest `consumer_drain`. Groups that were asked to leave send no heartbeats: this is well below their session timeout of 45 s.
pub const CONSUMER_DRAIN_MAX: Duration = Duration::from_secs(30);
/// Longest `transaction_wait`: producers wait `max.block.ms` for a transaction to begin, 60 s by default.
pub const TRANSACTION_WAIT_MAX: Duration = Duration::from_secs(30);
/// Bytes for who holds which transactional id: 40,000 ids of 10 bytes. An id can have 32 KiB.
pub const TRANSACTIONAL_IDS: usize = 8 << 20;
/// Added to the epoch base at each switch on top of the highest epoch seen: what may pass unseen until the fence has.
pub const EPOCH_MARGIN: i32 = 1024;
/// Added to the leader epochs of a topic that migrates from a chain with a standby. That chain may switch while the migration is stored,
/// which adds the margin and the epochs of two clusters. 31 bits last for 32,000 such migrations of one topic.
pub const MIGRATION_EPOCH_MARGIN: i32 = 64 * EPOCH_MARGIN;
/// Grace period in which failed probes of a new broker do not count, unless it refuses the connection or the login. The
/// first TLS handshake of a JVM can take over a second on a busy machine, and must not cause a failover at startup.
pub const FIRST_ANSWER_GRACE: Duration = Duration::from_secs(5);
/// A broker that has not reached a metadata quorum for so long is unhealthy. KRaft needs up to 2 s to notice a dead
/// controller (`controller.quorum.fetch.timeout.ms`) and 1 to 2 s to elect one, twice if the first election is split.
pub const METADATA_QUORUM_GRACE: Duration = Duration::from_secs(6);
/// A source of bootstrap servers (a file, an SRV record) that has named none for so long counts as naming none.
pub const SOURCE_WAIT: Duration = Duration::from_secs(5);
/// Time between two polls of the end offsets of a cluster's logs.
pub const OFFSETS_INTERVAL: Duration = Duration::from_secs(1);
/// Partitions of one broker that one poll asks for; a broker that leads more is asked for the next ones by the next poll. About
/// 12 bytes each in the request and 30 in the answer: 200 KiB a second.
pub const OFFSETS_POLL: usize = 5_000;
/// While clients wait for a failover, no broker is asked about more partitions than this if that can be avoided.
pub const MANY_PARTITIONS: usize = 1_000;
/// A task that visits all partitions without a cause pauses so long for each. It then takes about a hundredth of a core at any size.
pub const PARTITION_PAUSE: Duration = Duration::from_micros(300);
/// Partitions of a switch point; those beyond it count as unknown. 8 bytes each in memory and up to 12 in the state file: 4 MiB.
pub const SWITCH_POINT: usize = 200_000;
/// What is known of groups, per virtual cluster: 24 bytes for each (group, partition, cluster), 200 for each topic on a cluster, and names. 20,000
/// groups with 20 partitions each on two clusters. A group that has not been seen for so long is forgotten: Kafka keeps the offsets of an
/// empty group for as long.
pub const GROUP_POSITIONS: Bound = Bound { bytes: 32 << 20, unused: Duration::from_secs(7 * 86_400) };
/// Client ids that have found no commit of a partition and will ask for its start or end, per chain with one log or in a mesh: about 300 bytes
/// for each partition with names, so 100,000 partitions. Clients ask at once, unless the partition has no leader.
pub const STARTING_CLIENTS: Bound = Bound { bytes: 32 << 20, unused: Duration::from_secs(300) };
/// Time for members to rejoin after a switch: Kafka's default `max.poll.interval.ms`. A group that never commits would otherwise read again
/// from the switch at each later rebalance.
pub const ARRIVAL: Duration = Duration::from_secs(300);
/// Partitions of a topic in which a group is remembered: 5 MB, so that a high number does not push out all other groups.
pub const GROUP_PARTITIONS: usize = 200_000;
/// Group positions that survive a restart: each takes up to 20 bytes in the state file, which is written whole, so 2 MB; or 2,000 groups with 20
/// partitions each on two clusters. What was seen last is kept.
pub const SAVED_POSITIONS: usize = 100_000;
/// Topics of clusters whose real ids are kept over a restart, per virtual cluster: 36 bytes and the name each in the state file, about 3 MB.
/// One that is made again while Pointsman is down is noticed by them; those beyond keep their virtual id then.
pub const SAVED_TOPIC_IDS: usize = 40_000;
/// Partitions of which it is known, for one connection and while its cluster is drained, how far it has read: 8 bytes each.
pub const READER_PARTITIONS: usize = 20_000;
/// Partitions of a share session: about 200 bytes each while brokers are asked, so 4 MiB for each connection of a share consumer.
pub const SHARE_PARTITIONS: usize = 20_000;
/// Bytes of the state that are stored and read: some 10 MB for each virtual cluster whose tables ([`SWITCH_POINT`], [`SAVED_POSITIONS`],
/// [`SAVED_TOPIC_IDS`]) are full, so twelve of them. Beyond it the tables of groups and topics are left out. Spans never are:
/// see [`STATE_SPANS`].
pub const MAX_STATE: usize = 128 << 20;
/// Bytes of a state together with the logs of its next failovers, which double it. Beyond it they are not stored: at some 100,000 partitions.
pub const STATE_WITH_EXPECTED: usize = 16 << 20;
/// Amendments behind one whole state. A start reads each of them from a cluster with a request of its own.
pub const AMENDMENTS: usize = 32;
/// The highest generation that can be: a number that every reader of JSON keeps exactly. At a thousand a second it takes 285,000 years.
pub const MAX_GENERATION: u64 = (1 << 53) - 1;
/// Members of classic groups that were recently active, per virtual cluster: about 250 bytes each, so 60,000. Who has been silent for so long is
/// not waited for when its cluster is drained: members send a heartbeat every 3 s by default.
pub const LIVE_MEMBERS: Bound = Bound { bytes: 16 << 20, unused: Duration::from_secs(10) };
/// Who joined which group on which cluster, per virtual cluster: about 150 bytes for a member and 250 for a group, and names. 150,000 groups of one
/// member. A cluster that was down for longer than this keeps a stale member until its session times out.
pub const GROUP_MEMBERS: Bound = Bound { bytes: 64 << 20, unused: Duration::from_secs(86_400) };
/// Members of one group among them. They are looked through one by one.
pub const MEMBERS_OF_GROUP: usize = 1_000;
/// Stale members that survive a restart: about 100 bytes each in the state file, so 1 MB.
pub const SAVED_MEMBERS: usize = 10_000;
/// Time after a restart in which an unknown member may be one of the former process, and after a switch in which stale members are stored:
/// Kafka's default `max.poll.interval.ms`.
pub const INHERITED_MEMBERS: Duration = Duration::from_secs(300);
/// How long a cluster may list a silent KIP-848 member: Kafka's default `group.consumer.max.session.timeout.ms`.
pub const LONGEST_SESSION: Duration = Duration::from_secs(60);
/// Members of KIP-848 groups and share groups, per mesh: about 400 bytes for a member, 350 for each of its chains and 150 for a partition, so
/// 20,000 members with ten partitions on three chains. Sessions time out long before an entry does.
pub const MESH_MEMBERS: Bound = Bound { bytes: 64 << 20, unused: Duration::from_secs(600) };
/// Members of one such group: a quarter of that, so that one group does not evict the others. A join looks through all of them.
pub const MESH_GROUP_MEMBERS: usize = 5_000;
/// How long such a member keeps the partitions of a chain whose coordinator does not answer: Kafka's default session timeout.
pub const MESH_SESSION: Duration = Duration::from_secs(45);
/// How often a mesh checks the offsets that a classic group has outside its home chain. An idle one is renewed at the second check, so
/// `offsets.retention.minutes` must be above 20; the default is 10,080.
pub const OFFSET_RENEWAL: Duration = Duration::from_secs(600);
/// What these checks have found, per mesh: about 150 bytes for a partition of a group, so 450,000.
pub const IDLE_OFFSETS: Bound = Bound { bytes: 64 << 20, unused: Duration::from_secs(3_600) };
/// How long after a client has changed the topics of a chain a list of all topics asks its cluster: [`ALL_TOPICS_INTERVAL`], and 5 s in which
/// brokers learn of the change.
pub const MESH_TOPIC_CHANGE: Duration = Duration::from_secs(35);
/// How long a heartbeat or a list waits for one chain of a mesh. Two rounds end before a client gives up, which is after 30 s by default.
pub const MESH_CALL: Duration = Duration::from_secs(10);
/// How long an unknown member waits for a chain that it may not need: a lookup of the coordinator, and as much for its answer.
pub const MESH_RECOVERY_CALL: Duration = LOOKUP_WAIT.saturating_mul(2);
/// Transactional producers of a mesh that are remembered as replaced, 16 bytes each. An older one has to abort instead of being fenced.
pub const REPLACED_PRODUCERS: usize = 10_000;
/// Filters in a DeleteAcls request to a mesh. Each is a request to each chain, whose answer is held until all have come.
pub const MESH_ACL_FILTERS: usize = 100;
/// With `positions: one_log`, how long the client of a committed transaction waits while its offsets are written on other clusters. What the
/// transaction has written says the same.
pub const COMMITTED_WAIT: Duration = Duration::from_secs(1);
/// Offsets of groups in open transactions, with `positions: one_log`, per virtual cluster: about 350 bytes for a partition, so 45,000. Only those
/// that other clusters need too. Brokers abort a transaction after 15 minutes at most (`transaction.max.timeout.ms`).
pub const PENDING_OFFSETS: Bound = Bound { bytes: 16 << 20, unused: Duration::from_secs(900) };
/// The ids that clients see of topics, per virtual cluster: about 900 bytes for a topic on two clusters, so 150,000. A topic that no cluster has had
/// for so long is forgotten.
pub const TOPIC_IDS: Bound = Bound { bytes: 128 << 20, unused: Duration::from_secs(7 * 86_400) };
/// Topics whose first matching glob or regular expression is cached, per virtual cluster: about 60 bytes and the name each, so 6 MB at most.
/// A full part of the cache is emptied.
pub const ROUTED_TOPICS: usize = 20_000;
/// Fetch sessions of one client connection, 8 bytes each. A client has one for each broker; the oldest one goes, and its client, if it still
/// uses it, has to begin a new one.
pub const FETCH_SESSIONS: usize = 256;
/// Bytes of log lines that wait for who reads standard error, and as many again that are being written; further lines are dropped and
/// counted. Some 5,000 lines.
pub const LOG_QUEUE: usize = 1 << 20;
/// At the end the process waits for so long until its last lines are written.
pub const LOG_FLUSH: Duration = Duration::from_secs(1);
/// Repeated events are summed up this often.
pub const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Identical events that are logged in one interval; the others are counted.
pub const LOG_REPEATS: u32 = 5;
/// Lines that one place in the code may write about one virtual cluster in an interval. A reload names up to that many changes.
pub const LOG_LINES: u32 = 100;
/// Switches that the state store remembers per virtual cluster.
pub const SWITCH_HISTORY: usize = 100;
/// Time lines of switches. Each has 500 samples of 48 bytes: 50 × 24 kB = 1.2 MB.
pub const TIMELINES: usize = 50;
/// A time line begins so long before its switch: silent brokers take seconds to be noticed.
pub const TIMELINE_BEFORE: Duration = Duration::from_secs(15);
/// It ends so long after it: the longest consumer drain takes 30 s.
pub const TIMELINE_AFTER: Duration = Duration::from_secs(35);
/// Partitions whose first acknowledgement after a switch is recorded: a set of hashes, 1.2 MB for a chain.
pub const TIMELINE_PARTITIONS: usize = 100_000;
/// Hashes in the cache before that set: 16,384 × 8 bytes = 128 KiB, from the first switch on.
pub const TIMELINE_CACHE: u64 = 16_384;
/// Bytes of the file with time lines: 50 × 500 samples × 128 bytes = 3.2 MB, and the entries of the history.
pub const TIMELINE_FILE: usize = 16 << 20;
/// Time between two samples of traffic. A failover takes a few of them.
pub const TRAFFIC_INTERVAL: Duration = Duration::from_millis(100);
/// Samples of a virtual cluster: 3 minutes, 1,800 × 48 bytes = 86 kB.
pub const TRAFFIC_SAMPLES: usize = 1_800;
/// Time between two readings from which the rates of a fleet are made. Its instances are not asked more often either.
pub const RATE_STEP: Duration = FLEET_LIST_AGE;
/// Such readings of a virtual cluster: 3 minutes, 91 × 220 bytes = 20 kB. Their rates take about 1 kB on their way through etcd.
pub const RATE_READINGS: usize = 91;
/// Lifetime of an event stream of the admin API. Its client then has to log in again.
pub const EVENT_STREAM: Duration = Duration::from_secs(60);
/// Topics that are recorded of a connection. Their names are shared, so the table has 256 × 25 bytes = 6.4 kB at most.
pub const CONNECTION_TOPICS: usize = 200;
/// Groups that are recorded of a connection: 8 × [`SHOWN_NAME`] = 2 KiB.
pub const CONNECTION_GROUPS: usize = 8;
/// Bytes that are recorded of a client id, a library's name, a principal or a group.
pub const SHOWN_NAME: usize = 256;
/// Connections to the admin API: a dashboard, a scraper, an operator, and some to spare.
pub const ADMIN_CONNECTIONS: usize = 64;
/// Bytes of a request to the admin API, header and body each; with all connections, 64 × 128 KiB = 8 MiB.
pub const ADMIN_BODY: usize = 64 << 10;
/// Deadline of a request's header, and of its answer; an idle connection is closed after it too.
pub const ADMIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for each step of an offset reset, with its retries. The plan and the commit fit into [`ADMIN_TIMEOUT`]. The record of an id takes
/// three more steps, so on slow clusters such a reset can end after its request has timed out.
pub const RESET_STEP: Duration = Duration::from_millis(4_500);
/// Time for a broker to answer one request of a reset. It leaves time to try another broker.
pub const OWN_REQUEST: Duration = Duration::from_secs(3);
/// Members of a fleet whose leave an instance remembers: 10,000 × 50 bytes = 500 kB for a chain.
pub const LEFT_MEMBERS: usize = 10_000;
/// Resets that a process remembers. With [`RESET_PARTITIONS`] each and topic names of 30 bytes: 32 × 10,000 × 100 bytes = 32 MB.
pub const RESETS: usize = 32;
/// Partitions of one reset. The coordinator writes their offsets as one batch, which may have 1 MB by default.
pub const RESET_PARTITIONS: usize = 10_000;
/// How long after a reset by client id a Fetch gets OFFSET_OUT_OF_RANGE: 60 long polls of the default 500 ms.
pub const SEEK_WINDOW: Duration = Duration::from_secs(30);
/// How long after [`SEEK_WINDOW`] a consumer that got this error, and has not fetched since, gets the target from ListOffsets.
pub const SEEK_ANSWER: Duration = Duration::from_secs(24 * 60 * 60);
/// Bytes of a topic name, as in Kafka, and of the id of a reset.
pub const RESET_NAME: usize = 249;
/// How long after its last request as a group member a connection cannot commit without a member id: ten heartbeats.
pub const FORMER_MEMBER: Duration = Duration::from_secs(30);
/// How long a member may take to continue an interrupted rebalance on another connection: the default of `max.poll.interval.ms`.
pub const INTERRUPTED_REBALANCE: Duration = Duration::from_secs(300);
/// Milliseconds for which a coordinator waits for a member that it has given an id after a switch: the default of `group.min.session.timeout.ms`.
pub const PENDING_ID_MS: i32 = 6_000;
/// How long franz-go's validations wait for its members to rejoin after a consumer drain. With Kafka's defaults a heartbeat takes 3 s, and the
/// first rebalance of a group one or two delays of 3 s.
pub const REJOIN_AFTER_DRAIN: Duration = Duration::from_secs(10);

/// Groups in a rebalance that a drain waits for. One is enough to keep it waiting; 256 names take 8 MiB at most.
pub const REBALANCING_GROUPS: usize = 256;
/// Bytes of a direction where they are copied: 10,000 connections that all do so in both directions hold 320 MiB.
pub const PASSTHROUGH_COPY: usize = 16 << 10;
/// A TLS ClientHello must be complete this long after the connection was accepted.
pub const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a passthrough connection waits for the second phase of a switch.
pub const PASSTHROUGH_WAIT: Duration = Duration::from_secs(2);
/// Fewest iterations of a SCRAM password, as in Kafka.
pub const SCRAM_MIN_ITERATIONS: NonZeroU32 = NonZeroU32::new(4_096).unwrap();
/// Most iterations of a SCRAM password that is stored here: Kafka refuses more, and each client pays for them at each connection.
pub const SCRAM_MAX_ITERATIONS: NonZeroU32 = NonZeroU32::new(16_384).unwrap();
/// Most iterations that a broker may ask of Pointsman: about 0.1 s of CPU time.
pub const SCRAM_MOST_ASKED: NonZeroU32 = NonZeroU32::new(500_000).unwrap();
/// Bytes of a frame before a connection is authenticated; Kafka's `sasl.server.max.receive.size`.
pub const MAX_LOGIN_FRAME: usize = 512 << 10;
/// Bytes of a password or token that a program prints or a file holds.
pub const MAX_SECRET: usize = 64 << 10;
/// A client has so long to log in after it has connected.
pub const LOGIN_WAIT: Duration = Duration::from_secs(10);
/// The login lifetime that a client receives is shorter by this margin, but by at most half. The client logs in again after up to 95 % of that
/// lifetime, and on a busy machine its message is read seconds later. For long logins the margin is a fifth.
pub const REAUTH_MARGIN: Duration = Duration::from_secs(30);
/// A refused login is answered after so long: Kafka's `connection.failed.authentication.delay.ms`.
pub const FAILED_LOGIN_PAUSE: Duration = Duration::from_millis(100);
/// A token whose key is not known waits so long for the issuer's newer keys.
pub const KEYS_WAIT: Duration = Duration::from_secs(2);
/// Deadline of a request to one member of etcd. A healthy one answers within milliseconds.
pub const ETCD_TIMEOUT: Duration = Duration::from_secs(2);
/// Bytes of an answer of etcd: [`ETCD_BATCH`] or as many names of chunks as a state of [`MAX_STATE`] has, in base64.
pub const ETCD_ANSWER: usize = 8 << 20;
/// Largest value in etcd. The state is cut into such chunks, so that a small change stores little.
pub const ETCD_CHUNK: usize = 64 << 10;
/// Bytes of one request to etcd, which refuses more than 1.5 MiB by default.
pub const ETCD_BATCH: usize = 768 << 10;
/// Operations of one request to etcd, which refuses more than 128 by default.
pub const ETCD_OPERATIONS: usize = 100;
/// The lease that an instance asks etcd for. etcd grants no less than 1.5 times its election timeout, 2 s by default. A longer lease
/// lengthens the wait for a crashed instance, but not [`FLEET_PERMIT`].
pub const ETCD_LEASE: Duration = Duration::from_secs(2);
/// Time between two renewals of the lease.
pub const ETCD_RENEWAL: Duration = Duration::from_millis(500);
/// How long an instance of a fleet serves clients after it sent a renewal: [`ETCD_LEASE`], less [`FLUSH_WAIT`] for responses that are
/// queued, less 100 ms for clocks whose rates differ by up to 5 %.
pub const FLEET_PERMIT: Duration = Duration::from_millis(1_700);
/// Bytes of urgent facts that wait to be sent to other instances, for each chain, and again of deferred commits: 100,000 of each.
pub const FLEET_JOURNAL: usize = 16 << 20;
/// Bytes of facts in one value of etcd. With one more fact of 64 KiB, and every character escaped in 6 bytes, it has 768 KiB.
pub const FLEET_BATCH: usize = 64 << 10;
/// Such values in one answer of etcd: at most 6 MiB in base64, which leaves 2 MiB of [`ETCD_ANSWER`] for the rest.
pub const FLEET_BATCHES: usize = 6;
/// Commands of one instance that wait for the leader, and again usage queries that wait for all instances.
pub const FLEET_COMMANDS: usize = 32;
/// How long a command waits for the leader: longer than an election, shorter than [`ADMIN_TIMEOUT`].
pub const FLEET_COMMAND_WAIT: Duration = Duration::from_secs(7);
/// A password that is not checked, because too many wrong ones came from its address, ends the connection after so long. Who guesses on 200
/// connections gets 100 guesses per second instead of 2,000, so others from there whose passwords have to be checked are sooner in turn. No longer than
/// [`LOGIN_WAIT`], for which a connection can be kept open anyway.
pub const UNCHECKED_LOGIN_PAUSE: Duration = Duration::from_secs(2);

/// While logins fail, a port takes its new connections at this interval. At 1,000 guesses per second 20 of them share each wake-up.
pub const ACCEPT_INTERVAL: Duration = Duration::from_millis(20);
/// Passwords that one address may have checked at once: 0.25 s of CPU time, because a check with both hashes of SCRAM takes 5 ms.
pub const GUESSES: u32 = 50;
/// One more may be checked after so long: 2.5 % of a core for each address that guesses.
pub const GUESS_INTERVAL: Duration = Duration::from_millis(200);
/// Wrong passwords from one address, checked or not, until none from there is looked at: to compare one with a password that was right before,
/// or to check a proof of SCRAM, costs next to nothing and reveals as much to a guesser.
pub const WRONG_LOGINS: u32 = 10_000;
/// One of them is forgotten after so long. Applications with an old password try again once a second, so only who guesses keeps others out.
pub const WRONG_LOGIN_INTERVAL: Duration = Duration::from_millis(1);
/// Wrong passwords for one user that an address may have hashed at once. Fewer than [`GUESSES`], so that other users keep the rest.
pub const USER_GUESSES: u32 = 20;
/// One more may be hashed after so long: 2 of the address's 5 per second.
pub const USER_GUESS_INTERVAL: Duration = Duration::from_millis(500);
/// Wrong passwords for one user from one address until that user cannot log in from there: a tenth of [`WRONG_LOGINS`].
pub const USER_WRONG_LOGINS: u32 = 1_000;
/// One of them is forgotten after so long, so that 100 clients may retry an old password once a second.
pub const USER_WRONG_LOGIN_INTERVAL: Duration = Duration::from_millis(10);
/// Addresses that guess, or pairs of address and user, per virtual cluster: about 50 bytes each, in four tables.
pub const GUESSERS: usize = 10_000;
/// Iterations of an operator's password for the admin API: 0.1 s of CPU time, because a switch moves everybody.
pub const ADMIN_ITERATIONS: NonZeroU32 = NonZeroU32::new(210_000).unwrap();
/// Passwords for the admin API that one address may have checked at once.
pub const ADMIN_GUESSES: u32 = 10;
/// One more may be checked after so long: 5 % of a core for each address that guesses, and one is checked at a time.
pub const ADMIN_GUESS_INTERVAL: Duration = Duration::from_secs(2);
/// Wrong passwords from one address, checked or not, until none from there is looked at, not even one that was right before: to compare with
/// that costs nothing, and reveals as much to a guesser. One is forgotten each [`ADMIN_GUESS_INTERVAL`].
pub const ADMIN_WRONG: u32 = 100;
/// Different refusals that are counted for the audit log: of the admin API, and in each virtual cluster of logins and of requests. Some 200
/// bytes each, and up to 1.5 KiB with the longest names.
pub const AUDIT_REFUSED: usize = 1_000;
/// After so long without one they are counted anew.
pub const AUDIT_MEMORY: Duration = Duration::from_secs(600);
/// Failed logins of a virtual cluster that reach the audit log in a second, and as many denials. Further ones are only counted.
pub const AUDIT_CLIENT_REFUSALS: usize = 100;
/// How long an answer waits until its entry is in the audit log: a disk that hangs holds up no switch.
pub const AUDIT_WAIT: Duration = Duration::from_secs(1);
/// Clients that are remembered with the reason why their connection ended, per virtual cluster: some 400 bytes each.
pub const CLOSED_CONNECTIONS: usize = 1_000;
/// Different refusals (client, right and resource) that wait to be logged: at most 600 bytes each.
pub const DENIALS: usize = 1_000;
/// Lines about refusals that a virtual cluster logs in a second.
pub const DENIAL_LINES: usize = 10;

/// Series of `pointsman_group_lag` per virtual cluster: about 100 kB of text.
pub const LAG_SERIES: usize = 1_000;
