//! Commands in a fleet: switches and orders for migrations, on their [way to the leader](pointsman_core::fleet::Relayed). Its own go the same way.

use super::super::{membership::Commands, reconciler::Reconciler, relay::Question};
use crate::{
    handle::{CommandError, Decision, Order},
    jobs::migration::Peers,
    state::chain_id::ChainId,
};
use pointsman_core::{
    failover::{Command, Refusal},
    fleet::{Answer, Forwarded, Outcome},
};
use std::sync::Arc;
use tokio::sync::oneshot;

impl Reconciler {
    /// Passes a command on to the leader.
    pub(in super::super) fn forward(
        &mut self,
        id: &ChainId,
        Order { command, give_up_waiting, reason, caller, .. }: Order,
        reply: oneshot::Sender<Result<Decision, CommandError>>,
    ) {
        let chain = match self.target_of(id, &command) {
            Ok(at) => self.chains[at].id.name().into(),
            Err(error) => return drop(reply.send(Err(error))),
        };
        let Some(fleet) = &mut self.fleet else { return };
        let question = Question::Command(
            Forwarded { election: 0, chain, command, give_up_waiting, reason, caller },
            reply,
        );
        fleet.relay.ask(question, !fleet.is_cut_off(), self.around.clock.now());
    }

    /// Replies with the instances that do not answer. Without a fleet there are none.
    pub(in super::super) fn begin_roll_call(&mut self, reply: oneshot::Sender<Vec<Arc<str>>>) {
        let Some(fleet) = &mut self.fleet else { return drop(reply.send(Vec::new())) };
        fleet.relay.call_roll(fleet.member.name().clone(), reply, self.around.clock.now());
    }

    pub(super) fn advance_relay(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        let leader = fleet.addressee();
        fleet.relay.advance(fleet.member.view(), leader, self.around.clock.now());
    }

    /// As the leader: carries out the commands that have no answer yet.
    pub(super) fn carry_out_commands(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        let leader = fleet.addressee();
        let all = || fleet.member.view().instances.values().flat_map(|report| &report.commands);
        let Commands { answers, inbox } = &mut fleet.commands;
        answers.retain(|id, _| all().any(|(asked, _)| asked == id));
        let new = all().filter(|(id, command)| inbox.take(id, command.election, leader));
        for (id, command) in new.map(|(id, command)| (id.clone(), command.clone())).collect::<Vec<_>>() {
            let answer = self.carry_out_command(command).map_err(|why| self.readable_by_all(why));
            let generation = if answer.is_ok() { self.decide() } else { 0 };
            if let Some(fleet) = &mut self.fleet {
                fleet.commands.answers.insert(id, (generation, answer));
            }
        }
    }

    /// Passes orders for migrations to the leader, and its jobs to the others. The leader starts the job of a new order.
    pub(super) fn exchange_jobs(&mut self) {
        let Some(fleet) = self.fleet.as_deref_mut() else { return };
        // What an instance without etcd last read of a job may never change again.
        let reports = fleet.member.view().instances.values().filter(|_| !fleet.is_cut_off());
        let peers =
            Peers { notices: reports.map(|report| &report.migrations).collect(), leader: fleet.addressee() };
        let (notice, run) = fleet.migrations.jobs.exchange(&peers, &fleet.migrations.handle);
        fleet.migrations.notice = notice;
        if let Some(run) = run {
            self.around.tasks.spawn(Box::pin(run.complete()));
        }
    }

    /// An older release drops a whole report that has a refusal which it does not know.
    fn readable_by_all(&self, refusal: Refusal) -> Refusal {
        if self.others().all(|(_, report)| report.serves_all_migrations) {
            return refusal;
        }
        tracing::warn!("a switch was refused: {refusal}");
        match refusal {
            Refusal::EndsUnknown(to) => Refusal::NoQuorum(to),
            Refusal::TooManySpans(_) => Refusal::Switching,
            known => known,
        }
    }

    fn carry_out_command(
        &mut self,
        Forwarded { chain, command, give_up_waiting, reason, caller, .. }: Forwarded,
    ) -> Answer {
        // The configuration of the leader may lack what the command names.
        let unknown = match &command {
            Command::Switch { to, .. } => Refusal::NotInChain(to.clone()),
            Command::Automatic | Command::Failback => Refusal::NoLeader,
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
