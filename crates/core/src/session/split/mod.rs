//! Requests that several brokers answer, each its part.

pub(super) mod answers;
pub(super) mod encode;
mod gathered;
pub(super) mod layout;
pub(super) mod merge;
pub(super) mod parts;

use super::Peer;
use crate::rules::{Asked, Partitions, request::Scan};
use std::collections::BTreeMap;

/// Where the partitions of a request go.
pub(crate) struct Split {
    /// How they stand in it.
    pub(crate) shape: &'static Partitions,
    /// Partitions (indices into the scan) by broker.
    pub(crate) groups: BTreeMap<Peer, Vec<usize>>,
    /// Partitions that go nowhere, by their error.
    pub(crate) refused: BTreeMap<i16, Vec<usize>>,
    /// Partitions whose answer is known here, in ascending order.
    pub(crate) answered: Vec<usize>,
}

impl Split {
    /// The broker that all of the request goes to. `None`: there are several, or a part of it is answered here.
    pub(crate) fn only_broker(&self, scan: &Scan) -> Option<Peer> {
        let whole = self.refused.is_empty()
            && self.answered.is_empty()
            && !scan.has_stale_marker()
            && scan.asked.iter().all(Asked::is_plain);
        self.groups.first_key_value().filter(|_| whole && self.groups.len() == 1).map(|(peer, _)| *peer)
    }
}
