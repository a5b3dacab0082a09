//! A read-only view of a copier, for operators. Its reports visit every topic, so they are made outside of the reconcile loop.

use super::{Copier, link::Link};
use pointsman_core::{
    log::Log,
    observe::replication::{CopyProgress, CopyState, StandbyCopy},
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
    /// The fleet has no leader before that wait ends, and only a leader can store the place of a copy.
    awaits_instances: bool,
    pub(super) link: Arc<Link>,
}

impl Copier {
    /// The last measurement.
    pub(crate) fn progress(&self) -> CopyProgress {
        self.0.progress.borrow().clone()
    }

    /// `chain`: its name, unless it is the home chain.
    pub(crate) fn standby(&self, chain: Option<&str>) -> Standby {
        Standby {
            chain: chain.map(Into::into),
            progress: self.progress(),
            awaits_instances: false,
            link: self.0.clone(),
        }
    }
}

impl Standby {
    /// Says whether the fleet waits for former instances.
    pub(crate) fn awaiting(self, awaits_instances: bool) -> Self {
        Self { awaits_instances, ..self }
    }

    /// The name of the active cluster.
    pub(crate) fn source(&self) -> Arc<str> {
        self.link.source.cluster.name.clone()
    }

    /// The report with the worst topics.
    pub(crate) fn summary(&self) -> StandbyCopy {
        self.report(LISTED)
    }

    pub(crate) fn report(&self, listed: usize) -> StandbyCopy {
        let emptied = self.is_emptied();
        StandbyCopy {
            notice: self.notice(emptied),
            emptied,
            chain: self.chain.clone(),
            from: self.source(),
            cluster: self.link.target.cluster.name.clone(),
            reachable: self.link.is_up(),
            late_records: self.late_records(),
            discarded: self.link.around.discarded.borrow().clone(),
            ..StandbyCopy::of(&self.progress, listed)
        }
    }

    /// Whether it lacks all topics that the state says it has.
    fn is_emptied(&self) -> bool {
        let (view, target) = (self.link.view(), &self.link.target);
        let [originals, copies] = [&self.link.source, target].map(|side| side.cluster.topology.load());
        let stored =
            self.progress.topics.iter().filter(|of| of.state <= CopyState::Rejoining).map(|of| &of.topic);
        let mut stored = stored.filter(|topic| originals.topics.contains_key(*topic)).peekable();
        self.link.is_up()
            && stored.peek().is_some()
            && stored.all(|topic| {
                !copies.topics.contains_key(topic) || view.topics.is_replaced(target.id, topic, &copies)
            })
    }

    fn notice(&self, is_emptied: bool) -> Option<String> {
        let (view, source, target) = (self.link.view(), &self.link.source, &self.link.target);
        let name = &target.cluster.name;
        if !view.up.contains(&target.id) {
            Some(format!(
                "{name} is down or out of reach, and gets no copy; repair it, or replace it with an empty cluster if it is gone"
            ))
        } else if !view.up.contains(&source.id) {
            Some(format!("{} is down or out of reach, so nothing is copied from it", source.cluster.name))
        } else if self.awaits_instances && (is_emptied || !self.progress.is_ready) {
            Some("no copy can begin while the fleet waits for former instances; if they have ended, run `pointsman fleet forget`".into())
        } else {
            is_emptied.then(|| {
                format!(
                    "{name} no longer has its topics, and their copies begin anew by themselves; `pointsman failover reports` has what was lost"
                )
            })
        }
    }

    fn late_records(&self) -> u64 {
        let (view, target) = (self.link.view(), &self.link.target);
        let late = |topic: &str, index, log: &Log| {
            let places = log.places(target.id).filter(|of| !of.is_void())?;
            let numbers = places.diverged()?..places.end(target.cluster.ends.end(topic, index)?);
            Some(places.within(numbers).iter().map(|late| late.end.abs_diff(late.real)).sum::<u64>())
        };
        let all = view.logs.with_tails().flat_map(|(topic, logs)| {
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
