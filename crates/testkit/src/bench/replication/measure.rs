//! The measurements that several parts take.

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use super::options::Options;
use crate::bench::proc::{self, Usage};
use crate::bench::stats::{median, percentile};
use crate::drill::replication::stage::{SYNCHRONOUS, Stage};
use crate::drill::traffic::table::Figure;

/// Records per second of a steady load.
pub(super) const RATE: u32 = 2000;

/// What some processes had used at the start of a measurement.
pub(super) struct Meter(Vec<(u32, Usage)>);

/// The result of a steady load.
#[derive(Deserialize)]
pub(super) struct Delays {
    /// Until the last acknowledgement.
    pub(super) seconds: f64,
    /// From the producer to a consumer of the standby, sorted.
    micros: Vec<u64>,
}

/// The results of one binary.
pub(super) struct Subject<T> {
    pub(super) rounds: Vec<T>,
    /// The path of a binary of `--beside`.
    beside: Option<PathBuf>,
}

impl Meter {
    pub(super) fn start(pids: &[u32]) -> Result<Self, String> {
        pids.iter().copied().for_each(proc::reset_peak);
        pids.iter().map(|&pid| Ok((pid, proc::usage(pid)?))).collect::<Result<_, _>>().map(Self)
    }

    /// Counts the whole life of the processes.
    pub(super) fn since_launch(pids: &[u32]) -> Self {
        Self(pids.iter().map(|&pid| (pid, Usage::default())).collect())
    }

    /// CPU seconds since the start, and the peak of resident memory in MiB.
    pub(super) fn read(&self) -> Result<(f64, f64), String> {
        self.0.iter().try_fold((0.0, 0.0), |(cpu, memory), (pid, before)| {
            let used = proc::usage(*pid)?.since(before);
            Ok((cpu + used.cpu, memory + used.peak_kib as f64 / 1024.0))
        })
    }
}

impl Delays {
    /// With `batch_bytes` 0 each record is a batch.
    pub(super) fn measure(
        stage: &Stage,
        topic: &str,
        seconds: u16,
        batch_bytes: u32,
    ) -> Result<Self, String> {
        let (records, target) = (RATE * u32::from(seconds), stage.clusters[1].bootstrap());
        let load = json!({ "records": records, "rate": RATE, "batch_bytes": batch_bytes, "target": target });
        let mut delays: Self = stage.jobs.run("delay", &stage.clusters[0].bootstrap(), topic, load)?;
        delays.micros.sort_unstable();
        Ok(delays)
    }

    pub(super) fn millis(&self, per_mille: usize) -> f64 {
        millis(&self.micros, per_mille)
    }
}

impl<T> Subject<T> {
    pub(super) fn line(&self, text: &str) -> String {
        self.beside
            .as_ref()
            .map_or_else(|| text.to_owned(), |path| format!("{text}, with {}", path.display()))
    }

    /// A binary of `--beside` is only for comparison, and has no goals.
    pub(super) fn goal(&self, most: Option<f64>) -> Option<f64> {
        most.filter(|_| self.beside.is_none())
    }
}

/// Measures the stage's binary and those of `--beside` in each round, so that all meet the same noise.
pub(super) fn in_turns<T>(
    stage: &mut Stage,
    options: &Options,
    mut measure: impl FnMut(&mut Stage) -> Result<T, String>,
) -> Result<Vec<Subject<T>>, String> {
    let own = stage.binary.clone();
    let paths = std::iter::once(None).chain(options.beside.iter().cloned().map(Some));
    let mut subjects = Vec::from_iter(paths.map(|beside| Subject { rounds: Vec::new(), beside }));
    for round in 1..=options.rounds {
        for subject in &mut subjects {
            eprintln!("{}", subject.line(&format!("round {round}")));
            stage.binary.clone_from(subject.beside.as_ref().unwrap_or(&own));
            subject.rounds.push(measure(stage)?);
        }
    }
    stage.binary = own;
    Ok(subjects)
}

/// One value of each round.
pub(super) fn column<T>(rounds: &[T], value: impl Fn(&T) -> f64) -> Vec<f64> {
    rounds.iter().map(value).collect()
}

/// Starts a synchronous Pointsman with these keys of `copy`. No answer can leave without the standby, and flatter a figure.
pub(super) fn start_protected(stage: &mut Stage, keys: &[&str]) -> Result<(), String> {
    let keys = [keys, &["synchronous: { timeout: 20s, without_standby: refuse }"]].concat().join(", ");
    stage.start_pointsman(&format!("{SYNCHRONOUS}, copy: {{ {keys} }}"))?;
    stage.wait_protected(true)
}

/// A percentile of sorted microseconds.
pub(super) fn millis(micros: &[u64], per_mille: usize) -> f64 {
    percentile(micros, per_mille).map_or(f64::NAN, |micros| Duration::from_micros(micros).as_secs_f64() * 1e3)
}

pub(super) fn pointsman_pids(stage: &Stage) -> Vec<u32> {
    stage.instances.iter().map(|instance| instance.process.id()).collect()
}

/// The ratio of two medians. `most` is its goal.
pub(super) fn ratio(line: &str, most: Option<f64>, own: &[f64], (name, other): (&str, &[f64])) -> Figure {
    let [own, other] = [own, other].map(|values| median(values).unwrap_or(f64::NAN));
    let measured = format!("{own:.2}, {name} {other:.2}: {:.3} ×", own / other);
    match most {
        Some(most) => Figure::new((line, &format!("at most {most} ×")), "", &measured, own / other <= most),
        None => Figure::without_goal(line, "", &measured),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::traffic::table::verdict;

    #[test]
    fn a_goal_needs_both_medians_and_their_ratio() {
        let is_reached =
            |other: &[f64]| verdict(&[ratio("", Some(0.5), &[1.0, 2.0, 90.0], ("", other))]).is_ok();
        assert_eq!([&[4.0][..], &[3.9], &[]].map(is_reached), [true, false, false]);
    }
}
