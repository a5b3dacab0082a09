//! The part `produce`: the CPU time of Pointsman while a producer writes through it, with and without a copy.

use serde_json::json;

use super::beside;
use super::measure::{Meter, column, in_turns, pointsman_pids, ratio, start_protected};
use super::options::Options;
use crate::drill::replication::Report;
use crate::drill::replication::stage::{REPLICATED, Stage};
use crate::kafka::Release;

const COPIED: &str = "copied";
const EXCLUDED: &str = "excluded";
const PARTITIONS: usize = 24;
const VARIANTS: [(&str, Variant); 3] = [
    ("not copied", Variant::NotCopied),
    ("asynchronous", Variant::Asynchronous),
    ("synchronous", Variant::Synchronous),
];
/// The lines of a variant, each with the goal for its ratio to "not copied".
const LINES: [(&str, Option<f64>); 3] =
    [("CPU seconds per GB", Some(2.0)), ("MB/s", None), ("peak resident memory, MiB", None)];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Variant {
    NotCopied,
    Asynchronous,
    Synchronous,
}

pub(super) fn run(options: &Options, report: &mut Report) {
    report.add(Stage::start(&options.deployment, Release::Current, beside::configure), |stage, figures| {
        // A whole round fits, also if the copier does not keep up.
        let retention = (usize::from(options.megabytes) * 1_200_000 / PARTITIONS).to_string();
        for (cluster, topic) in [(0, COPIED), (0, EXCLUDED), (1, EXCLUDED)] {
            stage.create_topic(cluster, topic, PARTITIONS, &[("retention.bytes", &retention)])?;
        }
        eprintln!("produce: warm-up");
        measure(stage, beside::WARM_UP_MEGABYTES, Variant::NotCopied)?;
        measure(stage, options.megabytes, Variant::Asynchronous)?;
        let subjects = in_turns(stage, options, |stage| {
            let variants = VARIANTS.iter().map(|(name, variant)| {
                measure(stage, options.megabytes, *variant)
                    .inspect(|values| eprintln!("produce, {name}: s/GB, MB/s and MiB {values:.2?}"))
            });
            variants.collect::<Result<Vec<_>, _>>()
        })?;
        for subject in subjects {
            for (variant, (name, _)) in VARIANTS.iter().enumerate().skip(1) {
                figures.extend(LINES.iter().enumerate().map(|(at, (line, most))| {
                    let [own, other] = [variant, 0].map(|of| column(&subject.rounds, |round| round[of][at]));
                    let line = subject.line(&format!("produce, {name}: {line}"));
                    ratio(&line, subject.goal(*most), &own, (VARIANTS[0].0, &other))
                }));
            }
        }
        Ok(())
    });
}

/// Returns the values of [`LINES`]. The CPU time counts until the standby has everything.
fn measure(stage: &mut Stage, megabytes: u16, variant: Variant) -> Result<[f64; 3], String> {
    let exclude = format!("exclude: {EXCLUDED}");
    match variant {
        Variant::Synchronous => start_protected(stage, &[&exclude])?,
        _ => stage.start_pointsman(&format!("{REPLICATED}, copy: {{ {exclude} }}"))?,
    }
    stage.wait_copied(&[COPIED])?;
    let (last_cluster, topic) = if variant == Variant::NotCopied { (0, EXCLUDED) } else { (1, COPIED) };
    let (records, before) = (u64::from(megabytes) * 1000, stage.end(last_cluster, topic)?);
    let meter = Meter::start(&pointsman_pids(stage))?;
    let seconds: f64 = stage.jobs.run("bulk", &stage.bootstrap(), topic, json!({ "records": records }))?;
    stage.wait_end(last_cluster, topic, before + records)?;
    let ((cpu, memory), megabytes) = (meter.read()?, f64::from(megabytes));
    Ok([cpu / megabytes * 1e3, megabytes / seconds, memory])
}
