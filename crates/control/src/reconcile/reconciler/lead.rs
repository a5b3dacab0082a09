//! The order in which an instance begins to lead its fleet, proposes, and stops leading.

use super::{super::copies::Copies, Reconciler};
use crate::{
    handle::{CommandError, Decision, Order},
    state::{State, chain_id::ChainId},
};
use pointsman_core::{
    failover::{Command, Refusal},
    fleet::{Answer, Forwarded, Outcome},
};

impl Reconciler {
    pub(super) fn step_up(&mut self, election: u64) {
        let Some(fleet) = &mut self.fleet else { return };
        self.migration.lead(fleet.state.generation);
        fleet.begin_leading(election);
        self.decisions.generation = self.decisions.generation.max(fleet.proposed);
        let now = self.around.clock.now();
        for at in 0..self.chains.len() {
            self.drive(at, |chain, cx| chain.on_elected(cx, now));
        }
    }

    /// Drops every decision that is not known to be stored.
    pub(super) fn step_down(&mut self) {
        self.stop_leading();
        self.adopt_decisions();
    }

    pub(super) fn stop_leading(&mut self) {
        if self.has_unstored_switch() {
            tracing::warn!(
                "this instance stops deciding in the middle of a switch; the state in etcd counts"
            );
        }
        self.stop_copying();
        self.migration.abandon();
        // Only the leader keeps this up to date.
        self.chains.iter_mut().for_each(|chain| chain.machine.set_unready(Vec::new()));
        self.fleet.iter_mut().for_each(|fleet| fleet.end_leading());
    }

    /// Ends the writers of the copies, and the preparation of failovers. In a fleet only the leader has them.
    fn stop_copying(&mut self) {
        self.virtual_clusters.iter_mut().for_each(|of| of.copies = Copies::default());
        for logs in self.chains.iter_mut().filter_map(|chain| chain.one_log.as_mut()) {
            (logs.copies, logs.preparation, logs.forecast) = Default::default();
        }
    }

    /// Whether a machine is ahead of what clients are served with.
    pub(in super::super) fn has_unstored_switch(&self) -> bool {
        let stored = self.fleet.as_ref().map_or(u64::MAX, |fleet| fleet.state.generation);
        let mut machines = self.chains.iter().flat_map(|chain| chain.slot_machines().chain([&chain.machine]));
        machines.any(|machine| machine.since() > stored)
    }

    /// Proposes what has changed, unless a proposal is in flight.
    pub(in super::super) fn propose(&mut self) {
        let Some(first) = self.fleet.as_ref().and_then(|fleet| fleet.next_proposal()) else { return };
        self.decisions.generation = self.decisions.generation.max(first);
        let (snapshot, state) =
            (self.snapshot(), State { generation: self.decisions.generation, ..self.state() });
        self.with_fleet(|fleet, local| fleet.send_proposal(local, snapshot, state));
    }

    /// As the leader: carries out the commands that have no answer yet.
    pub(super) fn carry_out_commands(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };

        for (id, command) in fleet.take_commands() {
            let answer = self.carry_out_command(command);
            let generation = if answer.is_ok() { self.decide() } else { 0 };
            if let Some(fleet) = &mut self.fleet {
                fleet.note_answer(id, generation, answer);
            }
        }
    }

    fn carry_out_command(
        &mut self,
        Forwarded { chain, command, give_up_waiting, reason, caller, .. }: Forwarded,
    ) -> Answer {
        // The configuration of the leader may lack what the command names.
        let unknown = match &command {
            Command::Switch { to, .. } => Refusal::NotInChain(to.clone()),
            Command::Automatic | Command::Failback | Command::Holds(_) => Refusal::NoLeader,
        };
        let Some(chain) = self.chains.iter().find(|own| *own.id.name() == *chain) else {
            return Err(unknown);
        };
        let id = ChainId::further(chain.id.virtual_cluster(), &chain.name);
        match self.command(&id, Order { give_up_waiting, reason, caller, ..command.into() }) {
            Ok(Decision { generation, from, to, warnings, .. }) => {
                Ok(Outcome { generation, from, to, warnings })
            }
            Err(CommandError::Refused(refusal)) => Err(refusal),
            Err(_) => Err(unknown),
        }
    }
}
