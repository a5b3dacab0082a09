//! Metrics of the partitions and coordinators on which clients cannot work.

use super::{Family, Input, count, family, text::Page};
use pointsman_core::{cluster::availability::Cause, observe::availability::Unavailable};

pub(super) const ALL: Family = family(
    "pointsman_cluster_unavailable",
    "gauge",
    "Partitions or coordinators on which clients cannot work, although the cluster has quorum.",
    |input, page| samples(input, page, |found| found.count),
);
pub(super) const IN_USE: Family = family(
    "pointsman_cluster_unavailable_in_use",
    "gauge",
    "Those of them that clients of this instance keep trying.",
    |input, page| samples(input, page, |found| found.in_use),
);

fn samples(input: &Input<'_>, page: &mut Page, value: fn(&Unavailable) -> usize) {
    for cluster in &input.status.clusters {
        for (kind, cause) in
            Unavailable::KINDS.into_iter().flat_map(|kind| Cause::ALL.map(|cause| (kind, cause)))
        {
            let found = cluster.unavailable.iter().find(|found| (found.kind, found.cause) == (kind, cause));
            page.sample(
                &[("cluster", &cluster.name), ("kind", kind), ("cause", cause.word())],
                count(found.map_or(0, value)),
            );
        }
    }
}
