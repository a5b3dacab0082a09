//! The part `groups`: many groups commit through Pointsman, and the copier takes their commits to the standby.

use std::time::Instant;

use serde_json::json;

use super::growth::{self, Line, MOST, Meters};
use super::options::Options;
use crate::drill::replication::Report;
use crate::drill::replication::stage::{REPLICATED, Stage};
use crate::kafka::Release;

const TOPIC: &str = "committed";
/// The default of `auto.commit.interval.ms`.
const INTERVAL_SECONDS: u64 = 5;

struct Groups {
    /// How often each group commits in a measurement.
    turns: u64,
    /// The turns of all sizes so far. In turn `t`, group `n` commits the offset `n + t`.
    turn: u64,
}

pub(super) fn run(options: &Options, report: &mut Report) {
    report.add(Stage::start(&options.deployment, Release::Current, |_| ()), |stage, figures| {
        let mut groups = Groups { turns: u64::from(options.seconds).div_ceil(INTERVAL_SECONDS), turn: 0 };
        // No commit of the three sizes is past the end of the log.
        let load =
            json!({ "records": u64::from(options.groups) + 3 * (groups.turns + 1), "batch_bytes": 16 << 10 });
        stage.create_topic(0, TOPIC, 1, &[])?;
        stage.jobs.run::<f64>("load", &stage.clusters[0].bootstrap(), TOPIC, load)?;
        let title = format!("{} groups", options.groups);
        figures.extend(growth::compare(&title, options.groups, |_, count| groups.measure(stage, count))?);
        Ok(())
    });
}

impl Groups {
    fn measure(&mut self, stage: &mut Stage, count: u64) -> Result<Vec<Line>, String> {
        let names = Vec::from_iter((0..count).map(|number| format!("group-{number}")));
        stage.start_pointsman(REPLICATED)?;
        stage.wait_copied(&[TOPIC])?;
        // The first turn creates the groups.
        self.commit(stage, &names, 1)?;
        self.wait_copied(stage, &names)?;

        let (meters, start) = (Meters::start(stage)?, Instant::now());
        self.commit(stage, &names, self.turns)?;
        let (seconds, last_commit) = (start.elapsed().as_secs_f64(), Instant::now());
        let mut lines = meters.lines("% of a core", seconds / 100.0)?;
        let (cpu, commits) = (meters.cpu()?, (count * self.turns) as f64);
        self.wait_copied(stage, &names)?;
        let delay = last_commit.elapsed().as_secs_f64();
        lines.extend(
            [
                ("commits/s", None, commits / seconds),
                ("seconds between two commits of a group", Some(1.1), seconds / self.turns as f64),
                ("CPU ms per commit", MOST, cpu / commits * 1e3),
                ("seconds until the standby has the last commit", None, delay),
                ("those seconds per 1,000 groups", MOST, delay / count as f64 * 1e3),
            ]
            .map(|(line, most, value)| (line.to_owned(), most, value)),
        );
        stage.stop_pointsman().map(|()| lines)
    }

    fn commit(&mut self, stage: &Stage, names: &[String], turns: u64) -> Result<(), String> {
        let (first, interval_ms) = (self.turn + 1, INTERVAL_SECONDS * 1000);
        self.turn += turns;
        let job = json!({ "groups": names, "first_turn": first, "turns": turns, "interval_ms": interval_ms });
        stage.jobs.run::<u64>("commit", &stage.bootstrap(), TOPIC, job).map(drop)
    }

    /// Reads the standby directly. Its offsets are the primary's, because the log begins at 0 and has seen no failover.
    fn wait_copied(&self, stage: &Stage, names: &[String]) -> Result<(), String> {
        let expected =
            Vec::from_iter(names.iter().zip(self.turn..).map(|(name, offset)| (name.clone(), 0, offset)));
        stage.poll(|| {
            let found: Vec<(String, u32, u64)> = stage.jobs.run(
                "committed",
                &stage.clusters[1].bootstrap(),
                "",
                json!({ "groups": names }),
            )?;
            match expected.iter().enumerate().find(|(at, commit)| found.get(*at) != Some(commit)) {
                Some((at, commit)) => {
                    Err(format!("the standby has {:?}, expected {commit:?}", found.get(at)))
                }
                None => Ok(()),
            }
        })
    }
}
