//! The places of a chain's logs on its standbys, and the copiers that fill them.

use super::ChainLogs;
use crate::replication::{Change, Copier, Hold, View};
use pointsman_core::{
    cluster::LogOffsets,
    failover::moves::Step,
    limits::ENDS_WAIT,
    log::{ClusterId, Log},
};
use std::sync::Arc;
use tokio::{
    sync::{Mutex, oneshot, watch},
    time::timeout,
};

/// The copiers of a chain with `replication: asynchronous`.
#[derive(Default)]
pub(crate) struct Copiers {
    pub(crate) running: Vec<Copier>,
    pub(crate) views: Option<watch::Sender<View>>,
    pub(crate) delivering: Arc<Mutex<()>>,
    /// A copier waits for a switch in place, to deliver late records of compacted topics.
    pub(crate) hold: Option<oneshot::Sender<Hold>>,
}

impl Copiers {
    pub(crate) fn to(&self, standby: &str) -> Option<&Copier> {
        self.running.iter().find(|copier| *copier.clusters()[1].name == *standby)
    }

    /// Their part in a move, before its logs are made. In place, late records are delivered. Otherwise all copies end, and the result is where the
    /// logs on `to` end.
    pub(crate) fn settle(
        &mut self,
        to: &str,
        is_in_place: bool,
    ) -> impl Future<Output = LogOffsets> + Send + use<> {
        let hold = self.hold.take().filter(|_| is_in_place);
        let ended = if is_in_place { Vec::new() } else { std::mem::take(&mut self.running) };
        let closed = ended.into_iter().find(|copier| *copier.clusters()[1].name == *to).map(Copier::close);
        async move {
            if let Some(reply) = hold {
                let (hold, released) = oneshot::channel();
                drop(reply.send(hold));
                let _ = timeout(ENDS_WAIT, released).await;
            }
            match closed {
                Some(closed) => closed.await,
                None => LogOffsets::default(),
            }
        }
    }
}

impl ChainLogs {
    /// Takes the changes that still fit, and returns whether there were any. Those of a topic must be adjacent.
    pub(in super::super) fn change_places(&mut self, changes: &[Change]) -> bool {
        // The logs of that move would replace these.
        let is_measured = self.moving.is_some_and(|of| of.step() >= Step::Measure);
        let Some(home) = self.clusters.as_ref().filter(|_| !is_measured).map(|of| of.home) else {
            return false;
        };
        let mut has_changed = false;
        for of_topic in changes.chunk_by(|a, b| a.log.0 == b.log.0) {
            let topic = &of_topic[0].log.0;
            let mut logs = self.logs.of(topic).unwrap_or_default().to_vec();
            if of_topic
                .iter()
                .filter(|change| change.clusters[0] == home)
                .filter_map(|change| apply(&mut logs, change))
                .count()
                > 0
            {
                self.logs.set(topic.clone(), logs.into());
                has_changed = true;
            }
        }
        // The ids of these topics have to be stored with their places.
        self.compared.clear();
        has_changed
    }

    /// Forgets what a standby had of a topic that was created again there. Returns false if a span lies there, which only a switch can change.
    pub(super) fn empty_places(&mut self, topic: &Arc<str>, standby: ClusterId) -> bool {
        let logs = self.logs.of(topic).unwrap_or_default();
        if !logs.iter().any(Log::is_replicated) || logs.iter().any(|log| log.end_on(standby).is_some()) {
            return false;
        }
        self.logs.set(topic.clone(), logs.iter().map(|log| log.with_emptied(standby)).collect());
        Arc::make_mut(&mut self.topics).forget_id(standby, topic);
        true
    }

    /// Without a copier, a switch must not take the places for a current copy.
    pub(crate) fn drop_places(&mut self) {
        for (topic, logs) in self.logs.clone().iter().filter(|(_, logs)| logs.iter().any(Log::is_replicated))
        {
            self.logs.set(topic.clone(), logs.iter().map(|log| log.without_places(|_| true)).collect());
        }
    }
}

fn apply(
    logs: &mut Vec<Log>,
    Change { log: (_, index), clusters: [active, standby], before, after }: &Change,
) -> Option<()> {
    let index = usize::try_from(*index).ok()?;
    logs.resize(logs.len().max(index + 1), Log::new(*active));
    let log = logs.get_mut(index).filter(|log| log.places(*standby) == before.as_ref())?;
    *log = match after {
        Some(places) => log.with_places(places.clone())?,
        None => log.without_places(|of| of.cluster == *standby),
    };
    Some(())
}
