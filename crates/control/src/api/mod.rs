//! The admin API over HTTP/1 and TLS: status, health, metrics, reloads and switches. Beyond loopback it needs users.
//!
//! `table.rs` lists all routes with their types, and `openapi.json` is generated from it. Tests compare that document with real
//! responses. The API decides nothing: it sends requests to the reconcile loop.

mod access;
mod answer;
mod assets;
mod config;
mod connections;
mod details;
mod events;
mod failovers;
mod forget;
mod guard;
pub mod health_listeners;
mod leave;
mod lists;
mod migrations;
mod offsets;
mod openapi;
mod operation;
mod pclusters;
mod rehearsal;
mod replication;
mod reset;
mod routes;
mod server;
pub(crate) mod statuses;
mod switch;
mod table;
mod traffic;
mod watch;

use crate::{
    console::Console,
    handle::Handle,
    jobs::{migration::Migrations, reset::Resets},
    prometheus::AllMetrics,
    reload::Reloader,
};
use std::sync::Arc;
use table::ROUTES;
use tokio_util::task::TaskTracker;

pub use access::{Access, AuditError};
pub use openapi::generate_openapi;
pub use routes::{OPENAPI, router, serve};
pub(crate) use server::serve_router;
pub use watch::serve_metrics;

/// What the routes use. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct Api {
    /// The reconcile loop.
    pub handle: Handle,
    /// The configuration file.
    pub reloader: Reloader,
    /// Offset resets.
    pub resets: Resets,
    /// Migrations of topics.
    pub migrations: Migrations,
    /// Starts the planes of a rehearsal; `None`: there are no rehearsals.
    pub rehearsals: Option<crate::rehearsal::Launch>,
    /// The counters of the data plane.
    pub metrics: Arc<AllMetrics>,
    /// The data of the web console.
    pub console: Console,
    /// The access rules.
    pub access: Arc<Access>,
    /// The tasks of connections, and of commands, which are completed even if the client disconnects.
    pub tasks: TaskTracker,
}

#[cfg(test)]
mod schema;
#[cfg(test)]
mod tests;
