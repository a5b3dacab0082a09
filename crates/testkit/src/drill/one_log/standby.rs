//! The part `standby`: groups join and commit while the standby is paused, after a move there and back.
//!
//! Pointsman has its default probes here, because they decide how long groups wait. The first round begins with the pause.

use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::json;

use super::stage::{LIMIT, PARTITIONS, Stage};
use crate::clients::{Event, Program, java};
use crate::drill::bench::now_ns;
use crate::drill::traffic::table::Figure;
use crate::drill::trial::{EXACT, Trial};
use crate::judge::promises::{self, Mode};
use crate::kafka::VERSION;
use crate::kafka::install::LINES;
use crate::process::Process;

const JOINER: (&str, &str) = ("Joiner.java", include_str!("../../../clients/java/one_log/Joiner.java"));
const TOPIC: &str = "standby";
const GOAL_MS: u64 = 2_000;
/// Rounds without the pause.
const USUAL_ROUNDS: usize = 3;
/// So many rounds have an idle group. Each can be used only once.
const IDLE_GROUPS: usize = 2 * USUAL_ROUNDS;
const BETWEEN_ROUNDS: Duration = Duration::from_secs(1);
/// What the names of groups begin with. `active` has committed since the moves, `idle` only before them, and `new` never.
const KINDS: [&str; 3] = ["active", "idle", "new"];

/// The program whose members join, commit and leave.
struct Joiner {
    _process: Process,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

/// What one member went through.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Visit {
    group: String,
    join_ms: Option<u64>,
    commit_ms: Option<u64>,
    error: Option<String>,
}

pub(super) fn install() -> Result<Program, String> {
    java::program(java::CLIENTS, VERSION, "Joiner", &[JOINER, LINES])
}

pub(super) fn play(stage: &mut Stage, program: &Program) -> Result<Vec<Figure>, String> {
    stage.create_topic(TOPIC, PARTITIONS, &[])?;
    let _pointsman = stage.pointsman("one-log-standby.log", false)?;
    let mut trial = Trial::new(Mode::OneLog);
    let (producer, mut joiner) = (stage.producer("standby", TOPIC)?, Joiner::start(stage, program)?);
    let mut earlier =
        joiner.visit(&(0..IDLE_GROUPS).map(|round| format!("idle-{round}")).collect::<Vec<_>>())?;
    for number in 0..2 {
        let begun = trial.now();
        stage.switch(number)?;
        trial.note(promises::Event::Switch, begun);
        stage.wait_written(&producer)?;
    }
    earlier.extend(joiner.visit(&["active".to_owned()])?);
    let mut usual = Vec::new();
    for round in 0..USUAL_ROUNDS {
        usual.extend(joiner.visit(&groups(round))?);
    }
    eprintln!("the standby is paused");
    let frozen = trial.now();
    stage.bench.secondary.pause(&[0]);
    let paused = joiner.rounds(stage.options.paused);
    stage.bench.secondary.resume(&[0]);
    let paused = paused?;
    trial.note(promises::Event::Standby, frozen);
    let error = |visit: &Visit| {
        Some(Event::Err {
            t: now_ns(),
            fatal: false,
            msg: format!("{}: {}", visit.group, visit.error.as_ref()?),
        })
    };
    trial.add_errors(
        "the members",
        &Vec::from_iter(earlier.iter().chain(&usual).chain(&paused).filter_map(error)),
    );
    trial.add_producer("standby", true, &producer.finish(LIMIT));
    let part = format!("standby, paused for {} s", stage.options.paused.as_secs());
    Ok(trial.judge(EXACT).figures(&part, "").into_iter().chain(delays(&usual, &paused)).collect())
}

fn groups(round: usize) -> Vec<String> {
    let idle = (round < IDLE_GROUPS).then(|| format!("idle-{round}"));
    ["active".to_owned(), format!("new-{round}")].into_iter().chain(idle).collect()
}

fn delays(usual: &[Visit], paused: &[Visit]) -> Vec<Figure> {
    let figure = |step: &str, kind: &str, time: fn(&Visit) -> Option<u64>| {
        let times = |visits: &[Visit]| {
            visits.iter().filter(|visit| visit.group.starts_with(kind)).filter_map(time).collect::<Vec<_>>()
        };
        let delay = delay(times(usual), &times(paused));
        let measured = delay.map_or_else(|| "not measured".to_owned(), |ms| ms.to_string());
        let line = format!("standby: longest delay of a group's {step}, ms");
        Figure::new((&line, &GOAL_MS.to_string()), kind, &measured, delay.is_some_and(|ms| ms <= GOAL_MS))
    };
    let both =
        |kind| [figure("join", kind, |visit| visit.join_ms), figure("commit", kind, |visit| visit.commit_ms)];
    KINDS.into_iter().flat_map(both).collect()
}

/// How much longer the worst of `paused` took than the median of `usual`; `None` if either is empty.
fn delay(mut usual: Vec<u64>, paused: &[u64]) -> Option<u64> {
    usual.sort_unstable();
    Some(paused.iter().max()?.saturating_sub(*usual.get(usual.len() / 2)?))
}

impl Joiner {
    fn start(stage: &Stage, program: &Program) -> Result<Self, String> {
        let mut command = program.command();
        command.arg(json!({ "bootstrap": stage.bench.place.bootstrap(), "topic": TOPIC }).to_string());
        let mut process = Process::spawn(
            "joiner",
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()),
        )?;
        let (input, output) =
            process.take_stdin().zip(process.take_stdout()).ok_or("the joiner has no pipes")?;
        Ok(Self { _process: process, input, output: BufReader::new(output) })
    }

    /// One member for each group, all at once. The program limits each of its waits.
    fn visit(&mut self, groups: &[String]) -> Result<Vec<Visit>, String> {
        writeln!(self.input, "{}", groups.join("\n")).map_err(|e| format!("joiner: {e}"))?;
        let answer = |_| {
            let mut line = String::new();
            self.output.read_line(&mut line).map_err(|e| format!("joiner: {e}"))?;
            serde_json::from_str(&line).map_err(|e| format!("joiner: {e} in {line:?}"))
        };
        groups.iter().map(answer).collect()
    }

    /// At least one round.
    fn rounds(&mut self, lasting: Duration) -> Result<Vec<Visit>, String> {
        let (end, mut visits, mut round) = (Instant::now() + lasting, Vec::new(), USUAL_ROUNDS);
        while visits.is_empty() || Instant::now() < end {
            visits.extend(self.visit(&groups(round))?);
            round += 1;
            sleep(BETWEEN_ROUNDS);
        }
        Ok(visits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::traffic::table::verdict;

    #[test]
    fn the_delay_is_that_of_the_worst_attempt_and_needs_measurements() {
        assert_eq!(delay(vec![900, 100, 200], &[150, 2_300, 250]), Some(2_100));
        assert_eq!(delay(vec![200], &[100]), Some(0));
        assert_eq!((delay(vec![], &[1]), delay(vec![1], &[])), (None, None));
    }

    #[test]
    fn each_kind_of_group_is_compared_with_itself_and_may_be_two_seconds_late() {
        let visit = |group: &str, join, commit| Visit {
            group: group.into(),
            join_ms: Some(join),
            commit_ms: Some(commit),
            error: None,
        };
        let usual = [visit("active", 100, 10), visit("idle-0", 100, 10), visit("new-0", 3_000, 10)];
        let paused = [visit("active", 100, 2_010), visit("idle-3", 2_101, 10), visit("new-3", 4_000, 10)];
        let missed = "standby: longest delay of a group's join, ms: idle 2001, expected 2000";
        assert_eq!(verdict(&delays(&usual, &paused)), Err(missed.to_owned()));
        assert!(verdict(&delays(&usual, &usual[..2])).unwrap_err().contains("new not measured"));
    }
}
