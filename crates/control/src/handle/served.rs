//! What the reconcile loop shows of a chain with one log, and where it learns of its direct clients.

use crate::{kafka::Side, state::chain_id::ChainId};
use pointsman_core::{
    Now, failover::Holds, groups::Groups, limits::FORWARDED_KEPT, observe::direct::DirectClients,
    snapshot::OneLog,
};
use std::{collections::BTreeSet, fmt, sync::Arc};
use tokio::sync::watch;

/// A chain with one log, while a cluster serves it.
pub struct ServedChain {
    pub(crate) id: ChainId,
    pub(crate) term: u32,
    pub(crate) active: Side,
    pub(crate) standbys: Vec<Side>,
    pub(crate) logs: Arc<OneLog>,
    pub(crate) groups: Arc<Groups>,
    /// Whether clients use a topic on this chain.
    pub(crate) serves: Box<dyn Fn(&str) -> bool + Send + Sync>,
    /// Whether it can move without a command.
    pub(crate) is_automatic: bool,
    pub(crate) holds: Holds,
    /// False: this instance has no lease, so the holds may be outdated.
    pub(crate) has_permit: bool,
    pub(crate) unfinished_copies: UnfinishedCopies,
    /// `None`: nobody looks for its direct clients.
    pub(crate) direct: Option<DirectCell>,
}

/// The topics that have the checkpoint of a clean copy, but no job. Clones share them.
pub(crate) type UnfinishedCopies = watch::Sender<BTreeSet<Arc<str>>>;

/// The direct clients that were last found on a chain, with the term and the time. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct DirectCell(watch::Sender<Option<(u32, Now, Arc<DirectClients>)>>);

impl DirectCell {
    pub(crate) fn set(&self, term: u32, now: Now, found: DirectClients) {
        self.0.send_replace(Some((term, now, found.into())));
    }

    /// `None`: they are unknown. A finding outlasts the change of the instance that searches.
    pub(crate) fn get(&self, term: u32, now: Now) -> Option<Arc<DirectClients>> {
        let (found_in, at, found) = self.0.borrow().clone()?;
        (found_in == term && now < at + 2 * FORWARDED_KEPT).then_some(found)
    }
}

impl fmt::Debug for ServedChain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServedChain").field(&self.id).finish()
    }
}
