//! The consumers of a failover with one log: what they miss, and what they read again although their group had committed it.

use std::collections::{HashMap, HashSet};
use std::thread::sleep;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::bench::{Bench, now_ns};
use super::clients::{STEADY_LIMIT, partitions_since};
use super::verdict::until_stop;
use crate::clients::{ClientKind, Driver, DriverSpec, Event, Mode, Reset};
use crate::history::{ClientHistory, Side, missing, of_events};
use crate::log::ClusterLog;
use crate::process::wait_for;

/// The drivers commit at least every 5 s.
const COMMIT_LIMIT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(500);
const CLOSE_LIMIT: Duration = Duration::from_secs(4);

/// One consumer, in one run or in all.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct ReaderReport {
    /// The client's name. It ends in `-assign` for a consumer without a group.
    pub consumer: String,
    /// Acknowledged records that it had not got when both clusters were back.
    pub unread: usize,
    /// Records that it got more than once.
    pub again: usize,
    /// Records that its group had committed before the fault, or before the restart of the brokers; `None`: it has no group.
    pub committed: Option<usize>,
    /// How often it got one of these again after that.
    pub committed_again: usize,
}

impl ReaderReport {
    /// Measures a consumer by what was acknowledged `since`. `logs`: of the primary and of the secondary.
    pub(super) fn new(
        consumer: &ClientHistory,
        (producers, since): (&[ClientHistory], u64),
        commits: &[Commits],
        logs: &[ClusterLog; 2],
    ) -> Self {
        let mut seen = HashSet::new();
        let again: Vec<_> = consumer.consumed.iter().filter(|record| !seen.insert(&record.value)).collect();
        let (mut committed, mut committed_again) = (None, 0);
        for commits in commits {
            let Some(values) = commits.values(&consumer.client, logs) else { continue };
            *committed.get_or_insert(0) += values.len();
            let later = again.iter().filter(|record| record.at >= commits.at);
            committed_again += later.filter(|record| values.contains(record.value.as_str())).count();
        }
        let unread = missing(consumer, producers, since);
        Self { consumer: consumer.client.clone(), unread, again: again.len(), committed, committed_again }
    }

    /// Adds another run of the same consumer.
    pub(super) fn plus(self, other: &Self) -> Self {
        Self {
            consumer: other.consumer.clone(),
            unread: self.unread + other.unread,
            again: self.again + other.again,
            committed: other.committed.map(|count| count + self.committed.unwrap_or(0)),
            committed_again: self.committed_again + other.committed_again,
        }
    }
}

/// The offsets that the groups had committed on one cluster at a moment.
pub(super) struct Commits {
    side: Side,
    at: u64,
    /// By client and partition.
    offsets: HashMap<&'static str, HashMap<u32, u64>>,
}

impl Commits {
    /// Asks the cluster directly, so the offsets are those of its own log.
    pub(super) fn read(bench: &Bench, side: Side, topic: &str) -> Result<Self, String> {
        let cluster = if side == Side::Primary { &bench.primary } else { &bench.secondary };
        let mut offsets = HashMap::new();
        for client in bench.programs.keys().map(|kind| kind.name()) {
            let group = format!("{topic}-{client}");
            offsets.insert(client, bench.kafka.admin()?.committed(&cluster.bootstrap(), topic, &group)?);
        }
        Ok(Self { side, at: now_ns(), offsets })
    }

    /// Waits until every group has committed on a cluster. One that does not is a result, which the goals name.
    pub(super) fn wait(bench: &Bench, side: Side, topic: &str, partitions: u32) {
        let _ = wait_for(COMMIT_LIMIT, || {
            sleep(POLL);
            let all = Self::read(bench, side, topic)?.offsets;
            let are_complete = all.values().all(|offsets| offsets.len() == partitions as usize);
            if are_complete { Ok(()) } else { Err(format!("{all:?}")) }
        });
    }

    /// The records before a client's offsets. Those that their producer has written twice are left out: they have to come twice.
    fn values<'a>(
        &self,
        client: &str,
        [primary, secondary]: &'a [ClusterLog; 2],
    ) -> Option<HashSet<&'a str>> {
        let offsets = self.offsets.get(client)?;
        let log = if self.side == Side::Primary { primary } else { secondary };
        let before =
            log.records().filter(|(partition, at, _)| offsets.get(partition).is_some_and(|end| at < end));
        let values = before.map(|(_, _, value)| value);
        Some(values.filter(|value| primary.copies(value) + secondary.copies(value) == 1).collect())
    }
}

/// Consumers without a group: one of each library whose driver can assign partitions.
#[derive(Default)]
pub(super) struct Groupless(Vec<Driver>);

impl Groupless {
    pub(super) fn start(bench: &Bench, bootstrap: &str, topic: &str, reset: Reset) -> Result<Self, String> {
        let mut drivers = Vec::new();
        for (kind, program) in bench.programs.iter().filter(|(kind, _)| ClientKind::GROUPLESS.contains(kind))
        {
            let spec = DriverSpec::new(Mode::Consume, &format!("{}-assign", kind.name()), bootstrap, topic);
            let mut spec = DriverSpec { group: String::new(), settings: reset.settings(*kind), ..spec };
            if let Some(access) = &bench.access {
                spec = access.client(spec);
            }
            drivers.push(Driver::start(program, &spec)?);
        }
        Ok(Self(drivers))
    }

    /// Waits until each has read of every partition.
    pub(super) fn wait_steady(&self, partitions: u32) -> Result<(), String> {
        let all = |events: &[Event]| partitions_since(events, 0).len() == partitions as usize;
        let waited = self.0.iter().try_for_each(|driver| driver.wait(STEADY_LIMIT, all));
        waited.map_err(|e| format!("no steady state: {e}"))
    }

    /// Lets them read what was acknowledged `since`, and returns their names and lines. One that does not catch up within `limit` is a result.
    pub(super) fn finish(
        self,
        producers: &[ClientHistory],
        since: u64,
        limit: Duration,
    ) -> Vec<(String, Vec<Event>)> {
        let is_behind = |driver: &Driver| {
            let history = driver.look(|events| of_events(driver.client(), &[], events));
            missing(&history, producers, since) > 0
        };
        let _ = wait_for(limit, || {
            self.0.iter().find(|d| is_behind(d)).map_or(Ok(()), |d| Err(d.client().to_owned()))
        });
        let stopped_at = now_ns();
        let lines =
            |driver: Driver| (driver.client().to_owned(), until_stop(driver.finish(CLOSE_LIMIT), stopped_at));
        self.0.into_iter().map(lines).collect()
    }
}

/// Gives the acknowledgements of retried records before the failback their offsets on the secondary, so that they count as its own.
///
/// Such a record is in both logs, and its client was told a number of the one log. Before the first switch those are the primary's offsets.
pub(super) fn locate_retried(
    clients: &mut [ClientHistory],
    [primary, secondary]: &[ClusterLog; 2],
    until: u64,
) {
    let retried = secondary.records().filter(|(_, _, value)| primary.copies(value) > 0);
    let retried: HashMap<&str, u64> = retried.map(|(_, offset, value)| (value, offset)).collect();
    for ack in clients.iter_mut().flat_map(|client| &mut client.acks) {
        let is_translated = ack.offset != u64::MAX && !primary.holds(ack.partition, ack.offset, &ack.value);
        if let Some(offset) = retried.get(ack.value.as_str()).filter(|_| is_translated && ack.at < until) {
            ack.offset = *offset;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::log_of as log;
    use crate::history::{Ack, Consumed};

    fn ack((offset, value): (u64, &str)) -> Ack {
        Ack { at: 1, after: 1, partition: 0, offset, value: value.to_owned() }
    }

    #[test]
    fn only_a_committed_record_that_was_written_once_must_not_come_again() {
        let logs = [log(&["a", "b", "retried", "open"]), log(&["retried", "lost"])];
        let read =
            |(at, value): (u64, &str)| Consumed { at, partition: 0, offset: 0, value: value.to_owned() };
        let before = [(1, "a"), (2, "a"), (3, "b"), (4, "retried"), (5, "open")];
        let after = [(11, "b"), (12, "open"), (13, "retried")];
        let consumed = before.into_iter().chain(after).map(read).collect();
        let acks = vec![ack((0, "a")), ack((1, "lost"))];
        let clients = [ClientHistory { client: "java".to_owned(), acks, consumed, errors: Vec::new() }];
        let offsets = HashMap::from([("java", HashMap::from([(0, 3)]))]);

        let report = ReaderReport::new(
            &clients[0],
            (&clients, 0),
            &[Commits { side: Side::Primary, at: 10, offsets }],
            &logs,
        );

        assert_eq!(
            (report.unread, report.again, report.committed, report.committed_again),
            (1, 4, Some(2), 1)
        );
    }

    #[test]
    fn a_retried_record_belongs_to_the_secondary_if_its_number_is_translated() {
        let logs = [log(&["a", "b", "c"]), log(&["c", "b"])];
        let acks = [(0, "a"), (1, "b"), (2_000_000, "c")].map(ack).to_vec();
        let mut clients = [ClientHistory { acks, ..ClientHistory::default() }];

        locate_retried(&mut clients, &logs, 2);

        assert_eq!(clients[0].acks.iter().map(|ack| ack.offset).collect::<Vec<_>>(), [0, 1, 0]);
    }
}
