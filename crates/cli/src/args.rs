//! The command line. Doc comments here are the help, the manual page and `docs/reference/cli.md`.
//!
//! `after_help` has only examples, one in a line. Tests run them.

mod acls;
mod admin;
mod demo;
mod failover;
mod fleet;
mod init;
mod leave;
mod migrate;
mod overview;
mod proxy;
mod readiness;
mod rehearse;
mod replication;
mod reset;
mod rights;
mod tools;
mod traffic;
mod users;

pub(crate) use acls::{About, AclsAction, AclsArgs};
pub(crate) use admin::{AdminArgs, LoginArgs, Scheme};
use clap::{Arg, ArgAction, CommandFactory, FromArgMatches, Parser, error::ErrorKind};
pub(crate) use demo::DemoArgs;
pub(crate) use failover::{FailoverAction, FailoverArgs, ReportAction};
pub(crate) use fleet::{FleetAction, FleetArgs, ReloadArgs};
pub(crate) use init::InitArgs;
pub(crate) use leave::{FinishArgs, LeaveAction, LeaveArgs};
pub(crate) use migrate::JobArgs;
pub(crate) use proxy::{StateAction, StateArgs, StatusArgs, SwitchArgs};
pub(crate) use readiness::ReadinessArgs;
pub(crate) use rehearse::{RehearseArgs, Skipped};
pub(crate) use replication::{ReplicationAction, ReplicationArgs};
pub(crate) use reset::{OffsetsArgs, ResetArgs};
pub(crate) use rights::RightsArgs;
use serde_json::Value;
use std::{env, ffi::OsString};
pub(crate) use tools::{CertsArgs, ConvertArgs, ConvertFrom};
pub(crate) use traffic::{BreakerAction, LimitAction, TrafficCommand};
pub(crate) use users::{AdminsArgs, UsersAction, UsersArgs};

/// Pointsman is a Kafka proxy that moves clients between Kafka clusters. Clients keep one address.
///
/// Results go to standard output, errors and the log to standard error. Colours are used on a terminal only, and not if `NO_COLOR` is set.
///
/// Exit codes: 0 success, 1 failure, 2 wrong usage. `init`, `readiness`, `rehearse`, `switch` and `reset-offsets` have one more.
#[derive(Debug, Parser)]
#[command(name = "pointsman", version = env!("POINTSMAN_VERSION"), max_term_width = 100)]
pub(crate) enum Command {
    Init(Box<InitArgs>),
    Run(proxy::RunArgs),
    Check(proxy::CheckArgs),
    Status(StatusArgs),
    Readiness(ReadinessArgs),
    Rehearse(RehearseArgs),
    Switch(SwitchArgs),
    Failover(FailoverArgs),
    Replication(ReplicationArgs),
    Leave(LeaveArgs),
    ResetOffsets(ResetArgs),
    Migrate(migrate::MigrateArgs),
    Evacuate(migrate::EvacuateArgs),
    Offsets(OffsetsArgs),
    /// Have a running process read its configuration file again
    ///
    /// It applies all changes or none. The command prints each change, or the faults and the changes that need a restart. SIGHUP does the
    /// same, with the result in the log.
    ///
    /// Exit codes: 0 the file is in force, 1 an instance has applied nothing, 2 wrong usage.
    #[command(after_help = "Examples:\n  pointsman reload\n  pointsman reload --all")]
    Reload(ReloadArgs),
    /// Watch a running process live: clusters, slots, rates and events
    ///
    /// It reads status, closed connections and metrics every second, and changes nothing. Events are switches, clients that were refused or
    /// lost their connection, and changes of brokers and of the process. `/` filters, `p` pauses, `q` quits, and `?` lists all keys.
    ///
    /// It needs a terminal of at least 40 x 10 characters, and exits with 1 without a terminal. Use `pointsman status --watch` there.
    #[command(after_help = "Examples:\n  pointsman top --admin 127.0.0.1:9901")]
    Top(AdminArgs),
    #[command(flatten)]
    Traffic(Box<TrafficCommand>),
    Users(UsersArgs),
    Admins(AdminsArgs),
    Acls(AclsArgs),
    Rights(RightsArgs),
    State(StateArgs),
    Fleet(FleetArgs),
    Certs(CertsArgs),
    Convert(tools::ConvertOptions),
    Demo(DemoArgs),
    /// Print a script that completes commands and options in a shell
    #[command(after_help = "Examples:
  source <(pointsman completions bash)      # in ~/.bashrc
  source <(pointsman completions zsh)       # in ~/.zshrc, after compinit
  pointsman completions fish > ~/.config/fish/completions/pointsman.fish")]
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page, with the help of every command
    #[command(after_help = "Examples:\n  pointsman man > /usr/local/share/man/man1/pointsman.1")]
    Man,
}

/// Reads the arguments after the name of the program. A request for help or the version is an error too.
pub(crate) fn parse(args: impl IntoIterator<Item = OsString>) -> Result<Command, clap::Error> {
    let mut root = overview::grouped(with_conventions(Command::command()));
    let matches = root.try_get_matches_from_mut(delimited(args))?;
    let parsed = Command::from_arg_matches(&matches).and_then(|command| {
        command.check().map_err(|why| clap::Error::raw(ErrorKind::ArgumentConflict, why))?;
        Ok(command)
    });
    parsed.map_err(|error| match matches.subcommand_name().and_then(|name| root.find_subcommand_mut(name)) {
        Some(command) => error.format(command),
        None => error,
    })
}

impl Command {
    /// Checks the options that depend on an action. They may stand before it, where clap cannot relate them to it.
    fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Migrate(args) => args.check(),
            Self::Admins(args) => args.check(),
            Self::Acls(args) => args.check(),
            Self::Convert(options) => options.args().map(drop),
            Self::State(StateArgs { action: StateAction::Export, replace: true, .. }) => {
                Err("'--replace' goes with `import` only")
            }
            _ => Ok(()),
        }
    }
}

/// The fields of a request that arguments have set. A process that is older than this program may not know the others.
pub(crate) fn given(request: &Value) -> impl Iterator<Item = (String, Value)> + use<> {
    let fields = request.as_object().cloned().unwrap_or_default();
    fields.into_iter().filter(|(_, value)| !value.is_null() && *value != false)
}

/// The conventions of getopt and of shells: a value may begin with `-`, the last of a repeated option counts, and an empty environment
/// variable is not set.
fn with_conventions(command: clap::Command) -> clap::Command {
    // Whoever names two topics there means both.
    let selects = matches!(command.get_name(), "usage" | "set" | "remove" | "open" | "close");
    let adapt = |arg: Arg| {
        let is_once = selects && !arg.is_global_set() || arg.get_help_heading() == Some(acls::RESOURCE);
        let replaces = !is_once && !matches!(arg.get_action(), ArgAction::Append);
        let (itself, has_value) = (replaces.then(|| arg.get_id().clone()), arg.get_action().takes_values());
        let is_empty = arg.get_env().and_then(env::var_os).is_some_and(|value| value.is_empty());
        let arg = if is_empty { arg.env(None) } else { arg };
        arg.overrides_with_all(itself).allow_hyphen_values(has_value).hide_env_values(has_value)
    };
    command
        .mut_args(|arg| if arg.is_positional() { arg } else { adapt(arg) })
        .mut_subcommands(with_conventions)
}

/// Marks the two values whose end depends on their first word: `--to offset 42`, and the command line of kafka-proxy.
fn delimited(args: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words = vec![OsString::from("pointsman")];
    for arg in args {
        let (last, word) =
            (words.len() - 1, |at: usize| words.get(at).and_then(|word| word.to_str()).unwrap_or_default());
        match [1, last.saturating_sub(1), last].map(word) {
            ["reset-offsets", "--to", "offset" | "time" | "as-group"]
            | ["reset-offsets", .., "--to=offset" | "--to=time" | "--to=as-group"] => {
                words[last].extend([" ".into(), arg]);
            }
            ["convert", .., "grepplabs"] if tools::is_kafka_proxy(&arg) => words.extend(["--".into(), arg]),
            ["help", ..] if arg == "-h" || arg == "--help" => {}
            _ => words.push(arg),
        }
    }
    words
}

#[cfg(test)]
mod released;
#[cfg(test)]
mod tests;
