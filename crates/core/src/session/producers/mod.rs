//! Producers over a switch: their first batches, the order of the others, their slots, and their transactions.

mod abandoned;
mod first;
pub(super) mod opening;
mod order;
mod redirect;
pub(super) mod transactions;

use crate::{Now, producers::holders::Identity, snapshot::Chain};
use abandoned::Liveness;
use first::FirstBatches;

/// What the producers of a connection have written, beyond a single request.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    /// `None` until the client produces after a switch.
    redirects: Option<Box<redirect::Redirects>>,
    arrivals: opening::Arrivals,
    first_batches: FirstBatches,
    liveness: Liveness,
    /// The producer whose renewal waits until peers know of it.
    claimed: Option<Identity>,
}

impl Writes {
    /// For a connection that opens now.
    pub(super) fn new(chain: &Chain) -> Self {
        Self { liveness: Liveness::new(chain.commits.holders.renewals()), ..Self::default() }
    }

    /// A branch is as old as its client's connection.
    pub(super) fn of_branch(&self) -> Self {
        Self { liveness: self.liveness.clone(), ..Self::default() }
    }

    pub(super) fn adopt(&mut self, before: &Chain, after: &Chain, now: Now) {
        self.arrivals.adopt(before, after, now);
    }

    /// For the session in front of a mesh, which refuses batches before they reach a branch.
    pub(super) fn first_batches(&mut self) -> &mut FirstBatches {
        &mut self.first_batches
    }
}
