//! The parts `size` and `size-copy`: a producer's pause at a failover, with and without many idle partitions beside its own.
//!
//! A cluster fails by losing its relays. A killed broker would need minutes to load its logs again.

use std::time::Duration;

use serde_json::json;

use super::distance::{behind_relays, start_relays};
use super::failover::{ONE_LOG, TOPIC, pause};
use super::measure::ratio;
use super::{idle, options::Options};
use crate::drill::filler;
use crate::drill::replication::{Report, stage::Stage};

const USED: usize = 20;
/// Unmeasured failovers: one to each cluster.
const WARM_UP: usize = 2;

pub(super) fn run(options: &Options, report: &mut Report, keys: &str) {
    report.add(behind_relays(options, 0..2, idle::configure), |stage, figures| {
        let (holders, mode) = if keys == ONE_LOG { (2, "one log") } else { (1, "replication") };
        (0..holders).try_for_each(|cluster| stage.create_topic(cluster, TOPIC, USED, &[]))?;
        let few = pauses(stage, options, keys)?;
        for cluster in &stage.clusters[..holders] {
            filler::fill(cluster, options.partitions.into())?;
        }
        let many = pauses(stage, options, keys)?;
        let line = format!("failover with {mode} and {} partitions: pause, ms", options.partitions);
        figures.push(ratio(&line, Some(1.5), &many, (&format!("with {USED}"), &few)));
        Ok(())
    });
}

/// A round has a failover in each direction.
fn pauses(stage: &mut Stage, options: &Options, keys: &str) -> Result<Vec<f64>, String> {
    let connect = |stage: &Stage, cluster| {
        start_relays(stage, cluster, Duration::ZERO).map(Some).map_err(|e| format!("relay: {e}"))
    };
    let (mut relays, mut pauses) = ([connect(stage, 0)?, connect(stage, 1)?], Vec::new());
    stage.start_pointsman(keys)?;
    for active in (0..2).cycle().take(WARM_UP + 2 * usize::from(options.rounds)) {
        stage.jobs.run::<f64>("load", &stage.bootstrap(), TOPIC, json!({ "records": USED }))?;
        if keys != ONE_LOG {
            stage.wait_copied(&[TOPIC])?;
        }
        pauses.push(pause(stage, active, |_| relays[active] = None)?);
        relays[active] = connect(stage, active)?;
        stage.wait_quorum()?;
    }
    stage.stop_pointsman()?;
    eprintln!("pauses in ms, with the warm-up: {pauses:.0?}");
    Ok(pauses.split_off(WARM_UP))
}
