//! Leaves out of a state what its base has, and puts it back.
//!
//! Each table gets a text of marks, with one for each topic of the base in the order of their names. `1` says that the topic was left out.

use crate::state::{State, text::Base};
use pointsman_core::{cluster::LogOffsets, log::Logs};
use std::{collections::BTreeMap, sync::Arc};

/// The marks by table. Tables that lack nothing have none.
pub(super) type Marks = BTreeMap<String, String>;

pub(super) fn omit(state: &mut State, base: &Base) -> Marks {
    let mut pass = Pass { marks: Marks::new(), restores: false };
    pass.all(state, base);
    pass.marks
}

/// # Errors
/// The name of a table whose marks do not fit the base.
pub(super) fn restore(state: &mut State, base: &Base, marks: Marks) -> Result<(), String> {
    let mut pass = Pass { marks, restores: true };
    pass.all(state, base);
    pass.marks.into_keys().next().map_or(Ok(()), Err)
}

struct Pass {
    marks: Marks,
    restores: bool,
}

impl Pass {
    fn all(&mut self, State { virtual_clusters, chains, .. }: &mut State, base: &Base) {
        for (name, of) in virtual_clusters.iter_mut() {
            let Some(stored) = base.state.virtual_clusters.get(name) else { continue };
            self.table("topic_ids", name, Some((&mut of.topic_ids, &stored.topic_ids)));
        }
        for (id, chain) in chains {
            // A chain without its virtual cluster is not stored.
            let is_stored = [&*virtual_clusters, &base.state.virtual_clusters]
                .iter()
                .all(|all| all.contains_key(id.virtual_cluster()));
            let Some(stored) = base.state.chains.get(id).filter(|_| is_stored) else { continue };
            let name = id.name();
            let expected = base.expected.get(name).map(|(_, tables)| tables);
            self.table("groups", name, Some((&mut chain.groups, &stored.groups)));
            if let Some(point) = &mut chain.switch_point {
                self.table("expected_ends", name, expected.map(|of| (&mut point.ends, &of.ends)));
                self.table("ends", name, stored.switch_point.as_ref().map(|of| (&mut point.ends, &of.ends)));
            }
            if let Some(saved) = chain.one_log.as_mut().map(Arc::make_mut) {
                let stored = stored.one_log.as_ref();
                self.table("logs", name, stored.map(|of| (&mut saved.logs, &of.logs)));
                self.table("expected_logs", name, expected.map(|of| (&mut saved.logs, &of.logs)));
                self.table("topics", name, stored.map(|of| (&mut saved.topics, &of.topics)));
            }
        }
    }

    fn table<T: Table>(&mut self, kind: &str, owner: &str, tables: Option<(&mut T, &T)>) {
        let Some((own, known)) = tables else { return };
        let (name, keys) = (format!("{kind} {owner}"), known.keys());
        if !self.restores {
            let marks =
                String::from_iter(keys.iter().map(|key| if own.omit(known, key) { '1' } else { '0' }));
            self.marks.extend(marks.contains('1').then_some((name, marks)));
        } else if let Some(marks) = self.marks.get(&name).filter(|marks| marks.len() == keys.len()) {
            let omitted = keys.iter().zip(marks.bytes()).filter(|(_, mark)| *mark == b'1');
            omitted.for_each(|(key, _)| own.restore(known, key));
            self.marks.remove(&name);
        }
    }
}

trait Table {
    type Key;
    /// In order.
    fn keys(&self) -> Vec<Self::Key>;
    /// Removes an entry if `known` has the same one.
    fn omit(&mut self, known: &Self, key: &Self::Key) -> bool;
    fn restore(&mut self, known: &Self, key: &Self::Key);
}

impl Table for Logs {
    type Key = Arc<str>;

    fn keys(&self) -> Vec<Arc<str>> {
        let mut topics = Vec::from_iter(self.iter().map(|(topic, _)| topic.clone()));
        topics.sort_unstable();
        topics
    }

    fn omit(&mut self, known: &Self, topic: &Arc<str>) -> bool {
        self.agrees(known, topic).then(|| self.remove(topic)).is_some()
    }

    fn restore(&mut self, known: &Self, topic: &Arc<str>) {
        self.share(known, topic);
    }
}

impl Table for LogOffsets {
    type Key = Arc<str>;

    fn keys(&self) -> Vec<Arc<str>> {
        self.topics().cloned().collect()
    }

    fn omit(&mut self, known: &Self, topic: &Arc<str>) -> bool {
        (self.row(topic) == known.row(topic)).then(|| self.remove(topic)).is_some()
    }

    fn restore(&mut self, known: &Self, topic: &Arc<str>) {
        self.set_all(topic, (0..).zip(known.row(topic).iter().copied()));
    }
}

/// A table that is left out as a whole.
impl<T: Default + PartialEq> Table for Arc<T> {
    type Key = ();

    fn keys(&self) -> Vec<()> {
        vec![()]
    }

    fn omit(&mut self, known: &Self, (): &()) -> bool {
        (Arc::ptr_eq(self, known) || self == known).then(|| std::mem::take(self)).is_some()
    }

    fn restore(&mut self, known: &Self, (): &()) {
        self.clone_from(known);
    }
}
