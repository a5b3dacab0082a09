//! The control plane: it monitors clusters, decides which one is active, and publishes snapshots.
//!
//! It shares only three things with the data plane: the immutable [`Snapshot`](pointsman_core::snapshot::Snapshot), the
//! channel of [`Signal`](pointsman_core::signal::Signal)s, and the [`Fence`]. Neither crate imports the other.

pub mod acls;
mod admin_users;
pub mod api;
mod audit;
mod certificates;
pub mod chain_id;
mod checkpoints;
pub mod clock;
mod cluster_id;
pub mod console;
mod copies;
mod differences;
mod direct_members;
pub mod discovery;
#[cfg(test)]
mod example;
pub mod handle;
pub mod health_listeners;
pub mod in_force;
pub mod kafka;
pub mod live;
mod metadata;
pub mod migration;
mod offsets;
pub mod preview;
mod probe;
pub mod prometheus;
mod realm;
mod reconcile;
pub mod reload;
pub mod replication;
pub mod reset;
mod rights;
mod security_files;
mod spares;
pub mod state;
mod statuses;
pub mod tasks;
pub mod text_file;
pub mod topic_offsets;
mod traffic;

pub use audit::Audit;
pub use reconcile::{ControlPlane, StartError, Startup, check_start, start, start_with};
pub use security_files::warnings;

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
