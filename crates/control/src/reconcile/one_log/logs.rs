//! The logs of a chain with `positions: one_log`: which cluster holds which part of them, and which clusters clients are sent to.

use pointsman_core::{
    Now,
    cluster::Cluster,
    limits::JOIN_WAIT,
    offsets::{LogEndOffsets, LogOffsets},
    one_log::{Back, ClusterId, Clusters, Log, Logs, Passed, SavedLogs, Tails},
    snapshot::{OneLog, Term},
};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};
use uuid::Uuid;

/// Least time between two writes of the state because readers have left records behind. After a crash, what they left since then is not
/// offered again.
const PASSED_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct ChainLogs {
    ids: BTreeMap<Arc<str>, ClusterId>,
    /// The names of the clusters that the chain has now.
    chain: Vec<Arc<str>>,
    /// `None`: no cluster has been active yet.
    clusters: Option<Clusters>,
    logs: Logs,
    passed: Arc<Passed>,
    /// The tails of the current logs.
    tails: Arc<Tails>,
    /// When `passed` was stored, and [`Passed::changes`] at that time.
    saved_at: (Now, u64),
    /// The last term of each cluster that was active. The cluster of a term is not kept up to date.
    terms: BTreeMap<ClusterId, Term>,
    topics: SeenTopics,
    /// For each cluster that came back and is not live yet.
    kept: BTreeMap<ClusterId, Kept>,
    /// When clusters that are back may be taken in, if that was tried in vain before.
    pub(super) retry_at: Now,
    /// When readers no longer wait for groups to join again.
    joined_by: Option<Now>,
    /// Until the produces in flight are answered, no other begins: generation of the snapshot that says so.
    pub(super) settling: Option<u64>,
    /// All produces were answered before the fence of the present switch, so that the ends of the old logs can be known exactly.
    pub(super) is_settled: bool,
    /// Generation of the switch whose logs are being made or stored.
    pub(super) pending: Option<u64>,
    next: Option<SwitchedLogs>,
}

/// Where the logs of a cluster ended when it came back. What stands behind that was written since, perhaps in the place of lost records.
#[derive(Debug)]
struct Kept {
    /// When it came back.
    back: Now,
    /// `None`: they were not polled since.
    ends: Option<LogOffsets>,
}

/// The topics whose logs are open on a cluster, with their ids there.
#[derive(Debug, Default)]
struct SeenTopics {
    cluster: Arc<str>,
    /// Revision of the topology that they were compared with.
    revision: u64,
    ids: HashMap<Arc<str>, Uuid>,
}

/// What comes of a switch.
#[derive(Debug, Clone)]
pub(crate) struct SwitchedLogs {
    pub(crate) generation: u64,
    pub(crate) clusters: Clusters,
    pub(crate) logs: Logs,
    /// The clusters that it takes in.
    pub(crate) returned: Vec<ClusterId>,
}

impl ChainLogs {
    /// Without a stored state, the active cluster has always held all logs.
    pub(crate) fn new(
        saved: Option<&SavedLogs>,
        active: Option<&Arc<str>>,
        chain: &[Arc<str>],
        now: Now,
    ) -> Self {
        let saved = saved.cloned().unwrap_or_default();
        let mut logs = Self {
            ids: saved.ids,
            chain: Vec::new(),
            joined_by: saved.clusters.as_ref().and_then(|c| c.joining).map(|_| now + JOIN_WAIT),
            clusters: saved.clusters,
            logs: saved.logs,
            passed: Arc::new(Passed::restore(saved.passed)),
            tails: Arc::default(),
            saved_at: (now, 0),
            terms: BTreeMap::new(),
            topics: SeenTopics::default(),
            kept: BTreeMap::new(),
            retry_at: Now::ZERO,
            settling: None,
            is_settled: false,
            pending: None,
            next: None,
        };
        logs.set_chain(chain);
        if let Some(active) = active {
            logs.begin(active);
        }
        logs
    }

    /// Gives each new cluster of the chain a number, and leaves out those that it no longer has.
    pub(crate) fn set_chain(&mut self, chain: &[Arc<str>]) {
        for name in chain {
            let next = self.ids.values().max().map_or(0, |last| last.0.saturating_add(1));
            self.ids.entry(name.clone()).or_insert(ClusterId(next));
        }
        self.chain = chain.to_vec();
        self.leave_out_removed();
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

    /// The first cluster that is active holds all logs from the beginning.
    pub(super) fn begin(&mut self, active: &str) {
        if let (None, Some(home)) = (&self.clusters, self.id(active)) {
            self.clusters = Some(Clusters::new(home, self.ids.values().copied()));
        }
    }

    pub(crate) fn id(&self, cluster: &str) -> Option<ClusterId> {
        self.ids.get(cluster).copied()
    }

    pub(crate) fn clusters(&self) -> Option<&Clusters> {
        self.clusters.as_ref()
    }

    pub(crate) fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Takes note of where the logs of a cluster end that came back at `back`. Returns whether that is known.
    pub(super) fn note_return(&mut self, cluster: ClusterId, back: Now, ends: &LogEndOffsets) -> bool {
        let kept = self.kept.entry(cluster).or_insert(Kept { back, ends: None });
        if kept.back != back {
            *kept = Kept { back, ends: None };
        }
        if kept.ends.is_none() && ends.polled().is_some_and(|at| at >= back) {
            kept.ends = Some(ends.all());
        }
        kept.ends.is_some()
    }

    /// What is known of a cluster that is taken in again. `ends`: where its logs end now.
    pub(super) fn back(&self, cluster: ClusterId, ends: &LogOffsets) -> Back {
        let kept = self.kept.get(&cluster).and_then(|kept| kept.ends.clone());
        Back { passed: self.passed.of(cluster), kept: kept.unwrap_or_else(|| ends.clone()) }
    }

    /// Whether the logs are open on this cluster, so that producers may go there.
    pub(crate) fn is_on(&self, cluster: &str) -> bool {
        self.clusters.as_ref().is_some_and(|clusters| Some(clusters.home) == self.id(cluster))
    }

    /// Whether clients are sent to this cluster. Before the first one is active, all are as good as live.
    pub(crate) fn is_live(&self, cluster: &str) -> bool {
        let Some((clusters, id)) = self.clusters.as_ref().zip(self.id(cluster)) else { return true };
        clusters.is_live(id)
    }

    /// Whether a switch is under way.
    pub(super) fn is_switching(&self) -> bool {
        self.pending.is_some() || self.settling.is_some()
    }

    /// A new switch begins: nothing comes of the one before it.
    pub(super) fn interrupt(&mut self) {
        (self.settling, self.is_settled, self.pending, self.next) = (None, false, None, None);
    }

    /// Takes note of the term in which a cluster serves. Readers use its connections also when producers have left it.
    pub(super) fn serve(&mut self, term: Term) {
        if let Some(id) = self.id(&term.cluster.name) {
            self.terms.insert(id, term);
        }
    }

    /// While produces in flight are answered: the term that answers them.
    pub(crate) fn settling_term(&self, members: &[Arc<Cluster>]) -> Option<Term> {
        self.settling?;
        let home = self.clusters.as_ref()?.home;
        let cluster = members.iter().find(|c| self.id(&c.name) == Some(home))?;
        self.terms.get(&home).map(|term| Term { cluster: cluster.clone(), ..term.clone() })
    }

    /// Keeps logs that are to be stored before they take effect.
    pub(super) fn prepare(&mut self, switched: SwitchedLogs) {
        self.next = Some(switched);
    }

    /// The stored logs take effect. Returns false if they are not those of this switch.
    pub(super) fn adopt(&mut self, generation: u64, now: Now) -> bool {
        let Some(next) = self.next.take_if(|next| next.generation == generation) else { return false };
        for cluster in next.returned {
            self.passed.take(cluster);
            self.kept.remove(&cluster);
        }
        if next.clusters.joining.is_some() {
            self.joined_by = Some(now + JOIN_WAIT);
        }
        (self.clusters, self.logs) = (Some(next.clusters), next.logs);
        self.tails = Arc::default();
        self.leave_out_removed();
        self.interrupt();
        true
    }

    /// Takes a cluster in that holds no part of any log. Returns false if it does hold one.
    pub(super) fn take_in_empty(&mut self, cluster: ClusterId, generation: u64) -> bool {
        let holds = |log: &Log| log.spans().iter().any(|span| span.cluster == cluster);
        if self.logs.iter().any(|(_, logs)| logs.iter().any(holds)) {
            return false;
        }
        if let Some(clusters) = &mut self.clusters {
            // No group has read anything there that others could get again.
            let joining = clusters.joining;
            clusters.take_in(cluster, generation);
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

    /// Forgets the logs of topics that were deleted and made again on the active cluster: they begin at number 0 there, as they would without
    /// Pointsman. Returns these topics.
    pub(super) fn forget_made_again(&mut self, active: &Cluster) -> Vec<Arc<str>> {
        let topology = active.topology.load();
        if self.topics.cluster != active.name {
            self.topics = SeenTopics { cluster: active.name.clone(), ..SeenTopics::default() };
        }
        if self.topics.revision == topology.revision {
            return Vec::new();
        }
        self.topics.revision = topology.revision;
        let mut made_again = Vec::new();
        for (topic, _) in self.logs.iter() {
            // Clusters before 2.8 have no ids.
            let Some(found) = topology.topics.get(topic).filter(|found| !found.id.is_nil()) else { continue };
            let before = self.topics.ids.insert(topic.clone(), found.id);
            if before.is_some_and(|before| before != found.id) {
                made_again.push(topic.clone());
            }
        }
        if !made_again.is_empty() {
            self.tails = Arc::default();
        }
        made_again.iter().for_each(|topic| self.logs.remove(topic));
        made_again
    }

    /// Ends the wait for groups that join again, if it is time. Returns whether it ended now.
    pub(super) fn end_joining(&mut self, now: Now) -> bool {
        let is_over = self.joined_by.take_if(|by| *by <= now).is_some();
        if let Some(clusters) = self.clusters.as_mut().filter(|_| is_over) {
            clusters.joining = None;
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
            passed: self.passed.clone(),
            tails: self.tails.clone(),
            terms: members.iter().filter_map(term).collect(),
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
        let (clusters, logs) = match &self.next {
            Some(next) => {
                passed.retain(|cluster, _| !next.returned.contains(cluster));
                (Some(&next.clusters), &next.logs)
            }
            None => (self.clusters.as_ref(), &self.logs),
        };
        SavedLogs { ids: self.ids.clone(), clusters: clusters.cloned(), passed, logs: logs.clone() }
    }
}
