//! What Pointsman holds after each round, and whether that levels off.

use std::{collections::BTreeMap, fmt, fs};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Deserializer, Value, json};

use super::super::{Journal, stage::Stage};
use crate::etcd::Etcd;

/// The first third of the rounds warms up, and the last is compared with the second.
pub(super) const MIN_ROUNDS: usize = 3;
/// Each gauge with the growth that counts as noise, unless [`NOISE_PERCENT`] is more.
const GAUGES: [(&str, usize); 4] =
    [("memory, KiB", 1024), ("open files", 3), ("state, bytes", 1024), ("keys in etcd", 3)];
const FILES: usize = 1;
const NOISE_PERCENT: usize = 5;
/// The switches that the state remembers of a chain. An hour does not fill that list, so only what exceeds it counts as state.
const HISTORY: usize = 100;

/// The values of [`GAUGES`] after each round.
#[derive(Default)]
pub(super) struct Levels {
    samples: Vec<[usize; 4]>,
    /// Whether the instance led a fleet at each of them.
    leads: Vec<bool>,
    pid: Option<u32>,
}

impl Levels {
    pub(super) fn rounds(&self) -> usize {
        self.samples.len()
    }

    /// Measures the first instance, and saves the state, which shows what has grown.
    pub(super) fn sample(&mut self, stage: &Stage<'_>, journal: &Journal) -> Result<(), String> {
        let pid = stage.instances[0].process.id();
        if *self.pid.get_or_insert(pid) != pid {
            return Err("the measured process was replaced".to_owned());
        }
        let (state, keys) = match stage.etcd.first() {
            Some(etcd) => dump(etcd)?,
            None => (fs::read(journal.dir.join("state.json")).map_err(|e| format!("the state: {e}"))?, 0),
        };
        let files = fs::read_dir(format!("/proc/{pid}/fd")).map_err(|e| format!("files of {pid}: {e}"))?;
        let memory = anonymous_kib(pid).ok_or_else(|| format!("/proc/{pid}/status has no RssAnon"))?;
        let state = String::from_utf8_lossy(&state);
        let sample = [memory, files.count(), state.len() - history_bytes(&state), keys];
        self.samples.push(sample);
        self.leads.push(!stage.etcd.is_empty() && stage.instances[0].leads());
        journal.save(&format!("state-{}.txt", self.rounds()), &state);
        let values = GAUGES.iter().zip(sample).map(|((name, _), value)| format!("{name}: {value}"));
        journal.note(&Vec::from_iter(values).join("; "));
        Ok(())
    }

    /// A line for each gauge that still grows.
    pub(super) fn failures(&self) -> Vec<String> {
        let failure = |(gauge, (name, noise)): (usize, (&str, usize))| {
            let (before, last) = (self.median(gauge, 1)?, self.median(gauge, 0)?);
            let grows = last > before + noise.max(before * NOISE_PERCENT / 100);
            grows.then(|| format!("{name}: grows from {before} in the second third to {last} in the last"))
        };
        GAUGES.into_iter().enumerate().filter_map(failure).collect()
    }

    /// The median in a third of the rounds, counted from the end.
    fn median(&self, gauge: usize, third: usize) -> Option<usize> {
        let length = self.rounds() / MIN_ROUNDS;
        let of_role = if gauge == FILES { self.files_of_leader() } else { 0 };
        let samples = self.samples.iter().zip(&self.leads).rev().skip(third * length).take(length);
        median(samples.map(|(sample, leads)| sample[gauge].saturating_sub(if *leads { of_role } else { 0 })))
    }

    /// A leader has further connections to brokers. Only neighbouring rounds say how many, so that a leak is not taken for them.
    fn files_of_leader(&self) -> usize {
        let step = |(pair, leads): (&[[usize; 4]], &[bool])| match leads {
            [true, false] => Some(pair[0][FILES].saturating_sub(pair[1][FILES])),
            [false, true] => Some(pair[1][FILES].saturating_sub(pair[0][FILES])),
            _ => None,
        };
        median(self.samples.windows(2).zip(self.leads.windows(2)).filter_map(step)).unwrap_or(0)
    }
}

fn median(values: impl Iterator<Item = usize>) -> Option<usize> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

impl fmt::Display for Levels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "round{}", GAUGES.map(|(name, _)| format!("{name:>14}")).concat())?;
        for ((sample, leads), round) in self.samples.iter().zip(&self.leads).zip(1..) {
            let role = if *leads { "  leader" } else { "" };
            writeln!(f, "{round:5}{}{role}", sample.map(|value| format!("{value:14}")).concat())?;
        }
        Ok(())
    }
}

/// Resident memory without the program's code, whose pages come and go.
fn anonymous_kib(pid: u32) -> Option<usize> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.split_once("RssAnon:")?.1.split_whitespace().next()?.parse().ok()
}

/// The text of the state, then all other keys with their values; and the number of keys.
fn dump(etcd: &Etcd) -> Result<(Vec<u8>, usize), String> {
    // The range from byte 0 to byte 0 stands for all keys.
    let answer = etcd.call("/v3/kv/range", &json!({ "key": "AA==", "range_end": "AA==" }))?;
    let pairs = answer["kvs"].as_array().ok_or("etcd has no keys")?;
    let decode = |text: &Value| {
        BASE64_STANDARD.decode(text.as_str().unwrap_or_default()).map_err(|e| format!("etcd: {e}"))
    };
    let mut all = BTreeMap::new();
    for pair in pairs {
        all.insert(String::from_utf8_lossy(&decode(&pair["key"])?).into_owned(), decode(&pair["value"])?);
    }
    let (prefix, root) = all
        .iter()
        .find_map(|(key, value)| {
            Some((key.strip_suffix("/state")?.to_owned(), serde_json::from_slice::<Value>(value).ok()?))
        })
        .ok_or("etcd has no state")?;
    // Each failover adds a report, up to a limit that an hour does not reach.
    all.retain(|key, _| !key.starts_with(&format!("{prefix}/reports/")));
    let (mut text, keys) = (Vec::new(), all.len());
    for chunk in root["chunks"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        text.extend(all.remove(&format!("{prefix}/chunks/{chunk}")).unwrap_or_default());
    }
    for (key, value) in all {
        text.extend([key.as_bytes(), b" ", &value, b"\n"].concat());
    }
    Ok((text, keys))
}

/// The bytes of the first [`HISTORY`] entries of each list of switches.
fn history_bytes(state: &str) -> usize {
    let list = |mut rest: &str| {
        let length = rest.len();
        for _ in 0..HISTORY {
            let mut entries = Deserializer::from_str(rest).into_iter::<Value>();
            let Some(Ok(_)) = entries.next() else { break };
            rest = rest[entries.byte_offset()..].trim_start_matches(',');
        }
        length - rest.len()
    };
    state.split("\"switches\": [").skip(1).map(list).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failures(files: impl Fn(usize) -> usize) -> Vec<String> {
        failures_in_fleet(files, |_| false)
    }

    fn failures_in_fleet(files: impl Fn(usize) -> usize, leads: impl Fn(usize) -> bool) -> Vec<String> {
        let samples =
            (0..18).map(|round| [9000, files(round) + 8 * usize::from(leads(round)), 500, 0]).collect();
        Levels { samples, leads: (0..18).map(leads).collect(), pid: None }.failures()
    }

    #[test]
    fn a_change_of_the_leader_neither_counts_as_a_leak_nor_hides_one() {
        for leads_last in [true, false] {
            let leads = |round| (round >= 12) == leads_last;
            assert!(failures_in_fleet(|_| 40, leads).is_empty());
            assert_eq!(failures_in_fleet(|round| 40 + round, leads).len(), 1);
        }
    }

    #[test]
    fn only_a_history_beyond_its_limit_counts_as_state() {
        let counted = |entries: usize| {
            let state = format!("{:#}", json!({ "switches": vec![json!({ "to": "a" }); entries], "z": 1 }));
            state.len() - history_bytes(&state)
        };
        assert_eq!(counted(1), counted(HISTORY));
        assert!(counted(HISTORY + 1) > counted(HISTORY));
    }

    #[test]
    fn one_more_file_in_each_round_fails() {
        assert_eq!(
            failures(|round| 40 + round),
            ["open files: grows from 49 in the second third to 55 in the last"]
        );
    }

    #[test]
    fn a_warm_up_and_a_single_peak_pass() {
        assert!(failures(|round| 10 * round.min(6)).is_empty());
        assert!(failures(|round| if round == 17 { 400 } else { 40 }).is_empty());
    }
}
