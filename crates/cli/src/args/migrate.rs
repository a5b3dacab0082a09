//! The arguments of `migrate` and `evacuate`.

use super::{AdminArgs, Command};
use lexopt::prelude::*;
use serde_json::json;
use std::num::NonZeroU64;

/// What `migrate` or `evacuate` asks of the admin API.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct MigrateArgs {
    /// The body of the request. Its `action` can also be `status` or `cancel`.
    pub(crate) order: serde_json::Value,
    pub(crate) json: bool,
    pub(crate) virtual_cluster: Option<String>,
    pub(crate) admin: AdminArgs,
}

pub(super) fn parse(parser: &mut lexopt::Parser, command: &str) -> Result<Command, lexopt::Error> {
    let mut args = MigrateArgs::default();
    let (mut words, order, evacuates) = (Vec::new(), &mut args.order, command == "evacuate");
    while let Some(arg) = parser.next()? {
        match arg {
            Long("to") => order["to"] = parser.value()?.string()?.into(),
            Long("dry-run") => order["dry_run"] = true.into(),
            Long("create") => order["create"] = true.into(),
            Long("force") if !evacuates => order["force"] = true.into(),
            Long("pause") if evacuates => order["pause_s"] = parser.value()?.parse::<u16>()?.into(),
            Long("limit") if evacuates => order["limit"] = parser.value()?.parse::<usize>()?.into(),
            Long("copy") => order["copy"] = true.into(),
            Long("rate") => order["rate"] = parser.value()?.parse::<NonZeroU64>()?.get().into(),
            Long("json") => args.json = true,
            Long("virtual-cluster") => args.virtual_cluster = Some(parser.value()?.string()?),
            Long(option) if AdminArgs::has(option) => {
                let option = option.to_owned();
                args.admin.set(&option, parser.value()?)?;
            }
            Short('h') | Long("help") => {
                return Ok(Command::Help(if evacuates { HELP_EVACUATE } else { HELP_MIGRATE }));
            }
            Value(word) => words.push(word.string()?),
            other => return Err(other.unexpected()),
        }
    }
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    // With --to every word is a topic, so a topic can be called `status`.
    let (action, field, value) =
        match (&words[..], order.get("to").is_some()) {
            ([cluster], true) if evacuates => ("evacuate", "from", json!(cluster)),
            _ if evacuates => return Err("expected a cluster and '--to CHAIN'".into()),
            ([_, ..], true) => ("move", "topics", json!(words)),
            ([action @ ("back" | "retire"), topics @ ..], _) if !topics.is_empty() => {
                (*action, "topics", json!(topics))
            }
            ([action @ ("status" | "cancel")], _) if order.is_null() => (*action, "topics", json!([])),
            _ => return Err(
                "expected 'TOPIC... --to CHAIN', 'back TOPIC...', 'retire TOPIC...', 'status' or 'cancel'"
                    .into(),
            ),
        };
    order["action"] = action.into();
    order[field] = value;
    args.admin = args.admin.complete()?;
    Ok(Command::Migrate(args))
}

const HELP_MIGRATE: &str = "\
Move topics to another chain while clients use them: all of them or none. Producers wait for a
moment. Consumers read the old cluster to its end, and continue on the new one. `back` returns
topics to where they came from. `retire` lets go of former clusters that have no records left,
or whose records were copied.

Usage: pointsman migrate TOPIC... --to CHAIN [--dry-run] [--create] [--copy [--rate BYTES]]
       pointsman migrate back TOPIC... [--dry-run] [--create] [--copy [--rate BYTES]]
       pointsman migrate retire TOPIC... [--dry-run] [--force]
       pointsman migrate status
       pointsman migrate cancel

Options:
      --to CHAIN              The chain that gets the topics
      --dry-run               Only check
      --create                Create missing topics, with the same partitions and settings
      --copy                  Copy the records of compacted topics, or continue such a copy
      --rate BYTES            Bytes per second of the copy [default: 10485760]
      --force                 Give up the records and committed offsets on former clusters
      --json                  Print the JSON of the admin API
      --virtual-cluster NAME  The virtual cluster [default: the only one, or main]
      --admin ADDRESS         The admin API, as host:port or https://host:port
                              [default: 127.0.0.1:9901]
      --ca-file FILE          CA of its certificate [default: the CAs that this system trusts]
      --user NAME             Log in as this user, with the password in POINTSMAN_PASSWORD or
                              typed in
      --token-file FILE       Log in with the token in this file [default: POINTSMAN_TOKEN]
  -h, --help                  Print this help

Example:
  pointsman migrate orders payments --to new --create --dry-run
";

const HELP_EVACUATE: &str = "\
Migrate all topics of a cluster, one after the other in alphabetical order. Topics that cannot move
stay, and are named with the reason. The first failure stops it, and so does `migrate cancel`.
Topics that share transactions move together, even past --limit, or stay together.

Usage: pointsman evacuate CLUSTER --to CHAIN [--dry-run] [--create] [--pause SECONDS] [--limit N]
                          [--copy [--rate BYTES]]

Options:
      --to CHAIN              The chain that gets the topics
      --dry-run               Only check
      --create                Create missing topics, with the same partitions and settings
      --copy                  Copy the records of compacted topics, or continue such a copy
      --rate BYTES            Bytes per second of the copy [default: 10485760]
      --pause SECONDS         Time between two topics [default: 1]
      --limit N               Stop after so many topics
      --json                  Print the JSON of the admin API
      --virtual-cluster NAME  The virtual cluster [default: the only one, or main]
      --admin ADDRESS         The admin API, as host:port or https://host:port
                              [default: 127.0.0.1:9901]
      --ca-file FILE          CA of its certificate [default: the CAs that this system trusts]
      --user NAME             Log in as this user, with the password in POINTSMAN_PASSWORD or
                              typed in
      --token-file FILE       Log in with the token in this file [default: POINTSMAN_TOKEN]
  -h, --help                  Print this help

Example:
  pointsman evacuate old --to new --create --dry-run
";
