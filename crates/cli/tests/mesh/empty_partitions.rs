//! Producers that move to partitions without records, on clusters that accept only sequence 0 there.

use super::{Ground, LIMIT, Raw, TOPIC, back, direct, expect, ground, standbys::restart, there, until};
use crate::support::ground::start_strict;
use pointsman_sandbox::Cluster;
use pointsman_testkit::{
    clients::{ClientKind, Driver, DriverSpec, Event, Mode, idempotent, install},
    skip::skipped,
};
use tokio::task::block_in_place;

/// Bytes of a record in a request that is collected, and in one that is streamed.
const SIZES: [usize; 2] = [10, 300_000];

async fn chain() -> Ground {
    let (primary, secondary) = (start_strict("primary").await, start_strict("secondary").await);
    let more = "    positions: one_log\nstate: { file: state.json }\n";
    block_in_place(|| Ground::on(primary, secondary, "20s", more))
}

fn switch(ground: &Ground) {
    expect(ground, "switch --to secondary", 0, "secondary");
}

fn connect(ground: &Ground) -> Raw {
    Raw::new(ground.proxy.bootstrap().parse().expect("an address"), None)
}

/// Sends these batches to one partition for each size.
#[track_caller]
fn send(client: &mut Raw, sequences: &[i32]) {
    for (partition, size) in (0..).zip(SIZES) {
        for sequence in sequences {
            let code = until(|| client.produce_numbered((TOPIC, partition), *sequence, size));
            assert_eq!(code, 0, "sequence {sequence} of {size} bytes");
        }
    }
}

async fn assert_logs(cluster: &Cluster, expected: &[i64]) {
    for partition in 0..2 {
        let records = direct(cluster).read_partition(TOPIC, partition).await.expect("a log");
        assert_eq!(records.iter().map(|of| of.record.timestamp).collect::<Vec<_>>(), expected);
    }
}

/// The first batches on the new cluster are resent as if their acknowledgements were lost.
async fn continues_and_resends(ground: &mut Ground, moves: fn(&Ground)) {
    let mut client = connect(ground);
    send(&mut client, &[0, 1]);

    moves(ground);

    send(&mut client, &[2, 2, 3]);
    restart(ground);
    send(&mut connect(ground), &[2, 3, 4]);
    assert_logs(&ground.secondary, &[2, 3, 4]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sandbox_accepts_only_sequence_0_until_a_partition_has_held_a_record() {
    let ground = ground().await;
    let mut client = connect(&ground);
    let mut produce = || until(|| client.produce_numbered((TOPIC, 0), 5, 1));
    assert_eq!(produce(), 45);

    ground.produce("other", 1).await;
    super::expire(&ground.primary, 0, 1);

    assert_eq!(produce(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_batch_is_written_once_over_a_switch_and_a_restart() {
    continues_and_resends(&mut chain().await, switch).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_batch_is_written_once_over_a_migration_and_a_restart() {
    let mut ground = ground().await;
    continues_and_resends(&mut ground, there).await;
    back(&ground);
    send(&mut connect(&ground), &[5]);
    assert_logs(&ground.primary, &[0, 1, 5]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs client libraries"]
async fn every_library_continues_on_an_empty_standby() {
    let ground = chain().await;
    let acked = |events: &[Event]| events.iter().filter(|e| matches!(e, Event::Ack { .. })).count();
    let is_error = |event: &Event| matches!(event, Event::Err { .. });
    let progress = |driver: &Driver| {
        let goal = driver.look(acked) + 50;
        let is_done = |events: &[Event]| acked(events) >= goal || events.iter().any(is_error);
        block_in_place(|| driver.wait(LIMIT, is_done)).expect("acknowledgements");
    };
    let start = |kind: ClientKind| {
        let name = kind.name();
        let program = block_in_place(|| install(kind)).inspect_err(|why| skipped(name, why)).ok()?;
        for cluster in [&ground.primary, &ground.secondary] {
            cluster.create_topic(name, 1, 3, &[]).expect("a topic");
        }
        let spec = DriverSpec::new(Mode::Produce, name, &ground.proxy.bootstrap(), name);
        let spec = DriverSpec { partitions: 1, flush_ms: 60_000, settings: idempotent(kind), ..spec };
        Some(Driver::start(&program, &spec).expect("a driver"))
    };
    let drivers: Vec<Driver> = ClientKind::ALL.into_iter().filter_map(start).collect();
    drivers.iter().for_each(progress);

    expect(&ground, "switch --to secondary --accept-differences", 0, "secondary");

    drivers.iter().for_each(progress);
    let mut faults = Vec::new();
    for driver in drivers {
        let name = driver.client().to_owned();
        let events = block_in_place(|| driver.finish(LIMIT));
        faults.extend(events.iter().find(|event| is_error(event)).map(|error| format!("{name}: {error:?}")));
        let ack = |event: &Event| if let Event::Ack { seq, o, .. } = event { Some((*seq, *o)) } else { None };
        let mut acks: Vec<(u64, u64)> = events.iter().filter_map(ack).collect();
        acks.sort_unstable();
        // A duplicate or a reordered record on the standby breaks the run of offsets.
        let moved = usize::try_from(super::written(&ground.secondary, &name).await).expect("a count");
        let last = &acks[acks.len().saturating_sub(moved)..];
        if last.is_empty() || last.windows(2).any(|pair| pair[1] != (pair[0].0 + 1, pair[0].1 + 1)) {
            faults.push(format!("{name}: {last:?}"));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
