//! Which standbys of a chain with `replication: synchronous` are in sync.

use super::{
    complaints::{Complaint, Complaints},
    objections::Objections,
};
use crate::clock::Clock;
use pointsman_core::{
    config::CopyConfig,
    log::{
        ClusterId,
        synchronous::{
            InSync, KnownClients, Marks, Membership, RecentBatches, Synchronous, TransactionalTopics, Waits,
        },
    },
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::sync::oneshot;

/// The decision, and what leads to it.
#[derive(Default)]
pub(crate) struct SyncSet {
    pub(crate) members: Membership,
    /// An instance or a standby was last found unable to keep a journal.
    pub(crate) lacks_journal: bool,
    /// Copiers that wait until all instances have a generation.
    pub(crate) confirming: Vec<(u64, oneshot::Sender<u64>)>,
    /// Waits whose cause is not known yet.
    pub(crate) complaints: Complaints,
    /// This instance's votes that are not decided yet.
    pub(crate) objections: Objections,
    /// Standbys that have to leave, with the reason. One that was reported for another term does not.
    pub(crate) behind: BTreeMap<(ClusterId, u32), String>,
    /// The same for single topics.
    pub(crate) topics_behind: BTreeMap<(ClusterId, u32), BTreeMap<Arc<str>, String>>,
    /// Topics of which a standby has lost its copy.
    pub(crate) emptied: Vec<(ClusterId, Arc<str>)>,
    pub(crate) reasons: BTreeMap<ClusterId, String>,
    /// When this instance last saw a standby leave, in Unix time.
    pub(crate) left_ms: Option<u64>,
    /// What the present failover leaves behind, for its entry in the history.
    pub(crate) loss: Option<String>,
    pub(crate) recent: Arc<RecentBatches>,
    /// The last term in which this instance has seen each cluster serve. It has then begun to read origins there.
    pub(crate) served: BTreeMap<ClusterId, u32>,
    /// If this instance has started while no cluster was active: the one that had served last, and its term.
    pub(crate) served_before: Option<(ClusterId, u32)>,
    pub(crate) waits: Arc<Waits>,
    pub(crate) clients: Arc<KnownClients>,
    pub(crate) transactional: Arc<TransactionalTopics>,
    marks: Mutex<TermMarks>,
}

/// The marks for one term and scope.
type TermMarks = ((u32, Option<u32>), BTreeMap<ClusterId, Arc<Marks>>);

impl SyncSet {
    pub(super) fn new(decided: &InSync) -> Self {
        Self { members: decided.into(), ..Self::default() }
    }

    /// Takes the decision of the leader, or an empty one after a switch.
    pub(super) fn replace(&mut self, decided: &InSync) {
        let before = self.members.decision().standbys;
        if before.iter().any(|(id, since)| since.is_some() && !decided.standbys.contains_key(id)) {
            self.left_ms = Some(Clock::unix_ms());
        }
        (self.confirming, self.behind, self.topics_behind, self.emptied, self.reasons) = Default::default();
        self.complaints.open.clear();
        self.members = decided.into();
    }

    /// The standby of this term, or these topics of it, have to leave.
    pub(crate) fn uphold(&mut self, key: (ClusterId, u32), Complaint { whole, topics, .. }: Complaint) {
        self.behind.extend(whole.map(|why| (key, why)));
        if !topics.is_empty() {
            self.topics_behind.entry(key).or_default().extend(topics);
        }
    }

    /// The standbys that were reported behind in this term, with the reason. It forgets all reports.
    pub(crate) fn take_reported(&mut self, present: u32) -> Vec<(ClusterId, String)> {
        let reported = std::mem::take(&mut self.behind).into_iter().filter(|((_, term), _)| *term == present);
        reported.map(|((standby, _), why)| (standby, why)).collect()
    }

    /// Answers the copiers whose generation all instances have.
    pub(crate) fn confirm(&mut self, is_confirmed: impl Fn(u64) -> bool) {
        for (generation, reply) in self.confirming.extract_if(.., |(generation, _)| is_confirmed(*generation))
        {
            let _ = reply.send(generation);
        }
    }

    pub(super) fn note_emptied(&mut self, standby: ClusterId, topic: &Arc<str>) {
        if self.members.awaited().any(|id| id == standby) {
            self.emptied.push((standby, topic.clone()));
        }
    }

    /// What sessions and copiers see; `None`: nothing waits, or will.
    pub(crate) fn view(
        &self,
        (term, scope, is_journaled): (u32, Option<u32>, bool),
        copy: &Arc<CopyConfig>,
        clusters: impl Iterator<Item = ClusterId>,
    ) -> Option<Synchronous> {
        let awaited = Vec::from_iter(self.members.awaited());
        if scope.is_none() && awaited.is_empty() {
            return None;
        }
        let scope = scope.filter(|own| awaited.is_empty() || *own == self.members.scope());
        let mut marks = self.marks.lock().unwrap_or_else(PoisonError::into_inner);
        if marks.0 != (term, scope) {
            *marks = ((term, scope), BTreeMap::new());
        }
        clusters.chain(awaited.iter().copied()).for_each(|id| _ = marks.1.entry(id).or_default());
        Some(Synchronous {
            term,
            copy: copy.clone(),
            scope,
            marks: marks.1.clone(),
            in_sync: awaited.iter().copied().filter(|id| self.members.since(*id, scope).is_some()).collect(),
            awaited,
            waits: self.waits.clone(),
            clients: self.clients.clone(),
            is_journaled,
            unprotected: self.members.exceptions(),
        })
    }
}
