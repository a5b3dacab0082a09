//! What an observation changes in a topology.
//!
//! Leader epochs grow for as long as a topic lives, so an answer with a lower one comes from a broker that lags behind. A topic that was
//! deleted and made again starts over, as its new id shows. Where topics have no ids (Kafka before 2.8, Redpanda before 25.3) nothing shows
//! it, and an older state is accepted when it is reported twice, a moment apart, with nothing newer between.

use super::{Broker, NodeId, Observation, Partition, Topic, Topology};
use crate::{Now, limits::METADATA_GAP};
use std::{
    collections::{BTreeSet, HashMap, HashSet},
    sync::Arc,
};

/// Time between two answers that are not of the same moment, in parts of [`METADATA_GAP`]: the second one may take less time than the first.
const DOUBT: u32 = 2;

/// What an observation says of topics that is not known.
#[derive(Debug, Default)]
pub(super) struct News<'a> {
    topics: Vec<&'a Topic>,
    gone: Vec<Arc<str>>,
}

impl News<'_> {
    pub(super) fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.gone.is_empty()
    }
}

/// Topics without ids whose last observation was older than what is known, and when that began.
#[derive(Debug, Default)]
pub(super) struct Doubts(HashMap<Arc<str>, Now>);

impl Doubts {
    /// A topic that is as it was known to be is not in doubt.
    pub(super) fn settle(&mut self, observed: &Observation, news: &News<'_>) {
        if self.0.is_empty() {
            return;
        }
        let new: HashSet<&str> = news.topics.iter().map(|t| &*t.name).collect();
        for topic in observed.topics.iter().filter(|t| !new.contains(&*t.name)) {
            self.0.remove(&topic.name);
        }
    }

    /// Whether an older state of a topic is to be believed.
    fn believes(&mut self, topic: &Arc<str>, now: Now) -> bool {
        let since = *self.0.entry(topic.clone()).or_insert(now);
        let believed = now >= since + METADATA_GAP / DOUBT;
        if believed {
            self.0.remove(topic);
        }
        believed
    }
}

impl Topic {
    /// Whether an observation of this topic changes nothing.
    fn agrees(&self, seen: &Self) -> bool {
        let passed_over = |(old, new): (&Partition, &Partition)| new == old || new.epoch < old.epoch;
        (seen.id.is_nil() || seen.id == self.id)
            && seen.partitions.len() <= self.partitions.len()
            && self.partitions.iter().zip(&seen.partitions).all(passed_over)
            && !self.outlived(seen)
    }

    /// Whether an observation is older than what is known, or of a topic of the same name that was made later: without ids nobody can tell.
    fn outlived(&self, seen: &Self) -> bool {
        let lower = |(old, new): (&Partition, &Partition)| 0 <= new.epoch && new.epoch < old.epoch;
        self.id.is_nil()
            && seen.id.is_nil()
            && (seen.partitions.len() < self.partitions.len()
                || self.partitions.iter().zip(&seen.partitions).any(lower))
    }

    /// What is known with what was observed: of each partition the newer state.
    fn with(&self, seen: &Self) -> Self {
        let mut merged = self.clone();
        merged.id = if seen.id.is_nil() { self.id } else { seen.id };
        merged.partitions.resize(self.partitions.len().max(seen.partitions.len()), Partition::UNKNOWN);
        for (old, new) in merged.partitions.iter_mut().zip(&seen.partitions) {
            // An answer without epochs may be older than what is known.
            if new.epoch >= old.epoch {
                *old = *new;
            }
        }
        merged
    }
}

impl Topology {
    /// What an observation says of topics that is not known.
    pub(super) fn news<'a>(&self, observed: &'a Observation) -> News<'a> {
        let is_new = |seen: &&Topic| self.topics.get(&seen.name).is_none_or(|known| !known.agrees(seen));
        let topics: Vec<_> = observed.topics.iter().filter(is_new).collect();
        let added = topics.iter().filter(|t| !self.topics.contains_key(&t.name)).count();
        let gone = if observed.all_topics && self.topics.size() + added != observed.topics.len() {
            let present: HashSet<&str> = observed.topics.iter().map(|t| &*t.name).collect();
            self.topics.keys().filter(|name| !present.contains(&***name)).cloned().collect()
        } else {
            Vec::new()
        };
        News { topics, gone }
    }

    /// Whether an observation is of another cluster.
    pub(super) fn is_other(&self, observed: &Observation) -> bool {
        observed.cluster_id.as_ref().zip(self.cluster_id.as_ref()).is_some_and(|(seen, known)| seen != known)
    }

    /// Whether an observation says nothing new of the cluster itself.
    pub(super) fn knows_cluster(&self, observed: &Observation) -> bool {
        (observed.cluster_id.is_none() || observed.cluster_id == self.cluster_id)
            && (observed.controller.is_none() || observed.controller == self.controller)
            && self.knows_brokers(observed)
    }

    fn knows_brokers(&self, observed: &Observation) -> bool {
        let listed = self.brokers.values().filter(|b| b.listed).count();
        let known = |(node, address, rack): &(NodeId, _, _)| {
            self.brokers.get(node).is_some_and(|b| b.listed && b.address == *address && b.rack == *rack)
        };
        observed.brokers.is_empty()
            || (observed.brokers.len() == listed && observed.brokers.iter().all(known))
    }

    pub(super) fn apply(
        &mut self,
        observed: &Observation,
        news: &News<'_>,
        doubts: &mut Doubts,
        now: Now,
    ) -> bool {
        let mut changed = !self.knows_cluster(observed);
        if let Some(id) = &observed.cluster_id {
            self.cluster_id = Some(id.clone());
        }
        self.controller = observed.controller.or(self.controller);
        if !self.knows_brokers(observed) {
            self.apply_brokers(observed, now);
        }
        for topic in &news.topics {
            changed |= self.apply_topic(topic, doubts, now);
        }
        for name in &news.gone {
            doubts.0.remove(name);
            changed |= self.drop_topic(name);
        }
        changed
    }

    fn apply_brokers(&mut self, observed: &Observation, now: Now) {
        let brokers = Arc::make_mut(&mut self.brokers);
        for broker in brokers.values_mut() {
            if std::mem::take(&mut broker.listed) {
                // Listed until the answer before this one, and nothing else has kept that up to date.
                broker.seen = now;
            }
        }
        for (node, address, rack) in &observed.brokers {
            let broker = Broker { address: address.clone(), rack: rack.clone(), listed: true, seen: now };
            brokers.insert(*node, broker);
        }
        let known: BTreeSet<NodeId> = brokers.keys().copied().collect();
        self.ordinals.assign(&known);
    }

    fn apply_topic(&mut self, seen: &Topic, doubts: &mut Doubts, now: Now) -> bool {
        self.max_epoch = seen.partitions.iter().map(|p| p.epoch).max().unwrap_or(-1).max(self.max_epoch);
        let Some(known) = self.topics.get(&seen.name).cloned() else {
            self.insert_topic(seen.clone());
            return true;
        };
        let made_again = known.id != seen.id && !seen.id.is_nil() && !known.id.is_nil();
        if made_again || (known.outlived(seen) && doubts.believes(&seen.name, now)) {
            self.topic_names.remove_mut(&known.id);
            self.insert_topic(seen.clone());
            return true;
        }
        let merged = known.with(seen);
        let changed = merged != *known;
        if changed {
            self.insert_topic(merged);
        }
        changed
    }

    fn insert_topic(&mut self, topic: Topic) {
        if !topic.id.is_nil() && self.topic_names.get(&topic.id) != Some(&topic.name) {
            self.topic_names.insert_mut(topic.id, topic.name.clone());
        }
        self.topics.insert_mut(topic.name.clone(), Arc::new(topic));
    }

    pub(super) fn drop_topic(&mut self, name: &Arc<str>) -> bool {
        let Some(topic) = self.topics.get(name).cloned() else { return false };
        self.topic_names.remove_mut(&topic.id);
        self.topics.remove_mut(name)
    }
}
