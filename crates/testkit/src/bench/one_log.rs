//! `--one-log`: what `positions: one_log` costs in the first term, and after a switch.
//!
//! Three processes are measured in turns on the same sink. Sinks create no topics, so the state is not copied to them, and switches do not
//! wait for that.

use std::path::Path;
use std::time::Duration;

use pointsman_sandbox::client::batch::Stamp;

use super::client::{Client, check};
use super::frames::{self, FETCH, PRODUCE};
use super::load::{self, Target};
use super::mesh::{cpu_per_gb, goal_table};
use super::options::{Options, Workload};
use super::sink::{FETCH_TOPIC, PRODUCE_TOPIC, Sink};
use super::stats::{interval, median};
use crate::pointsman::{Place, Pointsman, Spec};
use crate::process::wait_for;

const WORKLOADS: [Workload; 3] = [Workload::Produce, Workload::Fetch, Workload::Small];
/// The first term for each workload, then after a switch.
const GOALS: [(&str, f64); 5] = [
    ("first term: CPU per GB produced, × the default configuration", 1.05),
    ("first term: CPU per GB fetched, × the default configuration", 1.05),
    ("first term: CPU per small request, × the default configuration", 1.05),
    ("after a switch: CPU per GB produced, × the first term", 1.1),
    ("after a switch: CPU per GB fetched in batches of 16 KiB, × the first term", 1.2),
];
const WITHOUT_GOAL: &str = "after a switch: CPU per small request, × the first term";
const MEASURED: &str = "measured";
/// Longer than a run, so that there is no failback.
const HOLD: Duration = Duration::from_secs(86_400);
const START_LIMIT: Duration = Duration::from_secs(30);

/// A running Pointsman.
struct Subject {
    name: &'static str,
    proxy: Pointsman,
    target: Target,
    is_switched: bool,
}

/// Measures, and returns the table.
pub(super) fn run(options: &Options) -> Result<String, String> {
    let binary = options.binary.clone().map_or_else(crate::build::pointsman, Ok)?;
    let sink = |name: &str| Sink::with_partitions(name, 0).map_err(|e| format!("sink: {e}"));
    let sinks = [sink(MEASURED)?, sink("other")?];
    let subjects = [
        Subject::start("default", (options, &binary, &sinks), None, false)?,
        Subject::start("first term", (options, &binary, &sinks), Some("one_log"), false)?,
        Subject::start("switched", (options, &binary, &sinks), Some("one_log"), true)?,
    ];
    for subject in &subjects {
        subject.check(|| fetched_offset(&subject.target))?;
        subject.check(|| produced_shift(&subject.target, &sinks[0]))?;
    }
    let mut figures = vec![Vec::new(); 2 * WORKLOADS.len()];
    for round in 0..options.rounds {
        for (number, workload) in WORKLOADS.into_iter().enumerate() {
            let mut costs = [0.0; 3];
            // Each round begins with another subject.
            for at in (round..round + costs.len()).map(|at| at % subjects.len()) {
                costs[at] = subjects[at].cost(workload)?;
            }
            let [default, first, switched] = costs;
            eprintln!(
                "round {} of {}: {}, CPU s/GB: default {default:.3}, first term {first:.3}, switched {switched:.3}",
                round + 1,
                options.rounds,
                workload.name()
            );
            figures[number].push(first / default);
            figures[WORKLOADS.len() + number].push(switched / first);
        }
    }
    subjects.iter().try_for_each(|subject| subject.check(|| fetched_offset(&subject.target)))?;
    let small = figures.pop().unwrap_or_default();
    let (median, (low, high)) = median(&small).zip(interval(&small)).ok_or("nothing was measured")?;
    Ok(format!("{}\n| {WITHOUT_GOAL} | {median:.3} | {low:.3}–{high:.3} | | |", goal_table(&GOALS, figures)?))
}

impl Subject {
    /// Starts one that the first sink serves: from the start, or after a planned switch from the second.
    fn start(
        name: &'static str,
        (options, binary, [measured, other]): (&Options, &Path, &[Sink; 2]),
        positions: Option<&str>,
        is_switched: bool,
    ) -> Result<Self, String> {
        let mut chain = [(MEASURED, measured.address.to_string()), ("other", other.address.to_string())];
        if is_switched {
            chain.reverse();
        }
        let place = Place::free(binary, 1)?;
        let spec = Spec { patient: true, positions, ..Spec::new(&chain, HOLD, "one-log.log") };
        let proxy = Pointsman::start(&place, &spec).map_err(|e| format!("{name}: {e}"))?;
        let (address, pid, length) = (place.addresses()[0], Some(proxy.pid()), options.seconds);
        let target = Target { address, tls: None, pid, length, rate: 0, idempotent: true, connections: 0 };
        let subject = Self { name, proxy, target, is_switched };
        // A switch gives spans to the topics that are known.
        subject.wait(|| Client::small(&subject.target)?.greet(FETCH_TOPIC.0))?;
        if is_switched {
            // Refused until the cluster has been seen.
            subject.wait(|| place.switch(MEASURED))?;
        }
        Ok(subject)
    }

    /// Fails unless offsets are translated after a switch, and only then. Equal subjects would meet the goals.
    fn check(&self, shift: impl FnMut() -> Result<i64, String>) -> Result<(), String> {
        let shift = self.wait(shift)?;
        if (shift != 0) == self.is_switched {
            return Ok(());
        }
        Err(self.explain(&format!("offsets differ by {shift} from those of the sink")))
    }

    fn cost(&self, workload: Workload) -> Result<f64, String> {
        let measured = load::run(workload, &self.target);
        let measured = measured.map_err(|e| self.explain(&format!("{}: {e}", workload.name())))?;
        cpu_per_gb(&measured).map_err(|e| self.explain(e))
    }

    fn wait<T>(&self, attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
        wait_for(START_LIMIT, attempt).map_err(|e| self.explain(&e))
    }

    fn explain(&self, error: &str) -> String {
        format!("{}: {error}\nlast lines of its log:\n{}", self.name, self.proxy.log_tail(20))
    }
}

/// The base offset of the first batch that a consumer gets. On a sink it is 0.
pub(super) fn fetched_offset(target: &Target) -> Result<i64, String> {
    let mut client = Client::connect(target)?;
    let topic = client.greet(FETCH_TOPIC.0)?;
    // So large that it is cut through, as the measured responses are.
    client.send(&frames::fetch(topic, 1, 1 << 20)?)?;
    let answer = client.receive_whole(FETCH)?;
    check(&answer)?;
    let partition = answer.structs("Responses").find_map(|topic| topic.structs("Partitions").next());
    let records = partition.and_then(|partition| partition.bytes("Records"));
    let base = records.and_then(|records| records.first_chunk::<8>().copied());
    base.map(i64::from_be_bytes).ok_or_else(|| "a Fetch found no records".to_owned())
}

/// How much the offset of an acknowledgement differs from that on the sink. Only partition 0 may have been written before.
fn produced_shift(target: &Target, sink: &Sink) -> Result<i64, String> {
    let mut client = Client::connect(target)?;
    let topic = client.greet(PRODUCE_TOPIC.0)?;
    let end = sink.produced();
    client.send(&frames::produce(topic, 1, &frames::batch(100, 100, Stamp::NONE))?)?;
    let answer = client.receive_whole(PRODUCE)?;
    check(&answer)?;
    if sink.produced() == end {
        return Err("the record has not reached the measured sink".to_owned());
    }
    let partition = answer.structs("Responses").find_map(|topic| topic.structs("PartitionResponses").next());
    partition
        .map(|partition| partition.int("BaseOffset") - end)
        .ok_or_else(|| "no acknowledgement".to_owned())
}
