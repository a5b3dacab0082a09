//! The metric of applications that bypass Pointsman.

use super::{Family, count, family};

pub(super) const DIRECT: Family = family(
    "pointsman_direct_clients",
    "gauge",
    "Topics with writers and groups with consumers that use the active cluster without Pointsman.",
    |input, page| {
        for virtual_cluster in &input.status.virtual_clusters {
            for (chain, found) in
                virtual_cluster.chains().filter_map(|(name, chain)| Some((name, chain.direct.as_ref()?)))
            {
                for (kind, number) in [("topic", found.topic_count), ("group", found.group_count)] {
                    let mut labels = vec![("virtual_cluster", &*virtual_cluster.name), ("kind", kind)];
                    labels.extend((!chain.is_empty()).then_some(("chain", chain)));
                    page.sample(&labels, count(number));
                }
            }
        }
    },
);
