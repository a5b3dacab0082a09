//! The partitions on which clients cannot work although their cluster has quorum (`docs/decisions/0055-partial-outages.md`).
//!
//! Pure. Metadata and probes say what is wrong, and [complaints](super::complaints) say who minds. A coordinator is a partition too.

#[cfg(test)]
mod tests;

use super::{
    LogOffsets, NodeId,
    complaints::{Complaint, is_coordinator_log},
    topology::{Partition, Topology},
};
use crate::{
    Now, TopicPartition,
    limits::{COMPLAINT_GAP, COMPLAINTS, FAILING_AFTER, KAFKA_HEALS, UNANSWERED},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// Why a partition is unavailable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Cause {
    /// It has no leader.
    Leaderless,
    /// Its leader fails the probes.
    OutOfReach,
    /// It has fewer replicas in sync than `min.insync.replicas`.
    BelowMinimum,
    /// Its leader keeps failing requests, or does not answer them.
    Failing,
}

/// An unavailable partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trouble {
    /// The present one.
    pub cause: Cause,
    /// Since when it has had any.
    pub since: Now,
    /// For how long clients of this instance have tried in vain; `None`: it is not in use.
    pub stuck: Option<Duration>,
}

/// What a poll has found of replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Replicas {
    /// The replicas in sync of each partition that lacks some.
    pub in_sync: BTreeMap<TopicPartition, usize>,
    /// For their topics and those with complaints: `min.insync.replicas` if the cluster shows it, and the replication factor.
    pub topics: BTreeMap<Arc<str>, (Option<usize>, usize)>,
}

/// What is known of a cluster at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Evidence<'a> {
    /// Its leaders.
    pub topology: &'a Topology,
    /// The brokers whose last probe has failed.
    pub unreachable: &'a BTreeSet<NodeId>,
    /// As last polled.
    pub replicas: &'a Replicas,
    /// As last polled.
    pub ends: &'a LogOffsets,
}

/// That of one cluster.
#[derive(Debug, Default)]
pub struct Availability {
    streaks: BTreeMap<TopicPartition, Streak>,
    troubles: Arc<BTreeMap<TopicPartition, Trouble>>,
    /// The revision of a topology in which nothing was wrong.
    sound: Option<u64>,
}

/// Complaints without a gap.
#[derive(Debug, Clone, Copy)]
struct Streak {
    /// The first and the last one.
    times: (Now, Now),
    /// The same for [`Complaint::Failed`], while the log has had this end and this leader epoch.
    failures: Option<((Now, Now), Progress)>,
    lacks_replicas: bool,
}

type Progress = (Option<i64>, i32);

impl Cause {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Leaderless, Self::OutOfReach, Self::BelowMinimum, Self::Failing];

    /// As metrics name it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Leaderless => "leaderless",
            Self::OutOfReach => "out_of_reach",
            Self::BelowMinimum => "below_minimum",
            Self::Failing => "failing",
        }
    }

    /// As sentences name it, behind a noun.
    pub fn words(self) -> &'static str {
        match self {
            Self::Leaderless => "without a leader",
            Self::OutOfReach => "out of reach",
            Self::BelowMinimum => "below min.insync.replicas",
            Self::Failing => "failing requests",
        }
    }

    /// Whether its records can still be read.
    pub fn is_readable(self) -> bool {
        self >= Self::BelowMinimum
    }
}

impl Trouble {
    /// Whether Kafka has had its chance to heal it. If its metadata show the cause, it has done what it can.
    pub fn is_lasting(&self, now: Now) -> bool {
        let is_shown = matches!(self.cause, Cause::Leaderless | Cause::BelowMinimum);
        now >= self.since + if is_shown { UNANSWERED } else { KAFKA_HEALS }
    }
}

impl Availability {
    /// The unavailable partitions.
    pub fn troubles(&self) -> &Arc<BTreeMap<TopicPartition, Trouble>> {
        &self.troubles
    }

    /// The topics of which clients have complained more than once.
    pub fn doubted(&self) -> BTreeSet<Arc<str>> {
        let repeated = self.streaks.iter().filter(|(_, streak)| streak.times.0 < streak.times.1);
        repeated.map(|((topic, _), _)| topic.clone()).collect()
    }

    /// Whether some coordinator will not return by itself.
    pub fn lacks_coordinators(&self, now: Now) -> bool {
        self.troubles.iter().any(|((topic, _), trouble)| is_coordinator_log(topic) && trouble.is_lasting(now))
    }

    /// Takes the complaints since the last call.
    pub fn update(
        &mut self,
        evidence: Evidence<'_>,
        complaints: BTreeMap<TopicPartition, Complaint>,
        now: Now,
    ) {
        self.streaks.retain(|key, streak| {
            streak.failures.take_if(|((_, last), before)| {
                now > *last + COMPLAINT_GAP || evidence.progress(key) != Some(*before)
            });
            now <= streak.times.1 + COMPLAINT_GAP
        });
        for (key, complaint) in complaints {
            let has_room = self.streaks.len() < COMPLAINTS || self.streaks.contains_key(&key);
            let Some(progress) = evidence.progress(&key).filter(|_| has_room) else { continue };
            let streak = self.streaks.entry(key).or_insert(Streak {
                times: (now, now),
                failures: None,
                lacks_replicas: false,
            });
            streak.times.1 = now;
            streak.lacks_replicas |= complaint == Complaint::Replicas;
            if complaint == Complaint::Failed {
                streak.failures =
                    Some(((streak.failures.map_or(now, |((first, _), _)| first), now), progress));
            }
        }
        let is_calm = self.streaks.is_empty()
            && evidence.unreachable.is_empty()
            && evidence.replicas.in_sync.is_empty();
        if is_calm && self.sound == Some(evidence.topology.revision) {
            return;
        }
        let topics = evidence.topology.topics.values();
        let all =
            topics.flat_map(|topic| (0..).map(|index| (topic.name.clone(), index)).zip(&topic.partitions));
        let found = all.filter_map(|(key, partition)| {
            self.judge(evidence, (&key, *partition), now).map(|trouble| (key, trouble))
        });
        self.troubles = Arc::new(found.collect());
        self.sound = self.troubles.is_empty().then_some(evidence.topology.revision);
    }

    fn judge(
        &self,
        evidence: Evidence<'_>,
        (key, partition): (&TopicPartition, Partition),
        now: Now,
    ) -> Option<Trouble> {
        let (streak, before) = (self.streaks.get(key), self.troubles.get(key));
        let (minimum, replicas) = evidence.replicas.topics.get(&key.0).copied().unwrap_or_default();
        let is_short = |in_sync: &usize| {
            minimum.map_or(streak.is_some_and(|streak| streak.lacks_replicas), |least| *in_sync < least)
        };
        let (cause, began, times) = match streak.map(|streak| streak.times) {
            times if partition.leader < 0 => (Cause::Leaderless, now, times),
            times if evidence.unreachable.contains(&partition.leader) => (Cause::OutOfReach, now, times),
            // No cluster could write it.
            _ if minimum > Some(replicas) => return None,
            times if evidence.replicas.in_sync.get(key).is_some_and(is_short) => {
                (Cause::BelowMinimum, now, times)
            }
            _ => {
                let (times, _) =
                    streak?.failures.filter(|((first, last), _)| *last >= *first + FAILING_AFTER)?;
                (Cause::Failing, times.0, Some(times))
            }
        };
        let since = before.map_or(began, |before| before.since);
        Some(Trouble {
            cause,
            since,
            stuck: times.map(|(first, last)| last.saturating_sub(first.max(since))),
        })
    }
}

impl Evidence<'_> {
    /// `None`: there is no such partition.
    fn progress(&self, (topic, index): &TopicPartition) -> Option<Progress> {
        let partition = self.topology.topics.get(topic)?.partitions.get(usize::try_from(*index).ok()?)?;
        Some((self.ends.get(topic, *index), partition.epoch))
    }
}
