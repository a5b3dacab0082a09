//! The parts that only read: a throttled group, a consumer without a group, and a query of Spark.

use std::collections::BTreeMap;

use super::judge;
use super::stage::{Application, LIMIT, RATE, Stage};
use crate::clients::{Driver, DriverSpec, Event, Program, java};
use crate::drill::traffic::table::Figure;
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
        self.0.look(judge::progress)
    }

    fn finish(self: Box<Self>, stage: &Stage, acknowledged: &[String]) -> Result<Vec<Figure>, String> {
        let mut events = self.0.finish(LIMIT);
        let first = judge::records(&events);
        let unread = judge::missing(acknowledged, &judge::values(&first)).len();
        let second = stage.java(&DriverSpec { group: SLOW.to_owned(), ..stage.spec("slow-successor") })?;
        events.extend(catch_up(stage, second, &first, acknowledged));
        let records = judge::records(&events);
        Ok(vec![
            Figure::new(
                ("slow: unread records after the last move", "some"),
                "",
                &unread.to_string(),
                unread > 0,
            ),
            Figure::none_of(
                "slow: records missing or repeated",
                "",
                &judge::inexact(acknowledged, &judge::values(&records)),
            ),
            Figure::none_of("slow: records out of order", "", &judge::out_of_order(&records)),
            Figure::none_of("slow: application errors", "", &judge::errors(&events)),
        ])
    }
}

impl Application for Groupless {
    fn progress(&self) -> Result<usize, String> {
        self.0.look(judge::progress)
    }

    fn has_consumed(&self, value: &str) -> bool {
        self.0.look(|events| events.iter().any(|event| matches!(event, Event::Rec { v, .. } if v == value)))
    }

    fn set_frozen(&mut self, is_frozen: bool) {
        if is_frozen { self.0.pause() } else { self.0.resume() }
    }

    fn finish(self: Box<Self>, stage: &Stage, acknowledged: &[String]) -> Result<Vec<Figure>, String> {
        let part = self.0.client().to_owned();
        let events = catch_up(stage, self.0, &[], acknowledged);
        let records = judge::records(&events);
        let values = judge::values(&records);
        Ok(vec![
            Figure::none_of(
                &format!("{part}: acknowledged records not consumed"),
                "",
                &judge::missing(acknowledged, &values),
            ),
            Figure::none_of(&format!("{part}: application errors"), "", &judge::errors(&events)),
            Figure::without_goal(
                &format!("{part}: records read again"),
                "",
                &judge::repeated(&values).len().to_string(),
            ),
        ])
    }
}

/// Ends a driver when it has read what `earlier` lacks, or has failed. One that does not catch up is a result, which the verdict names.
fn catch_up(stage: &Stage, driver: Driver, earlier: &[(u32, String)], acknowledged: &[String]) -> Vec<Event> {
    let _ = wait_for(stage.options.observe, || {
        let records = [earlier, &driver.look(judge::records)].concat();
        let has_failed = driver.look(judge::progress).is_err();
        judge::missing(acknowledged, &judge::values(&records))
            .pop()
            .filter(|_| !has_failed)
            .map_or(Ok(()), Err)
    });
    driver.finish(LIMIT)
}
