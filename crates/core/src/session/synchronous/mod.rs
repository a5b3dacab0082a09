//! `replication: synchronous`: a complete answer stays in the pipeline until the standbys have what it says.
//!
//! Later requests go on meanwhile. `requests.rs` notes which answers matter, and `answers.rs` reads what they need. A session never decides to
//! go on without a standby: at its deadline the client gets an error and retries.

mod answers;
mod leaders;
mod manifests;
mod notes;
mod replay;
mod requests;
mod resent;

use super::{
    ExchangeId, Output, Session,
    output::close,
    pipeline::exchange::State,
    refuse::{self, Cause},
};
use crate::{
    Now, TopicPartition,
    limits::SYNC_DECISION,
    log::{
        Rule,
        journal::Note,
        synchronous::{Errand, Job, Marks, Need, PartitionId, Synchronous},
    },
    observe::metrics::CloseReason,
    rules::{Fail, Side},
    snapshot::VirtualCluster,
    support::error::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
};
use answers::{Checked, Unchecked};
use pointsman_wire::ApiKey;
use std::{collections::BTreeMap, mem::take, sync::Arc, task::Waker};

pub(super) use requests::{APIS, CREATE_PARTITIONS};

const REORDERING: &str =
    "batches without idempotence have failed at a failover; their client resends them in order";

/// The answers of a connection that may have to wait.
#[derive(Debug, Default)]
pub(crate) struct Awaiting {
    entries: BTreeMap<ExchangeId, Box<Entry>>,
    /// Pointsman's own client has no task to wake.
    pub(super) is_exempt: bool,
    /// A fetch session may have a covered topic that its requests no longer name.
    has_read: bool,
    /// When a batch without idempotence has last failed.
    failed_at: Option<Now>,
    is_closing: bool,
    /// Whether it has sent such a batch; `None`: it has sent no batch yet.
    has_unordered: Option<bool>,
    /// When parked requests are replayed.
    pub(super) replay_at: Option<Now>,
}

#[derive(Debug, Default)]
struct Entry {
    /// It has a batch without idempotence.
    is_unordered: bool,
    /// It waits for its replay.
    is_parked: bool,
    /// Resent batches that the log has, with their numbers.
    duplicates: Vec<(TopicPartition, i64)>,
    /// The last partition of each topic that it creates or enlarges.
    created: Vec<TopicPartition>,
    /// The id on the active cluster of a producer that commits.
    committer: Option<i64>,
    /// For the journal, if the request succeeds.
    note: Option<Box<Note>>,
    /// `None`: there is no answer yet.
    held: Option<Held>,
}

#[derive(Debug, Default)]
struct Held {
    term: u32,
    since: Now,
    until: Now,
    /// It is refused if a standby is required and none is in sync.
    needs_standby: bool,
    needs: Vec<Need>,
    /// Only for idempotent batches: the leader epoch of each need. Under a later leader its number can be that of another record.
    epochs: Vec<i32>,
    /// Until their answers have come, the marks may be those of a former leader.
    questions: Vec<leaders::Question>,
    /// A Fetch has further records, which it does not wait for.
    has_unstable: bool,
    job: Option<Job>,
    errands: Vec<(Arc<Marks>, Arc<Errand>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Waits,
    Copied,
    Failed,
}

impl Awaiting {
    fn held(&self) -> impl Iterator<Item = &Held> {
        self.entries.values().filter_map(|entry| entry.held.as_ref())
    }

    #[inline]
    pub(super) fn deadline(&self) -> Option<Now> {
        if self.entries.is_empty() {
            self.replay_at
        } else {
            self.held().take(1).map(|held| held.until).chain(self.replay_at).min()
        }
    }

    /// Whether a switch would leave a write in doubt: a commit, or a batch without idempotence whose leader is not confirmed yet.
    pub(super) fn has_doubt(&self) -> bool {
        self.entries.values().any(|entry| {
            let Some(held) = &entry.held else { return false };
            entry.committer.is_some() || (entry.is_unordered && !held.questions.is_empty())
        })
    }
}

impl Session {
    /// Whether a transaction is committed, and its offsets are being written on other clusters. The wait for its copy follows.
    fn is_writing_offsets(&self, id: ExchangeId, entry: &Entry) -> bool {
        entry.committer.is_some()
            && self.exchange_of(id).is_some_and(|of| matches!(of.state, State::Asking(_)))
    }

    /// In a mesh only branches have it.
    #[inline]
    fn synchronous(&self) -> Option<&Arc<Synchronous>> {
        of_chain(&self.virtual_cluster).filter(|_| self.mesh.is_none() && !self.awaiting.is_exempt)
    }

    /// Whether an answer has to be complete before any of it leaves.
    pub(super) fn awaits_copy(&self, id: ExchangeId) -> bool {
        self.synchronous().is_some_and(|of| !of.awaited.is_empty()) && self.awaiting.entries.contains_key(&id)
    }

    /// Holds and releases answers. Returns the first exchange whose answer must not leave.
    #[inline]
    pub(super) fn first_uncopied(&mut self, now: Now, out: &mut Output) -> ExchangeId {
        if self.awaiting.entries.is_empty() { ExchangeId::MAX } else { self.check_answers(now, out) }
    }

    fn check_answers(&mut self, now: Now, out: &mut Output) -> ExchangeId {
        let (mut entries, mut is_blocked) = (take(&mut self.awaiting.entries), false);
        entries.retain(|&id, entry| {
            match self.exchange_of(id) {
                None => return false,
                Some(exchange) if !exchange.is_complete() => return true,
                Some(_) if entry.held.is_none() => match self.hold_answer(id, entry, now) {
                    Ok(Checked::Leaves) => {}
                    Ok(Checked::Waits(held)) => entry.held = Some(held),
                    Err(why) => {
                        self.awaiting.failed_at =
                            entry.is_unordered.then_some(now).or(self.awaiting.failed_at);
                        self.withhold(id, &why, now, out);
                    }
                },
                Some(_) => {}
            }
            let Some(held) = &mut entry.held else { return false };
            self.ask_copiers(held);
            self.ask_leaders(held, out);
            if is_blocked {
                return true;
            }
            match self.outcome(held, None) {
                Outcome::Waits if now < held.until || self.is_switching() => is_blocked = true,
                Outcome::Waits if !Rule::Decision.holds() => {}
                Outcome::Copied => self.release(id, held, now, out),
                Outcome::Waits | Outcome::Failed => {
                    self.awaiting.failed_at = entry.is_unordered.then_some(now).or(self.awaiting.failed_at);
                    self.give_up(id, now, out);
                }
            }
            is_blocked
        });
        self.awaiting.entries = entries;
        self.awaiting.entries.keys().next().copied().unwrap_or(ExchangeId::MAX)
    }

    /// Whether a held answer can leave. The first one that cannot wakes the task.
    #[inline]
    pub(super) fn poll_copies(&self, waker: &Waker) -> bool {
        let has_ended = |held: &&Held| self.outcome(held, Some(waker)) != Outcome::Waits;
        !self.awaiting.entries.is_empty() && self.awaiting.held().take_while(has_ended).count() > 0
    }

    fn ask_copiers(&self, Held { job, errands, .. }: &mut Held) {
        let Some((job, synchronous)) = job.as_ref().zip(self.synchronous()) else { return };
        for marks in synchronous.awaited_marks() {
            if !errands.iter().any(|(asked, _)| Arc::ptr_eq(asked, marks)) {
                errands.push((marks.clone(), marks.ask(job.clone())));
            }
        }
    }

    fn outcome(&self, held: &Held, waker: Option<&Waker>) -> Outcome {
        let synchronous = match self.synchronous() {
            _ if self.is_switching() => return Outcome::Waits,
            None => return Outcome::Copied,
            Some(of) if of.term != held.term || (held.needs_standby && of.refuses()) => {
                return Outcome::Failed;
            }
            Some(of) => of,
        };
        if !held.questions.is_empty() && !synchronous.awaited.is_empty() {
            return if self.has_lost_question(held) { Outcome::Failed } else { Outcome::Waits };
        }
        for marks in synchronous.awaited_marks() {
            for (at, need) in held.needs.iter().enumerate() {
                match &*need.of.0.0 {
                    topic if held.needs_standby && synchronous.refuses_topic(topic) => {
                        return Outcome::Failed;
                    }
                    topic if synchronous.is_excepted(topic) => continue,
                    _ => {}
                }
                let of = self.identified(need.of.0.clone());
                if of.1 != need.of.1 && !need.of.1.is_nil() {
                    return Outcome::Failed;
                }
                let epoch = self.leader_epoch(&of.0);
                marks.note_epoch(&of, epoch);
                if held.epochs.get(at).is_some_and(|written_in| (0..epoch).contains(written_in)) {
                    // The producer resends the batch, and a leader that still has it recognises it.
                    return Outcome::Failed;
                }
                if self.is_deleted(&of) || !marks.meets(&Need { of, ..*need }, waker) {
                    return Outcome::Waits;
                }
            }
            let mut errands = held.errands.iter();
            if held.job.is_some()
                && !errands.any(|(asked, of)| Arc::ptr_eq(asked, marks) && of.is_done(waker))
            {
                return Outcome::Waits;
            }
        }
        Outcome::Copied
    }

    fn identified(&self, partition: TopicPartition) -> PartitionId {
        let logs = self.virtual_cluster.home().one_log.as_ref();
        let id = self
            .topology(Side::Produce)
            .topics
            .get(&partition.0)
            .zip(logs)
            .map(|(topic, logs)| logs.topics.identity(topic));
        (partition, id.unwrap_or_default())
    }

    /// Whether its marks are those of a deleted topic. The identity changes when that deletion is stored.
    fn is_deleted(&self, ((topic, _), identity): &PartitionId) -> bool {
        let logs = self.virtual_cluster.home().one_log.as_ref();
        logs.is_some_and(|logs| logs.pending_deletions.has(topic, *identity))
    }

    /// Requests are routed by this topology, so it knows the election of any other broker that has answered.
    fn leader_epoch(&self, (topic, index): &TopicPartition) -> i32 {
        let epoch = || {
            Some(
                self.topology(Side::Produce)
                    .topics
                    .get(topic)?
                    .partitions
                    .get(usize::try_from(*index).ok()?)?
                    .epoch,
            )
        };
        epoch().unwrap_or(-1)
    }

    fn release(&mut self, id: ExchangeId, held: &Held, now: Now, out: &mut Output) {
        let Some(exchange) = self.exchange_of(id) else { return };
        match (exchange.rule.key, exchange.scan.ends_for, self.synchronous()) {
            (ApiKey::PRODUCE, _, Some(of)) => of.waits.add(now.saturating_sub(held.since)),
            (ApiKey::END_TXN, Some(producer), _) if held.needs_standby => {
                self.virtual_cluster.home().commits.settled(producer);
            }
            _ if held.has_unstable => self.release_copied(id, now, out),
            _ => {}
        }
    }

    fn release_copied(&mut self, id: ExchangeId, now: Now, out: &mut Output) {
        if let Err(why) = self.cut_uncopied(id) {
            self.withhold(id, &why, now, out);
        }
    }

    fn withhold(&mut self, id: ExchangeId, why: &Unchecked, now: Now, out: &mut Output) {
        let Unchecked::Undecodable(error) = why else { return self.replace_by_error(id, now, out) };
        let Some(exchange) = self.exchange(id) else { return };
        exchange.state = State::Parked;
        let detail = format!(
            "an answer to api key {} cannot be compared with the standby: {error}",
            exchange.rule.key
        );
        close(CloseReason::BadResponse, detail, out);
    }

    fn give_up(&mut self, id: ExchangeId, now: Now, out: &mut Output) {
        match self.exchange_of(id).map(|exchange| exchange.rule.key) {
            Some(ApiKey::FETCH) => self.release_copied(id, now, out),
            // A retry would fail, and the first record waits in any case.
            Some(ApiKey::CREATE_TOPICS | CREATE_PARTITIONS) => {}
            _ => self.replace_by_error(id, now, out),
        }
    }

    fn replace_by_error(&mut self, id: ExchangeId, now: Now, out: &mut Output) {
        let Some(exchange) = self.exchange(id) else { return };
        match (exchange.rule.key, exchange.rule.fail) {
            (ApiKey::PRODUCE, Fail::Partitions(shape, _)) => {
                let (api, scan) = (exchange.api(), take(&mut exchange.scan));
                exchange.state = State::Parked;
                self.note_failed(&scan, now);
                match refuse::partitions(api, shape, &scan, None, NOT_ENOUGH_REPLICAS_AFTER_APPEND, None) {
                    Some(answer) => self.answer_with(id, &answer, out),
                    None => self.refuse(id, Cause::Broker, now, out),
                }
            }
            _ => {
                exchange.state = State::Parked;
                self.refuse(id, Cause::Broker, now, out);
            }
        }
    }

    /// Takes a new snapshot. After a switch, held answers count as in flight, unless they acknowledge records that the new cluster has.
    pub(super) fn adopt_copies(&mut self, before: &VirtualCluster) {
        let (term, scope) = self.synchronous().map(|of| (of.term, of.scope)).unzip();
        if scope.is_some() && scope != of_chain(before).map(|of| of.scope) {
            self.note_in_flight();
        }
        let had_standby = of_chain(before).is_some_and(|of| !of.awaited.is_empty());
        let mut entries = take(&mut self.awaiting.entries);
        entries.retain(|&id, entry| {
            if self.is_switching() || !self.is_orphan(id) {
                return true;
            }
            let key = self.exchange_of(id).map(|exchange| exchange.rule.key);
            // The retry of a creation would fail on the same cluster.
            let is_write = |held: &&Held| held.needs_standby || !entry.created.is_empty();
            if let Some(held) = entry.held.as_ref().filter(|held| is_write(held) && self.has_cluster()) {
                if term == Some(held.term) {
                    return true;
                }
                let mut needs = held.needs.iter();
                if key == Some(ApiKey::PRODUCE)
                    && held.job.is_none()
                    && held.questions.is_empty()
                    && term == Some(held.term + 1)
                    && needs.all(|need| self.has_kept(&need.of.0, need.number))
                {
                    return false;
                }
            }
            let is_uncopied =
                entry.held.take().is_some() || (had_standby && self.is_writing_offsets(id, entry));
            if let Some(exchange) = self.exchange(id).filter(|_| is_uncopied) {
                (exchange.state, exchange.scan.has_succeeded) = (State::Whole, false);
            }
            entry.is_unordered
        });
        self.awaiting.entries = entries;
    }

    /// After a switch: closes the connection if batches without idempotence have failed in spite of replays.
    pub(super) fn prevent_reordering(&mut self, now: Now, out: &mut Output) {
        // Requests that the client has sent before it read the errors would overtake the failed ones.
        if self.has_cluster() && self.awaiting.failed_at.is_some_and(|at| now < at + SYNC_DECISION) {
            self.awaiting.is_closing = true;
            close(CloseReason::Switched, REORDERING.into(), out);
        }
    }

    /// Whether the active cluster has taken over the record before this number.
    fn has_kept(&self, (topic, index): &TopicPartition, end: i64) -> bool {
        let log = self.virtual_cluster.home().one_log.as_ref().and_then(|of| of.logs.get(topic, *index));
        log.and_then(|log| log.spans().split_last()).is_some_and(|(open, closed)| {
            closed
                .iter()
                .any(|span| span.cluster == open.cluster && span.first < end && end <= span.number(span.end))
        })
    }
}

#[inline]
fn of_chain(virtual_cluster: &VirtualCluster) -> Option<&Arc<Synchronous>> {
    virtual_cluster.home().one_log.as_ref()?.synchronous.as_ref()
}
