//! The entries of groups in a response. A request may name a group several times, each time with other topics.

use pointsman_wire::value::Struct;
use std::collections::{BTreeMap, VecDeque};

/// The entries that have not been taken yet, by group.
pub(super) struct GroupEntries<'a>(BTreeMap<&'a str, VecDeque<&'a Struct>>);

impl<'a> GroupEntries<'a> {
    pub(super) fn of(response: Option<&'a Struct>) -> Self {
        let mut entries: BTreeMap<_, VecDeque<_>> = BTreeMap::new();
        for entry in response.into_iter().flat_map(|response| response.structs("Groups")) {
            entries.entry(entry.str("GroupId")).or_default().push_back(entry);
        }
        Self(entries)
    }

    /// The next entry of a group. The last one stays, for brokers that answer each group once.
    pub(super) fn take(&mut self, group: &str) -> Option<&'a Struct> {
        let entries = self.0.get_mut(group)?;
        if entries.len() > 1 { entries.pop_front() } else { entries.front().copied() }
    }
}
