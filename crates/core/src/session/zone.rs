//! The zone of a client: it chooses the copy of the virtual cluster that the session works with.
//!
//! The zone follows from the client's address and from the client id of each request. Nothing is learned from earlier requests, because a
//! consumer fetches on other connections than it commits on, perhaps through other instances.

use super::{
    Session,
    stages::{Request, Verdict, Whole},
};
use crate::{
    observe::signal::Signal,
    rules::{Views, admission},
    snapshot::VirtualCluster,
    traffic::label,
};
use std::sync::Arc;

/// What the copy is chosen from.
#[derive(Debug)]
pub(super) struct Origin {
    published: Arc<VirtualCluster>,
    /// That of the newest request.
    client_id: Box<[u8]>,
}

impl Session {
    /// What the client sees of a published virtual cluster.
    pub(super) fn enter_zone(&mut self, published: Arc<VirtualCluster>) -> Arc<VirtualCluster> {
        let client_id = self.origin.take().map(|origin| origin.client_id).unwrap_or_default();
        if !published.has_zones() {
            return published;
        }
        let seen = published.for_client(self.access.host(), &String::from_utf8_lossy(&client_id));
        self.origin = Some(Box::new(Origin { published, client_id }));
        seen
    }

    /// Chooses the copy again, after the address or the client id has changed.
    pub(super) fn update_zone(&mut self) {
        let published =
            self.origin.as_ref().map_or(&self.virtual_cluster, |origin| &origin.published).clone();
        let seen = self.enter_zone(published);
        if !Arc::ptr_eq(&seen, &self.virtual_cluster) {
            self.views = Views::new(seen.clone());
            self.virtual_cluster = seen;
        }
    }

    /// Takes the client id of a request before anything is done with that.
    #[inline]
    pub(super) fn note_client_id(&mut self, id: &[u8]) {
        if let Some(origin) = self.origin.as_mut().filter(|origin| *origin.client_id != *id) {
            origin.client_id = id.into();
            self.update_zone();
        }
    }

    /// Keeps a client from the groups of other zones.
    pub(super) fn guard_zone(&mut self, request: &mut Request<'_, Whole>) -> Verdict {
        if self.virtual_cluster.routes.as_ref().is_none_or(|routes| routes.zoned.is_none()) {
            return Ok(());
        }
        let (api, mut refusal) = ((request.key, request.version), None);
        let verdict = self.apply_ruling(request, &mut |session, body| {
            admission::zones::judge(api, body, &session.virtual_cluster, &mut refusal)
        });
        if let Some(why) = refusal {
            self.metrics.zone_refusals.add(1);
            let client_id = self.origin.as_ref().map(|origin| label(&origin.client_id));
            request.out.signals.push(Signal::ZoneRefused {
                virtual_cluster: self.virtual_cluster.name.clone(),
                client: (self.access.host(), client_id.unwrap_or_default()),
                why,
            });
        }
        verdict
    }
}
