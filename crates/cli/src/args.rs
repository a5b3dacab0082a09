//! The command line and the environment behind it: words in, a [`Command`] or a usage error out. It must not do anything.

mod acls;
mod admin;
mod admins;
mod demo;
mod migrate;
mod offsets;
mod reset;
mod run;
mod state;
mod tools;
mod traffic;
mod users;

pub(crate) use acls::{About, AclsArgs};
pub(crate) use admin::{AdminArgs, LoginArgs, Scheme};
pub(crate) use admins::{AdminsAction, AdminsArgs, NewSecret};
pub(crate) use demo::DemoArgs;
use lexopt::prelude::*;
pub(crate) use migrate::MigrateArgs;
pub(crate) use offsets::OffsetsArgs;
pub(crate) use reset::ResetArgs;
pub(crate) use state::{StateAction, StateArgs};
use std::{ffi::OsString, fmt, path::PathBuf};
pub(crate) use tools::{CertsArgs, ConvertArgs, ConvertFrom, Shell};
pub(crate) use traffic::{Subject, TrafficArgs};
pub(crate) use users::{NewPassword, UsersAction, UsersArgs};

/// The configuration, unless `-c` or `POINTSMAN_CONFIG` names another one.
const CONFIG: &str = "/etc/pointsman/pointsman.yaml";

/// Every command, in the order of the help.
const COMMANDS: &str = "run, check, status, switch, reset-offsets, migrate, evacuate, offsets, reload, top, usage, limit, breaker, advise, users, admins, acls, state, certs, convert, demo, completions or man";

/// What the user wants.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Run the proxy.
    Run {
        /// The configuration file.
        config: PathBuf,
        /// Whether to replace a running process.
        takeover: bool,
    },
    /// Check a configuration file.
    Check {
        /// The configuration file.
        config: PathBuf,
        /// Whether to ask the clusters too.
        live: bool,
    },
    /// Show the status of a running process.
    Status(StatusArgs),
    /// Make another cluster active in a running process.
    Switch(SwitchArgs),
    /// Reset the offsets of a running group.
    Reset(ResetArgs),
    /// Move topics to another chain.
    Migrate(MigrateArgs),
    /// Show which cluster holds which offsets of a topic.
    Offsets(OffsetsArgs),
    /// Have a running process read its configuration again.
    Reload(AdminArgs),
    /// Watch a running process in the terminal.
    Top(AdminArgs),
    /// Show or change usage, limits, breakers or advice.
    Traffic(TrafficArgs),
    /// Make certificates for trials.
    Certs(CertsArgs),
    /// Change who may log in.
    Users(UsersArgs),
    /// Change who may use the admin API.
    Admins(AdminsArgs),
    /// Make, show and check a file with ACLs.
    Acls(AclsArgs),
    /// Move the state between a file and etcd.
    State(StateArgs),
    /// Make a configuration from that of another proxy.
    Convert(ConvertArgs),
    /// Show it working.
    Demo(DemoArgs),
    /// Print the script by which a shell completes words.
    Completions(Shell),
    /// Print the manual page.
    Man,
    /// Print a help text.
    Help(&'static str),
    /// Print the version.
    Version,
}

/// What `status` shows, and how.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StatusArgs {
    /// The admin API.
    pub(crate) admin: AdminArgs,
    /// Whether to ask again every second.
    pub(crate) watch: bool,
    /// Whether to print the API's response as it is.
    pub(crate) json: bool,
    /// Whether to say only if clients can be served.
    pub(crate) ready: bool,
}

/// Which cluster `switch` makes active, and where.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SwitchArgs {
    /// The cluster; `None`: the decision is given back to automatic failback.
    pub(crate) to: Option<String>,
    /// The virtual cluster; `None`: the only one, or `main`.
    pub(crate) virtual_cluster: Option<String>,
    /// The chain, if the command could mean several.
    pub(crate) chain: Option<String>,
    /// Also without quorum.
    pub(crate) force: bool,
    /// Also to a cluster whose topics differ.
    pub(crate) accept_differences: bool,
    /// Only says what the switch would meet.
    pub(crate) dry_run: bool,
    /// Why, for the history and the log.
    pub(crate) reason: Option<String>,
    /// The admin API.
    pub(crate) admin: AdminArgs,
}

/// Words that are no command; exit code 2.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UsageError {
    problem: String,
    /// The command whose help says more; empty: the general help.
    command: &'static str,
}

impl fmt::Display for UsageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let space = if self.command.is_empty() { "" } else { " " };
        write!(f, "{}\nTry `pointsman{space}{} --help`.", self.problem, self.command)
    }
}

/// Reads the words after the name of the program.
pub(crate) fn parse(args: impl IntoIterator<Item = OsString>) -> Result<Command, UsageError> {
    let mut parser = lexopt::Parser::from_args(args);
    let first = parser.next().map_err(|e| usage("", &e))?;
    match first {
        None => Err(UsageError { problem: "expected a command".into(), command: "" }),
        Some(Short('h') | Long("help")) => Ok(Command::Help(HELP)),
        Some(Short('V') | Long("version")) => Ok(Command::Version),
        Some(Value(name)) => match name.to_str() {
            Some("run") => run::parse(&mut parser).map_err(|e| usage("run", &e)),
            Some("check") => parse_check(&mut parser).map_err(|e| usage("check", &e)),
            Some("status") => parse_status(&mut parser).map_err(|e| usage("status", &e)),
            Some("switch") => parse_switch(&mut parser).map_err(|e| usage("switch", &e)),
            Some("reset-offsets") => reset::parse(&mut parser).map_err(|e| usage("reset-offsets", &e)),
            Some("migrate") => migrate::parse(&mut parser, "migrate").map_err(|e| usage("migrate", &e)),
            Some("evacuate") => migrate::parse(&mut parser, "evacuate").map_err(|e| usage("evacuate", &e)),
            Some("offsets") => offsets::parse(&mut parser).map_err(|e| usage("offsets", &e)),
            Some("reload") => tools::reload(&mut parser).map_err(|e| usage("reload", &e)),
            Some("top") => tools::top(&mut parser).map_err(|e| usage("top", &e)),
            Some("usage") => traffic::parse(Subject::Usage, &mut parser).map_err(|e| usage("usage", &e)),
            Some("limit") => traffic::parse(Subject::Limits, &mut parser).map_err(|e| usage("limit", &e)),
            Some("breaker") => {
                traffic::parse(Subject::Breakers, &mut parser).map_err(|e| usage("breaker", &e))
            }
            Some("advise") => traffic::parse(Subject::Advice, &mut parser).map_err(|e| usage("advise", &e)),
            Some("users") => users::parse(&mut parser).map_err(|e| usage("users", &e)),
            Some("admins") => admins::parse(&mut parser).map_err(|e| usage("admins", &e)),
            Some("acls") => acls::parse(&mut parser).map_err(|e| usage("acls", &e)),
            Some("state") => state::parse(&mut parser).map_err(|e| usage("state", &e)),
            Some("certs") => tools::certs(&mut parser).map_err(|e| usage("certs", &e)),
            Some("convert") => tools::convert(&mut parser).map_err(|e| usage("convert", &e)),
            Some("demo") => demo::parse(&mut parser).map_err(|e| usage("demo", &e)),
            Some("completions") => tools::completions(&mut parser).map_err(|e| usage("completions", &e)),
            Some("man") => tools::man(&mut parser).map_err(|e| usage("man", &e)),
            Some("help") => parse_help(&mut parser),
            _ => Err(UsageError {
                problem: format!("expected a command ({COMMANDS}), found `{}`", name.to_string_lossy()),
                command: "",
            }),
        },
        Some(other) => Err(usage("", &other.unexpected())),
    }
}

/// The help text of a command.
pub(crate) fn help_of(command: &str) -> &'static str {
    match parse([command.into(), "--help".into()]) {
        Ok(Command::Help(text)) => text,
        _ => "",
    }
}

/// `help`, alone or with the name of a command.
fn parse_help(parser: &mut lexopt::Parser) -> Result<Command, UsageError> {
    match parser.next().map_err(|e| usage("", &e))? {
        None | Some(Short('h') | Long("help")) => Ok(Command::Help(HELP)),
        Some(Value(name)) => parse([name, "--help".into()]),
        Some(other) => Err(usage("", &other.unexpected())),
    }
}

fn usage(command: &'static str, error: &lexopt::Error) -> UsageError {
    UsageError { problem: error.to_string(), command }
}

fn parse_check(parser: &mut lexopt::Parser) -> Result<Command, lexopt::Error> {
    let (mut config, mut live) = (None, false);
    while let Some(arg) = parser.next()? {
        match arg {
            Short('c') | Long("config") => config = Some(parser.value()?.into()),
            Long("live") => live = true,
            Short('h') | Long("help") => return Ok(Command::Help(HELP_CHECK)),
            other => return Err(other.unexpected()),
        }
    }
    Ok(Command::Check { config: config.map_or_else(default_config, Ok)?, live })
}

fn parse_status(parser: &mut lexopt::Parser) -> Result<Command, lexopt::Error> {
    let mut args = StatusArgs { admin: AdminArgs::default(), watch: false, json: false, ready: false };
    while let Some(arg) = parser.next()? {
        match arg {
            Long(option) if AdminArgs::has(option) => {
                let option = option.to_owned();
                args.admin.set(&option, parser.value()?)?;
            }
            Short('w') | Long("watch") => args.watch = true,
            Long("json") => args.json = true,
            Long("ready") => args.ready = true,
            Short('h') | Long("help") => return Ok(Command::Help(HELP_STATUS)),
            other => return Err(other.unexpected()),
        }
    }
    if args.ready && (args.watch || args.json) {
        return Err("'--ready' goes with neither '--watch' nor '--json'".into());
    }
    args.admin = args.admin.complete()?;
    Ok(Command::Status(args))
}

fn parse_switch(parser: &mut lexopt::Parser) -> Result<Command, lexopt::Error> {
    let mut automatic = false;
    let mut args = SwitchArgs::default();
    while let Some(arg) = parser.next()? {
        match arg {
            Long("to") => args.to = Some(parser.value()?.string()?),
            Long("automatic") => automatic = true,
            Long("virtual-cluster") => args.virtual_cluster = Some(parser.value()?.string()?),
            Long("chain") => args.chain = Some(parser.value()?.string()?),
            Long("force") => args.force = true,
            Long("accept-differences") => args.accept_differences = true,
            Long("dry-run") => args.dry_run = true,
            Long("reason") => args.reason = Some(parser.value()?.string()?),
            Long(option) if AdminArgs::has(option) => {
                let option = option.to_owned();
                args.admin.set(&option, parser.value()?)?;
            }
            Short('h') | Long("help") => return Ok(Command::Help(HELP_SWITCH)),
            other => return Err(other.unexpected()),
        }
    }
    if args.to.is_some() == automatic {
        return Err("expected either '--to CLUSTER' or '--automatic'".into());
    }
    let of_to = [
        (args.force, "'--force' needs '--to CLUSTER'"),
        (args.accept_differences, "'--accept-differences' needs '--to CLUSTER'"),
        (args.dry_run, "'--dry-run' needs '--to CLUSTER'"),
        (args.reason.is_some(), "'--reason' needs '--to CLUSTER'"),
    ];
    if let Some((_, problem)) = of_to.into_iter().find(|(given, _)| automatic && *given) {
        return Err(problem.into());
    }
    args.admin = args.admin.complete()?;
    Ok(Command::Switch(args))
}

/// The configuration that no option names.
fn default_config() -> Result<PathBuf, lexopt::Error> {
    let named = std::env::var_os("POINTSMAN_CONFIG").filter(|name| !name.is_empty()).map(PathBuf::from);
    let there = || Some(PathBuf::from(CONFIG)).filter(|file| file.exists());
    named.or_else(there).ok_or_else(|| {
        format!("missing option '-c FILE': POINTSMAN_CONFIG is not set, and there is no {CONFIG}").into()
    })
}

pub(crate) const HELP: &str = "\
Pointsman is a Kafka proxy that moves clients between Kafka clusters. Clients keep one address.

Usage: pointsman <COMMAND> [OPTIONS]

Commands:
  run     Run the proxy
  check   Check a configuration file and, with --live, its clusters
  status  Show the state of a running process
  switch  Move clients to another cluster
  reset-offsets  Reset the offsets of a consumer group while it runs
  migrate Move topics to another chain while clients use them
  evacuate  Migrate all topics of a cluster
  offsets Show which cluster holds which offsets of a topic
  reload  Have a running process read its configuration file again
  top     Watch a running process live: clusters, slots, rates and events
  usage   Show who has produced and consumed how much
  limit   List, set and remove limits of clients and topics
  breaker List, open and close circuit breakers
  advise  Show which settings clients should change
  users   Add and remove the users who may log in to a virtual cluster
  admins  Add and remove the users of the admin API
  acls    Import, list and check the ACLs of clients
  state   Move the stored state between a file and etcd
  certs   Create a CA and certificates for trials
  convert Convert a configuration of Envoy, Kroxylicious, Conduktor Gateway or kafka-proxy
  demo    Watch a failover, and stop brokers yourself
  completions  Print shell completions for bash, zsh or fish
  man     Print the manual page

Options:
  -h, --help     Print this help; `pointsman <COMMAND> --help` prints that of a command
  -V, --version  Print the version

Environment:
  POINTSMAN_CONFIG  The configuration file, if there is no -c
                    [default: /etc/pointsman/pointsman.yaml]
  POINTSMAN_ADMIN   The admin API, if there is no --admin [default: 127.0.0.1:9901]
  POINTSMAN_CA_FILE, POINTSMAN_USER, POINTSMAN_PASSWORD, POINTSMAN_TOKEN
                    CA and login of the admin API, if there is no --ca-file, --user or --token-file
  RUST_LOG          The log level of `run`, e.g. debug [default: info]
  NO_COLOR          Print no colours, if it is set

Exit codes: 0 success, 1 failure, 2 wrong usage. `switch` has one more.
";

const HELP_CHECK: &str = "\
Check a configuration file, and print every fault with line, column, key and remedy.

Usage: pointsman check [-c FILE] [--live]

Options:
  -c, --config FILE  The configuration file (docs/reference/configuration.md)
      --live         Also connect to every cluster. Finds servers and advertised addresses that do
                     not answer, and topics that a standby lacks or has with other settings
  -h, --help         Print this help

Exit codes: 0 no problems found, 1 faults (with --live also a server or broker that does not
answer, or topics that differ), 2 wrong usage.
";

const HELP_STATUS: &str = "\
Show clusters, brokers, virtual clusters, slots and the last switches of a running process.

Usage: pointsman status [--watch] [--json] [--admin ADDRESS]
       pointsman status --ready [--admin ADDRESS]

Options:
      --admin ADDRESS    The admin API, as host:port or https://host:port [default: 127.0.0.1:9901]
      --ca-file FILE     CA of its certificate [default: the CAs that this system trusts]
      --user NAME        Log in as this user, with the password in POINTSMAN_PASSWORD or typed in
      --token-file FILE  Log in with the token in this file [default: POINTSMAN_TOKEN]
  -w, --watch            Repeat every second
      --json             Print the JSON of GET /v1/status; with --watch, one document per line
      --ready            Only check whether clients can be served: exit with 0 if every virtual
                         cluster has an active cluster, otherwise print the reasons and exit with 1
  -h, --help             Print this help

Colours are used on a terminal only, and not if NO_COLOR is set.
";

const HELP_SWITCH: &str = "\
Move clients to another cluster of the chain, and wait until the switch is over. No automatic
failback leaves that cluster until it loses quorum, or until you run `pointsman switch --automatic`.

Usage: pointsman switch --to CLUSTER [--dry-run] [--accept-differences] [--force] [--reason TEXT]
                        [--virtual-cluster NAME] [--chain NAME] [--admin ADDRESS]
       pointsman switch --automatic [--virtual-cluster NAME] [--chain NAME] [--admin ADDRESS]

Options:
      --to CLUSTER            The cluster, by its name in the configuration
      --dry-run               Change nothing; show topics that differ, unread records of each group,
                              connections and open transactions
      --accept-differences    Switch even if the cluster lacks topics that clients use, or has them
                              with another number of partitions
      --force                 Switch even if the cluster has no quorum, without waiting for anything
                              and without comparing topics
      --reason TEXT           The reason, for the history and the log
      --automatic             Allow automatic failback again. A preferred cluster takes over when it
                              has had quorum for `hold`, which may be at once
      --virtual-cluster NAME  The virtual cluster [default: the only one, or main]
      --chain NAME            The chain, if the virtual cluster has several with this cluster
      --admin ADDRESS         The admin API, as host:port or https://host:port
                              [default: 127.0.0.1:9901]
      --ca-file FILE          CA of its certificate [default: the CAs that this system trusts]
      --user NAME             Log in as this user, with the password in POINTSMAN_PASSWORD or
                              typed in
      --token-file FILE       Log in with the token in this file [default: POINTSMAN_TOKEN]
  -h, --help                  Print this help

Exit codes: 0 done; 1 refused, or no answer: nothing changed; 2 wrong usage; 3 the switch was
decided, but ended on another cluster, or its end is not known: see `pointsman status`.
";

#[cfg(test)]
mod tests;
