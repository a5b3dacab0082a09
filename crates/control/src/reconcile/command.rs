//! Commands of operators.

use super::{
    calls::MoveCall,
    chain::Chain,
    context::{Context, Local},
    effects::{Effect, Effects},
    virtual_cluster::VirtualCluster,
};
use crate::{
    handle::{CommandError, Decision, Order},
    state::chain_id::ChainId,
};
use pointsman_core::{
    config::Config,
    failover::{Command, HoldChange, Refusal},
    fleet::Report,
};
use std::sync::Arc;

/// A command that a chain has taken.
pub(super) struct Accepted {
    /// The active cluster before it.
    from: Option<Arc<str>>,
    warnings: Vec<String>,
    /// It only serves waiting topics, or changes the holds.
    moves_nothing: bool,
}

impl Chain {
    /// Takes a command. A refused one can have effects too, because it steps the machine.
    pub(super) fn on_command(
        &mut self,
        cx: &Context<'_>,
        order: Order,
    ) -> (Result<Accepted, Refusal>, Effects) {
        let from = self.machine.active().cloned();
        let id = self.id.clone();
        let (caller, reason) = (order.caller.as_deref(), order.reason.as_deref());
        tracing::info!(virtual_cluster = id.name(), caller, reason, "command: {}", order.command);
        if let Command::Holds(change) = order.command {
            return self.change_holds(cx, change);
        }
        if order.give_up_waiting
            && let Some(loss) = self.give_up_waiting(&order.command)
        {
            tracing::warn!(virtual_cluster = id.name(), "{loss}");
            return (
                Ok(Accepted { from, warnings: vec![loss], moves_nothing: true }),
                Effects::of([Effect::Decide]),
            );
        }
        if order.give_up_waiting {
            // It must not become an ordinary forced switch.
            let refusal = self.serving().cloned().map_or(Refusal::Switching, Refusal::AlreadyActive);
            return (Err(refusal), Effects::NONE);
        }
        let command = order.command.clone();
        let warnings = match &command {
            Command::Switch { to, force: true, .. } => Vec::from_iter(self.loss_words(Some(to))),
            _ => Vec::new(),
        };
        let before = self.order.replace(order);
        let mut refused = None;
        let effects = self.step_with(cx, |machine, moment| {
            machine.command(command, moment).unwrap_or_else(|refusal| {
                refused = Some(refusal);
                Vec::new()
            })
        });
        if let Some(refusal) = refused {
            self.order = before;
            tracing::info!(virtual_cluster = id.name(), "refused: {refusal}");
            return (Err(refusal), effects);
        }
        // A command that moves nothing may have changed the state all the same.
        let effects = effects.then(MoveCall::CheckTransactions).and([Effect::Save]);
        (Ok(Accepted { from, warnings, moves_nothing: false }), effects)
    }

    fn change_holds(&mut self, cx: &Context<'_>, change: HoldChange) -> (Result<Accepted, Refusal>, Effects) {
        if let Err(refusal) = check_holds_known(cx.others().map(|(_, report)| report)) {
            return (Err(refusal), Effects::NONE);
        }
        let begins = matches!(change, HoldChange::Hold(_) | HoldChange::BeginCopy(..));
        if begins && self.store_fault(cx).is_some() {
            return (Err(Refusal::StateNotStored), Effects::NONE);
        }
        if let HoldChange::EndCopy(topic, attempt) = &change
            && let Some(copy) =
                self.machine.holds().clean_copies.get(topic).filter(|copy| copy.attempt == *attempt)
            && let Some(logs) = &mut self.one_log
        {
            // The topic opens in the same state, so no switch or crash comes between.
            if !logs.end_lift(topic, &copy.progress, copy.term == self.machine.term()) {
                return (Err(Refusal::Switching), Effects::NONE);
            }
            logs.copiers.ledgers_changed = cx.decisions.generation + 1;
        }
        let mut outcome =
            Ok(Accepted { from: self.machine.active().cloned(), warnings: Vec::new(), moves_nothing: true });
        let effects = self.step_with(cx, |machine, moment| {
            machine.command(Command::Holds(change), moment).unwrap_or_else(|refusal| {
                outcome = Err(refusal);
                Vec::new()
            })
        });
        (outcome, effects.and([Effect::Decide]))
    }

    /// The answer to a command whose effects have led to the `present` generation.
    pub(super) fn decision(&self, accepted: Accepted, present: u64) -> Decision {
        let Accepted { from, warnings, moves_nothing } = accepted;
        let (machine, chain) = (&self.machine, self.id.own_name().map(Into::into));
        if moves_nothing {
            return Decision { generation: present, chain, from, to: None, warnings, preview: None };
        }
        let to = machine.heading().filter(|to| Some(*to) != from.as_ref()).cloned();
        // A switch that waits for transactions gets its generation when it begins.
        let generation = if machine.parting().is_some() { present + 1 } else { machine.since() };
        Decision { generation, chain, from, to, warnings, preview: None }
    }
}

/// An instance that has just registered has not said its release yet.
pub(super) fn check_holds_known<'a>(others: impl Iterator<Item = &'a Report>) -> Result<(), Refusal> {
    match others.filter(|report| !report.knows_holds).map(|report| report.version.is_empty()).min() {
        None => Ok(()),
        Some(true) => Err(Refusal::InstanceStarting),
        Some(false) => Err(Refusal::OlderRelease),
    }
}

/// A line for each chain that a new configuration would take off the cluster of an unfinished clean copy.
pub(super) fn stranded_clean_copies(local: &Local<'_>, new: &Config) -> Vec<String> {
    let line = |chain: &Chain| {
        let (topic, active) = chain.machine.clean_copy().zip(chain.machine.active())?;
        let of = new.virtual_clusters.iter().find(|of| chain.is_of(&of.name))?;
        let stays = of.chains().iter().any(|chain| chain.clusters.contains(active));
        (!stays).then(|| format!("virtual_clusters.{}: {active} has the unfinished clean copy of topic {topic}; finish that first", of.name))
    };
    local.chains.iter().filter_map(line).collect()
}

/// The index of the chain that a command is for. The chain has to take commands, and the cluster of the command has to exist.
pub(super) fn target_of(local: &Local<'_>, id: &ChainId, command: &Command) -> Result<usize, CommandError> {
    let Some(of) = local.virtual_clusters.iter().find(|v| *v.config.name == *id.virtual_cluster()) else {
        let known = local.virtual_clusters.iter().map(|v| v.config.name.clone()).collect();
        return Err(CommandError::NoVirtualCluster { name: id.virtual_cluster().into(), known });
    };
    if let Command::Switch { to, .. } = command
        && !local.clusters.iter().any(|c| c.config.name == *to)
    {
        let known = local.clusters.iter().map(|c| c.config.name.clone()).collect();
        return Err(CommandError::NoCluster { name: to.clone(), known });
    }
    let at = match id.own_name() {
        Some(name) => named(local, of, name)?,
        None => meant(local, of, command)?,
    };
    if local.chains[at].slot_count() > 0 {
        return Err(CommandError::Refused(Refusal::EachSlotAlone));
    }
    Ok(at)
}

/// The chain that the configuration calls so.
fn named(local: &Local<'_>, of: &VirtualCluster, name: &str) -> Result<usize, CommandError> {
    let chains = names_of(local, of);
    let found = chains.iter().find(|(_, known)| **known == *name).map(|(at, _)| *at);
    found.ok_or_else(|| {
        let known = chains.into_iter().map(|(_, name)| name).collect();
        CommandError::NoChain { name: name.into(), known }
    })
}

/// The chain that a command without a name means: the only one with the cluster, or the only one that a command has pinned; otherwise
/// the home chain.
fn meant(local: &Local<'_>, of: &VirtualCluster, command: &Command) -> Result<usize, CommandError> {
    let mut chains = names_of(local, of);
    let home = chains.first().map(|(at, _)| *at).unwrap_or_default();
    chains.retain(|(at, _)| match command {
        Command::Switch { to, .. } => local.chains[*at].clusters.contains(to),
        Command::Automatic | Command::Failback => local.chains[*at].machine.pinned(),
        Command::Holds(_) => false,
    });
    match &chains[..] {
        [] => Ok(home),
        [(at, _)] => Ok(*at),
        _ => Err(CommandError::SeveralChains(chains.into_iter().map(|(_, name)| name).collect())),
    }
}

/// The chains of a virtual cluster with their names, the home chain first.
fn names_of(local: &Local<'_>, of: &VirtualCluster) -> Vec<(usize, Arc<str>)> {
    let chains = local.chains.iter().enumerate().filter(|(_, chain)| chain.is_of(&of.config.name));
    let chains = chains.filter(|(_, chain)| !chain.clusters.is_empty());
    chains.map(|(at, chain)| (at, chain.name.clone())).collect()
}
