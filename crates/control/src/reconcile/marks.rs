//! Reports snapshots to the time lines of switches.

use crate::metrics::AllMetrics;
use pointsman_core::{
    Now,
    observe::switch_marks::Phase,
    snapshot::{Chain, Snapshot},
};

/// Call this before the snapshot is published, so that no acknowledgement is missed.
pub(super) fn observe(snapshot: &Snapshot, metrics: &AllMetrics, now: Now) {
    for (name, metrics) in metrics {
        let chains = snapshot.virtual_cluster(name).into_iter().flat_map(|v| &v.chains);
        metrics.switch_marks.observe(&chains.map(phase).collect::<Vec<_>>(), now);
    }
}

fn phase(chain: &Chain) -> Phase {
    match &chain.active {
        Some(term) if !chain.settling => Phase::Serving(term.since),
        None if !chain.switching => Phase::Down,
        _ => Phase::Fenced,
    }
}
