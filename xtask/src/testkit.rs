//! `cargo xtask drill`, `matrix` and `simulate`: drills and the client matrix on real Kafka, and the simulator.
//!
//! Started as programs of their own, so that the gate and the generators never need the testkit to compile.

use crate::command::pass_on;

/// Passes everything on to the drill.
pub(crate) fn drill(args: &[String]) -> Result<(), String> {
    run("drill", args)
}

/// Passes everything on to the client matrix.
pub(crate) fn matrix(args: &[String]) -> Result<(), String> {
    run("matrix", args)
}

/// Passes everything on to the simulator. It is built fast, with every assertion in it.
pub(crate) fn simulate(args: &[String]) -> Result<(), String> {
    pass_on("simulate", "run --quiet --profile simulate --package pointsman-simulator", args)
}

fn run(program: &str, args: &[String]) -> Result<(), String> {
    let run = format!(
        "run --quiet --package pointsman-testkit --no-default-features --features drills --bin {program}"
    );
    pass_on(program, &run, args)
}
