//! The configuration as the rest of Pointsman sees it: parsed, validated and complete.
//!
//! A value of these types is a promise: names resolve, ports do not overlap, numbers are in range. What users write
//! becomes a [`Config`] in one step, or an error that names the file, the line, the path of the key and the remedy.

pub mod acls;
mod address;
mod clusters;
mod copied_access;
mod env;
mod error;
mod fleet;
mod listen;
mod memory;
mod migration;
mod parse;
mod passthrough;
mod peers;
mod place;
pub mod plan;
mod probe;
mod produce;
mod read;
mod readiness;
pub mod refusals;
mod renaming;
mod replication;
mod routes;
mod routing;
mod security;
mod shown;
mod state;
mod synchronous;
#[cfg(test)]
mod tests;
pub mod traffic;
mod url;
mod values;
mod virtual_clusters;
mod warnings;
mod words;
pub mod yaml;
mod zones;

pub use address::{AddressError, name_of_slot};
pub use env::Lookup;
pub use error::{ConfigError, ConfigErrors};
pub use fleet::{Decide, FleetConfig, OnStateLoss};
pub use memory::MemoryLimit;
pub use passthrough::{Mode, OnSwitch, OutlierRules, Passthrough, Scope, SniNames};
pub use peers::PeerConfig;
pub use place::{fault_at, place};
pub use produce::ProduceConfig;
pub use read::{duration_text, parse_duration};
pub use readiness::ReadinessConfig;
pub use renaming::{can_hold, split_cluster_name};
pub use replication::CopyConfig;
pub use routes::{ChainConfig, RouteConfig};
pub use routing::Routing;
pub use security::{
    AclRules, AdminConfig, Authorization, AwsMskIam, ClientAuth, ClientTls, ClusterAccess, ClusterSasl,
    Endpoint, JwksSource, ListenerSasl, ListenerTls, Login, OAuthRules, Passwords, ProxyProtocol,
    SecretSource, Security, ServerNameRule, TokenEndpoint, TokenSource,
};
pub use state::EtcdConfig;
pub use synchronous::SynchronousConfig;
pub use url::HttpUrl;
pub use values::{parse_byte_rate, user_principal};

pub use shown::{Shown, shown};

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// A whole configuration file.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// The admin API.
    pub admin: AdminConfig,
    /// Metrics and probes for other machines; `None`: on the admin API alone.
    pub metrics: Option<MetricsConfig>,
    /// Where decisions that must survive a restart are kept.
    pub state: StateConfig,
    /// How the process logs.
    pub log: LogConfig,
    /// What the process takes in at most.
    pub limits: LimitsConfig,
    /// How the standbys are checked.
    pub readiness: ReadinessConfig,
    /// The real clusters, in the order of the file.
    pub clusters: Vec<ClusterConfig>,
    /// What clients see, in the order of the file.
    pub virtual_clusters: Vec<VirtualClusterConfig>,
}

/// How the process logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogConfig {
    /// The form of its lines.
    pub format: LogFormat,
}

/// The form of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogFormat {
    /// For people.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

/// What the process takes in at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LimitsConfig {
    /// Client connections of all virtual clusters. Default: as many as open files allow.
    pub max_connections: Option<u32>,
    /// Resident memory above which new clients are refused.
    pub memory: MemoryLimit,
}

/// The read-only listener: metrics, liveness and readiness, and nothing else.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MetricsConfig {
    /// Address it listens on; any address of this machine.
    pub listen: SocketAddr,
}

/// The state store.
#[derive(Debug, Clone, PartialEq)]
pub enum StateConfig {
    /// A local file, replaced atomically.
    File(PathBuf),
    /// The file names none. The process takes the one that is there, [`beside`](Self::beside) this configuration file or in a directory
    /// for state, or makes one.
    Default(PathBuf),
    /// etcd, for several instances or where there is no lasting disk.
    Etcd(Box<EtcdConfig>),
    /// Nowhere, because the file says so: every start is the first one.
    None,
}

impl StateConfig {
    /// The state file beside a configuration file. Where it exists, it is the one.
    pub fn beside(config: &Path) -> PathBuf {
        config.with_file_name("pointsman-state.json")
    }
}

/// A host name or IP address with a port, as written.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize)]
pub struct Address {
    /// Host name, IPv4 address, or IPv6 address without brackets.
    pub host: Arc<str>,
    /// TCP port, 1 to 65535.
    pub port: u16,
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// One real Kafka cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterConfig {
    /// Name in the file, unique.
    pub name: Arc<str>,
    /// Where to find its brokers.
    pub bootstrap: Bootstrap,
    /// Free text, e.g. `eu-west`.
    pub region: Option<Arc<str>>,
    /// How its health is judged.
    pub health: HealthConfig,
    /// Where others can ask whether it has quorum.
    pub health_listeners: Vec<SocketAddr>,
    /// What its brokers want to see before they talk.
    pub access: ClusterAccess,
    /// What it demands of Produce requests, if anything.
    pub produce: Option<ProduceConfig>,
}

/// The source of bootstrap servers.
#[derive(Debug, Clone, PartialEq)]
pub enum Bootstrap {
    /// `bootstrap_servers: [host:port, ...]`
    Static(Vec<Address>),
    /// `bootstrap_servers: { srv: _kafka._tcp.example.com, refresh: 30s }`: a DNS SRV record, looked up again at `refresh`.
    Srv {
        /// The record's name.
        name: Arc<str>,
        /// Time between look-ups, 1 s or more; default 30 s.
        refresh: Duration,
        /// The DNS server to ask; `None`: those of the system.
        resolver: Option<SocketAddr>,
    },
    /// `bootstrap_servers: { file: brokers.txt, refresh: 1s }`: one `host:port` a line, `#` comments; watched.
    File {
        /// Path, relative to the configuration file.
        path: PathBuf,
        /// Time between looks at the file, 100 ms or more; default 1 s.
        refresh: Duration,
    },
}

/// How a cluster's health is judged (defaults of design section 6).
#[derive(Debug, Clone, PartialEq)]
pub struct HealthConfig {
    /// What is asked of each broker. Default `kafka`.
    pub probe: ProbeKind,
    /// Time between probes of a broker in a steady state. Default 500 ms; 10 ms to 1 h.
    pub interval: Duration,
    /// Time between probes after a first failure or success that contradicts the state. Default 50 ms.
    pub edge_interval: Duration,
    /// At most so much is added to each `interval`, so that many instances do not ask at once. Default 0 s.
    pub jitter: Duration,
    /// Deadline of one probe. Default 1 s.
    pub timeout: Duration,
    /// Consecutive failures that make a broker unhealthy. Default 3.
    pub unhealthy_after: u32,
    /// Consecutive successes that make a broker healthy. Default 2.
    pub healthy_after: u32,
    /// Healthy brokers a cluster needs.
    pub quorum: Quorum,
    /// Discovered brokers that are gone for so long no longer count; `None`: only configured brokers count.
    pub forget_after: Option<Duration>,
}

impl HealthConfig {
    /// About how long a broker can stand still before it is unhealthy.
    pub fn patience(&self) -> Duration {
        self.timeout + self.edge_interval * self.unhealthy_after.saturating_sub(1)
    }
}

impl Default for HealthConfig {
    fn default() -> Self {
        Self {
            probe: ProbeKind::Kafka,
            interval: Duration::from_millis(500),
            edge_interval: Duration::from_millis(50),
            jitter: Duration::ZERO,
            timeout: Duration::from_secs(1),
            unhealthy_after: 3,
            healthy_after: 2,
            quorum: Quorum::Majority,
            forget_after: None,
        }
    }
}

/// What a probe asks.
#[derive(Debug, Clone, PartialEq)]
pub enum ProbeKind {
    /// ApiVersions, Metadata and DescribeQuorum over the broker's Kafka port.
    Kafka,
    /// An HTTP GET that must be answered with one of some statuses. A broker that does not, but whose Kafka port is open, is in
    /// recovery mode.
    Http {
        /// Port on the broker's host.
        port: u16,
        /// Path, starting with `/`.
        path: Arc<str>,
        /// The first and the last status that is well. Default 200 to 299.
        status: (u16, u16),
        /// Over TLS; `None`: without.
        tls: Option<ClientTls>,
    },
    /// A TCP connection that is accepted.
    Tcp,
}

/// How many healthy brokers a cluster needs to have quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quorum {
    /// More than half of its brokers.
    Majority,
    /// At least this many (1 or more, not more than there are bootstrap servers).
    AtLeast(u32),
}

/// What clients see.
#[derive(Debug, Clone, PartialEq)]
pub struct VirtualClusterConfig {
    /// Name in the file, unique.
    pub name: Arc<str>,
    /// Whether frames are understood or only moved.
    pub mode: Mode,
    /// Interface to listen on.
    pub bind: IpAddr,
    /// First and last port, inclusive; equal: one port for everything.
    pub ports: (u16, u16),
    /// Number of virtual nodes. A port range has one per port; a single port has `slots` of them (default: the
    /// most bootstrap servers that a cluster of the chain has).
    pub slots: u16,
    /// Host name or address that is advertised to clients, perhaps with `{slot}` for the number of the slot. Default: `bind`,
    /// if that is not a wildcard.
    pub advertise: Arc<str>,
    /// The home chain: names of clusters, in order of preference; one or more, each at most once.
    pub chain: Vec<Arc<str>>,
    /// Which chain has which topics; the first route that matches counts. Empty: `chain` has all of them.
    pub routes: Vec<RouteConfig>,
    /// Clusters that migrations have added, each as a chain without a route. They come from the state: see [`Config::with_unrouted`].
    pub unrouted: Vec<Arc<str>>,
    /// When and how the active cluster changes.
    pub failover: FailoverConfig,
    /// What copies records between the clusters of a chain, unless a route says otherwise: see [`Self::replication_of`]. Default none.
    pub replication: Replication,
    /// Only used with `replication: asynchronous`.
    pub copy: CopyConfig,
    /// Where a group begins on a cluster on which it has committed nothing. Default `switch_point`; `committed` with a
    /// replication of identical offsets.
    pub positions: Positions,
    /// Client connections at most. Default: as many as the process takes.
    pub max_connections: Option<u32>,
    /// How clients prove who they are, and what they may do.
    pub security: Security,
    /// Usage, limits, circuit breakers, policies and advice.
    pub traffic: traffic::TrafficConfig,
}

/// What copies records between the clusters of a chain.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Replication {
    /// Nothing: an offset on one cluster means nothing on another.
    #[default]
    None,
    /// Something that copies batches as they are: the same offsets, and the same producers with the same sequences.
    IdenticalOffsets,
    /// MirrorMaker 2 or its like: the same records under the same topic names, at other offsets.
    #[serde(rename = "mirrormaker2")]
    MirrorMaker2,
    /// Pointsman itself. Clients see the same offsets on every cluster. `synchronous` is this, with [`CopyConfig::synchronous`].
    Asynchronous,
}

impl Replication {
    /// The word in the configuration.
    pub fn word(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::IdenticalOffsets => "identical_offsets",
            Self::MirrorMaker2 => "mirrormaker2",
            Self::Asynchronous => "asynchronous",
        }
    }

    /// Whether the clusters hold the same logs with the same offsets.
    pub fn keeps_offsets(self) -> bool {
        self == Self::IdenticalOffsets
    }
}

/// Where a group that was seen on one cluster begins on another on which it has committed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Positions {
    /// Where the logs ended when that cluster took over: nothing that was acknowledged since is skipped.
    #[default]
    SwitchPoint,
    /// By its own policy (`auto.offset.reset`), as without Pointsman.
    Committed,
    /// At the beginning of the logs.
    Earliest,
    /// Where it was: clients see one log per partition, whichever clusters hold it.
    OneLog,
}

impl Positions {
    /// The word in the configuration.
    pub fn word(self) -> &'static str {
        match self {
            Self::SwitchPoint => "switch_point",
            Self::Committed => "committed",
            Self::Earliest => "earliest",
            Self::OneLog => "one_log",
        }
    }
}

/// When and how the active cluster of a chain changes.
#[derive(Debug, Clone, PartialEq)]
pub struct FailoverConfig {
    /// Whether loss of quorum moves clients to the next cluster. Default true.
    pub automatic: bool,
    /// Whether clients move back by themselves. Default automatic.
    pub failback: Failback,
    /// How long a preferred cluster must have had quorum, without a break, before clients move back to it; also the least time
    /// between two switches towards it. Default 30 s.
    pub hold: Duration,
    /// How long a planned switch holds traffic until the other cluster has everything; 0: it does not wait. Default 5 s with a
    /// replication, otherwise always 0.
    pub catch_up: Duration,
    /// How long consumers may stay on a cluster that a planned move leaves, to read what is there; zero: they move with produces.
    /// At most [`CONSUMER_DRAIN_MAX`](crate::limits::CONSUMER_DRAIN_MAX). Default 2 s.
    pub consumer_drain: Duration,
    /// How long a planned switch waits for the end of open transactions, while no other begins; zero: it does not. At most
    /// [`TRANSACTION_WAIT_MAX`](crate::limits::TRANSACTION_WAIT_MAX). Default 10 s.
    pub transaction_wait: Duration,
    /// For how long clients try a partition or a coordinator in vain before the chain moves. Default `None`: only quorum counts.
    pub unavailable_after: Option<Duration>,
}

impl Default for FailoverConfig {
    fn default() -> Self {
        Self {
            automatic: true,
            failback: Failback::Automatic,
            hold: Duration::from_secs(30),
            catch_up: Duration::ZERO,
            consumer_drain: Duration::from_secs(2),
            transaction_wait: Duration::from_secs(10),
            unavailable_after: None,
        }
    }
}

/// Whether clients return to a preferred cluster by themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failback {
    /// After `hold`.
    Automatic,
    /// Only by command.
    Manual,
}
