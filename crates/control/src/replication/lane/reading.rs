//! What a lane fetches. Among many partitions, those without records are *idle*, and leave its busy Fetch (`docs/decisions/0073-quiet-partitions.md`).
//!
//! A poll of the ends wakes an idle partition. No answer can wait that long, so a synchronous lane also names them in a long *quiet* Fetch, on a
//! second connection. The broker ends that at the first record, whoever writes it.

use super::{BUSY, Copying, Lane, fetcher::Answer};
use crate::replication::{
    link::{Fault, RETRY},
    partition::LaneEvent,
};
use pointsman_core::{
    TopicPartition,
    log::{Rule, copy::Fetched},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::replace,
    sync::Arc,
    time::Duration,
};
use tokio::time::sleep;

/// How long the busy Fetch waits for records. Another partition joins the lane only after it.
const WAIT: Duration = Duration::from_millis(250);
/// The same for the quiet Fetch, at least and at most. Each one makes the broker walk all idle partitions several times.
/// Firewalls and balancers let a connection be silent for Kafka's default request timeout.
const QUIET_WAIT: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(30)];
/// No partition is idle in an asynchronous lane of so many, or in a synchronous copy of so many.
pub(super) const ALWAYS_FETCHED: usize = 100;
/// When more partitions can become idle, the quiet Fetch is given up and begins anew with them. That is cheaper than the busy ones until it ends.
const MANY_RESTING: usize = 100;
/// The least `synchronous.timeout` at which an answer can wait for two polls, if the quiet Fetch has missed its record.
const BEARS_HALF_POLLS: Duration = Duration::from_secs(4);
/// A partition is idle after so long without a new record.
pub(super) const IDLE_AFTER: Duration = Duration::from_secs(30);
/// The same if it has had none since it joined the lane, or was woken.
pub(in crate::replication) const FIRST_IDLE_AFTER: Duration = Duration::from_secs(2);

impl Lane {
    /// Takes partitions in. A Fetch from before the survey's check says nothing about them.
    pub(super) fn admit(&mut self, arrived: BTreeMap<TopicPartition, Copying>) {
        if arrived.is_empty() {
            return;
        }
        [&mut self.busy, &mut self.quiet]
            .into_iter()
            .for_each(|of| of.ignore(|log| arrived.contains_key(log)));
        self.partitions.extend(arrived);
        // Their last check may be older than that of this lane.
        self.checks.is_requested = true;
    }

    /// Waits for the next answer of either Fetch. `None`: only the quiet one is in flight, and the lane has to look at its partitions.
    pub(super) async fn fetch(&mut self) -> Option<Answer> {
        let was_fetching = self.busy.is_fetching();
        if !was_fetching && Rule::Progress.holds() {
            let (share, loan) = (self.share(), self.loan());
            self.busy.begin(self.wanted(), WAIT, share, loan);
        }
        if self.is_synchronous() && !self.quiet.is_fetching() && Rule::Progress.holds() {
            let mut wanted = Vec::new();
            if was_fetching {
                // What has woken meanwhile must not wait for the end of the busy Fetch.
                let covered = BTreeSet::from_iter(self.busy.asked());
                wanted.extend(self.wanted().into_iter().filter(|(log, _)| !covered.contains(log)));
            }
            wanted.extend(self.idle.iter().map(|(log, of)| (log.clone(), of.rest.real)));
            self.quiet.begin(wanted, self.quiet_wait(), BUSY, None);
        }
        let is_resting = !self.busy.is_fetching();
        // Resting lanes wake together, which costs less than one after the other.
        let until_tick =
            WAIT.saturating_sub(Duration::from_nanos_u128(self.link.now().as_nanos() % WAIT.as_nanos()));
        tokio::select! {
            biased;
            answer = self.quiet.answer() => Some(answer),
            answer = self.busy.answer() => Some(answer),
            () = sleep(until_tick), if is_resting => None,
        }
    }

    /// The quiet Fetch ends when a further partition can become idle.
    fn quiet_wait(&self) -> Duration {
        let ([shortest, longest], now) = (QUIET_WAIT, self.link.now());
        let next = self.partitions.values().map(|of| of.idle_at.saturating_sub(now)).min();
        next.unwrap_or(longest).clamp(shortest, longest)
    }

    /// Brokers fill a response in the order of the request, so the partitions come first that have waited longest.
    fn wanted(&self) -> Vec<(TopicPartition, i64)> {
        let mut wanted = Vec::from_iter(&self.partitions);
        wanted.sort_by_key(|(_, of)| of.active_at);
        wanted.into_iter().map(|(log, of)| (log.clone(), of.rest.real)).collect()
    }

    /// Returns the partitions with records.
    pub(super) async fn read(
        &mut self,
        answer: &mut Answer,
    ) -> Result<Vec<(TopicPartition, Fetched)>, Fault> {
        let answers = match &mut answer.results {
            Ok(answers) => answers,
            Err(fault) => {
                answer.asked.iter().for_each(|(log, _)| self.wake(log));
                return Err(fault.clone());
            }
        };
        if answers.is_empty() {
            // A used-up quota is no fault, and the broker delays the next Fetch for as long as it takes.
            sleep(RETRY).await;
            return Ok(Vec::new());
        }
        // Otherwise records of other partitions may have left no room.
        let is_empty =
            answers.values().flatten().all(|of| of.bytes("Records").is_none_or(bytes::Bytes::is_empty));
        let mut found = Vec::new();
        for (log, offset) in std::mem::take(&mut answer.asked) {
            let fetched = self.source.part(answers.remove(&log)).map(Fetched::from);
            if !fetched.as_ref().is_ok_and(|fetched| fetched.records.is_empty() && fetched.end <= offset) {
                self.wake(&log);
            }
            // The other Fetch may have brought these records.
            let Some(copying) = self.partitions.get(&log).filter(|of| of.rest.real == offset) else {
                continue;
            };
            match fetched {
                Ok(fetched) if let Some(epoch) = copying.unchecked_epoch(&fetched) => {
                    self.send(&log, LaneEvent::MetEpoch(epoch));
                    self.remove(&log, Ok(()));
                }
                Ok(fetched) if copying.has_suspect_hole(&fetched) => {
                    self.send(&log, LaneEvent::MetHole);
                    self.remove(&log, Ok(()));
                }
                Ok(fetched) if !fetched.records.is_empty() => found.push((log, fetched)),
                // It may have missed a check while it was idle, and gets its mark after that.
                Ok(_) if self.checks.idle.are_outdated && self.checks.is_requested => {}
                Ok(fetched) if fetched.stable <= offset || (is_empty && fetched.stable < fetched.end) => {
                    self.link.advance(&log, copying.cursor);
                    copying.mark(&self.link, &log);
                    if fetched.stable < fetched.end && self.link.has_journal() {
                        self.link.note_transactional(&log.0);
                        self.send(&log, LaneEvent::Held);
                    }
                }
                Ok(_) => {}
                Err(fault) => self.remove(&log, Err(fault)),
            }
        }
        Ok(found)
    }

    /// Has no effect on a partition that is not idle.
    fn wake(&mut self, log: &TopicPartition) {
        if let Some((log, mut copying)) = self.idle.remove_entry(log) {
            copying.idle_at = self.link.now() + FIRST_IDLE_AFTER;
            self.partitions.insert(log, copying);
            self.check_woken();
        }
    }

    /// A woken partition may have missed a check, which it needs before it is copied.
    fn check_woken(&mut self) {
        self.checks.is_requested |= self.checks.idle.are_outdated || !self.is_synchronous();
    }

    /// After each poll of the ends: wakes the partitions with new records, and leaves out those that have had none for long.
    pub(super) fn sort_out_idle(&mut self) {
        self.wake_unmarked();
        let (reads, now) = (self.source.cluster.ends.reads(), self.link.now());
        let is_polled = replace(&mut self.idle_compared, reads) != reads;
        let renews_quiet = self.is_synchronous() && !self.quiet.is_fetching() && !self.idle.is_empty();
        if !is_polled && !renews_quiet {
            return;
        }
        let all = match self.is_synchronous() {
            true => self.link.partitions().len(),
            false => self.idle.len() + self.partitions.len(),
        };
        if all <= ALWAYS_FETCHED {
            return self.partitions.append(&mut self.idle);
        }
        let ends = &self.source.cluster.ends;
        let is_copied =
            |(topic, index): &TopicPartition, of: &Copying| ends.end(topic, *index) == Some(of.rest.real);
        let idle_before = self.idle.len();
        self.partitions.extend(self.idle.extract_if(.., |log, of| !is_copied(log, of)));
        // Its connection may be dead.
        let has_missed_records = self.idle.len() < idle_before;
        let link = &self.link;
        let is_idle =
            |log: &_, of: &Copying| now >= of.idle_at && is_copied(log, of) && !of.lacks_mark(link, log);
        let resting = self.partitions.iter().filter(|(log, of)| is_idle(log, of));
        if self.quiet.is_fetching()
            && (has_missed_records
                || (self.partitions.len() > MANY_RESTING && resting.count() > MANY_RESTING))
        {
            self.quiet.close();
        }
        // A partition becomes idle only before a quiet Fetch begins, so that some Fetch always names it.
        let may_rest = !self.quiet.is_fetching();
        for (log, copying) in self.partitions.extract_if(.., |log, of| may_rest && is_idle(log, of)) {
            // It may never have been fetched.
            self.link.advance(&log, copying.cursor);
            self.idle.insert(log, Copying { checked_starts: None, ..copying });
        }
        if !self.idle.is_empty() && (!self.is_synchronous() || link.timeout() < BEARS_HALF_POLLS) {
            ends.note_awaited();
        }
        if has_missed_records {
            self.check_woken();
        }
    }

    /// Only the answer to a Fetch sets a forgotten mark again.
    fn wake_unmarked(&mut self) {
        let Some((_, marks)) = self.link.synchronous.as_ref().filter(|_| !self.idle.is_empty()) else {
            return;
        };
        let (losses, awaited) =
            (marks.losses(), self.link.view().synchronous.as_ref().map(Arc::downgrade).unwrap_or_default());
        let has_losses = replace(&mut self.lost_marks, losses) != losses;
        // A topic may no longer be excepted.
        let has_other_topics = !replace(&mut self.awaited, awaited).ptr_eq(&self.awaited);
        if has_losses || has_other_topics {
            // They are idle again as soon as they have it.
            let busy = self.partitions.len();
            self.partitions.extend(self.idle.extract_if(.., |log, of| of.lacks_mark(&self.link, log)));
            if self.partitions.len() > busy {
                self.check_woken();
            }
        }
    }
}
