//! `--crash`: when Pointsman is killed, and how long clients stand still after its restart.

use std::fmt::Write;
use std::time::Duration;

use serde::Serialize;

use super::super::summary::Figure;
use crate::history::ClientHistory;
use crate::rng::Rng;

const NANOS_PER_MILLI: u64 = 1_000_000;
/// The guess of how long a switch takes before one has been measured, in milliseconds.
const FIRST_SWITCH_MS: usize = 400;
const SHORTEST_SWITCH_MS: usize = 20;
/// Longest time that a client may stand still when Pointsman listens again, in milliseconds.
const STILL_GOAL: u64 = 5_000;

/// One crash. Times are the wall clock in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kill {
    /// When the switch stored its first step.
    pub(super) begun: u64,
    /// When the command ended, by itself or by the crash.
    pub(super) ended: u64,
    pub(super) killed: u64,
    /// When the new process accepted a connection.
    pub(super) listening: u64,
}

/// The crashes of a run.
#[derive(Debug)]
pub(super) struct Crashes {
    kills: Vec<Kill>,
    /// How long a switch takes, as far as is known. That depends on the machine and on the number of clients.
    switch_ms: usize,
}

/// What the crashes did to clients.
#[derive(Clone, Debug, Serialize)]
pub struct CrashReport {
    /// For each crash, the time from the first step of its switch to the kill, in milliseconds.
    pub delays_ms: Vec<u64>,
    /// Kills that came before the command had ended.
    pub within_switch: usize,
    /// From a kill until Pointsman listens again.
    pub down: Figure,
    /// For each client, the longest silence of a partition after each crash. It counts from the moment at which Pointsman listens again.
    pub still: Vec<(String, Figure)>,
}

impl Crashes {
    pub(super) fn new() -> Self {
        Self { kills: Vec::new(), switch_ms: FIRST_SWITCH_MS }
    }

    /// A random moment of the next switch.
    pub(super) fn delay(&self, rng: &mut Rng) -> Duration {
        rng.ms(0, self.switch_ms)
    }

    /// A switch that ended before its kill shows how long switches take. One that did not may have taken longer than is known.
    pub(super) fn note(&mut self, kill: Kill) {
        self.switch_ms = if kill.ended < kill.killed {
            let took = usize::try_from(millis(kill.begun, kill.ended)).unwrap_or(usize::MAX);
            took.max(self.switch_ms / 2).max(SHORTEST_SWITCH_MS)
        } else {
            self.switch_ms + self.switch_ms / 16
        };
        self.kills.push(kill);
    }

    /// `None`: there was no crash.
    pub(super) fn report<'a>(
        &self,
        producers: &[ClientHistory],
        consumers: impl Iterator<Item = &'a ClientHistory>,
    ) -> Option<CrashReport> {
        let row = |client: &ClientHistory, role: &str| {
            (format!("{} {role}", client.client), Figure::of(self.still(client).into_iter().map(Some)))
        };
        let producers = producers.iter().map(|client| row(client, "producer"));
        (!self.kills.is_empty()).then(|| CrashReport {
            delays_ms: self.kills.iter().map(|kill| millis(kill.begun, kill.killed)).collect(),
            within_switch: self.kills.iter().filter(|kill| kill.ended >= kill.killed).count(),
            down: Figure::of(self.kills.iter().map(|kill| Some(millis(kill.killed, kill.listening)))),
            still: producers.chain(consumers.map(|client| row(client, "consumer"))).collect(),
        })
    }

    /// For each crash, the longest silence of a partition after it, in milliseconds. One that lasts over further crashes counts in full.
    fn still(&self, client: &ClientHistory) -> Vec<u64> {
        let acks = client.acks.iter().map(|ack| (ack.partition, ack.at));
        let mut events: Vec<_> =
            acks.chain(client.consumed.iter().map(|record| (record.partition, record.at))).collect();
        events.sort_unstable();
        let longest = |(number, kill): (usize, &Kill)| {
            let next = self.kills.get(number + 1).map_or(u64::MAX, |next| next.killed);
            let silences = events.windows(2).filter(|pair| pair[0].0 == pair[1].0).map(|pair| {
                let (from, to) = (pair[0].1, pair[1].1);
                if from < kill.listening { millis(kill.listening, to) } else { millis(from, to.min(next)) }
            });
            silences.max().unwrap_or(0)
        };
        self.kills.iter().enumerate().map(longest).collect()
    }
}

impl CrashReport {
    /// The clients that stood still for too long, in words.
    pub(super) fn missed(&self) -> Vec<String> {
        let late = self.still.iter().filter(|(_, still)| still.worst.is_none_or(|worst| worst > STILL_GOAL));
        let goal = STILL_GOAL / 1000;
        late.map(|(client, still)| {
            format!("{client}: still for {still} s after a restart, the goal is {goal} s")
        })
        .collect()
    }

    /// The table, in Markdown.
    pub(super) fn table(&self) -> String {
        let mut text = format!(
            "\n{} kills, {} to {} ms after the first step of a switch, {} of them before its end; down for, s, p50 / worst: {}\n\n\
             | client | still, counted from the moment at which Pointsman listens again, p50 / worst |\n| --- | --- |\n",
            self.delays_ms.len(),
            self.delays_ms.iter().min().unwrap_or(&0),
            self.delays_ms.iter().max().unwrap_or(&0),
            self.within_switch,
            self.down,
        );
        for (client, still) in &self.still {
            let _ = writeln!(text, "| {client} | {still} |");
        }
        text
    }
}

fn millis(from: u64, to: u64) -> u64 {
    to.saturating_sub(from) / NANOS_PER_MILLI
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Ack;

    fn kill(millis: [u64; 4]) -> Kill {
        let [begun, ended, killed, listening] = millis.map(|ms| ms * NANOS_PER_MILLI);
        Kill { begun, ended, killed, listening }
    }

    fn producer(millis: &[u64]) -> ClientHistory {
        let ack = |ms: &u64| Ack {
            at: ms * NANOS_PER_MILLI,
            after: 0,
            partition: 0,
            offset: 0,
            value: String::new(),
        };
        ClientHistory {
            client: "java".to_owned(),
            acks: millis.iter().map(ack).collect(),
            ..ClientHistory::default()
        }
    }

    #[test]
    fn the_moments_of_the_kills_follow_the_length_of_switches() {
        let mut crashes = Crashes::new();
        let lengths = [[0, 301, 300, 900], [0, 250, 300, 900], [0, 0, 100, 900]].map(|times| {
            crashes.note(kill(times));
            crashes.switch_ms
        });
        assert_eq!(lengths, [425, 250, 125]);
    }

    #[test]
    fn a_silence_counts_from_the_restart_and_over_further_crashes() {
        let mut crashes = Crashes::new();
        crashes.note(kill([900, 1_001, 1_000, 2_000]));
        crashes.note(kill([2_900, 2_950, 3_000, 4_000]));
        assert_eq!(crashes.still(&producer(&[990, 2_300, 2_600, 4_100])), [400, 100]);

        let report = crashes.report(&[producer(&[990, 7_100])], std::iter::empty()).unwrap();
        assert_eq!(
            report.missed(),
            ["java producer: still for 3.10 / 5.10 s after a restart, the goal is 5 s"]
        );
        assert!(
            report
                .table()
                .contains("2 kills, 100 to 100 ms after the first step of a switch, 1 of them before")
        );
    }
}
