//! The partitions and the target of a reset, as operators write them.

use crate::{config::parse_duration, limits, support::date};
use std::{collections::BTreeSet, str::FromStr, time::Duration};

/// Where a group continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// At the first record.
    Earliest,
    /// After the last record.
    Latest,
    /// At this offset.
    Offset(i64),
    /// At the first record with this timestamp (Unix time in milliseconds) or a later one.
    Time(u64),
    /// At the first record that is not older than this.
    Ago(Duration),
    /// This many offsets after the committed one, or before it.
    Shift(i64),
    /// At the committed offset of another group.
    AsGroup(String),
}

/// What the clusters report about a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Known {
    /// The first offset of the log.
    pub start: i64,
    /// The offset after the last record.
    pub end: i64,
    /// The committed offset of the group.
    pub committed: Option<i64>,
    /// The offset at the time of the target, or that of the other group.
    pub looked_up: Option<i64>,
}

impl Target {
    /// The timestamp for ListOffsets, if the target is a time.
    pub fn timestamp(&self, now_unix_ms: u64) -> Option<i64> {
        let at = match self {
            Self::Time(at) => *at,
            Self::Ago(ago) => now_unix_ms.saturating_sub(u64::try_from(ago.as_millis()).unwrap_or(u64::MAX)),
            _ => return None,
        };
        Some(i64::try_from(at).unwrap_or(i64::MAX))
    }

    /// The offset to commit.
    ///
    /// # Errors
    /// It is undefined or outside of the log. Consumers would then follow their own `auto.offset.reset`.
    pub fn resolve(&self, known: Known) -> Result<i64, String> {
        let Known { start, end, committed, looked_up } = known;
        let offset = match self {
            Self::Earliest => start,
            Self::Latest => end,
            Self::Offset(offset) => *offset,
            // No record is that new.
            Self::Time(_) | Self::Ago(_) => looked_up.unwrap_or(end),
            Self::Shift(by) => {
                committed.ok_or("the group has no committed offset to shift")?.saturating_add(*by)
            }
            Self::AsGroup(other) => {
                looked_up.ok_or_else(|| format!("group {other:?} has no committed offset"))?
            }
        };
        let outside = || format!("offset {offset} is outside of the log, which goes from {start} to {end}");
        Some(offset).filter(|offset| (start..=end).contains(offset)).ok_or_else(outside)
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let target = match text.split_once(' ').unwrap_or((text, "")) {
            ("earliest", "") => Some(Self::Earliest),
            ("latest", "") => Some(Self::Latest),
            ("offset", number) => number.parse().ok().filter(|offset| *offset >= 0).map(Self::Offset),
            ("time", at) => date::parse_utc(at).map(Self::Time),
            ("as-group", group) if !group.is_empty() => Some(Self::AsGroup(group.into())),
            (signed, "") if signed.starts_with(['+', '-']) => {
                let ago = || signed.strip_prefix('-').and_then(parse_duration).map(Self::Ago);
                signed.parse().ok().map(Self::Shift).or_else(ago)
            }
            _ => None,
        };
        let expected =
            "earliest, latest, offset 42, time 2026-12-24T18:00:00Z, -10m, +1000, -1000 or as-group NAME";
        target.ok_or_else(|| format!("expected a target such as {expected}, found {text:?}"))
    }
}

/// A topic and some of its partitions: `orders` or `orders:0,2,5-7`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    /// The topic.
    pub topic: String,
    /// Ranges of partitions, each with its first and last one. Empty: all partitions.
    ranges: Vec<(i32, i32)>,
}

impl Selection {
    /// The selected partitions of a topic that has `count` of them.
    ///
    /// # Errors
    /// One of them does not exist.
    pub fn partitions(&self, count: i32) -> Result<BTreeSet<i32>, String> {
        match self.ranges.iter().map(|(_, last)| *last).max() {
            None => Ok((0..count).collect()),
            Some(last) if last < count => {
                Ok(self.ranges.iter().flat_map(|(first, last)| *first..=*last).collect())
            }
            Some(last) => {
                Err(format!("topic {:?} has no partition {last}: its last one is {}", self.topic, count - 1))
            }
        }
    }
}

impl FromStr for Selection {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let range = |part: &str| {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            first.parse().ok().zip(last.parse().ok()).filter(|(first, last)| first <= last)
        };
        let (topic, ranges) = match text.split_once(':') {
            Some((topic, list)) => (topic, list.split(',').map(range).collect()),
            None => (text, Some(Vec::new())),
        };
        match ranges {
            Some(ranges) if (1..=limits::RESET_NAME).contains(&topic.len()) => {
                Ok(Self { topic: topic.into(), ranges })
            }
            _ => Err(format!("expected a topic such as orders or orders:0,2,5-7, found {text:?}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: Known = Known { start: 10, end: 100, committed: Some(50), looked_up: Some(30) };

    fn resolve(text: &str, known: Known) -> Result<i64, String> {
        text.parse::<Target>()?.resolve(known)
    }

    #[test]
    fn each_target_has_its_offset() {
        let targets = ["earliest", "latest", "offset 100", "+7", "-40", "-1m30s", "as-group a b"];
        assert_eq!(targets.map(|text| resolve(text, KNOWN)), [10, 100, 100, 57, 10, 30, 30].map(Ok));
        assert_eq!(resolve("-1s", Known { looked_up: None, ..KNOWN }), Ok(100));
        let at = |text: &str| text.parse::<Target>().unwrap().timestamp(1_000_000);
        assert_eq!(
            ["-10m", "-2d", "time 1970-01-01T00:00:05Z", "-10"].map(at),
            [Some(400_000), Some(0), Some(5_000), None]
        );
    }

    #[test]
    fn a_target_outside_of_the_log_or_without_a_base_is_refused() {
        for text in ["offset 9", "offset 101", "+51", "-41", "+9223372036854775807"] {
            assert!(resolve(text, KNOWN).unwrap_err().contains("from 10 to 100"), "{text}");
        }
        let unknown = Known { committed: None, looked_up: None, ..KNOWN };
        for text in ["+1", "as-group other"] {
            assert!(resolve(text, unknown).unwrap_err().contains("no committed offset"), "{text}");
        }
    }

    #[test]
    fn ambiguous_targets_are_refused() {
        for text in ["", "42", "10m", "+10m", "offset -1", "latest 1", "as-group", "time 01/02/2026"] {
            assert!(text.parse::<Target>().is_err(), "{text}");
        }
    }

    #[test]
    fn partitions_are_lists_and_ranges() {
        let of = |text: &str| text.parse::<Selection>()?.partitions(4).map(Vec::from_iter);
        assert_eq!((of("t"), of("t:3,0-1,1")), (Ok(vec![0, 1, 2, 3]), Ok(vec![0, 1, 3])));
        for text in ["", ":0", "t:", "t:-1", "t:2-1", "t:4", "t:0-2147483647"] {
            assert!(of(text).is_err(), "{text}");
        }
    }

    #[test]
    fn whatever_is_accepted_stays_within_the_log_and_the_topic() {
        let words =
            ["", "-", "+", ":", ",", " ", "3", "99999999999999999999", "d", ".", "é", "offset ", "time "];
        for number in 0..words.len().pow(4) {
            let text: String =
                (0..4).map(|place| words[number / words.len().pow(place) % words.len()]).collect();
            assert!(resolve(&text, KNOWN).iter().all(|offset| (10..=100).contains(offset)), "{text}");
            let partitions = text.parse::<Selection>().and_then(|selection| selection.partitions(4));
            assert!(partitions.iter().flatten().all(|partition| (0..4).contains(partition)), "{text}");
        }
    }
}
