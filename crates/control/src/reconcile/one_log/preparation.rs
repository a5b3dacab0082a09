//! Keeps the next failover of a large chain [prepared](pointsman_core::log::Prepared), so that clients wait only for the logs of topics in use.

use super::super::reconciler::Reconciler;
use pointsman_core::{Now, limits::MANY_PARTITIONS};
use std::{sync::Arc, time::Duration};

/// The least time between two rounds. A topic whose ends have not changed between them is idle.
const INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a round is so many times its length, up to [`LONGEST_PAUSE`].
const REST: u32 = 100;
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

impl Reconciler {
    /// Begins a round if one is due. `None`: it has not.
    pub(super) fn prepare_failover(&self, at: usize, now: Now) -> Option<()> {
        let chain = &self.chains[at];
        let logs =
            chain.one_log.as_ref().filter(|of| !of.is_switching() && now >= of.preparation.borrow().1)?;
        let active = chain.machine.active().filter(|active| logs.is_on(active))?;
        let shared = logs.preparation.clone();
        let is_large =
            self.clusters.iter().any(|of| of.config.name == *active && of.partitions() > MANY_PARTITIONS);
        // The logs of a switch that takes its target in depend on its generation.
        let is_worth =
            |to: &&Arc<str>| is_large && (logs.is_live(to) || chain.wants_copies() || chain.is_replicated());
        let Some(to) = chain.machine.fallback(active).filter(is_worth) else {
            shared.send_replace((Arc::default(), now + INTERVAL));
            return None;
        };
        let mut switch = self.plan(at, to, self.generation + 1)?.switch;
        switch.live.remove(&switch.from);
        switch.in_sync = chain.in_sync_since(to).map(|_| chain.copy.clone());
        let (ends, before) = (&switch.live.get(&switch.to)?.ends, logs.logs().clone());
        switch.settled = logs.copiers.to(to).map(|_| ends.clone());
        switch.table_ends = switch.returns_tables(&before).then(|| ends.clone());
        shared.send_modify(|(_, due)| *due = Now::MAX);
        let (last, clock, id) = (shared.borrow().0.clone(), self.around.clock, chain.id.clone());
        self.around.tasks.tracker.spawn_blocking(move || {
            let (next, end) = (last.renewed(before, switch), clock.now());
            let (topics, pause) = (next.topics(), end.saturating_sub(now) * REST);
            shared.send_replace((next.into(), end + pause.clamp(INTERVAL, LONGEST_PAUSE)));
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
