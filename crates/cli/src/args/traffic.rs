//! The words of `usage`, `limit`, `breaker` and `advise`. Their options are the parameters of the admin API, which checks the values.

use super::{AdminArgs, Command};
use lexopt::prelude::*;
use std::collections::BTreeMap;

/// A request about traffic.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TrafficArgs {
    /// What it is about.
    pub(crate) subject: Subject,
    /// `set`, `remove`, `open` or `close`; `None`: it only reads.
    pub(crate) action: Option<String>,
    /// By their names in the admin API.
    pub(crate) parameters: BTreeMap<String, String>,
    /// Whether to print the API's response as it is.
    pub(crate) json: bool,
    /// The admin API.
    pub(crate) admin: AdminArgs,
}

/// One of the four commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    Usage,
    Limits,
    Breakers,
    Advice,
}

impl Subject {
    /// The options with a value that an action has; `None`: there is no such action.
    fn options(self, action: Option<&str>) -> Option<&'static str> {
        Some(match (self, action) {
            (Self::Usage, None) => {
                "from to by step virtual-cluster principal client-id group topic cluster zone broker-zone"
            }
            (_, None) => "",
            (Self::Limits, Some("set")) => {
                "virtual-cluster principal client-id topic produce fetch requests connections connection-rate burst"
            }
            (Self::Limits, Some("remove")) => "virtual-cluster principal client-id topic",
            (Self::Breakers, Some("open")) => {
                "virtual-cluster principal client-id cluster name mode limit for reason"
            }
            (Self::Breakers, Some("close")) => "virtual-cluster",
            _ => return None,
        })
    }
}

pub(super) fn parse(subject: Subject, parser: &mut lexopt::Parser) -> Result<Command, lexopt::Error> {
    let mut args = TrafficArgs {
        subject,
        action: None,
        parameters: BTreeMap::new(),
        json: false,
        admin: AdminArgs::default(),
    };
    while let Some(arg) = parser.next()? {
        let action = args.action.as_deref();
        let options = subject.options(action).unwrap_or_default();
        match (arg, action) {
            (Short('h') | Long("help"), _) => {
                return Ok(Command::Help([USAGE, LIMIT, BREAKER, ADVISE][subject as usize]));
            }
            (Long("json"), _) => args.json = true,
            (Long("csv"), _) if subject == Subject::Usage => args.set("format", "csv".into())?,
            (Long("shared"), Some("set")) => args.set("shared", "true".into())?,
            (Long(side @ ("produce" | "consume")), Some("open" | "close")) => {
                args.set("side", side.into())?;
            }
            (Long(option), _) if AdminArgs::has(option) => {
                let option = option.to_owned();
                args.admin.set(&option, parser.value()?)?;
            }
            (Long(option), _) if options.split_whitespace().any(|known| known == option) => {
                args.set(&option.replace('-', "_"), parser.value()?.string()?)?;
            }
            (Value(word), None) if subject.options(Some(&word.to_string_lossy())).is_some() => {
                args.action = Some(word.string()?);
            }
            (Value(topic), Some("open")) => args.set("topic", topic.string()?)?,
            (Value(name), Some("close")) => args.set("name", name.string()?)?,
            (other, _) => return Err(other.unexpected()),
        }
    }
    if args.json && args.parameters.contains_key("format") {
        return Err("'--json' and '--csv' exclude each other".into());
    }
    args.admin = args.admin.complete()?;
    Ok(Command::Traffic(args))
}

impl TrafficArgs {
    fn set(&mut self, key: &str, value: String) -> Result<(), lexopt::Error> {
        match self.parameters.insert(key.into(), value) {
            Some(_) => Err(format!("expected one {key}, found two").into()),
            None => Ok(()),
        }
    }
}

/// A help text: its own beginning, the options of all four commands, and an example.
macro_rules! help {
    ($head:literal, $example:literal) => {
        concat!(
            $head,
            "      --json                  Print the JSON of the admin API
      --admin ADDRESS         The admin API, as host:port or https://host:port
                              [default: 127.0.0.1:9901]
      --ca-file FILE          CA of its certificate [default: the CAs that this system trusts]
      --user NAME             Log in as this user, with the password in POINTSMAN_PASSWORD or
                              typed in
      --token-file FILE       Log in with the token in this file [default: POINTSMAN_TOKEN]
  -h, --help                  Print this help

Example:
  ",
            $example,
            "\n"
        )
    };
}

const USAGE: &str = help!(
    "\
Show who has produced and consumed how much. The virtual cluster needs `usage`.

Usage: pointsman usage [--from TIME] [--to TIME] [--by DIMENSIONS] [--csv | --json] [OPTIONS]

Options:
      --from TIME             2026-12-01, 2026-12-01T08:00Z, or a duration before now such as 24h
                              [default: an hour before the end]
      --to TIME               The end, which is not included [default: now]
      --by DIMENSIONS         Some of virtual_cluster, principal, client_id, group, topic, cluster,
                              zone and broker_zone [default: principal,topic]
      --step STEP             A row for each minute, hour or day
      --virtual-cluster NAME  Only this virtual cluster
      --principal NAME        Only this principal
      --client-id NAME        Only this client id
      --group NAME            Only this group
      --topic NAME            Only this topic
      --cluster NAME          Only what this cluster has served
      --zone NAME             Only clients in this zone
      --broker-zone NAME      Only brokers in this zone
      --csv                   Print CSV
",
    "pointsman usage --topic orders --by principal,client_id,group --from 24h"
);

const LIMIT: &str = help!(
    "\
List the limits in force, or set or remove one. A limit that is set here takes precedence over the
same one in the configuration. It ends with the process, unless there is an `overrides_file`.

Usage: pointsman limit [--json]
       pointsman limit set|remove [--principal NAME] [--client-id NAME] [--topic NAME] [OPTIONS]

Options:
      --principal NAME        For this principal, or for each with a prefix such as team-*
      --client-id NAME        The same for client ids
      --topic NAME            The same for topics [default without all three: all traffic together]
      --produce RATE          Produced bytes, such as 5MB/s
      --fetch RATE            Fetched bytes
      --requests RATE         Requests, such as 100/s
      --connections NUMBER    Open connections
      --connection-rate RATE  New connections
      --burst DURATION        For how long an unused rate is saved up [default: 1s]
      --shared                One budget for all names that match
      --virtual-cluster NAME  The virtual cluster [default: the only one, or main]
",
    "pointsman limit set --client-id 'batch-*' --produce 5MB/s"
);

const BREAKER: &str = help!(
    "\
List the circuit breakers, or open or close one. A breaker that is opened here ends with the
process, unless there is an `overrides_file`.

Usage: pointsman breaker [--json]
       pointsman breaker open [TOPIC] [--consume] [--mode MODE] [--for DURATION] [OPTIONS]
       pointsman breaker close NAME [--produce | --consume]

Options:
      --produce               For producers [default of open]
      --consume               For consumers
      --principal NAME        Only for this principal, or for a prefix such as team-*
      --client-id NAME        The same for client ids
      --cluster NAME          Only for what this cluster serves
      --mode MODE             slow, hold or refuse [default: slow with a limit, else hold]
      --limit RATE            The rate of slow, such as 1MB/s
      --for DURATION          Close it after this time [default: by command]
      --reason TEXT           For the list, the log and the errors of clients
      --name NAME             Its name [default: its topic, principal, client id or cluster]
      --virtual-cluster NAME  The virtual cluster [default: the only one, or main]
",
    "pointsman breaker open orders --consume --for 10m --reason 'bad deployment'"
);

const ADVISE: &str = help!(
    "\
Show which settings of clients cost throughput or safety. The virtual cluster needs `advice: true`.

Usage: pointsman advise [--json] [--admin ADDRESS]

Options:
",
    "pointsman advise"
);

#[cfg(test)]
mod tests {
    use super::{super::tests::of, *};

    #[test]
    fn options_become_parameters_of_their_action_only() {
        let Ok(Command::Traffic(args)) = of("breaker open orders --consume --client-id app") else {
            panic!("refused")
        };
        let expected = [("topic", "orders"), ("side", "consume"), ("client_id", "app")];
        assert_eq!(args.parameters, expected.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
        for wrong in [
            "limit --produce 1MB/s",
            "limit open",
            "breaker open a b",
            "breaker open a --produce --consume",
            "usage --csv --json",
        ] {
            assert!(of(wrong).is_err(), "{wrong}");
        }
        assert!([USAGE, LIMIT, BREAKER, ADVISE].concat().lines().all(|line| line.len() <= 100));
    }
}
