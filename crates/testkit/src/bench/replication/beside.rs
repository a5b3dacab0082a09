//! The parts `cost` and `delay`. Both replicators get the same load on the same clusters. MirrorMaker comes second, when the brokers are warmest.

use std::collections::BTreeMap;

use serde_json::json;

use super::measure::{Delays, Meter, pointsman_pids, ratio};
use super::mirrormaker;
use super::options::{Options, Part};
use crate::drill::replication::stage::{REPLICATED, Stage};
use crate::drill::traffic::table::Figure;
use crate::kafka::ClusterSpec;

const COPIED: &str = "copied";
const MIRRORED: &str = "mirrored";
const PARTITIONS: usize = 4;
/// The producer's `batch.size`: its default, and a tuned one.
const BATCH_KIB: [u32; 2] = [16, 256];
/// What a replicator copies before it is measured, so that the JVMs have compiled their hot paths.
pub(super) const WARM_UP_MEGABYTES: u16 = 500;

/// For each line of the table its goal, and the value of each round.
type Samples = BTreeMap<String, (Option<f64>, Vec<f64>)>;

struct Subject<'a> {
    stage: &'a Stage,
    topic: &'a str,
    pids: Vec<u32>,
    samples: Samples,
}

/// The logs are in memory, so old segments have to go soon.
pub(super) fn configure(spec: &mut ClusterSpec) {
    let properties = [
        ("log.segment.bytes", "16777216"),
        ("log.retention.check.interval.ms", "1000"),
        ("log.initial.task.delay.ms", "1000"),
        ("log.segment.delete.delay.ms", "1000"),
    ];
    spec.properties.extend(properties.map(|(key, value)| (key.to_owned(), value.to_owned())));
}

pub(super) fn play(stage: &mut Stage, options: &Options, figures: &mut Vec<Figure>) -> Result<(), String> {
    // A whole round fits, also if a replicator does not keep up. Records compress to little more than half.
    let retention = (usize::from(options.megabytes) * 700_000 / PARTITIONS).to_string();
    let configs = [("retention.bytes", &*retention)];
    stage.create_topic(0, COPIED, PARTITIONS, &configs)?;
    stage.start_pointsman(REPLICATED)?;
    stage.wait_copied(&[COPIED])?;
    let own = Subject::measure(stage, COPIED, pointsman_pids(stage), options)?;
    stage.stop_pointsman()?;
    for (index, cluster) in stage.clusters.iter().enumerate() {
        stage.kafka.admin()?.delete_topic(&cluster.bootstrap(), COPIED)?;
        stage.create_topic(index, MIRRORED, PARTITIONS, &configs)?;
    }
    let mirrormaker = mirrormaker::start(stage, MIRRORED)?;
    let other = Subject::measure(stage, MIRRORED, vec![mirrormaker.id()], options)?;
    figures.extend(
        own.iter().map(|(line, (most, own))| ratio(line, *most, own, ("MirrorMaker 2", &other[line].1))),
    );
    Ok(())
}

impl<'a> Subject<'a> {
    fn measure(
        stage: &'a Stage,
        topic: &'a str,
        pids: Vec<u32>,
        options: &Options,
    ) -> Result<Samples, String> {
        let mut subject = Self { stage, topic, pids, samples: Samples::new() };
        eprintln!("{topic}: warm-up");
        for _ in 0..WARM_UP_MEGABYTES.div_ceil(options.megabytes) {
            subject.cost(options.megabytes, BATCH_KIB[0])?;
        }
        if options.has(Part::Delay) {
            subject.delay(options.seconds)?;
        }
        subject.samples.clear();
        for round in 1..=options.rounds {
            eprintln!("{topic}: round {round}");
            if options.has(Part::Cost) {
                BATCH_KIB.into_iter().try_for_each(|kib| subject.cost(options.megabytes, kib))?;
            }
            if options.has(Part::Delay) {
                subject.delay(options.seconds)?;
            }
        }
        Ok(subject.samples)
    }

    fn cost(&mut self, megabytes: u16, kib: u32) -> Result<(), String> {
        let Self { stage, topic, .. } = *self;
        let brokers: Vec<u32> =
            stage.brokers().into_iter().filter_map(|at| stage.clusters[1].pid(at)).collect();
        let (records, before) = (u64::from(megabytes) * 1000, stage.end(1, topic)?);
        let (own, target) = (Meter::start(&self.pids)?, Meter::start(&brokers)?);
        let load = json!({ "records": records, "batch_bytes": kib << 10 });
        stage.jobs.run::<f64>("load", &stage.clusters[0].bootstrap(), topic, load)?;
        stage.wait_end(1, topic, before + records)?;
        let ((cpu, memory), (target, _), gigabytes) =
            (own.read()?, target.read()?, f64::from(megabytes) / 1e3);
        for (line, most, value) in [
            ("CPU seconds per GB", 0.1, cpu / gigabytes),
            ("peak resident memory, MiB", 0.1, memory),
            ("the target's CPU seconds per GB", 1.2, target / gigabytes),
        ] {
            self.note(format!("batches of {kib} KiB: {line}"), Some(most), value);
        }
        Ok(())
    }

    fn delay(&mut self, seconds: u16) -> Result<(), String> {
        let delays = Delays::measure(self.stage, self.topic, seconds, BATCH_KIB[0] << 10)?;
        self.note("delay p50, ms".to_owned(), None, delays.millis(500));
        self.note("delay p99, ms".to_owned(), Some(0.5), delays.millis(990));
        Ok(())
    }

    fn note(&mut self, line: String, most: Option<f64>, value: f64) {
        self.samples.entry(line).or_insert((most, Vec::new())).1.push(value);
    }
}
