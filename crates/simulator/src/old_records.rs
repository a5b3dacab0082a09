//! A day of transactions whose records are older than the retention. They live on by the time of their markers, and must do so in every copy.

use crate::{client::Client, requests::Request, setup::PARTITIONS, stage::Stage};
use std::time::Duration;

const TOPIC: &str = "orders";
/// It outlasts the day.
const RETENTION_MS: i64 = 86_400_000;
/// `max.message.bytes`. So a copy has several batches, and the sandbox expires each on its own.
const BATCH_BYTES: &str = "200";
/// Each cluster applies the retention several times meanwhile.
const EXPIRY: Duration = Duration::from_secs(10);

/// The offset and the value of each record, by partition.
type Records = Vec<Vec<(i64, String)>>;

pub(crate) fn play(stage: &mut Stage) -> Result<(), String> {
    let expected = fill(stage)?;
    (0..stage.setup.instances).for_each(|instance| stage.start_instance(instance));
    stage.settle()?;
    stage.switch_and_settle()?;
    check(stage, &expected, "after a first copy and a switch")?;

    stage.lose(stage.setup.chains[0][0], false);
    stage.replace_lost()?;
    stage.machine.run_for(EXPIRY);
    stage.settle()?;
    stage.switch_and_settle()?;
    check(stage, &expected, "after a copy of that copy")
}

/// Writes to the primary before Pointsman runs. Returns what its retention leaves.
fn fill(stage: &mut Stage) -> Result<Records, String> {
    stage.create_topic(0, TOPIC, PARTITIONS, false)?;
    let (servers, mut written) = (stage.setup.servers(stage.setup.chains[0][0]), 0);
    for (name, value) in [("retention.ms", &*RETENTION_MS.to_string()), ("max.message.bytes", BATCH_BYTES)] {
        stage.ask(&servers, &Request::set(Some(TOPIC), name, value))?;
    }
    let transactions = 8 + stage.rng.below(8);
    let mut client = Client { stage, servers: servers.clone() };
    client.find_coordinator()?;
    for _ in 0..transactions {
        client.write(TOPIC, true, &mut written, 2 * RETENTION_MS)?;
    }
    let left = read(stage, servers)?;
    // No marker precedes the two records of the first transaction.
    let is_as_planned = left.iter().all(|records| records.len() == 2 * (transactions - 1));
    is_as_planned
        .then_some(left)
        .ok_or_else(|| "the primary's retention has not removed just one transaction".into())
}

fn check(stage: &mut Stage, expected: &Records, when: &str) -> Result<(), String> {
    let servers = stage.setup.bootstrap();
    let found = read(stage, servers)?;
    (found == *expected)
        .then_some(())
        .ok_or_else(|| format!("{when}, {TOPIC} has the records {found:?}, expected {expected:?}"))
}

fn read(stage: &mut Stage, servers: Vec<String>) -> Result<Records, String> {
    stage.machine.run_for(EXPIRY);
    let mut client = Client { stage, servers };
    let partition = |index: u16| {
        let records = client.read(TOPIC, index.into())?;
        Ok(records.into_iter().map(|record| (record.offset, record.value)).collect())
    };
    (0..PARTITIONS).map(partition).collect()
}
