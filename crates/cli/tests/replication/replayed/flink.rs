//! Flink, Streams and three transforming producers on Apache Kafka and a fleet with peers. `POINTSMAN_ROUNDS` says how many clusters are destroyed.

use super::*;
use pointsman_testkit::{
    clients,
    process::{Process, run_dir},
};
use std::fs;

const TOPIC: &str = "numbers";
const PARTITIONS: usize = 3;

/// Waits until more than `known` numbers are committed, each once and in order. Returns their count.
fn until_more(world: &World, job: &mut Process, known: usize) -> usize {
    until(|| {
        assert!(job.is_alive(), "the job has failed");
        let mut count = usize::MAX;
        for (index, first) in (0..).zip(0..PARTITIONS) {
            let numbers = committed(world, (TOPIC, index))?;
            let wrong =
                (first..).step_by(PARTITIONS).zip(&numbers).find(|(due, found)| due.to_string() != **found);
            assert_eq!(wrong, None);
            count = count.min(numbers.len() * PARTITIONS);
        }
        (count > known).then_some(count).ok_or_else(|| format!("only {count} are committed"))
    })
}

/// Up to the transaction that is open.
fn committed(world: &World, partition: Partition<'_>) -> Result<Vec<String>, String> {
    let (mut next, mut values) = (0, Vec::new());
    loop {
        let fetched = world.client.fetch(partition, next)?;
        let batches = fetched.batches().expect("batches");
        for batch in batches.iter().filter(|batch| batch.is_committed) {
            let decoded =
                pointsman_sandbox::client::batch::decode(&fetched.records.slice_ref(batch.bytes), next);
            let all = decoded.expect("records").records.into_iter().filter_map(|stored| stored.record.value);
            values.extend(all.map(|value| String::from_utf8_lossy(&value).into_owned()));
        }
        match batches.last() {
            Some(last) => next = last.end(),
            None => return Ok(values),
        }
    }
}

/// Waits until all that is written now is committed.
fn until_committed(world: &World, job: &mut Process) -> usize {
    (0..3).fold(0, |known, _| until_more(world, job, known))
}

/// Waits until both applications have processed all that `input` has now, each number once. Returns their count.
fn until_transformed(world: &World, program: &mut Process) -> usize {
    let all = |topic| {
        (0..3)
            .map(|index| committed(world, (topic, index)))
            .collect::<Result<Vec<_>, _>>()
            .map(|all| all.concat())
    };
    let count = until(|| all("input")).len().max(30);
    until(|| {
        assert!(program.is_alive(), "an application has failed");
        for topic in ["copied", "counted"] {
            let values = all(topic)?;
            let distinct =
                std::collections::BTreeSet::from_iter(values.iter().map(|value| value.split(':').next()));
            assert_eq!(distinct.len(), values.len(), "{topic} has duplicates");
            let values = std::collections::BTreeSet::from_iter(values);
            let due = |number: usize| {
                if topic == "copied" {
                    number.to_string()
                } else {
                    format!("{number}:{}", number / PARTITIONS + 1)
                }
            };
            (0..count)
                .map(due)
                .find(|due| !values.contains(due))
                .map_or(Ok(()), |due| Err(format!("{topic} lacks {due}")))?;
        }
        Ok(count)
    })
}

#[test]
#[ignore = "needs Apache Kafka and Flink"]
fn applications_stay_exactly_once_over_switches_and_destroyed_clusters() {
    let test = "applications_stay_exactly_once_over_switches_and_destroyed_clusters";
    let Some((kafka, etcd)) = kafka_or_skip(test).zip(etcd_or_skip(test)) else { return };
    let (mut flink, brake) = (clients::flink().expect("Flink").command(), run_dir().join("brake"));
    let mut transforms = clients::transforms().expect("Streams").command();
    let spec = |name| {
        let mut spec = ClusterSpec::new(name, 3);
        // Kafka's default. Without it the first member that joins again takes the partitions of the others.
        spec.properties.push(("group.initial.rebalance.delay.ms".into(), "3000".into()));
        spec
    };
    let mut clusters =
        ["primary", "secondary"].map(|name| Cluster::start(&kafka, spec(name)).expect("a cluster"));
    let mut world = World::on(&clusters.each_ref().map(|cluster| cluster.address(0))).journaled();
    for topic in [TOPIC, "input", "copied", "counted"] {
        clusters[PRIMARY].create_topic(topic, 3, 3, &[]).expect("a topic");
    }
    world.add_peers(&etcd);
    world.until_in_step();
    let job = &mut Process::spawn("Flink", flink.arg(world.address().to_string()).arg(TOPIC).arg(&brake))
        .expect("a job");
    until_more(&world, job, 0);
    transforms.arg(world.address().to_string()).arg(run_dir().join("streams"));
    let others = &mut Process::spawn("Transforms", &mut transforms).expect("a program");
    until_transformed(&world, others);
    for round in 0..std::env::var("POINTSMAN_ROUNDS").map_or(2, |rounds| rounds.parse().expect("a number")) {
        world.until_protected(true);
        world.switch(SECONDARY);
        world.until_protected(true);
        until_transformed(&world, others);
        if round % 2 == 0 {
            fs::write(&brake, "").expect("a file");
            until_eq(|| fs::read_to_string(&brake).unwrap_or_default(), &"flushed");
        }
        clusters[SECONDARY].kill(&[0, 1, 2]);
        world.until_active(PRIMARY);
        drop(fs::remove_file(&brake));
        clusters[SECONDARY].replace().expect("an empty cluster");
        println!(
            "round {round}: {} numbers of Flink, {} of the others",
            until_committed(&world, job),
            until_transformed(&world, others)
        );
    }
    assert!(world.instances.iter().all(|instance| !instance.log().contains("no longer in sync")));
}
