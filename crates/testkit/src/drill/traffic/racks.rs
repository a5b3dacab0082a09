//! `--racks`: consumers read from the follower in their zone, and go on without an error when it is killed.

use super::{DEADLINE, Figure, Options, beyond, command, counts, errors, start};
use crate::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, Program},
    kafka::{Cluster, ClusterSpec, Kafka},
    pointsman::Place,
};
use std::time::Duration;

const TOPIC: &str = "racks";
const RECORDS: u32 = 600;

pub(super) fn play(
    options: &Options,
    place: &Place,
    programs: &[Program],
) -> Result<Vec<Vec<Figure>>, String> {
    let (kafka, mut spec) = (Kafka::install()?, ClusterSpec::new(TOPIC, 3));
    let selector = ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
    spec.properties =
        [selector, ("broker.rack", "rack-{broker}")].map(|(key, value)| (key.into(), value.into())).into();
    let mut cluster = Cluster::start(&kafka, spec)?;
    cluster.create_topic(TOPIC, 1, 3, &[])?;
    cluster.wait_in_sync(TOPIC, DEADLINE)?;
    let leader =
        kafka.admin()?.describe_topic(&cluster.bootstrap(), TOPIC)?.first().map(|partition| partition.leader);
    let followers: Vec<usize> =
        (0..3).filter(|broker| i32::try_from(cluster.node_id(*broker)).ok() != leader).collect();
    let [by_address, by_setting] = [followers[0], followers[1]].map(|broker| format!("rack-{broker}"));
    // The limit keeps consumers behind: new records would wait until the dead follower has left the in-sync replicas.
    let keys = format!(
        "    near_reads: true\n    zones: {{ {by_address}: [127.0.0.0/8] }}\n    limits: [{{ client_id: '*', fetch: 100kB/s }}]\n"
    );
    let _pointsman = start(place, &cluster, &keys)?;
    let spec = |mode, name| DriverSpec {
        partitions: 1,
        key_bytes: 10_000,
        ..DriverSpec::new(mode, name, &place.bootstrap(), TOPIC)
    };
    beyond(&Driver::start(&Program::Java(kafka), &spec(Mode::Produce, "writer"))?, RECORDS)?;
    let mut consumers = Vec::new();
    for (kind, program) in options.clients.iter().zip(programs) {
        let (mut reads, mut rack) = (spec(Mode::Consume, kind.name()), &by_address);
        if *kind == ClientKind::Librdkafka {
            rack = &by_setting;
            reads.settings.insert("client.rack".into(), rack.clone());
        }
        consumers.push((Driver::start(program, &reads)?, rack));
    }
    consumers.iter().try_for_each(|(consumer, _)| beyond(consumer, RECORDS / 10))?;
    let shares = consumers.iter().map(|(consumer, rack)| share(place, consumer.client(), rack));
    let shares = shares.collect::<Result<Vec<_>, _>>()?;
    let before: Vec<u32> = consumers.iter().map(|(consumer, _)| counts(consumer)[0]).collect();
    cluster.kill(&followers[..1]);
    let judged = consumers.iter().zip(shares).zip(before).map(|(((consumer, _), share), before)| {
        beyond(consumer, (before + RECORDS / 10).min(RECORDS))?;
        let time = |event: &Event| if let Event::Rec { t, .. } = event { Some(*t) } else { None };
        let times: Vec<u64> =
            consumer.look(|events| events.iter().filter_map(time).skip(before as usize - 1).collect());
        let gap = Duration::from_nanos(
            times.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or(0),
        );
        let errors = errors(consumer);
        Ok(vec![
            ("usage: read in its own rack, %", share.to_string(), share >= 95),
            // The limit alone causes gaps of half a second.
            (
                "follower killed: longest gap, s",
                format!("{:.1}", gap.as_secs_f64()),
                gap.as_millis() <= 1_500,
            ),
            ("application errors", errors.first().map_or("0", String::as_str).to_owned(), errors.is_empty()),
        ])
    });
    judged.collect()
}

/// The percentage of a client's bytes that came from a rack.
fn share(place: &Place, client: &str, rack: &str) -> Result<u64, String> {
    let usage = command(place, &format!("usage --json --by broker_zone --client-id {client}"))?;
    let usage: serde_json::Value = serde_json::from_str(&usage).map_err(|e| e.to_string())?;
    let rows = || usage["rows"].as_array().into_iter().flatten();
    let own: u64 =
        rows().filter(|row| row["broker_zone"] == rack).filter_map(|row| row["bytes_out"].as_u64()).sum();
    Ok(100 * own / rows().filter_map(|row| row["bytes_out"].as_u64()).sum::<u64>().max(1))
}
