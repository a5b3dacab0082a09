//! Metrics of failover readiness. A chain of one cluster has none, because nobody expects it to fail over.

use super::{Family, Input, count, family, flag};
use pointsman_core::observe::readiness::{ChainReadiness, Verdict};
use std::collections::BTreeMap;

pub(super) const READY: Family = family(
    "pointsman_failover_ready",
    "gauge",
    "1 if a failover would work now; 0 if not, or if that is unknown.",
    |i, p| each(i, |labels, chain| p.sample(labels, flag(chain.verdict == Verdict::Ready))),
);
pub(super) const FINDINGS: Family =
    family("pointsman_readiness_findings", "gauge", "Findings of the readiness checks.", |i, p| {
        each(i, |labels, chain| {
            let mut counts = BTreeMap::new();
            chain.findings.iter().for_each(|of| *counts.entry((of.check, of.severity)).or_insert(0) += 1);
            for ((check, severity), findings) in counts {
                p.sample(
                    &[labels, &[("check", check), ("severity", severity.word())]].concat(),
                    count(findings),
                );
            }
        });
    });

fn each(input: &Input<'_>, mut visit: impl FnMut(&[(&str, &str)], &ChainReadiness)) {
    for chain in input.status.readiness.chains.iter().filter(|of| of.standby.is_some()) {
        let mut labels = vec![("virtual_cluster", &*chain.virtual_cluster)];
        labels.extend(chain.chain.as_deref().map(|name| ("chain", name)));
        visit(&labels, chain);
    }
}
