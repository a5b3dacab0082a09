//! The logs of a chain with `positions: one_log`: which cluster holds which part of them, and which clusters clients are sent to.

mod borrowed;
mod commits;
pub(super) mod complaints;
mod deletions;
mod in_sync;
mod kept;
mod late;
mod mirroring;
mod neighbours;
mod objections;
mod places;
mod preparation;
mod readers;
mod shared;
mod switched;
pub(super) mod votes;

pub(crate) use preparation::{Forecast, Preparation};
pub(crate) use switched::SwitchedLogs;

use super::copies::Copies;
use crate::jobs::placeholders::Forming;
use kept::Kept;
use late::LateRecords;
use mirroring::Mirroring;
use pointsman_core::{
    Now,
    cluster::{Cluster, topology::Topology},
    failover::moves::{Kind, Move, Step},
    groups::members::Members,
    limits::{JOIN_WAIT, STANDBY_TIMEOUT},
    log::{
        Back, ClusterId, Clusters, Log, Logs, Outage, Passed, SavedLogs, Tails, Topics, synchronous::InSync,
    },
    observe::status::Uncopied,
    snapshot::{OneLog, Term},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;

/// Least time between two writes of the state because readers have left records behind. They wait for that write.
const PASSED_INTERVAL: Duration = Duration::from_millis(100);

/// Longest time after a switch in which the topic ids of the new cluster may still be older than the switch.
const REFRESH_WAIT: Duration = Duration::from_secs(5);
/// Time between two checks whether groups have joined again.
const JOINED_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct ChainLogs {
    ids: BTreeMap<Arc<str>, ClusterId>,
    /// The names of the clusters that the chain has now.
    chain: Vec<Arc<str>>,
    /// `None`: no cluster has been active yet.
    clusters: Option<Clusters>,
    logs: Logs,
    borrowed: borrowed::Borrowed,
    neighbours: Option<neighbours::Neighbours>,
    /// A switch has taken effect since a migration last began to hold produces.
    pub(crate) has_switched: bool,
    pub(super) passed: Arc<Passed>,
    /// The [`Passed::changes`] that the spans were compared with.
    measured: Option<u64>,
    outages: BTreeMap<ClusterId, Arc<Outage>>,
    /// The sum of the revisions of the cleanup policies that `topics` was compared with.
    policies_compared: Option<u64>,
    /// The tails of the current logs.
    tails: Arc<Tails>,
    /// When `passed` was stored, and [`Passed::changes`] at that time.
    saved_at: (Now, u64),
    /// The last term of each cluster that was active. The cluster of a term is not kept up to date.
    terms: BTreeMap<ClusterId, Term>,
    pub(super) topics: Arc<Topics>,
    /// The revision of each cluster's topology that `topics` was compared with.
    compared: BTreeMap<ClusterId, u64>,
    pub(super) started: Now,
    /// When the logs were opened on another cluster, until a later list of its topics has been compared.
    pub(super) moved_at: Option<Now>,
    /// That list is requested when the logs have taken effect.
    pub(super) awaits_topics: bool,
    /// For each cluster that this process has seen live: the highest [`Clusters::newest`] of those times.
    seen_live: BTreeMap<ClusterId, u64>,
    /// See [`SavedLogs::in_doubt`].
    pub(super) in_doubt: BTreeSet<ClusterId>,
    pub(super) late: LateRecords,
    pub(crate) copies: Copies,
    pub(crate) copiers: places::Copiers,
    pub(crate) sync: in_sync::SyncSet,
    /// With a replication: the last measurements of its lag.
    pub(crate) uncopied: watch::Sender<Vec<Uncopied>>,
    /// When to measure it again.
    pub(super) lag_due: Now,
    pub(crate) mirroring: Mirroring,
    /// For each standby: the first and the last time in a row at which a group could not get its offsets there.
    blocked: BTreeMap<ClusterId, (Now, Now)>,
    /// For each cluster that came back and is not live yet.
    kept: BTreeMap<ClusterId, Kept>,
    /// The reads of each cluster's ends at its return, until all its compacted logs have a later one. It may be live by then.
    returned_at: BTreeMap<ClusterId, i64>,
    /// The reads of the active cluster's ends at the last search for logs that [await theirs](Log::awaits_end); `None`: there are none.
    awaited_at: Option<i64>,
    /// When clusters that are back may be taken in, if that was tried in vain before.
    pub(super) retry_at: Now,
    /// Why the last move has made no logs.
    pub(super) fault: Option<String>,
    /// When a failover may try that again.
    pub(super) switch_at: Now,
    /// When readers no longer wait for groups to join again.
    joined_by: Option<Now>,
    /// When to check next whether they have.
    joined_check: Now,
    /// The placeholders of the last planned switch.
    pub(super) forming: Option<Forming>,
    pub(super) preparation: watch::Sender<Preparation>,
    pub(super) forecast: Forecast,
    /// The move that is changing these logs.
    pub(super) moving: Option<Move>,
    /// When the last fence began, and the reads of the old cluster's ends then.
    pub(super) fenced: (Now, i64),
    /// Until when the leader of a fleet waits for these logs, to store them together with the activation.
    pub(super) awaited_until: Now,
    next: Option<SwitchedLogs>,
    /// Only in a fleet.
    shared: Option<shared::Shared>,
}

impl ChainLogs {
    /// Without a stored state, the active cluster has always held all logs.
    pub(crate) fn new(
        saved: Option<&SavedLogs>,
        active: Option<&Arc<str>>,
        chain: &[Arc<str>],
        now: Now,
    ) -> Self {
        // Members of a former process are known only after their first heartbeat.
        let joined_check = if saved.is_some() { now + JOIN_WAIT / 2 } else { now };
        let saved = saved.cloned().unwrap_or_default();
        let mut logs = Self {
            ids: saved.ids,
            chain: Vec::new(),
            joined_by: saved.clusters.as_ref().and_then(|c| c.joining).map(|_| now + JOIN_WAIT),
            clusters: saved.clusters,
            logs: saved.logs,
            borrowed: borrowed::Borrowed::default(),
            neighbours: None,
            has_switched: false,
            passed: Arc::new(Passed::restore(saved.passed)),
            measured: None,
            outages: BTreeMap::new(),
            policies_compared: None,
            tails: Arc::default(),
            saved_at: (now, 0),
            terms: BTreeMap::new(),
            topics: saved.topics,
            compared: BTreeMap::new(),
            moved_at: None,
            awaits_topics: false,
            seen_live: BTreeMap::new(),
            // A silent cluster may know that a standby has left.
            sync: in_sync::SyncSet::new(&if saved.in_doubt.is_empty() {
                saved.in_sync
            } else {
                InSync::default()
            }),
            in_doubt: saved.in_doubt,
            late: LateRecords::new(now),
            copies: Copies::default(),
            copiers: places::Copiers::default(),
            uncopied: watch::Sender::default(),
            lag_due: now,
            mirroring: Mirroring::loading(),
            blocked: BTreeMap::new(),
            joined_check,
            started: now,
            kept: BTreeMap::new(),
            returned_at: BTreeMap::new(),
            awaited_at: Some(i64::MAX),
            retry_at: Now::ZERO,
            fault: None,
            switch_at: Now::ZERO,
            forming: None,
            preparation: watch::Sender::default(),
            forecast: Forecast::default(),
            moving: None,
            fenced: (now, 0),
            awaited_until: Now::ZERO,
            next: None,
            shared: None,
        };
        logs.set_chain(chain);
        logs.outages = logs.left_out().map(|(_, id)| (id, Arc::default())).collect();
        if let Some(active) = active {
            logs.begin(active);
        }
        logs
    }

    /// Gives each new cluster of the chain a number, and leaves out those that it no longer has.
    pub(crate) fn set_chain(&mut self, chain: &[Arc<str>]) {
        self.chain = chain.to_vec();
        self.number_clusters();
        self.leave_out_removed();
    }

    fn number_clusters(&mut self) {
        for name in self.chain.clone() {
            self.number(name);
        }
    }

    /// The number of a cluster, which gets one if it is new.
    fn number(&mut self, name: Arc<str>) -> ClusterId {
        let next = self.ids.values().max().map_or(0, |last| last.0.saturating_add(1));
        *self.ids.entry(name).or_insert(ClusterId(next))
    }

    /// Nobody can be sent to a cluster that the chain no longer has. The active one is left by a switch first.
    fn leave_out_removed(&mut self) {
        let Some(clusters) = &mut self.clusters else { return };
        for (name, id) in &self.ids {
            if !self.chain.contains(name) && *id != clusters.home {
                clusters.leave_out(*id);
            }
        }
    }

    pub(super) fn has_begun(&self) -> bool {
        self.clusters.is_some()
    }

    /// The first cluster that is active holds all logs from the beginning.
    pub(super) fn begin(&mut self, active: &str) {
        if let (None, Some(home)) = (&self.clusters, self.id(active)) {
            self.clusters = Some(Clusters::new(home, self.ids.values().copied()));
        }
    }

    pub(crate) fn id(&self, cluster: &str) -> Option<ClusterId> {
        self.ids.get(cluster).copied()
    }

    pub(super) fn name(&self, cluster: ClusterId) -> Arc<str> {
        self.ids.iter().find(|(_, id)| **id == cluster).map(|(name, _)| name.clone()).unwrap_or_default()
    }

    pub(super) fn has_cluster(&self, cluster: ClusterId) -> bool {
        self.chain.contains(&self.name(cluster))
    }

    pub(crate) fn clusters(&self) -> Option<&Clusters> {
        self.clusters.as_ref()
    }

    pub(crate) fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Whether the ends that a migration has read still hold, and no records wait to be offered again. `has_replicas`: standbys are never live.
    pub(crate) fn allows_cut(&self, has_replicas: bool) -> bool {
        !self.has_switched
            && !self.is_switching()
            && self.chain.iter().all(|cluster| has_replicas || self.is_live(cluster))
    }

    /// Waits until the live clusters have the newest state, or have failed to take it. The caller limits the wait.
    pub(crate) fn copied(&self) -> impl Future<Output = ()> + use<> {
        self.copies.written()
    }

    /// Where the logs of a cluster ended that came back at `back`.
    pub(super) fn note_return(&mut self, id: ClusterId, back: Now, cluster: &Cluster) -> &mut Kept {
        if self.kept.get(&id).is_none_or(|kept| kept.back != back) {
            self.kept.remove(&id);
            self.returned_at.insert(id, cluster.ends.reads());
        }
        self.kept.entry(id).or_insert_with(|| Kept::new(back, cluster))
    }

    /// Whether all partitions of a cluster have reported their end offsets since it came back at `back`.
    pub(super) fn knows_ends(&self, cluster: &str, back: Now) -> bool {
        let kept = self.id(cluster).and_then(|id| self.kept.get(&id));
        kept.is_some_and(|kept| kept.back == back && kept.is_complete())
    }

    /// What is known of a cluster that is taken in again.
    pub(super) fn back(&self, cluster: ClusterId) -> Back {
        let kept = self.kept.get(&cluster).map(|kept| kept.ends.clone());
        Back { passed: self.passed.of(cluster), kept: kept.unwrap_or_default() }
    }

    /// Whether the logs are open on this cluster, so that producers may go there.
    pub(crate) fn is_on(&self, cluster: &str) -> bool {
        self.in_doubt.is_empty() && self.is_home(cluster)
    }

    /// Whether the last spans that are known lie on this cluster.
    pub(super) fn is_home(&self, cluster: &str) -> bool {
        self.clusters.as_ref().is_some_and(|clusters| Some(clusters.home) == self.id(cluster))
    }

    /// Whether clients are sent to this cluster. Before the first one is active, all are as good as live.
    pub(crate) fn is_live(&self, cluster: &str) -> bool {
        let Some((clusters, id)) = self.clusters.as_ref().zip(self.id(cluster)) else { return true };
        clusters.is_live(id)
    }

    /// Whether a switch is in progress.
    pub(super) fn is_switching(&self) -> bool {
        self.moving.is_some_and(|of| of.kind() == Kind::InPlace || of.step() > Step::Fence)
    }

    /// The generation of the move whose logs are being made. A state with them follows.
    pub(super) fn measuring(&self) -> Option<u64> {
        self.moving?.at(Step::Measure)
    }

    pub(super) fn in_place(&self) -> Option<Move> {
        self.moving.filter(|of| of.kind() == Kind::InPlace)
    }

    /// The generation since which a switch in place holds produces.
    pub(super) fn settling(&self) -> Option<u64> {
        self.in_place().filter(|_| self.fence().is_none()).map(|of| of.generation())
    }

    /// The generation of the fence of a switch in place. Only a fleet has one.
    pub(crate) fn fence(&self) -> Option<u64> {
        self.in_place()
            .filter(|of| self.shared.is_some() && of.step() >= Step::Fence)
            .map(|of| of.generation())
    }

    /// A new switch begins: nothing comes of the one before it.
    pub(super) fn interrupt(&mut self) {
        (self.moving, self.next) = (None, None);
    }

    /// Takes note of the term in which a cluster serves. Readers use its connections also when producers have left it.
    pub(super) fn serve(&mut self, term: Term) {
        if let Some(id) = self.id(&term.cluster.name) {
            self.terms.insert(id, term);
        }
    }

    /// Keeps logs that are to be stored before they take effect.
    pub(super) fn prepare(&mut self, switched: SwitchedLogs) {
        (self.next, self.forecast) = (Some(switched), Forecast::default());
    }

    /// The stored logs take effect. Returns false if they are not those of this switch.
    pub(super) fn adopt(&mut self, generation: u64, now: Now) -> bool {
        let Some(next) = self.next.take_if(|next| next.generation == generation) else { return false };
        for cluster in next.returned {
            // A fleet forgets these offsets only when etcd has the logs.
            if self.shared.is_none() {
                self.passed.take(cluster);
            }
            self.kept.remove(&cluster);
        }
        if next.clusters.joining.is_some() {
            self.joined_by = Some(now + JOIN_WAIT);
        }
        if self.clusters.as_ref().is_none_or(|before| before.home != next.clusters.home) {
            self.late = LateRecords::new(now);
            self.sync.replace(&InSync::default());
        }
        (self.clusters, self.logs, self.topics) = (Some(next.clusters), next.logs, next.topics);
        (self.has_switched, self.fault) = (true, None);
        self.borrowed.expire();
        self.late.check_soon(now);
        self.compared.clear();
        self.policies_compared = None;
        self.awaited_at = Some(i64::MAX);
        self.in_doubt.clear();
        self.set_version(generation);
        self.leave_out_removed();
        self.interrupt();
        true
    }

    /// Notes which generations the commits on the live clusters can have.
    pub(super) fn note_live(&mut self) {
        let Some(clusters) = &self.clusters else { return };
        for cluster in clusters.live().filter(|cluster| !self.in_doubt.contains(cluster)) {
            let seen = self.seen_live.entry(cluster).or_default();
            *seen = clusters.newest().max(*seen);
        }
    }

    /// Takes a cluster in that holds no part of any log. Returns false if it does hold one.
    ///
    /// The `next` generation makes all groups join again. Replicated logs need none, unless the cluster may have commits of migrated topics
    /// that would count as newer than those of the present `term`.
    pub(super) fn take_in_empty(&mut self, cluster: ClusterId, [term, next]: [u64; 2]) -> bool {
        if self.own_logs().any(|log| log.end_on(cluster).is_some()) {
            return false;
        }
        self.kept.remove(&cluster);
        let has_migrated = self.logs.iter().any(|(topic, _)| self.is_migrated(topic));
        let are_replicated = self.own_logs().next().is_some() && self.own_logs().all(Log::is_replicated);
        if let Some(clusters) = &mut self.clusters {
            // No group has read anything there that others could get again.
            let joining = clusters.joining;
            let keeps_groups = are_replicated
                && (!has_migrated
                    || self.seen_live.get(&cluster).is_some_and(|seen| *seen <= term.max(clusters.newest())));
            clusters.take_in(cluster, if keeps_groups { clusters.newest() } else { next });
            clusters.joining = joining;
        }
        true
    }

    /// Sends no readers to a cluster until a switch takes it in again. Returns whether it was live.
    pub(super) fn leave_out(&mut self, cluster: ClusterId) -> bool {
        let Some(clusters) = self.clusters.as_mut().filter(|clusters| clusters.is_live(cluster)) else {
            return false;
        };
        clusters.leave_out(cluster);
        true
    }

    /// A group could not get its offsets on a standby.
    pub(super) fn note_blocked(&mut self, cluster: ClusterId, now: Now) {
        let first = now.saturating_sub(self.blocked_for(cluster, now).unwrap_or_default());
        self.blocked.insert(cluster, (first, now));
    }

    /// For how long groups have been waiting for a standby; `None`: none does.
    pub(super) fn blocked_for(&self, cluster: ClusterId, now: Now) -> Option<Duration> {
        let (first, last) = self.blocked.get(&cluster)?;
        (now < *last + STANDBY_TIMEOUT).then(|| now.saturating_sub(*first))
    }

    /// The topics that a cluster has deleted since its spans were written. Those that have left the chain keep their spans, and their readers wait.
    pub(super) fn deleted(&self, cluster: ClusterId, topology: &Topology) -> BTreeSet<Arc<str>> {
        let mut deleted = self.topics.deleted(cluster, topology);
        deleted.retain(|topic| !self.logs.has_left(topic));
        deleted
    }

    /// Compares the topics of a cluster with those that the spans refer to. Returns whether anything has changed. `generation`: the next one.
    pub(super) fn compare_topics(&mut self, cluster: &Cluster, generation: u64, now: Now) -> bool {
        let topology = cluster.topology.load();
        let Some(id) = self.id(&cluster.name) else { return false };
        if self.compared.insert(id, topology.revision) == Some(topology.revision) {
            return false;
        }
        let mut changed = self.forget_lost_copies(id, &topology);
        self.copiers.lacking.insert(id, self.topics.deleted(id, &topology));
        for topic in self.deleted(id, &topology) {
            if !self.is_home(&cluster.name) {
                changed |= topology.topics.contains_key(&topic) && self.empty_places(&topic, id);
                self.late.check_soon(now);
            } else if topology.topics.contains_key(&topic) {
                self.created_again(&topic, (id, &cluster.name), generation, now);
                changed = true;
            }
        }
        self.topics.learn(id, &topology, &self.logs) || changed
    }

    /// A topic that was created again on the active cluster begins at number 0, as it would without Pointsman.
    fn created_again(
        &mut self,
        topic: &Arc<str>,
        (id, cluster): (ClusterId, &str),
        generation: u64,
        now: Now,
    ) {
        // The switch has seen the new topic if it found it empty, or shorter than before.
        let was_seen = (0..)
            .map_while(|index| self.logs.get(topic, index))
            .all(|log| log.open().real == 0 || log.open().since > 0);
        if was_seen && self.moved_at.is_some_and(|at| now < at + REFRESH_WAIT) {
            // That was before the switch, so the records on other clusters still count.
            return Arc::make_mut(&mut self.topics).forget_id(id, topic);
        }
        if self.is_shared(topic) {
            // Sessions refuse it until its former chains are retired.
            return;
        }
        tracing::warn!(cluster, "topic {topic} was created again: its offsets begin at 0");
        self.restart(topic, id, generation);
    }

    fn restart(&mut self, topic: &Arc<str>, id: ClusterId, generation: u64) {
        Arc::make_mut(&mut self.topics).restart(topic, id, generation);
        self.logs.remove(topic);
        self.policies_compared = None;
        self.set_version(generation);
    }

    /// Ends the wait for groups when they have joined again, or at its deadline. Returns whether it ended now. `elsewhere`: they
    /// have on all other instances.
    pub(super) fn end_joining(&mut self, members: &Members, elsewhere: bool, now: Now) -> bool {
        let (Some(clusters), Some(deadline)) = (&mut self.clusters, self.joined_by) else { return false };
        if now < self.joined_check {
            return false;
        }
        self.joined_check = now + JOINED_INTERVAL;
        let is_over = now >= deadline || (elsewhere && members.have_rejoined(clusters.newest(), now));
        if is_over {
            (clusters.joining, self.joined_by) = (None, None);
        }
        is_over
    }

    /// What sessions see. `members`: the clusters of the chain; `active`: the term that serves.
    pub(crate) fn view(&self, members: &[Arc<Cluster>], active: Option<&Term>) -> OneLog {
        let term = |cluster: &Arc<Cluster>| {
            let id = self.id(&cluster.name)?;
            let active = active.filter(|term| term.cluster.name == cluster.name);
            // Above every generation, because it stands for a cluster that was never active.
            let never = || Term { since: u64::MAX - u64::from(id.0), ..Term::default() };
            let term = active.or_else(|| self.terms.get(&id)).cloned().unwrap_or_else(never);
            Some((id, Term { cluster: cluster.clone(), ..term }))
        };
        OneLog {
            clusters: self.clusters.clone().unwrap_or_default(),
            logs: self.logs.clone(),
            topics: self.topics.clone(),
            passed: self.passed.clone(),
            outages: self.outages.clone(),
            tails: self.tails.clone(),
            mirror: self.mirroring.shared.clone(),
            readable: self.mirroring.readable.clone(),
            deletions: self.copiers.deleted.clone(),
            pending_deletions: self.copiers.pending_deletions.clone(),
            missed: self.copiers.missed.clone(),
            closed: Vec::new(),
            synchronous: None,
            resent: None,
            terms: members.iter().filter_map(term).collect(),
            migrated: Arc::default(),
        }
    }

    /// Whether readers have left something behind that the stored state lacks, and it is time to store it.
    pub(crate) fn has_news(&self, now: Now) -> bool {
        let (at, changes) = self.saved_at;
        now >= at + PASSED_INTERVAL && self.passed.changes() != changes
    }

    /// The next state has what readers have left behind until now.
    pub(crate) fn refresh_state(&mut self, now: Now) {
        self.saved_at = (now, self.passed.changes());
    }

    /// For the state store: the logs of a switch that has not taken effect, if there is one.
    pub(crate) fn saved(&self) -> SavedLogs {
        let mut passed = self.passed.all();
        let (clusters, logs, topics, in_doubt) = match &self.next {
            Some(next) => {
                passed.retain(|cluster, _| !next.returned.contains(cluster));
                (Some(&next.clusters), &next.logs, &next.topics, BTreeSet::new())
            }
            None => (self.clusters.as_ref(), &self.logs, &self.topics, self.in_doubt.clone()),
        };
        let (clusters, (logs, has_migrated), topics) =
            (clusters.cloned(), self.without_migrated(logs), topics.clone());
        let fleet = self.saved_for_fleet();
        if let (Some(_), Some(clusters)) = (fleet, &clusters) {
            passed.retain(|cluster, _| !clusters.is_live(*cluster));
        }
        let stays = clusters.as_ref().map(|of| of.home) == self.clusters.as_ref().map(|of| of.home);
        let in_sync = if stays { self.sync.members.decision() } else { InSync::default() };
        SavedLogs {
            ids: self.ids.clone(),
            in_sync,
            clusters,
            passed,
            logs,
            has_migrated,
            topics,
            in_doubt,
            fleet,
        }
    }
}
