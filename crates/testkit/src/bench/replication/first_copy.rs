//! The part `first-copy`: Pointsman starts beside a topic that already has its records.

use std::time::Instant;

use super::growth::{self, Line, Meters, PARTITIONS};
use super::options::Options;
use crate::drill::replication::Report;
use crate::drill::replication::stage::{REPLICATED, Stage};

pub(super) fn run(options: &Options, report: &mut Report) {
    report.add(Stage::on_disk(&options.deployment), |stage, figures| {
        let full = options.first_copy_megabytes;
        let title = format!("first copy of {full} MB");
        figures.extend(growth::compare(&title, full, |topic, megabytes| measure(stage, topic, megabytes))?);
        Ok(())
    });
}

/// The time and the costs include the start of Pointsman, because the copy begins in it.
fn measure(stage: &mut Stage, topic: &str, megabytes: u64) -> Result<Vec<Line>, String> {
    let records = megabytes * 1000;
    stage.create_topic(0, topic, PARTITIONS, &[])?;
    growth::fill(stage, &stage.clusters[0].bootstrap(), topic, records)?;
    let start = Instant::now();
    stage.start_pointsman(REPLICATED)?;
    growth::wait_records(stage, topic, records)?;
    let lines = Meters::since_launch(stage).per_gigabyte(records, start.elapsed().as_secs_f64())?;
    stage.wait_copied(&[topic])?;
    stage.stop_pointsman().map(|()| lines)
}
