//! Calls into the fleet, what its effects do, and its part in a round.

use super::{
    super::{
        context::Local,
        membership::{Fleet, FleetEffect, MigrationNotes},
        one_log::following::awaits_logs,
    },
    Reconciler,
};
use crate::state::{Joined, News, Reading};
use pointsman_core::{
    config::FleetConfig,
    fleet::{Permit, facts::Fact},
};
use std::sync::Arc;

impl Reconciler {
    /// Makes this a member of the fleet, before any client is served. Returns the permit for the data plane.
    pub(in super::super) fn join(
        &mut self,
        config: FleetConfig,
        joined: Joined,
        migrations: MigrationNotes,
    ) -> Arc<Permit> {
        let (fleet, first) = Fleet::start(&self.local(), config, joined, migrations);
        let fleet = self.fleet.insert(Box::new(fleet));
        let permit = fleet.permit.clone();
        self.chains.iter_mut().for_each(|chain| fleet.add_chain(chain, self.around.clock.now()));
        self.with_fleet(|fleet, local| fleet.start_beacons(local));
        self.adopt_decisions();
        self.on_reading(first);
        permit
    }

    /// Calls a method of the fleet that has no effects. A single instance does nothing.
    pub(in super::super) fn with_fleet(&mut self, work: impl FnOnce(&mut Fleet, &Local<'_>)) {
        if let (local, Some(fleet), _) = self.parts() {
            work(fleet, &local);
        }
    }

    /// Calls a handler of the fleet, and applies its effects.
    pub(super) fn drive_fleet<R: IntoIterator<Item = FleetEffect>>(
        &mut self,
        handler: impl FnOnce(&mut Fleet, &Local<'_>) -> R,
    ) {
        let (local, Some(fleet), _) = self.parts() else { return };
        handler(fleet, &local).into_iter().for_each(|effect| self.apply_for_fleet(effect));
    }

    fn apply_for_fleet(&mut self, effect: FleetEffect) {
        match effect {
            FleetEffect::Adopt => self.adopt_decisions(),
            FleetEffect::StepDown => self.step_down(),
            FleetEffect::Decide => _ = self.decide(),
            FleetEffect::Stored(state) => self.on_stored(state),
            FleetEffect::Reroute { state, election } => {
                self.step_down();
                self.with_fleet(|fleet, local| fleet.store_step(local, *state, election));
            }
            FleetEffect::Learn { facts, is_fresh } => self.learn_of_logs(facts, is_fresh),
            FleetEffect::Probe(name) => {
                if let Some(cluster) = self.cluster(&name) {
                    cluster.health.probe_all();
                }
            }
            FleetEffect::Fenced { at, generation } => {
                self.drive(at, |chain, cx| chain.await_local_fence(cx, generation));
            }
            FleetEffect::Drained { at, switch, progress } => {
                self.drive(at, |chain, cx| chain.step_drain(cx, switch, progress));
            }
        }
    }

    pub(super) fn on_news(&mut self, news: News) {
        let Some(fleet) = &mut self.fleet else { return };
        match news {
            News::Read(reading) => self.on_reading(reading),
            News::Failed(begun, why) => fleet.on_failure(begun, why),
            News::Contested => fleet.member.on_contested(),
            News::NotStored(generation, why) => {
                self.drive_fleet(|fleet, local| fleet.on_not_stored(local, generation, &why));
            }
        }
    }

    fn on_reading(&mut self, reading: Reading) {
        for cluster in &mut self.clusters {
            let votes = reading
                .view
                .instances
                .values()
                .filter_map(|report| report.clusters.get(&cluster.config.name));
            cluster.raise_epoch(votes.map(|vote| vote.max_epoch).max().unwrap_or(-1));
        }
        self.drive_fleet(|fleet, local| fleet.on_reading(local, reading));
    }

    /// Applies facts to the logs and to traffic governance, after the state that they refer to.
    fn learn_of_logs(&mut self, facts: Vec<(Arc<str>, Fact)>, is_fresh: bool) {
        let now = self.around.clock.now();
        for (name, fact) in facts {
            let chains = self.chains.iter_mut().filter(|chain| *chain.id.name() == *name);
            chains.filter_map(|chain| chain.one_log.as_mut()).for_each(|logs| logs.learn(&fact, now));
            if let Fact::TopicReplaced(cluster, topic) = &fact
                && let Some(cluster) = self.cluster(cluster)
            {
                cluster.refresher.look_up(std::slice::from_ref(topic));
            }
            self.with_fleet(|fleet, _| fleet.on_reload_fact(&fact, is_fresh));
            self.with_fleet(|fleet, _| fleet.on_traffic_fact(&name, fact, is_fresh));
        }
    }

    /// Begins a round of the loop: the role, the permit, and what the probes of all instances say.
    pub(super) fn begin_fleet_tick(&mut self) {
        self.check_routing();
        let Some(fleet) = &mut self.fleet else { return };
        let leads = fleet.election(self.around.clock.now());
        if fleet.must_step_down(leads, self.around.clock.now()) {
            self.step_down();
        }
        self.with_fleet(Fleet::contact_peers);
        self.with_fleet(|fleet, local| fleet.update_beacons(local, false));
        self.drive_fleet(Fleet::update_lease);
        self.drive_fleet(|fleet, _| fleet.suspend_switches());
        self.drive_fleet(Fleet::end_drains);
        (0..self.chains.len()).for_each(|at| self.drive(at, |chain, _| chain.count_votes()));
        if let Some(election) = leads.filter(|_| self.follows()) {
            self.step_up(election);
        }
        if self.fleet.as_ref().is_some_and(|fleet| fleet.deal_slots(&mut self.virtual_clusters)) {
            self.publish_next();
        }
        self.carry_out_commands();
    }

    /// Ends it: what was decided is proposed, and the report is written.
    pub(super) fn end_fleet_tick(&mut self) {
        if self.fleet.is_none() {
            return;
        }
        for at in 0..self.chains.len() {
            self.drive(at, |chain, cx| chain.pass_slot_fences(cx));
            self.drive_fleet(|fleet, local| fleet.check_chain(local, at));
        }
        self.with_fleet(Fleet::exchange_jobs);
        self.drive_fleet(Fleet::check_reach);
        if !awaits_logs(&self.local()) {
            self.drive_fleet(Fleet::advance_routing);
            self.propose();
        }
        let passed_barrier = self.migration.agreed();
        self.with_fleet(|fleet, local| fleet.share_round(local, passed_barrier));
    }
}
