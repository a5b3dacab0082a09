//! The rule that no two clusters acknowledge one partition.
//!
//! With one log each switch gives the new cluster higher offsets than all before. So a cluster that acknowledges after its successor shows as
//! an offset that goes back, whereas a failback does not. The clusters' own logs say which one has taken a record.

use std::time::Duration;

/// An acknowledged record.
#[derive(Clone, Debug)]
pub(super) struct Ack {
    pub(super) id: String,
    pub(super) offset: i64,
    pub(super) sent: Duration,
    pub(super) arrived: Duration,
    /// The clusters that have it from its producer, and not as a copy.
    pub(super) clusters: Vec<String>,
}

/// Returns how often the cluster has changed. `has_exact_times`: answers arrive in the order in which instances send them.
pub(super) fn judge(acks: &mut [Ack], has_exact_times: bool) -> Result<usize, String> {
    if let Some(ack) = acks.iter().find(|ack| ack.clusters.len() != 1) {
        return Err(format!("an acknowledged record is not on exactly one cluster: {ack:?}"));
    }
    acks.sort_by_key(|ack| ack.offset);
    let mut disorder = None;
    for (at, low) in acks.iter().enumerate() {
        for high in
            acks[at + 1..].iter().filter(|high| high.arrived < low.arrived || high.offset == low.offset)
        {
            let goes_back = high.arrived < low.sent || high.offset == low.offset;
            if low.clusters != high.clusters && (goes_back || has_exact_times) {
                return Err(format!("two clusters acknowledge one partition: {high:?}, and {low:?}"));
            } else if goes_back {
                disorder.get_or_insert_with(|| format!("offsets go back: {high:?}, and {low:?}"));
            }
        }
    }
    disorder
        .map_or_else(|| Ok(acks.windows(2).filter(|pair| pair[0].clusters != pair[1].clusters).count()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each record has its clusters, its offset, and the seconds of its request and its answer.
    fn verdict(records: &[(&str, i64, u64, u64)], has_exact_times: bool) -> Result<usize, String> {
        let ack = |&(clusters, offset, sent, arrived): &(&str, i64, u64, u64)| Ack {
            id: String::new(),
            offset,
            sent: Duration::from_secs(sent),
            arrived: Duration::from_secs(arrived),
            clusters: clusters.chars().map(String::from).collect(),
        };
        judge(&mut records.iter().map(ack).collect::<Vec<_>>(), has_exact_times)
    }

    #[test]
    fn a_failback_and_overtaking_answers_of_one_cluster_pass() {
        assert_eq!(verdict(&[("a", 0, 0, 2), ("a", 1, 0, 1), ("b", 9, 1, 3), ("a", 10, 4, 5)], true), Ok(2));
    }

    #[test]
    fn a_late_answer_of_the_old_cluster_fails_only_with_exact_times() {
        let records = [("a", 0, 0, 3), ("b", 9, 1, 2)];
        assert_eq!([false, true].map(|is_exact| verdict(&records, is_exact).is_ok()), [true, false]);
    }

    #[test]
    fn each_violation_is_named() {
        for (second, words) in [
            (("a", 8, 2, 3), "two clusters"),
            (("a", 9, 0, 1), "two clusters"),
            (("b", 8, 2, 3), "offsets go back"),
            (("", 10, 2, 3), "exactly one"),
            (("ab", 10, 2, 3), "exactly one"),
        ] {
            assert!(verdict(&[("b", 9, 0, 1), second], false).unwrap_err().contains(words), "{second:?}");
        }
    }
}
