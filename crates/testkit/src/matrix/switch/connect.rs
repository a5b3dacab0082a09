//! Kafka Connect in distributed mode with exactly-once source tasks, over planned switches: its one task must keep running.
//!
//! A source counts, one record a transaction. Judged by what consumers of committed records find: no number is missing, none is there
//! twice, on either cluster.

use std::collections::HashMap;
use std::time::Duration;

use serde_json::json;

use super::run::Ground;
use crate::clients::connect::{Worker, create_internal_topics};
use crate::process::wait_for;

const GROUP: &str = "connect";
const CONNECTOR: &str = "counter";
const TOPIC: &str = "connect-records";
/// Switches by command, there and back and there.
const MOVES: [&str; 3] = ["secondary", "primary", "secondary"];
/// Longest wait for a step.
const LIMIT: Duration = Duration::from_secs(120);
/// Records that must come after each switch.
const MORE: usize = 50;

/// Runs it; returns how many records were committed, or the promise that did not hold.
pub(super) fn play(ground: &Ground) -> Result<usize, String> {
    let Ground { kafka, clusters, place, .. } = ground;
    for cluster in clusters {
        create_internal_topics(cluster, GROUP)?;
        cluster.create_topic(TOPIC, 1, cluster.size().min(3), &[])?;
        cluster.wait_in_sync(TOPIC, LIMIT)?;
    }
    let mut worker = Worker::start(kafka, &place.bootstrap(), &place.dir, GROUP, true)?;
    let outcome = over_switches(&mut worker, ground);
    outcome.map_err(|why| format!("Kafka Connect: {why}\n{}", worker.log_tail(30)))
}

fn over_switches(worker: &mut Worker, ground: &Ground) -> Result<usize, String> {
    worker.add(CONNECTOR, &json!({ "connector.class": "Counter", "tasks.max": "1", "topic": TOPIC }))?;
    let mut committed = goes_on(worker, ground, 0, "at the beginning")?;
    for cluster in MOVES {
        ground.place.switch(cluster)?;
        committed = goes_on(worker, ground, committed, &format!("on the {cluster}"))?;
    }
    Ok(committed)
}

/// Waits until more records are committed, each of them once, and returns how many there are.
fn goes_on(worker: &Worker, ground: &Ground, before: usize, when: &str) -> Result<usize, String> {
    let enough = || {
        worker.check_task(CONNECTOR)?;
        let found = committed(ground)?;
        if found.len() >= before + MORE { Ok(found) } else { Err(format!("{} records", found.len())) }
    };
    let found = wait_for(LIMIT, enough).map_err(|why| format!("it does not go on {when}: {why}"))?;
    let twice = found.values().filter(|copies| **copies > 1).count();
    let missing = (0..found.len()).find(|number| !found.contains_key(&format!("connect-{number}")));
    match (twice, missing) {
        (0, None) => Ok(found.len()),
        (0, Some(number)) => Err(format!("{when}: record {number} is missing")),
        _ => Err(format!("{when}: {twice} records are there more than once")),
    }
}

/// How often each record is committed, on both clusters together.
fn committed(ground: &Ground) -> Result<HashMap<String, usize>, String> {
    let mut found = HashMap::new();
    for cluster in &ground.clusters {
        for record in ground.kafka.admin()?.read_committed(&cluster.bootstrap(), TOPIC)? {
            *found.entry(record.value).or_default() += 1;
        }
    }
    Ok(found)
}
