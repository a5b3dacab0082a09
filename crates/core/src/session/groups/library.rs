//! Client libraries that need answers of their own. Workarounds that suit every client stand where they act, and name the library.
//!
//! | library | what it needs | where |
//! | --- | --- | --- |
//! | franz-go | it reports a lost membership to its application, a rebalance not | [`softened`](Session::softened) |
//! | franz-go | without a leader hint it retries a batch only after a metadata refresh, every 5 s | `traffic/produce.rs`, `producers/transactions.rs` |
//! | franz-go | it joins and commits on different connections, so in a fleet through different instances | `generation.rs` |
//! | franz-go | it reports a position that a validation moves backwards as lost records | `validation.rs` |
//! | franz-go | it repeats a heartbeat unchanged after an error of the coordinator | [`full_heartbeat_error`](Library::full_heartbeat_error) |
//! | Java, librdkafka, franz-go | they follow a leader hint, so they can be redirected after a switch | `producers/redirect.rs` |
//! | librdkafka | it pauses for 2 s if its JoinGroup gets UNKNOWN_MEMBER_ID | `rejoin.rs` |
//! | aiokafka | it takes a refused OffsetFetch for "no commit" | `unread_error.rs` |
//! | kafkajs | it gives up a join if the coordinator is loading or not available | `abandoned_join.rs` |
//! | kafka-python | it keeps its positions if it learns while it joins that it is unknown | `stale_positions.rs`, `succession.rs`, `inherited.rs` |
//! | sarama, kafka-go, and all that are not known | they may refuse a position behind the end of the log, so they get no siding | [`takes_sidings`](Session::takes_sidings) |
//! | sarama, kafkajs | they fail a batch after a few retries, so limits make them wait instead | `traffic/produce.rs` |
//! | sarama, kafkajs | at an error of a Fetch sarama pauses for 2 s, and kafkajs rejoins while its other fetchers go on | [`spares_fetch_errors`](Session::spares_fetch_errors) |
//! | sarama | it pauses for 2 s if JoinGroup or SyncGroup get NOT_COORDINATOR or REBALANCE_IN_PROGRESS | [`pauses_joining`](Session::pauses_joining) |
//! | sarama, kafkajs | they validate no position, and read nothing while a heartbeat is held | `deferral.rs` |
//! | sarama | it sleeps for a whole throttle time, even if the limit ends meanwhile | `traffic/mod.rs` |

use crate::{
    rules::{error, request::Scan},
    session::{ExchangeId, Session, pipeline::exchange::Exchange},
};
use pointsman_wire::{ApiKey, value};

/// The first version of Produce whose response can name a leader (KIP-951).
pub(crate) const LEADER_HINTS: i16 = 10;

/// A client library that needs responses of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Library {
    Other,
    FranzGo,
    KafkaPython,
    Librdkafka,
    Sarama,
    /// It gives no name, like aiokafka and kafkajs.
    Unnamed,
    /// It has sent no ApiVersions on this connection. kafkajs sends it only on its first one, and never where it fetches.
    #[default]
    Silent,
}

impl Library {
    /// The library that a request is from. kafkajs produces and fetches in versions without tagged fields, so a silent client that uses
    /// newer ones is another library.
    pub(crate) fn of_request(self, key: ApiKey, version: i16) -> Self {
        let is_new = || key.request(version).is_ok_and(|message| message.is_flexible(version));
        if self == Self::Silent && is_new() { Self::Other } else { self }
    }

    /// The error after which a KIP-848 consumer keeps its partitions, and sends a heartbeat with all fields.
    pub(crate) fn full_heartbeat_error(self) -> i16 {
        if self == Self::FranzGo { error::REBALANCE_IN_PROGRESS } else { error::NOT_COORDINATOR }
    }

    /// By what it calls itself in ApiVersions (`ClientSoftwareName`).
    fn named(name: &str) -> Self {
        match name {
            "kgo" => Self::FranzGo,
            "kafka-python" => Self::KafkaPython,
            "librdkafka" => Self::Librdkafka,
            // Confluent's bindings of librdkafka give their own names.
            _ if name.starts_with("confluent-kafka-") => Self::Librdkafka,
            "sarama" => Self::Sarama,
            "" => Self::Unnamed,
            _ => Self::Other,
        }
    }
}

/// Whether this version of franz-go backs off at a hint that names its present leader. Earlier ones resend in a tight loop.
fn backs_off_at_hint(version: &str) -> bool {
    let numbers = version.trim_start_matches('v').split(['.', '-']).take(3);
    numbers.map_while(|number| number.parse::<u32>().ok()).ge([1, 21, 7])
}

fn is_java_or_librdkafka(name: &str) -> bool {
    name == "apache-kafka-java" || Library::named(name) == Library::Librdkafka
}

impl Session {
    /// Takes note of the library that the client uses, from an ApiVersions request.
    pub(crate) fn note_software(&mut self, frame: &[u8]) {
        let request = value::decode_request(&bytes::Bytes::copy_from_slice(&frame[4..]));
        if let Ok((.., body)) = &request {
            let (name, version) = (body.str("ClientSoftwareName"), body.str("ClientSoftwareVersion"));
            self.client.tracker.software(name, version);
            self.client.needs_leader_hint =
                Library::named(name) == Library::FranzGo && backs_off_at_hint(version);
            self.client.follows_leader_hint = self.client.needs_leader_hint || is_java_or_librdkafka(name);
            self.client.takes_sidings = is_java_or_librdkafka(name)
                || matches!(name, "kgo" | "kafka-python" | "aiokafka" | "pointsman-sandbox");
        }
        self.client.library =
            request.map_or(Library::Other, |(.., body)| Library::named(body.str("ClientSoftwareName")));
    }

    /// Whether the client is known to fetch at a committed offset without comparing it with the end of the log. sarama compares, and follows
    /// its reset policy at a siding. aiokafka and kafkajs give no name, and franz-go before 1.21 only on its first connection to a broker.
    /// Their default client ids name them.
    pub(super) fn takes_sidings(&self, client_id: &str) -> bool {
        self.client.takes_sidings
            || ["aiokafka", "kafkajs", "kgo"].iter().any(|name| client_id.starts_with(name))
    }

    /// Whether this request seems to be from sarama or kafkajs. They validate no position, so they need not learn a new leader epoch.
    pub(super) fn validates_nothing(&self, id: ExchangeId) -> bool {
        let library =
            |exchange: &Exchange| self.client.library.of_request(exchange.rule.key, exchange.version);
        matches!(self.exchange_of(id).map(library), Some(Library::Sarama | Library::Silent))
    }

    /// Whether a planned switch gives this request no error if it is a Fetch. With one log positions stay valid, and any slot serves any
    /// partition. Other libraries retry at once, and should learn the new leader epoch before they commit (`deferral.rs`).
    pub(crate) fn spares_fetch_errors(&self, id: ExchangeId) -> bool {
        self.validates_nothing(id)
            && self.has_one_log()
            && self.virtual_cluster.home().one_log.as_ref().is_some_and(|one_log| one_log.is_whole())
    }

    /// The error for a member that a switch has left behind: one that its library handles internally.
    pub(crate) fn softened(&self, key: ApiKey, scan: &Scan, code: i16) -> i16 {
        let softens = code == error::UNKNOWN_MEMBER_ID
            && matches!(key, ApiKey::HEARTBEAT | ApiKey::SYNC_GROUP)
            && !self.pauses_joining(key)
            && (self.client.library == Library::FranzGo || self.may_save_positions(scan));
        if softens { error::REBALANCE_IN_PROGRESS } else { code }
    }

    /// Whether the client retries this request at once only after UNKNOWN_MEMBER_ID, and pauses after the other errors of a switch.
    pub(crate) fn pauses_joining(&self, key: ApiKey) -> bool {
        self.client.library == Library::Sarama && matches!(key, ApiKey::JOIN_GROUP | ApiKey::SYNC_GROUP)
    }

    /// Whether a member may commit or keep its positions before it joins again. It can do neither if its cluster is left out, and the attempt
    /// would cost kafka-python a heartbeat (`stale_positions.rs`). In a mesh it may still commit on other chains.
    fn may_save_positions(&self, scan: &Scan) -> bool {
        let member = scan.keys.first().zip(scan.member.as_deref());
        let is_live = member.and_then(|(group, member)| self.joined_on_live(group, member));
        self.has_one_log() && (self.client.is_branch || is_live != Some(false))
    }
}
