//! The check `kills`. Producers write directly to the primary, so that the copier has a backlog after each kill.
//!
//! Their timestamps are a week old. So the brokers forget the copier's producer state five times a second, and recognise no resent batch.

use std::time::Duration;

use serde_json::json;

use super::jobs::Writing;
use super::stage::{NAMES, Stage};
use super::{plant, switches};
use crate::drill::traffic::table::Figure;
use crate::rng::Rng;

const TOPIC: &str = "kills";
const WEEK_MS: u64 = 7 * 24 * 3600 * 1000;
/// A restart of the only broker must not cause a failover.
const KEYS: &str = "replication: asynchronous, failover: { automatic: false, failback: manual }";
/// A restart of a broker costs seconds, so only every so many kills have one.
const KILLS_PER_RESTART: usize = 25;

pub(super) fn play(stage: &mut Stage, kills: usize, figures: &mut Vec<Figure>) -> Result<(), String> {
    stage.create_topic(0, TOPIC, 6, &[("retention.ms", "-1")])?;
    let (marked, primary) = (plant::prepare(stage)?, stage.clusters[0].bootstrap());
    stage.start_pointsman(KEYS)?;
    let old = Writing { age_ms: WEEK_MS, pause_ms: 1000, ..Writing::transactions(u32::MAX) };
    let mut writers = stage.jobs.begin_writers(&primary, TOPIC, old)?;
    writers.push(stage.jobs.begin_writer(
        &primary,
        TOPIC,
        Writing { transacts: false, pause_ms: 100, ..old },
        "none",
    )?);
    let (mut rng, mut changes) = (Rng::new(1), 0);
    stage.wait_end(1, TOPIC, 1)?;
    for number in 1..=kills {
        eprintln!("kills: {number} of {kills}");
        if stage.brokers().len() > 1 {
            changes += elect(stage)?;
        } else if number.is_multiple_of(KILLS_PER_RESTART) {
            changes += restart_brokers(stage)?;
        }
        kill(stage, &mut rng)?;
    }
    stage.poll(|| {
        match stage.jobs.run("producers", &stage.clusters[1].bootstrap(), TOPIC, json!({}))? {
            0_usize => Ok(()),
            count => Err(format!("the standby remembers {count} producers, expected their state to expire")),
        }
    })?;
    writers.iter().try_for_each(|writer| stage.jobs.stop(writer))?;
    let records = stage.jobs.written(&writers)?.len();
    let measured = format!("{kills} kills, {changes} leader changes or broker restarts, {records} records");
    figures.push(Figure::without_goal("kills: during the copy", "", &measured));
    stage.wait_copied(&[TOPIC])?;
    figures.push(plant::check(stage, &marked)?);
    switches::there_and_back(stage, TOPIC, figures)
}

/// Kills an instance as soon as the copy grows. It asks without a pause, so that further batches are likely to be in flight.
fn kill(stage: &mut Stage, rng: &mut Rng) -> Result<(), String> {
    let before = stage.poll(|| stage.end(1, TOPIC))?;
    crate::process::wait_for(stage.patience, || {
        (stage.end(1, TOPIC)? > before)
            .then_some(())
            .ok_or_else(|| format!("the copy stays at {before} offsets"))
    })?;
    std::thread::sleep(Duration::from_millis(rng.below(10) as u64));
    let chosen = rng.below(stage.instances.len());
    stage.instances[chosen].process.kill();
    stage.instances[chosen].restart()?;
    stage.wait_active(0)
}

fn elect(stage: &Stage) -> Result<usize, String> {
    let on = |cluster: usize| {
        stage.poll(|| {
            match stage.jobs.run("elect", &stage.clusters[cluster].bootstrap(), TOPIC, json!({}))? {
                0_usize => Err(format!("no leader has changed on the {}", NAMES[cluster])),
                changes => Ok(changes),
            }
        })
    };
    Ok(on(0)? + on(1)?)
}

/// The standby comes first, while there is something to copy.
fn restart_brokers(stage: &mut Stage) -> Result<usize, String> {
    for cluster in stage.clusters.iter_mut().rev() {
        cluster.restart(&[0])?;
        cluster.wait_ready()?;
    }
    Ok(stage.clusters.len())
}
