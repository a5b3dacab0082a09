//! The steps of a migration, on a single instance and on the leader of a fleet. See `docs/decisions/0027-migration.md`.
//!
//! ```text
//!  check ─▶ hold ─▶ every instance has passed the barrier ─▶ store the placements ─▶ confirmed and copied ─▶ release
//! ```
//!
//! No session sees placements before they are stored, and no record is written by them before every instance has them. A fleet stores its
//! barriers too, so an instance that starts or returns has them before it serves. A new leader continues no job: it ends the hold, with
//! whatever placements are stored.

use super::{
    super::{chain_logs::ChainLogs, migrated_logs, migration::conflict, reconciler::Reconciler},
    store::await_copies,
};
use crate::{
    handle::{MigrationStep, StepError},
    reconcile::migration_progress::{PendingStep, Reply},
};
use pointsman_core::{
    config::{Positions, Replication, VirtualClusterConfig, refusals},
    failover::moves::{Kind, Move, Step, Turn},
    log::migration::Placements,
    snapshot::{Barrier, VirtualCluster},
};
use std::{collections::BTreeSet, future::Future, sync::Arc};

impl Reconciler {
    /// Makes a step of a job. Its reply is dropped, now or later, unless this instance has decided since the job began.
    pub(in super::super) fn on_migration_step(&mut self, name: Arc<str>, step: MigrationStep, reply: Reply) {
        let Some(at) = self.virtual_clusters.iter().position(|v| v.config.name == name) else { return };
        self.migration.has_begun |= matches!(step, MigrationStep::Check) && !self.follows();
        if !self.migration.has_begun {
            return;
        }
        self.give_up_step();
        let begun = match step {
            MigrationStep::Check => self.check_support(at).map(|()| (Step::Store, self.decide(), [].into())),
            MigrationStep::CheckCopy => return drop(reply.send(self.check_copy())),
            MigrationStep::Await(barrier) => {
                let step = if matches!(barrier, Barrier::Fetches(_)) { Step::Prepare } else { Step::Hold };
                Ok((step, self.raise(at, barrier), [].into()))
            }
            MigrationStep::Store { before, after } => self
                .check_store(at, &before, &after)
                .map(|chains| (Step::Store, self.store_placements(at, after), chains)),
            MigrationStep::Release => return self.release(at, reply),
        };
        match begun {
            Ok((step, generation, chains)) => {
                let moving = Move::new(Kind::Migration, step, generation, self.around.clock.now());
                self.migration.step = Some(PendingStep { virtual_cluster: name, moving, chains, reply });
            }
            Err(why) => drop(reply.send(Err(why))),
        }
    }

    /// The last step is overdue, or its job has stopped waiting for it.
    fn give_up_step(&mut self) {
        let Some(step) = self.migration.step.take().filter(|step| step.moving.step() <= Step::Hold) else {
            return;
        };
        drop(step.reply.send(Err(StepError::Overdue)));
        for instance in self.before_barrier(step.moving.generation()) {
            tracing::warn!(
                "instance {instance} has not confirmed that its requests for a migration have ended"
            );
        }
    }

    fn check_support(&self, at: usize) -> Result<(), StepError> {
        let of = &self.virtual_clusters[at].config;
        let why = self.config.migration_refusal(of).map(ToString::to_string);
        why.or_else(|| self.unfit_instance(of)).map_or(Ok(()), |why| Err(StepError::Refused(why)))
    }

    /// Fails while an instance could not read a state with a copied topic. One that has not reported yet passes no barrier.
    fn check_copy(&self) -> Result<(), StepError> {
        let older = self.others().find(|(_, report)| report.copies.is_none() && !report.version.is_empty());
        older.map_or(Ok(()), |(name, _)| {
            Err(StepError::Refused(format!(
                "instance {name} runs a release that cannot serve copied topics: upgrade all instances first"
            )))
        })
    }

    /// Why another instance might go on writing to the old cluster, or would have to refuse its clients.
    fn unfit_instance(&self, of: &VirtualClusterConfig) -> Option<String> {
        let view = self.fleet.as_ref()?.member.view();
        let is_basic =
            !of.routes.is_empty() && of.replication == Replication::None && of.positions != Positions::OneLog;
        let own = || self.chains.iter().filter(|chain| chain.is_of(&of.name));
        let needs_format_7 = of.replication == Replication::MirrorMaker2
            || own().any(|one| own().any(|other| one.shares_cluster(other)));
        self.others().find_map(|(name, report)| {
            if report.serves_without_etcd {
                return Some(refusals::SERVING_WITHOUT_STATE.after(format_args!("instance {name} could miss a migration")));
            }
            let serves = report.serves_all_migrations && (!needs_format_7 || report.copies.is_some());
            // An instance that has not reported yet passes no barrier.
            if !is_basic && !serves && !report.version.is_empty() {
                return Some(format!(
                    "instance {name} runs a release that cannot serve migrated topics with this configuration: upgrade all instances first"
                ));
            }
            let mut parts = view.differences(report).into_iter();
            let part = parts.find(|part| part.virtual_cluster == of.name)?.part;
            Some(format!(
                "instance {name} differs from the leader in `{part}`: give all instances the same configuration"
            ))
        })
    }

    /// Returns the generation of the barrier. A single instance does not store it: a restart ends the job.
    fn raise(&mut self, at: usize, barrier: Barrier) -> u64 {
        let of = &mut self.virtual_clusters[at];
        if matches!(barrier, Barrier::Produces(..)) {
            let own = self.chains.iter_mut().filter(|chain| chain.is_of(&of.config.name));
            own.filter_map(|chain| chain.one_log.as_mut()).for_each(|logs| logs.has_switched = false);
        }
        of.barrier = Some(barrier);
        self.publish_next();
        self.generation
    }

    /// Returns the chains with one log that topics leave or enter. The job has seen only published switches, and these may have later ones.
    fn check_store(
        &self,
        at: usize,
        before: &Arc<Placements>,
        after: &Placements,
    ) -> Result<BTreeSet<usize>, StepError> {
        let of = &self.virtual_clusters[at];
        let involved = migrated_logs::involved(&of.config.name, [before, after], &self.chains);
        // A snapshot has no placements without topics, although they may still name clusters.
        let is_current = *before == of.placements || before.is_empty() && of.placements.is_empty();
        if !is_current || !migrated_logs::are_steady(&of.config.name, [before, after], &self.chains) {
            return Err(StepError::Stale);
        }
        if after.has_fillers() {
            self.check_copy()?;
        }
        let why = conflict(&self.config, &of.config.name, after).or_else(|| self.unfit_instance(&of.config));
        why.map_or(Ok(involved), |why| Err(StepError::Refused(why)))
    }

    /// Returns the generation of the new placements.
    fn store_placements(&mut self, at: usize, after: Arc<Placements>) -> u64 {
        let (of, now) = (&mut self.virtual_clusters[at], self.around.clock.now());
        if self.fleet.is_some() {
            of.set_placements(after, &self.chains, now);
        } else {
            // Its snapshots do not wait for the store.
            of.next_placements = Some(after);
        }
        of.refresh_state(now);
        self.chains
            .iter_mut()
            .filter(|chain| chain.is_of(&of.config.name))
            .for_each(|chain| chain.refresh_state(now));
        self.decide()
    }

    /// Clients go on at once, and only the job waits for the copies of the placements.
    fn release(&mut self, at: usize, reply: Reply) {
        let of = &mut self.virtual_clusters[at];
        of.barrier = None;
        if let Some(next) = of.next_placements.take() {
            of.set_placements(next, &self.chains, self.around.clock.now());
            self.decide();
        } else {
            self.publish_next();
        }
        let of = &self.virtual_clusters[at];
        self.reply_when_copied(of.config.name.clone(), vec![of.copies.written()], reply);
    }

    /// Completes the step that all instances have confirmed.
    pub(in super::super) fn advance_migration(&mut self) {
        self.end_inherited_barriers();
        let Some(mut moving) = self.migration.step.as_ref().map(|step| step.moving) else { return };
        let (step, generation, now) = (moving.step(), moving.generation(), self.around.clock.now());
        // No instance is waited out at a barrier while it is registered.
        let is_complete = if step == Step::Store {
            self.is_confirmed(generation)
        } else {
            self.has_passed_barrier(generation)
        };
        if is_complete {
            moving.complete(step, generation, now);
        }
        match moving.turn(now) {
            None => {}
            Some(Turn::GiveUp) => self.give_up_step(),
            // The job takes the turn, because it may still be cancelled.
            Some(Turn::Enter(_) | Turn::Release) => {
                let Some(step) = self.migration.step.take() else { return };
                let logs = step.chains.iter().filter_map(|at| self.chains[*at].one_log.as_ref());
                self.reply_when_copied(
                    step.virtual_cluster,
                    logs.map(ChainLogs::copied).collect(),
                    step.reply,
                );
            }
        }
    }

    /// No record may be written by the stored placements while an instance has older ones.
    fn end_inherited_barriers(&mut self) {
        if !self.migration.inherited.is_some_and(|generation| self.is_confirmed(generation)) {
            return;
        }
        if !self.snapshots.borrow().virtual_clusters.iter().all(|of| move_producers(of)) {
            return;
        }
        self.migration.inherited = None;
        if self.virtual_clusters.iter().any(|of| of.barrier.is_some()) {
            tracing::warn!(
                "a migration was interrupted; its topics continue where the stored state has them"
            );
            self.virtual_clusters.iter_mut().for_each(|of| of.barrier = None);
            self.publish_next();
        }
    }

    fn reply_when_copied(
        &self,
        name: Arc<str>,
        copies: Vec<impl Future<Output = ()> + Send + 'static>,
        reply: Reply,
    ) {
        self.around.tasks.spawn(async move {
            await_copies(&name, copies).await;
            drop(reply.send(Ok(())));
        });
    }
}

/// The former leader may have stored a migration without moving its transactional producers. Returns whether all peers have that now.
fn move_producers(of: &VirtualCluster) -> bool {
    let Some(Barrier::Produces(from, topics)) = of.migrated().and_then(|all| all.barrier.as_ref()) else {
        return true;
    };
    let to = topics.first().and_then(|topic| of.chain_of(topic)).filter(|to| to != from);
    let term = to.and_then(|to| Some(of.chain(to).active.as_ref()?.producer_ids.on_chain(to.0).term()));
    term.is_none_or(|term| of.home().commits.holders.move_users(topics, term))
}
