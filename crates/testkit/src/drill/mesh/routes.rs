//! Each client library produces to and consumes every topic, and the logs of the clusters show where its records went.

use super::super::trial::{EXACT, Trial, consumed, is_idempotent};
use super::stage::{CLUSTERS, PARTITIONS, Stage, TOPICS, UNROUTED, acknowledged};
use super::{LIMIT, print};
use crate::clients::{ClientKind, Event, Mode, install};

/// Returns the promises that did not hold. The trial of each topic gets its producers, whose records later consumers read too.
pub(super) fn run(
    stage: &Stage,
    clients: &[ClientKind],
    trials: &mut [Trial],
) -> Result<Vec<String>, String> {
    let mut faults = Vec::new();
    let listed = stage.kafka.admin()?.list_topics(&stage.place.bootstrap())?;
    if listed != TOPICS.map(|(topic, _)| topic) {
        faults.push(format!("the mesh lists the topics {listed:?}"));
    }
    for client in clients {
        match of_client(stage, *client, trials) {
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

fn of_client(stage: &Stage, client: ClientKind, trials: &mut [Trial]) -> Result<usize, String> {
    let program = install(client)?;
    let start = |mode, topic| stage.driver(&program, mode, client.name(), topic);
    let (unrouted, mut records) = (start(Mode::Produce, UNROUTED)?, 0);
    for ((topic, cluster), trial) in TOPICS.into_iter().zip(trials) {
        let (producer, consumer) = (start(Mode::Produce, topic)?, start(Mode::Consume, topic)?);
        let has_written = producer.wait(LIMIT, |events| {
            events.iter().filter(|e| matches!(e, Event::Ack { .. })).count() >= PARTITIONS as usize
        });
        let before = trial.acknowledged();
        trial.add_producer(consumer.client(), is_idempotent(client), &producer.finish(LIMIT));
        has_written?;
        // The verdict names what stays missing.
        let _ = consumer.wait(LIMIT, |events| trial.check_read(&consumed(events)).is_ok());
        let mut own = trial.clone();
        own.add_group(consumer.client(), &consumer.look(<[Event]>::to_vec));
        own.add_log(&format!("the log on {}", CLUSTERS[cluster]), stage.log(cluster, topic)?);
        own.judge(EXACT).into_result().map_err(|faults| format!("{topic}: {faults}"))?;
        records += trial.acknowledged() - before;
    }
    if acknowledged(&unrouted).is_empty() {
        Ok(records)
    } else {
        Err(format!("a record for {UNROUTED} was acknowledged"))
    }
}
