//! Keeps the next failover of a large chain [prepared](pointsman_core::log::Prepared), so that clients wait only for the logs of topics in use.

use super::super::{chain_logs::Preparation, reconciler::Reconciler};
use pointsman_core::{Now, limits::MANY_PARTITIONS, log::Prepared};
use std::sync::Arc;

impl Reconciler {
    /// Begins a round if one is due. `None`: it has not.
    pub(super) fn prepare_failover(&self, at: usize, now: Now) -> Option<()> {
        let (chain, generation) = (&self.chains[at], self.generation);
        let logs = chain
            .one_log
            .as_ref()
            .filter(|of| !of.is_switching() && of.preparation.borrow().is_due(generation, now))?;
        let active = chain.machine.active().filter(|active| logs.is_on(active))?;
        let shared = logs.preparation.clone();
        let is_large =
            self.clusters.iter().any(|of| of.config.name == *active && of.partitions() > MANY_PARTITIONS);
        // The logs of a switch that takes its target in depend on its generation.
        let is_worth =
            |to: &&Arc<str>| is_large && (logs.is_live(to) || chain.wants_copies() || chain.is_replicated());
        let Some(to) = chain.machine.fallback(active).filter(is_worth) else {
            shared.send_replace(Preparation::new(Prepared::default(), generation, [now; 2]));
            return None;
        };
        let mut switch = self.plan(at, to, generation + 1)?.switch;
        switch.live.remove(&switch.from);
        switch.in_sync = chain.in_sync_since(to).map(|_| chain.copy.clone());
        let (ends, before) = (&switch.live.get(&switch.to)?.ends, logs.logs().clone());
        switch.settled = logs.copiers.to(to).map(|_| ends.clone());
        switch.table_ends = switch.returns_tables(&before).then(|| ends.clone());
        shared.send_modify(|last| last.is_renewing = true);
        let (last, clock, id) = (shared.borrow().logs.clone(), self.around.clock, chain.id.clone());
        self.around.tasks.tracker.spawn_blocking(move || {
            let next = last.renewed(before, switch);
            let topics = next.topics();
            shared.send_replace(Preparation::new(next, generation, [now, clock.now()]));
            if topics != last.topics() {
                tracing::debug!(
                    virtual_cluster = id.name(),
                    "a failover is prepared for {topics} idle topics"
                );
            }
        });
        Some(())
    }
}
