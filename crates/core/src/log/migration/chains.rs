//! The log of a migrated topic as each of its chains reads it: see `docs/decisions/0032-one-flat-log.md`.
//!
//! The placements own the log. A chain borrows it with its own numbers for its own clusters, and with [foreign](ClusterId::foreign) ones for
//! all others. It gives back what its switches have made of it. Neither step changes a number or an offset.

use super::{Placement, Placements};
use crate::log::{ClusterId, Log, Logs, Places, Span};
use std::sync::Arc;

impl Placement {
    /// The holder that stands for the chain of a cluster.
    pub fn holder_of(&self, cluster: ClusterId) -> ClusterId {
        self.standbys.get(&cluster).copied().unwrap_or(cluster)
    }

    /// A holder, and the other clusters of its chain that have offsets of their own.
    pub fn clusters_of(&self, holder: ClusterId) -> impl Iterator<Item = ClusterId> {
        let standbys = self.standbys.iter().filter(move |(_, of)| **of == holder);
        std::iter::once(holder).chain(standbys.map(|(cluster, _)| *cluster))
    }
}

impl Placements {
    /// The topics that are on the chain of a holder, or have left it and are not retired.
    pub fn topics_of(&self, holder: ClusterId) -> impl Iterator<Item = (&Arc<str>, &Placement)> {
        self.topics.iter().filter(move |(_, placement)| placement.holders.contains_key(&holder))
    }

    /// The logs of these topics for that chain. `own` gives its number for one of its clusters.
    pub fn lend(&self, holder: ClusterId, mut own: impl FnMut(Arc<str>) -> ClusterId) -> Logs {
        let mut lent = Logs::default();
        for (topic, placement) in self.topics_of(holder) {
            let logs = if holder == placement.on { self.logs.of(topic) } else { self.former_logs(topic) };
            let Some(logs) = logs else { continue };
            let ids: Vec<_> = placement.clusters_of(holder).map(|id| (id, own(self.name(id)))).collect();
            let seen = |id: ClusterId| ids.iter().find(|of| of.0 == id).map_or(id.foreign(), |of| of.1);
            let log = |log: &Log| match placement.shares_clusters() && holder != placement.on {
                true => self.as_before_sharing(placement, holder, log).renumbered(seen),
                false => log.renumbered(seen),
            };
            lent.set(topic.clone(), logs.iter().map(log).collect());
        }
        lent
    }

    /// Takes the logs of a topic from the chain that it is on. `names`: the clusters of that chain, with its numbers for them.
    pub fn take_logs(&mut self, topic: &Arc<str>, logs: &[Log], names: &[(ClusterId, Arc<str>)]) {
        let ids: Vec<_> = names.iter().map(|(own, name)| (*own, self.id(name))).collect();
        let stored = |id: ClusterId| match ids.iter().find(|of| of.0 == id) {
            _ if id.is_foreign() => id.in_placements(),
            found => found.map_or(ClusterId::RETIRED, |of| of.1),
        };
        let log = |log: &Log| log.renumbered(stored);
        self.logs.set(topic.clone(), logs.iter().map(log).collect());
        if let Some(on) = self.topics.get(topic).map(|placement| placement.on) {
            self.add_standbys(topic, on, names.iter().map(|(_, name)| name));
        }
    }

    /// A cluster of a former chain loses the places of the topics that it no longer `has`. If it is active, it serves the others.
    pub fn check_copies(self: &mut Arc<Self>, cluster: &str, is_active: bool, has: impl Fn(&str) -> bool) {
        self.check_copies_of(|_| true, (cluster, is_active), has);
    }

    /// The same for a cluster that is in several chains. `is_meant` chooses the holder of one.
    pub fn check_copies_of(
        self: &mut Arc<Self>,
        is_meant: impl Fn(ClusterId) -> bool,
        (cluster, is_active): (&str, bool),
        has: impl Fn(&str) -> bool,
    ) {
        let ids: Vec<ClusterId> = self.numbers_of(cluster).collect();
        let checked = |(topic, placement): (&Arc<str>, &Placement)| {
            let id = *ids.iter().find(|id| is_meant(placement.holder_of(**id)))?;
            let (holder, logs) = (placement.holder_of(id), self.former_logs(topic)?);
            let changes = holder != placement.on
                && (is_active || !has(topic))
                && logs.iter().any(|log| log.places(id).is_some());
            let log = |log: &Log| {
                let served =
                    log.served_from(id, |on| placement.holder_of(on) == holder).filter(|_| has(topic));
                served.unwrap_or_else(|| log.without_places(|of| of.cluster == id))
            };
            changes.then(|| (topic.clone(), logs.iter().map(log).collect()))
        };
        for (topic, logs) in self.topics.iter().filter_map(checked).collect::<Vec<_>>() {
            let Self { logs: present, originals, .. } = Arc::make_mut(self);
            let former = if originals.of(&topic).is_some() { originals } else { present };
            former.set(topic, logs);
        }
    }

    /// A cluster of the former chain `holder` has got these places, which have that chain's number for it. `None`: they no longer fit.
    pub fn add_former_copy(
        &mut self,
        (topic, index): (&Arc<str>, i32),
        (holder, cluster): (ClusterId, &Arc<str>),
        places: &Places,
    ) -> Option<()> {
        let id = self.alias(topic, holder, cluster).unwrap_or_else(|| self.id(cluster));
        let mut logs = self.former_logs(topic)?.to_vec();
        let placement = self
            .topics
            .get_mut(topic)
            .filter(|placement| placement.former().any(|former| former == holder))?;
        let log = logs.get_mut(usize::try_from(index).ok()?).filter(|log| !log.uses(id))?;
        let spans = places.spans().iter().map(|span| Span { cluster: id, ..*span }).collect();
        let all = log.all_places().iter().cloned().chain([Places { cluster: id, spans, ..*places }]);
        *log = log.clone().placed(all.collect())?;
        placement.standbys.extend((id != holder).then_some((id, holder)));
        let former = if self.originals.of(topic).is_some() { &mut self.originals } else { &mut self.logs };
        former.set(topic.clone(), logs.into());
        Some(())
    }

    /// Notes the clusters that the chain of a holder has now.
    pub(super) fn set_chain(&mut self, topic: &str, holder: ClusterId, names: &[Arc<str>]) {
        let ids: Vec<ClusterId> = names.iter().map(|name| self.id(name)).collect();
        if let Some(placement) = self.topics.get_mut(topic) {
            placement.standbys.extend(ids.into_iter().map(|id| (id, holder)));
            placement.standbys.remove(&holder);
        }
    }

    /// Adds those of a chain's clusters that have a span. A chain remembers removed clusters too, so those of other holders stay theirs.
    pub(super) fn add_standbys<'a>(
        &mut self,
        topic: &str,
        holder: ClusterId,
        names: impl Iterator<Item = &'a Arc<str>>,
    ) {
        let ids: Vec<ClusterId> = names.map(|name| self.id(name)).collect();
        let has_span =
            |id: &ClusterId| self.logs.of(topic).unwrap_or_default().iter().any(|log| log.uses(*id));
        let Some(Placement { standbys, holders, .. }) = self.topics.get_mut(topic) else { return };
        for id in ids.into_iter().filter(|id| !holders.contains_key(id)).filter(has_span) {
            standbys.entry(id).or_insert(holder);
        }
    }
}
