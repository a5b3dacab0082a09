//! The lag of groups, and what former clusters have of migrated topics. Counting takes long, so it is not part of the status.

use super::{Input, number, text::Page};
use crate::{console::groups::highest_lags, jobs::migration::remains};
use pointsman_core::{limits::LAG_SERIES, snapshot::VirtualCluster};
use std::sync::Arc;

/// The counts of a virtual cluster.
#[derive(Debug)]
pub struct Lags {
    pub(super) virtual_cluster: Arc<str>,
    /// Lag, group and topic.
    pub(super) groups: Vec<(u64, String, Arc<str>)>,
    pub(super) stray: u64,
}

impl Lags {
    pub(crate) fn of(of: &Arc<VirtualCluster>) -> Self {
        let stray = of.migrated().into_iter().flat_map(|all| {
            let topics = all.placements.topics.iter();
            topics.flat_map(move |(topic, placement)| {
                placement.former().filter_map(move |cluster| remains(all, topic, cluster))
            })
        });
        let stray = stray.map(|(_, stray)| stray.unsigned_abs()).sum();
        Self { virtual_cluster: of.name.clone(), groups: highest_lags(of, LAG_SERIES), stray }
    }
}

pub(super) fn groups(input: &Input<'_>, page: &mut Page) {
    for of in input.lags {
        for (lag, group, topic) in &of.groups {
            page.sample(
                &[("virtual_cluster", &of.virtual_cluster), ("group", group), ("topic", topic)],
                number(*lag),
            );
        }
    }
}

pub(super) fn stray(input: &Input<'_>, page: &mut Page) {
    input
        .lags
        .iter()
        .for_each(|of| page.sample(&[("virtual_cluster", &of.virtual_cluster)], number(of.stray)));
}
