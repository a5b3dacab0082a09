//! `cargo xtask fuzz`: hostile bytes by seed, on any compiler. The targets live in the testkit.
//!
//! Started as a program of its own, as the drill is. It is built fast, with every assertion in it.

use crate::command::pass_on;

/// Passes everything on to the driver.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let run = "run --quiet --profile fuzz --package pointsman-testkit --no-default-features --features fuzz --bin fuzz";
    pass_on("fuzz", run, args)
}
