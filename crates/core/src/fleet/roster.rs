//! The processes of a fleet that talk to each other, and the roster: those of them that may serve without etcd.
//!
//! The roster has no lease. It tells a newcomer who may still serve although nobody is registered.

use serde::{Deserialize, Serialize};
use std::{fmt, sync::Arc, time::Duration};

/// A random number for one process. A restart with the same name has another one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PeerId(pub u64);

/// A process with `peer_listen`. Nothing here changes while it runs, and nothing is secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Peer {
    /// The name of its instance.
    pub name: Arc<str>,
    /// Its id.
    pub id: PeerId,
    /// Where the others reach it, as `host:port`.
    pub address: Arc<str>,
    /// Its public key: a SubjectPublicKeyInfo in base64.
    pub key: Arc<str>,
    /// Stands for a port of one running kernel. Of two processes with the same seat, the earlier one has ended.
    pub seat: Option<Arc<str>>,
    /// How long it serves without etcd at most; `None`: it has `on_state_loss: serve`, and asks nobody.
    pub failsafe_timeout: Option<Duration>,
}

/// The peers that serve clients, as far as this one knows. It stays the same while etcd is lost.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerSet {
    /// With this process, sorted by name.
    pub all: Vec<Peer>,
    /// Every instance of the fleet is a peer.
    pub is_complete: bool,
}

/// The processes that may serve without etcd. Unless it is empty, only they may lead.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Roster {
    /// Grows with each change, except when a member that has stopped removes itself.
    pub version: u64,
    /// Sorted by name.
    pub members: Vec<Peer>,
    /// The roster was lost, and members that nobody knows may serve for so long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unknown: Option<Duration>,
}

/// The revisions of etcd that a change of the roster depends on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Basis {
    /// That of the roster's last change; 0: there is no roster.
    pub roster: u64,
    /// That in which the reading instance registered.
    pub registration: u64,
}

/// A roster to store. The write succeeds only while etcd still has the basis.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RosterChange {
    /// The new roster.
    pub roster: Roster,
    /// What it was derived from.
    pub basis: Basis,
}

impl Roster {
    /// Stands in for a roster that is lost. Every real one is newer.
    pub fn lost(timeout: Duration) -> Self {
        Self { unknown: Some(timeout), ..Self::default() }
    }

    /// Whether this process is a member.
    pub fn has(&self, id: PeerId) -> bool {
        self.members.iter().any(|member| member.id == id)
    }

    /// Whether nobody may serve without etcd.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty() && self.unknown.is_none()
    }

    /// The longest time for which a member serves without etcd.
    pub(super) fn timeout(&self) -> Duration {
        let known = self.members.iter().filter_map(|member| member.failsafe_timeout);
        known.chain(self.unknown).max().unwrap_or_default()
    }
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
