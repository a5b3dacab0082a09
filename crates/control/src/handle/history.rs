//! What the reconcile loop shows of a replicated chain for the reports of its failovers.

use crate::{
    replication::View,
    state::{chain_id::ChainId, reports::facts::Found},
};
use pointsman_core::{Now, observe::status::SwitchStatus};
use std::{collections::BTreeMap, fmt, sync::Arc};

/// The switches of a chain, and what has come of them.
pub struct History {
    pub(crate) id: ChainId,
    /// Newest first. In a fleet all of them are stored.
    pub(crate) switches: Vec<SwitchStatus>,
    /// With the logs that came of the newest switch; `None`: no cluster serves.
    pub(crate) view: Option<Arc<View>>,
    /// The clusters that have lost quorum, and when.
    pub(crate) down: BTreeMap<Arc<str>, Now>,
    /// What deliveries have found since the last request.
    pub(crate) found: Vec<Found>,
}

impl fmt::Debug for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("History").field(&self.id).finish()
    }
}
