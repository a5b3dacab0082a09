//! The arguments of `readiness`.

use super::AdminArgs;
use clap::Args;
use pointsman_core::config::parse_duration;
use std::time::Duration;

/// Say what happens if the active cluster dies now
///
/// A running process checks its standbys continuously: topics and settings, rights and credentials, certificates, the copy, etcd, and connected
/// clients. This command prints the verdict on each chain, and each finding with its consequence and its remedy.
///
/// Exit codes: 0 ready, 1 not ready, 2 wrong usage, 3 unknown: a check is pending, stale or has failed, the checks are off, or the admin API
/// gives no verdict.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  pointsman readiness --wait 1m\n  pointsman readiness --wait 1m --json")]
pub(crate) struct ReadinessArgs {
    /// Only this virtual cluster [default: all]
    #[arg(long, value_name = "NAME")]
    pub(crate) virtual_cluster: Option<String>,
    /// Only chains in which this cluster is active, or would take over [default: all]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// Wait up to this long for exit code 0, such as 30s
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) wait: Option<Duration>,
    /// Exit with 1 for warnings too
    #[arg(long)]
    pub(crate) strict: bool,
    /// Print the JSON of the admin API
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

pub(super) fn duration(text: &str) -> Result<Duration, &'static str> {
    parse_duration(text).ok_or("expected a duration with its unit, such as 30s or 2m")
}
