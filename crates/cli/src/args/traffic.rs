//! The arguments of `usage`, `limit`, `breaker`, `advise`, `clients` and `connections`. They serialise to parameters of the admin API, which checks the values.

use super::AdminArgs;
use clap::{Args, Subcommand};
use serde::Serialize;

#[derive(Debug, Subcommand)]
pub(crate) enum TrafficCommand {
    /// Show who has produced and consumed how much
    ///
    /// The most bytes come first. The virtual cluster needs `usage`.
    #[command(
        after_help = "Examples:\n  pointsman usage --topic orders --by principal,client_id,group --from 24h"
    )]
    Usage {
        #[command(flatten)]
        query: UsageQuery,
        /// Print CSV
        #[arg(long, conflicts_with = "json")]
        csv: bool,
        #[command(flatten)]
        common: Common,
    },
    /// List, set and remove limits of clients and topics
    ///
    /// Without a command it lists the limits in force, and warns of those that another one shadows. A limit that is set here takes precedence
    /// over the same one in the configuration. It ends with the process, unless there is an `overrides_file` or `peer_listen`.
    #[command(after_help = "Examples:\n  pointsman limit set --principal billing --produce 5MB/s")]
    Limit {
        #[command(subcommand)]
        action: Option<LimitAction>,
        #[command(flatten)]
        common: Common,
    },
    /// List, open and close circuit breakers
    ///
    /// Without a command it lists them. A breaker that is opened here ends with the process, unless there is an `overrides_file` or `peer_listen`.
    #[command(after_help = "Examples:
  pointsman breaker open payments --consume --for 10m --reason 'bad deployment'
  pointsman breaker close payments")]
    Breaker {
        #[command(subcommand)]
        action: Option<BreakerAction>,
        #[command(flatten)]
        common: Common,
    },
    /// Show which settings of clients cost throughput or safety
    ///
    /// The virtual cluster needs `advice: true`. The exit code is 0 also with findings.
    Advise(Scoped),
    /// List the connected clients
    ///
    /// Connections with the same client id, principal and address are one client.
    #[command(after_help = "Examples:\n  pointsman clients --topic orders")]
    Clients {
        #[command(flatten)]
        query: ClientQuery,
        #[command(flatten)]
        scoped: Scoped,
    },
    /// Show why client connections were closed or refused
    ///
    /// The newest come first. Those of one client with the same reason are one row.
    Connections(Scoped),
}

#[derive(Debug, Args)]
pub(crate) struct Scoped {
    /// `fleet` or `instance` [default: fleet with `peer_listen`]
    #[arg(long, value_name = "SCOPE")]
    pub(crate) scope: Option<String>,
    #[command(flatten)]
    pub(crate) common: Common,
}

#[derive(Debug, Args, Serialize)]
pub(crate) struct ClientQuery {
    /// Only this virtual cluster
    #[arg(long, value_name = "NAME")]
    virtual_cluster: Option<String>,
    /// Only clients of this topic
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Only members of this group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Part of a client id, principal, library or address
    #[arg(long, value_name = "TEXT")]
    search: Option<String>,
    /// Rows, at most 1000 [default: 100]
    #[arg(long, value_name = "N")]
    limit: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Common {
    /// Print the JSON of the admin API
    #[arg(long, global = true, display_order = 99)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

#[derive(Debug, Args, Serialize)]
pub(crate) struct UsageQuery {
    /// 2026-12-01, 2026-12-01T08:00+01:00, a duration before now such as 24h, or Unix milliseconds [default: an hour before the end]
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
    /// The end, which is not included [default: now]
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    /// Some of `virtual_cluster,principal,client_id,group,topic,cluster,zone,broker_zone` [default: principal,topic]
    #[arg(long, value_name = "DIMENSIONS")]
    by: Option<String>,
    /// A row for each `minute`, `hour` or `day`
    #[arg(long, value_name = "STEP")]
    step: Option<String>,
    /// Only this virtual cluster
    #[arg(long, value_name = "NAME")]
    virtual_cluster: Option<String>,
    /// Only this principal
    #[arg(long, value_name = "NAME")]
    principal: Option<String>,
    /// Only this client id
    #[arg(long, value_name = "NAME")]
    client_id: Option<String>,
    /// Only this group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Only this topic
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Only what this cluster has served
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Only clients in this zone
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,
    /// Only brokers in this zone
    #[arg(long, value_name = "NAME")]
    broker_zone: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LimitAction {
    /// Change the given values of a limit
    Set(Limit),
    /// Remove a limit that a command has set
    Remove(Selector),
}

#[derive(Debug, Args, Serialize)]
pub(crate) struct Clients {
    /// The virtual cluster [default: the only one, or main]
    #[arg(long, value_name = "NAME")]
    virtual_cluster: Option<String>,
    /// For this principal, or for a prefix such as `team-*`
    #[arg(long, value_name = "NAME")]
    principal: Option<String>,
    /// The same for client ids
    #[arg(long, value_name = "NAME")]
    client_id: Option<String>,
    #[command(flatten)]
    #[serde(flatten)]
    dry_run: DryRun,
}

#[derive(Debug, Args, Serialize)]
pub(crate) struct Selector {
    #[command(flatten)]
    #[serde(flatten)]
    clients: Clients,
    /// The same for topics. Without all three the limit is for all traffic together
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
}

#[derive(Debug, Args, Serialize)]
pub(crate) struct Limit {
    #[command(flatten)]
    #[serde(flatten)]
    selector: Selector,
    /// Produced bytes, such as 5MB/s
    #[arg(long, value_name = "RATE")]
    produce: Option<String>,
    /// Fetched bytes
    #[arg(long, value_name = "RATE")]
    fetch: Option<String>,
    /// Requests, such as 100/s
    #[arg(long, value_name = "RATE")]
    requests: Option<String>,
    /// Open connections
    #[arg(long, value_name = "NUMBER")]
    connections: Option<String>,
    /// New connections
    #[arg(long, value_name = "RATE")]
    connection_rate: Option<String>,
    /// For how long an unused rate is saved up [default: 1s]
    #[arg(long, value_name = "DURATION")]
    burst: Option<String>,
    /// One budget for all names that match
    #[arg(long)]
    shared: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BreakerAction {
    /// Open a new breaker, by default for producers
    Open(Box<Open>),
    /// Close any breaker, by default on both sides
    Close(Close),
}

#[derive(Debug, Args, Serialize)]
pub(crate) struct Open {
    /// A topic or a pattern
    topic: Option<String>,
    #[command(flatten)]
    side: Side,
    #[command(flatten)]
    #[serde(flatten)]
    clients: Clients,
    /// For what this cluster serves
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// `slow`, `hold` or `refuse` [default: slow with a limit, else hold]
    #[arg(long, value_name = "MODE")]
    mode: Option<String>,
    /// The rate of `slow`, such as 1MB/s
    #[arg(long, value_name = "RATE")]
    limit: Option<String>,
    /// Close it after this time [default: by command]
    #[arg(long, value_name = "DURATION")]
    r#for: Option<String>,
    /// For the list, the logs and the errors of clients
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Its name [default: its topic, principal, client id or cluster]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
}

#[derive(Debug, Args, Serialize)]
pub(crate) struct Close {
    /// The name of the breaker
    name: String,
    #[command(flatten)]
    side: Side,
    /// The virtual cluster [default: the only one, or main]
    #[arg(long, value_name = "NAME")]
    virtual_cluster: Option<String>,
    #[command(flatten)]
    #[serde(flatten)]
    dry_run: DryRun,
}

#[derive(Debug, Args, Serialize)]
struct DryRun {
    /// Only show what would change, and for which topics and clients
    #[arg(long, display_order = 98)]
    dry_run: bool,
}

#[derive(Debug, Args)]
#[group(multiple = false)]
struct Side {
    /// For producers
    #[arg(long)]
    produce: bool,
    /// For consumers
    #[arg(long)]
    consume: bool,
}

impl Serialize for Side {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.produce.then_some("produce").or(self.consume.then_some("consume")).serialize(serializer)
    }
}
