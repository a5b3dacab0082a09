//! The decisions of Pointsman, without sockets, threads or a clock.
//!
//! Everything that decides lives here: the configuration, the [`snapshot`] that all parts of the process share, the
//! health of clusters and the failover between them, and the session that turns a client's frames into frames for
//! brokers and back. Time comes in as an argument; bytes come in and go out as slices.
//! This crate must never open a socket, read a clock or spawn anything.

pub mod acl;
pub mod admission;
pub mod audit;
pub mod auth;
pub mod broken;
pub mod chain;
pub mod clients;
mod close_reason;
pub mod closed;
pub mod cluster;
pub mod config;
mod counter;
pub mod date;
pub mod failover;
pub mod fleet;
pub mod foreign;
pub mod health;
pub mod journal;
pub mod limits;
pub mod mesh;
pub mod metrics;
pub mod migration;
pub mod mirror;
pub mod offsets;
pub mod one_log;
pub mod passthrough;
pub mod plan;
pub mod proxy_protocol;
pub mod refusals;
pub mod renaming;
pub mod reserved;
pub mod reset;
pub mod routes;
pub mod rules;
pub mod secret;
#[cfg(test)]
mod seeded;
pub mod session;
pub mod signal;
pub mod snapshot;
pub mod status;
pub mod switch_marks;
pub mod table;
pub mod text;
pub mod topic_ids;
pub mod traffic;
pub mod work;
pub mod zones;

/// A point in time: the monotonic duration since the process started. The caller reads the clock.
pub type Now = std::time::Duration;
