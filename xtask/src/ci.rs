//! `cargo xtask ci`: the gate, and with `--full` every check.
//!
//! Plain cargo is enough for the gate: tests that need more are skipped, listed and counted. `--full` fails for a skip.

mod fields;
mod lanes;
mod parts;
mod plan;
mod programs;
mod report;
mod selection;
mod times;

pub(crate) use parts::help;

use crate::{
    command::{Priority, cargo},
    installed::Installation,
    instructions, tidy,
};
use parts::Part;
use plan::Plan;
use programs::Program;
use report::Report;
use selection::Selection;
use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    time::Instant,
};

/// Names the file that skipped tests are written to, a line each; see `pointsman_testkit::skip`.
pub(crate) const SKIP_FILE: &str = "POINTSMAN_SKIPPED_TESTS";

/// Runs the gate, or parts of the full run. With `--list` it prints their jobs instead.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let (list, words): (Vec<_>, Vec<_>) = args.iter().map(String::as_str).partition(|arg| *arg == "--list");
    let selection = Selection::parse(&words)?;
    if list.is_empty() {
        return check(&selection);
    }
    for job in build(&selection)?.lanes().into_iter().flatten() {
        println!("{}\t{}", job.group, job.name);
    }
    Ok(())
}

/// `cargo xtask test`: runs only tests, of any part.
pub(crate) fn run_tests(filters: &[String]) -> Result<(), String> {
    if let Some(option) = filters.iter().find(|filter| filter.starts_with('-')) {
        return Err(format!("expected parts of test names after `test`, got {option}"));
    }
    check(&Selection::Tests(filters.to_vec()))
}

fn check(selection: &Selection) -> Result<(), String> {
    let mut report = Report::default();
    let outcome = steps(selection, &mut report);
    print!("\n{}\n{report}", report.times);
    outcome.and_then(|()| selection.check_skips(report.skipped()))
}

/// Runs every step until one fails.
fn steps(selection: &Selection, report: &mut Report) -> Result<(), String> {
    if selection.has(Part::Gate) {
        let mut format = cargo("fmt --all --check", Priority::Normal);
        step(report, "format", |_| read(&mut format, |line| println!("{line}")))?;
        step(report, "tidy", |_| tidy::run(&[]))?;
    }
    let plan = step(report, "build", |_| build(selection))?;
    let installation = selection.has(Part::Installation).then(|| Installation::begin(Priority::Idle));
    let installation = installation.transpose()?;
    step(report, "jobs", |report| jobs(plan, report))?;
    if selection.has(Part::Counts) {
        step(report, "counts", |_| instructions::check_published())?;
    }
    installation.map_or(Ok(()), |installation| step(report, "installation", |_| installation.finish()))
}

fn step<T>(
    report: &mut Report,
    name: &'static str,
    run: impl FnOnce(&mut Report) -> Result<T, String>,
) -> Result<T, String> {
    println!("==> {name}");
    let begun = Instant::now();
    let outcome = run(report);
    report.step(name, begun.elapsed(), outcome.is_ok());
    outcome.map_err(|message| format!("{name} failed: {message}"))
}

fn build(selection: &Selection) -> Result<Plan, String> {
    let mut programs = Vec::new();
    if selection.has_tests() {
        let args = "test --quiet --workspace --no-run --message-format json-render-diagnostics";
        read(&mut cargo(args, Priority::Normal), |line| programs.extend(Program::parse(line)))?;
        programs.iter_mut().try_for_each(Program::list_tests)?;
        programs.sort_by(|a, b| a.name.cmp(&b.name));
        parts::check(&programs)?;
    }
    Plan::new(&programs, selection)
}

/// An error names every job that failed.
fn jobs(plan: Plan, report: &mut Report) -> Result<(), String> {
    let logs = tidy::root().join(format!("target/ci/{}", std::process::id()));
    // An earlier run may have had the same process id.
    drop(fs::remove_dir_all(&logs));
    println!("logs: {}", logs.display());
    let (skips, mut lanes) = (logs.join("skipped"), plan.lanes());
    let unknown_fields = logs.join("unknown-fields");
    for job in lanes.iter_mut().flatten() {
        job.command.env(SKIP_FILE, &skips).env(fields::REPORT, &unknown_fields);
        report.times.plan(job.group);
    }
    let mut failed = Vec::new();
    lanes::run(lanes, &logs, |finished| {
        print!("{}", report.job(&finished));
        failed.extend(finished.outcome.is_err().then_some(finished.name));
    });
    fs::read_to_string(&skips).unwrap_or_default().lines().for_each(|line| report.skip(line));
    let source = |path: &str| fs::read_to_string(tidy::root().join(path)).unwrap_or_default();
    failed.extend(fields::check(&fs::read_to_string(&unknown_fields).unwrap_or_default(), source).err());
    if failed.is_empty() { Ok(()) } else { Err(failed.join(", ")) }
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
