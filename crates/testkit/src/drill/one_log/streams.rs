//! The part `streams`: a count by key with a repartition topic and a changelog, under both processing guarantees.

use std::collections::BTreeMap;

use super::stage::{Application, LIMIT, PARTITIONS, Stage, progress};
use crate::clients::{Driver, DriverSpec, Program, java};
use crate::drill::outputs;
use crate::drill::traffic::table::Figure;
use crate::drill::trial::Trial;
use crate::kafka::VERSION;
use crate::kafka::install::LINES;
use crate::process::wait_for;

const TALLY: (&str, &str) = ("Tally.java", include_str!("../../../clients/java/streams/Tally.java"));
const GUARANTEES: [&str; 2] = ["exactly_once_v2", "at_least_once"];
/// The ends of an application's topic names, with the settings that Streams gives its internal topics.
const TOPICS: [(&str, &[(&str, &str)]); 3] = [
    ("keyed-repartition", &[("retention.ms", "-1")]),
    ("counts-changelog", &[("cleanup.policy", "compact")]),
    ("out", &[]),
];

struct Tally {
    /// Also its application id.
    guarantee: &'static str,
    driver: Driver,
}

pub(in crate::drill) fn install() -> Result<Program, String> {
    java::program("kafka-streams", VERSION, "Tally", &[TALLY, LINES])
}

pub(super) fn start(stage: &Stage, program: &Program) -> Result<Vec<Box<dyn Application>>, String> {
    let mut started: Vec<Box<dyn Application>> = Vec::new();
    for guarantee in GUARANTEES {
        for (end, configs) in TOPICS {
            stage.create_topic(&format!("{guarantee}-{end}"), PARTITIONS, configs)?;
        }
        let settings = BTreeMap::from([("processing.guarantee".to_owned(), guarantee.to_owned())]);
        let driver = Driver::start(program, &DriverSpec { settings, ..stage.spec(guarantee) })?;
        started.push(Box::new(Tally { guarantee, driver }));
    }
    Ok(started)
}

impl Application for Tally {
    fn name(&self) -> &'static str {
        self.guarantee
    }

    fn progress(&self) -> Result<usize, String> {
        self.driver.look(progress)
    }

    fn finish(self: Box<Self>, stage: &Stage, trial: Trial) -> Result<Vec<Figure>, String> {
        let (name, topic) = (self.guarantee, format!("{}-out", self.guarantee));
        // An application that does not catch up is a result, which the verdict names.
        let _ =
            wait_for(stage.options.observe, || trial.check_read(&outputs::inputs(&stage.committed(&topic)?)));
        let (events, output) = (self.driver.finish(LIMIT), stage.committed(&topic)?);
        Ok(outputs::of_tally(trial, &output, &events).figures("streams", name))
    }
}
