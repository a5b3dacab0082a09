//! The part `late`: the delivery of records that only the former active cluster has after an asynchronous failover.
//!
//! A cluster fails by losing its relays, so that its return takes no time for the recovery of logs.

use std::time::{Duration, Instant};

use serde_json::json;

use super::distance::{behind_relays, start_relays};
use super::growth::{self, Line, Meters};
use super::options::Options;
use crate::drill::replication::Report;
use crate::drill::replication::stage::{REPLICATED, Stage};
use crate::drill::traffic::table::Figure;

/// Few, so that each needs many passes.
const PARTITIONS: usize = 2;
/// Records that are copied before the standby is cut off: one in each partition.
const COPIED: u64 = PARTITIONS as u64;

pub(super) fn run(options: &Options, report: &mut Report) {
    report.add(behind_relays(options, 0..2, |_| ()), |stage, figures| {
        let (full, mut faults) = (options.late_megabytes, Vec::new());
        let title = format!("{full} MB of late records");
        figures.extend(growth::compare(&title, full, |topic, megabytes| {
            measure(stage, topic, megabytes, &mut faults)
        })?);
        figures.push(Figure::none_of(&format!("{title}: topics with a wrong count"), "", &faults));
        Ok(())
    });
}

/// Measures from the first delivery until the secondary has all records.
fn measure(
    stage: &mut Stage,
    topic: &str,
    megabytes: u64,
    faults: &mut Vec<String>,
) -> Result<Vec<Line>, String> {
    let connect = |stage: &Stage, cluster| {
        start_relays(stage, cluster, Duration::ZERO).map_err(|e| format!("relay: {e}"))
    };
    let (bootstrap, total) = (stage.bootstrap(), COPIED + megabytes * 1000);
    let (primary, secondary) = (connect(stage, 0)?, connect(stage, 1)?);
    stage.create_topic(0, topic, PARTITIONS, &[])?;
    stage.start_pointsman(REPLICATED)?;
    stage.jobs.run::<f64>("load", &bootstrap, topic, json!({ "records": COPIED }))?;
    stage.wait_copied(&[topic])?;

    drop(secondary);
    growth::fill(stage, &bootstrap, topic, total - COPIED)?;
    drop(primary);
    let _secondary = connect(stage, 1)?;
    stage.wait_active(1)?;
    let copied = stage.end(1, topic)?;

    let _primary = connect(stage, 0)?;
    // The time until the return is noticed does not grow with the size, and would flatter the ratio.
    stage.wait_end(1, topic, copied + 1)?;
    let late = total.saturating_sub(stage.end(1, topic)?);
    if late == 0 {
        return Err(format!("{megabytes} MB were delivered too fast to be measured: raise --late-megabytes"));
    }
    let (meters, start) = (Meters::start(stage)?, Instant::now());
    growth::wait_records(stage, topic, total)?;
    let lines = meters.per_gigabyte(late, start.elapsed().as_secs_f64())?;

    stage.wait_copied(&[topic])?;
    let read: u64 = stage.jobs.run("count", &bootstrap, topic, json!({ "isolation": "read_committed" }))?;
    faults.extend(
        (read != total).then(|| format!("a consumer of {topic} got {read} records, expected {total}")),
    );
    stage.switch(0)?;
    stage.stop_pointsman().map(|()| lines)
}
