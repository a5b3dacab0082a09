//! `cargo xtask bench`: the benchmark against other proxies, which lives in the testkit.
//!
//! Started as a program of its own, as the drill is. It is built for release: a slow generator measures itself.

use crate::command::pass_on;

/// The arguments of cargo that start the benchmark.
pub(crate) const RUN: &str = "run --quiet --locked --profile dist --package pointsman-testkit --no-default-features --features bench --bin bench";
/// The load of `--replication` comes from Java clients, so it needs their drivers and no optimised build.
const REPLICATION: &str = "run --quiet --locked --package pointsman-testkit --no-default-features --features bench,drills --bin bench";
/// `--estate` needs the launchers of the drills, and has its client and the sandbox in its own process.
const ESTATE: &str = "run --quiet --locked --profile dist --package pointsman-testkit --no-default-features --features bench,drills --bin bench";

/// Passes everything on to the benchmark.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let cargo = match args.first().map(String::as_str) {
        Some("--replication") => REPLICATION,
        Some("--estate") => ESTATE,
        _ => RUN,
    };
    pass_on("bench", cargo, args)
}
