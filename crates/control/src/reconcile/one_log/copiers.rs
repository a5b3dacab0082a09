//! Chains with `replication: asynchronous`: a copier runs for each standby, and its requests change the places of the logs.

use super::super::{cluster::ClusterMonitor, events::Event, reconciler::Reconciler};
use crate::replication::{Around, Copier, Request, Share, Side, View};
use crate::{clock::Clock, reconcile::chain::Chain};
use pointsman_core::{
    cluster::{health::Standing, topology::is_cluster_local},
    config::{ClusterAccess, Replication},
    fleet::{InUse, Permission, Report},
    log::{ClusterId, Logs, Rule},
};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;

impl Chain {
    /// Whether it has `replication: asynchronous`.
    pub(in super::super) fn wants_copies(&self) -> bool {
        self.replication == Replication::Asynchronous
    }
}

impl Reconciler {
    /// Shows the copiers of a chain its logs, and starts or ends them as its clusters require.
    pub(super) fn run_copiers(&mut self, at: usize) {
        self.check_recovery(at);
        self.track_topics(at);
        if self.chains[at].wants_copies() {
            self.note_deletions(at);
            self.note_corrections(at);
            self.note_copying(at);
        }
        let view = self.view_for_copiers(at);
        let (holders, number) = self.chains[at].holders(&self.chains);
        let has_manifests =
            self.agree_on_journal(&self.chains[at]).then(|| self.chains[at].configured_scope().is_none());
        if holders.set_journaled(number, has_manifests) {
            self.producers(at, 0).inspect(|producers| producers.commits.committers.doubt());
        }
        let Some(logs) = &mut self.chains[at].one_log else { return };
        if let Some((before, after)) = logs.copiers.views.as_ref().zip(view.as_ref()) {
            logs.forget_deleted(&self.clusters, [&before.borrow().topics, &after.topics]);
        }
        let (copiers, source) = (&mut logs.copiers, view.as_ref().map(|view| view.clusters.home));
        let mut storing = std::mem::take(&mut copiers.storing);
        match view {
            Some(view) => {
                drop(
                    copiers.views.get_or_insert_with(|| watch::Sender::new(view.clone())).send_replace(view),
                );
            }
            None => (copiers.views, copiers.running) = (None, Vec::new()),
        }
        let Some(source) = source else { return };
        storing.retain(|_| !self.follows());
        storing
            .extract_if(.., |(generation, _)| self.is_stored(*generation) || !Rule::StoredPlace.holds())
            .for_each(|(_, reply)| _ = reply.send(()));
        let (pairs, follows) = (self.pairs(at, source), self.follows());
        let Some(logs) = &mut self.chains[at].one_log else { return };
        // Only the leader can hold produces, and the delivery keeps its partitions while it waits.
        logs.copiers.hold.take_if(|_| follows);
        logs.copiers.replayed.take_if(|_| follows);
        logs.copiers.storing = storing;
        let Some(mut pairs) = pairs else { return };
        logs.copiers.in_use.clear();
        logs.copiers.running.retain(|copier| pairs.iter().any(|pair| copier.serves(pair)));
        pairs.retain(|pair| !logs.copiers.running.iter().any(|copier| copier.serves(pair)));
        let mut started = pairs
            .into_iter()
            .filter_map(|[source, target]| Some(Copier::start(source, target, self.around_copier(at)?)))
            .collect();
        self.chains[at].one_log.iter_mut().for_each(|logs| logs.copiers.running.append(&mut started));
    }

    /// Topics of clients that begin with `__` have logs only with a replication, and keep them after it.
    fn track_topics(&mut self, at: usize) {
        let wants_copies = self.chains[at].wants_copies();
        let Chain { one_log: Some(logs), clusters, .. } = &mut self.chains[at] else { return };
        let had_copies = logs
            .copiers
            .tracks_all
            .unwrap_or_else(|| logs.logs().iter().any(|(topic, _)| topic.starts_with("__")));
        if *logs.copiers.tracks_all.insert(wants_copies || had_copies) {
            let members = self.clusters.iter().filter(|cluster| clusters.contains(&cluster.config.name));
            members.for_each(|cluster| cluster.shared.ends.track_all());
        }
    }

    /// At a fence the leader copies alone. Returns the wait for the last writes of this instance, if it follows.
    pub(in super::super) fn end_fenced_copies(&mut self) -> impl Future<Output = ()> + use<> {
        self.chains
            .iter()
            .for_each(|chain| chain.share_copied_batches(!self.follows(), self.around.clock.now()));
        let (follows, mut writes) = (self.follows(), Vec::new());
        for Chain { machine, one_log, .. } in &mut self.chains {
            let Some(logs) = one_log else { continue };
            if follows {
                logs.copiers.end_fenced(machine.active(), self.around.clock.now());
            }
            logs.copiers.ending.retain(|writes| !writes.is_empty());
            writes.extend_from_slice(&logs.copiers.ending);
        }
        async move {
            for writes in writes {
                writes.wait().await;
            }
        }
    }

    /// See [`Report::in_use`].
    pub(in super::super) fn topics_in_use(&self) -> BTreeMap<Arc<str>, BTreeMap<Arc<str>, InUse>> {
        let all =
            self.chains.iter().filter_map(|of| Some((of.id.name(), &of.one_log.as_ref()?.copiers.in_use)));
        all.filter(|(_, of)| !of.is_empty()).map(|(name, of)| (name.into(), of.clone())).collect()
    }

    /// After a fence: what other instances have in use on a standby; `None`: one of them has not reported that.
    pub(super) fn in_use_elsewhere(&mut self, at: usize, standby: &str) -> Option<InUse> {
        self.note_copying(at);
        let (chain, fence) = (&self.chains[at], self.fleet.as_ref().map_or(0, |of| of.chains[at].passed));
        let former = chain.one_log.as_ref()?.copiers.others.of_former(self.around.clock.now());
        self.others().try_fold(former, |all, (_, report)| match report.copies_chain(chain.id.name()) {
            _ if !(1..=report.confirmed).contains(&fence) => None,
            true => Some(all.with(report.in_use.get(chain.id.name())?.get(standby)?)),
            false => Some(all),
        })
    }

    fn note_copying(&mut self, at: usize) {
        let others = self.others().filter(|(_, report)| report.copies_chain(self.chains[at].id.name()));
        let others = others.map(|(name, _)| name.clone()).collect();
        if let Some(logs) = &mut self.chains[at].one_log {
            logs.copiers.others.note(others, self.around.clock.now());
        }
    }

    /// The active cluster with each standby; `None`: a switch decides what becomes of the copiers. `stored`: the published active one.
    fn pairs(&self, at: usize, stored: ClusterId) -> Option<Vec<[Side; 2]>> {
        let (chain, logs) = (&self.chains[at], self.chains[at].one_log.as_ref()?);
        let source = self.sides(at).find(|of| logs.is_on(&of.cluster.name) && of.id == stored)?;
        let is_leaving = match chain.machine.active() {
            Some(active) => *active != source.cluster.name,
            None => self.follows(),
        };
        (!is_leaving)
            .then(|| self.sides(at).filter(|of| of.id != stored).map(|to| [source.clone(), to]).collect())
    }

    pub(in super::super) fn sides(&self, at: usize) -> impl Iterator<Item = Side> {
        let chain = &self.chains[at];
        self.clusters.iter().filter(|of| chain.clusters.contains(&of.config.name)).filter_map(
            |of: &ClusterMonitor| {
                Some(Side {
                    id: chain.one_log.as_ref()?.id(&of.config.name)?,
                    cluster: of.shared.clone(),
                    dialer: self.around.dialer.of(&of.config.name),
                    asker: of.poller.asker(),
                    look_up: Arc::new(of.refresher.lookups()),
                })
            },
        )
    }

    /// `None`: this instance has no permit.
    pub(in super::super) fn around_copier(&self, at: usize) -> Option<Around> {
        let (chain, logs) = (&self.chains[at], self.chains[at].one_log.as_ref()?);
        let (id, events, permit) =
            (chain.id.clone(), self.events.clone(), self.fleet.as_ref().map(|fleet| fleet.permit.clone()));
        let permission = move || permit.as_ref().map_or(Permission::Serve(0), |of| of.at(Clock::boot_time()));
        let first = Some(permission()).filter(|first| matches!(first, Permission::Serve(_)))?;
        Some(Around {
            view: logs.copiers.views.as_ref()?.subscribe(),
            ask: Box::new(move |request| events.send(Event::Copier(id.clone(), request))),
            has_permit: Box::new(move || permission() == first || !Rule::Permit.holds()),
            facts: logs.journal(),
            journal_topic: format!("{}-journal", crate::state::copies::topic(&chain.id)).into(),
            transactional: logs.sync.transactional.clone(),
            recent: logs.sync.recent.clone(),
            producers: self.producers(at, chain.machine.term()),
            groups: chain.handover.groups.clone(),
            members: chain.handover.members.clone(),
            delivering: logs.copiers.delivering.clone(),
            discarded: logs.copiers.discarded.clone(),
            clock: self.around.clock,
            tasks: self.around.tasks.supervised(),
        })
    }

    fn note_deletions(&mut self, at: usize) {
        let follows = self.follows();
        let Some(logs) = self.chains[at].one_log.as_mut() else { return };
        if logs.copiers.views.is_none() {
            drop((logs.copiers.deleted.take(), logs.copiers.reported.take()));
        } else if follows {
            logs.share_deletions();
        } else if logs.take_deletions(self.generation + 1)
            | logs.compare_orphans(&self.clusters, self.generation + 1)
        {
            self.decide();
        }
    }

    fn note_corrections(&mut self, at: usize) {
        let follows = self.follows();
        if self.chains[at].one_log.as_mut().is_some_and(|logs| logs.take_corrections(follows)) {
            self.decide();
        }
    }

    fn is_stored(&self, generation: u64) -> bool {
        self.fleet.as_ref().map_or(self.stored, |fleet| fleet.state.generation) >= generation
    }

    /// How the instances divide a chain's partitions; `None`: nothing is copied yet, and one of them does not agree.
    fn share(&self, chain: &Chain, logs: &Logs) -> Option<Share> {
        let Some(fleet) = &self.fleet else { return Some(Share::alone()) };
        let copies = |report: &Report| report.copies_chain(chain.id.name());
        let agrees = |report: &Report| {
            copies(report) || (report.copies.is_some() && !report.chains.contains_key(chain.id.name()))
        };
        let others = self.others().filter(|(_, report)| copies(report)).map(|(name, _)| &**name);
        (self.others().all(|(_, report)| agrees(report)) || logs.has_places())
            .then(|| Share::new(fleet.member.name(), others, !self.follows()).with_deputy(fleet.is_deputy()))
    }

    pub(in super::super) fn on_copier_request(&mut self, at: usize, mut request: Request) {
        if let Request::Deleted(_, done) = &mut request {
            // No instance may take the next topic of that name for the former one. The copier asks again.
            done.retain(|_, generation| self.fleet.is_none() || self.is_confirmed(*generation));
            if done.is_empty() {
                return;
            }
        }
        // One instance publishes a new span while it stores that.
        if matches!(request, Request::Cuts(_)) && self.store_fault(&self.chains[at]).is_some() {
            return;
        }
        let is_vote = matches!(request, Request::Vote(..));
        let decides = (is_vote || !self.follows()) && self.chains[at].wants_copies();
        let Some(logs) = self.chains[at].one_log.as_mut().filter(|_| decides) else { return };
        let reply = match request {
            Request::Vote(term, standby, vote) => return self.on_vote(at, term, standby, vote),
            Request::Hold(reply) => return logs.copiers.hold = Some(reply),
            Request::Change(mut changes, reply) => {
                let standby = changes.first().map(|change| logs.name(change.clusters[1]));
                if let Some(standby) =
                    self.clusters.iter().find(|cluster| Some(&cluster.config.name) == standby.as_ref())
                {
                    logs.await_commits(&mut changes, standby.health.verdict().since, self.around.clock.now());
                }
                logs.change_places(&changes).then_some(reply)
            }
            Request::Replay(replay, changes, reply) => logs.begin_replay(&replay, &changes).then_some(reply),
            Request::Cuts(cuts) => {
                if logs.take_cuts(&cuts, self.generation + 1) {
                    self.decide();
                }
                return;
            }
            Request::Commits(news) => {
                if logs.take_commit_news(&news) {
                    self.decide();
                }
                return;
            }
            Request::Ledgers(active, changes, reply) => {
                let taken = logs.change_ledgers(active, &changes);
                if taken > 0 {
                    logs.copiers.ledgers_changed = self.generation + 1;
                }
                if (1..changes.len()).contains(&taken) {
                    self.decide();
                }
                (taken == changes.len()).then_some(reply)
            }
            Request::Deleted(standby, done) => {
                logs.end_deletions(standby, &done);
                self.decide();
                return;
            }
        };
        let waiting = reply.map(|reply| (self.decide(), reply));
        if let Some(logs) = &mut self.chains[at].one_log {
            logs.copiers.storing.extend(waiting);
        }
    }

    fn view_for_copiers(&self, at: usize) -> Option<View> {
        let chain = &self.chains[at];
        let logs = chain.one_log.as_ref().filter(|_| chain.wants_copies())?;
        // The leader of a fleet has decisions that may never be stored.
        let place = self.chains[..at].iter().filter(|of| of.is_of(chain.id.virtual_cluster())).count();
        let published = self
            .snapshots
            .borrow()
            .virtual_cluster(chain.id.virtual_cluster())?
            .chains
            .get(place)?
            .one_log
            .clone()?;
        let up = self
            .clusters
            .iter()
            .filter(|of| of.has_topics && of.health.verdict().standing == Standing::Quorum);
        let (served, copy, all) = (self.served_by(chain), chain.copy.clone(), published.logs.clone());
        // Without places, the copy behind a standby's spans would count as further records.
        let goes_on = move |topic: &str| {
            Rule::ScatteredPlaces.holds()
                && all
                    .of(topic)
                    .unwrap_or_default()
                    .iter()
                    .any(|log| log.is_replicated() && log.is_scattered())
        };
        let others =
            self.chains.iter().filter(|other| published.synchronous.is_some() && other.id != chain.id);
        let left = |name: &Arc<str>| {
            let last = chain.switches.iter().find(|of| of.from.as_deref() == Some(&**name))?;
            Some((logs.id(name)?, last.at_ms))
        };
        let exclusive = chain.clusters.iter().filter(|name| self.has_alone(at, name));
        let serving = chain.clusters.iter().filter(|name| self.serves_others(at, name));
        Some(View {
            share: self.share(chain, &published.logs)?,
            clusters: published.clusters.clone(),
            sides: self.sides(at).collect(),
            logs: published.logs.clone(),
            topics: published.topics.clone(),
            // A fleet publishes only what is stored.
            has_stored_ledgers: self.fleet.is_some() || self.is_stored(logs.copiers.ledgers_changed),
            up: up.filter_map(|of| logs.id(&of.config.name)).collect(),
            troubles: self
                .clusters
                .iter()
                .find(|cluster| logs.is_home(&cluster.config.name))
                .map(|home| home.inspector.found.troubles().clone())
                .unwrap_or_default(),
            expects_rescue: self.expects_rescue(at),
            left_ms: chain.clusters.iter().filter_map(left).collect(),
            interrupted: chain.switches.iter().filter_map(|switch| switch.interrupted.clone()).collect(),
            wants: Arc::new(move |topic| {
                !is_cluster_local(topic) && served.has(topic) && (!copy.excludes(topic) || goes_on(topic))
            }),
            copy: chain.copy.clone(),
            access: self.copied_access(chain),
            rate: chain.copy.rate,
            synchronous: published.synchronous.clone(),
            has_manifests: published.synchronous.is_none() && self.agree_on_journal(chain),
            shared: others.flat_map(|other| &other.clusters).filter_map(|name| logs.id(name)).collect(),
            exclusive: exclusive.filter_map(|name| logs.id(name)).collect(),
            serving: serving.filter_map(|name| logs.id(name)).collect(),
            published: published.clone(),
        })
    }

    fn copied_access(&self, chain: &Chain) -> Arc<[(ClusterId, ClusterAccess)]> {
        let all = self
            .config
            .clusters
            .iter()
            .filter(|cluster| chain.copy.access && chain.clusters.contains(&cluster.name));
        all.filter_map(|cluster| Some((chain.one_log.as_ref()?.id(&cluster.name)?, cluster.access.clone())))
            .collect()
    }

    /// Whether no other chain has a cluster of this one. Several names can lead to one cluster.
    pub(in crate::reconcile) fn has_alone(&self, at: usize, cluster: &Arc<str>) -> bool {
        self.sharers(at, cluster).next().is_none()
    }

    /// Whether groups of another chain may be running on a cluster.
    fn serves_others(&self, at: usize, cluster: &Arc<str>) -> bool {
        self.sharers(at, cluster).any(|(other, name)| {
            other.one_log.as_ref().is_none_or(|logs| logs.is_home(name))
                || other.machine.heading() == Some(name)
        })
    }

    /// The other chains with a cluster, each with its name for it.
    fn sharers(&self, at: usize, cluster: &Arc<str>) -> impl Iterator<Item = (&Chain, &Arc<str>)> {
        let id = move |name: &Arc<str>| {
            self.clusters.iter().find(|of| of.config.name == *name)?.shared.topology.load().cluster_id.clone()
        };
        let (own, others) =
            (id(cluster), self.chains.iter().filter(move |other| other.id != self.chains[at].id));
        let all = others.flat_map(|other| other.clusters.iter().map(move |name| (other, name)));
        all.filter(move |(_, name)| id(name) == own)
    }
}
