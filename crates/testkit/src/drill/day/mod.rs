//! The drill `day`: applications of every kind run at their default settings, while everything happens that production brings.
//!
//! The drill acts as the operator, and reads Pointsman's status for that. The [judge](crate::judge) gets only what the applications saw, the times of the
//! events, and what the brokers held.

mod applications;
mod chart;
mod cuts;
pub mod direct;
mod endurance;
mod journal;
mod jvm;
mod options;
mod plan;
mod play;
mod readiness;
mod recommended;
pub(super) mod records;
mod report;
mod setup;
mod sites;
mod stage;

pub(super) use journal::{Clock, poll};
pub(super) use options::list;
pub use options::{Options, USAGE};
pub(super) use setup::Setup;
pub(super) use stage::chain_status;

use super::traffic::print;
use crate::process::load_average;
use crate::skip::skipped;
use applications::Applications;
use journal::Journal;
use play::Play;
use report::Report;
use sites::Sites;
use stage::Stage;

/// Runs a day for each set-up and seed, and prints their reports. An error lists the days that have failed.
pub fn run(options: &Options) -> Result<(), String> {
    let (mut passed, mut failed) = (Vec::new(), Vec::new());
    for setup in &options.setups {
        for &seed in &options.seeds {
            match day(options, setup, seed) {
                Ok(summary) => passed.push(format!("{}, seed {seed}: {summary}", setup.name)),
                Err(why) => failed.push(format!("{}, seed {seed}: failed; {why}", setup.name)),
            }
        }
    }
    print(&passed.join("\n"))?;
    if failed.is_empty() { Ok(()) } else { Err(failed.join("\n")) }
}

fn day(options: &Options, setup: &Setup, seed: u64) -> Result<String, String> {
    if options.endurance {
        return endurance::run(options, setup, seed);
    }
    if !setup.has_sites {
        return judged_day(options, setup, None, seed);
    }
    let sites = match Sites::new() {
        Ok(sites) => sites,
        Err(why) => {
            skipped("drill day --setup sites", &why);
            return Ok(format!("skipped; {why}"));
        }
    };
    // Nothing can be installed from within a namespace.
    Stage::install(options, setup).and_then(|_| Applications::install(options))?;
    sites.as_operator(|| judged_day(options, setup, Some(&sites), seed))
}

fn judged_day(options: &Options, setup: &Setup, sites: Option<&Sites>, seed: u64) -> Result<String, String> {
    let events = options.plan(setup, seed);
    let names: Vec<&str> = events.iter().map(|event| event.name()).collect();
    let title = format!("day --setup {} --seeds {seed} --events {}", setup.name, names.join(","));
    let journal = Journal::create(&setup.name, seed)?;
    journal.note(&title);
    let mut play = Play::new(options, setup, sites, &journal)?;
    let played = play.run(&events, seed);
    let verdicts = play.applications.history().judge();
    let report = Report { verdicts, problems: played.err().into_iter().chain(play.stage.stop()).collect() };
    journal.note(&format!("end; load average {:.1}", load_average()));
    journal.save("report.txt", &report.to_string());
    play.applications.save_logs();
    play.stage.save_logs();
    drop(play);
    print(&format!("\n{title}\n\n{report}"))?;

    let (failures, logs) = (report.failures(options.exact), format!("logs in {}", journal.dir.display()));
    if !failures.is_empty() {
        return Err(format!("{}; {}; {logs}", failures.join("; "), report.summary()));
    }
    let mut summary = vec!["passed".to_owned(), report.summary()];
    if options.keep {
        summary.push(logs);
    } else {
        std::fs::remove_dir_all(&journal.dir).map_err(|e| format!("{logs}: {e}"))?;
    }
    Ok(summary.join("; "))
}
