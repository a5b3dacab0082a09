//! A change of the routing, as the leader of a fleet decides it (docs/decisions/0039-stored-routing.md).
//!
//! ```text
//!  all files agree ─▶ store the fence ─▶ confirmed ─▶ poll the topics ─▶ store the routing
//!                           └── a file differs again, or an obstacle appears ──▶ store the end of the fence
//! ```
//!
//! Each step is a function of the stored state, and the leader adopts it as its followers do. So any leader can make the next one, even one
//! that cannot serve with the old routing. Other clusters in a chain need no fence: they go with an ordinary proposal.

use super::super::{chain::Chain, chain_logs::ChainLogs, reconciler::Reconciler};
use crate::state::{
    Proposal, State,
    routing::{Place, Rerouting, StoredRouting},
};
use pointsman_core::{
    config::{Config, Routing},
    limits::{ROUTING_PLACES, ROUTING_RETRY, ROUTING_STEP_WAIT},
};
use std::{
    mem::take,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use tokio::time::timeout;

impl Reconciler {
    /// Adds the routing to an ordinary proposal. The first one is that of the first leader.
    pub(super) fn add_routing(&mut self, state: &mut State) {
        let Some(fleet) = self.fleet.as_deref_mut() else { return };
        for config in &self.config.virtual_clusters {
            let name = &config.name;
            let Some((of, proposed)) =
                fleet.routing.of.get_mut(name).zip(state.virtual_clusters.get_mut(name))
            else {
                continue;
            };
            let mut stored = fleet.state.routing(name).cloned().unwrap_or_else(|| {
                let known = of.applied.as_deref().cloned().unwrap_or_default();
                Arc::new(StoredRouting { routing: Routing::of(config), fence: None, next: None, ..known })
            });
            if take(&mut of.is_decided) {
                Arc::make_mut(&mut stored).routing = of.wanted.clone();
            }
            for chain in self.chains.iter().filter(|chain| chain.is_of(name)).skip(stored.places.len()) {
                Arc::make_mut(&mut stored)
                    .places
                    .push(Place { name: chain.id.own_name().map(Into::into), since: 0 });
            }
            proposed.routing = Some(stored);
        }
    }

    /// Makes the next step of a change. An ordinary proposal has to follow in the same round.
    pub(super) fn advance_routing(&mut self) {
        self.report_moves();
        let (Some(fleet), now) = (self.fleet.as_deref_mut(), self.around.clock.now()) else { return };
        let (election, mut names) = (fleet.member.leads(), Vec::new());
        for (name, of) in &mut fleet.routing.of {
            let is_open =
                fleet.state.routing(name).is_some_and(|stored| stored.fence.is_some() || of.is_pending());
            if !is_open || election.is_none() {
                of.report.obstacle = None;
            }
            names.extend(is_open.then(|| name.clone()));
        }
        // No decision may be dropped for a step.
        let is_idle = fleet
            .leading
            .as_ref()
            .map_or(fleet.routing.conflict.is_some(), |of| of.proposal.is_none() && !of.has_changes);
        let Some(election) =
            election.filter(|_| is_idle && !fleet.routing.awaits_step(fleet.state.generation, now))
        else {
            return;
        };
        for name in names {
            if self.step_routing(&name, election).is_some() {
                return;
            }
        }
    }

    /// A restart allows topics to move without their records. The status says so while the rollout can still be stopped.
    fn report_moves(&mut self) {
        let now = self.around.clock.now();
        let Some(fleet) = self.fleet.as_ref().filter(|fleet| now >= fleet.routing.moves_at) else { return };
        let moves = fleet.routing.of.iter().map(|(name, of)| {
            let config = (of.is_pending() && of.report.by_restart).then(|| self.wanted_config(name))??;
            Some(self.reroutes(&config).first()?.trim_end_matches(": needs a restart").to_owned())
        });
        let moves: Vec<_> = moves.collect();
        let Some(fleet) = &mut self.fleet else { return };
        fleet.routing.moves_at = now + ROUTING_RETRY;
        for (of, moves) in fleet.routing.of.values_mut().zip(moves) {
            if let Some(line) = moves.as_ref().filter(|_| of.report.moves.is_none()) {
                tracing::warn!("when all instances are restarted with this file: {line}");
            }
            of.report.moves = moves;
        }
    }

    /// The file with only this virtual cluster.
    fn wanted_config(&self, name: &str) -> Option<Config> {
        let fleet = self.fleet.as_ref()?;
        let mut config = fleet.routing.file.with_unrouted(fleet.state.unrouted());
        config.virtual_clusters.retain(|of| *of.name == *name);
        Some(config)
    }

    /// `None`: there is nothing to store now.
    fn step_routing(&mut self, name: &Arc<str>, election: u64) -> Option<()> {
        let (fleet, now) = (self.fleet.as_ref()?, self.around.clock.now());
        let (of, stored) = (fleet.routing.of.get(name)?, fleet.state.routing(name)?);
        let fence = stored.fence;
        let is_agreed = of.is_pending()
            && stored.next.as_ref().is_none_or(|next| *next == of.wanted)
            && now >= of.check_at
            && fleet.routing.all(name, &fleet.member).any(|report| report.is_fresh)
            && fleet.routing.lacking(name, &of.report.wanted, &fleet.member, &fleet.digests).is_empty();
        if !is_agreed {
            return fence.and_then(|_| self.store_fence(name, false, election));
        }
        let needs_fence = fence.is_some() || self.follows() || of.wanted.shape() != of.report.shape;
        if fence.is_some_and(|fence| !self.is_confirmed(fence) || !self.has_polled(name, fence)) {
            return None;
        }
        let next = self.rerouted(name, needs_fence)?;
        let of = self.fleet.as_mut()?.routing.of.get_mut(name)?;
        let before = std::mem::replace(&mut of.report.obstacle, next.as_ref().err().cloned());
        match next {
            Err(why) => {
                if before != of.report.obstacle {
                    tracing::warn!(virtual_cluster = &**name, "the new routing waits: {why}");
                }
                of.check_at = now + ROUTING_RETRY;
                fence.and_then(|_| self.store_fence(name, false, election))
            }
            Ok((state, moved)) if fence.is_some() => {
                for line in moved {
                    tracing::warn!("all instances were restarted, so this is applied: {line}");
                }
                self.store_step(state, election)
            }
            Ok(_) if needs_fence => self.store_fence(name, true, election),
            Ok(_) => {
                of.is_decided = true;
                self.decide();
                Some(())
            }
        }
    }

    /// The next state with the routing of the file and what that moves, or the obstacle to it.
    fn rerouted(&self, name: &str, needs_fence: bool) -> Option<Result<(State, Vec<String>), String>> {
        let fleet = self.fleet.as_ref()?;
        let is_migrating =
            fleet.migrations.jobs.is_busy() || self.virtual_clusters.iter().any(|of| of.barrier.is_some());
        if needs_fence && !self.follows() && (is_migrating || self.chains.iter().any(is_switching)) {
            return Some(Err("a switch or a migration is in progress".into()));
        }
        let config = self.wanted_config(name)?;
        let (moved, all) = (self.reroutes(&config), || fleet.routing.all(name, &fleet.member));
        // An instance that was restarted with an old file must not move topics because the others have failed.
        // One that cannot serve with the stored routing does not know which topics would move.
        let may_move = !moved.is_empty() || self.follows();
        if let Some(instance) = fleet.routing.of.get(name)?.lost.as_ref().filter(|_| may_move) {
            return Some(Err(format!(
                "instance {instance} has failed with another file, or serves without etcd: start it, or restart the others to go on without it"
            )));
        }
        let refused = moved.first().filter(|_| !all().all(|report| report.by_restart)).cloned();
        if let Some(why) = refused
            .into_iter()
            .chain(self.toggled_copiers(&config))
            .chain(self.stranded_migrations(&config))
            .next()
        {
            return Some(Err(why));
        }
        let (mut state, is_cold) = (self.next_state()?, all().all(|report| report.is_starting));
        let change = Rerouting {
            new: config.virtual_clusters.first()?,
            moves_topics: is_cold || !moved.is_empty(),
            is_cold,
        };
        let done = state.reroute(&change);
        if state.routing(name)?.places.len() > ROUTING_PLACES {
            return Some(Err(format!(
                "there have been over {ROUTING_PLACES} chains: stop all instances, then export and import the state"
            )));
        }
        Some(done.map(|()| (state, moved)))
    }

    /// Whether the leader knows the topics that clients of other instances have created before the fence. The first call asks for them.
    fn has_polled(&mut self, name: &str, fence: u64) -> bool {
        let Some(of) = self.fleet.as_mut().and_then(|fleet| fleet.routing.of.get_mut(name)) else {
            return false;
        };
        if of.polled.0 != fence {
            of.polled = (fence, Arc::default());
            let is_active = |cluster: &Arc<str>| {
                self.chains.iter().any(|chain| chain.is_of(name) && chain.machine.active() == Some(cluster))
            };
            let active = self.clusters.iter().filter(|cluster| is_active(&cluster.config.name));
            let (polls, done): (Vec<_>, _) =
                (active.map(|cluster| cluster.refresher.poll()).collect(), of.polled.1.clone());
            self.around.tasks.spawn(async move {
                let all = async {
                    for poll in polls {
                        poll.await;
                    }
                };
                drop(timeout(ROUTING_STEP_WAIT, all).await);
                done.store(true, Relaxed);
            });
        }
        of.polled.1.load(Relaxed)
    }

    fn next_state(&self) -> Option<State> {
        let fleet = self.fleet.as_ref()?;
        Some(State {
            generation: fleet.state.generation.max(fleet.proposed) + 1,
            ..State::clone(&fleet.state)
        })
    }

    fn store_fence(&mut self, name: &str, holds: bool, election: u64) -> Option<()> {
        let mut state = self.next_state()?;
        let generation = state.generation;
        let (stored, wanted) = (state.routing_mut(name)?, &self.fleet.as_ref()?.routing.of.get(name)?.wanted);
        (stored.fence, stored.next) = holds.then(|| (generation, wanted.clone())).unzip();
        let what =
            if holds { "the change of the routing begins" } else { "requests go on with the former routing" };
        tracing::info!(virtual_cluster = name, generation, "{what}");
        self.store_step(state, election)
    }

    fn store_step(&mut self, state: State, election: u64) -> Option<()> {
        self.step_down();
        let fleet = self.fleet.as_mut()?;
        fleet.proposed = state.generation;
        fleet.routing.proposed = (state.generation, self.around.clock.now() + ROUTING_STEP_WAIT);
        fleet.link.propose(Proposal {
            state,
            after: fleet.revision.clone(),
            election,
            is_guarded: !fleet.member.failsafe.roster().is_empty(),
        });
        Some(())
    }
}

fn is_switching(Chain { machine, one_log, .. }: &Chain) -> bool {
    let moves_logs = machine.active().is_some() && one_log.as_ref().is_some_and(ChainLogs::is_switching);
    moves_logs || machine.parting().is_some() || machine.fence().is_some() || machine.trailing()
}
