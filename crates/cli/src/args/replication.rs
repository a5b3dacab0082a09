//! The arguments of `replication`.

use super::AdminArgs;
use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};

/// Show how far the standbys are behind, or compare their records
///
/// It needs `replication: asynchronous`. For each standby it lists the topics, the worst first, with their state and their lag in records and
/// seconds. The lag is what a failover would leave behind now.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  pointsman replication\n  pointsman replication verify --topic orders")]
pub(crate) struct ReplicationArgs {
    #[command(subcommand)]
    pub(crate) action: Option<ReplicationAction>,
    /// The virtual cluster [default: the only one, or main]
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) virtual_cluster: Option<String>,
    /// Print the JSON of the admin API
    #[arg(long, global = true)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicationAction {
    /// Compare the records of the active cluster with those of each standby
    ///
    /// It reads the committed records of both up to the end of the copy, and compares offsets, keys, values, headers and timestamps. Clients
    /// may go on. What retention or compaction has removed on one cluster is no difference.
    ///
    /// Exit codes: 0 all partitions are equal, 1 one differs or could not be compared, 2 wrong usage.
    Verify {
        /// Only this topic; may be repeated [default: all that are copied]
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        topic: Vec<String>,
    },
}
