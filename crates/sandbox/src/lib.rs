//! An embedded Kafka to break: in-process brokers on chosen ports, faults on demand, and small clients.
//!
//! It exists for the demo, for tests and for benchmarks. It speaks the real protocol, so any Kafka client can use it; what it
//! keeps is in memory and ends with the process. The conformance tests describe a broker and run against this one and
//! against Apache Kafka alike.
//!
//! Inside: [`Cluster`] is the handle; `world` is the state that all brokers of a cluster share, with the controller's rules;
//! `log` is one replica; `server` is a broker's port; `apis` has one file per api key.

mod apis;
mod brief;
pub mod client;
mod cluster;
mod configs;
mod dialect;
mod errors;
mod fault;
mod group;
pub mod local;
mod log;
mod patterns;
mod scram;
mod server;
mod sessions;
mod spec;
mod tls;
mod transactions;
mod world;

pub use cluster::{BrokerState, Cluster, reserve};
pub use dialect::Dialect;
pub use fault::{Action, Injected};
pub use spec::ClusterSpec;
pub use tls::server_tls;
