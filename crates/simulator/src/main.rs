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
mod plan;
mod play;
mod seed;
mod setup;
mod stage;
mod sys;

use clap::Parser;
use std::{
    env, io, iter,
    num::NonZero,
    ops::Range,
    process::{Command, ExitCode},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
    time::Instant,
};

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
}

fn main() -> io::Result<ExitCode> {
    let options = Options::parse();
    let passed = match options.seed {
        Some(seed) => seed::run(seed, options.log)?,
        None => run_all(&options.seeds, options.jobs.map_or_else(thread::available_parallelism, Ok)?)?,
    };
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Each seed gets a new process, so that no global state of an earlier one can change it.
fn run_all(seeds: &Range<u64>, jobs: NonZero<usize>) -> io::Result<bool> {
    let (program, started) = (env::current_exe()?, Instant::now());
    let (next, failed) = (AtomicU64::new(seeds.start), AtomicU64::new(0));
    let work = || {
        for seed in iter::repeat_with(|| next.fetch_add(1, Relaxed)).take_while(|seed| seeds.contains(seed)) {
            match Command::new(&program).args(["--seed", &seed.to_string()]).output() {
                Ok(output) if output.status.success() => continue,
                Ok(output) if !output.stdout.is_empty() => {
                    print!("{}", String::from_utf8_lossy(&output.stdout));
                }
                other => println!("seed {seed} fails without a result: {other:?}"),
            }
            failed.fetch_add(1, Relaxed);
        }
    };
    thread::scope(|scope| (0..jobs.get()).for_each(|_| drop(scope.spawn(work))));
    let (count, failed) = (seeds.end - seeds.start, failed.into_inner());
    println!(
        "{failed} of {count} seeds failed, {:.2} seeds per second",
        count as f64 / started.elapsed().as_secs_f64()
    );
    Ok(failed == 0)
}

fn range(text: &str) -> Result<Range<u64>, &'static str> {
    let ends = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    ends.filter(|range: &Range<u64>| !range.is_empty()).ok_or("expected a range such as 0..1000")
}
