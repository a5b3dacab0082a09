//! Whether the offsets that a member got after a reset are exact.

use std::ops::Range;

use crate::clients::Event;

/// The offsets of one partition around a reset.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expected {
    /// The member's position, which it has also committed.
    pub(super) before: u64,
    pub(super) target: u64,
    pub(super) end: u64,
}

/// The offsets of the records among these events, by partition.
pub(super) fn offsets(events: &[Event], partitions: usize) -> Vec<Vec<u64>> {
    let mut read = vec![Vec::new(); partitions];
    for event in events {
        if let Event::Rec { p, o, .. } = event {
            read[*p as usize].push(*o);
        }
    }
    read
}

/// The errors that the application saw.
pub(super) fn errors(events: &[Event]) -> Vec<String> {
    let message = |event: &Event| if let Event::Err { msg, .. } = event { Some(msg.clone()) } else { None };
    events.iter().filter_map(message).collect()
}

/// Checks the offsets that a member got in each partition.
///
/// It may read on from its old position until it notices the reset. Then it must get everything from the target on, once and in order.
/// With `may_repeat` it may then get records from the target on again: a crash makes members rejoin, and the command is repeated.
pub(super) fn check(partitions: &[Expected], read: &[Vec<u64>], may_repeat: bool) -> Result<(), String> {
    let mut has_moved = false;
    for (index, (expected, offsets)) in partitions.iter().zip(read).enumerate() {
        let runs = runs(offsets);
        let reads_on = runs.first().is_some_and(|run| run.start == expected.before);
        let after = &runs[usize::from(reads_on)..];
        // A member that notices the reset exactly at the target leaves no gap. Other partitions show whether it has moved.
        let is_seamless = reads_on && after.is_empty() && runs[0].end == expected.end;
        if !is_seamless && !is_exact(expected, after, may_repeat) {
            return Err(format!("partition {index}: got {runs:?}, expected {expected:?}"));
        }
        has_moved |= !is_seamless;
    }
    if has_moved { Ok(()) } else { Err("the member has kept its positions".to_owned()) }
}

fn is_exact(expected: &Expected, runs: &[Range<u64>], may_repeat: bool) -> bool {
    let mut reached = expected.target;
    for run in runs {
        if !(expected.target..=reached).contains(&run.start) {
            return false;
        }
        reached = reached.max(run.end);
    }
    runs.last().is_some_and(|run| run.end == expected.end) && (may_repeat || runs.len() == 1)
}

/// The runs of consecutive offsets.
fn runs(offsets: &[u64]) -> Vec<Range<u64>> {
    offsets.chunk_by(|a, b| a + 1 == *b).map(|run| run[0]..run[run.len() - 1] + 1).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_accepted(before: u64, offsets: &[u64], may_repeat: bool) -> bool {
        check(&[Expected { before, target: 3, end: 6 }], &[offsets.to_vec()], may_repeat).is_ok()
    }

    #[test]
    fn after_a_reset_backwards_the_next_record_is_the_target() {
        assert!(is_accepted(6, &[3, 4, 5], false));
        for wrong in [vec![], vec![4, 5], vec![2, 3, 4, 5], vec![3, 5], vec![3, 4]] {
            assert!(!is_accepted(6, &wrong, true), "{wrong:?}");
        }
    }

    #[test]
    fn a_member_may_read_on_but_must_notice_a_reset_forwards() {
        assert!(is_accepted(1, &[3, 4, 5], false) && is_accepted(1, &[1, 2, 3, 4, 5, 3, 4, 5], false));
        assert!(!is_accepted(1, &[1, 2, 3, 4, 5], true) && !is_accepted(1, &[1, 2, 1, 2, 3, 4, 5], true));
    }

    #[test]
    fn records_come_again_only_after_a_crash() {
        assert_eq!(
            [true, false].map(|may_repeat| is_accepted(6, &[3, 4, 3, 4, 5], may_repeat)),
            [true, false]
        );
    }
}
