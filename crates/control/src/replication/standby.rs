//! A read-only view of a copier, for operators. Its reports visit every topic, so they are made outside of the reconcile loop.

use super::{Copier, link::Link};
use pointsman_core::{
    log::Log,
    observe::replication::{CopyProgress, StandbyCopy},
};
use std::{fmt, sync::Arc};

/// Topics in a summary. That also bounds the series of the metrics.
const LISTED: usize = 20;

/// The standbys of a virtual cluster's chains with `replication: asynchronous`.
#[derive(Debug, Default)]
pub struct Copies {
    /// Those that have a copier now.
    pub(crate) standbys: Vec<Standby>,
    /// How many the configuration has.
    pub(crate) configured: usize,
}

/// A standby with a copier.
pub(crate) struct Standby {
    chain: Option<Arc<str>>,
    progress: CopyProgress,
    pub(super) link: Arc<Link>,
}

impl Copier {
    /// The last measurement.
    pub(crate) fn progress(&self) -> CopyProgress {
        self.0.progress.borrow().clone()
    }

    /// `chain`: its name, unless it is the home chain.
    pub(crate) fn standby(&self, chain: Option<&str>) -> Standby {
        Standby { chain: chain.map(Into::into), progress: self.progress(), link: self.0.clone() }
    }
}

impl Standby {
    /// The name of the active cluster.
    pub(crate) fn source(&self) -> Arc<str> {
        self.link.source.cluster.name.clone()
    }

    /// The report with the worst topics.
    pub(crate) fn summary(&self) -> StandbyCopy {
        self.report(LISTED)
    }

    pub(crate) fn report(&self, listed: usize) -> StandbyCopy {
        StandbyCopy {
            chain: self.chain.clone(),
            from: self.source(),
            cluster: self.link.target.cluster.name.clone(),
            reachable: self.link.is_up(),
            late_records: self.late_records(),
            discarded: self.link.around.discarded.borrow().clone(),
            ..StandbyCopy::of(&self.progress, listed)
        }
    }

    fn late_records(&self) -> u64 {
        let (view, target) = (self.link.view(), &self.link.target);
        let late = |topic: &str, index, log: &Log| {
            let places = log.places(target.id).filter(|of| !of.is_void())?;
            let numbers = places.diverged()?..places.end(target.cluster.ends.end(topic, index)?);
            Some(places.within(numbers).iter().map(|late| late.end.abs_diff(late.real)).sum::<u64>())
        };
        let all = view.logs.iter().flat_map(|(topic, logs)| {
            (0..).zip(logs.iter()).filter_map(move |(index, log)| late(topic, index, log))
        });
        all.sum()
    }
}

impl fmt::Debug for Standby {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Standby").field(&self.link.target.cluster.name).finish()
    }
}
