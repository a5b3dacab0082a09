//! The results of the drill, summed over its clients, in the same terms for independent and for mirrored clusters.

use std::collections::HashSet;

use super::Summary;
use crate::drill::fleet::Findings;
use crate::history::{SequenceInput, SequenceReport, Side};

#[derive(Debug, Default)]
pub(in crate::drill) struct Tally {
    pub acked: usize,
    pub lost: usize,
    /// Superfluous copies, in one log or in both.
    pub duplicated: usize,
    pub reordered: usize,
    /// See [`stale_acks`].
    pub stale_acks: usize,
    pub send_errors: usize,
    /// By client.
    pub poll_errors: Vec<(String, usize)>,
    /// For each producer, its longest silence at each switch.
    pub silences_ms: Vec<Vec<u64>>,
    /// Of any producer, at a switch or not.
    pub longest_silence_ms: u64,
    /// By consumer: the longest time between two records of a partition, in milliseconds.
    pub pauses_ms: Vec<(String, Option<u64>)>,
    /// The verdict of the drill, if a promise did not hold.
    pub broken: Option<String>,
    pub findings: Findings,
}

impl Tally {
    pub(super) fn of(summary: &Summary) -> Self {
        let sum = |of: fn(&SequenceReport) -> usize| -> usize {
            summary.producers.iter().map(|producer| of(&producer.sequence)).sum()
        };
        Self {
            acked: sum(|s| s.acked),
            lost: sum(|s| s.lost),
            duplicated: sum(|s| s.acked_twice + s.again_in_visit + s.again_after_ack + s.again_later),
            reordered: sum(|s| s.disorder_in_visit + s.disorder_over_visits),
            stale_acks: summary.stale_acks.unwrap_or(0),
            send_errors: sum(|s| s.app_errors),
            poll_errors: summary.consumers.iter().map(|c| (c.client.clone(), c.app_errors)).collect(),
            silences_ms: summary.producers.iter().map(|producer| producer.silences_ms.clone()).collect(),
            longest_silence_ms: summary.producers.iter().map(|p| p.silence_ms).max().unwrap_or(0),
            pauses_ms: summary.consumers.iter().map(|c| (c.client.clone(), c.silences.worst)).collect(),
            broken: summary.verdict().err(),
            findings: summary.fleet.clone().unwrap_or_default(),
        }
    }
}

/// Acknowledged records that only the old cluster has, and that it got after a switch had ended. No client's clock is needed for that.
///
/// `left`: for each visit but the last, the end offsets of its cluster when the switch away from it had ended.
pub(super) fn stale_acks(input: &SequenceInput<'_>, left: &[Vec<u64>]) -> usize {
    let acks = input.producers.iter().flat_map(|producer| &producer.acks);
    let acked: HashSet<&str> = acks.map(|ack| ack.value.as_str()).collect();
    let of_visit = |(at, ends): (usize, &Vec<u64>)| {
        let (old, new) = match input.visits[at].side {
            Side::Primary => (input.primary, input.secondary),
            Side::Secondary => (input.secondary, input.primary),
        };
        let is_late = |partition: usize, offset: u64| {
            let next = input.visits.get(at + 2).map_or(u64::MAX, |visit| visit.starts[partition]);
            (ends[partition]..next).contains(&offset)
        };
        let late = old.records().filter(|(partition, offset, _)| is_late(*partition as usize, *offset));
        late.filter(|(_, _, value)| acked.contains(value) && new.copies(value) == 0).count()
    };
    left.iter().enumerate().map(of_visit).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::log_of as log;
    use crate::history::{Ack, ClientHistory, Visit};

    #[test]
    fn only_what_the_old_cluster_alone_got_between_two_visits_is_stale() {
        let ack = |value: &str| Ack { at: 0, after: 0, partition: 0, offset: 0, value: value.to_owned() };
        let acks = ["before", "stale", "retried", "back"].map(ack).to_vec();
        let visit = |(side, start): (Side, u64)| Visit { side, begun: 0, starts: vec![start] };
        let input = SequenceInput {
            producers: &[ClientHistory { acks, ..ClientHistory::default() }],
            primary: &log(&["before", "stale", "retried", "not acknowledged", "back"]),
            secondary: &log(&["retried"]),
            visits: &[(Side::Primary, 0), (Side::Secondary, 0), (Side::Primary, 4)].map(visit),
        };
        assert_eq!(stale_acks(&input, &[vec![1], vec![1]]), 1);
        assert_eq!(stale_acks(&input, &[vec![2], vec![1]]), 0);
    }
}
