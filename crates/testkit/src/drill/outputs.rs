//! The verdicts on the outputs of the drills' applications: `Tally` of Streams, and the source `Counter` of Connect. Both must be exact.

use std::collections::{BTreeMap, HashSet};

use super::trial::{EXACT, Judgement, Trial};
use crate::clients::Event;

/// `trial` has the input. `output` has the lines `<input> <key> <count>`.
pub(super) fn of_tally(mut trial: Trial, output: &[String], events: &[Event]) -> Judgement {
    trial.add_output("the output", &inputs(output));
    trial.add_errors("the threads", events);
    let mut judgement = trial.judge(EXACT);
    judgement.faults.extend(miscounted_keys(output).into_iter().take(1));
    judgement
}

/// The source counts from 0, so it has written each number up to the highest.
pub(super) fn of_counter(mut trial: Trial, output: &[String]) -> Judgement {
    let number = |value: &String| value.rsplit_once('-')?.1.parse::<u64>().ok();
    let last = output.iter().filter_map(number).max().unwrap_or(0);
    trial.add_input(&Vec::from_iter((0..=last).map(|number| format!("connect-{number}"))));
    trial.add_output("the source's topic", &Vec::from_iter(output.iter().map(String::as_str)));
    trial.judge(EXACT)
}

/// The input of each line of `Tally`.
pub(super) fn inputs(output: &[String]) -> Vec<&str> {
    output.iter().filter_map(|line| line.split(' ').next()).collect()
}

/// Fails while `Tally` has not reached one of these values. It is for waiting, and no verdict.
pub(super) fn check_processed(values: &[String], output: &[String]) -> Result<(), String> {
    let processed: HashSet<&str> = inputs(output).into_iter().collect();
    let missing = values.iter().find(|value| !processed.contains(value.as_str()));
    missing.map_or(Ok(()), |value| Err(format!("{value} is not in the output")))
}

/// Keys whose counts in the lines `<input> <key> <count>` are not 1, 2, 3 and so on, in any order.
fn miscounted_keys(output: &[String]) -> Vec<String> {
    let mut keys: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for line in output {
        let mut words = line.split(' ').skip(1);
        let counts = keys.entry(words.next().unwrap_or_default()).or_default();
        counts.push(words.next().and_then(|count| count.parse().ok()).unwrap_or(0));
    }
    let fault = |(key, mut counts): (&str, Vec<u64>)| {
        counts.sort_unstable();
        let (count, expected) = counts.into_iter().zip(1..).find(|(count, expected)| count != expected)?;
        Some(format!("{key} has the count {count}, expected {expected}"))
    };
    keys.into_iter().filter_map(fault).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::promises::Mode;

    fn owned(values: &[&str]) -> Vec<String> {
        values.iter().map(|value| (*value).to_owned()).collect()
    }

    #[test]
    fn a_source_must_count_from_zero_and_must_not_be_silent() {
        let faults = |output| of_counter(Trial::new(Mode::OneLog), &owned(output)).faults.len();
        assert_eq!(faults(&["connect-1", "connect-0"]), 0);
        assert_eq!(faults(&["connect-0", "connect-2", "connect-2"]), 2);
        assert_eq!(faults(&[]), 1);
    }

    #[test]
    fn a_store_that_loses_or_gains_a_count_is_found_although_each_input_is_there_once() {
        let output = owned(&["a-0 k0 2", "a-1 k0 1", "a-2 k1 1", "a-3 k1 1", "a-4 k2 1", "a-5 k2 3"]);
        let mut trial = Trial::new(Mode::OneLog);
        trial.add_input(&owned(&inputs(&output)));
        assert_eq!(of_tally(trial, &output, &[]).faults, ["k1 has the count 1, expected 2"]);
        assert_eq!(miscounted_keys(&output)[1], "k2 has the count 3, expected 2");
    }
}
