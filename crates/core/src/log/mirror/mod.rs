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
    is_loading: bool,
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

    /// Whether this process has just started, and may lack checkpoints.
    pub fn is_loading(&self) -> bool {
        self.shared().is_loading
    }

    /// Sets that.
    pub fn set_loading(&self, is_loading: bool) {
        self.shared().is_loading = is_loading;
    }

    /// The report of the last switch; `None`: this process has seen none.
    pub fn resumptions(&self) -> Option<Arc<Resumptions>> {
        self.shared().resumptions.clone()
    }

    /// Begins the report of a switch.
    pub fn set_resumptions(&self, resumptions: Arc<Resumptions>) {
        self.shared().resumptions = Some(resumptions);
    }
}
