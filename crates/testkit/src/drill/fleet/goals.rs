//! The goals of a fleet: the results of the drills as rows of one table. Pure.

use super::trial::Trial;
use crate::{
    drill::{
        pingpong::{Options, Tally},
        summary::seconds,
    },
    history::{Report, WindowReport},
};
use std::ops::Range;

pub(super) const HEAD: &str = "| line | goal | measured | reached |\n| --- | --- | --- | --- |";

/// A producer that is silent for longer, in milliseconds, has not only waited until its instance counted etcd as lost.
const STOPPED: u64 = 5_000;
/// The longest pause of a consumer, in milliseconds: a switch, and the 45 s for which Kafka may wait for a member that is gone.
const REJOINED: u64 = 60_000;

#[derive(Debug)]
pub(super) struct Row {
    line: String,
    goal: &'static str,
    measured: String,
    pub(super) reached: bool,
}

impl Row {
    fn new(line: &str, goal: &'static str, measured: String, reached: bool) -> Self {
        Self { line: line.to_owned(), goal, measured, reached }
    }

    /// A short run can miss a goal, but it is too small to reach one.
    pub(super) fn markdown(&self, part: &str, is_quick: bool) -> String {
        let reached = match (self.reached, is_quick) {
            (false, _) => "NO",
            (true, true) => "in a short run",
            (true, false) => "yes",
        };
        let measured = self.measured.replace(['|', '\n'], " ");
        format!("| `{part}`: {} | {} | {measured} | {reached} |", self.line, self.goal)
    }
}

pub(super) fn unfinished(why: &str) -> Row {
    Row::new("the part", "runs to its end", brief(why), false)
}

fn brief(text: &str) -> String {
    text.lines().next().unwrap_or_default().chars().take(300).collect()
}

/// The highest percentile that one of the clients has, by nearest rank. `None` is "never", also without any time.
fn worst_percentile(clients: &[Vec<u64>], percent: usize) -> Option<u64> {
    let of = |times: &Vec<u64>| {
        let mut times = times.clone();
        times.sort_unstable();
        times.get((times.len() * percent).div_ceil(100).saturating_sub(1)).copied().unwrap_or(u64::MAX)
    };
    clients.iter().map(of).max().filter(|time| *time != u64::MAX)
}

/// Whether two percentiles are within their limits, in milliseconds.
fn times(line: &str, goal: &'static str, clients: &[Vec<u64>], limits: [(usize, u64); 2]) -> Row {
    let [first, second] = limits.map(|(percent, _)| seconds(worst_percentile(clients, percent)));
    let is_within =
        |(percent, limit): (usize, u64)| worst_percentile(clients, percent).is_some_and(|ms| ms <= limit);
    Row::new(line, goal, format!("{first} s, {second} s"), limits.into_iter().all(is_within))
}

/// A row that also needs the verdict of the ping-pong drill.
fn with_verdict(mut row: Row, tally: &Tally) -> Row {
    if let Some(broken) = &tally.broken {
        row.measured = format!("{}; {}", row.measured, brief(broken));
        row.reached = false;
    }
    row
}

fn errors(line: &str, tally: &Tally) -> Row {
    let polls: usize = tally.poll_errors.iter().map(|(_, count)| count).sum();
    let failing = tally.poll_errors.iter().filter(|(_, count)| *count > 0);
    let by_client: String = failing.map(|(client, count)| format!(", {count} of them in {client}")).collect();
    let measured = format!("{} failed sends, {polls} failed polls{by_client}", tally.send_errors);
    Row::new(line, "no send or poll fails", measured, tally.send_errors + polls == 0)
}

fn none_lost(line: &str, tally: &Tally) -> Row {
    let measured = format!("{} of {} records", tally.lost, tally.acked);
    Row::new(line, "0 lost", measured, tally.lost == 0 && tally.acked > 0)
}

fn keeps_flowing(tally: &Tally) -> Row {
    let measured = format!("longest silence {} s", seconds(Some(tally.longest_silence_ms)));
    let goal = "no producer is silent for more than 5 s";
    Row::new("traffic goes on", goal, measured, tally.longest_silence_ms <= STOPPED)
}

/// `lasting`: seconds for which the instance was dead.
fn dealt_anew(lasting: u64, tally: &Tally) -> Row {
    let measured = format!("longest silence {} s", seconds(Some(tally.longest_silence_ms)));
    let goal = "producers continue before the instance is back";
    Row::new("its slots are dealt anew", goal, measured, tally.longest_silence_ms < lasting * 1_000)
}

fn consumers_pause(tally: &Tally) -> Row {
    let pauses: Vec<String> =
        tally.pauses_ms.iter().map(|(client, pause)| format!("{client} {} s", seconds(*pause))).collect();
    let reached = tally.pauses_ms.iter().all(|(_, pause)| pause.is_some_and(|ms| ms <= REJOINED));
    let goal = "≤ 60 s: a switch and a session timeout";
    Row::new("longest pause of each consumer", goal, pauses.join(", "), reached)
}

pub(super) fn switches(options: &Options, tally: &Tally) -> Vec<Row> {
    let mode = match (options.mirror, options.one_log) {
        (true, _) => "identical_offsets",
        (_, true) => "one_log",
        _ => "none",
    };
    let (count, producers, rate) = (options.switches, tally.silences_ms.len(), options.rate);
    let line = format!("{count} switches, `{mode}`, {producers} producers of {rate} records/s");
    let Tally { acked, lost, duplicated, reordered, .. } = tally;
    let measured = format!("{lost}, {duplicated}, {reordered} of {acked} records");
    let records =
        Row::new(&line, "0 lost, 0 duplicated, 0 reordered", measured, lost + duplicated + reordered == 0);
    let silence = "longest silence at a switch, worst producer";
    vec![
        with_verdict(records, tally),
        times(silence, "p50 ≤ 0.3 s, p95 ≤ 1 s", &tally.silences_ms, [(50, 300), (95, 1_000)]),
        errors("application errors", tally),
    ]
}

/// `lasting`: seconds of each fault.
pub(super) fn trial(trial: Trial, runs: usize, lasting: u64, tally: &Tally) -> Vec<Row> {
    let found = &tally.findings;
    let no_switch = |line: &str| {
        Row::new(
            line,
            "no switch",
            format!("{} switches", found.unasked_switches),
            found.unasked_switches == 0,
        )
    };
    let one_decision = |fault: &str| one_decision(&format!("{fault}, {runs} switches"), tally);
    match trial {
        Trial::Leader => vec![one_decision("kill -9 of the leader"), new_leader(&found.deciding_ms)],
        Trial::Member => vec![one_decision("kill -9 of an etcd member"), keeps_flowing(tally)],
        Trial::Etcd => {
            vec![one_decision(&format!("kill -9 of all of etcd for {lasting} s")), keeps_flowing(tally)]
        }
        Trial::Stop => vec![one_decision(&format!("SIGSTOP of an instance for {lasting} s"))],
        Trial::Clock => vec![one_decision("clocks 5 s ahead and behind, SIGTERM of the leader")],
        Trial::Dealt => vec![
            one_decision(&format!("kill -9 of an instance with dealt slots for {lasting} s")),
            dealt_anew(lasting, tally),
            consumers_pause(tally),
        ],
        Trial::Outage => vec![
            with_verdict(errors(&format!("etcd is gone for {lasting} s under `serve`"), tally), tally),
            keeps_flowing(tally),
            no_switch("etcd comes back"),
        ],
        Trial::Blind => {
            let who = if found.blind_led { "the leader" } else { "a follower" };
            vec![
                no_switch(&format!("{who} sees no broker of the active cluster")),
                none_lost("records", tally),
            ]
        }
        Trial::Takeover => {
            let measured = format!("{} of {} connections", found.refused, found.connections);
            let reached = found.refused == 0 && found.connections > 0;
            vec![
                Row::new("rolling takeover of 3 instances", "0 refused", measured, reached),
                with_verdict(none_lost("records", tally), tally),
            ]
        }
    }
}

fn one_decision(line: &str, tally: &Tally) -> Row {
    let Tally { stale_acks, lost, reordered, acked, send_errors, .. } = tally;
    let measured = format!(
        "{stale_acks}, {lost}, {reordered} of {acked} records, {send_errors} failed sends; {} faults came before the command had ended",
        tally.findings.early_faults
    );
    let goal = "0 acknowledged by the old cluster after a switch, 0 lost, 0 reordered, no send fails";
    with_verdict(Row::new(line, goal, measured, stale_acks + lost + reordered + send_errors == 0), tally)
}

fn new_leader(deciding_ms: &[u64]) -> Row {
    let (line, limits) = ("from the kill until a new leader has stored a state", [(50, 3_000), (100, 3_000)]);
    times(line, "p50 and worst ≤ 3 s", &[deciding_ms.to_vec()], limits)
}

/// The report has `runs` windows in which only brokers died, and then `with_instance` in which an instance died too.
pub(super) fn failovers(runs: usize, with_instance: usize, report: &Report) -> Vec<Row> {
    let sum = |windows: Range<usize>, of: fn(&WindowReport) -> usize| -> usize {
        report.clients.iter().flat_map(|client| &client.windows[windows.clone()]).map(of).sum()
    };
    let moves = |windows: &[WindowReport]| -> Vec<u64> {
        windows.iter().map(|window| window.every_partition.unwrap_or(u64::MAX)).collect()
    };
    let moved: Vec<Vec<u64>> = report.clients.iter().map(|client| moves(&client.windows[..runs])).collect();
    let all = runs + with_instance;
    let lost: usize = report.clients.iter().map(|client| client.lost).sum();
    let acked: usize = report.clients.iter().map(|client| client.acked).sum();
    let skipped = sum(runs..all, |window| window.not_consumed);
    let stuck = sum(runs..all, |window| usize::from(window.every_partition.is_none()));
    let stale = sum(0..all, |window| window.order_violations_fleet) + report.switched_early;
    let skipped_before = sum(0..runs, |window| window.not_consumed);
    vec![
        times(
            &format!("{runs} failovers, until every partition is acknowledged, worst library"),
            "p50 ≤ 0.8 s, worst ≤ 2.5 s",
            &moved,
            [(50, 800), (100, 2_500)],
        ),
        Row::new(
            &format!("{with_instance} more with kill -9 of an instance, `latest`"),
            "0 lost, 0 skipped",
            format!("{lost}, {skipped} of {acked} records; {stuck} producers did not move"),
            lost + skipped + stuck == 0,
        ),
        Row::new(
            "all failovers",
            "0 acknowledged by the wrong cluster, 0 skipped",
            format!("{stale}, {}", skipped_before + skipped),
            stale + skipped_before + skipped == 0,
        ),
    ]
}

/// `broken`: what the failing seeds said. `found`: how many of the `guards` cause a violation when they are off.
#[cfg(feature = "sim")]
pub(super) fn simulation(seeds: u64, broken: &[String], found: usize, guards: usize) -> Vec<Row> {
    let first = broken.first().map(|first| format!("; {}", brief(first))).unwrap_or_default();
    let measured = format!("{} violations{first}", broken.len());
    let reached = found == guards && guards >= 8;
    vec![
        Row::new(&format!("{seeds} seeds"), "no violation", measured, broken.is_empty()),
        Row::new(
            "guards, switched off",
            "each of at least 8 is found",
            format!("{found} of {guards}"),
            reached,
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::ClientReport;

    type Break = fn(&mut Tally);

    fn good() -> Tally {
        let mut tally = Tally { acked: 9, silences_ms: vec![vec![300; 20]; 2], ..Tally::default() };
        (tally.findings.deciding_ms, tally.findings.connections) = (vec![3_000], 1);
        tally
    }

    fn missed(rows: &[Row]) -> Vec<usize> {
        (0..rows.len()).filter(|at| !rows[*at].reached).collect()
    }

    #[test]
    fn each_goal_of_a_switch_can_be_missed() {
        assert!(missed(&switches(&Options::default(), &good())).is_empty());
        let breaks: [(Break, usize); 6] = [
            (|tally| tally.duplicated = 1, 0),
            (|tally| tally.broken = Some("switch 3 failed".into()), 0),
            (|tally| tally.silences_ms[1].fill(301), 1),
            (|tally| tally.silences_ms[0][..2].fill(1_001), 1),
            (|tally| tally.silences_ms[0].clear(), 1),
            (|tally| tally.poll_errors = vec![("franz".into(), 1)], 2),
        ];
        for (change, row) in breaks {
            let mut tally = good();
            change(&mut tally);
            assert_eq!(missed(&switches(&Options::default(), &tally)), [row], "{tally:?}");
        }
    }

    #[test]
    fn each_goal_of_a_trial_can_be_missed() {
        let breaks: [(Trial, Break, usize); 8] = [
            (Trial::Dealt, |tally| tally.pauses_ms = vec![("franz".into(), Some(60_001))], 2),
            (Trial::Dealt, |tally| tally.longest_silence_ms = 8_000, 1),
            (Trial::Stop, |tally| tally.stale_acks = 1, 0),
            (Trial::Leader, |tally| tally.findings.deciding_ms.push(3_001), 1),
            (Trial::Etcd, |tally| tally.longest_silence_ms = 8_000, 1),
            (Trial::Outage, |tally| tally.send_errors = 1, 0),
            (Trial::Blind, |tally| tally.findings.unasked_switches = 1, 0),
            (Trial::Takeover, |tally| tally.findings.refused = 1, 0),
        ];
        for (kind, change, row) in breaks {
            let mut tally = good();
            assert!(missed(&trial(kind, 10, 8, &tally)).is_empty(), "{kind:?}");
            change(&mut tally);
            assert_eq!(missed(&trial(kind, 10, 8, &tally)), [row], "{kind:?}");
        }
    }

    #[test]
    fn failovers_are_timed_without_those_that_kill_an_instance() {
        let rows = |times: [Option<u64>; 3]| {
            let windows = times.map(|every_partition| WindowReport { every_partition, ..Default::default() });
            let client = ClientReport { windows: windows.to_vec(), ..ClientReport::default() };
            missed(&failovers(2, 1, &Report { clients: vec![client], switched_early: 0 }))
        };
        assert!(rows([Some(800), Some(2_500), Some(9_000)]).is_empty());
        assert_eq!(rows([Some(800), None, Some(1)]), [0]);
        assert_eq!(rows([Some(1), Some(1), None]), [1]);
    }
}
