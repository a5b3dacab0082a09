//! Commands of operators.

use super::{reconciler::Reconciler, virtual_cluster::VirtualCluster};
use crate::{
    handle::{CommandError, Decision, Order},
    state::chain_id::ChainId,
};
use pointsman_core::failover::{Command, Refusal};
use std::sync::Arc;

impl Reconciler {
    /// Carries out a command. Returns when the decision is published, which is before the switch has ended.
    pub(super) fn command(&mut self, id: &ChainId, order: Order) -> Result<Decision, CommandError> {
        let at = self.target_of(id, &order.command)?;
        let chain = &mut self.chains[at];
        let from = chain.machine.active().cloned();
        let id = chain.id.clone();
        let (caller, reason) = (order.caller.as_deref(), order.reason.as_deref());
        tracing::info!(virtual_cluster = id.name(), caller, reason, "command: {}", order.command);
        if order.give_up_waiting
            && let Some(loss) = chain.give_up_waiting(&order.command)
        {
            tracing::warn!(virtual_cluster = id.name(), "{loss}");
            let (generation, chain) = (self.decide(), id.own_name().map(Into::into));
            return Ok(Decision { generation, chain, from, to: None, warnings: vec![loss], preview: None });
        }
        if order.give_up_waiting {
            // It must not become an ordinary forced switch.
            return Err(CommandError::Refused(
                chain.serving().cloned().map_or(Refusal::Switching, Refusal::AlreadyActive),
            ));
        }
        let command = order.command.clone();
        let warnings = match &command {
            Command::Switch { to, force: true, .. } => Vec::from_iter(chain.loss_words(Some(to))),
            _ => Vec::new(),
        };
        let before = chain.order.replace(order);
        let mut refused = None;
        self.step_with(at, |machine, moment| {
            machine.command(command, moment).unwrap_or_else(|refusal| {
                refused = Some(refusal);
                Vec::new()
            })
        });
        if let Some(refusal) = refused {
            self.chains[at].order = before;
            tracing::info!(virtual_cluster = id.name(), "refused: {refusal}");
            return Err(CommandError::Refused(refusal));
        }
        self.check_transactions(at);
        // A command that moves nothing may have changed the state all the same.
        self.save();
        let machine = &self.chains[at].machine;
        let to = machine.heading().filter(|to| Some(*to) != from.as_ref()).cloned();
        // A switch that waits for transactions gets its generation when it begins.
        let generation = if machine.parting().is_some() { self.generation + 1 } else { machine.since() };
        let chain = id.own_name().map(Into::into);
        Ok(Decision { generation, chain, from, to, warnings, preview: None })
    }

    /// The index of the chain that a command is for. The chain has to take commands, and the cluster of the command has to exist.
    pub(super) fn target_of(&self, id: &ChainId, command: &Command) -> Result<usize, CommandError> {
        let Some(of) = self.virtual_clusters.iter().find(|v| *v.config.name == *id.virtual_cluster()) else {
            let known = self.virtual_clusters.iter().map(|v| v.config.name.clone()).collect();
            return Err(CommandError::NoVirtualCluster { name: id.virtual_cluster().into(), known });
        };
        if let Command::Switch { to, .. } = command
            && !self.clusters.iter().any(|c| c.config.name == *to)
        {
            let known = self.clusters.iter().map(|c| c.config.name.clone()).collect();
            return Err(CommandError::NoCluster { name: to.clone(), known });
        }
        let at = match id.own_name() {
            Some(name) => self.named(of, name)?,
            None => self.meant(of, command)?,
        };
        if self.slot_machines(at) > 0 {
            return Err(CommandError::Refused(Refusal::EachSlotAlone));
        }
        Ok(at)
    }

    /// The chain that the configuration calls so.
    fn named(&self, of: &VirtualCluster, name: &str) -> Result<usize, CommandError> {
        let chains = self.names_of(of);
        let found = chains.iter().find(|(_, known)| **known == *name).map(|(at, _)| *at);
        found.ok_or_else(|| {
            let known = chains.into_iter().map(|(_, name)| name).collect();
            CommandError::NoChain { name: name.into(), known }
        })
    }

    /// The chain that a command without a name means: the only one with the cluster, or the only one that a command has pinned; otherwise
    /// the home chain.
    fn meant(&self, of: &VirtualCluster, command: &Command) -> Result<usize, CommandError> {
        let mut chains = self.names_of(of);
        let home = chains.first().map(|(at, _)| *at).unwrap_or_default();
        chains.retain(|(at, _)| match command {
            Command::Switch { to, .. } => self.chains[*at].clusters.contains(to),
            Command::Automatic | Command::Failback => self.chains[*at].machine.pinned(),
        });
        match &chains[..] {
            [] => Ok(home),
            [(at, _)] => Ok(*at),
            _ => Err(CommandError::SeveralChains(chains.into_iter().map(|(_, name)| name).collect())),
        }
    }

    /// The chains of a virtual cluster with their names, the home chain first.
    fn names_of(&self, of: &VirtualCluster) -> Vec<(usize, Arc<str>)> {
        let chains = self.chains.iter().enumerate().filter(|(_, chain)| chain.is_of(&of.config.name));
        let chains = chains.filter(|(_, chain)| !chain.clusters.is_empty());
        chains.map(|(at, chain)| (at, chain.name.clone())).collect()
    }
}
