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
    super::{
        chain_logs::ChainLogs,
        context::Local,
        membership::{Fleet, others},
        migrated_logs,
        migration::conflict,
        migration_progress::{Progress, Reply},
    },
    hold::before_barrier,
    store::await_copies,
};
use crate::handle::StepError;
use pointsman_core::{
    config::{Positions, Replication, VirtualClusterConfig, refusals},
    failover::moves::{Step, Turn},
    log::migration::Placements,
    snapshot::{Barrier, VirtualCluster},
};
use std::{collections::BTreeSet, future::Future, sync::Arc};

impl Progress {
    /// The last step is overdue, or its job has stopped waiting for it.
    pub(in super::super) fn give_up_step(&mut self, fleet: Option<&Fleet>) {
        let Some(step) = self.step.take().filter(|step| step.moving.step() <= Step::Hold) else {
            return;
        };
        drop(step.reply.send(Err(StepError::Overdue)));
        for instance in before_barrier(fleet, step.moving.generation()) {
            tracing::warn!(
                "instance {instance} has not confirmed that its requests for a migration have ended"
            );
        }
    }

    /// Completes the step that all instances have confirmed.
    pub(in super::super) fn advance_step(&mut self, local: &Local<'_>, fleet: Option<&Fleet>) {
        let Some(mut moving) = self.step.as_ref().map(|step| step.moving) else { return };
        let (step, generation, now) = (moving.step(), moving.generation(), local.now());
        // No instance is waited out at a barrier while it is registered.
        let is_complete = if step == Step::Store {
            local.decisions.is_confirmed(fleet, generation)
        } else {
            self.has_passed_barrier(fleet, generation)
        };
        if is_complete {
            moving.complete(step, generation, now);
        }
        match moving.turn(now) {
            None => {}
            Some(Turn::GiveUp) => self.give_up_step(fleet),
            // The job takes the turn, because it may still be cancelled.
            Some(Turn::Enter(_) | Turn::Release) => {
                let Some(step) = self.step.take() else { return };
                let logs = step.chains.iter().filter_map(|at| local.chains[*at].one_log.as_ref());
                reply_when_copied(
                    local,
                    step.virtual_cluster,
                    logs.map(ChainLogs::copied).collect(),
                    step.reply,
                );
            }
        }
    }

    /// Returns true once, when the barriers of former leaders can end.
    pub(in super::super) fn take_inherited(&mut self, local: &Local<'_>, fleet: Option<&Fleet>) -> bool {
        if !self.inherited.is_some_and(|generation| local.decisions.is_confirmed(fleet, generation)) {
            return false;
        }
        if !local.decisions.snapshots.borrow().virtual_clusters.iter().all(|of| move_producers(of)) {
            return false;
        }
        self.inherited = None;
        true
    }
}

pub(in super::super) fn check_support(
    local: &Local<'_>,
    fleet: Option<&Fleet>,
    at: usize,
) -> Result<(), StepError> {
    let of = &local.virtual_clusters[at].config;
    let why = local.config.migration_refusal(of).map(ToString::to_string);
    why.or_else(|| unfit_instance(local, fleet, of)).map_or(Ok(()), |why| Err(StepError::Refused(why)))
}

/// Fails while an instance could not read a state with a copied topic. One that has not reported yet passes no barrier.
pub(in super::super) fn check_copy(fleet: Option<&Fleet>) -> Result<(), StepError> {
    let older = others(fleet).find(|(_, report)| report.copies.is_none() && !report.version.is_empty());
    older.map_or(Ok(()), |(name, _)| {
        Err(StepError::Refused(format!(
            "instance {name} runs a release that cannot serve copied topics: upgrade all instances first"
        )))
    })
}

/// Why another instance might go on writing to the old cluster, or would have to refuse its clients.
fn unfit_instance(local: &Local<'_>, fleet: Option<&Fleet>, of: &VirtualClusterConfig) -> Option<String> {
    let view = fleet?.member.view();
    let is_basic =
        !of.routes.is_empty() && of.replication == Replication::None && of.positions != Positions::OneLog;
    let own = || local.chains.iter().filter(|chain| chain.is_of(&of.name));
    let needs_format_7 = of.replication == Replication::MirrorMaker2
        || own().any(|one| own().any(|other| one.shares_cluster(other)));
    others(fleet).find_map(|(name, report)| {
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

/// Returns the chains with one log that topics leave or enter. The job has seen only published switches, and these may have later ones.
pub(in super::super) fn check_store(
    local: &Local<'_>,
    fleet: Option<&Fleet>,
    at: usize,
    before: &Arc<Placements>,
    after: &Placements,
) -> Result<BTreeSet<usize>, StepError> {
    let of = &local.virtual_clusters[at];
    let involved = migrated_logs::involved(&of.config.name, [before, after], local.chains);
    // A snapshot has no placements without topics, although they may still name clusters.
    let is_current = *before == of.placements || before.is_empty() && of.placements.is_empty();
    if !is_current || !migrated_logs::are_steady(&of.config.name, [before, after], local.chains) {
        return Err(StepError::Stale);
    }
    if after.has_fillers() {
        check_copy(fleet)?;
    }
    let why =
        conflict(local.config, &of.config.name, after).or_else(|| unfit_instance(local, fleet, &of.config));
    why.map_or(Ok(involved), |why| Err(StepError::Refused(why)))
}

pub(in super::super) fn reply_when_copied(
    local: &Local<'_>,
    name: Arc<str>,
    copies: Vec<impl Future<Output = ()> + Send + 'static>,
    reply: Reply,
) {
    local.around.tasks.spawn(async move {
        await_copies(&name, copies).await;
        drop(reply.send(Ok(())));
    });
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
