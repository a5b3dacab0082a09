//! `--partitions`: topics that only make the clusters of a drill large.
//!
//! Each of their partitions has one replica and one record, so a switch has to give it a span.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::clients::java;
use crate::kafka::{Cluster, ClusterSpec, VERSION};
use crate::process;

const SOURCE: (&str, &str) = ("Filler.java", include_str!("../../clients/java/filler/Filler.java"));
const PREFIX: &str = "filler-";
/// The most partitions of a cluster. Each of three brokers then keeps 15,000 files open, and has 30,000 of the 65,530 memory maps that
/// Linux allows by default.
pub(super) const MOST: usize = 45_000;
/// How long killed brokers may take to recover their logs.
pub(super) const RECOVERY_LIMIT: Duration = Duration::from_secs(900);
/// How long a move may take. Brokers that are back first have to become the leaders of their partitions.
pub(super) const MOVE_LIMIT: Duration = Duration::from_secs(120);

/// Prepares brokers for thousands of partitions each.
pub(super) fn enlarge(spec: &mut ClusterSpec) {
    // A heap that grows needs full collections, and their pauses look like a failure.
    spec.jvm_args.extend(["-Xms1536m", "-Xmx1536m", "-Xmn192m", "-XX:MetaspaceSize=256m"].map(str::to_owned));
    let registration = RECOVERY_LIMIT.as_millis().to_string();
    spec.properties.push(("initial.broker.registration.timeout.ms".to_owned(), registration));
}

/// Creates so many partitions, and writes a record to each.
pub(crate) fn fill(cluster: &Cluster, partitions: usize) -> Result<(), String> {
    run("fill", cluster, partitions)
}

/// Waits until each of them has a leader again.
pub(super) fn wait_for_leaders(cluster: &Cluster, partitions: usize) -> Result<(), String> {
    run("wait", cluster, partitions)
}

fn run(mode: &str, cluster: &Cluster, partitions: usize) -> Result<(), String> {
    let mut command = java::program(java::CLIENTS, VERSION, "Filler", &[SOURCE])?.command();
    command.args([mode, &cluster.bootstrap(), PREFIX, &partitions.to_string()]);
    let (name, begun) = (cluster.name(), Instant::now());
    process::run(&format!("the filler topics of {name}"), &mut command)
        .map_err(|e| format!("{e}\nlast lines of its first broker:\n{}", cluster.log_tail(0, 10)))?;
    eprintln!(
        "{name}: {partitions} filler partitions are ready after {:.1} s",
        begun.elapsed().as_secs_f64()
    );
    Ok(())
}

/// Prints how much of the filler topics a switch has stored.
pub(super) fn print_state(file: &Path) {
    let state = std::fs::read_to_string(file).unwrap_or_default();
    eprintln!(
        "the state file has {} KiB, and spans of {} filler partitions",
        state.len() >> 10,
        switched(&state)
    );
}

/// The filler partitions with several spans. A state file has one line for the logs of each topic.
fn switched(state: &str) -> usize {
    let topics = state.lines().filter(|line| line.contains(PREFIX));
    topics.flat_map(|line| line.split(',')).filter(|log| log.contains(';')).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_filler_partitions_with_several_spans_count_as_switched() {
        let state = r#"
            "drill-0": "0:0:0:9;2000000:1:0:",
            "filler-0": "0:0:0:1;2000000:1:1:,0:1:0:,0:0:0:1;2000000:1:1:",
            "filler-0": "1,1,1""#;
        assert_eq!(switched(state), 2);
    }
}
