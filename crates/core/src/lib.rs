//! The decisions of Pointsman, without sockets, threads or a clock.
//!
//! Everything that decides lives here: the configuration, the [`snapshot`] that all parts of the process share, the
//! health of clusters and the failover between them, and the session that turns a client's frames into frames for
//! brokers and back. Time comes in as an argument; bytes come in and go out as slices.
//! This crate must never open a socket, read a clock or spawn anything.

pub mod access;
pub mod cluster;
pub mod config;
pub mod failover;
pub mod fleet;
pub mod groups;
pub mod limits;
pub mod log;
pub mod observe;
pub mod producers;
pub mod routes;
pub mod rules;
pub mod session;
pub mod snapshot;
pub mod support;
pub mod traffic;

/// A point in time: the monotonic duration since the process started. The caller reads the clock.
pub type Now = std::time::Duration;

/// The name of a topic, and the index of one of its partitions.
pub type TopicPartition = (std::sync::Arc<str>, i32);
