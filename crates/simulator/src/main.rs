//! The simulator: both planes of Pointsman, the sandbox's brokers and clients, and an etcd, on one thread and a virtual clock.
//!
//! A seed draws a [`setup`] and a [`plan`]. [`play`] carries them out, and the testkit's judge compares what applications wrote with what they
//! read. [`sys`] and [`machine`] make the same seed give the same history.

mod applications;
mod balancer;
mod cases;
mod change;
mod clean_copy;
mod client;
mod etcd;
mod family;
mod http;
mod instance;
mod known;
mod log;
mod machine;
mod observer;
mod old_records;
mod operator;
mod peers;
mod plan;
mod play;
mod quiet_damage;
mod requests;
mod seed;
mod setup;
mod sites;
mod slow_standby;
mod stage;
mod synchronous;
mod sys;
mod variety;

use clap::{Parser, builder::PossibleValuesParser};
use known::Met;
use pointsman_core::log::Rule;
use pointsman_sandbox::Dialect;
use seed::Manner;
use std::{
    collections::BTreeMap,
    io,
    num::NonZero,
    ops::Range,
    process::{self, ExitCode, ExitStatus},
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
    /// Print the log of all its processes: info, debug with each record, or trace with each request.
    #[arg(long, value_name = "LEVEL", requires = "seed")]
    log: Option<tracing::Level>,
    /// Let the instances of a fleet serve without a permit. Seeds with partitions must then fail.
    #[arg(long)]
    without_permit: bool,
    /// Play this day, and let the seeds draw only its details.
    #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(cases::all().map(|case| case.name)))]
    case: Option<String>,
    /// Give the clusters these two dialects in turn, such as kafka,redpanda.
    #[arg(long, value_name = "A,B", value_parser = dialects)]
    dialects: Option<[Dialect; 2]>,
    /// Let the clusters wait so long for the members of a new group, as Kafka does for 3 s. Planned switches then use placeholders.
    #[arg(long, value_name = "SECONDS")]
    rebalance_delay: Option<u8>,
    /// Switch off a rule of replication. Some seeds with that kind of replication must then fail.
    #[arg(long, value_name = "RULE", value_parser = Rule::ALL.map(|(name, _)| name))]
    without: Option<String>,
    /// Draw also the days that meet a known fault.
    #[arg(long)]
    meet_known_faults: bool,
    /// Print the case of each known fault, the seeds that show it, and the judge's finding.
    #[arg(long, exclusive = true)]
    list_known_faults: bool,
}

fn main() -> io::Result<ExitCode> {
    let options = Options::parse();
    if options.list_known_faults {
        known::print();
        return Ok(ExitCode::SUCCESS);
    }
    if let Some((_, rule)) = Rule::ALL.into_iter().find(|(name, _)| Some(*name) == options.without.as_deref())
    {
        rule.switch_off();
        if rule.holds() {
            return Err(io::Error::other(
                "a release build cannot switch off a rule; use the profile simulate",
            ));
        }
    }
    let manner = Manner {
        shown: options.log,
        ignores_permit: options.without_permit,
        dialects: options.dialects,
        rebalance_delay: options.rebalance_delay,
        case: cases::all().find(|case| Some(case.name) == options.case.as_deref()),
        reports_all: options.seed.is_some(),
    };
    known::meet(match manner.case {
        _ if options.meet_known_faults => Met::All,
        Some(case) => Met::Case(case.name),
        None => Met::None,
    });
    let passed = match options.seed {
        Some(seed) => {
            sys::process::pin(None);
            seed::run(&[seed], manner)?
        }
        None => {
            run_all(&options.seeds, options.jobs.map_or_else(thread::available_parallelism, Ok)?, manner)?
        }
    };
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Each seed gets a new process, so that no global state of an earlier one can change it.
fn run_all(seeds: &Range<u64>, jobs: NonZero<usize>, manner: Manner) -> io::Result<bool> {
    sys::process::move_code_to_huge_pages();
    let (started, count, mut failed) = (Instant::now(), seeds.end - seeds.start, 0);
    let mut all = Vec::from_iter(seeds.clone());
    all.sort_by_key(|seed| setup::start_of(*seed));
    // The seed of a start does not branch.
    let families = all.chunk_by(|one, next| {
        setup::start_of(*one) == setup::start_of(*next) && setup::start_of(*one) != *one
    });
    let mut families = families.flat_map(|seeds| seeds.chunks(family::LARGEST)).peekable();
    let (mut idle, mut running) = (Vec::from_iter(0..jobs.get()), BTreeMap::new());
    while families.peek().is_some() || !running.is_empty() {
        for (job, seeds) in idle.drain(..).zip(&mut families) {
            let Some(child) = sys::process::split()? else { run_child(job, seeds, manner) };
            running.insert(child, (job, seeds));
        }
        let (child, status) = sys::process::wait()?;
        let Some((job, seeds)) = running.remove(&child) else { continue };
        idle.push(job);
        failed += u64::from(count_failures(seeds, status));
    }
    println!(
        "{failed} of {count} seeds failed, {:.2} seeds per second",
        count as f64 / started.elapsed().as_secs_f64()
    );
    Ok(failed == 0)
}

/// Exits with the number of seeds that have failed.
fn run_child(job: usize, seeds: &[u64], manner: Manner) -> ! {
    sys::process::pin(Some(job));
    let result = seed::run(seeds, manner)
        .inspect_err(|error| println!("seeds {seeds:?} fail without a result: {error}"));
    process::exit(if matches!(result, Ok(true)) { 0 } else { i32::try_from(seeds.len()).unwrap_or(1) })
}

/// How many of the seeds of a process have failed.
fn count_failures(seeds: &[u64], status: ExitStatus) -> u8 {
    let all = u8::try_from(seeds.len()).unwrap_or(u8::MAX);
    status.code().and_then(|code| u8::try_from(code).ok()).filter(|failed| *failed <= all).unwrap_or_else(
        || {
            println!("seeds {seeds:?} fail without a result: {status}");
            all
        },
    )
}

fn dialects(text: &str) -> Result<[Dialect; 2], String> {
    let (first, second) = text.split_once(',').ok_or("expected two dialects, such as kafka,redpanda")?;
    Ok([first.parse()?, second.parse()?])
}

fn range(text: &str) -> Result<Range<u64>, &'static str> {
    let ends = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    ends.filter(|range: &Range<u64>| !range.is_empty()).ok_or("expected a range such as 0..1000")
}
