//! The broker that a passthrough connection leads to, and whether a newer snapshot still leads it there.

use crate::{
    fence::{Generations, Mark},
    shared::Shared,
    wake_list::Subscription,
};
use pointsman_core::{
    cluster::Cluster,
    config::{Address, Passthrough},
    observe::metrics::CloseReason,
    session::Close,
    snapshot::{
        Snapshot,
        passthrough::{Outliers, Slot, View},
    },
};
use socket2::SockRef;
use std::{sync::Arc, time::Duration};
use tokio::{net::TcpStream, sync::watch};

/// A new client connection.
pub(crate) struct Incoming {
    pub(crate) shared: Arc<Shared>,
    pub(crate) client: TcpStream,
    /// `None`: the TLS server name determines it.
    pub(crate) slot: Option<usize>,
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
    pub(crate) generations: Arc<Generations>,
    pub(crate) subscription: Subscription,
}

/// The broker of a connection. A switch waits until its mark has advanced or is dropped.
pub(super) struct Target {
    pub(super) slot: usize,
    pub(super) cluster: Arc<Cluster>,
    pub(super) broker: Address,
    /// Generation since which the slot leads to this cluster.
    pub(super) since: u64,
    pub(super) rules: Arc<Passthrough>,
    pub(super) outliers: Arc<Outliers>,
    pub(super) mark: Mark,
}

/// Whether a newer snapshot leads the slot of a connection to the same cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Validity {
    Current,
    /// `planned`: the connection may drain.
    Outdated {
        planned: bool,
    },
}

impl Target {
    pub(super) fn check(&self, name: &str, snapshot: &Snapshot) -> Validity {
        match view(name, snapshot).and_then(|view| view.slots.get(self.slot)) {
            Some(Slot::To { since, .. }) if *since == self.since => Validity::Current,
            Some(Slot::To { planned, .. } | Slot::Wait { planned }) => {
                Validity::Outdated { planned: *planned }
            }
            Some(Slot::Nowhere) | None => Validity::Outdated { planned: false },
        }
    }
}

pub(super) fn close(reason: CloseReason, detail: impl Into<String>) -> Close {
    Close { reason, detail: detail.into() }
}

pub(super) fn view<'a>(name: &str, snapshot: &'a Snapshot) -> Option<&'a View> {
    snapshot.virtual_cluster(name)?.passthrough.as_ref()
}

/// Makes the kernel reset a connection when it is dropped, and discard the bytes that it has not sent.
pub(super) fn reset(stream: &TcpStream) {
    // This fails only if the connection has ended already.
    let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
}
