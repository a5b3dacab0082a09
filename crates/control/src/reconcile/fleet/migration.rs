//! The steps of a migration in a fleet. See `docs/decisions/0027-migration.md`.
//!
//! ```text
//!  store the hold ─▶ every instance has passed it ─▶ store the placements ─▶ no instance has older ones ─▶ store the release
//! ```
//!
//! Only the leader runs a job. Barriers and placements are part of the stored state, so an instance that starts or returns has them before it
//! serves. A new leader continues no job: it ends the hold, with whatever placements are stored.

use super::super::{
    events::Event,
    membership::{LedMigration, PendingStep},
    migration::{Reply, conflict},
    reconciler::Reconciler,
};
use crate::{
    clock::Clock,
    handle::{MigrationStep, StepError},
    migration::Peers,
    state::State,
};
use pointsman_core::{
    Now,
    fleet::{Lease, Member},
    migration::Placements,
    refusals,
    snapshot::{Barrier, VirtualCluster},
};
use std::sync::Arc;

impl Reconciler {
    fn led_migration(&mut self) -> Option<&mut LedMigration> {
        Some(&mut self.fleet.as_mut()?.leading.as_mut()?.migration)
    }

    /// Makes a step of a job. Its reply is dropped, now or later, unless this instance has led since the job began.
    pub(in super::super) fn lead_migration(&mut self, name: &str, step: MigrationStep, reply: Reply) {
        let Some(at) = self.virtual_clusters.iter().position(|v| *v.config.name == *name) else { return };
        let Some(led) = self.led_migration() else { return };
        led.has_begun |= matches!(step, MigrationStep::Check);
        if !led.has_begun {
            return;
        }
        self.drop_pending_step();
        if let Some(why) = self.refusal(at, &step) {
            return drop(reply.send(Err(why)));
        }
        let (of, has_barrier) = (&mut self.virtual_clusters[at], matches!(step, MigrationStep::Await(_)));
        match step {
            MigrationStep::Check => {}
            MigrationStep::Await(barrier) => of.barrier = Some(barrier),
            MigrationStep::Store { after, .. } => {
                of.placements = after;
                of.set_routes(&self.chains);
                of.refresh_state(self.around.clock.now());
            }
            // A step that has changed placements was complete only when all instances had them.
            MigrationStep::Release => {
                of.barrier = None;
                self.publish_next();
                return drop(reply.send(Ok(())));
            }
        }
        // A generation that no proposal in flight has.
        self.publish_next();
        let generation = self.generation;
        if let Some(led) = self.led_migration() {
            led.step = Some(PendingStep { generation, has_barrier, reply });
        }
    }

    fn refusal(&self, at: usize, step: &MigrationStep) -> Option<StepError> {
        let of = &self.virtual_clusters[at];
        let why = match step {
            MigrationStep::Check => {
                if let Some(refusal) = self.config.migration_refusal(&of.config) {
                    return Some(StepError::Refused(refusal.to_string()));
                }
                self.unfit_instance(&of.config.name)
            }
            MigrationStep::Store { before, .. } if *before != of.placements => {
                return Some(StepError::Stale);
            }
            MigrationStep::Store { after, .. } => conflict(&self.config, &of.config.name, after)
                .or_else(|| self.unfit_instance(&of.config.name)),
            MigrationStep::Await(_) | MigrationStep::Release => None,
        };
        why.map(StepError::Refused)
    }

    /// Why an instance might go on writing to the old cluster: it serves without etcd, or may lack the new chain.
    fn unfit_instance(&self, virtual_cluster: &str) -> Option<String> {
        let view = self.fleet.as_ref()?.member.view();
        view.instances.iter().find_map(|(name, report)| {
            if report.serves_without_etcd {
                return Some(refusals::SERVING_WITHOUT_ETCD.after(format_args!("instance {name} could miss a migration")));
            }
            let mut parts = view.differences(report).into_iter();
            let part = parts.find(|of| *of.virtual_cluster == *virtual_cluster)?.part;
            Some(format!(
                "instance {name} differs from the leader in `{part}`: give all instances the same configuration"
            ))
        })
    }

    /// The job has given up its last step.
    fn drop_pending_step(&mut self) {
        let step = self.led_migration().and_then(|led| led.step.take()).filter(|step| step.has_barrier);
        let (Some(step), Some(fleet)) = (step, &self.fleet) else { return };
        for instance in before_barrier(&fleet.member, step.generation) {
            tracing::warn!(
                "instance {instance} has not confirmed that its requests for a migration have ended"
            );
        }
    }

    /// As the leader: ends the barriers of former leaders, and completes the step that all instances have confirmed.
    pub(super) fn check_migration(&mut self) {
        let Some(fleet) = self.fleet.as_deref_mut() else { return };
        let (member, Some(leading)) = (&fleet.member, &mut fleet.leading) else { return };
        // No record may be written by the stored placements while an instance has older ones.
        let ends_barriers = leading.migration.inherited.take_if(|at| member.has_passed(*at)).is_some();
        let is_complete = |step: &mut PendingStep| {
            if step.has_barrier {
                let is_stored = member.view().generation >= step.generation;
                is_stored && before_barrier(member, step.generation).next().is_none()
            } else {
                member.has_passed(step.generation)
            }
        };
        if let Some(step) = leading.migration.step.take_if(is_complete) {
            drop(step.reply.send(Ok(())));
        }
        if ends_barriers && self.virtual_clusters.iter().any(|of| of.barrier.is_some()) {
            tracing::warn!(
                "a migration was interrupted; its topics continue where the stored state has them"
            );
            self.virtual_clusters.iter_mut().for_each(|of| of.barrier = None);
            self.publish_next();
        }
    }

    /// Passes orders to the leader and its jobs to the others. The leader starts the job of a new order.
    pub(super) fn exchange_jobs(&mut self) {
        let Some(fleet) = self.fleet.as_deref_mut() else { return };
        // What an instance without etcd last read of a job may never change again.
        let is_lost = matches!(fleet.member.lease(), Lease::ServingWithout | Lease::Fenced);
        let reports = fleet.member.view().instances.values().filter(|_| !is_lost);
        let peers = Peers {
            notices: reports.map(|report| &report.migrations).collect(),
            election: fleet.member.leader().map(|leader| leader.election),
            leads: fleet.leading.is_some(),
        };
        let (notice, run) = fleet.migrations.jobs.exchange(&peers, &fleet.migrations.handle);
        fleet.migrations.notice = notice;
        if let Some(run) = run {
            self.around.tasks.spawn(Box::pin(run.complete()));
        }
    }

    /// Ends the permit if the configuration cannot serve the stored placements. The leader cannot compare the digests of an instance that
    /// reloads, joins or has no lease while it stores them.
    fn check_placements(&mut self) {
        let Some(fleet) = self.fleet.as_deref_mut() else { return };
        let mut stored = fleet.state.virtual_clusters.iter();
        let found = stored.find_map(|(name, of)| conflict(&self.config, name, &of.migrated));
        if let Some(why) = found.as_ref().filter(|_| found != fleet.migrations.conflict) {
            tracing::error!("{why}. Clients are refused: give this instance the configuration of the leader");
            fleet.permit.set(Now::ZERO, true, Clock::boot_time);
        }
        fleet.migrations.conflict = found;
    }

    /// Sets barriers and placements to the stored ones.
    pub(super) fn adopt_placements(&mut self) {
        self.check_placements();
        let Some(fleet) = &self.fleet else { return };
        for of in &mut self.virtual_clusters {
            let stored = fleet.state.virtual_clusters.get(&of.config.name).cloned().unwrap_or_default();
            of.barrier = stored.barrier;
            // Sessions tell placements apart by their address.
            if stored.migrated == of.placements {
                continue;
            }
            let before = std::mem::replace(&mut of.placements, stored.migrated);
            of.set_routes(&self.chains);
            for cluster in &self.clusters {
                let name = &cluster.config.name;
                let is_new = |topic: &str| is_new_on(name, topic, &before, &of.placements);
                if !of.placements.topics.keys().any(|topic| is_new(topic)) {
                    continue;
                }
                // What this instance has seen there may be a former topic of the same name.
                for (topic, placement) in &of.placements.topics {
                    if is_new(topic) && of.placements.name(placement.on) == *name {
                        of.topic_ids.forget_real(name, topic);
                    }
                }
                cluster.shared.ends.retain(|topic| !is_new(topic));
                cluster.refresher.refresh();
                drop(cluster.poller.asker().poll());
            }
        }
    }

    /// Confirms the barriers of the published snapshot when all connections have passed them. Unlike a fence, that has no deadline.
    pub(super) fn await_barriers(&self) {
        let snapshot = self.snapshots.borrow().clone();
        let waiting = snapshot.virtual_clusters.iter().filter(|of| barrier(of).is_some());
        let names: Vec<Arc<str>> = waiting.map(|of| of.name.clone()).collect();
        let is_supported = |name: &Arc<str>| {
            let mut all = self.config.virtual_clusters.iter();
            all.any(|of| of.name == *name && self.config.migration_refusal(of).is_none())
        };
        let is_stored = |state: &State| state.virtual_clusters.values().any(|of| of.barrier.is_some());
        // An instance that lacks the virtual cluster confirms at once.
        if !self.fleet.as_ref().is_some_and(|fleet| is_stored(&fleet.state))
            || !names.iter().all(is_supported)
        {
            return;
        }
        let (fence, events, generation) =
            (self.around.fence.clone(), self.events.clone(), snapshot.generation);
        self.around.tasks.spawn(async move {
            for name in &names {
                fence.passed(name, generation).await;
            }
            events.send(Event::PassedBarrier(generation));
        });
    }

    /// Confirms a barrier, unless a producer has yet to resend a batch to the old cluster. The job then gives up its attempt.
    pub(in super::super) fn on_passed_barrier(&mut self, generation: u64) {
        let (snapshot, now) = (self.snapshots.borrow().clone(), self.around.clock.now());
        let awaits_retry = snapshot.virtual_clusters.iter().any(|of| {
            let Some(Barrier::Produces(from, topics)) = barrier(of) else { return false };
            let chain = of.chains.get(from.0);
            chain.is_none_or(|chain| topics.iter().any(|topic| chain.order_guard.awaits(topic, now)))
        });
        if let Some(fleet) = self.fleet.as_mut().filter(|_| !awaits_retry) {
            fleet.migrations.passed = fleet.migrations.passed.max(generation);
        }
    }
}

fn barrier(of: &VirtualCluster) -> Option<&Barrier> {
    of.migrated()?.barrier.as_ref()
}

/// The registered instances that have not passed the barrier of this generation. One that is not registered has no permit.
fn before_barrier(member: &Member, generation: u64) -> impl Iterator<Item = &Arc<str>> {
    let behind = member.view().instances.iter().filter(move |(_, report)| report.passed_barrier < generation);
    behind.map(|(name, _)| name)
}

/// Whether a cluster has got a span of a topic.
fn is_new_on(cluster: &str, topic: &str, before: &Placements, after: &Placements) -> bool {
    after.holds(topic, cluster) && !before.holds(topic, cluster)
}
