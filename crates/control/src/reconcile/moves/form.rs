//! The first step of a planned switch: [placeholders](crate::jobs::placeholders) form the chain's groups on its target.

use super::super::reconciler::Reconciler;
use crate::jobs::placeholders::{Forming, Placeholders};
use pointsman_core::{
    failover::Input,
    limits::{PLACEHOLDER_PATIENCE, PLACEHOLDERS},
};
use std::sync::Arc;

impl Reconciler {
    /// Whether a switch has to wait for a rebalance first, because its group would read records twice.
    pub(in super::super) fn awaits_rebalance(&self, at: usize) -> bool {
        let chain = &self.chains[at];
        let active = chain.machine.active().filter(|_| chain.wants_copies());
        active.is_some_and(|active| chain.handover.members.has_newcomer(active, self.around.clock.now()))
    }

    /// At most so many of the groups that a switch would form.
    pub(in super::super) fn groups_to_form(&self, at: usize, most: usize) -> Vec<Box<str>> {
        let chain = &self.chains[at];
        // MirrorMaker needs a standby that takes commits at every moment.
        let is_possible = chain.one_log.is_some() && !chain.is_replicated();
        let active = chain.machine.active().filter(|_| is_possible);
        active.map(|active| chain.handover.members.classic_groups(active, most)).unwrap_or_default()
    }

    /// Starts placeholders or takes them over, steps the machine when they are in their groups, and ends those that are no longer needed.
    pub(super) fn check_placeholders(&mut self, at: usize) {
        let (now, follows, chain) = (self.around.clock.now(), self.follows(), &mut self.chains[at]);
        let (machine, members) = (&chain.machine, &chain.handover.members);
        members.set_forming(machine.parting().is_some() && (machine.is_forming() || members.is_forming()));
        let Some(logs) = &mut chain.one_log else { return };
        if let Some(forming) = logs.forming.as_mut().filter(|of| machine.active() != Some(&of.target)) {
            forming.until = now + PLACEHOLDER_PATIENCE;
        }
        logs.forming.take_if(|of| machine.heading() != Some(&of.target) || of.until <= now);
        let Some(to) = machine.parting().filter(|_| machine.is_forming() && !follows).cloned() else {
            if !follows
                && logs.forming.is_none()
                && let Some(on) = members.with_inherited_placeholders()
            {
                self.start_placeholders(at, &on, Vec::new());
            }
            return;
        };
        let is_formed = match logs.forming.as_ref().map(Forming::is_formed) {
            _ if self.awaits_rebalance(at) => false,
            Some(is_formed) => is_formed,
            None => {
                let groups = self.groups_to_form(at, PLACEHOLDERS);
                groups.is_empty() || self.start_placeholders(at, &to, groups).is_none()
            }
        };
        if is_formed {
            self.step(at, Input::GroupsFormed);
        }
    }

    fn start_placeholders(&mut self, at: usize, to: &Arc<str>, groups: Vec<Box<str>>) -> Option<()> {
        let chain = &self.chains[at];
        let find =
            |name: &Arc<str>| Some(self.clusters.iter().find(|of| of.config.name == *name)?.shared.clone());
        // Another chain would not know in whose name to commit there.
        if !self.has_alone(at, to) {
            return None;
        }
        let placeholders = Placeholders {
            source: find(chain.machine.last()?)?,
            target: find(to).filter(|of| !of.topology.load().brokers.is_empty())?,
            dialer: self.around.dialer.clone(),
            members: chain.handover.members.clone(),
        };
        let until = self.around.clock.now() + PLACEHOLDER_PATIENCE;
        let forming = placeholders.start(groups, until, &self.around.tasks);
        self.chains[at].one_log.as_mut()?.forming = Some(forming);
        Some(())
    }
}
