//! The arguments of `reset-offsets`.

use super::{AdminArgs, Command};
use lexopt::prelude::*;
use pointsman_core::reset::{Selection, Target};

/// The group or the consumer that `reset-offsets` moves, and where to.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ResetArgs {
    /// Empty if there is a client id.
    pub(crate) group: String,
    pub(crate) client_id: Option<String>,
    /// Each is a valid [`Selection`].
    pub(crate) topics: Vec<String>,
    /// A valid [`Target`].
    pub(crate) to: String,
    pub(crate) id: Option<String>,
    pub(crate) dry_run: bool,
    pub(crate) json: bool,
    pub(crate) virtual_cluster: Option<String>,
    pub(crate) admin: AdminArgs,
}

pub(super) fn parse(parser: &mut lexopt::Parser) -> Result<Command, lexopt::Error> {
    let mut args = ResetArgs::default();
    while let Some(arg) = parser.next()? {
        match arg {
            Long("topic") => args.topics.push(parser.value()?.string()?),
            Long("to") => args.to = target(parser)?,
            Long("id") => args.id = Some(parser.value()?.string()?),
            Long("client-id") => args.client_id = Some(parser.value()?.string()?),
            Long("dry-run") => args.dry_run = true,
            Long("json") => args.json = true,
            Long("virtual-cluster") => args.virtual_cluster = Some(parser.value()?.string()?),
            Long(option) if AdminArgs::has(option) => {
                let option = option.to_owned();
                args.admin.set(&option, parser.value()?)?;
            }
            Short('h') | Long("help") => return Ok(Command::Help(HELP_RESET)),
            Value(group) if args.group.is_empty() => args.group = group.string()?,
            other => return Err(other.unexpected()),
        }
    }
    if args.client_id.is_some() && (!args.group.is_empty() || args.id.is_some()) {
        return Err("'--client-id' goes with neither a group nor '--id'".into());
    }
    if args.client_id.as_ref().unwrap_or(&args.group).is_empty()
        || args.topics.is_empty()
        || args.to.is_empty()
    {
        return Err("expected a group or '--client-id ID', '--topic TOPIC' and '--to TARGET'".into());
    }
    args.to.parse::<Target>()?;
    args.topics.iter().try_for_each(|topic| topic.parse::<Selection>().map(drop))?;
    args.admin = args.admin.complete()?;
    Ok(Command::Reset(args))
}

/// Three targets have a second word.
fn target(parser: &mut lexopt::Parser) -> Result<String, lexopt::Error> {
    let first = parser.value()?.string()?;
    match &*first {
        "offset" | "time" | "as-group" => Ok(format!("{first} {}", parser.value()?.string()?)),
        _ => Ok(first),
    }
}

const HELP_RESET: &str = "\
Reset the offsets of a consumer group while its consumers run. They rejoin their group, and continue
at the target.

Usage: pointsman reset-offsets GROUP --topic TOPIC --to TARGET [--dry-run] [--id ID]
       pointsman reset-offsets --client-id ID --topic TOPIC --to TARGET [--dry-run]

Options:
      --client-id ID          Move a consumer without a group (assign). No other consumer may use
                              this client id, and its auto.offset.reset must not be none
      --topic TOPIC           A topic, or some of its partitions: orders:0,2,5-7. Can be repeated
      --to TARGET             Where the group continues; see below
      --dry-run               Only show what would be read again or skipped
      --id ID                 A name for this reset. Repeating it then changes nothing
      --json                  Print the JSON of the admin API, and do not wait for the members
      --virtual-cluster NAME  The virtual cluster [default: the only one, or main]
      --admin ADDRESS         The admin API, as host:port or https://host:port
                              [default: 127.0.0.1:9901]
      --ca-file FILE          CA of its certificate [default: the CAs that this system trusts]
      --user NAME             Log in as this user, with the password in POINTSMAN_PASSWORD or
                              typed in
      --token-file FILE       Log in with the token in this file [default: POINTSMAN_TOKEN]
  -h, --help                  Print this help

Targets:
  earliest, latest           The start or the end of each partition
  offset 42                  This offset
  time 2026-12-24T18:00:00Z  The first record from this time on
  -10m                       The first record of the last 10 minutes
  +1000, -1000               After or before the committed offset
  as-group NAME              The committed offset of another group

Example:
  pointsman reset-offsets billing --topic orders --to -10m --dry-run
";
