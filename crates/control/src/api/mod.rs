//! The admin API over HTTP/1 and TLS: status, health, metrics, reloads and switches. Beyond loopback it needs users.
//!
//! [`ROUTES`] lists all routes, and `openapi.json` describes them. Tests compare the two with each other and with real
//! responses. The API decides nothing: it sends requests to the reconcile loop.

mod access;
mod answer;
mod assets;
mod connections;
mod events;
mod guard;
mod lists;
mod migrations;
mod offsets;
mod pclusters;
mod reset;
mod routes;
mod server;
mod switch;
mod traffic;
mod watch;

use crate::{
    console::Console, handle::Handle, migration::Migrations, prometheus::AllMetrics, reload::Reloader,
    reset::Resets,
};
use std::sync::Arc;
use tokio_util::task::TaskTracker;

pub use access::{Access, AuditError};
pub use routes::{OPENAPI, router, serve};
pub(crate) use server::serve_router;
pub use watch::serve_metrics;

/// All routes: method, path and purpose.
pub const ROUTES: [(&str, &str, &str); 34] = [
    ("GET", "/v1/status", "everything an operator asks first"),
    ("GET", "/healthz", "200 as long as the task that decides answers"),
    ("GET", "/readyz", "200 when every virtual cluster has an active cluster"),
    ("GET", "/metrics", "Prometheus text"),
    ("GET", "/v1/config", "the configuration in force, without its secrets, and the last reload"),
    ("GET", "/v1/connections", "why client connections ended or were refused"),
    ("GET", "/v1/topics", "topics: where each is, its rate, how many clients use it"),
    ("GET", "/v1/groups", "groups with their lag and positions"),
    ("GET", "/v1/clients", "connected clients with their protocol versions, topics and groups"),
    ("GET", "/v1/timelines", "the steps of the last switches, and the traffic around them"),
    ("GET", "/v1/events", "status and traffic as server-sent events"),
    ("GET", "/v1/session", "the caller's user and role"),
    (
        "GET",
        "/v1/virtual-clusters/{name}/offsets/{topic}",
        "with one_log: which cluster holds which offsets of a topic",
    ),
    ("POST", "/v1/config/reload", "reads the configuration file and applies it as a whole"),
    ("POST", "/v1/virtual-clusters/{name}/switch", "makes another cluster of the chain active"),
    ("POST", "/v1/virtual-clusters/{name}/automatic", "gives the decision back to automatic failback"),
    ("GET", "/v1/usage", "who has produced and consumed how much"),
    ("GET", "/v1/limits", "the limits in force"),
    ("GET", "/v1/breakers", "the circuit breakers and their states"),
    ("GET", "/v1/advice", "settings that clients should change"),
    ("POST", "/v1/virtual-clusters/{name}/limits/set", "sets a limit"),
    ("POST", "/v1/virtual-clusters/{name}/limits/remove", "removes a limit that a command has set"),
    ("POST", "/v1/virtual-clusters/{name}/breakers/open", "opens a circuit breaker"),
    ("POST", "/v1/virtual-clusters/{name}/breakers/close", "closes a circuit breaker"),
    (
        "POST",
        "/admin/pclusters/v1/pcluster/{name}/switch",
        "the same as switch, for scripts made for Conduktor Gateway",
    ),
    ("POST", "/v1/virtual-clusters/{name}/groups/{group}/reset", "resets the offsets of a running group"),
    ("GET", "/v1/virtual-clusters/{name}/groups/{group}/reset", "how many members have rejoined since"),
    ("POST", "/v1/virtual-clusters/{name}/clients/{client_id}/reset", "resets a consumer without a group"),
    ("GET", "/v1/virtual-clusters/{name}/clients/{client_id}/reset", "whether it has arrived at its targets"),
    ("POST", "/v1/virtual-clusters/{name}/migrations", "starts a job that migrates topics"),
    ("GET", "/v1/virtual-clusters/{name}/migrations", "migrated topics, and the last jobs"),
    ("POST", "/v1/virtual-clusters/{name}/migrations/cancel", "cancels the running job"),
    ("GET", "/v1/virtual-clusters/{name}/offsets/{topic}/groups/{group}", "where a group is in a topic"),
    ("GET", "/v1/openapi.json", "this API as an OpenAPI 3.1 document"),
];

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
