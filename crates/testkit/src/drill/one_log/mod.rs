//! The drill of applications on `positions: one_log`: slow consumers, Kafka Streams, Connect and Spark, and groups beside a paused standby.
//!
//! All parts use the same two clusters of one broker each. The part `standby` measures time, so it runs alone. The others share their
//! moves.

mod connect;
mod moves;
mod options;
mod readers;
mod stage;
mod standby;
pub(super) mod streams;

pub use options::{Options, USAGE};

use super::traffic::print;
use super::traffic::table::{self, Figure};
use crate::clients::{self, Program};
use crate::kafka::Kafka;
use crate::process::last_lines;
use options::Part;
use stage::{Application, Stage};

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let (mut figures, mut installed) = (Vec::new(), Vec::new());
    for part in &options.parts {
        match install(*part) {
            Ok(program) => installed.push((*part, program)),
            Err(why) => figures.push(Figure::skipped(part.name(), &last_lines(&why, 2))),
        }
    }
    if !installed.is_empty() {
        figures.extend(play(&mut Stage::start(options)?, installed));
    }
    print(&format!("{}\n{}\n\n{}", table::HEAD, table::rows(&figures), table::counts(&figures)))?;
    table::verdict(&figures)
}

fn install(part: Part) -> Result<Program, String> {
    Kafka::available()?;
    match part {
        Part::Slow | Part::Assign => readers::install(),
        Part::Streams => streams::install(),
        Part::Connect => connect::install(),
        Part::Standby => standby::install(),
        Part::Spark => clients::spark(),
    }
}

/// A part that fails does not stop the others.
fn play(stage: &mut Stage, installed: Vec<(Part, Program)>) -> Vec<Figure> {
    let or_failure = |name, played: Result<Vec<Figure>, String>| {
        played.unwrap_or_else(|why| vec![Figure::failure(name, "", &why)])
    };
    let (alone, shared): (Vec<_>, Vec<_>) =
        installed.into_iter().partition(|(part, _)| *part == Part::Standby);
    let mut figures = Vec::new();
    for (part, program) in alone {
        figures.extend(or_failure(part.name(), standby::play(stage, &program)));
        eprintln!("{}: {}", part.name(), table::verdict(&figures).err().as_deref().unwrap_or("done"));
    }
    if !shared.is_empty() {
        figures.extend(or_failure("moves", moves::play(stage, &shared, start)));
    }
    figures
}

fn start(stage: &Stage, part: Part, program: &Program) -> Result<Vec<Box<dyn Application>>, String> {
    match part {
        Part::Slow => readers::slow(stage, program),
        Part::Streams => streams::start(stage, program),
        Part::Connect => connect::start(stage),
        Part::Assign => readers::assign(stage, program),
        Part::Spark => readers::spark(stage, program),
        Part::Standby => Ok(Vec::new()),
    }
}
