//! The arguments of `leave`.

use super::{AdminArgs, proxy::ConfigFile};
use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};

/// Prepare the active cluster for clients that connect directly
///
/// It says for each topic and group what a direct reader would find, and gives stopped groups their commits in the cluster's own offsets. Each
/// step can be repeated.
///
/// Exit codes: 0 all topics are fit, or the named groups are ready; 1 they are not, or the step has failed; 2 wrong usage.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pointsman leave --dry-run
  pointsman leave --clean --topic payments
  pointsman leave --cancel --topic payments
  pointsman leave --group billing
  pointsman leave finish -c pointsman.yaml"
)]
pub(crate) struct LeaveArgs {
    #[command(subcommand)]
    pub(crate) finish: Option<LeaveAction>,
    /// Only report
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Only this topic; may be repeated
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub(crate) topic: Vec<String>,
    /// Only this group and its topics; may be repeated
    #[arg(long, conflicts_with = "topic", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) group: Vec<String>,
    /// Write the topics again without fillers and hidden records, at new offsets. Stop their applications first
    #[arg(long, requires = "topic")]
    pub(crate) clean: bool,
    /// End the clean copies of the topics sooner. Partitions that are begun are finished, and the others stay unchanged
    #[arg(long, requires = "topic", conflicts_with_all = ["clean", "dry_run"])]
    pub(crate) cancel: bool,
    /// Do not ask before a clean copy. It asks only at a terminal
    #[arg(long, requires = "clean")]
    pub(crate) yes: bool,
    /// Finish a clean copy although the topic has lost records since it began, or give up one that is cancelled or cannot go on after a forced switch
    #[arg(long, requires = "clean")]
    pub(crate) accept_loss: bool,
    /// The virtual cluster [default: the only one, or main]
    #[arg(long, value_name = "NAME")]
    pub(crate) virtual_cluster: Option<String>,
    /// Print the JSON of the admin API
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaveAction {
    /// Remove Pointsman's topics, groups and overrides of topic settings from all clusters
    ///
    /// Stop all instances first. It lists what it would remove, and asks.
    Finish(FinishArgs),
}

#[derive(Debug, Args)]
pub(crate) struct FinishArgs {
    #[command(flatten)]
    pub(crate) config: ConfigFile,
    /// Leave out this cluster, which is destroyed, and give up the records that only it had; may be repeated
    #[arg(long, value_name = "CLUSTER")]
    pub(crate) without: Vec<String>,
    /// Do not ask
    #[arg(long)]
    pub(crate) yes: bool,
    /// Also remove the overrides without which a topic can delete or refuse records
    #[arg(long)]
    pub(crate) all_settings: bool,
    /// Go on although topics are unfit for direct readers
    #[arg(long)]
    pub(crate) allow_unfit: bool,
}
