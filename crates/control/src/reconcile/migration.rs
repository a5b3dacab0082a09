//! The reconcile loop's part in migrations: it publishes barriers, and stores placements before it publishes them.

use super::{
    chain::Chain,
    migrated_chains::{self, Before},
    migrated_logs,
    one_log::ChainLogs,
    reconciler::Reconciler,
    virtual_cluster::VirtualCluster,
};
use crate::{
    chain_id::ChainId,
    clock::Clock,
    handle::{MigrationStep, StepError},
    state::State,
};
use pointsman_core::{
    cluster::topology::Topic,
    config::{ChainConfig, Config, OnStateLoss, Positions},
    limits::LOGS_WAIT,
    migration::Placements,
    refusals,
    snapshot::Barrier,
};
use std::{future::Future, sync::Arc};
use tokio::{sync::oneshot, time::timeout};

pub(super) type Reply = oneshot::Sender<Result<(), StepError>>;

impl Reconciler {
    pub(super) fn on_migration_step(&mut self, name: Arc<str>, step: MigrationStep, reply: Reply) {
        let Some(of) = self.virtual_clusters.iter_mut().find(|v| v.config.name == name) else { return };
        match step {
            MigrationStep::Check => match self.config.migration_refusal(&of.config) {
                Some(refusal) => drop(reply.send(Err(StepError::Refused(refusal.to_string())))),
                None => {
                    let ticket = self.save();
                    self.reply_after(ticket.stored(), reply);
                }
            },
            MigrationStep::Await(barrier) => {
                if matches!(barrier, Barrier::Produces(..)) {
                    let own = self.chains.iter_mut().filter(|chain| chain.is_of(&name));
                    own.filter_map(|chain| chain.one_log.as_mut()).for_each(|logs| logs.has_switched = false);
                }
                of.barrier = Some(barrier);
                self.publish_next();
                let (fence, generation) = (self.around.fence.clone(), self.generation);
                self.reply_after(async move { fence.passed(&name, generation).await }, reply);
            }
            MigrationStep::Store { before, after } => {
                let involved = migrated_logs::involved(&name, [&*before, &*after], &self.chains);
                let mut logs = involved.iter().filter_map(|at| self.chains[*at].one_log.as_ref());
                if before != of.placements || !logs.all(ChainLogs::allows_cut) {
                    return drop(reply.send(Err(StepError::Stale)));
                }
                if let Some(why) = conflict(&self.config, &name, &after) {
                    return drop(reply.send(Err(StepError::Refused(why))));
                }
                of.next_placements = Some(after);
                of.refresh_state(self.around.clock.now());
                if !involved.is_empty() {
                    // This seals the source before it can switch, and gives the copies of the state a new generation.
                    self.publish_next();
                }
                let ticket = self.save();
                let logs = involved.iter().filter_map(|at| self.chains[*at].one_log.as_ref());
                let copies: Vec<_> = logs.map(ChainLogs::copied).collect();
                self.reply_after(stored_and_copied(name, ticket.stored(), copies), reply);
            }
            MigrationStep::Release => {
                of.barrier = None;
                let needs_copy = of.next_placements.is_some() && of.config.positions != Positions::OneLog;
                if let Some(next) = of.next_placements.take() {
                    adopt(of, next, &self.chains);
                    of.set_routes(&self.chains);
                    of.watch_order(&self.chains, self.around.clock.now());
                }
                self.publish_next();
                if !needs_copy {
                    return drop(reply.send(Ok(())));
                }
                // Clients go on, and only the job waits.
                self.save();
                let own = self.virtual_clusters.iter().filter(|of| of.config.name == name);
                let copies = own.map(|of| of.copies.written()).collect();
                self.reply_after(stored_and_copied(name, async {}, copies), reply);
            }
        }
    }

    fn reply_after(&self, event: impl Future<Output = ()> + Send + 'static, mut reply: Reply) {
        self.around.tasks.spawn(async move {
            tokio::select! {
                () = event => drop(reply.send(Ok(()))),
                () = reply.closed() => {}
            }
        });
    }

    /// Drops the spans of retired topics that were deleted and created again. Sessions refuse such a topic until then.
    ///
    /// Lets copies serve whose time has come. That need not be stored first, because a process that starts does the same.
    pub(super) fn check_migrated_topics(&mut self) {
        if self.follows() {
            return;
        }
        let mut has_changed = false;
        for of in self.virtual_clusters.iter_mut().filter(|of| of.next_placements.is_none()) {
            if let Some(next) = of.placements.with_due_copies(Clock::unix_ms()) {
                tracing::info!(
                    virtual_cluster = &*of.config.name,
                    "readers of a migrated topic now get its copy"
                );
                adopt(of, Arc::new(next), &self.chains);
                has_changed = true;
            }
            has_changed |= migrated_chains::follow_switches(
                &of.config.name,
                &mut of.placements,
                &self.chains,
                &self.clusters,
            );
            let before = of.placements.clone();
            for (topic, placement) in
                before.topics.iter().filter(|(_, placement)| placement.holders.len() == 1)
            {
                let name = before.id_read_on(placement, placement.on);
                let cluster = self.clusters.iter().find(|cluster| cluster.config.name == name);
                let id = cluster.and_then(|of| Topic::real_id(of.shared.topology.load().topics.get(topic)?));
                if let Some(id) = id.filter(|id| placement.is_replaced(placement.on, *id)) {
                    Arc::make_mut(&mut of.placements).restart(topic, id);
                    has_changed = true;
                }
            }
        }
        if has_changed {
            self.publish_next();
            self.save();
        }
    }

    /// A line for each virtual cluster whose migrated topics a new configuration could not serve.
    pub(super) fn stranded_migrations(&self, new: &Config) -> Vec<String> {
        let before = |id: &ChainId, _: &ChainConfig| {
            let chain = &self.chains[self.find(id)?];
            let has_log = chain.one_log.as_ref().is_some_and(|logs| logs.clusters().is_some());
            let in_log = if has_log { chain.clusters.clone() } else { Vec::new() };
            Some(Before { active: chain.machine.active().cloned(), in_log })
        };
        let all = self.virtual_clusters.iter();
        all.filter_map(|of| {
            let (name, placements) = (&of.config.name, of.next_placements.as_ref().unwrap_or(&of.placements));
            let config = new.virtual_clusters.iter().find(|v| v.name == *name)?;
            conflict(new, name, placements).or_else(|| migrated_chains::misplaced(config, placements, before))
        })
        .collect()
    }
}

/// Waits until the store has new placements, and for a limited time until the clusters have them. A start may restore them from there.
async fn stored_and_copied(
    name: Arc<str>,
    stored: impl Future<Output = ()>,
    copies: Vec<impl Future<Output = ()>>,
) {
    stored.await;
    let copied = async move {
        for copy in copies {
            copy.await;
        }
    };
    if timeout(LOGS_WAIT, copied).await.is_err() {
        tracing::warn!(
            virtual_cluster = &*name,
            "the migration was not copied to all clusters within {LOGS_WAIT:?}; it goes on"
        );
    }
}

/// Takes new placements. Where a copy begins to serve, the lag of groups no longer counts what the former cluster has.
fn adopt(of: &mut VirtualCluster, next: Arc<Placements>, chains: &[Chain]) {
    let before = std::mem::replace(&mut of.placements, next);
    for (topic, placement) in &before.topics {
        if !before.has_hidden_copy(topic) || of.placements.has_hidden_copy(topic) {
            continue;
        }
        let former = before.name(placement.before);
        for chain in
            chains.iter().filter(|chain| chain.is_of(&of.config.name) && chain.clusters.contains(&former))
        {
            let groups = &chain.handover.groups;
            groups.visit(
                |_| true,
                |group, _, positions| {
                    for at in positions.iter().filter(|at| at.topic == *topic) {
                        groups.forget_partition(group, topic, at.partition);
                    }
                },
            );
        }
    }
}

/// Fails if a configuration cannot serve the migrated topics of the stored state.
pub(super) fn check_start(config: &Config, state: Option<&State>) -> Result<(), String> {
    let config = &super::unrouted::completed(config, state);
    let mut stored = state.into_iter().flat_map(|state| &state.virtual_clusters);
    // The leader may have all confirmations already.
    if config.fleet().is_some_and(|fleet| fleet.on_state_loss == OnStateLoss::Serve)
        && stored.clone().any(|(_, of)| of.barrier.is_some())
    {
        return Err(refusals::SERVING_WITHOUT_ETCD.after("the fleet is migrating topics"));
    }
    let before = |id: &ChainId, chain: &ChainConfig| {
        let saved = state?.chain(id, &chain.name, &chain.clusters)?;
        let begun = saved.one_log.iter().filter(|logs| logs.clusters.is_some());
        let in_log = begun.flat_map(|logs| logs.ids.keys().cloned()).collect();
        Some(Before { active: saved.failover.active.clone(), in_log })
    };
    let found = stored.find_map(|(name, of)| {
        let new = config.virtual_clusters.iter().find(|v| v.name == *name)?;
        conflict(config, name, &of.migrated).or_else(|| migrated_chains::misplaced(new, &of.migrated, before))
    });
    found.map_or(Ok(()), Err)
}

pub(super) fn conflict(config: &Config, name: &str, placements: &Placements) -> Option<String> {
    let of = config.virtual_clusters.iter().find(|v| *v.name == *name).filter(|_| !placements.is_empty())?;
    if let Some(refusal) = config.migration_refusal(of) {
        return Some(refusal.after(format_args!("virtual cluster {name} has migrated topics")));
    }
    let copied = placements.topics.keys().find(|topic| placements.copied(topic).is_some());
    if let Some(topic) = copied.filter(|_| config.fleet().is_some()) {
        return Some(
            refusals::COPY_IN_FLEET
                .after(format_args!("virtual cluster {name} has the copied topic {topic}")),
        );
    }
    migrated_chains::conflict(of, placements).map(|why| format!("virtual cluster {name}: {why}"))
}
