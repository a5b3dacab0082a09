//! The drill of `replication: mirrormaker2`: planned switches and failovers between two clusters of one broker, with one MirrorMaker.
//!
//! MirrorMaker copies in one direction, so each switch is a round with its own topic, groups and Pointsman. A planned round and a failover
//! run side by side. The failover kills the primary's broker, which is started again for the next pair.

mod options;
mod replicator;
mod report;
mod round;

pub use options::{Options, USAGE};

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::bench::{Bench, now_ns};
use super::traffic::print;
use super::traffic::table::{self, Figure};
use crate::judge::Kind;
use options::Plan;
use replicator::Replicator;
use round::{Outcome, PARTITIONS, Round};

/// All that the rows of MirrorMaker 2 allow.
const ACCEPTED: &[Kind] =
    &[Kind::Stranded, Kind::Repeated, Kind::Late, Kind::RetryOutOfOrder, Kind::ApplicationError];
/// How long MirrorMaker is frozen before some failovers, so that records are lost.
const FROZEN: Duration = Duration::from_secs(5);
/// Pointsman reads checkpoints every second.
const CHECKPOINTS_READ: Duration = Duration::from_secs(2);
const BACK_LIMIT: Duration = Duration::from_secs(120);

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let base = super::Options {
        clients: options.clients.clone(),
        binary: options.binary.clone(),
        ..Default::default()
    };
    let mut bench = Bench::start(&base, "mirrormaker-", [1, 1])?;
    let pairs = options.pairs();
    // A new topic would make MirrorMaker restart its tasks.
    for plan in pairs.iter().flatten() {
        for cluster in [&bench.primary, &bench.secondary] {
            cluster.create_topic(&plan.topic(), PARTITIONS as usize, 1, &[])?;
        }
    }
    let mut replicator = Replicator::start(&bench)?;
    let mut figures = Vec::new();
    for pair in &pairs {
        let (begun, topics) =
            (Instant::now(), pair.iter().map(Plan::topic).collect::<Vec<_>>().join(" and "));
        match play(&mut bench, &mut replicator, pair) {
            Ok(played) => figures.extend(played),
            Err(why) => {
                eprintln!("{topics}: {why}\nlast lines of mirrormaker.log:\n{}", replicator.log_tail());
                figures.push(Figure::failure(&topics, "", &why));
                break;
            }
        }
        eprintln!("{topics}: {:.0} s", begun.elapsed().as_secs_f64());
    }
    print(&format!("{}\n{}\n\n{}", table::HEAD, table::rows(&figures), table::counts(&figures)))?;
    table::verdict(&figures)
}

fn play(bench: &mut Bench, replicator: &mut Replicator, pair: &[Plan]) -> Result<Vec<Figure>, String> {
    let mut rounds = pair.iter().map(|plan| Round::start(bench, *plan)).collect::<Result<Vec<_>, _>>()?;
    rounds.iter().try_for_each(Round::wait_steady)?;
    rounds.iter_mut().try_for_each(|round| round.wait_replicated(bench, replicator))?;
    rounds.iter().try_for_each(Round::wait_measured)?;
    rounds.iter_mut().try_for_each(|round| round.note_offsets(bench, replicator))?;
    sleep(CHECKPOINTS_READ);
    rounds.iter_mut().filter(|round| !round.plan.is_failover).try_for_each(Round::switch)?;
    let failover = pair.iter().find(|plan| plan.is_failover);
    if failover.is_some_and(Plan::freezes) {
        replicator.freeze();
        sleep(FROZEN);
    }
    let killed = now_ns();
    if failover.is_some() {
        bench.primary.kill(&[0]);
    }
    // Before the primary is back: MirrorMaker would copy what was lost.
    let outcomes =
        rounds.into_iter().map(|round| round.finish(bench, killed)).collect::<Result<Vec<Outcome>, _>>()?;
    if failover.is_some() {
        bench.primary.restart(&[0])?;
        bench.primary.wait_ready()?;
        pair.iter().try_for_each(|plan| bench.primary.wait_in_sync(&plan.topic(), BACK_LIMIT))?;
        replicator.thaw();
    }
    let mut figures = Vec::new();
    for outcome in &outcomes {
        figures.extend(outcome.trial.judge(ACCEPTED).figures("records", &outcome.plan.topic()));
        figures.extend(report::figures(bench, &replicator.checkpoints(), outcome)?);
    }
    Ok(figures)
}
