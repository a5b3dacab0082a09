//! Who passes over the records of a lost cluster, and who waits for them.
//!
//! Passing over has a price. Without compaction the records move to the end of the log, for all readers. With compaction the reader never gets
//! them. So only readers that were running at the loss pass. One that starts in lost history waits, as for a partition without a leader.

use super::{ClusterId, Log};
use crate::{Now, cluster::LogOffsets, limits::READER_RECONNECT};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

/// A cluster of the chain that is left out. The default is an outage that began before this process, which knows no running reader.
#[derive(Debug, Default)]
pub struct Outage {
    /// When the cluster was lost, and when it was left out.
    times: Option<(Now, Now)>,
    /// The groups that were running at the loss.
    groups: BTreeSet<Box<str>>,
    /// Topics in which a reader has had to wait. Only those with a log get here.
    awaited: Mutex<BTreeSet<Arc<str>>>,
    /// The highest first offsets that blocked readers were judged by.
    starts: Mutex<BTreeMap<ClusterId, LogOffsets>>,
}

/// A reader whose next record is on a lost cluster.
#[derive(Debug, Clone, Copy)]
pub struct Blocked {
    /// Where that record is.
    pub depth: Depth,
    /// When its connection fetched for the first time.
    pub since: Now,
    /// Whether its connection had this position before the cluster was left out. That is known only in closed spans.
    pub was_here: bool,
    /// Whether the topic is compacted.
    pub is_table: bool,
    /// Whether another reader has passed over that record: see [`Passed`](super::Passed).
    pub is_passed: bool,
}

/// Where in a log a record is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// It is the first one of the log.
    LogStart,
    /// It is the first one of a later span.
    SpanStart,
    /// Its span has records before it.
    Inside,
}

impl Outage {
    /// An outage whose beginning this process has seen. `groups` were running then.
    pub fn new(lost: Now, left_out: Now, groups: BTreeSet<Box<str>>) -> Self {
        Self { times: Some((lost, left_out)), groups, ..Self::default() }
    }

    /// Whether a reader goes on behind the cluster's records.
    pub fn lets_pass(&self, Blocked { depth, since, was_here, is_table, is_passed }: Blocked) -> bool {
        let was_reading = self.follows(since);
        let has_reconnected = self.times.is_some_and(|(_, left_out)| since <= left_out + READER_RECONNECT);
        match depth {
            // Also in a table: a reader that resumes at a checkpoint sends the same requests as a running one that reconnects.
            Depth::Inside => is_passed || has_reconnected,
            _ if is_table => false,
            Depth::SpanStart => is_passed || was_reading,
            Depth::LogStart => is_passed || (was_reading && was_here),
        }
    }

    /// The first offset of a partition, which never falls during the outage. A killed broker can return with records that it had deleted, and
    /// a reader that waits at the start would then look like a running one.
    pub fn start(&self, cluster: ClusterId, (topic, partition): (&str, i32), polled: i64) -> i64 {
        let mut all = self.starts.lock().unwrap_or_else(PoisonError::into_inner);
        let starts = all.entry(cluster).or_default();
        let known = starts.get(topic, partition).unwrap_or(0);
        if polled > known {
            starts.set(&topic.into(), partition, polled);
        }
        polled.max(known)
    }

    /// Whether the cluster was lost at this time or later.
    pub fn follows(&self, time: Now) -> bool {
        self.times.is_some_and(|(lost, _)| time <= lost)
    }

    /// Whether it began before this process.
    pub fn precedes_process(&self) -> bool {
        self.times.is_none()
    }

    /// Whether a group was running at the loss.
    pub fn has_interrupted(&self, group: &str) -> bool {
        self.groups.contains(group)
    }

    /// A reader of this topic waits.
    pub fn note_waiting(&self, topic: &Arc<str>) {
        self.awaited.lock().unwrap_or_else(PoisonError::into_inner).insert(topic.clone());
    }

    /// The topics in which a reader has had to wait.
    pub fn awaited(&self) -> BTreeSet<Arc<str>> {
        self.awaited.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Log {
    /// Where an entry of [`Reading::passed`](super::Reading::passed) is. `start` is where a cluster's log of this partition begins.
    pub fn depth(&self, (cluster, offset): (ClusterId, i64), start: impl Fn(ClusterId) -> i64) -> Depth {
        match self.spans().iter().find(|span| span.cluster == cluster && offset < span.end) {
            Some(span) if span.number(offset) <= self.earliest(&start) => Depth::LogStart,
            Some(span) if offset <= span.real.max(start(cluster)) => Depth::SpanStart,
            _ => Depth::Inside,
        }
    }
}
