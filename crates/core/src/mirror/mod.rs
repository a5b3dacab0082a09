//! Replications that change offsets (`replication: mirrormaker2`): where groups continue in the copy, and what a switch costs them.
//!
//! The control plane reads MirrorMaker's checkpoints into [`Checkpoints`], and sessions look them up. Sessions report where members continue
//! in [`Resumptions`], and the control plane counts from that what they read again. Neither waits for the other.

pub mod checkpoint;
mod checkpoints;
mod count;
mod resumptions;

pub use checkpoints::Checkpoints;
pub use count::{Copied, Copies, Ends};
pub use resumptions::{ResumedAt, Resumption, Resumptions};

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// What sessions and the control plane share of one chain.
#[derive(Debug, Default)]
pub struct Mirror(Mutex<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// By the cluster that has them.
    checkpoints: BTreeMap<Arc<str>, Arc<Checkpoints>>,
    resumptions: Option<Arc<Resumptions>>,
}

impl Mirror {
    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The checkpoints on a cluster.
    pub fn checkpoints(&self, cluster: &str) -> Option<Arc<Checkpoints>> {
        self.shared().checkpoints.get(cluster).cloned()
    }

    /// Replaces the checkpoints of all clusters.
    pub fn set_checkpoints(&self, all: BTreeMap<Arc<str>, Arc<Checkpoints>>) {
        self.shared().checkpoints = all;
    }

    /// The report of the last switch; `None`: this process has made none.
    pub fn resumptions(&self) -> Option<Arc<Resumptions>> {
        self.shared().resumptions.clone()
    }

    /// Begins the report of a switch.
    pub fn set_resumptions(&self, resumptions: Arc<Resumptions>) {
        self.shared().resumptions = Some(resumptions);
    }
}
