//! A connection whose virtual cluster gets other routes or chains.
//!
//! It goes on where it can, with its connections to brokers. Closing it would lose requests with `acks=0`, and repeat batches without idempotence.

use super::{Mesh, peer_of};
use crate::{
    Now,
    rules::Views,
    session::{Output, Peer, Session},
    snapshot::{ChainIndex, VirtualCluster},
};
use std::{mem::take, sync::Arc};

impl Session {
    /// Whether requests wait in front of the branches. While all chains settle, the routes may be about to change.
    pub(crate) fn awaits_routes(&self) -> bool {
        self.virtual_cluster.chains.iter().all(|chain| chain.settling) && !self.is_reconciling()
    }

    /// Arranges the branches for a snapshot that is adopted next. Returns false if the connection cannot go on.
    pub(crate) fn fit_branches(&mut self, next: &Arc<VirtualCluster>, now: Now, out: &mut Output) -> bool {
        let moved = |of: &VirtualCluster| of.routes.as_ref().map(|routes| routes.moved);
        match (self.mesh.is_some(), next.routes.is_some()) {
            (false, false) => true,
            _ if !goes_on(ChainIndex::HOME, &self.virtual_cluster, next) => false,
            (true, true) => moved(&self.virtual_cluster) == moved(next) && self.fit_chains(next, now, out),
            (false, true) => self.enter_mesh(next, now).is_some(),
            (true, false) => self.leave_mesh(now, out).is_some(),
        }
    }

    fn fit_chains(&mut self, next: &VirtualCluster, now: Now, out: &mut Output) -> bool {
        // Requests in flight know chains by their index.
        let Some(mesh) = self.mesh.as_deref_mut().filter(|mesh| mesh.branches.len() <= next.chains.len())
        else {
            return false;
        };
        mesh.branches.resize_with(next.chains.len(), || None);
        let gone: Vec<_> = mesh
            .begun
            .iter()
            .copied()
            .filter(|chain| !goes_on(*chain, &self.virtual_cluster, next))
            .collect();
        gone.into_iter().all(|chain| self.end_branch(chain, now, out).is_some())
    }

    /// The branch of the home chain gets the brokers. A [`Peer`] of that chain is the same with and without a mesh.
    fn enter_mesh(&mut self, next: &Arc<VirtualCluster>, now: Now) -> Option<()> {
        self.is_between_requests(now).then(|| self.forget_requests())?;
        let (links, before) =
            (take(&mut self.links), std::mem::replace(&mut self.virtual_cluster, next.clone()));
        self.mesh = Mesh::of(next);
        // A branch that began before the login would not know its client.
        if !links.is_empty() {
            let home = &mut self.branch(ChainIndex::HOME)?.session;
            // The next snapshot may have a switch too, which ends these links.
            (home.links, home.views, home.virtual_cluster) = (links, Views::new(before.clone()), before);
        }
        Some(())
    }

    fn leave_mesh(&mut self, now: Now, out: &mut Output) -> Option<()> {
        self.is_between_requests(now).then(|| self.forget_requests())?;
        for chain in self.mesh.as_deref()?.begun.clone().into_iter().rev() {
            match chain {
                ChainIndex::HOME => self.links = self.take_branch(chain, now)?.links,
                _ => self.end_branch(chain, now, out)?,
            }
        }
        self.mesh = None;
        self.virtual_cluster = self.virtual_cluster.branch(ChainIndex::HOME).clone();
        Some(())
    }

    /// Removes a branch with its brokers; `None`: it is busy.
    fn end_branch(&mut self, chain: ChainIndex, now: Now, out: &mut Output) -> Option<()> {
        let (links, chain) = (self.take_branch(chain, now)?.links, u32::try_from(chain.0).ok()?);
        out.drop_links.extend(links.into_keys().map(|peer| Peer { chain, ..peer }));
        Some(())
    }

    fn take_branch(&mut self, chain: ChainIndex, now: Now) -> Option<Self> {
        let mesh = self.mesh.as_deref_mut()?;
        let branch = mesh.branches[chain.0].take_if(|branch| {
            branch.waiting.is_empty() && branch.missing == 0 && branch.session.is_between_requests(now)
        })?;
        mesh.begun.retain(|begun| *begun != chain);
        self.links.remove(&peer_of(chain));
        Some(branch.session)
    }

    /// Whether nothing is in flight, and no next request depends on an earlier one.
    fn is_between_requests(&mut self, now: Now) -> bool {
        self.in_flight() == 0
            && self.incoming.is_none()
            && !self.access.is_paused()
            && !self.writes.first_batches().has_refused(now)
            && self.links.values().all(|link| link.due().len() == 0)
    }

    /// Leaves what a new connection has after its login.
    fn forget_requests(&mut self) {
        let is_exempt = self.awaiting.is_exempt;
        (self.writes, self.reads, self.awaiting, self.member, self.drain) = Default::default();
        (self.awaiting.is_exempt, self.client.home) = (is_exempt, None);
    }
}

/// Whether an index stands for the same chain in both. What is remembered of a chain is shared between snapshots.
fn goes_on(chain: ChainIndex, before: &VirtualCluster, next: &VirtualCluster) -> bool {
    let [before, next] =
        [before, next].map(|of| of.chains.get(chain.0).map(|chain| Arc::as_ptr(&chain.groups)));
    before == next
}
