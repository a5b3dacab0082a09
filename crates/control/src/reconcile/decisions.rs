//! How far the decisions of this instance have come: counted, published and stored. Only the reconciler changes this.

use super::{amending::Amending, membership::Fleet};
use crate::state::Writer;
use pointsman_core::snapshot::Snapshot;
use std::sync::Arc;
use tokio::sync::watch;

pub(super) struct Decisions {
    /// That of the newest decision.
    pub(super) generation: u64,
    /// A restart continues above this generation.
    pub(super) reserved: u64,
    /// The last decision that the store of a single instance has confirmed.
    pub(super) stored: u64,
    pub(super) writer: Writer,
    pub(super) amending: Amending,
    pub(super) snapshots: watch::Sender<Arc<Snapshot>>,
}

impl Decisions {
    pub(super) fn new(generation: u64, writer: Writer, snapshots: watch::Sender<Arc<Snapshot>>) -> Self {
        Self { generation, reserved: 0, stored: 0, writer, amending: Amending::default(), snapshots }
    }

    /// Whether a decided generation is stored, and no instance serves with an older one.
    pub(super) fn is_confirmed(&self, fleet: Option<&Fleet>, generation: u64) -> bool {
        fleet.map_or(self.stored >= generation, |fleet| fleet.member.has_passed(generation))
    }
}
