//! The part `crash`: after kill -9, usage lacks the records of one flush interval at most.

use super::{
    events::{Records, flush},
    stage::{Stage, spec, trial},
    table::Figure,
};
use crate::{
    clients::{ClientKind, DriverSpec, Mode},
    drill::trial::EXACT,
    judge::promises::Event,
};

const TOPIC: &str = "crash";
const RATE: u32 = 50;
const FLUSH_SECONDS: u32 = 2;
/// The records of two and a half intervals.
const BEFORE: usize = 250;

pub(super) fn play(stage: &Stage) -> Result<Vec<Figure>, String> {
    stage.create_topic(TOPIC)?;
    let keys = format!("usage: {{ directory: usage, flush: {FLUSH_SECONDS}s }}");
    let mut proxy = stage.proxy(&stage.cluster, &keys)?;
    let writes = DriverSpec { rate: RATE, ..spec(Mode::Produce, TOPIC, &proxy.place.bootstrap(), TOPIC) };
    let mut trial = trial();
    let mut producer = stage.driver(ClientKind::Franz, &writes)?;
    Records::All.wait_for(&producer, BEFORE)?;
    let crashed = trial.now();
    proxy.pointsman.crash(&proxy.place, |_| Ok(()))?;
    trial.note(Event::LoneInstance, crashed);
    Records::All.wait_for(&producer, 2 * BEFORE)?;
    flush(&mut producer)?;
    let written = Records::All.count(&producer) as u64;
    let counted = proxy.used("records_in", &format!("--topic {TOPIC}"))?;
    let interval = u64::from(RATE * FLUSH_SECONDS);
    let goal = format!("at most {interval} fewer: one flush interval");
    let is_reached = written.checked_sub(counted).is_some_and(|missing| missing <= interval);
    let line = "usage after kill -9: records in / acknowledged";
    producer.look(|events| trial.add_producer(TOPIC, true, events));
    trial.add_log("the log", stage.kafka.admin()?.read_topic(&stage.cluster.bootstrap(), TOPIC)?);
    let mut figures = vec![Figure::new((line, &goal), "", &format!("{counted}/{written}"), is_reached)];
    figures.extend(trial.judge(EXACT).figures("kill -9", ""));
    Ok(figures)
}
