//! The zone of a client: it chooses the copy of the virtual cluster that the session works with.

use super::Session;
use crate::{rules::Views, snapshot::VirtualCluster};
use std::sync::Arc;

impl Session {
    /// What the client sees of a published virtual cluster.
    #[expect(clippy::needless_pass_by_value, reason = "the result replaces it")]
    pub(super) fn in_zone(&self, published: Arc<VirtualCluster>) -> Arc<VirtualCluster> {
        published.for_client(self.client.authentication.host())
    }

    /// Moves a new session to the zone of its client's address.
    pub(super) fn enter_zone(&mut self) {
        let seen = self.in_zone(self.virtual_cluster.clone());
        if !Arc::ptr_eq(&seen, &self.virtual_cluster) {
            self.views = Views::new(seen.clone());
            self.virtual_cluster = seen;
        }
    }
}
