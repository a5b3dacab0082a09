//! `cargo xtask bench`: the benchmark against other proxies, which lives in the testkit.
//!
//! Started as a program of its own, as the drill is. It is built for release: a slow generator measures itself.

use crate::command::pass_on;

/// The arguments of cargo that start the benchmark.
pub(crate) const RUN: &str = "run --quiet --locked --profile dist --package pointsman-testkit --no-default-features --features bench --bin bench";
/// The load of `--replication` comes from Java clients, so it needs their drivers and no optimised build.
const REPLICATION: &str = "run --quiet --locked --package pointsman-testkit --no-default-features --features bench,drills --bin bench";

/// Passes everything on to the benchmark.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let is_replication = args.first().is_some_and(|first| first == "--replication");
    pass_on("bench", if is_replication { REPLICATION } else { RUN }, args)
}
