//! The drills on real Kafka; `cargo xtask drill` starts them.

use std::process::ExitCode;

use pointsman_testkit::{
    drill::{self, Options, calm, fleet, guesses, logins, mesh, pingpong, reset, traffic, transactions},
    help,
};

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (name, rest) = args.split_first().map_or(("", &[][..]), |(name, rest)| (name.as_str(), rest));
    let usage = match name {
        "failover" => drill::USAGE.to_owned(),
        "pingpong" => pingpong::USAGE.to_owned(),
        "migrate" => pingpong::migrate::USAGE.to_owned(),
        "reset" => reset::USAGE.to_owned(),
        "fleet" => fleet::USAGE.to_owned(),
        "calm" => calm::USAGE.to_owned(),
        "mesh" => mesh::USAGE.to_owned(),
        "transactions" => transactions::USAGE.to_owned(),
        "traffic" => traffic::USAGE.to_owned(),
        "logins" => logins::USAGE.to_owned(),
        "guesses" => guesses::USAGE.to_owned(),
        _ => {
            let usages = [drill::USAGE, pingpong::USAGE, calm::USAGE, mesh::USAGE, transactions::USAGE];
            [
                &usages[..],
                &[fleet::USAGE, traffic::USAGE, logins::USAGE, guesses::USAGE, reset::USAGE],
                &[pingpong::migrate::USAGE],
            ]
            .concat()
            .join("\n")
        }
    };
    if help::answered(&args, &usage) {
        return ExitCode::SUCCESS;
    }
    let outcome = match name {
        "failover" => Options::parse(rest).and_then(|options| drill::failover(&options).map(drop)),
        "pingpong" => pingpong::Options::parse(rest).and_then(|options| pingpong::run(&options)),
        "migrate" => pingpong::migrate::options(rest).and_then(|options| pingpong::run(&options)),
        "reset" => reset::Options::parse(rest).and_then(|options| reset::run(&options)),
        "fleet" => fleet::Drill::parse(rest).and_then(|drill| drill.run()),
        "calm" => calm::Options::parse(rest).and_then(|options| calm::run(&options).map(drop)),
        "mesh" => mesh::Options::parse(rest).and_then(|options| mesh::run(&options)),
        "transactions" => {
            transactions::options(rest).and_then(|options| transactions::run(&options).map(drop))
        }
        "traffic" => traffic::Options::parse(rest).and_then(|options| traffic::run(&options)),
        "logins" => logins::Options::parse(rest).and_then(|options| logins::run(&options)),
        "guesses" => guesses::Options::parse(rest).and_then(|options| guesses::run(&options)),
        _ => Err(format!(
            "expected failover, pingpong, migrate, reset, calm, mesh, fleet, transactions, traffic, logins or guesses\n{usage}"
        )),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("drill: {message}");
            ExitCode::FAILURE
        }
    }
}
