//! The verdicts of the one-log drill, from what applications have read and written. Each function lists faults.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::clients::Event;

/// The partition and the value of each consumed record.
pub(super) fn records(events: &[Event]) -> Vec<(u32, String)> {
    let record =
        |event: &Event| if let Event::Rec { p, v, .. } = event { Some((*p, v.clone())) } else { None };
    events.iter().filter_map(record).collect()
}

pub(super) fn values(records: &[(u32, String)]) -> Vec<&str> {
    records.iter().map(|(_, value)| value.as_str()).collect()
}

/// The errors that an application got.
pub(in crate::drill) fn errors(events: &[Event]) -> Vec<String> {
    let error = |event: &Event| match event {
        Event::Err { msg, .. } => Some(msg.chars().take(400).collect()),
        _ => None,
    };
    events.iter().filter_map(error).collect()
}

/// How many records a driver has consumed, or its first error.
pub(super) fn progress(events: &[Event]) -> Result<usize, String> {
    let count = events.iter().filter(|event| matches!(event, Event::Rec { .. })).count();
    errors(events).into_iter().next().map_or(Ok(count), Err)
}

pub(in crate::drill) fn missing(expected: &[String], found: &[&str]) -> Vec<String> {
    let found: HashSet<&str> = found.iter().copied().collect();
    expected
        .iter()
        .filter(|value| !found.contains(value.as_str()))
        .map(|value| format!("{value} is missing"))
        .collect()
}

pub(in crate::drill) fn repeated(found: &[&str]) -> Vec<String> {
    let mut seen = HashSet::new();
    found.iter().filter(|value| !seen.insert(**value)).map(|value| format!("{value} is repeated")).collect()
}

/// What keeps `found` from having each expected value exactly once.
pub(in crate::drill) fn inexact(expected: &[String], found: &[&str]) -> Vec<String> {
    [missing(expected, found), repeated(found)].concat()
}

/// Records that come after a later one of their partition. Values are `<producer>-<number>`, of one producer.
pub(in crate::drill) fn out_of_order(records: &[(u32, String)]) -> Vec<String> {
    let (mut last, mut faults) = (HashMap::new(), Vec::new());
    for (partition, value) in records {
        if let Some(before) = last.insert(partition, value).filter(|before| number(before) > number(value)) {
            faults.push(format!("{value} came after {before}"));
        }
    }
    faults
}

/// What keeps the values `<name>-<number>` from counting from 0 without a gap or a repetition.
pub(in crate::drill) fn miscounted_source(name: &str, found: &[&str]) -> Vec<String> {
    let last = found.iter().filter_map(|value| number(value)).max().unwrap_or(0);
    inexact(&(0..=last).map(|number| format!("{name}-{number}")).collect::<Vec<_>>(), found)
}

/// The input of each line `<input> <key> <count>`.
pub(in crate::drill) fn inputs(output: &[String]) -> Vec<&str> {
    output.iter().filter_map(|line| line.split(' ').next()).collect()
}

/// Keys whose counts in the lines `<input> <key> <count>` are not 1, 2, 3 and so on, in any order.
pub(in crate::drill) fn miscounted_keys(output: &[String]) -> Vec<String> {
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

/// How much longer the worst of `paused` took than the median of `usual`; `None` if either is empty.
pub(super) fn delay(mut usual: Vec<u64>, paused: &[u64]) -> Option<u64> {
    usual.sort_unstable();
    Some(paused.iter().max()?.saturating_sub(*usual.get(usual.len() / 2)?))
}

fn number(value: &str) -> Option<u64> {
    value.rsplit_once('-')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owned(values: &[&str]) -> Vec<String> {
        values.iter().map(|value| (*value).to_owned()).collect()
    }

    #[test]
    fn a_repetition_does_not_make_up_for_a_missing_record() {
        let expected = owned(&["a-0", "a-1"]);
        assert_eq!(inexact(&expected, &["a-0", "a-0"]), ["a-1 is missing", "a-0 is repeated"]);
        assert!(inexact(&expected, &["a-1", "a-0"]).is_empty());
    }

    #[test]
    fn order_is_judged_by_number_within_each_partition() {
        let records = [(0, "a-9"), (1, "a-1"), (0, "a-12"), (1, "a-7"), (1, "a-4")];
        assert_eq!(out_of_order(&records.map(|(p, value)| (p, value.to_owned()))), ["a-4 came after a-7"]);
    }

    #[test]
    fn a_source_must_count_from_zero_and_must_not_be_silent() {
        assert!(miscounted_source("c", &["c-1", "c-0"]).is_empty());
        assert_eq!(miscounted_source("c", &["c-0", "c-2", "c-2"]), ["c-1 is missing", "c-2 is repeated"]);
        assert_eq!(miscounted_source("c", &[]), ["c-0 is missing"]);
    }

    #[test]
    fn a_store_that_loses_or_gains_a_count_is_found_although_each_input_is_there_once() {
        let output = owned(&["a-0 k0 2", "a-1 k0 1", "a-2 k1 1", "a-3 k1 1", "a-4 k2 1", "a-5 k2 3"]);
        assert!(repeated(&inputs(&output)).is_empty());
        assert_eq!(
            miscounted_keys(&output),
            ["k1 has the count 1, expected 2", "k2 has the count 3, expected 2"]
        );
    }

    #[test]
    fn the_delay_is_that_of_the_worst_attempt_and_needs_measurements() {
        assert_eq!(delay(vec![900, 100, 200], &[150, 2_300, 250]), Some(2_100));
        assert_eq!(delay(vec![200], &[100]), Some(0));
        assert_eq!((delay(vec![], &[1]), delay(vec![1], &[])), (None, None));
    }

    #[test]
    fn an_error_ends_the_progress() {
        let record = Event::Rec { t: 1, p: 0, o: 0, v: "a-0".into() };
        assert_eq!(progress(std::slice::from_ref(&record)), Ok(1));
        assert_eq!(
            progress(&[record, Event::Err { t: 2, fatal: true, msg: "gone".into() }]),
            Err("gone".into())
        );
    }
}
