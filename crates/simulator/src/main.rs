//! The simulator: both planes of Pointsman, the sandbox's brokers and clients, and an etcd, on one thread and a virtual clock.
//!
//! A seed draws a [`setup`] and a [`plan`]. [`play`] carries them out, and the testkit's judge compares what applications wrote with what they
//! read. [`sys`] and [`machine`] make the same seed give the same history.

mod applications;
mod etcd;
mod http;
mod instance;
mod log;
mod machine;
mod operator;
mod peers;
mod plan;
mod play;
mod seed;
mod setup;
mod stage;
mod synchronous;
mod sys;

use clap::Parser;
use pointsman_core::log::synchronous::Rule;
use std::{collections::BTreeMap, io, num::NonZero, ops::Range, process::ExitCode, thread, time::Instant};

/// The exit code of a seed's process that has printed its faults.
const FAILED: i32 = 1;

/// Runs Pointsman with brokers, clients and faults on a virtual clock, and judges by the records.
#[derive(Parser)]
#[command(bin_name = "cargo xtask simulate")]
struct Options {
    /// Run the seeds from A up to B, without B, and print those that fail.
    #[arg(long, value_name = "A..B", default_value = "0..1000", value_parser = range)]
    seeds: Range<u64>,
    /// How many seeds run at once; by default one for each core.
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// Run one seed.
    #[arg(long, conflicts_with_all = ["seeds", "jobs"])]
    seed: Option<u64>,
    /// Print the log of all its processes: info, or debug with each record.
    #[arg(long, value_name = "LEVEL", requires = "seed")]
    log: Option<tracing::Level>,
    /// Let the instances of a fleet serve without a permit. Seeds with partitions must then fail.
    #[arg(long)]
    without_permit: bool,
    /// Switch off a rule of synchronous replication. Seeds from 4000000 on must then fail.
    #[arg(long, value_name = "RULE", value_parser = Rule::ALL.map(|(name, _)| name))]
    without: Option<String>,
}

fn main() -> io::Result<ExitCode> {
    let options = Options::parse();
    if let Some((_, rule)) = Rule::ALL.into_iter().find(|(name, _)| Some(*name) == options.without.as_deref())
    {
        rule.switch_off();
        if rule.holds() {
            return Err(io::Error::other(
                "a release build cannot switch off a rule; use the profile simulate",
            ));
        }
    }
    let passed = match options.seed {
        Some(seed) => {
            sys::process::pin(0);
            let outcome = seed::run(seed, options.log, options.without_permit)?;
            print!("{}", outcome.report);
            outcome.has_passed
        }
        None => run_all(
            &options.seeds,
            options.jobs.map_or_else(thread::available_parallelism, Ok)?,
            options.without_permit,
        )?,
    };
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Each seed gets a new process, so that no global state of an earlier one can change it.
fn run_all(seeds: &Range<u64>, jobs: NonZero<usize>, ignores_permit: bool) -> io::Result<bool> {
    sys::process::move_code_to_huge_pages();
    let (started, count, mut failed) = (Instant::now(), seeds.end - seeds.start, 0);
    let (mut seeds, mut idle, mut running) = (seeds.clone(), Vec::from_iter(0..jobs.get()), BTreeMap::new());
    while !seeds.is_empty() || !running.is_empty() {
        for (job, seed) in idle.drain(..).zip(&mut seeds) {
            running.insert(sys::process::fork(|| run_child(job, seed, ignores_permit))?, (job, seed));
        }
        let (child, status) = sys::process::wait()?;
        let Some((job, seed)) = running.remove(&child) else { continue };
        idle.push(job);
        failed += u64::from(!status.success());
        if !matches!(status.code(), Some(0 | FAILED)) {
            println!("seed {seed} fails without a result: {status}");
        }
    }
    println!(
        "{failed} of {count} seeds failed, {:.2} seeds per second",
        count as f64 / started.elapsed().as_secs_f64()
    );
    Ok(failed == 0)
}

/// Returns the exit code.
fn run_child(job: usize, seed: u64, ignores_permit: bool) -> i32 {
    sys::process::pin(job);
    match seed::run(seed, None, ignores_permit) {
        Ok(outcome) if outcome.has_passed => return 0,
        Ok(outcome) => print!("{}", outcome.report),
        Err(error) => println!("seed {seed} fails without a result: {error}"),
    }
    FAILED
}

fn range(text: &str) -> Result<Range<u64>, &'static str> {
    let ends = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    ends.filter(|range: &Range<u64>| !range.is_empty()).ok_or("expected a range such as 0..1000")
}
