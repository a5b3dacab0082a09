//! The parts that only read: a throttled group, a consumer without a group, and a query of Spark.

use std::collections::BTreeMap;

use super::stage::{Application, LIMIT, RATE, Stage, progress};
use crate::clients::{Driver, DriverSpec, Event, Program, java};
use crate::drill::traffic::table::Figure;
use crate::drill::trial::{EXACT, Trial, consumed};
use crate::judge::Kind;
use crate::kafka::VERSION;
use crate::kafka::install::LINES;
use crate::process::{java_files, run_dir, wait_for};

const READER: (&str, &str) = ("Reader.java", include_str!("../../../clients/java/one_log/Reader.java"));
const SLOW: &str = "slow";
/// Spark counts offsets, not records. So it needs up to 60 triggers for the gaps that a failover leaves in three partitions.
const OFFSETS_PER_TRIGGER: &str = "100000";

/// Reads at half the producer's rate. Afterwards a second member continues at the group's commit, and reads the rest.
struct Slow(Driver);

/// Keeps its offsets itself, and must get every acknowledged record at least once.
struct Groupless(Driver);

pub(super) fn install() -> Result<Program, String> {
    java::program(java::CLIENTS, VERSION, "Reader", &[READER, LINES])
}

pub(super) fn slow(stage: &Stage, program: &Program) -> Result<Vec<Box<dyn Application>>, String> {
    let spec = DriverSpec { rate: RATE / 2, ..stage.spec(SLOW) };
    Ok(vec![Box::new(Slow(Driver::start(program, &spec)?))])
}

pub(super) fn assign(stage: &Stage, program: &Program) -> Result<Vec<Box<dyn Application>>, String> {
    let spec = DriverSpec { group: String::new(), ..stage.spec("assign") };
    Ok(vec![Box::new(Groupless(Driver::start(program, &spec)?))])
}

pub(super) fn spark(stage: &Stage, program: &Program) -> Result<Vec<Box<dyn Application>>, String> {
    let settings = BTreeMap::from([
        ("maxOffsetsPerTrigger".to_owned(), OFFSETS_PER_TRIGGER.to_owned()),
        ("directory".to_owned(), run_dir().join("spark").display().to_string()),
        ("java.option".to_owned(), java_files()),
    ]);
    let spec = DriverSpec { settings, ..stage.spec("spark") };
    Ok(vec![Box::new(Groupless(Driver::start(program, &spec)?))])
}

impl Application for Slow {
    fn progress(&self) -> Result<usize, String> {
        self.0.look(progress)
    }

    fn finish(self: Box<Self>, stage: &Stage, mut trial: Trial) -> Result<Vec<Figure>, String> {
        let first = self.0.finish(LIMIT);
        let unread = trial.unread(&consumed(&first)).len();
        let second = stage.java(&DriverSpec { group: SLOW.to_owned(), ..stage.spec("slow-successor") })?;
        let second = catch_up(stage, second, &consumed(&first), &trial);
        trial.add_group(SLOW, &[first, second].concat());
        let line = ("slow: unread records after the last move", "some");
        let mut figures = vec![Figure::new(line, "", &unread.to_string(), unread > 0)];
        figures.extend(trial.judge(EXACT).figures(SLOW, ""));
        Ok(figures)
    }
}

impl Application for Groupless {
    fn progress(&self) -> Result<usize, String> {
        self.0.look(progress)
    }

    fn has_consumed(&self, value: &str) -> bool {
        self.0.look(|events| events.iter().any(|event| matches!(event, Event::Rec { v, .. } if v == value)))
    }

    fn set_frozen(&mut self, is_frozen: bool) {
        if is_frozen { self.0.pause() } else { self.0.resume() }
    }

    fn finish(self: Box<Self>, stage: &Stage, mut trial: Trial) -> Result<Vec<Figure>, String> {
        let part = self.0.client().to_owned();
        let events = catch_up(stage, self.0, &[], &trial);
        trial.add_consumer(&part, &events);
        Ok(trial.judge(&[Kind::Repeated, Kind::Late]).figures(&part, ""))
    }
}

/// Ends a driver when it has read what `earlier` lacks, or has failed. One that does not catch up is a result, which the verdict names.
fn catch_up(stage: &Stage, driver: Driver, earlier: &[&str], trial: &Trial) -> Vec<Event> {
    let _ = wait_for(stage.options.observe, || {
        driver.look(|events| match progress(events) {
            Ok(_) => trial.check_read(&[earlier, &consumed(events)].concat()),
            Err(_) => Ok(()),
        })
    });
    driver.finish(LIMIT)
}
