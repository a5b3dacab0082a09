//! `cargo xtask bench`: the benchmark against other proxies, which lives in the testkit.
//!
//! Started as a program of its own, as the drill is. It is built for release: a slow generator measures itself.

use crate::command::pass_on;

/// The arguments of cargo that start the benchmark.
pub(crate) const RUN: &str = "run --quiet --locked --profile dist --package pointsman-testkit --no-default-features --features bench --bin bench";

/// Passes everything on to the benchmark.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    pass_on("bench", RUN, args)
}
