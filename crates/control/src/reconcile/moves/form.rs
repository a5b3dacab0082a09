//! The first step of a planned switch: [placeholders](crate::jobs::placeholders) form the chain's groups on its target.

use super::super::{chain::Chain, context::Context, effects::Effects};
use crate::jobs::placeholders::{Forming, Placeholders};
use pointsman_core::{
    failover::Input,
    limits::{PLACEHOLDER_PATIENCE, PLACEHOLDERS},
};
use std::sync::Arc;

impl Chain {
    /// Whether a switch has to wait for a rebalance first, because its group would read records twice.
    pub(in super::super) fn awaits_rebalance(&self, cx: &Context<'_>) -> bool {
        let active = self.machine.active().filter(|_| self.wants_copies());
        active.is_some_and(|active| self.handover.members.has_newcomer(active, cx.now()))
    }

    /// At most so many of the groups that a switch would form.
    pub(in super::super) fn groups_to_form(&self, most: usize) -> Vec<Box<str>> {
        // MirrorMaker needs a standby that takes commits at every moment.
        let is_possible = self.one_log.is_some() && !self.is_replicated();
        let active = self.machine.active().filter(|_| is_possible);
        active.map(|active| self.handover.members.classic_groups(active, most)).unwrap_or_default()
    }

    /// Starts placeholders or takes them over, steps the machine when they are in their groups, and ends those that are no longer needed.
    pub(super) fn check_placeholders(&mut self, cx: &Context<'_>) -> Effects {
        let (now, follows) = (cx.now(), cx.follows());
        let (machine, members) = (&self.machine, &self.handover.members);
        members.set_forming(machine.parting().is_some() && (machine.is_forming() || members.is_forming()));
        let Some(logs) = &mut self.one_log else { return Effects::NONE };
        if let Some(forming) = logs.forming.as_mut().filter(|of| machine.active() != Some(&of.target)) {
            forming.until = now + PLACEHOLDER_PATIENCE;
        }
        logs.forming.take_if(|of| machine.heading() != Some(&of.target) || of.until <= now);
        let Some(to) = machine.parting().filter(|_| machine.is_forming() && !follows).cloned() else {
            if !follows
                && logs.forming.is_none()
                && let Some(on) = members.with_inherited_placeholders()
            {
                self.start_placeholders(cx, &on, Vec::new());
            }
            return Effects::NONE;
        };
        let is_formed = match logs.forming.as_ref().map(Forming::is_formed) {
            _ if self.awaits_rebalance(cx) => false,
            Some(is_formed) => is_formed,
            None => {
                let groups = self.groups_to_form(PLACEHOLDERS);
                groups.is_empty() || self.start_placeholders(cx, &to, groups).is_none()
            }
        };
        if is_formed {
            return self.step(cx, Input::GroupsFormed);
        }
        Effects::NONE
    }

    fn start_placeholders(&mut self, cx: &Context<'_>, to: &Arc<str>, groups: Vec<Box<str>>) -> Option<()> {
        let find =
            |name: &Arc<str>| Some(cx.clusters.iter().find(|of| of.config.name == *name)?.shared.clone());
        // Another chain would not know in whose name to commit there.
        if !self.has_alone(cx, to) {
            return None;
        }
        let placeholders = Placeholders {
            source: find(self.machine.last()?)?,
            target: find(to).filter(|of| !of.topology.load().brokers.is_empty())?,
            dialer: cx.around.dialer.clone(),
            members: self.handover.members.clone(),
        };
        let until = cx.now() + PLACEHOLDER_PATIENCE;
        let forming = placeholders.start(groups, until, &cx.around.tasks);
        self.one_log.as_mut()?.forming = Some(forming);
        Some(())
    }
}
