//! The histories of replicated chains, for the reports of their failovers.

use super::super::{chain::Chain, reconciler::Reconciler};
use crate::handle::history::History;
use pointsman_core::cluster::health::Standing;

pub(in super::super) fn histories(reconciler: &Reconciler) -> Vec<History> {
    let history = |chain: &Chain| {
        let logs = chain.one_log.as_ref().filter(|_| chain.wants_copies())?;
        let serving = chain.serving().and_then(|name| logs.id(name));
        let view = logs.copiers.views.as_ref().map(|views| views.borrow().clone());
        let view = view.filter(|view| !view.is_fenced && Some(view.clusters.home) == serving);
        let verdicts = reconciler.clusters.iter().map(|of| (&of.config.name, of.health.verdict()));
        let down = verdicts.filter(|(_, verdict)| verdict.standing == Standing::Lost);
        Some(History {
            id: chain.id.clone(),
            switches: chain.switches.iter().cloned().collect(),
            down: down.map(|(name, verdict)| (name.clone(), verdict.since)).collect(),
            // Their report may still have to be made, which needs the logs.
            found: if view.is_some() { logs.copiers.found.send_replace(Vec::new()) } else { Vec::new() },
            view,
        })
    };
    reconciler.chains.iter().filter_map(history).collect()
}
