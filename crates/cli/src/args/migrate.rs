//! The arguments of `migrate` and `evacuate`, and the orders for the admin API that they stand for.

use super::AdminArgs;
use clap::Args;
use pointsman_core::config::{parse_byte_rate, parse_duration};
use serde_json::{Value, json};
use std::num::NonZeroU64;

/// Move topics to another chain while clients use them
///
/// All of the topics move, or none. Producers wait for a moment. Consumers read the old cluster to its end, and continue on the new one. The
/// command waits for the result, on a terminal with a progress bar.
///
/// `back` returns topics to where they came from. `retire` stops using former clusters that have no records left, or whose records were
/// copied. `status` shows where topics are, and `cancel` ends the running job.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  pointsman migrate orders payments --to new --create --dry-run")]
#[command(override_usage = "pointsman migrate <TOPIC>... --to <CHAIN> [OPTIONS]
       pointsman migrate back|retire <TOPIC>... [OPTIONS]
       pointsman migrate status|cancel [OPTIONS]")]
pub(crate) struct MigrateArgs {
    /// The topics. With `--to` every word is a topic, also `status`
    #[arg(value_name = "TOPIC", required = true)]
    words: Vec<String>,
    /// The chain or cluster that gets the topics
    #[arg(long, value_name = "CHAIN")]
    to: Option<String>,
    /// With `retire`: give up the records and committed offsets on former clusters
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub(crate) job: JobArgs,
}

/// Migrate all topics of a cluster
///
/// They move one after the other, in alphabetical order. Topics that cannot move stay and are named with the reason, and the exit code is 1.
/// The first failure stops it, and so does `migrate cancel`. Topics that share transactions move together, even past `--limit`, or stay
/// together.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  pointsman evacuate old --to new --create --dry-run")]
pub(crate) struct EvacuateArgs {
    /// The cluster that the topics leave
    cluster: String,
    /// The chain or cluster that gets the topics
    #[arg(long, value_name = "CHAIN")]
    to: String,
    /// Time between two topics: seconds, or a duration such as 2m [default: 1]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    pause: Option<u16>,
    /// Stop after so many topics
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    #[command(flatten)]
    pub(crate) job: JobArgs,
}

#[derive(Debug, Args)]
pub(crate) struct JobArgs {
    /// Only check
    #[arg(long)]
    dry_run: bool,
    /// Create missing topics, with the same partitions and settings
    #[arg(long)]
    create: bool,
    /// Copy the records of compacted topics, or continue such a copy
    #[arg(long)]
    copy: bool,
    /// With `--copy`: a rate such as 5MB/s, or bytes per second [default: 10MiB/s]
    #[arg(long, value_parser = rate)]
    rate: Option<NonZeroU64>,
    /// Do not ask first. It asks only at a terminal, and not with `--json`
    #[arg(long)]
    pub(crate) yes: bool,
    /// Print the JSON of the admin API
    #[arg(long)]
    pub(crate) json: bool,
    /// The virtual cluster [default: the only one, or main]
    #[arg(long, value_name = "NAME")]
    pub(crate) virtual_cluster: Option<String>,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

impl MigrateArgs {
    /// The body of the request. Its `action` can also be `status` or `cancel`.
    pub(crate) fn order(&self) -> Value {
        let (action, topics) = self.action();
        self.job.order(&json!({ "action": action, "topics": topics, "to": self.to, "force": self.force }))
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        match self.action() {
            _ if self.to.is_some() => Ok(()),
            ("back" | "retire", [_, ..]) => Ok(()),
            (action @ ("status" | "cancel"), _)
                if self.order() == json!({ "action": action, "topics": [] }) =>
            {
                Ok(())
            }
            _ => Err(
                "expected 'TOPIC... --to CHAIN', 'back TOPIC...', 'retire TOPIC...', 'status' or 'cancel'",
            ),
        }
    }

    fn action(&self) -> (&str, &[String]) {
        match &self.words[..] {
            [action, topics @ ..] if self.to.is_none() => (action, topics),
            topics => ("move", topics),
        }
    }
}

impl EvacuateArgs {
    /// The body of the request.
    pub(crate) fn order(&self) -> Value {
        let Self { cluster, to, pause, limit, job } = self;
        job.order(
            &json!({ "action": "evacuate", "from": cluster, "to": to, "pause_s": pause, "limit": limit }),
        )
    }
}

impl JobArgs {
    fn order(&self, own: &Value) -> Value {
        let Self { dry_run, create, copy, rate, .. } = self;
        let common = json!({ "dry_run": dry_run, "create": create, "copy": copy, "rate": rate });
        super::given(own).chain(super::given(&common)).collect()
    }
}

fn rate(text: &str) -> Result<NonZeroU64, &'static str> {
    let rate = text.parse().ok().or_else(|| parse_byte_rate(text));
    rate.and_then(NonZeroU64::new)
        .ok_or("expected bytes per second, above zero; write e.g. 500kB/s, 5MB/s or 8MiB/s")
}

fn seconds(text: &str) -> Result<u16, &'static str> {
    let whole = || parse_duration(text).filter(|time| time.subsec_nanos() == 0)?.as_secs().try_into().ok();
    text.parse().ok().or_else(whole).ok_or("expected 0 to 65535 whole seconds; write e.g. 30s or 2m")
}
