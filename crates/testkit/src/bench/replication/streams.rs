//! The part `streams`: what synchronous commits cost an application that commits every 100 ms.

use std::time::Duration;

use serde_json::json;

use super::beside;
use super::distance::{behind_relays, start_relays};
use super::measure::{in_turns, start_protected};
use super::options::Options;
use crate::bench::stats::median;
use crate::clients::{Program, java};
use crate::drill::replication::Report;
use crate::drill::replication::stage::Stage;
use crate::drill::traffic::table::Figure;
use crate::kafka::VERSION;

const PACE: (&str, &str) = ("Pace.java", include_str!("../../../clients/java/transforms/Pace.java"));

pub(super) fn run(options: &Options, report: &mut Report) {
    report.add(behind_relays(options, 1..2, beside::configure), |stage, figures| {
        let program = java::program("kafka-streams", VERSION, "Pace", &[PACE])?;
        ["input", "output"].iter().try_for_each(|topic| stage.create_topic(0, topic, 4, &[]))?;
        let load = json!({ "records": (u32::from(options.seconds) + 2) * 1_000, "batch_bytes": 16 << 10 });
        let _: f64 = stage.jobs.run("load", &stage.clusters[0].bootstrap(), "input", load)?;
        for ms in [2, 50] {
            let _relays =
                start_relays(stage, 1, Duration::from_millis(ms) / 2).map_err(|e| format!("relay: {e}"))?;
            let subjects = in_turns(stage, options, |stage| rate(stage, &program, options.seconds))?;
            figures.extend(subjects.iter().map(|subject| {
                let line = subject.line(&format!("Streams, round trip of {ms} ms: records/s"));
                Figure::without_goal(
                    &line,
                    "",
                    &format!("{:.0}", median(&subject.rounds).unwrap_or(f64::NAN)),
                )
            }));
            stage.stop_pointsman()?;
        }
        Ok(())
    });
}

fn rate(stage: &mut Stage, program: &Program, seconds: u16) -> Result<f64, String> {
    start_protected(stage, &[])?;
    let output = program
        .command()
        .arg(stage.bootstrap())
        .arg(stage.dir.join("streams"))
        .arg(seconds.to_string())
        .output();
    let output = output.map_err(|error| format!("Streams: {error}"))?;
    String::from_utf8_lossy(&output.stdout)
        .trim()
        .parse()
        .map_err(|_| format!("Streams has failed: {}", String::from_utf8_lossy(&output.stderr)))
}
