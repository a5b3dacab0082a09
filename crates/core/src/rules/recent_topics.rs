//! The topics that a connection has named since its topology last changed. A client names the same few again and again, and each
//! lookup in the shared tables costs hashes, and for an id a lock that all threads take.
//!
//! An entry must never say anything else than those tables. The topology cannot change, and [`TopicIds`] is asked again after each change.

use crate::{
    cluster::topology::{Topic, Topology},
    snapshot::topic_ids::TopicIds,
};
use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicU64, Ordering},
};
use uuid::Uuid;

/// Topics that are kept by name, and as many by id. More would slow down the search for all others.
const KEPT: usize = 4;

/// The first topics of one topology that requests have named.
#[derive(Debug, Default)]
pub(super) struct RecentTopics {
    by_name: [OnceLock<Arc<Topic>>; KEPT],
    by_id: [OnceLock<Identified>; KEPT],
}

#[derive(Debug)]
struct Identified {
    virtual_id: Uuid,
    topic: Arc<Topic>,
    /// The [revision](TopicIds::revision) at which both ids were last found to stand for each other.
    checked: AtomicU64,
}

/// The shared tables for one cluster.
#[derive(Clone, Copy)]
pub(super) struct Tables<'a> {
    pub(super) ids: &'a TopicIds,
    pub(super) cluster: &'a Arc<str>,
    pub(super) topology: &'a Topology,
}

impl Tables<'_> {
    /// Whether the virtual id translates to the topic, and its real id back, without anything to learn.
    #[cold]
    fn pair(self, virtual_id: Uuid, topic: &Topic) -> bool {
        !topic.id.is_nil()
            && self.topology.topic_names.get(&topic.id) == Some(&topic.name)
            && self.ids.name(virtual_id).as_ref() == Some(&topic.name)
            && self.ids.known(self.cluster, &topic.name, topic.id) == Some(virtual_id)
    }
}

impl Identified {
    #[inline]
    fn holds(&self, tables: Tables<'_>) -> bool {
        // Read first, so that a change during the check causes another one.
        let revision = tables.ids.revision();
        if self.checked.load(Ordering::Relaxed) == revision {
            return true;
        }
        let holds = tables.pair(self.virtual_id, &self.topic);
        if holds {
            self.checked.store(revision, Ordering::Relaxed);
        }
        holds
    }
}

impl RecentTopics {
    /// A topic of `topology`, which must be the same in every call.
    #[inline]
    pub(super) fn named<'a>(&'a self, name: &str, topology: &'a Topology) -> Option<&'a Topic> {
        for place in &self.by_name {
            match place.get() {
                Some(topic) if *topic.name == *name => return Some(topic),
                Some(_) => {}
                None => {
                    let topic = topology.topics.get(name)?;
                    let _ = place.set(topic.clone());
                    return Some(topic);
                }
            }
        }
        topology.topics.get(name).map(|topic| &**topic)
    }

    /// The topic with this virtual id; `None`: the tables have to be asked.
    #[inline]
    pub(super) fn topic(&self, virtual_id: Uuid, tables: Tables<'_>) -> Option<&Topic> {
        let entry = self.identified().find(|entry| entry.virtual_id == virtual_id)?;
        entry.holds(tables).then_some(&entry.topic)
    }

    /// The virtual id for this real one; `None`: the tables have to be asked.
    #[inline]
    pub(super) fn virtual_id(&self, real: Uuid, tables: Tables<'_>) -> Option<Uuid> {
        let entry = self.identified().find(|entry| entry.topic.id == real)?;
        entry.holds(tables).then_some(entry.virtual_id)
    }

    /// Keeps a topic that a request has named by its id, if there is room.
    pub(super) fn keep(&self, virtual_id: Uuid, topic: &Arc<Topic>, tables: Tables<'_>) {
        let Some(place) = self.by_id.iter().find(|place| place.get().is_none()) else { return };
        let revision = tables.ids.revision();
        if tables.pair(virtual_id, topic) {
            let _ = place.set(Identified { virtual_id, topic: topic.clone(), checked: revision.into() });
        }
    }

    fn identified(&self) -> impl Iterator<Item = &Identified> {
        self.by_id.iter().map_while(OnceLock::get)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Now, limits};

    const TOPICS: u64 = KEPT as u64 + 2;

    /// Each topic is there or not, with one of three real ids or with none.
    fn topology(below: &mut impl FnMut(u64) -> u64) -> Topology {
        let mut topology = Topology::default();
        for number in 0..TOPICS {
            let id = match below(8) {
                0 => continue,
                1 => Uuid::nil(),
                choice => Uuid::from_u64_pair(number, 1 + choice % 3),
            };
            let name: Arc<str> = number.to_string().into();
            if !id.is_nil() {
                topology.topic_names.insert_mut(id, name.clone());
            }
            topology.topics.insert_mut(name.clone(), Arc::new(Topic { name, id, partitions: Vec::new() }));
        }
        topology
    }

    #[test]
    fn kept_topics_say_the_same_as_the_shared_tables_whatever_changes_in_those() {
        let mut state = 1_u64;
        let mut below = |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % bound
        };
        let clusters: [Arc<str>; 2] = ["here".into(), "other".into()];
        let mut hits = 0;
        for round in 0..200 {
            let (topology, recent) = (topology(&mut below), RecentTopics::default());
            let ids = TopicIds::new("main", []);
            let tables = Tables { ids: &ids, cluster: &clusters[0], topology: &topology };
            let (mut shown, mut now) = (Vec::new(), Now::ZERO);
            for _ in 0..100 {
                let number = below(TOPICS);
                let name = number.to_string();
                let topic = topology.topics.get(&*name);
                match below(12) {
                    0 => ids.forget_real(&clusters[0], &name),
                    1 => {
                        now += limits::TOPIC_IDS.unused;
                        ids.set_time(now, |topic| topic != name);
                    }
                    2 => ids.adopt(&[(name.as_str().into(), 7)].into(), &Default::default()),
                    3 | 4 => {
                        let (cluster, real) = (&clusters[usize::from(below(2) == 0)], 1 + below(3));
                        shown.push(ids.to_virtual(cluster, &name, Uuid::from_u64_pair(number, real)));
                    }
                    _ => {
                        let Some(topic) = topic else { continue };
                        let id = ids.to_virtual(&clusters[0], &name, topic.id);
                        shown.push(id);
                        if recent.topic(id, tables).is_none() {
                            recent.keep(id, topic, tables);
                        }
                    }
                }
                shown.sort_unstable();
                shown.dedup();
                assert_eq!(recent.named(&name, &topology), topic.map(|topic| &**topic), "round {round}");
                for (id, kept) in shown.iter().filter_map(|id| Some((*id, recent.topic(*id, tables)?))) {
                    let found = ids.name(id).and_then(|name| topology.topics.get(&name));
                    assert_eq!(Some(kept), found.map(|topic| &**topic), "round {round}");
                    hits += 1;
                }
                for (real, name) in &topology.topic_names {
                    let Some(kept) = recent.virtual_id(*real, tables) else { continue };
                    assert_eq!(Some(kept), ids.known(&clusters[0], name, *real), "round {round}");
                }
            }
        }
        assert!(hits > 10_000, "only {hits} lookups were served by kept topics");
    }
}
