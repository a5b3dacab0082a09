//! The part `idle`: all the CPU time of Pointsman while it follows many partitions that get no records.

use std::time::{Duration, Instant};

use serde_json::json;

use super::measure::{Meter, pointsman_pids};
use super::options::Options;
use crate::drill::replication::stage::{REPLICATED, Stage};
use crate::drill::traffic::table::Figure;
use crate::kafka::ClusterSpec;

const PARTITIONS_PER_TOPIC: u16 = 200;
const MOST_PER_CENT: f64 = 5.0;
/// The copier keeps fetching a partition for so long after its last record.
const IDLE_AFTER: Duration = Duration::from_secs(30);

/// Replaces the drill's settings, with which brokers would walk all their logs several times a second.
pub(super) fn configure(spec: &mut ClusterSpec) {
    let properties = [("log.index.size.max.bytes", "4096"), ("broker.session.timeout.ms", "60000")];
    spec.properties = properties.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
    // A heap that grows needs full collections, which would count as pauses.
    spec.jvm_args.extend(["-Xms2g", "-Xmx2g", "-Xmn192m", "-XX:MetaspaceSize=256m"].map(str::to_owned));
}

pub(super) fn play(stage: &mut Stage, options: &Options, figures: &mut Vec<Figure>) -> Result<(), String> {
    let topics = create(stage, options.partitions)?;
    stage.start_pointsman(REPLICATED)?;
    topics.iter().try_for_each(|(topic, partitions)| stage.wait_end(1, topic, (*partitions).into()))?;
    stage.wait_copied(&topics.iter().map(|(topic, _)| topic.as_str()).collect::<Vec<_>>())?;
    std::thread::sleep(IDLE_AFTER);
    let (meter, start) = (Meter::start(&pointsman_pids(stage))?, Instant::now());
    std::thread::sleep(Duration::from_secs(options.seconds.into()));
    let (cpu, memory) = meter.read()?;
    let (share, line) =
        (100.0 * cpu / start.elapsed().as_secs_f64(), format!("{} idle partitions", options.partitions));
    figures.extend([
        Figure::new(
            (&format!("{line}: % of a core"), &format!("under {MOST_PER_CENT}")),
            "",
            &format!("{share:.1}"),
            share < MOST_PER_CENT,
        ),
        Figure::without_goal(&format!("{line}: peak resident memory, MiB"), "", &format!("{memory:.0}")),
    ]);
    Ok(())
}

/// Each partition gets one record, and one replica, which spares the brokers. Returns the topics with their numbers of partitions.
fn create(stage: &Stage, total: u16) -> Result<Vec<(String, u16)>, String> {
    let primary = &stage.clusters[0];
    let create = |first: u16| {
        let (topic, partitions) = (format!("idle-{first}"), PARTITIONS_PER_TOPIC.min(total - first));
        primary.create_topic(&topic, partitions.into(), 1, &[("min.insync.replicas", "1")])?;
        stage.jobs.run::<f64>("load", &primary.bootstrap(), &topic, json!({ "records": partitions }))?;
        Ok((topic, partitions))
    };
    (0..total).step_by(PARTITIONS_PER_TOPIC.into()).map(create).collect()
}
