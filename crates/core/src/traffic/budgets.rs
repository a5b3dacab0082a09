//! The table of budgets. Keys that differ only in their last name are stored once, so that a limit for many topics or clients stays small.

use super::bucket::Bucket;
use crate::config::traffic::Quantity;
use std::{collections::HashMap, sync::Arc, time::Duration};

#[derive(Debug, Clone, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(super) struct Key {
    pub(super) limit: Arc<str>,
    pub(super) quantity: Quantity,
    /// Another rate starts with a new bucket. Open connections stay counted when their limit changes.
    pub(super) rate: Option<(u64, Duration)>,
    /// Principal, client id and topic, as far as each has its own budget.
    pub(super) owner: [Option<Arc<str>>; 3],
}

#[derive(Debug, Default)]
pub(super) struct Budgets {
    families: HashMap<Family, HashMap<Name, Arc<Bucket>>>,
    count: usize,
}

/// A key without the last name of its owner, and the position of that name.
pub(super) type Family = (Key, usize);
pub(super) type Name = Option<Arc<str>>;

impl Budgets {
    /// Whether the key is known, or the table has fewer than `most`.
    pub(super) fn has_room(&self, key: &Key, most: usize) -> bool {
        self.count < most || {
            let (family, name) = split(key.clone());
            self.families.get(&family).is_some_and(|buckets| buckets.contains_key(&name))
        }
    }

    pub(super) fn bucket(&mut self, key: Key, new: impl FnOnce() -> Bucket) -> &Arc<Bucket> {
        let (family, name) = split(key);
        let count = &mut self.count;
        self.families.entry(family).or_default().entry(name).or_insert_with(|| {
            *count += 1;
            Arc::new(new())
        })
    }

    /// Each bucket with the parts of its key, for [`join`].
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Family, &Name, &Arc<Bucket>)> {
        self.families
            .iter()
            .flat_map(|(family, buckets)| buckets.iter().map(move |(name, bucket)| (family, name, bucket)))
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&Arc<Bucket>) -> bool) {
        self.families.retain(|_, buckets| {
            buckets.retain(|_, bucket| keep(bucket));
            buckets.shrink_to(2 * buckets.len());
            !buckets.is_empty()
        });
        self.count = self.families.values().map(HashMap::len).sum();
    }
}

fn split(mut key: Key) -> (Family, Name) {
    let at = key.owner.iter().rposition(Option::is_some).unwrap_or(0);
    let name = key.owner[at].take();
    ((key, at), name)
}

pub(super) fn join((key, at): &Family, name: &Name) -> Key {
    let mut key = key.clone();
    key.owner[*at].clone_from(name);
    key
}
