//! Keeps the next failover of a large chain [prepared](pointsman_core::log::Prepared), so that clients wait only for the logs of topics in use.

use super::super::{
    chain::Chain,
    chain_logs::Preparation,
    context::Context,
    effects::{Effect, Effects},
    events::Event,
};
use crate::state::Expected;
use pointsman_core::{
    Now,
    limits::{MANY_PARTITIONS, OFFSETS_INTERVAL},
    log::Prepared,
};
use std::sync::Arc;

impl Chain {
    /// Begins a round if one is due. `None`: it has not.
    pub(super) fn prepare_failover(&self, cx: &Context<'_>, now: Now) -> Option<()> {
        let generation = cx.decisions.generation;
        let logs = self
            .one_log
            .as_ref()
            .filter(|of| !of.is_switching() && of.preparation.borrow().is_due(generation, now))?;
        let active = self.machine.active().filter(|active| logs.is_on(active))?;
        let shared = logs.preparation.clone();
        let source = cx.clusters.iter().find(|of| of.config.name == *active)?;
        let is_large = source.partitions() > MANY_PARTITIONS;
        // The logs of a switch that takes its target in depend on its generation.
        let is_worth =
            |to: &&Arc<str>| is_large && (logs.is_live(to) || self.wants_copies() || self.is_replicated());
        let Some(to) = self.machine.fallback(active).filter(is_worth) else {
            shared.send_replace(Preparation::new(Prepared::default(), generation, [now; 2]));
            return None;
        };
        let mut switch = self.plan(cx, to, generation + 1)?.switch;
        switch.live.remove(&switch.from);
        switch.ceilings = super::growth::expected_ceilings(&source.shared.ends, now);
        switch.in_sync = self.in_sync_since(to).map(|_| self.copy.clone());
        let (ends, before) = (&switch.live.get(&switch.to)?.ends, logs.logs().clone());
        switch.settled = logs.copiers.to(to).map(|_| ends.clone());
        switch.table_ends = switch.returns_tables(&before).then(|| ends.clone());
        let (ends, forecast, events) = (ends.clone(), logs.forecast.clone(), cx.events.clone());
        // All topics of a cluster that is failing look idle, and its fence would wait behind their write.
        let may_store = forecast.expected.is_none()
            || source.shared.ends.polled().is_some_and(|at| now < at + OFFSETS_INTERVAL);
        shared.send_modify(|last| last.is_renewing = true);
        let (last, clock, id) = (shared.borrow().logs.clone(), cx.around.clock, self.id.clone());
        cx.around.tasks.spawn_blocking(move || {
            let next = last.renewed(before, switch);
            let logs = next.logs().clone();
            let topics = logs.iter().count();
            shared.send_replace(Preparation::new(next, generation, [now, clock.now()]));
            if topics != last.logs().iter().count() {
                tracing::debug!(
                    virtual_cluster = id.name(),
                    "a failover is prepared for {topics} idle topics"
                );
            }
            if may_store && logs.check().is_ok() && forecast.is_outdated(&logs, now) {
                events.send(Event::Expected(id, Arc::new(Expected::new(logs, ends))));
            }
        });
        Some(())
    }

    pub(in super::super) fn on_expected(&mut self, cx: &Context<'_>, expected: Arc<Expected>) -> Effects {
        let is_useful = !cx.follows() && !self.holds_clients();
        if let Some(logs) = self.one_log.as_mut().filter(|_| is_useful) {
            logs.forecast.renew(expected, cx.now());
            // Otherwise a whole write is about to follow.
            return Effects::when(!cx.decisions.amending.hints.may_amend, [Effect::Save]);
        }
        Effects::NONE
    }
}
