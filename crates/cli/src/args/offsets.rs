//! The words of `offsets`.

use super::{AdminArgs, Command};
use lexopt::prelude::*;

/// The topic that `offsets` shows, and how.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct OffsetsArgs {
    /// The topic.
    pub(crate) topic: String,
    /// A group whose position is shown too.
    pub(crate) group: Option<String>,
    /// The virtual cluster; `None`: the only one, or `main`.
    pub(crate) virtual_cluster: Option<String>,
    /// Whether to print the API's response as it is.
    pub(crate) json: bool,
    /// The admin API.
    pub(crate) admin: AdminArgs,
}

pub(super) fn parse(parser: &mut lexopt::Parser) -> Result<Command, lexopt::Error> {
    let mut args = OffsetsArgs::default();
    while let Some(arg) = parser.next()? {
        match arg {
            Long("virtual-cluster") => args.virtual_cluster = Some(parser.value()?.string()?),
            Long("group") => args.group = Some(parser.value()?.string()?),
            Long("json") => args.json = true,
            Long(option) if AdminArgs::has(option) => {
                let option = option.to_owned();
                args.admin.set(&option, parser.value()?)?;
            }
            Short('h') | Long("help") => return Ok(Command::Help(HELP_OFFSETS)),
            Value(topic) if args.topic.is_empty() => args.topic = topic.string()?,
            other => return Err(other.unexpected()),
        }
    }
    if args.topic.is_empty() {
        return Err("expected a topic".into());
    }
    args.admin = args.admin.complete()?;
    Ok(Command::Offsets(args))
}

pub(super) const HELP_OFFSETS: &str = "\
Show which cluster holds which offsets of a topic, as clients see them and as the cluster does. Only
for a migrated topic, or a virtual cluster with `positions: one_log`.

Usage: pointsman offsets TOPIC [--group GROUP] [--virtual-cluster NAME] [--json] [--admin ADDRESS]

Options:
      --group GROUP           Also show where this group is, and how far behind
      --virtual-cluster NAME  The virtual cluster [default: the only one, or main]
      --json                  Print the JSON of the admin API
      --admin ADDRESS         The admin API, as host:port or https://host:port
                              [default: 127.0.0.1:9901]
      --ca-file FILE          CA of its certificate [default: the CAs that this system trusts]
      --user NAME             Log in as this user, with the password in POINTSMAN_PASSWORD or
                              typed in
      --token-file FILE       Log in with the token in this file [default: POINTSMAN_TOKEN]
  -h, --help                  Print this help

Example:
  pointsman offsets orders
";

#[cfg(test)]
mod tests {
    use super::{super::tests::of, *};

    #[test]
    fn a_topic_is_needed_and_one_is_enough() {
        let args = |topic: &str, virtual_cluster: Option<&str>, json| {
            let (topic, virtual_cluster) = (topic.into(), virtual_cluster.map(Into::into));
            Command::Offsets(OffsetsArgs {
                topic,
                group: None,
                virtual_cluster,
                json,
                admin: "127.0.0.1:9901".into(),
            })
        };
        assert_eq!(of("offsets orders"), Ok(args("orders", None, false)));
        assert_eq!(of("offsets --json orders --virtual-cluster eu"), Ok(args("orders", Some("eu"), true)));
        assert!(of("offsets").is_err_and(|e| e.starts_with("expected a topic")));
        assert!(of("offsets a b").is_err());
    }
}
