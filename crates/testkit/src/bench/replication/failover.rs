//! The part `failover`: a producer's longest pause when the active cluster is killed.
//!
//! Each configuration gets new clusters, because Pointsman keeps copies of its state on them.

use serde_json::json;

use super::measure::ratio;
use super::options::Options;
use crate::drill::replication::Report;
use crate::drill::replication::stage::{REPLICATED, SYNCHRONOUS, Stage};
use crate::kafka::Release;

pub(super) const TOPIC: &str = "ticks";
pub(super) const ONE_LOG: &str = "positions: one_log, failover: { failback: manual, hold: 1s }";
/// The records before and after each failover.
const RECORDS: u64 = 200;

pub(super) fn run(options: &Options, report: &mut Report, is_synchronous: bool) {
    let (stage, mut without) = (|| Stage::start(&options.deployment, Release::Current, |_| ()), Vec::new());
    report.add(stage(), |stage, _| {
        without = pauses(stage, options.rounds, ONE_LOG)?;
        Ok(())
    });
    report.add(stage(), |stage, figures| {
        let with = pauses(stage, options.rounds, if is_synchronous { SYNCHRONOUS } else { REPLICATED })?;
        figures.push(ratio(
            if is_synchronous {
                "synchronous failover: a producer's pause, ms"
            } else {
                "failover: a producer's pause, ms"
            },
            Some(1.2),
            &with,
            ("without replication", &without),
        ));
        Ok(())
    });
}

/// The clusters take turns.
fn pauses(stage: &mut Stage, rounds: u16, keys: &str) -> Result<Vec<f64>, String> {
    (0..2).try_for_each(|cluster| stage.create_topic(cluster, TOPIC, 1, &[]))?;
    stage.start_pointsman(keys)?;
    let (brokers, mut pauses) = (stage.brokers(), Vec::new());
    for round in 0..usize::from(rounds) {
        let (active, standby) = (round % 2, 1 - round % 2);
        if round > 0 {
            stage.clusters[standby].restart(&brokers)?;
            stage.clusters[standby].wait_ready()?;
            stage.clusters[standby].wait_in_sync(TOPIC, stage.patience)?;
        }
        warm_up(stage, standby, round)?;
        stage.wait_quorum()?;
        if keys != ONE_LOG {
            stage.wait_copied(&[TOPIC])?;
        }
        if keys == SYNCHRONOUS {
            stage.wait_protected(true)?;
        }
        pauses.push(pause(stage, active, |stage| stage.clusters[active].kill(&brokers))?);
    }
    Ok(pauses)
}

/// A broker's first write is slow. Without this only the standby of the copy would have had one.
fn warm_up(stage: &Stage, standby: usize, round: usize) -> Result<(), String> {
    let (topic, bootstrap) = (format!("warm-up-{round}"), stage.clusters[standby].bootstrap());
    stage.create_topic(standby, &topic, stage.brokers().len(), &[])?;
    stage.jobs.run::<f64>("load", &bootstrap, &topic, json!({ "records": RECORDS }))?;
    stage.kafka.admin()?.delete_topic(&bootstrap, &topic)
}

pub(super) fn pause(stage: &mut Stage, active: usize, fail: impl FnOnce(&mut Stage)) -> Result<f64, String> {
    let producer = stage.jobs.begin("silence", &stage.bootstrap(), TOPIC, json!({}))?;
    let wait_records = |stage: &Stage, on| stage.wait_end(on, TOPIC, stage.end(on, TOPIC)? + RECORDS);
    wait_records(stage, active)?;
    fail(stage);
    wait_records(stage, 1 - active)?;
    stage.jobs.stop(&producer)?;
    // Not before: the status of many partitions would take CPU time from the failover.
    stage.wait_active(1 - active)?;
    Ok(stage.jobs.finish::<f64>(&producer)? * 1e3)
}
