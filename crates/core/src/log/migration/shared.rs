//! Clusters that are in several chains of a migrated topic: see `docs/decisions/0032-one-flat-log.md`.
//!
//! Such a cluster belongs to the chain that has got the topic last. Each other chain keeps an *alias*: a further number for the same name.
//! It reads its commits by the alias, and also its records if those are copies, which the new chain must not take for its own.

use super::{Extent, Placement, Placements};
use crate::log::{ClusterId, Log, OPEN, Places, Span};
use std::{ops::Range, sync::Arc};

/// What a migration does with the clusters that its target shares with other chains of the topic.
pub(super) struct Sharing {
    /// The placement before the migration.
    before: Placement,
    target: ClusterId,
    taken: Vec<Taken>,
    /// The migration copies the records.
    is_copy: bool,
    /// See [`Extent::covers`].
    covers: bool,
}

/// A cluster that the target takes from another chain.
struct Taken {
    cluster: ClusterId,
    from: ClusterId,
    /// That chain's number for it from now on. If the target had an alias, it is that one.
    alias: ClusterId,
}

impl Extent {
    /// Whether its chain has all clusters of another one, and is active on one of them. A migration from there is like a switch.
    pub fn covers(&self, other: &Self) -> bool {
        self.chain.first().is_some_and(|active| other.chain.contains(active))
            && other.chain.iter().all(|cluster| self.chain.contains(cluster))
    }
}

impl Placement {
    /// Whether the chain of a holder can have written a commit after so many migrations.
    pub fn was_on(&self, holder: ClusterId, moves: u32) -> bool {
        self.stays.range(..=moves).next_back().is_none_or(|(_, holders)| holders.contains(&holder))
    }

    /// Whether two of its chains have had a common cluster since it was last retired.
    pub fn shares_clusters(&self) -> bool {
        !self.stays.is_empty()
    }

    fn note_stay(&mut self, target: ClusterId) {
        if self.stays.is_empty() {
            self.stays.insert(0, self.holders.keys().copied().collect());
        }
        self.stays.extend([(self.moves, vec![self.on]), (self.moves + 1, vec![target])]);
    }
}

impl Placements {
    /// The number of a cluster that is no alias.
    pub fn find(&self, name: &str) -> Option<ClusterId> {
        self.numbers_of(name).next()
    }

    /// That number, and then its aliases.
    pub(super) fn numbers_of(&self, name: &str) -> impl Iterator<Item = ClusterId> {
        self.clusters.iter().filter(move |(_, known)| ***known == *name).map(|(id, _)| *id)
    }

    /// The cluster that an alias stands for; `None`: this is no alias.
    pub(super) fn aliased(&self, alias: ClusterId) -> Option<ClusterId> {
        self.find(self.clusters.get(&alias)?).filter(|cluster| *cluster != alias)
    }

    /// The alias that the chain of a holder has for a cluster.
    pub fn alias(&self, topic: &str, holder: ClusterId, cluster: &str) -> Option<ClusterId> {
        let of = self.topics.get(topic)?;
        self.numbers_of(cluster).skip(1).find(|id| of.standbys.get(id) == Some(&holder))
    }

    /// Whether a cluster belongs to another chain now, and the chain of a holder has kept neither spans nor places there.
    pub fn has_handed_over(&self, topic: &str, holder: ClusterId, cluster: &str) -> bool {
        let logs = self.former_logs(topic).unwrap_or_default();
        self.alias(topic, holder, cluster).is_some_and(|alias| logs.iter().all(|log| !log.uses(alias)))
    }

    /// The holder of the chain to which a cluster belongs for a topic, unless the cluster is a holder itself.
    pub fn owner(&self, topic: &str, cluster: &str) -> Option<ClusterId> {
        self.topics.get(topic)?.standbys.get(&self.find(cluster)?).copied()
    }

    /// Gives the target of a migration all its clusters.
    ///
    /// # Errors
    /// It has records on a shared cluster that it no longer has.
    pub(super) fn share(
        &mut self,
        (topic, placement): (&str, &mut Placement),
        [from, to]: [&Extent; 2],
        is_copy: bool,
    ) -> Result<Sharing, String> {
        let (source, target) = (placement.on, self.id(&to.cluster));
        let left = from.chain.iter().map(|name| (self.id(name), source));
        placement.standbys.extend(left.filter(|(id, _)| *id != source));
        let (before, mut taken) = (placement.clone(), Vec::new());
        for name in &to.chain {
            let cluster = self.id(name);
            if let Some(&from) = before.standbys.get(&cluster).filter(|holder| **holder != target) {
                let alias = self.alias(topic, target, name).unwrap_or_else(|| self.free_alias(&before, name));
                placement.standbys.extend([(alias, from), (cluster, target)]);
                taken.push(Taken { cluster, from, alias });
            }
        }
        if let Some(alias) = placement.clusters_of(target).find(|id| self.aliased(*id).is_some()) {
            let name = self.name(alias);
            return Err(format!(
                "cluster {name} is no longer in the target: add it again, or run `pointsman migrate retire` first"
            ));
        }
        if !taken.is_empty() || placement.shares_clusters() {
            placement.note_stay(target);
        }
        Ok(Sharing { before, target, taken, is_copy, covers: to.covers(from) })
    }

    fn free_alias(&mut self, of: &Placement, name: &Arc<str>) -> ClusterId {
        let free = self.numbers_of(name).skip(1).find(|id| !of.standbys.contains_key(id));
        free.unwrap_or_else(|| self.add(name))
    }

    /// Whether a shared standby would get older records of the present chain behind newer ones of another chain.
    pub fn copies_out_of_order(&self, topic: &str, standby: &str) -> bool {
        let Some((id, of)) = self.find(standby).zip(self.topics.get(topic)) else { return false };
        let is_older =
            |span: &Span| span.end != OPEN && span.has_records() && of.holder_of(span.cluster) == of.on;
        self.logs.of(topic).unwrap_or_default().iter().any(|log| {
            log.places(id).is_none()
                && self.numbers_of(standby).skip(1).any(|alias| log.uses(alias))
                && log.spans().iter().any(is_older)
        })
    }

    /// Lets the copy on a shared standby continue behind the records that it has now. `None`: the present chain copies nothing there.
    pub fn continue_copy(&mut self, topic: &Arc<str>, standby: &str, found: Option<&Extent>) {
        let Some((id, logs)) = self.find(standby).zip(self.logs.of(topic)) else { return };
        let Some(of) = self.topics.get(topic) else { return };
        let continued = |(index, log): (usize, &Log)| {
            let Some(offsets) = found.and_then(|found| found.partitions.get(index)) else {
                return log.without_places(|of| of.cluster == id);
            };
            // Records that no chain knows are somebody else's, and the copier reports them.
            let former = self.former_logs(topic).and_then(|all| all.get(index)).unwrap_or(log);
            let is_known = self.numbers_of(standby).any(|id| former.uses(id));
            let is_spread =
                of.clusters_of(of.on).any(|id| id != log.open().cluster && log.end_on(id).is_some());
            log.copied_behind(id, offsets).filter(|_| is_known && !is_spread).unwrap_or_else(|| log.clone())
        };
        let logs = logs.iter().enumerate().map(continued).collect();
        self.logs.set(topic.clone(), logs);
    }

    /// The log in which a former chain sees the closed spans that it has handed over as its own again. Its commits refer to them.
    pub(super) fn as_before_sharing(&self, of: &Placement, holder: ClusterId, log: &Log) -> Log {
        let unused = of.clusters_of(holder).filter(|alias| !log.uses(*alias));
        let handed: Vec<_> = unused.filter_map(|alias| Some((self.aliased(alias)?, alias))).collect();
        let alias = |id| handed.iter().find(|of| of.0 == id).map(|of| of.1);
        // Places are handed over only with all spans, so the others are the new chain's work.
        let has_kept = of.clusters_of(holder).any(|id| log.uses(id));
        log.without_places(|places| has_kept && alias(places.cluster).is_some())
            .renumbered(|id| alias(id).unwrap_or(id))
            .mapped(|span| if span.end == OPEN { *log.open() } else { *span })
    }
}

impl Sharing {
    /// The log that ends at `end` on the source, and continues on a cluster with these `offsets`. `real` says at which of them, unless the
    /// cluster is a shared one. `None`: a cluster has lost records.
    pub(super) fn migrated(
        &self,
        log: &Log,
        end: i64,
        (opens, offsets): (ClusterId, &Range<i64>),
        real: i64,
    ) -> Option<Log> {
        let closes = log.open().cluster;
        let last = if closes == opens { end } else { offsets.end };
        let real = match self.taken.iter().find(|taken| taken.cluster == opens) {
            None => real,
            Some(taken) if self.keeps_copies(log, opens) => {
                let closed = log.migrated(end, taken.alias, last)?;
                let served = closed.served_from(opens, |id| id == closes).unwrap_or(closed);
                return Some(served.renumbered(|id| if id == taken.alias { opens } else { id }));
            }
            Some(taken) if self.hides(log, taken) || closes == opens => last,
            Some(_) => log.end_on(opens).unwrap_or(last),
        };
        let joins_spans = self
            .taken
            .iter()
            .any(|taken| !self.hides(log, taken) && [closes, opens].contains(&taken.cluster));
        let log =
            self.taken.iter().fold(log.clone(), |next, taken| taken.apply(&next, self.hides(log, taken)));
        let log = log.migrated(end, opens, real).filter(|_| real <= last)?;
        Some(self.without_partial_copies(if joins_spans { log.with_free_number() } else { log }))
    }

    /// Whether the target goes on with the spans and the places of the source.
    fn keeps_copies(&self, log: &Log, opens: ClusterId) -> bool {
        let is_copied = log.all_places().iter().any(|of| self.before.holder_of(of.cluster) == self.before.on);
        let has_all = log.open().cluster == opens || log.places(opens).is_some_and(|of| of.is_whole);
        let is_of_source = |taken: &Taken| taken.from == self.before.on || !log.uses(taken.cluster);
        self.covers
            && !self.is_copy
            && is_copied
            && has_all
            && self.taken.iter().all(is_of_source)
            && !self.before.clusters_of(self.target).any(|id| log.uses(id))
    }

    /// Whether the records on a cluster stay with their chain, because other clusters have them too.
    fn hides(&self, log: &Log, taken: &Taken) -> bool {
        self.is_copy || log.all_places().iter().any(|of| self.before.holder_of(of.cluster) == taken.from)
    }

    /// Drops the places of the target if it has got spans that they lack. A switch would lose these.
    fn without_partial_copies(&self, log: Log) -> Log {
        let is_taken = |id| self.taken.iter().any(|taken| taken.cluster == id);
        let is_alias = |id| self.taken.iter().any(|taken| taken.alias == id);
        let is_own = |id| is_taken(id) || (self.before.holder_of(id) == self.target && !is_alias(id));
        let lacks = |of: &Places, span: &Span| {
            span.cluster != log.open().cluster
                || of.spans().last().is_none_or(|last| last.number(last.end) <= span.first)
        };
        let mut spans = log.spans().iter().filter(|span| is_taken(span.cluster) && span.end != OPEN);
        if spans.any(|span| log.all_places().iter().any(|of| is_own(of.cluster) && lacks(of, span))) {
            return log.without_places(|of| is_own(of.cluster));
        }
        log
    }
}

impl Taken {
    /// Gives the target back what it had under the alias. With `hides` the other chain's records go there instead.
    fn apply(&self, log: &Log, hides: bool) -> Log {
        let has_spans = !hides && log.end_on(self.cluster).is_some();
        log.without_places(|of| has_spans && of.cluster == self.alias).renumbered(|id| match id {
            _ if id == self.alias => self.cluster,
            _ if id == self.cluster && hides => self.alias,
            _ => id,
        })
    }
}

impl Log {
    /// Whether a cluster has a span or places.
    pub(super) fn uses(&self, cluster: ClusterId) -> bool {
        self.end_on(cluster).is_some() || self.places(cluster).is_some()
    }

    /// Leaves a number free before the open span, as a switch does. A siding of the span before it ends there.
    fn with_free_number(&self) -> Self {
        let [.., last, open] = self.spans() else { return self.clone() };
        let first = open.first.max(last.number(last.end).saturating_add(1));
        self.mapped(|span| if span.end == OPEN { Span { first, ..*span } } else { *span })
    }

    /// The log with an open place behind the `offsets` of a standby.
    fn copied_behind(&self, standby: ClusterId, offsets: &Range<i64>) -> Option<Self> {
        let known = self.places(standby).cloned().unwrap_or_else(|| Places::none(standby));
        let valid = known.end(offsets.end);
        let next = self.rest_from(valid, |on| if on == self.open().cluster { 0 } else { OPEN });
        let places = Places {
            is_whole: known.is_whole || next.end == OPEN,
            ..known.continued(valid, next.first, offsets)
        };
        let others = self.all_places().iter().filter(|of| of.cluster != standby).cloned();
        self.clone().placed(others.chain([places]).collect())
    }
}

#[cfg(test)]
mod tests;
