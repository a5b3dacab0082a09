//! The arguments of `rights`.

use super::proxy::ConfigFile;
use clap::Args;
use std::path::PathBuf;

/// Print the rights that Pointsman's user needs on each cluster
///
/// The result is a shell script of `kafka-acls.sh` commands, with the reason for each right. It includes what clients need, if their requests
/// reach the cluster under that user. Without `--grant` or `--revoke` this command connects to nothing.
///
/// Run the script for each cluster: `sh rights.sh primary --bootstrap-server kafka-a0:9092`. All arguments after the cluster's name go to
/// `kafka-acls.sh`, and `KAFKA_ACLS` names another program. The script only adds ACLs.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pointsman rights -c pointsman.yaml
  pointsman rights -c pointsman.yaml --grant --command-config admin.properties")]
pub(crate) struct RightsArgs {
    #[command(flatten)]
    pub(crate) config: ConfigFile,
    /// Add the rights of clients that change topics, groups and brokers through Pointsman
    #[arg(long)]
    pub(crate) admin_tools: bool,
    /// Run the script for each cluster, and then `check --live`
    ///
    /// With `allow.everyone.if.no.acl.found=true`, give your applications ACLs first. These would lock them out.
    #[arg(long, group = "change")]
    pub(crate) grant: bool,
    /// Remove these ACLs from each cluster, after `leave finish`
    #[arg(long, group = "change")]
    pub(crate) revoke: bool,
    /// Change only this cluster; may be repeated [default: all]
    #[arg(long, value_name = "NAME", requires = "change")]
    pub(crate) cluster: Vec<String>,
    /// The login of an administrator, for `kafka-acls.sh`
    #[arg(long, value_name = "FILE", requires = "change")]
    pub(crate) command_config: Option<PathBuf>,
}
