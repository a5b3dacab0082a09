//! Each client library produces to and consumes every topic, and the logs of the clusters show where its records went.

use super::stage::{CLUSTERS, PARTITIONS, Stage, TOPICS, UNROUTED, acknowledged, errors, unread};
use super::{LIMIT, print};
use crate::clients::{ClientKind, Event, Mode, install};

/// Returns the promises that did not hold.
pub(super) fn run(stage: &Stage, clients: &[ClientKind]) -> Result<Vec<String>, String> {
    let mut faults = Vec::new();
    let listed = stage.kafka.admin()?.list_topics(&stage.place.bootstrap())?;
    if listed != TOPICS.map(|(topic, _)| topic) {
        faults.push(format!("the mesh lists the topics {listed:?}"));
    }
    for client in clients {
        match of_client(stage, *client) {
            Ok(records) => print(&format!(
                "{}: {records} records of 5 topics are on their clusters, and were read",
                client.name()
            ))?,
            Err(fault) => faults.push(format!("{}: {fault}", client.name())),
        }
    }
    for (number, cluster) in stage.clusters.iter().enumerate() {
        let foreign = TOPICS.iter().filter(|(_, own)| *own != number).map(|(topic, _)| *topic);
        for topic in foreign.chain([UNROUTED]) {
            if let records @ 1.. =
                stage.kafka.admin()?.end_offsets(&cluster.bootstrap(), topic)?.iter().sum::<u64>()
            {
                faults.push(format!("{records} records of {topic} are on {}", cluster.name()));
            }
        }
    }
    Ok(faults)
}

fn of_client(stage: &Stage, client: ClientKind) -> Result<usize, String> {
    let program = install(client)?;
    let start = |mode, topic| stage.driver(&program, mode, client.name(), topic);
    let (unrouted, mut records) = (start(Mode::Produce, UNROUTED)?, 0);
    for (topic, cluster) in TOPICS {
        let (producer, consumer) = (start(Mode::Produce, topic)?, start(Mode::Consume, topic)?);
        producer.wait(LIMIT, |events| {
            events.iter().filter(|e| matches!(e, Event::Ack { .. })).count() >= PARTITIONS as usize
        })?;
        let values: Vec<String> = acknowledged(&producer).into_iter().map(|(_, value)| value).collect();
        consumer.wait(LIMIT, |events| unread(events, &values).is_empty())?;
        let log = stage.log(cluster, topic)?;
        if let Some(value) = values.iter().find(|value| !log.contains(*value)) {
            return Err(format!("{value} is not on {}", CLUSTERS[cluster]));
        }
        if let Some(error) = producer.look(errors).pop().or(consumer.look(errors).pop()) {
            return Err(format!("{topic}: {error}"));
        }
        records += values.len();
    }
    if acknowledged(&unrouted).is_empty() {
        Ok(records)
    } else {
        Err(format!("a record for {UNROUTED} was acknowledged"))
    }
}
