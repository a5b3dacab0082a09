//! Logs of a standby cluster that no longer end where their last spans do.
//!
//! A record becomes visible after a switch if a follower or a leader was slow. It may have been acknowledged, so it needs a span. A log that has
//! become shorter would keep its readers waiting. A switch in place corrects both.

use pointsman_core::{
    Now,
    cluster::Cluster,
    limits::{LATE_ROUNDS, OFFSETS_INTERVAL},
    log::{ClusterId, Log, Logs},
};
use std::{collections::HashMap, sync::Arc, time::Duration};

/// Longest time between two checks. Each one reads all logs.
const LONGEST_PAUSE: Duration = Duration::from_secs(16);

/// When to check, and what earlier checks since the last move of producers have found.
#[derive(Debug)]
pub(in super::super) struct LateRecords {
    due: Now,
    pause: Duration,
    /// How often each topic has asked for a switch in place.
    rounds: HashMap<Arc<str>, u8>,
    /// Those that ask for the present one.
    asking: Vec<Arc<str>>,
}

impl LateRecords {
    pub(in super::super) fn new(now: Now) -> Self {
        Self {
            due: now + OFFSETS_INTERVAL,
            pause: OFFSETS_INTERVAL,
            rounds: HashMap::new(),
            asking: Vec::new(),
        }
    }

    pub(in super::super) fn check_soon(&mut self, now: Now) {
        self.due = self.due.min(now + self.pause.min(2 * OFFSETS_INTERVAL));
    }

    /// Whether it is time for a check. Checks become rarer.
    pub(in super::super) fn is_due(&mut self, now: Now) -> bool {
        let is_due = now >= self.due;
        if is_due {
            (self.due, self.pause) = (now + self.pause, LONGEST_PAUSE.min(2 * self.pause));
            self.asking.clear();
        }
        is_due
    }

    /// The switch in place was given up, and does not count.
    pub(in super::super) fn cancel(&mut self) {
        for topic in self.asking.drain(..) {
            self.rounds.entry(topic).and_modify(|rounds| *rounds = rounds.saturating_sub(1));
        }
    }

    /// Whether the logs of a standby need new spans.
    pub(in super::super) fn found(&mut self, logs: &Logs, id: ClusterId, standby: &Cluster) -> bool {
        let (ends, cluster) = (standby.ends.all(), &*standby.name);
        for (topic, logs) in logs.iter() {
            let differs = |(index, log): (i32, &Log)| {
                !log.is_replicated()
                    && log.end_on(id).zip(ends.get(topic, index)).is_some_and(|(known, end)| known != end)
            };
            if !(0..).zip(logs.iter()).any(differs) {
                continue;
            }
            let rounds = self.rounds.entry(topic.clone()).or_default();
            if *rounds < LATE_ROUNDS {
                self.asking.push(topic.clone());
            } else if *rounds == LATE_ROUNDS {
                tracing::warn!(
                    cluster,
                    "topic {topic} still grows on this standby; consumers get these records after the next switch. Stop what \
                     writes to the cluster directly"
                );
            }
            *rounds = rounds.saturating_add(1);
        }
        !self.asking.is_empty()
    }
}
