//! A survey that has found nothing to do visits the partitions again only after a change.

use crate::replication::{grounds::Grounds, link::Link};

/// What was so before a visit that has found nothing to do.
pub(super) struct Settled {
    grounds: Grounds,
    /// For each topic of the active cluster: whether it is to be copied.
    wanted: Vec<bool>,
}

impl Settled {
    pub(super) fn new(link: &Link) -> Self {
        Self { grounds: Grounds::of(link), wanted: wanted(link) }
    }

    /// Whether a further visit would find nothing either.
    pub(super) fn holds(&self, link: &Link) -> bool {
        let awaits_check = || {
            let mut marks = link.synchronous.iter().map(|(_, marks)| marks.wanted());
            marks.any(|needs| needs.keys().any(|(log, _)| link.needs_check(log)))
        };
        self.grounds == Grounds::of(link) && self.wanted == wanted(link) && !awaits_check()
    }
}

fn wanted(link: &Link) -> Vec<bool> {
    let view = link.view();
    link.source.cluster.topology.load().topics.keys().map(|topic| (view.wants)(topic)).collect()
}
