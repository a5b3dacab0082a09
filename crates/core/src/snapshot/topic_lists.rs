//! The encoded topics of each chain, for Metadata of all topics.
//!
//! After a switch all clients ask at once, and encoding 60,000 partitions takes many milliseconds. A list belongs to one snapshot, so
//! only the topology and the topic ids can make it stale.

use crate::routes::ChainIndex;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

/// The elements that one chain adds to `Topics`.
#[derive(Debug)]
pub(crate) struct TopicList {
    pub(crate) count: usize,
    pub(crate) encoded: Vec<u8>,
}

/// What a list was made from: the revision of the topology, and how often topics have got new ids.
pub(crate) type Source = (u64, u64);

/// A chain, and a version of Metadata.
type Key = (ChainIndex, i16);

/// The newest list for each chain and version.
#[derive(Debug, Default)]
pub(crate) struct TopicLists(Mutex<HashMap<Key, (Source, Arc<TopicList>)>>);

impl TopicLists {
    /// The list that was made from `source`. `encode` runs without the lock, so other threads do not wait for it.
    pub(crate) fn get_or_encode(
        &self,
        key: Key,
        source: Source,
        encode: impl FnOnce() -> Option<TopicList>,
    ) -> Option<Arc<TopicList>> {
        let lists = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, list)) = lists().get(&key).filter(|(of, _)| *of == source) {
            return Some(list.clone());
        }
        let list = Arc::new(encode()?);
        lists().insert(key, (source, list.clone()));
        Some(list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_encoded_again_only_for_another_source_chain_or_version() {
        let (lists, mut encoded) = (TopicLists::default(), 0);
        let mut count = |chain, version, source| {
            let encode = || {
                encoded += 1;
                Some(TopicList { count: encoded, encoded: Vec::new() })
            };
            lists.get_or_encode((ChainIndex(chain), version), source, encode).map(|list| list.count)
        };

        let asked =
            [(0, 9, (1, 0)), (1, 9, (1, 0)), (0, 12, (1, 0)), (0, 9, (1, 0)), (0, 9, (2, 0)), (0, 9, (2, 1))];

        assert_eq!(
            asked.map(|(chain, version, source)| count(chain, version, source)),
            [1, 2, 3, 1, 4, 5].map(Some)
        );
    }
}
