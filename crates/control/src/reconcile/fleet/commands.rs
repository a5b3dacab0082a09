//! Commands in a fleet. The instance that gets one puts it into its report, and the leader answers in its own. So instances need no
//! connection to each other. The leader's own commands go the same way.

use super::super::{
    membership::{Commands, Waiting},
    reconciler::Reconciler,
};
use crate::{
    chain_id::ChainId,
    handle::{CommandError, Decision, Order},
    migration::Peers,
};
use pointsman_core::{
    failover::{Command, Refusal},
    fleet::{Answer, Forwarded, Lease, Outcome},
    limits::{FLEET_COMMAND_WAIT, FLEET_COMMANDS},
};
use tokio::sync::oneshot;
use uuid::Uuid;

/// Ids of answered commands that a leader keeps.
const REMEMBERED: usize = 1_000;

impl Reconciler {
    /// Passes a command on to the leader.
    pub(in super::super) fn forward(
        &mut self,
        id: &ChainId,
        Order { command, reason, caller, .. }: Order,
        reply: oneshot::Sender<Result<Decision, CommandError>>,
    ) {
        let chain = match self.target_of(id, &command) {
            Ok(at) => self.chains[at].id.name().into(),
            Err(error) => return drop(reply.send(Err(error))),
        };
        let Some(fleet) = &mut self.fleet else { return };
        let is_lost = matches!(fleet.member.lease(), Lease::ServingWithout | Lease::Fenced);
        if is_lost || fleet.commands.waiting.len() >= FLEET_COMMANDS {
            return drop(reply.send(Err(CommandError::Refused(Refusal::NoLeader))));
        }
        let command = Forwarded { election: 0, chain, command, reason, caller };
        let until = self.around.clock.now() + FLEET_COMMAND_WAIT;
        fleet.commands.waiting.insert(Uuid::new_v4().to_string().into(), Waiting { command, until, reply });
    }

    /// Addresses new commands to the leader, and answers those that it has answered or never will.
    pub(super) fn answer_commands(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        let (view, now) = (fleet.member.view(), self.around.clock.now());
        for (id, mut waiting) in std::mem::take(&mut fleet.commands.waiting) {
            let election = &mut waiting.command.election;
            if *election == 0 {
                *election = fleet.member.leader().map_or(0, |leader| leader.election);
            }
            let is_replaced = view.leader.as_ref().is_none_or(|leader| leader.election != *election);
            let answer = match view.instances.values().find_map(|report| report.answers.get(&id)) {
                Some(answer) => answer.clone(),
                None if *election > 0 && (is_replaced || now >= waiting.until) => Err(Refusal::NoAnswer),
                None if now >= waiting.until => Err(Refusal::NoLeader),
                None => {
                    fleet.commands.waiting.insert(id, waiting);
                    continue;
                }
            };
            let chain = waiting.command.chain.split_once('/').map(|(_, name)| name.into());
            let decision = |Outcome { generation, from, to }| Decision {
                generation,
                chain,
                from,
                to,
                warnings: Vec::new(),
                preview: None,
            };
            drop(waiting.reply.send(answer.map(decision).map_err(CommandError::Refused)));
        }
    }

    /// As the leader: carries out the commands that have no answer yet.
    pub(super) fn carry_out_commands(&mut self) {
        let Some(fleet) = &mut self.fleet else { return };
        let all = || fleet.member.view().instances.values().flat_map(|report| &report.commands);
        let Commands { answers, done, .. } = &mut fleet.commands;
        done.extend(answers.extract_if(.., |id, _| all().all(|(asked, _)| asked != id)).map(|(id, _)| id));
        done.drain(..done.len().saturating_sub(REMEMBERED));
        let Some(leading) = &fleet.leading else { return };
        let new = all().filter(|(id, command)| {
            command.election == leading.election && !answers.contains_key(*id) && !done.contains(id)
        });
        for (id, command) in new.map(|(id, command)| (id.clone(), command.clone())).collect::<Vec<_>>() {
            let answer = self.carry_out_command(command);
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

    fn carry_out_command(&mut self, Forwarded { chain, command, reason, caller, .. }: Forwarded) -> Answer {
        // The configuration of the leader may lack what the command names.
        let unknown = match &command {
            Command::Switch { to, .. } => Refusal::NotInChain(to.clone()),
            Command::Automatic | Command::Failback => Refusal::NoLeader,
        };
        let Some(chain) = self.chains.iter().find(|own| *own.id.name() == *chain) else {
            return Err(unknown);
        };
        let id = ChainId::further(chain.id.virtual_cluster(), &chain.configured_name(&self.config));
        match self.command(&id, Order { reason, caller, ..command.into() }) {
            Ok(Decision { generation, from, to, .. }) => Ok(Outcome { generation, from, to }),
            Err(CommandError::Refused(refusal)) => Err(refusal),
            Err(_) => Err(unknown),
        }
    }
}
