//! The part `synchronous`: what the wait for the standby costs producers. A direct Produce to the standby passes the same relay as the copy.

use std::time::Duration;

use serde_json::json;

use super::beside;
use super::distance::{behind_relays, start_relays};
use super::measure::{millis, ratio};
use super::options::Options;
use crate::bench::stats::median;
use crate::drill::replication::Report;
use crate::drill::replication::stage::{REPLICATED, SYNCHRONOUS, Stage};
use crate::drill::traffic::table::Figure;

const WAITING: &str = "waiting";
/// It is copied, and no answer waits for that.
const OTHER: &str = "other";
/// It is not copied.
const DIRECT: &str = "direct";
const ROUND_TRIPS_MS: [u64; 3] = [0, 2, 50];
const PRODUCERS: u32 = 16;

/// Each round's milliseconds for [`WAITING`] and for [`OTHER`], and its MB/s.
type Samples = [Vec<f64>; 3];

pub(super) fn run(options: &Options, report: &mut Report) {
    report.add(behind_relays(options, 1..2, beside::configure), |stage, figures| {
        let retention = (usize::from(options.megabytes) * 250_000).to_string();
        for (cluster, topic) in [(0, WAITING), (0, OTHER), (0, DIRECT), (1, DIRECT)] {
            stage.create_topic(cluster, topic, 4, &[("retention.bytes", &retention)])?;
        }
        for ms in ROUND_TRIPS_MS {
            let _relays =
                start_relays(stage, 1, Duration::from_millis(ms) / 2).map_err(|e| format!("relay: {e}"))?;
            figures.extend(compare(stage, options, ms)?);
            stage.stop_pointsman()?;
        }
        Ok(())
    });
}

fn compare(stage: &mut Stage, options: &Options, ms: u64) -> Result<[Figure; 3], String> {
    let (mut direct, mut with, mut without) = (Vec::new(), Samples::default(), Samples::default());
    if ms == ROUND_TRIPS_MS[0] {
        eprintln!("synchronous: warm-up");
        measure(stage, options, true, &mut Samples::default())?;
    }
    for round in 1..=options.rounds {
        eprintln!("synchronous: round trip of {ms} ms, round {round}");
        measure(stage, options, false, &mut without)?;
        measure(stage, options, true, &mut with)?;
        let each = stage.servers.iter().map(|servers| p50(stage, options, &servers[0].to_string(), DIRECT));
        direct.push(each.sum::<Result<f64, _>>()?);
    }
    let line = |what| format!("synchronous, round trip of {ms} ms: {what}");
    let [own, other] = [&with[2], &without[2]].map(|all| median(all).unwrap_or(f64::NAN));
    let (rate, measured) =
        (line("MB/s of 16 producers"), format!("{own:.1}, asynchronous {other:.1}: {:.3} ×", own / other));
    Ok([
        ratio(&line("acknowledgement p50, ms"), Some(1.15), &with[0], ("direct to both", &direct)),
        ratio(&line("p50 of another topic, ms"), Some(1.05), &with[1], ("asynchronous", &without[1])),
        match ms {
            2 => Figure::new((&rate, "at least 0.8 ×"), "", &measured, own / other >= 0.8),
            _ => Figure::without_goal(&rate, "", &measured),
        },
    ])
}

fn measure(
    stage: &mut Stage,
    options: &Options,
    is_synchronous: bool,
    [waiting, other, rates]: &mut Samples,
) -> Result<(), String> {
    if is_synchronous {
        // No acknowledgement can leave without the standby, and flatter the figures.
        let keys = format!("topics: {WAITING}, timeout: 20s, without_standby: refuse");
        stage.start_pointsman(&format!(
            "{SYNCHRONOUS}, copy: {{ exclude: {DIRECT}, synchronous: {{ {keys} }} }}"
        ))?;
        stage.wait_protected(true)?;
        waiting.push(p50(stage, options, &stage.bootstrap(), WAITING)?);
    } else {
        stage.start_pointsman(&format!("{REPLICATED}, copy: {{ exclude: {DIRECT} }}"))?;
    }
    other.push(p50(stage, options, &stage.bootstrap(), OTHER)?);
    let load = json!({ "records": u32::from(options.megabytes) * 1000 / PRODUCERS, "batch_bytes": 16 << 10 });
    let jobs = Vec::from_iter(
        (0..PRODUCERS).map(|_| stage.jobs.begin("load", &stage.bootstrap(), WAITING, load.clone())),
    );
    let seconds = jobs
        .into_iter()
        .try_fold(0.0, |most, job| stage.jobs.finish(&job?).map(|own| f64::max(most, own)))?;
    rates.push(f64::from(options.megabytes) / seconds);
    stage.wait_copied(&[WAITING, OTHER])
}

fn p50(stage: &Stage, options: &Options, bootstrap: &str, topic: &str) -> Result<f64, String> {
    let mut micros: Vec<u64> =
        stage.jobs.run("acknowledgements", bootstrap, topic, json!({ "seconds": options.seconds }))?;
    micros.sort_unstable();
    Ok(millis(&micros, 500))
}
