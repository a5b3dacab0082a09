//! `bench --replication`: what the copy costs on real Kafka, beside MirrorMaker 2.
//!
//! In `cost`, `delay`, `distance` and `idle`, producers write directly to the primary. So the figures of Pointsman are those of its copier.

mod beside;
mod distance;
pub(super) mod estate;
mod failover;
mod first_copy;
mod groups;
mod growth;
mod idle;
mod late;
mod leader;
mod measure;
mod mirrormaker;
mod options;
mod partitions;
mod produce;
mod size;
mod streams;
mod synchronous;

use super::proc;
use crate::drill::replication::{
    Report,
    stage::{REPLICATED, Stage},
};
use crate::kafka::Release;
use crate::{help, process};
use options::{Options, Part, USAGE};

/// Prints a table. An error names the goals that were missed.
pub(super) fn main(args: &[String]) -> Result<(), String> {
    if help::answered(args, USAGE) {
        return Ok(());
    }
    let (options, mut report) = (Options::parse(args)?, Report::default());
    process::allow_files();
    if options.has(Part::Cost) || options.has(Part::Delay) {
        let stage = Stage::start(&options.deployment, Release::Current, beside::configure);
        report.add(stage, |stage, figures| beside::play(stage, &options, figures));
    }
    if options.has(Part::Distance) {
        distance::run(&options, &mut report);
    }
    if options.has(Part::Idle) {
        let stage = Stage::start(&options.deployment, Release::Current, idle::configure);
        report.add(stage, |stage, figures| idle::play(stage, &options, figures));
    }
    if options.has(Part::Failover) {
        failover::run(&options, &mut report, false);
    }
    if options.has(Part::Size) {
        size::run(&options, &mut report, failover::ONE_LOG);
    }
    if options.has(Part::SizeCopy) {
        size::run(&options, &mut report, REPLICATED);
    }
    if options.has(Part::Synchronous) {
        synchronous::run(&options, &mut report);
        failover::run(&options, &mut report, true);
    }
    if options.has(Part::Streams) {
        streams::run(&options, &mut report);
    }
    if options.has(Part::Produce) {
        produce::run(&options, &mut report);
    }
    if options.has(Part::Partitions) {
        partitions::run(&options, &mut report);
    }
    if options.has(Part::FirstCopy) {
        first_copy::run(&options, &mut report);
    }
    if options.has(Part::Late) {
        late::run(&options, &mut report);
    }
    if options.has(Part::Groups) {
        groups::run(&options, &mut report);
    }
    if options.has(Part::Leader) {
        leader::run(&options, &mut report);
    }
    println!("{}; load average {:.1}\n{options}\n", proc::machine(), process::load_average());
    report.finish()
}
