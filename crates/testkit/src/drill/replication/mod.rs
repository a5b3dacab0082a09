//! The drill of `replication: asynchronous`. Nobody but Pointsman creates a topic on the standby.
//!
//! All checks but `versions` share two clusters, and `loss` and `restore` share the loss of the primary.

mod jobs;
mod kills;
mod loss;
pub(crate) mod options;
mod plant;
mod records;
mod restore;
pub(crate) mod stage;
mod switches;
pub mod synchronous;

pub use options::{Options, USAGE};

use super::traffic::print;
use super::traffic::table::{self, Figure};
use super::trial::Trial;
use crate::judge::promises::Mode;
use crate::kafka::Release;
use loss::History;
use options::Check;
use restore::Stopped;
use stage::{REPLICATED, Stage};

/// Runs the drill and prints a table. An error says which promises did not hold.
pub fn run(options: &Options) -> Result<(), String> {
    let mut report = Report::default();
    let stage = |release| Stage::start(&options.deployment, release, |_| ());
    if [Check::Kills, Check::Loss, Check::Restore].into_iter().any(|check| options.has(check)) {
        report.add(stage(Release::Current), |stage, figures| shared(stage, options, figures));
    }
    if options.has(Check::Versions) {
        report.add(stage(Release::V28), switches::versions);
    }
    report.finish()
}

/// The figures and failures of all stages. A stage that fails does not stop the next one.
#[derive(Default)]
pub(crate) struct Report {
    figures: Vec<Figure>,
    failures: Vec<String>,
}

impl Report {
    pub(crate) fn add(
        &mut self,
        stage: Result<Stage, String>,
        part: impl FnOnce(&mut Stage, &mut Vec<Figure>) -> Result<(), String>,
    ) {
        let mut own = Vec::new();
        let played = stage
            .and_then(|stage| stage.play(|stage| part(stage, &mut own).and_then(|()| table::verdict(&own))));
        self.failures.extend(played.err());
        self.figures.extend(own);
    }

    pub(crate) fn finish(self) -> Result<(), String> {
        print(&format!(
            "{}\n{}\n\n{}",
            table::HEAD,
            table::rows(&self.figures),
            table::counts(&self.figures)
        ))?;
        if self.failures.is_empty() { Ok(()) } else { Err(self.failures.join("\n")) }
    }
}

fn shared(stage: &mut Stage, options: &Options, figures: &mut Vec<Figure>) -> Result<(), String> {
    let mut trial = Trial::new(Mode::Asynchronous);
    let mut history = options.has(Check::Loss).then(|| History::write(stage)).transpose()?;
    if options.has(Check::Kills) {
        kills::play(stage, options.kills, figures)?;
    }
    if history.is_none() && !options.has(Check::Restore) {
        return Ok(());
    }
    stage.start_pointsman(REPLICATED)?;
    let applications = options.has(Check::Restore).then(|| Stopped::after_work(stage)).transpose()?;
    history.iter_mut().try_for_each(|history| history.outrun_standby(stage, &mut trial))?;
    eprintln!("the primary is lost");
    let (brokers, lost) = (stage.brokers(), trial.now());
    stage.clusters[0].kill(&brokers);
    stage.clusters[1].resume(&brokers);
    stage.wait_active(1)?;
    trial.note_failover(lost);
    history
        .iter_mut()
        .try_for_each(|history| history.check(stage, (&trial, lost), &options.libraries, figures))?;
    applications.iter().try_for_each(|applications| applications.restore(stage, &trial, figures))
}
