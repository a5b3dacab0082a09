//! The `pointsman` binary: words of the command line in, an exit code out.
#![cfg_attr(not(feature = "demo"), allow(dead_code, reason = "the demo uses parts of all modules"))]

mod acls;
mod admins;
mod args;
mod certs;
mod check;
mod confirm;
mod convert;
#[cfg(feature = "demo")]
mod demo;
mod error;
mod failover;
mod fleet;
mod http;
mod init;
mod leave;
mod level;
mod log;
mod manual;
mod migrate;
mod offsets;
mod output;
mod readiness;
mod rehearse;
mod reload;
mod replication;
mod reset;
mod rights;
mod run;
mod screen;
mod service;
mod signals;
mod state;
mod status;
mod switch;
mod takeover;
mod top;
mod traffic;
mod users;

use args::Command;
use error::Error;
use pointsman_control::reload::{LoadError, load_shown};
use pointsman_core::config::LogFormat;
use std::{
    io::{self, Write},
    path::Path,
    process::ExitCode,
};

fn main() -> ExitCode {
    let command = args::parse(std::env::args_os().skip(1)).unwrap_or_else(|error| error.exit());
    execute(command).unwrap_or_else(|error| {
        for line in error.to_string().lines() {
            // An indented line continues the one before it.
            eprintln!("{}{line}", if line.starts_with(' ') { "" } else { "pointsman: " });
        }
        error.exit_code().into()
    })
}

fn execute(command: Command) -> Result<ExitCode, Error> {
    match command {
        Command::Init(args) => init::run(&args),
        Command::Run(args) => Ok(run_proxy(args.config.path()?, args.takeover)),
        Command::Check(args) => check_file(args.config.path()?, args.live),
        Command::Status(args) => say(&status::run(&args)?),
        Command::Readiness(args) => readiness::run(&args),
        Command::Rehearse(args) => rehearse::run(&args),
        Command::Switch(args) => match switch::run(&args) {
            Ok(words) => say(&(words + "\n")),
            // Its lines are one report, not a fault each.
            Err(error) => {
                eprintln!("pointsman: {error}");
                Ok(error.exit_code().into())
            }
        },
        Command::Failover(args) => failover::run(&args),
        Command::Replication(args) => replication::run(&args),
        Command::Leave(args) => leave::run(&args),
        Command::ResetOffsets(args) => reset::run(&args),
        Command::Migrate(args) => say(&migrate::run(&args.job, &args.order())?),
        Command::Evacuate(args) => say(&migrate::run(&args.job, &args.order())?),
        Command::Offsets(args) => say(&offsets::run(&args)?),
        Command::Reload(args) => say(&reload::run(&args)?),
        Command::Top(admin) => top::run(&admin).map(|()| ExitCode::SUCCESS),
        Command::Traffic(command) => say(&traffic::run(&command)?),
        Command::Users(args) => say(&users::run(&args)?),
        Command::Admins(args) => say(&admins::run(&args)?),
        Command::Acls(args) => acls::run(&args),
        Command::Rights(args) => rights::run(&args),
        Command::State(args) => state::run(&args).map(|()| ExitCode::SUCCESS),
        Command::Fleet(args) => say(&fleet::run(&args)?),
        Command::Certs(args) => say(&certs::run(&args)?),
        Command::Convert(options) => {
            Ok(convert::run(&options.args().map_err(|why| Error::Usage(why.into()))?))
        }
        #[cfg(feature = "demo")]
        Command::Demo(args) if args.traffic => Ok(demo::traffic::run(args.json)),
        #[cfg(feature = "demo")]
        Command::Demo(args) => {
            // The view has the terminal for itself, and what it shows says what the log would.
            let _log = (!args.live()).then(|| log::start("off", LogFormat::Text));
            Ok(demo::run(args))
        }
        #[cfg(not(feature = "demo"))]
        Command::Demo(_) => {
            Err(Error::Failed("this build has no `demo`: build it with the default feature `demo`".into()))
        }
        Command::Completions { shell } => say(&manual::script(shell)),
        Command::Man => say(&manual::page().map_err(|error| error.to_string())?),
    }
}

/// Reads the configuration first: it says how to log.
fn run_proxy(file: &Path, takeover: bool) -> ExitCode {
    pointsman_net::limit_heaps();
    let loaded = load_shown(file);
    let log = log::start("info", loaded.as_ref().map_or(LogFormat::Text, |(config, _)| config.log.format));
    log.take_panics();
    let (why, code) = match loaded {
        Err(fault @ LoadError::Invalid(_)) => (fault.to_string(), service::misconfigured()),
        Err(fault) => (fault.to_string(), ExitCode::FAILURE),
        Ok((config, shown)) => match run::run(config, file, shown, takeover) {
            Ok(()) => return ExitCode::SUCCESS,
            Err(why) => (why, ExitCode::FAILURE),
        },
    };
    why.lines().for_each(|line| log.say(&format!("pointsman: {line}")));
    code
}

fn check_file(file: &Path, live: bool) -> Result<ExitCode, Error> {
    let (config, summary) = check::check(file)?;
    tell(&summary)?;
    Ok(if live { check::ask_clusters(&config) } else { ExitCode::SUCCESS })
}

/// Prints a result. A reader such as `head` may have left.
fn tell(text: &str) -> Result<(), Error> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(format!("standard output: {error}").into())
        }
        _ => Ok(()),
    }
}

/// The last words of a command that has succeeded.
fn say(text: &str) -> Result<ExitCode, Error> {
    tell(text).map(|()| ExitCode::SUCCESS)
}
