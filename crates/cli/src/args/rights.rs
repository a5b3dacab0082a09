//! The arguments of `rights`.

use super::proxy::ConfigFile;
use clap::Args;

/// Print the rights that Pointsman's user needs on each cluster
///
/// The result is a shell script of `kafka-acls.sh` commands, with the reason for each right. It includes what clients need, if their requests
/// reach the cluster under that user. This command connects to nothing.
///
/// Run the script for each cluster: `sh rights.sh primary --bootstrap-server kafka-a0:9092`. All arguments after the cluster's name go to
/// `kafka-acls.sh`, and `KAFKA_ACLS` names another program. The script only adds ACLs.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  pointsman rights -c pointsman.yaml")]
pub(crate) struct RightsArgs {
    #[command(flatten)]
    pub(crate) config: ConfigFile,
    /// Add the rights of clients that change topics, groups and brokers through Pointsman
    #[arg(long)]
    pub(crate) admin_tools: bool,
}
