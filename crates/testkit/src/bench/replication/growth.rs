//! What the parts `first-copy`, `late` and `groups` share: the same work at two sizes. Time must grow linearly, and memory must stay flat.

use serde_json::json;

use super::measure::{Meter, pointsman_pids, ratio};
use crate::drill::replication::stage::Stage;
use crate::drill::traffic::table::Figure;

/// The goal for the ratio of the full size to a tenth.
pub(super) const MOST: Option<f64> = Some(1.5);
pub(super) const PARTITIONS: usize = 24;
/// Loads and waits have steps of one GB, so that their time limits hold for any size.
const STEP_RECORDS: u64 = 1_000_000;

/// A line of the table, its goal, and its value at one size.
pub(super) type Line = (String, Option<f64>, f64);

/// The meters of all instances, and of a fleet's leader.
pub(super) struct Meters {
    all: Meter,
    leader: Option<Meter>,
}

impl Meters {
    pub(super) fn start(stage: &Stage) -> Result<Self, String> {
        let leader = stage.instances.iter().find(|instance| stage.instances.len() > 1 && instance.leads());
        let leader = leader.map(|leader| Meter::start(&[leader.process.id()])).transpose()?;
        Ok(Self { all: Meter::start(&pointsman_pids(stage))?, leader })
    }

    pub(super) fn since_launch(stage: &Stage) -> Self {
        Self { all: Meter::since_launch(&pointsman_pids(stage)), leader: None }
    }

    /// The CPU seconds of all instances.
    pub(super) fn cpu(&self) -> Result<f64, String> {
        Ok(self.all.read()?.0)
    }

    /// The lines of memory and of CPU time. The line `name` has the CPU seconds divided by `work`.
    pub(super) fn lines(&self, name: &str, work: f64) -> Result<Vec<Line>, String> {
        let (cpu, memory) = self.all.read()?;
        let mut lines =
            vec![("peak resident memory, MiB".to_owned(), MOST, memory), (name.to_owned(), None, cpu / work)];
        if let Some(leader) = &self.leader {
            lines.push((format!("the leader's {name}"), None, leader.read()?.0 / work));
        }
        Ok(lines)
    }

    /// The lines for records that have taken these seconds.
    pub(super) fn per_gigabyte(&self, records: u64, seconds: f64) -> Result<Vec<Line>, String> {
        let gigabytes = records as f64 / 1e6;
        let mut lines = vec![
            ("seconds".to_owned(), None, seconds),
            ("seconds per GB".to_owned(), MOST, seconds / gigabytes),
        ];
        lines.extend(self.lines("CPU seconds per GB", gigabytes)?);
        Ok(lines)
    }
}

/// Measures a tenth of `full` and all of it. A smaller size warms the brokers up, whose start would flatter the ratios.
///
/// `measure` gets a name and the size.
pub(super) fn compare(
    title: &str,
    full: u16,
    mut measure: impl FnMut(&str, u64) -> Result<Vec<Line>, String>,
) -> Result<Vec<Figure>, String> {
    let mut at = |name, divisor| {
        eprintln!("{title}: {name}");
        measure(name, u64::from(full).div_ceil(divisor))
    };
    let (_warm_up, tenth, all) = (at("warm-up", 40)?, at("tenth", 10)?, at("full", 1)?);
    let figure = |((line, most, own), (.., other)): (Line, Line)| {
        ratio(&format!("{title}: {line}"), most, &[own], ("a tenth", &[other]))
    };
    Ok(all.into_iter().zip(tenth).map(figure).collect())
}

/// Writes incompressible records in large batches.
pub(super) fn fill(stage: &Stage, bootstrap: &str, topic: &str, records: u64) -> Result<(), String> {
    let settings = json!({ "batch.size": 256 << 10, "linger.ms": 100 });
    steps(records).try_for_each(|(from, to)| {
        let load = json!({ "records": to - from, "settings": settings });
        stage.jobs.run::<f64>("bulk", bootstrap, topic, load).map(drop)
    })
}

/// Waits until the secondary has these records.
pub(super) fn wait_records(stage: &Stage, topic: &str, records: u64) -> Result<(), String> {
    steps(records).try_for_each(|(_, to)| stage.wait_end(1, topic, to))
}

fn steps(records: u64) -> impl Iterator<Item = (u64, u64)> {
    (0..records.div_ceil(STEP_RECORDS))
        .map(move |step| (step * STEP_RECORDS, records.min((step + 1) * STEP_RECORDS)))
}
