//! The logs of migrated topics among those of a chain. The placements own and store them, and the chain's switches change them.

use super::ChainLogs;
use crate::replication::Change;
use pointsman_core::cluster::topology::Topology;
use pointsman_core::log::{
    ClusterId, Log, Logs,
    migration::{Placement, Placements},
};
use std::sync::Arc;

/// What a chain has borrowed.
#[derive(Default)]
pub(super) struct Borrowed {
    placements: Arc<Placements>,
    /// The cluster that stands for the chain there.
    holder: ClusterId,
    /// The logs as they were then.
    logs: Logs,
    /// The active cluster then.
    home: Option<ClusterId>,
}

impl Borrowed {
    /// A switch has replaced the logs with what it made of earlier ones, so they have to be borrowed again.
    pub(super) fn expire(&mut self) {
        self.home = None;
    }
}

impl ChainLogs {
    /// Takes the logs of the topics that are on this chain, or have left it. `holder`: the cluster that stands for it, if there are any.
    pub(in super::super) fn borrow(&mut self, placements: &Arc<Placements>, holder: Option<ClusterId>) {
        let (holder, home) = (holder.unwrap_or(ClusterId::RETIRED), self.clusters.as_ref().map(|of| of.home));
        let before = &self.borrowed;
        if Arc::ptr_eq(&before.placements, placements) && (before.holder, before.home) == (holder, home) {
            return;
        }
        let logs = placements.lend(holder, |name| self.number(name));
        let next = Borrowed { placements: placements.clone(), holder, logs: logs.clone(), home };
        let before = std::mem::replace(&mut self.borrowed, next);
        for (topic, _) in before.placements.topics_of(before.holder).chain(placements.topics_of(holder)) {
            self.logs.remove(topic);
            self.compared.clear();
            if !self.is_migrated(topic) {
                // It is retired. What the chain still has of that name is another topic.
                Arc::make_mut(&mut self.topics).retain(|other| *other != **topic);
            }
        }
        // A switch can bring back the log of a topic that was retired meanwhile.
        for (topic, logs) in self.logs.clone().iter().take_while(|_| !placements.is_unused()) {
            if logs.iter().flat_map(Log::spans).any(|span| span.cluster.is_foreign()) {
                self.logs.remove(topic);
            }
        }
        for (topic, logs) in logs.iter() {
            self.logs.set(topic.clone(), logs.clone());
            // Restored placements can know of a switch that the chain does not.
            let open = logs.iter().map(|log| log.open().cluster);
            self.in_doubt.extend(open.filter(|on| !on.is_foreign() && home.is_some_and(|home| home != *on)));
        }
    }

    /// Whether a topic is migrated, and this chain holds it.
    pub(in super::super) fn is_migrated(&self, topic: &str) -> bool {
        let Borrowed { placements, holder, .. } = &self.borrowed;
        placements.topics.get(topic).is_some_and(|placement| placement.holders.contains_key(holder))
    }

    /// The topics that have left this chain, and are not retired.
    pub(in super::super) fn departed(&self) -> impl Iterator<Item = (&Arc<str>, &Placement)> {
        let Borrowed { placements, holder, .. } = &self.borrowed;
        placements.topics_of(*holder).filter(move |(_, of)| of.on != *holder)
    }

    /// Ends the copiers that have not seen a topic leave for a chain with a common cluster. They would copy that chain's records too.
    pub(in super::super) fn end_departed_copies(&mut self) {
        let Some(view) = &self.copiers.views else { return };
        if self.departed().any(|(topic, of)| of.shares_clusters() && !view.borrow().logs.has_left(topic)) {
            self.copiers.running.clear();
        }
    }

    /// [`ChainLogs::serve_former`] for a chain that shares clusters. It leaves the places of other chains alone.
    pub(in super::super) fn serve_own_former(
        &self,
        placements: &mut Arc<Placements>,
        holder: Option<ClusterId>,
        wants_copies: bool,
    ) {
        for name in &self.chain {
            let lacking = self.id(name).and_then(|id| self.copiers.lacking.get(&id));
            let has = |topic: &str| wants_copies && lacking.is_none_or(|of| !of.contains(topic));
            placements.check_copies_of(|of| Some(of) == holder, (name, self.is_home(name)), has);
        }
    }

    /// Takes new places of a topic that has left, as far as they still fit. Returns whether any do.
    pub(super) fn note_former_copies(&mut self, changes: &[Change]) -> bool {
        let current = changes.iter().filter(|change| {
            self.logs
                .get(&change.log.0, change.log.1)
                .is_some_and(|log| log.own_spans().eq(change.before.own_spans()))
        });
        let whole = current.filter_map(|change| Some((change.log.clone(), change.after.clone()?)));
        self.copiers.former.extend(
            whole.filter(|(_, places)| {
                places.is_whole && places.open().is_none() && !places.spans().is_empty()
            }),
        );
        !self.copiers.former.is_empty()
    }

    /// Forgets the ids of topics that have left, where a cluster has lost them and no log refers to it. It can then get a new copy.
    /// Spans and places that another chain has taken over are that chain's concern. Returns whether there is news for the placements or the state.
    pub(super) fn forget_lost_copies(&mut self, cluster: ClusterId, topology: &Topology) -> bool {
        if self.departed().next().is_none() {
            return false;
        }
        let (name, mut has_news) = (self.name(cluster), false);
        for topic in self.topics.deleted(cluster, topology).iter().filter(|topic| self.logs.has_left(topic)) {
            let logs = self.logs.of(topic).unwrap_or_default();
            if self.borrowed.placements.has_handed_over(topic, self.borrowed.holder, &name) {
                Arc::make_mut(&mut self.topics).forget_id(cluster, topic);
                has_news = true;
            } else if self.copiers.views.is_some() && logs.iter().all(|log| log.end_on(cluster).is_none()) {
                // Otherwise the next snapshot drops the places first.
                if logs.iter().all(|log| log.places(cluster).is_none()) {
                    Arc::make_mut(&mut self.topics).forget_id(cluster, topic);
                }
                has_news = true;
            }
        }
        has_news
    }

    /// Whether other chains have records or commits of a topic.
    pub(super) fn is_shared(&self, topic: &str) -> bool {
        self.is_migrated(topic) && self.borrowed.placements.topics[topic].holders.len() > 1
    }

    /// The migrated topics that have other `logs` than were borrowed.
    fn changed<'a>(&'a self, logs: &'a Logs) -> impl Iterator<Item = &'a Arc<str>> {
        let Borrowed { placements, holder, logs: before, .. } = &self.borrowed;
        let present = placements.topics.iter().filter(move |(_, placement)| placement.on == *holder);
        present.map(|(topic, _)| topic).filter(|topic| logs.of(topic) != before.of(topic))
    }

    /// Whether [`ChainLogs::give_back`] has something to do.
    pub(in super::super) fn has_changed_migrated(&self) -> bool {
        self.changed(&self.logs).next().is_some()
    }

    /// Writes what the chain has made of the borrowed logs into the placements.
    pub(in super::super) fn give_back(&self, placements: &mut Arc<Placements>) {
        self.write(&self.logs, placements);
        for ((topic, index), places) in &self.copiers.former {
            let on = (self.borrowed.holder, &self.name(places.cluster));
            Arc::make_mut(placements).add_former_copy((topic, *index), on, places);
        }
    }

    /// The same for a state, which has the logs of a switch before they take effect.
    pub(in super::super) fn save_migrated(&self, placements: &mut Arc<Placements>) {
        self.write(self.next.as_ref().map_or(&self.logs, |next| &next.logs), placements);
    }

    fn write(&self, logs: &Logs, placements: &mut Arc<Placements>) {
        let names: Vec<_> = self.ids.iter().map(|(name, id)| (*id, name.clone())).collect();
        let lent = &self.borrowed.placements.logs;
        for topic in self.changed(logs) {
            match logs.of(topic) {
                // A job has changed them meanwhile, and its logs count.
                _ if placements.logs.of(topic) != lent.of(topic) => {}
                Some(logs) => Arc::make_mut(placements).take_logs(topic, logs, &names),
                None if self.is_shared(topic) => {}
                None => Arc::make_mut(placements).logs.remove(topic),
            }
        }
    }

    /// These logs without those of migrated topics, and whether there were any.
    pub(in super::super) fn without_migrated(&self, logs: &Logs) -> (Logs, bool) {
        let (mut own, mut has_migrated) = (logs.clone(), false);
        for (topic, _) in self.borrowed.placements.topics_of(self.borrowed.holder) {
            has_migrated |= own.of(topic).is_some();
            own.remove(topic);
        }
        (own, has_migrated)
    }
}

#[cfg(test)]
mod tests {
    use super::{super::SwitchedLogs, *};
    use pointsman_core::{Now, log::migration::Extent};

    #[test]
    fn a_switch_of_a_former_chain_does_not_bring_back_a_retired_log() {
        let extent = |name: &str, end| Extent {
            cluster: name.into(),
            chain: vec![name.into()],
            partitions: std::iter::once(0..end).collect(),
            ..Extent::default()
        };
        let mut placements = Placements::default();
        placements.migrate(&"t".into(), &extent("a", 5), &extent("b", 0)).expect("it can move");
        let mut chain = ChainLogs::new(None, Some(&"a".into()), &["a".into()], Now::ZERO);
        chain.borrow(&Arc::new(placements.clone()), Some(ClusterId(0)));
        assert!(chain.logs.has_left("t"));
        let (clusters, logs) = (chain.clusters.clone().expect("it is active"), chain.logs.clone());
        chain.prepare(SwitchedLogs {
            generation: 9,
            clusters,
            logs,
            topics: Arc::default(),
            returned: Vec::new(),
        });
        placements.retire(&"t".into());
        let retired = Arc::new(placements);
        chain.borrow(&retired, None);

        assert!(chain.adopt(9, Now::ZERO));
        chain.borrow(&retired, None);

        assert!(chain.logs.is_empty(), "{:?}", chain.logs);
    }
}
