//! The mesh drill: three real clusters behind one address, with the routes `app*`, `a*` and `b*`.
//!
//! First each client library uses every route. Then groups of every protocol read all topics, while members come and go and one chain fails
//! over. The table of promises judges the clients' events and the clusters' logs. The drill adds where records are, and who owns a partition.

mod churn;
mod groups;
mod options;
mod routes;
mod stage;

use std::{io::Write, time::Duration};

pub use options::{Options, USAGE};

use super::trial::Trial;
use crate::{build, judge::promises::Mode, pointsman::Place};
use stage::{Stage, TOPICS};

/// How long each step may take. Sessions of members time out after 45 s.
const LIMIT: Duration = Duration::from_secs(120);

/// Runs the drill and prints its results. An error names the promises that did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let binary = options.binary.clone().map_or_else(build::pointsman, Ok)?;
    let binary = std::path::absolute(&binary).map_err(|e| format!("{}: {e}", binary.display()))?;
    let mut stage = Stage::start(Place::free(&binary, options.ports)?, options)?;
    let mut trials = vec![Trial::new(Mode::SwitchPoint); TOPICS.len()];
    let mut faults = routes::run(&stage, &options.clients, &mut trials)?;
    if !options.groups.is_empty() {
        faults.extend(churn::run(&mut stage, options, &mut trials).unwrap_or_else(|fault| vec![fault]));
    }
    if faults.is_empty() {
        Ok(())
    } else {
        Err(format!("{}\nPointsman's log:\n{}", faults.join("\n"), stage.proxy.log_tail(20)))
    }
}

fn print(line: &str) -> Result<(), String> {
    writeln!(std::io::stdout(), "{line}").map_err(|e| format!("standard output: {e}"))
}
