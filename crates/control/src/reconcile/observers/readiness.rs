//! Starts the rounds that check whether a failover would work, and gives their results to the status.

use super::{
    super::{chain::Chain, cluster::ClusterMonitor, reconciler::Reconciler},
    status,
    survey::differences,
};
use crate::{
    access::{clusters::LocalPrincipals, one_user::only_users_file},
    readiness::{
        round,
        schedule::{Checks, Rounds, Watched},
        scope::{Member, Memory, Rehearsals, Scope},
        store,
        verdict::{ChainEvidence, Evidence},
    },
    state::rehearsals::Shelf,
};
use pointsman_core::{
    Now,
    cluster::health::BrokerState,
    config::{Replication, StateConfig},
    limits::PARTITION_PAUSE,
};
use std::{sync::Arc, time::Duration};
use tokio::sync::{Mutex, oneshot};

/// Time between two searches for due rounds.
const PAUSE: Duration = Duration::from_millis(250);
/// The first round after a change waits so long, and leaves the brokers to clients that reconnect.
const SETTLE: Duration = Duration::from_secs(1);
/// A round reads all partitions of each cluster. So above this many, rounds are apart by at least [`PARTITION_PAUSE`] for each.
const UNPACED_PARTITIONS: usize = 50_000;

/// The rounds of all chains.
#[derive(Default)]
pub(in super::super) struct ReadinessWatch {
    checks: Checks,
    /// The value of [`Reconciler::configurations`] that the checks belong to.
    checks_for: u64,
    /// Starts the search for direct clients.
    pub(in super::super) search: Option<oneshot::Sender<()>>,
}

impl ReadinessWatch {
    pub(in super::super) fn check_readiness(&mut self, reconciler: &Reconciler, now: Now) {
        self.follow_config(reconciler);
        let config = reconciler.config.readiness;
        if !config.enabled || now < self.checks.due {
            return;
        }
        if let Some(start) = self.search.take_if(|_| reconciler.chains.iter().any(Chain::wants_copies)) {
            let _ = start.send(());
        }
        let mut checks = Checks { due: now + PAUSE, ..std::mem::take(&mut self.checks) };
        for chain in reconciler.chains.iter().filter(|chain| chain.clusters.len() > 1) {
            let line_up = line_up(reconciler, chain);
            let known = checks.chains.remove(&chain.id).filter(|known| known.line_up == line_up);
            let mut watched = known.unwrap_or_else(|| {
                let memories = line_up.iter().map(|_| Arc::default()).collect();
                let rehearsals =
                    line_up.iter().skip(1).map(|name| (name.clone(), Default::default())).collect();
                Watched {
                    line_up,
                    since: now,
                    memories,
                    rehearsals,
                    rounds: Rounds::default(),
                    interval: config.interval,
                }
            });
            if now >= watched.since + SETTLE
                && watched.rounds.is_due(now, watched.interval)
                && let Some(scope) = scope_of_round(reconciler, chain, &watched, now)
            {
                watched.interval = config.interval.max(least_interval(&scope));
                watched.rounds.start(now, &reconciler.around.tasks, round::run(scope));
            }
            checks.chains.insert(chain.id.clone(), watched);
        }
        if let StateConfig::Etcd(etcd) = &reconciler.config.state
            && !checks.chains.is_empty()
            && checks.etcd.is_due(now, config.interval)
        {
            checks.etcd.start(now, &reconciler.around.tasks, store::run(etcd.clone()));
        }
        self.checks = checks;
    }

    /// Ends all rounds if a configuration was applied since the last call.
    pub(in super::super) fn follow_config(&mut self, reconciler: &Reconciler) {
        if std::mem::replace(&mut self.checks_for, reconciler.configurations) != self.checks_for {
            self.checks = Checks::default();
        }
    }

    pub(in super::super) fn readiness_evidence(&self, reconciler: &Reconciler, now: Now) -> Evidence {
        let of_chain = |chain: &Chain| {
            let watched =
                self.checks.chains.get(&chain.id).filter(|known| known.line_up == line_up(reconciler, chain));
            let active = reconciler.clusters.iter().find(|of| Some(&of.config.name) == chain.serving());
            ChainEvidence {
                id: chain.id.clone(),
                replication: chain.replication,
                copies_access: chain.copy.access,
                is_automatic: chain.rules.automatic,
                unfinished_copies: chain.unfinished_copies.borrow().clone(),
                counts_only_quorum: chain.wants_copies() && chain.rules.unavailable_after.is_none(),
                patience: active
                    .filter(|_| chain.wants_copies() && chain.configured_scope().is_none())
                    .map(|active| active.config.health.patience()),
                is_passthrough: chain.passthrough.is_some(),
                has_topics: active.is_some_and(|of| {
                    of.shared.topology.load().topics.keys().any(|topic| !chain.replication.ignores(topic))
                }),
                watched: watched.map_or(Duration::ZERO, |of| now.saturating_sub(of.since)),
                interval: watched.map_or(Duration::ZERO, |of| of.interval),
                round: watched.and_then(|of| of.rounds.last()),
                rehearsals: watched
                    .iter()
                    .flat_map(|of| &of.rehearsals)
                    .filter_map(|(name, shown)| Some((name.clone(), shown.borrow().clone()?)))
                    .collect(),
            }
        };
        Evidence {
            now,
            config: reconciler.config.readiness,
            has_etcd: matches!(reconciler.config.state, StateConfig::Etcd(_)),
            has_panicked: reconciler.around.tasks.panicked.is_cancelled(),
            etcd: self.checks.etcd.last(),
            chains: reconciler.chains.iter().map(of_chain).collect(),
        }
    }
}

fn least_interval(scope: &Scope) -> Duration {
    let partitions: usize =
        scope.active.shared.topology.load().topics.values().map(|topic| topic.partitions.len()).sum();
    let paced =
        if partitions > UNPACED_PARTITIONS { u32::try_from(partitions).unwrap_or(u32::MAX) } else { 0 };
    PARTITION_PAUSE * paced
}

/// The active cluster, and then the standbys with quorum. Empty: none is active.
fn line_up(reconciler: &Reconciler, chain: &Chain) -> Vec<Arc<str>> {
    let Some(active) = status::active(chain) else { return Vec::new() };
    let has_quorum = |name: &Arc<str>| {
        reconciler.clusters.iter().any(|of| of.config.name == *name && of.health.verdict().quorum())
    };
    let standbys = chain.clusters.iter().filter(|name| **name != active && has_quorum(name));
    std::iter::once(&active).chain(standbys).cloned().collect()
}

fn scope_of_round(reconciler: &Reconciler, chain: &Chain, watched: &Watched, now: Now) -> Option<Scope> {
    let of = reconciler.config.virtual_clusters.iter().find(|of| chain.is_of(&of.name))?;
    let mut members = watched.line_up.iter().zip(&watched.memories).map(|(name, memory)| {
        Some(member_of_round(
            reconciler,
            chain,
            reconciler.clusters.iter().find(|of| of.config.name == *name)?,
            memory,
        ))
    });
    let active = members.next()??;
    let mut standbys: Vec<Member> = members.collect::<Option<_>>()?;
    for (standby, (name, shown)) in standbys.iter_mut().zip(&watched.rehearsals) {
        standby.rehearsals = (chain.replication == Replication::Asynchronous).then(|| Rehearsals {
            shelf: Shelf::new(&reconciler.config.state, &of.name, [&active.config.name, name]),
            shown: shown.clone(),
        });
    }
    let (served, replication) = (Arc::new(chain.served_by(&reconciler.context_of(chain))), chain.replication);
    let (routed, ends, groups) = (served.clone(), active.shared.ends.clone(), chain.handover.groups.clone());
    let clusters = reconciler.config.clusters.iter().filter(|cluster| chain.clusters.contains(&cluster.name));
    let realm = reconciler.virtual_clusters.iter().find(|own| own.config.name == of.name);
    let realm = realm.and_then(|own| Some(own.realm.as_ref()?.load()));
    Some(Scope {
        now,
        config: reconciler.config.readiness,
        active,
        standbys,
        is_passthrough: chain.passthrough.is_some(),
        forwards_logins: of.security.sasl.as_ref().is_some_and(|sasl| sasl.forward),
        logins: only_users_file(&of.security).map(Into::into).zip(realm),
        replication: chain.replication,
        is_synchronous: chain.synchronous_scope().is_some(),
        local_principals: LocalPrincipals::configured(&Vec::from_iter(
            clusters.map(|cluster| &cluster.access),
        )),
        positions: chain.positions,
        copy: chain.copy.clone(),
        topics: chain.one_log.as_ref().map(|logs| logs.topics.clone()).unwrap_or_default(),
        logs: chain.one_log.as_ref().map(|logs| logs.logs().clone()).unwrap_or_default(),
        uncopied: chain.one_log.as_ref().map(|logs| logs.uncopied.borrow().clone()).unwrap_or_default(),
        metrics: reconciler
            .around
            .metrics
            .iter()
            .find(|(name, _)| *name == of.name)
            .map(|(_, of)| of.clone()),
        serves: Box::new(move |topic| !replication.ignores(topic) && routed.has(topic)),
        differences: Box::new(move |topologies| differences(topologies, &ends, &served, &groups)),
    })
}

fn member_of_round(
    reconciler: &Reconciler,
    chain: &Chain,
    cluster: &ClusterMonitor,
    memory: &Arc<Mutex<Memory>>,
) -> Member {
    let healthy = cluster.health.brokers().filter(|broker| broker.state == BrokerState::Healthy);
    let look_up = cluster.refresher.lookups();

    Member {
        id: chain.one_log.as_ref().and_then(|logs| logs.id(&cluster.config.name)),
        config: cluster.config.clone(),
        is_exclusive: chain.has_alone(&reconciler.context_of(chain), &cluster.config.name),
        shared: cluster.shared.clone(),
        servers: healthy.map(|broker| broker.address).collect(),
        dialer: reconciler.around.dialer.of(&cluster.config.name),
        refresh: Box::new(move || look_up(&[])),
        memory: memory.clone(),
        rehearsals: None,
    }
}
