//! The control plane: it monitors clusters, decides which one is active, and publishes snapshots.
//!
//! It shares only three things with the data plane: the immutable [`Snapshot`](pointsman_core::snapshot::Snapshot), the
//! channel of [`Signal`](pointsman_core::observe::signal::Signal)s, and the [`Fence`]. Neither crate imports the other.

pub mod access;
pub mod adoption;
pub mod api;
pub mod clock;
mod cluster_id;
pub mod console;
#[cfg(test)]
mod example;
pub mod handle;
pub mod jobs;
pub mod kafka;
pub mod live;
mod metrics;
mod packed;
pub mod peers;
pub mod prometheus;
mod readiness;
mod reconcile;
pub mod rehearsal;
pub mod reload;
mod reminders;
mod replication;
pub mod state;
pub mod tasks;
pub mod text_file;
mod traffic;
pub mod watch;

pub use access::audit::Audit;
pub use access::security_files::warnings;
pub use reconcile::{ControlPlane, StartError, Startup, check_start, start, start_with};

use std::{future::Future, pin::Pin};

/// The data plane's side of a switch.
pub trait Fence: Send + Sync {
    /// Waits until no client connection of the virtual cluster uses a snapshot older than `generation`. After that no
    /// earlier response can reach a client. The caller limits the wait.
    fn passed<'a>(
        &'a self,
        virtual_cluster: &'a str,
        generation: u64,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>>;
}
