//! The arguments of `fleet` and `reload`.

use super::AdminArgs;
use clap::{Args, Subcommand};

/// Manage the instances of a fleet
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  pointsman fleet forget")]
pub(crate) struct FleetArgs {
    #[command(subcommand)]
    pub(crate) action: FleetAction,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum FleetAction {
    /// Stop waiting for former instances that have ended
    ///
    /// When all instances with `peer_listen` have vanished, new ones decide nothing for `failsafe_timeout`, because the former ones may still
    /// serve without etcd. `pointsman status` names them. Make sure that none of them runs: otherwise a switch lets two clusters take writes.
    Forget,
}

#[derive(Debug, Args)]
pub(crate) struct ReloadArgs {
    /// Also every other instance of the fleet, once this one has applied its file. Each reads its own, and has a minute for that
    #[arg(long)]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}
