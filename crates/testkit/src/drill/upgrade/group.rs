//! What the members of one group have read and committed during an upgrade.

use super::PARTITIONS;
use crate::{clients, drill::bench::now_ns, drill::trial::errors};
use pointsman_sandbox::client::Event;
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(super) struct Group {
    pub(super) name: String,
    pub(super) events: Vec<clients::Event>,
    /// What each stop has left: the time from which on a commit was known, its partition and its offset.
    pub(super) commits: Vec<(Duration, u32, u64)>,
    /// Stops at which those did not cover all that it had read. A member tries its last commit only once.
    pub(super) unconfirmed: usize,
    /// By partition: how many of its records the group has passed. Values count from 0, and go to the partitions in turn.
    passed: [usize; PARTITIONS],
}

impl Group {
    pub(super) fn new(name: String) -> Self {
        Self { name, ..Self::default() }
    }

    pub(super) fn note(&mut self, event: Event) {
        let t = now_ns();
        match event {
            Event::Records { partition, records } => {
                for stored in records {
                    let v = String::from_utf8_lossy(&stored.record.value.unwrap_or_default()).into_owned();
                    if let Ok(number) = v.parse::<usize>() {
                        let passed = &mut self.passed[number % PARTITIONS];
                        *passed = (number / PARTITIONS + 1).max(*passed);
                    }
                    let (p, o) = (partition.unsigned_abs(), stored.offset.unsigned_abs());
                    self.events.push(clients::Event::Rec { t, p, o, v });
                }
            }
            Event::Error(error) => {
                self.events.push(clients::Event::Err { t, fatal: false, msg: error.to_string() });
            }
            Event::Assigned(_) | Event::Note(_) => {}
        }
    }

    /// A member has stopped, and the group has these commits.
    pub(super) fn note_stop(&mut self, at: Duration, commits: &[(u32, u64)]) {
        self.commits.extend(commits.iter().map(|&(partition, offset)| (at, partition, offset)));
        let is_open = |event: &clients::Event| match event {
            clients::Event::Rec { p, o, .. } => {
                !commits.iter().any(|(partition, end)| partition == p && o < end)
            }
            _ => false,
        };
        self.unconfirmed += usize::from(self.events.iter().any(is_open));
    }

    /// Whether it has passed the first `count` records.
    pub(super) fn has_reached(&self, count: usize) -> bool {
        self.passed.iter().enumerate().all(|(partition, passed)| passed * PARTITIONS + partition >= count)
    }

    pub(super) fn stuck(&self, count: usize) -> String {
        let Self { name, passed, events, .. } = self;
        format!(
            "group {name} has read only {passed:?} of {count} records; last error: {:?}",
            errors(events).pop()
        )
    }
}
