//! The part `leader`: how a fleet divides the copy of a topic without transactions, and of one with them.
//!
//! The chain is synchronous, so producers get no further than the copy. The figures include the forwarding, and the cost at rest.

use std::time::{Duration, Instant};

use serde_json::json;

use super::beside;
use super::distance::{behind_relays, start_relays};
use super::measure::{Meter, column, ratio, start_protected};
use super::options::Options;
use crate::drill::replication::Report;
use crate::drill::replication::stage::Stage;

const PARTITIONS: usize = 24;
const PRODUCERS: u64 = 4;
const ROUND_TRIPS_MS: [u64; 2] = [0, 150];
/// The first has no transactions.
const TOPICS: [&str; 2] = ["plain", "transactional"];
/// Of 1,000 bytes each.
const TRANSACTION_RECORDS: u64 = 10_000;
const LINES: [&str; 4] = [
    "the leader's CPU seconds per GB",
    "all followers' CPU seconds per GB",
    "MB/s",
    "the leader's busy cores",
];

pub(super) fn run(options: &Options, report: &mut Report) {
    report.add(behind_relays(options, 1..2, beside::configure), |stage, figures| {
        // A whole round fits, also if the copier does not keep up.
        let retention = (usize::from(options.megabytes) * 2_000_000 / PARTITIONS).to_string();
        for topic in TOPICS {
            stage.create_topic(0, topic, PARTITIONS, &[("retention.bytes", &retention)])?;
        }
        for round_trip in ROUND_TRIPS_MS {
            let one_way = Duration::from_millis(round_trip / 2);
            let _relays = start_relays(stage, 1, one_way).map_err(|e| format!("relay: {e}"))?;
            start_protected(stage, &[])?;
            // The first round is not counted.
            let rounds = (0..=options.rounds).map(|_| measure_both(stage, options.megabytes));
            let rounds = rounds.collect::<Result<Vec<_>, String>>()?;
            figures.extend(LINES.iter().enumerate().map(|(at, line)| {
                let [plain, own] = [0, 1].map(|topic| column(&rounds[1..], |round| round[topic][at]));
                let line = format!("transactions, round trip of {round_trip} ms: {line}");
                ratio(&line, None, &own, ("without transactions", &plain))
            }));
            stage.stop_pointsman()?;
        }
        Ok(())
    });
}

fn measure_both(stage: &Stage, megabytes: u16) -> Result<[[f64; 4]; 2], String> {
    Ok([measure(stage, TOPICS[0], megabytes)?, measure(stage, TOPICS[1], megabytes)?])
}

/// Returns the values of [`LINES`].
fn measure(stage: &Stage, topic: &str, megabytes: u16) -> Result<[f64; 4], String> {
    let begin = |producer| {
        let records = u64::from(megabytes) * 1000 / PRODUCERS;
        let mut load =
            json!({ "records": records, "settings": { "batch.size": 256 << 10, "buffer.memory": 16 << 20 } });
        if topic != TOPICS[0] {
            load["settings"]["transactional.id"] = format!("{topic}-{producer}").into();
            load["transaction_records"] = TRANSACTION_RECORDS.into();
        }
        stage.jobs.begin("bulk", &stage.bootstrap(), topic, load)
    };
    stage.wait_copied(&TOPICS)?;
    let is_alone = stage.instances.len() == 1;
    let meter = |leads: bool| {
        let chosen = stage.instances.iter().filter(|instance| (is_alone || instance.leads()) == leads);
        Meter::start(&Vec::from_iter(chosen.map(|instance| instance.process.id())))
    };
    let (leader, followers, start) = (meter(true)?, meter(false)?, Instant::now());
    let jobs = (0..PRODUCERS).map(begin).collect::<Result<Vec<_>, _>>()?;
    jobs.iter().try_for_each(|job| stage.jobs.finish::<f64>(job).map(drop))?;
    let seconds = start.elapsed().as_secs_f64();
    // The last markers may follow the answer. Each takes an offset on the standby too.
    stage.poll(|| match [stage.end(0, topic)?, stage.end(1, topic)?] {
        [written, copied] if copied >= written => Ok(()),
        [written, copied] => Err(format!("{topic} has {copied} offsets on the standby, expected {written}")),
    })?;
    let gigabytes = f64::from(megabytes) / 1e3;
    let (leader, followers) = (leader.read()?.0, followers.read()?.0);
    let values = [
        leader / gigabytes,
        followers / gigabytes,
        gigabytes * 1e3 / seconds,
        leader / start.elapsed().as_secs_f64(),
    ];
    eprintln!("leader, {topic}: {values:.2?}");
    Ok(values)
}
