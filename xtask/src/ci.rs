//! `cargo xtask ci`: the one gate. Plain cargo is enough. Tests that need more are skipped, and every skip is listed and counted.
//!
//! Lints, documentation and the installation compile at the lowest priority while the tests run, because most tests wait.

mod lanes;
mod programs;
mod report;

use crate::{
    command::{Priority, cargo},
    installed::Installation,
    tidy,
};
use lanes::Job;
use programs::{Plan, Program};
use report::Report;
use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    time::Instant,
};

/// Names the file that skipped tests are written to, a line each; see `pointsman_testkit::skip`.
const SKIP_FILE: &str = "POINTSMAN_SKIPPED_TESTS";

/// What the steps share.
#[derive(Default)]
struct Gate {
    report: Report,
    /// Parts of the names of the tests to run. Empty for all of them.
    filters: Vec<String>,
    plan: Plan,
    installation: Option<Installation>,
}

/// One step of the gate.
struct Step {
    name: &'static str,
    run: fn(&mut Gate) -> Result<(), String>,
}

const BUILD: Step = Step { name: "build", run: build };

const STEPS: [Step; 6] = [
    Step {
        name: "format",
        run: |_| read(&mut cargo("fmt --all --check", Priority::Normal), |line| println!("{line}")),
    },
    Step { name: "tidy", run: |_| tidy::run(&[]) },
    Step { name: "generated pages", run: |gate| generated(&mut gate.report) },
    BUILD,
    Step {
        name: "tests and lints",
        run: |gate| {
            gate.installation = Some(Installation::begin(Priority::Idle)?);
            tests(gate, cargo_checks())
        },
    },
    Step { name: "installation", run: installation },
];

/// Runs the whole gate.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    if let Some(word) = args.first() {
        return Err(format!("expected nothing after `ci`, got {word}"));
    }
    run_steps(Gate::default(), &STEPS)
}

/// `cargo xtask test`: runs only tests, of both tiers, as the gate does.
pub(crate) fn run_tests(filters: &[String]) -> Result<(), String> {
    if let Some(option) = filters.iter().find(|filter| filter.starts_with('-')) {
        return Err(format!("expected parts of test names after `test`, got {option}"));
    }
    let gate = Gate { filters: filters.to_vec(), ..Gate::default() };
    run_steps(gate, &[BUILD, Step { name: "tests", run: |gate| tests(gate, Vec::new()) }])
}

/// Runs every step until one fails, and prints the result of each.
fn run_steps(mut gate: Gate, steps: &[Step]) -> Result<(), String> {
    let outcome = steps.iter().try_for_each(|step| {
        println!("==> {}", step.name);
        let begun = Instant::now();
        let outcome = (step.run)(&mut gate);
        gate.report.step(step.name, begun.elapsed(), outcome.is_ok());
        outcome.map_err(|message| format!("{} failed: {message}", step.name))
    });
    print!("\n{}", gate.report);
    outcome
}

/// Whether what generators wrote is what they would write now. A generator that cannot run here says so and is skipped.
fn generated(report: &mut Report) -> Result<(), String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    read(Command::new(program).args(["tables", "--check"]), |line| {
        println!("{line}");
        if line.contains("skipped") {
            report.skip(line);
        }
    })
}

fn build(gate: &mut Gate) -> Result<(), String> {
    let args = "test --quiet --workspace --no-run --message-format json-render-diagnostics";
    let mut programs = Vec::new();
    read(&mut cargo(args, Priority::Normal), |line| programs.extend(Program::parse(line)))?;
    if !programs.iter().any(|program| program.is_test) {
        return Err("cargo built no test program".into());
    }
    gate.plan = Plan::new(programs, &gate.filters, Program::ignored)?;
    Ok(())
}

/// The checks that cargo runs. They share a lane, because cargo locks the target directory.
fn cargo_checks() -> Vec<Job> {
    // `cargo xtask drill` and `bench` build the testkit with one feature, which no test does.
    let testkit_alone = |feature: &str| {
        let package = "--package pointsman-testkit --no-default-features";
        format!("clippy --quiet {package} --features {feature} -- -D warnings")
    };
    let job = |name: &str, args: &str| Job { name: name.into(), command: cargo(args, Priority::Idle) };
    let mut documentation =
        job("documentation", "doc --quiet --workspace --no-deps --document-private-items");
    documentation.command.env("RUSTDOCFLAGS", "-D warnings");
    vec![
        job("clippy", "clippy --quiet --workspace --all-targets -- -D warnings"),
        job(
            "clippy without the demo",
            "clippy --quiet --package pointsman --no-default-features -- -D warnings",
        ),
        job("clippy of the drills alone", &testkit_alone("drills")),
        job("clippy of the benchmark alone", &testkit_alone("bench")),
        documentation,
        job("doc tests", "test --quiet --workspace --doc --no-fail-fast"),
    ]
}

/// Runs the test programs, and `checks` beside them. An error names every job that failed.
fn tests(gate: &mut Gate, checks: Vec<Job>) -> Result<(), String> {
    let logs = tidy::root().join(format!("target/ci/{}", std::process::id()));
    // An earlier run may have had the same process id.
    drop(fs::remove_dir_all(&logs));
    let skips = logs.join("skipped");
    let Plan { timed, background } = std::mem::take(&mut gate.plan);
    let mut lanes = vec![timed, background, checks];
    for job in lanes.iter_mut().flatten() {
        job.command.env(SKIP_FILE, &skips);
    }
    let mut failed = Vec::new();
    lanes::run(lanes, &logs, |finished| {
        println!("{}", gate.report.job(&finished));
        failed.extend(finished.outcome.is_err().then_some(finished.name));
    });
    fs::read_to_string(&skips).unwrap_or_default().lines().for_each(|line| gate.report.skip(line));
    if failed.is_empty() { Ok(()) } else { Err(failed.join(", ")) }
}

/// This checkout, as users install it: it starts outside of the checkout, and the demo keeps its promises.
fn installation(gate: &mut Gate) -> Result<(), String> {
    gate.installation.take().ok_or("the tests did not run")?.finish()
}

/// Runs a program and looks at each line of its output as it comes.
pub(crate) fn read(command: &mut Command, mut line: impl FnMut(&str)) -> Result<(), String> {
    let program = command.get_program().to_owned();
    let failed = |error: std::io::Error| format!("{program:?}: {error}");
    let mut child = command.stdout(Stdio::piped()).spawn().map_err(failed)?;
    let output = child.stdout.take().ok_or("no output")?;
    for bytes in BufReader::new(output).split(b'\n') {
        line(&String::from_utf8_lossy(&bytes.map_err(failed)?));
    }
    let status = child.wait().map_err(failed)?;
    if status.success() { Ok(()) } else { Err(status.to_string()) }
}
