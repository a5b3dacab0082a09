//! What client libraries need of Pointsman: one [`Quirks`] value for each.
//!
//! Only this file tells libraries apart. Other code asks for a behaviour. A workaround that suits every client needs no entry.

use crate::{limits, rules::transactions, support::error};
use pointsman_wire::ApiKey;
use std::time::Duration;

/// The first version of Produce whose response can name a leader (KIP-951).
pub(crate) const LEADER_HINTS: i16 = 10;

/// How a client library behaves.
#[derive(Debug)]
pub(crate) struct Quirks {
    /// It resends a refused batch to the slot that the response names, and has retries to spare. So it can be redirected after a switch.
    pub(crate) follows_leader_hint: bool,
    /// Without a leader hint it retries a batch only after a metadata refresh, every 5 s. So a batch that has to wait gets
    /// NOT_LEADER_OR_FOLLOWER with its present leader.
    needs_leader_hint: bool,
    /// It fails a batch after a few retries. So limits make it wait instead.
    pub(crate) gives_up_batches: bool,
    /// It waits longer for a Produce than the time-out in that request. So it can be held for longer.
    pub(crate) outwaits_timeout: bool,
    throttling: Throttling,
    /// It dies of an error that asks for an abort, but starts over with a new producer when it is fenced.
    needs_fencing: bool,
    /// It fails its buffered records if a new connection closes at its Metadata request. So it gets an answer while no broker can be reached.
    pub(crate) needs_metadata: bool,

    /// It reports a lost membership to its application, but not a rebalance. So it gets REBALANCE_IN_PROGRESS for UNKNOWN_MEMBER_ID.
    pub(crate) reports_lost_membership: bool,
    /// It joins and commits on different connections. In a fleet they may reach different instances (`groups/generation.rs`).
    pub(crate) commits_on_other_connection: bool,
    /// When it has lost its membership, it commits its positions without a member id (`groups/reset.rs`).
    pub(crate) commits_without_id: bool,
    /// It keeps its positions without claiming them, if it learns during a rebalance that it is unknown (`groups/stale_positions.rs`).
    pub(crate) hides_positions: bool,
    /// It pauses for 2 s if a JoinGroup gets UNKNOWN_MEMBER_ID. So with one log it joins without its former id at once.
    pub(crate) pauses_at_unknown_member: bool,
    /// It pauses for 2 s if JoinGroup or SyncGroup get NOT_COORDINATOR or REBALANCE_IN_PROGRESS. So it gets UNKNOWN_MEMBER_ID.
    pauses_at_rebalance: bool,
    /// It gives up a join if the coordinator is loading or not available (`groups/abandoned_join.rs`).
    pub(crate) abandons_join: bool,
    /// Its KIP-848 consumer takes a new member id after UNKNOWN_MEMBER_ID. So it gets FENCED_MEMBER_EPOCH (`groups/heartbeats.rs`).
    pub(crate) changes_member_id: bool,
    /// Its KIP-848 heartbeats time out after the last interval that it was given, also the one that joins (`groups/heartbeats.rs`).
    pub(crate) times_out_at_interval: bool,
    /// The error after which its KIP-848 consumer keeps its partitions, and sends a heartbeat with all fields.
    pub(crate) full_heartbeat_error: i16,

    /// It takes a refused OffsetFetch for "no commit" (`groups/unread_error.rs`).
    pub(crate) misses_group_error: bool,
    /// After NOT_COORDINATOR or COORDINATOR_NOT_AVAILABLE for an OffsetFetch it never reads those partitions. So it gets
    /// COORDINATOR_LOAD_IN_PROGRESS, which it retries: any slot serves any group.
    pub(crate) abandons_offset_fetch: bool,
    /// It fetches at a committed offset without comparing it with the end of the log. So it can be given a siding.
    fetches_past_log_end: bool,
    /// It reports a position that a validation moves backwards as lost records (`switch_points/validation.rs`).
    pub(crate) reports_truncation: bool,
    /// It validates no position, and reads nothing while a heartbeat is held. At an error of a Fetch it pauses, or rejoins while its other
    /// fetchers go on. So a planned switch neither holds its heartbeats nor fails its fetches (`groups/deferral.rs`).
    pub(crate) validates_nothing: bool,

    /// The library is assumed, and only for requests without tagged fields.
    is_assumed: bool,
}

/// Which part of a pause a response reports as its throttle time. A request can wait in the socket for [`limits::UNREAD_WAIT`] without a
/// time-out; the *excess* is the rest of the pause.
#[derive(Debug, Clone, Copy)]
enum Throttling {
    All,
    Nothing,
    Excess,
    ExcessOfProduce,
}

/// A library that is not known. It may refuse a position behind the end of the log, as kafka-go does.
const OTHER: Quirks = Quirks {
    follows_leader_hint: false,
    needs_leader_hint: false,
    gives_up_batches: false,
    outwaits_timeout: false,
    throttling: Throttling::All,
    needs_fencing: false,
    needs_metadata: false,
    reports_lost_membership: false,
    commits_on_other_connection: false,
    commits_without_id: false,
    hides_positions: false,
    pauses_at_unknown_member: false,
    pauses_at_rebalance: false,
    abandons_join: false,
    changes_member_id: false,
    times_out_at_interval: false,
    full_heartbeat_error: error::NOT_COORDINATOR,
    misses_group_error: false,
    abandons_offset_fetch: false,
    fetches_past_log_end: false,
    reports_truncation: false,
    validates_nothing: false,
    is_assumed: false,
};

const JAVA: Quirks = Quirks { follows_leader_hint: true, fetches_past_log_end: true, ..OTHER };

const KAFKA_STREAMS: Quirks = Quirks { needs_fencing: true, ..JAVA };

const LIBRDKAFKA: Quirks = Quirks {
    pauses_at_unknown_member: true,
    times_out_at_interval: true,
    abandons_offset_fetch: true,
    ..JAVA
};

/// Before 1.21.7 it resends in a tight loop at a hint that names its present leader.
const OLD_FRANZ_GO: Quirks = Quirks {
    needs_metadata: true,
    reports_lost_membership: true,
    commits_on_other_connection: true,
    changes_member_id: true,
    // After an error of the coordinator it repeats the heartbeat unchanged.
    full_heartbeat_error: error::REBALANCE_IN_PROGRESS,
    fetches_past_log_end: true,
    reports_truncation: true,
    ..OTHER
};

const FRANZ_GO: Quirks = Quirks { follows_leader_hint: true, needs_leader_hint: true, ..OLD_FRANZ_GO };

const KAFKA_PYTHON: Quirks = Quirks { hides_positions: true, fetches_past_log_end: true, ..OTHER };

const SANDBOX: Quirks = Quirks { fetches_past_log_end: true, ..OTHER };

/// aiokafka where it gives its name.
const AIOKAFKA: Quirks = Quirks { commits_without_id: true, ..SANDBOX };

const SARAMA: Quirks = Quirks {
    gives_up_batches: true,
    // It gives brokers 10 s, but waits for 30 s itself.
    outwaits_timeout: true,
    // It sleeps for a whole throttle time, even if the limit ends meanwhile.
    throttling: Throttling::ExcessOfProduce,
    pauses_at_rebalance: true,
    validates_nothing: true,
    ..OTHER
};

/// Its ApiVersions has no name: aiokafka and kafkajs.
const UNNAMED: Quirks = Quirks {
    gives_up_batches: true,
    // kafkajs lets a new request overtake those that it has delayed for a throttle time.
    throttling: Throttling::Nothing,
    abandons_join: true,
    commits_without_id: true,
    misses_group_error: true,
    ..OTHER
};

/// It has sent no ApiVersions on this connection. kafkajs sends it only on its first one, and never where it fetches.
pub(crate) const SILENT: Quirks = Quirks {
    gives_up_batches: true,
    // Any other library would time out in a long pause that it is not told of, and write records twice.
    throttling: Throttling::Excess,
    abandons_join: true,
    validates_nothing: true,
    is_assumed: true,
    ..OTHER
};

impl Quirks {
    /// By `ClientSoftwareName` and `ClientSoftwareVersion` of an ApiVersions request; `None`: that cannot be read.
    pub(crate) fn of_software(software: Option<(&str, &str)>, client_id: &str) -> &'static Self {
        let Some((name, version)) = software else { return &OTHER };
        let numbers = version.trim_start_matches('v').split(['.', '-']).take(3);
        let numbers = numbers.map_while(|number| number.parse::<u32>().ok());
        match name {
            // Streams appends the name of the thread to any client id.
            "apache-kafka-java" if client_id.contains("-StreamThread-") => &KAFKA_STREAMS,
            "apache-kafka-java" => &JAVA,
            "librdkafka" => &LIBRDKAFKA,
            // Confluent's bindings give their own names.
            _ if name.starts_with("confluent-kafka-") => &LIBRDKAFKA,
            "kgo" if numbers.ge([1, 21, 7]) => &FRANZ_GO,
            "kgo" => &OLD_FRANZ_GO,
            "kafka-python" => &KAFKA_PYTHON,
            "aiokafka" => &AIOKAFKA,
            "pointsman-sandbox" => &SANDBOX,
            "sarama" => &SARAMA,
            "" => &UNNAMED,
            _ => &OTHER,
        }
    }

    /// Those that apply to a request. kafkajs produces and fetches in versions without tagged fields, so a silent client that uses newer ones
    /// is another library.
    pub(crate) fn of_request(&self, (key, version): (ApiKey, i16)) -> &Self {
        let is_new = || key.request(version).is_ok_and(|message| message.is_flexible(version));
        if self.is_assumed && is_new() { &OTHER } else { self }
    }

    /// Whether a batch that has to wait gets a leader hint, in this version of Produce.
    pub(crate) fn needs_leader_hint(&self, version: i16) -> bool {
        self.needs_leader_hint && version >= LEADER_HINTS
    }

    /// The error for a request of a transaction that cannot be completed.
    pub(crate) fn lost_transaction(&self, key: ApiKey, version: i16) -> i16 {
        if self.needs_fencing { error::INVALID_PRODUCER_EPOCH } else { transactions::lost(key, version) }
    }

    /// Whether the client retries this request at once only after UNKNOWN_MEMBER_ID, and pauses after the other errors of a switch.
    pub(crate) fn pauses_joining(&self, key: ApiKey) -> bool {
        self.pauses_at_rebalance && matches!(key, ApiKey::JOIN_GROUP | ApiKey::SYNC_GROUP)
    }

    /// Whether the client can be given a siding. aiokafka and kafkajs give no name, and franz-go before 1.21 only on its first connection to a
    /// broker. Their default client ids name them.
    pub(crate) fn fetches_past_log_end(&self, client_id: &str) -> bool {
        self.fetches_past_log_end
            || ["aiokafka", "kafkajs", "kgo"].iter().any(|name| client_id.starts_with(name))
    }

    /// The part of a pause that a response reports.
    pub(crate) fn throttle_time(&self, key: ApiKey, pause: Duration) -> Duration {
        match (self.throttling, key) {
            (Throttling::Nothing, _) => Duration::ZERO,
            (Throttling::Excess, _) | (Throttling::ExcessOfProduce, ApiKey::PRODUCE) => {
                pause.saturating_sub(limits::UNREAD_WAIT)
            }
            (Throttling::All | Throttling::ExcessOfProduce, _) => pause,
        }
    }
}
