//! The promises of `positions: one_log`, and crashes of Pointsman during a switch.

use std::fs;
use std::net::TcpStream;
use std::thread::{scope, sleep};
use std::time::Duration;

use super::super::bench::now_ns;
use super::super::summary::Figure;
use super::crashes::{CrashReport, Kill};
use super::{Options, StateFile, Summary};
use crate::pointsman::{Place, Pointsman};
use crate::process::wait_for;

/// Longest silence of a producer at a switch, in milliseconds: median and worst.
const PRODUCER_GOAL: [u64; 2] = [300, 1_000];
/// Longest silence of a consumer at a switch.
const CONSUMER_GOAL: [u64; 2] = [1_000, 4_000];
/// Longest silence of any client at a crash.
const CRASH_GOAL: [u64; 2] = [5_000, 5_000];
/// A start without a state file may wait a minute for the clusters.
const LISTEN_LIMIT: Duration = Duration::from_secs(90);

/// Begins a switch, kills Pointsman after a `delay`, starts it again, and completes the switch. `old`: an earlier state file.
pub(super) fn crash(
    (pointsman, place): (&mut Pointsman, &Place),
    switch: &(dyn Fn(&Place) -> Result<(), String> + Sync),
    delay: Duration,
    (state, old): (StateFile, &[u8]),
) -> Result<Kill, String> {
    let before = fs::read(place.state_file()).ok();
    let kill = scope(|threads| {
        // The command fails if the crash comes before its end.
        let command = threads.spawn(|| {
            drop(switch(place));
            now_ns()
        });
        // The first step of a switch stores the state.
        while !command.is_finished() && fs::read(place.state_file()).ok() == before {
            sleep(Duration::from_millis(1));
        }
        let begun = now_ns();
        sleep(delay);
        let (killed, mut listener) = (now_ns(), None);
        pointsman.crash(place, |file| {
            listener = Some(threads.spawn(move || listening(place)));
            match state {
                StateFile::Kept => Ok(()),
                StateFile::Removed => fs::remove_file(file),
                StateFile::Old => fs::write(file, old),
            }
        })?;
        let listening =
            listener.and_then(|thread| thread.join().ok()).ok_or("the restart was not observed")??;
        Ok::<_, String>(Kill { begun, ended: command.join().unwrap_or(killed), killed, listening })
    })?;
    // The new process has to probe the cluster first.
    wait_for(Duration::from_secs(60), || match switch(place) {
        Err(why) if why.contains("is active already") => Ok(()),
        other => other,
    })?;
    Ok(kill)
}

/// Waits until the first port accepts a connection, and returns the time.
fn listening(place: &Place) -> Result<u64, String> {
    let address = place.addresses()[0];
    wait_for(LISTEN_LIMIT, || {
        TcpStream::connect(address).map(|_| now_ns()).map_err(|e| format!("{address}: {e}"))
    })
}

/// Whether every promise held; an error names those that did not. A crash loses answers, so records may come twice after one.
pub(super) fn verdict(summary: &Summary, options: &Options) -> Result<(), String> {
    let is_exact = options.crash.is_none() && !options.fleet.is_some_and(|fleet| fleet.has_faults());
    let mut broken = Vec::from_iter(summary.verdict().err().filter(|_| is_exact));
    // With a lost or old state file, silences count from the moment at which Pointsman listens again.
    let restarts = summary.crashes.as_ref().filter(|_| options.crash != Some(StateFile::Kept));
    broken.extend(restarts.filter(|_| options.goals).map(CrashReport::missed).unwrap_or_default());
    let mut judge = |client: &str, counts: &[(bool, usize, &str)], silence: Figure, goal: [u64; 2]| {
        let found = counts.iter().filter(|(applies, count, _)| *applies && *count > 0);
        broken.extend(found.map(|(_, count, what)| format!("{client}: {count} {what}")));
        let [p50, worst] = if is_exact { goal } else { CRASH_GOAL }.map(Some);
        if options.goals && restarts.is_none() && (silence.p50 > p50 || silence.worst > worst) {
            broken.push(format!("{client}: silent for {silence} s, the goal is {}", Figure { p50, worst }));
        }
    };
    for producer in &summary.producers {
        let sequence = &producer.sequence;
        let counts = [
            (is_exact, sequence.again_later, "records written on both clusters"),
            (!is_exact, sequence.lost, "acknowledged records in no log"),
            (!is_exact, sequence.fatal_errors, "fatal errors of the producer"),
            (!is_exact, usize::from(!producer.recovered), "producer did not come back"),
        ];
        judge(&sequence.client, &counts, producer.silences, PRODUCER_GOAL);
    }
    for consumer in &summary.consumers {
        let counts = [
            (true, consumer.not_consumed, "records not consumed"),
            (is_exact, consumer.consumed_again, "records consumed again"),
            (is_exact, consumer.out_of_order, "records consumed out of order"),
            (is_exact, consumer.app_errors, "application errors of the consumer"),
        ];
        judge(&consumer.client, &counts, consumer.silences, CONSUMER_GOAL);
    }
    broken.extend(super::report::failed_switches(&summary.switches).into_iter().filter(|_| !is_exact));
    if broken.is_empty() { Ok(()) } else { Err(broken.join("; ")) }
}
