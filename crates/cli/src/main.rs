//! The `pointsman` binary: words of the command line in, an exit code out.
#![cfg_attr(not(feature = "demo"), allow(dead_code, reason = "the demo uses parts of all modules"))]

mod acls;
mod admins;
mod args;
#[cfg(feature = "demo")]
mod certs;
mod check;
mod convert;
#[cfg(feature = "demo")]
mod demo;
mod http;
mod level;
mod log;
mod manual;
mod migrate;
mod offsets;
mod output;
mod reload;
mod reset;
mod run;
mod screen;
mod service;
mod state;
mod status;
mod switch;
mod takeover;
mod top;
mod traffic;
mod users;

use args::Command;
use pointsman_control::reload::{LoadError, load_shown};
use pointsman_core::config::LogFormat;
use std::{path::Path, process::ExitCode};

fn main() -> ExitCode {
    match args::parse(std::env::args_os().skip(1)) {
        Ok(Command::Help(text)) => say(text),
        Ok(Command::Version) => say(concat!("pointsman ", env!("POINTSMAN_VERSION"), "\n")),
        Ok(Command::Check { config, live }) => check_file(&config, live),
        Ok(Command::Status(args)) => status::run(&args),
        Ok(Command::Switch(args)) => switch::run(&args),
        Ok(Command::Reset(args)) => reset::run(&args),
        Ok(Command::Migrate(args)) => migrate::run(&args),
        Ok(Command::Offsets(args)) => offsets::run(&args),
        Ok(Command::Reload(admin)) => reload::run(&admin),
        Ok(Command::Top(admin)) => top::run(&admin),
        Ok(Command::Traffic(args)) => traffic::run(&args),
        #[cfg(feature = "demo")]
        Ok(Command::Certs(args)) => certs::run(&args),
        #[cfg(not(feature = "demo"))]
        Ok(Command::Certs(_) | Command::Demo(_)) => {
            fail("this build has no `demo` and no `certs`: build it with the default feature `demo`")
        }
        Ok(Command::Users(args)) => users::run(&args),
        Ok(Command::Admins(args)) => admins::run(&args),
        Ok(Command::Acls(args)) => acls::run(&args),
        Ok(Command::State(args)) => state::run(&args),
        Ok(Command::Convert(args)) => convert::run(&args),
        Ok(Command::Completions(shell)) => say(&manual::script(shell)),
        Ok(Command::Man) => say(&manual::page()),
        Ok(Command::Run { config, takeover }) => run_proxy(&config, takeover),
        #[cfg(feature = "demo")]
        Ok(Command::Demo(args)) if args.traffic => demo::traffic::run(args.json),
        #[cfg(feature = "demo")]
        Ok(Command::Demo(args)) => {
            let args::DemoArgs { kafka, passthrough, secure, mesh, fleet, migrate, headless, json, .. } =
                args;
            let options = demo::Options { kafka, passthrough, secure, mesh, fleet, migrate, headless, json };
            // The view has the terminal for itself, and what it shows says what the log would.
            let _log = (!options.live()).then(|| log::start("off", LogFormat::Text));
            demo::run(options)
        }
        Err(error) => {
            eprintln!("pointsman: {error}");
            ExitCode::from(2)
        }
    }
}

/// Reads the configuration first: it says how to log.
fn run_proxy(file: &Path, takeover: bool) -> ExitCode {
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

fn check_file(file: &Path, live: bool) -> ExitCode {
    match check::check(file) {
        Ok((_, summary)) if !live => say(&summary),
        Ok((config, summary)) => {
            say(&summary);
            check::ask_clusters(&config)
        }
        Err(faults) => fail(&faults),
    }
}

fn say(text: &str) -> ExitCode {
    print!("{text}");
    ExitCode::SUCCESS
}

/// Each line says whose it is, as with every other command.
fn fail(text: &str) -> ExitCode {
    text.lines().for_each(|line| eprintln!("pointsman: {line}"));
    ExitCode::FAILURE
}
